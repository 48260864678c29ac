/*
 * Test harness for a single SWIM member, with a virtual clock and seeded randomness. A test delivers messages and
 * advances time, then inspects the recorded outgoing messages and events.
 */
import type { MemberRecord } from '../../../gossip/member.ts'
import type { Message, Sender } from '../../../gossip/messages.ts'
import { LAN_CONFIG, type SwimConfig } from '../../../gossip/swim/config.ts'
import type { SwimEvents } from '../../../gossip/swim/events.ts'
import { ALIVE, type PackingMessenger, SWIM_MESSAGE_SPECS } from '../../../gossip/swim/messages.ts'
import { Swim } from '../../../gossip/swim/swim.ts'
import { Prng } from '../../support/prng.ts'

export function recordOf(id: string, overrides: Partial<MemberRecord> = {}): MemberRecord {
  return {
    id,
    generation: 1000,
    incarnation: 0,
    address: `10.0.0.1:${7000 + Number(id.replace(/\D/g, ''))}`,
    roles: [],
    meta: new Uint8Array(0),
    ...overrides,
  }
}

/** The checks that the real messenger makes before it delivers a message. */
export function isWellFormed(message: Message): boolean {
  const spec = SWIM_MESSAGE_SPECS.find(({ kind }) => kind === message[0])
  if (spec === undefined || message.length !== spec.fields.length + 1) return false
  return spec.fields.every((check, at) => check(message[at + 1]))
}

/** Records each event as one line: name, member, and remaining fields. */
export function eventsInto(lines: string[]): SwimEvents {
  const formatRecord = (record: MemberRecord): string =>
    `${record.id} ${record.generation}.${record.incarnation}`
  return {
    onJoined: (record) => lines.push(`joined ${formatRecord(record)}`),
    onAlive: (record) => lines.push(`alive ${formatRecord(record)}`),
    onSuspect: (record, accuserId) => lines.push(`suspect ${formatRecord(record)} by ${accuserId}`),
    onDead: (record) => lines.push(`dead ${formatRecord(record)}`),
    onLeft: (record) => lines.push(`left ${formatRecord(record)}`),
    onUpdated: (record, previous) =>
      lines.push(`updated ${formatRecord(record)} from ${previous.generation}.${previous.incarnation}`),
    onEvicted: (record) => lines.push(`evicted ${formatRecord(record)}`),
    onUdpBlocked: (id) => lines.push(`udp-blocked ${id}`),
    onUdpRestored: (id) => lines.push(`udp-restored ${id}`),
    onIdConflict: (record) => lines.push(`id-conflict ${formatRecord(record)} at ${record.address}`),
    onSelfChanged: (record, _former, why) =>
      lines.push(`self ${why} ${record.generation}.${record.incarnation}`),
    onSelfLeft: () => lines.push('self-left'),
  }
}

export interface SentPacket {
  readonly atMs: number
  readonly to: string
  readonly transport: 'datagram' | 'packed' | 'stream'
  readonly messages: readonly Message[]
}

export class SwimHarness {
  readonly swim: Swim
  readonly events: string[] = []
  packets: SentPacket[] = []
  nowMs = 5000
  readonly #timers: { readonly atMs: number; readonly run: () => void }[] = []
  readonly #prng: Prng

  constructor(overrides: Partial<SwimConfig> = {}, self: MemberRecord = recordOf('n0'), seed = 1) {
    this.#prng = new Prng(seed)
    const write = (transport: SentPacket['transport'], to: string, messages: readonly Message[]): void => {
      for (const message of messages) {
        if (!isWellFormed(message)) throw new Error(`sent what nobody accepts: ${JSON.stringify(message)}`)
      }
      this.packets.push({ atMs: this.nowMs, to, transport, messages })
    }
    const messenger: PackingMessenger = {
      send: (to, message) => write('datagram', to, [message]),
      sendReliably: (to, message) => write('stream', to, [message]),
      sendPacked: (to, messages) => write('packed', to, messages),
    }
    const ports = {
      monotonicMs: () => this.nowMs,
      wallMs: () => this.nowMs,
      after: (delayMs: number, run: () => void) => {
        this.#timers.push({ atMs: this.nowMs + delayMs, run })
      },
      random: () => this.#prng.fraction(),
      randomBytes: (count: number) => this.#prng.bytes(count),
    }
    this.swim = new Swim(self, { ...LAN_CONFIG, ...overrides }, ports, messenger, eventsInto(this.events))
  }

  /** Returns a started harness that knows members n1 to n<count>, with the recorded messages and events cleared. */
  static withPeers(
    count: number,
    overrides: Partial<SwimConfig> = {},
    self: MemberRecord = recordOf('n0'),
  ): SwimHarness {
    const harness = new SwimHarness(overrides, self)
    harness.swim.start()
    for (let each = 1; each <= count; each++) harness.receiveAlive(recordOf(`n${each}`))
    while (harness.swim.takeBroadcasts(1e6).length > 0);
    harness.clearRecorded()
    return harness
  }

  get timersCount(): number {
    return this.#timers.length
  }

  clearRecorded(): void {
    this.packets = []
    this.events.length = 0
  }

  receive(senderId: string, message: Message, isStream = false): void {
    this.swim.onMessage(senderOf(senderId, isStream), message)
  }

  receiveAlive(record: MemberRecord, sender: Sender = senderOf(record.id)): void {
    const { id, generation, incarnation, address, roles, meta } = record
    this.swim.onMessage(sender, [ALIVE, id, generation, incarnation, address, roles, meta])
  }

  /** Advances time, firing each timer when it is due. */
  advance(ms: number): void {
    const untilMs = this.nowMs + ms
    for (;;) {
      const next = this.#nextTimer(untilMs)
      if (next === undefined) break
      this.nowMs = Math.max(this.nowMs, next.atMs)
      next.run()
    }
    this.nowMs = untilMs
  }

  /** Simulates a process pause. Timers that came due in the meantime fire late. */
  freeze(ms: number): void {
    const wakesMs = this.nowMs + ms
    this.nowMs = wakesMs
    for (;;) {
      const next = this.#nextTimer(wakesMs)
      if (next === undefined) break
      next.run()
    }
  }

  /** All messages of a kind sent so far, with their targets. */
  sent(kind: number): { to: string; transport: string; atMs: number; message: Message }[] {
    return this.packets.flatMap(({ to, transport, atMs, messages }) =>
      messages.filter((message) => message[0] === kind).map((message) => ({ to, transport, atMs, message })),
    )
  }

  /** Advances time in small steps until a message of this kind is sent. */
  advanceUntilSent(
    kind: number,
    limitMs = 60_000,
  ): { to: string; transport: string; atMs: number; message: Message } {
    this.packets = []
    for (let waited = 0; waited < limitMs; waited += 10) {
      this.advance(10)
      const [first] = this.sent(kind)
      if (first !== undefined) return first
    }
    throw new Error(`no message of kind ${kind} in ${limitMs} ms`)
  }

  livenessOf(id: string): string | undefined {
    return this.swim.get(id)?.liveness
  }

  #nextTimer(untilMs: number): { atMs: number; run: () => void } | undefined {
    let first = -1
    for (const [at, timer] of this.#timers.entries()) {
      if (timer.atMs <= untilMs && (first < 0 || timer.atMs < this.#timers[first]!.atMs)) first = at
    }
    return first < 0 ? undefined : this.#timers.splice(first, 1)[0]
  }
}

export function senderOf(id: string, isStream = false): Sender {
  return { id, address: recordOf(id).address, isStream }
}
