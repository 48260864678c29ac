/*
 * A link pool for routing tests. It passes whole messages instead of bytes, so that a test can delay or drop them by
 * verb. Like a real link, it validates fields, carries fencing tokens and fails pending requests when it closes.
 */
import assert from 'node:assert/strict'
import { areFields } from '../../gossip/index.ts'
import type { Link } from '../../src/transport/link.ts'
import { LinkFencing } from '../../src/transport/link-fencing.ts'
import {
  type Callback,
  EMPTY_BODY,
  type FailReason,
  IncomingFrame,
  noPeer,
  type Outcome,
  type PeerChannel,
  type PeerIdentity,
  PeerReply,
} from '../../src/transport/link-ports.ts'
import { Pool, type PoolOptions } from '../../src/transport/pool.ts'
import { RoundTrip } from '../../src/transport/round-trip.ts'
import type { VerbSpec } from '../../src/transport/verbs.ts'

/** For how long the reply to a ping promises that the peer will not time the link out. */
const GRACE_MS = 1000

export interface MessageNetwork {
  /** Undefined if the node is down. */
  poolOf(id: string): MessagePool | undefined
  /** Calls `arrive` later, or never. `verb` is undefined for replies and fencing tokens. */
  transmit(from: string, to: string, verb: VerbSpec | 'ping' | undefined, arrive: () => void): void
  after(delayMs: number, run: () => void): void
}

export class MessagePool extends Pool {
  readonly network: MessageNetwork
  readonly #links = new Map<string, MessageLink>()

  constructor(options: PoolOptions, network: MessageNetwork) {
    super(options)
    this.network = network
  }

  /** Closes both ends of the link. The next message opens a new one. */
  disconnect(id: string): void {
    const link = this.#links.get(id)
    if (link === undefined) return
    this.#links.delete(id)
    link.close()
    link.remote.pool.disconnect(this.selfId)
  }

  override to(id: string): Link | undefined {
    const remote = this.network.poolOf(id)
    if (remote === undefined || this.network.poolOf(this.selfId) !== this) return undefined
    if (this.#links.get(id)?.remote.pool !== remote) {
      const link = new MessageLink(this, remote)
      this.#links.set(id, link)
      remote.#links.set(this.selfId, link.remote)
    }
    return this.#links.get(id) as unknown as Link
  }

  override send(...[id, ...message]: Parameters<Pool['send']>): boolean {
    return this.to(id)?.send(...message) ?? false
  }

  override request(
    ...[id, verb, fields, body, deadlineMs, callback, ...range]: Parameters<Pool['request']>
  ): void {
    const link = this.to(id)
    if (link === undefined) this.context.fail(callback, 'closed', 'the peer is unreachable')
    else link.request(verb, fields, body, deadlineMs, callback, ...range)
  }

  override upLink(id: string): Link | undefined {
    return this.to(id)
  }

  override distanceMs(): number {
    return 0
  }

  override graceUntilMs(id: string): number {
    return this.#links.get(id)?.graceUntilMs ?? Number.NEGATIVE_INFINITY
  }

  override renewGrace(id: string): void {
    this.#links.get(id)?.ping()
  }

  override isUp(id: string): boolean {
    return this.to(id) !== undefined
  }

  override isTrusted(): boolean {
    return true
  }

  override linkHealth(id: string): Link | undefined {
    return this.to(id)
  }

  override linkCountTo(id: string): number {
    return this.isUp(id) ? 1 : 0
  }

  override announceFencingToken(): void {
    for (const link of this.#links.values()) link.transmit(undefined, () => {})
  }
}

class MessageLink implements PeerChannel {
  readonly pool: MessagePool
  readonly remote: MessageLink
  readonly peer: PeerIdentity
  readonly fencing = new LinkFencing()
  readonly roundTrip = new RoundTrip()
  readonly queuedBytes = 0
  readonly isUsable = true
  readonly hasDeferredClose = false
  graceUntilMs = Number.NEGATIVE_INFINITY
  readonly #pending = new Map<number, { verb: VerbSpec; callback: Callback }>()
  #lastCorrelation = 0
  #isClosed = false

