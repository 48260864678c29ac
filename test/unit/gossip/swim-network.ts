/*
 * Simulates many SWIM members in virtual time, with latency, packet loss, link failures, blocked UDP, and frozen or
 * crashed processes.
 *
 * A run is deterministic for a given seed. As in the real messenger, broadcasts are piggybacked on datagrams, and every
 * received message is validated against its definition. A stream either arrives in full or fails at the sender.
 */
import type { MemberRecord } from '../../../gossip/member.ts'
import type { Message } from '../../../gossip/messages.ts'
import { LAN_CONFIG, type SwimConfig } from '../../../gossip/swim/config.ts'
import { bytesOf, type PackingMessenger } from '../../../gossip/swim/messages.ts'
import { Swim } from '../../../gossip/swim/swim.ts'
import { Prng } from '../../support/prng.ts'
import { eventsInto, isWellFormed, recordOf } from './swim-harness.ts'

const DATAGRAM_BYTES = 1400
const HEADER_BYTES = 100
/** Header size of a list with more than 15 messages. */
const LIST_BYTES = 3

interface ScheduledEvent {
  readonly atMs: number
  readonly order: number
  readonly run: () => void
}

export class Node {
  readonly id: string
  readonly address: string
  readonly swim: Swim
  readonly events: string[] = []
  isCrashed = false
  frozenUntilMs = 0
  datagramBytes = 0
  streamBytes = 0

  constructor(network: Network, record: MemberRecord, config: SwimConfig) {
    this.id = record.id
    this.address = record.address
    this.swim = new Swim(
      record,
      config,
      network.portsOf(this),
      network.messengerOf(this),
      eventsInto(this.events),
    )
  }

  livenessOf(id: string): string | undefined {
    return this.swim.get(id)?.liveness
  }
}

export class Network {
  nowMs = 0
  lossRate = 0
  latencyMinMs = 1
  latencyMaxMs = 20
  readonly udpBlocked = new Set<string>()
  areStreamsBlocked = false
  /** Whether all traffic from one address to the other is dropped. */
  isCut: (from: string, to: string) => boolean = () => false
  readonly nodes = new Map<string, Node>()
  readonly prng: Prng
  readonly #config: SwimConfig
  readonly #heap: ScheduledEvent[] = []
  #order = 0

  constructor(seed: number, overrides: Partial<SwimConfig> = {}) {
    this.prng = new Prng(seed)
    this.#config = { ...LAN_CONFIG, ...overrides }
  }