  constructor(pool: MessagePool, peerPool: MessagePool, remote?: MessageLink) {
    const { context, ports } = peerPool
    this.pool = pool
    this.peer = {
      ...noPeer,
      id: peerPool.selfId,
      address: peerPool.selfId,
      generation: context.identity.generation,
    }
    this.fencing.onToken(context.fencingGeneration, ports.monotonicMs(), pool.ports.monotonicMs())
    this.remote = remote ?? new MessageLink(peerPool, pool, this)
  }

  onProtocolError(error: string): void {
    throw new Error(error)
  }

  send(verb: VerbSpec, fields: readonly unknown[], body = EMPTY_BODY, start = 0, end = body.length): boolean {
    this.#send(0, verb, fields, body.subarray(start, end))
    return true
  }

  forceSend(verb: VerbSpec, fields: readonly unknown[], body: Buffer, length: number): void {
    this.send(verb, fields, body, 0, length)
  }

  ping(): void {
    const untilMs = this.pool.ports.monotonicMs() + GRACE_MS
    this.transmit('ping', () => this.remote.transmit(undefined, () => (this.graceUntilMs = untilMs)))
  }

  request(
    verb: VerbSpec,
    fields: readonly unknown[],
    body: Buffer,
    deadlineMs: number,
    callback: Callback,
    start = 0,
    end = body.length,
  ): void {
    const correlation = ++this.#lastCorrelation
    this.#pending.set(correlation, { verb, callback })
    if (Number.isFinite(deadlineMs))
      this.pool.network.after(deadlineMs, () => this.#complete(correlation, failure('deadline')))
    this.#send(correlation, verb, fields, body.subarray(start, end))
  }

  reply(
    correlation: number,
    fields: readonly unknown[],
    body = EMPTY_BODY,
    start = 0,
    end = body.length,
  ): void {
    const verb = this.remote.#pending.get(correlation)?.verb
    assert.ok(verb === undefined || areFields(verb.reply!.fields, fields), `invalid reply to ${verb?.name}`)
    const reply = new PeerReply()
    reply.set(correlation, [...fields], Buffer.from(body.subarray(start, end)), 0, end - start)
    this.transmit(undefined, () => this.remote.#complete(correlation, reply))
  }

  fail(correlation: number, detail: string, mayHaveExecuted = false): void {
    const outcome = failure(mayHaveExecuted ? 'unanswered' : 'refused', detail)
    this.transmit(undefined, () => this.remote.#complete(correlation, outcome))
  }

  flush(): void {}

  close(): void {
    this.#isClosed = true
    this.fencing.onClosed()
    for (const { callback } of this.#pending.values()) this.pool.context.fail(callback, 'closed', '')
    this.#pending.clear()
  }

  transmit(verb: VerbSpec | 'ping' | undefined, arrive: () => void): void {
    const { context, network, ports, selfId } = this.pool
    const { fencingGeneration } = context
    const sentMs = ports.monotonicMs()
    const { remote } = this
    network.transmit(selfId, this.peer.id, verb, () => {
      if (!remote.#isOpen) return
      remote.fencing.onToken(fencingGeneration, sentMs, remote.pool.ports.monotonicMs())
      arrive()
    })
  }

  get #isOpen(): boolean {
    return !this.#isClosed && this.pool.network.poolOf(this.pool.selfId) === this.pool
  }

  #send(correlation: number, verb: VerbSpec, fields: readonly unknown[], body: Buffer): void {
    assert.ok(areFields(verb.fields, fields), `invalid fields for ${verb.name}`)
    const frame = new IncomingFrame()
    frame.set(correlation, [...fields], Buffer.from(body), 0, body.length)
    this.transmit(verb, () => {
      this.remote.pool.context.verbs.handlerOf(verb.number)!(this.remote, frame)
      // A real link reuses its read buffer. Overwrite it to catch code that keeps a reference.
      frame.bytes.fill(0xff)
    })
  }

  #complete(correlation: number, outcome: Outcome): void {
    const request = this.#pending.get(correlation)
    this.#pending.delete(correlation)
    if (this.#isOpen) request?.callback(outcome)
  }
}

function failure(reason: FailReason, detail = ''): Outcome {
  return { kind: 'failed', reason, detail }
}