  /** Starts a node, crashing any previous process at its address. */
  add(id: string, seeds: readonly string[] = [], overrides: Partial<MemberRecord> = {}): Node {
    const record = recordOf(id, { generation: 1_700_000_000_000 + this.nowMs, ...overrides })
    const previous = this.nodes.get(record.address)
    if (previous !== undefined) previous.isCrashed = true
    const node = new Node(this, record, this.#config)
    this.nodes.set(record.address, node)
    node.swim.start()
    node.swim.join(seeds)
    return node
  }

  /** Creates nodes n0 to n<count - 1>, joins them through n0, and runs until they all know each other. */
  static converged(
    seed: number,
    count: number,
    overrides: Partial<SwimConfig> = {},
  ): { network: Network; nodes: Node[] } {
    const network = new Network(seed, overrides)
    const nodes: Node[] = []
    for (let at = 0; at < count; at++) {
      nodes.push(network.add(`n${at}`, at === 0 ? [] : [nodes[0]!.address]))
      network.run(50)
    }
    const hasConverged = (): boolean => nodes.every((node) => node.swim.aliveCount === count)
    if (!network.runUntil(hasConverged, 60_000)) throw new Error('the mesh did not come together')
    for (const node of nodes) node.events.length = 0
    return { network, nodes }
  }

  crash(node: Node): void {
    node.isCrashed = true
  }

  freeze(node: Node, ms: number): void {
    node.frozenUntilMs = this.nowMs + ms
  }

  run(ms: number): void {
    const untilMs = this.nowMs + ms
    while (this.#heap.length > 0 && this.#heap[0]!.atMs <= untilMs) this.#step()
    this.nowMs = untilMs
  }

  runUntil(isTrue: () => boolean, limitMs: number): boolean {
    const untilMs = this.nowMs + limitMs
    while (this.nowMs < untilMs) {
      if (isTrue()) return true
      this.run(100)
    }
    return isTrue()
  }

  portsOf(node: Node) {
    const zeroMs = Math.floor(this.prng.fraction() * 1e6)
    return {
      monotonicMs: () => this.nowMs + zeroMs,
      wallMs: () => this.nowMs,
      random: () => this.prng.fraction(),
      randomBytes: (count: number) => this.prng.bytes(count),
      after: (delayMs: number, run: () => void) => this.#schedule(delayMs, () => this.#whenAwake(node, run)),
    }
  }

  messengerOf(node: Node): PackingMessenger {
    return {
      send: (to, message) => {
        const left = DATAGRAM_BYTES - HEADER_BYTES - LIST_BYTES - bytesOf(message)
        this.#sendDatagram(node, to, [message, ...node.swim.takeBroadcasts(left)])
      },
      sendPacked: (to, messages) => this.#sendDatagram(node, to, messages),
      sendReliably: (to, message) => this.#sendStream(node, to, message),
    }
  }

  #sendDatagram(from: Node, to: string, messages: readonly Message[]): void {
    const bytes = HEADER_BYTES + bytesOf(messages)
    if (bytes > DATAGRAM_BYTES) throw new Error(`a datagram of ${bytes} bytes`)
    from.datagramBytes += bytes
    const isLost = this.prng.chance(this.lossRate) || this.isCut(from.address, to)
    if (isLost || this.udpBlocked.has(from.address) || this.udpBlocked.has(to)) return
    this.#schedule(this.#latency(), () => {
      const target = this.nodes.get(to)
      if (target !== undefined) this.#whenAwake(target, () => this.#deliver(from, target, messages, false))
    })
  }

  #sendStream(from: Node, to: string, message: Message): void {
    from.streamBytes += HEADER_BYTES + bytesOf(message)
    this.#schedule(2 * this.#latency(), () => {
      const target = this.nodes.get(to)
      const isPassable = !this.areStreamsBlocked && !this.isCut(from.address, to)
      if (target === undefined || target.isCrashed || !isPassable) {
        this.#whenAwake(from, () => from.swim.onStreamFailed(to))
      } else {
        this.#whenAwake(target, () => this.#deliver(from, target, [message], true))
      }
    })
  }

  #deliver(from: Node, to: Node, messages: readonly Message[], isStream: boolean): void {
    for (const message of messages) {
      if (!isWellFormed(message)) throw new Error(`from ${from.id}: ${JSON.stringify(message)}`)
      to.swim.onMessage({ id: from.id, address: from.address, isStream }, message)
    }
  }

  #whenAwake(node: Node, run: () => void): void {
    if (node.isCrashed) return
    if (node.frozenUntilMs > this.nowMs)
      this.#schedule(node.frozenUntilMs - this.nowMs, () => this.#whenAwake(node, run))
    else run()
  }

  #latency(): number {
    return this.prng.between(this.latencyMinMs, this.latencyMaxMs)
  }

  #schedule(delayMs: number, run: () => void): void {
    const heap = this.#heap
    const event: ScheduledEvent = { atMs: this.nowMs + delayMs, order: this.#order++, run }
    let at = heap.push(event) - 1
    while (at > 0) {
      const parent = (at - 1) >> 1
      if (!isBefore(event, heap[parent]!)) break
      heap[at] = heap[parent]!
      at = parent
    }
    heap[at] = event
  }

  #step(): void {
    const heap = this.#heap
    const first = heap[0]!
    const last = heap.pop()!
    if (heap.length > 0) {
      let at = 0
      for (;;) {
        let child = 2 * at + 1
        if (child >= heap.length) break
        if (child + 1 < heap.length && isBefore(heap[child + 1]!, heap[child]!)) child++
        if (!isBefore(heap[child]!, last)) break
        heap[at] = heap[child]!
        at = child
      }
      heap[at] = last
    }
    this.nowMs = first.atMs
    first.run()
  }
}

function isBefore(a: ScheduledEvent, b: ScheduledEvent): boolean {
  return a.atMs < b.atMs || (a.atMs === b.atMs && a.order < b.order)
}
