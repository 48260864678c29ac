/**
 * Preserves the order of a client's requests while some of them may need a retry.
 *
 * 1. When primaries change or a request is refused, the coordinator stops reading from the client.
 * 2. Once no earlier request is in flight, the refused requests are resent in their original order.
 * 3. Once all replies have arrived, the client is resumed.
 *
 * This does not cover requests that were already in flight: a node may refuse one, become the primary, and then receive
 * the next. The node therefore keeps refusing that client's requests until it sees the first of a group of retries
 * (`RefusedClients`).
 *
 * No state is kept for clients that are not paused. In-flight requests are scanned on demand, in one pass for all
 * clients.
 */

import type { SessionConnection } from '../../../redis/session/session.ts'
import type { Clock } from '../../../runtime/scheduling/clock.ts'
import type { SlotRoles } from '../../replication/roles/slot-roles.ts'

export interface ClientOrderPorts {
  readonly clock: Clock
  connectionOf(client: number): SessionConnection | undefined
  primaryId(slot: number): string | undefined
  /** Maps each client to the sequence number of its oldest in-flight request. */
  oldestInFlight(): ReadonlyMap<number, number>
  /** The number of forwarded requests without a reply. */
  pendingCount(): number
}

export interface Retry {
  readonly order: number
  readonly slot: number
  /** The node of the failed attempt. If the slot now has a different primary, the retry delay is skipped. */
  readonly triedId: string
  send(): void
}

interface HeldClient {
  /** Undefined if the client has disconnected or the requests are internal. */
  readonly connection: SessionConnection | undefined
  readonly retries: Retry[]
  readonly listeners: (() => void)[]
  isDelayed: boolean
}

/** Replies that arrive within this interval are handled by a single check. */
const CHECK_DELAY_MS = 1
/**
 * A check visits every held client and every request in flight. The interval grows by a millisecond for this many of each, so
 * that checks take a bounded share of the time, and each one settles more clients.
 */
const [CLIENTS_PER_MS, REQUESTS_PER_MS] = [250, 10_000]

export class ClientOrder {
  readonly #ports: ClientOrderPorts
  readonly #held = new Map<number, HeldClient>()
  #isCheckScheduled = false
  /** While one client's requests are being resent, the nodes that have been sent at least one. */
  #resentTo: Set<string> | null = null

  constructor(ports: ClientOrderPorts) {
    this.#ports = ports
  }

  get hasHeld(): boolean {
    return this.#held.size > 0
  }

  holds(client: number): boolean {
    return this.#held.size > 0 && this.#held.has(client)
  }

  /**
   * Pauses all clients with requests in flight. Those requests may now be refused while later ones would go to another
   * node.
   */
  onPrimariesChanged(): void {
    for (const client of this.#ports.oldestInFlight().keys()) this.#hold(client)
    this.scheduleCheck()
  }

  add(client: number, retry: Retry, delayMs: number): void {
    const held = this.#hold(client)
    held.retries.push(retry)
    if (held.isDelayed) return
    held.isDelayed = true
    this.#ports.clock.after(delayMs, () => {
      held.isDelayed = false
      this.scheduleCheck()
    })
  }

  /** Records a retry to this peer. Returns false if it follows another retry, which the peer might still refuse. */
  isFirstRetryTo(peerId: string): boolean {
    if (this.#resentTo?.has(peerId)) return false
    this.#resentTo?.add(peerId)
    return true
  }

  /** Stops reading from the client until all its forwarded requests have their replies. */
  holdUntilReplies(client: number): void {
    this.#hold(client)
    this.scheduleCheck()
  }

  /** Calls `done` when all forwarded requests of the client have their replies. */
  afterReplies(client: number, done: () => void): void {
    this.#hold(client).listeners.push(done)
    this.scheduleCheck()
  }

  /** Call whenever a request is no longer in flight. */
  scheduleCheck(): void {
    if (this.#held.size === 0 || this.#isCheckScheduled) return
    this.#isCheckScheduled = true
    const extraMs = this.#held.size / CLIENTS_PER_MS + this.#ports.pendingCount() / REQUESTS_PER_MS
    this.#ports.clock.after(CHECK_DELAY_MS + Math.floor(extraMs), () => this.#check())
  }

  #hold(client: number): HeldClient {
    let held = this.#held.get(client)
    if (held !== undefined) return held
    held = { connection: this.#ports.connectionOf(client), retries: [], listeners: [], isDelayed: false }
    this.#held.set(client, held)
    held.connection?.hold()
    return held
  }

  #check(): void {
    this.#isCheckScheduled = false
    const oldestInFlight = this.#ports.oldestInFlight()
    for (const [client, held] of [...this.#held]) {
      if (held.retries.length > 0) this.#resend(held, oldestInFlight.get(client) ?? Number.POSITIVE_INFINITY)
      // Internal requests (client 0) may never drain, so do not wait for them.
      else if (!oldestInFlight.has(client) || client === 0) {
        this.#held.delete(client)
        held.connection?.release()
        for (const done of held.listeners) done()
      }
    }
  }

  #resend({ isDelayed, retries }: HeldClient, oldestInFlight: number): void {
    const { slot, triedId } = retries.sort((a, b) => a.order - b.order)[0]!
    if (isDelayed && (this.#ports.primaryId(slot) ?? triedId) === triedId) return
    const count = retries.findLastIndex(({ order }) => order < oldestInFlight) + 1
    this.#resentTo = new Set()
    for (const retry of retries.splice(0, count)) retry.send()
    this.#resentTo = null
    // All of them may have failed synchronously.
    if (count > 0) this.scheduleCheck()
  }
}

interface Refusal {
  readonly gainCount: number
  /**
   * This node is the primary, and has rejected a write's deadline or fencing token, or a request whose key is being
   * copied. Any later request of the client could overtake it.
   */
  readonly isFenced: boolean
  readonly untilMs: number
}

/** Tracks clients of other nodes whose forwarded requests this node has refused. */
export class RefusedClients {
  /** After `keptMs`, the coordinator has abandoned the requests that were in flight. */
  readonly limits = { countMax: 65_536, keptMs: 4000 }
  readonly #refusals = new Map<string, Refusal>()
  readonly #roles: Pick<SlotRoles, 'isSinglePrimary' | 'counters'>
  readonly #nowMs: () => number

  constructor(roles: Pick<SlotRoles, 'isSinglePrimary' | 'counters'>, nowMs: () => number) {
    this.#roles = roles
    this.#nowMs = nowMs
  }

  get count(): number {
    return this.#refusals.size
  }

  add(peerId: string, client: number, isFenced = false): void {
    const key = `${client} ${peerId}`
    const earlier = this.#refusals.get(key)
    this.#refusals.delete(key)
    if (this.count >= this.limits.countMax) return
    this.#refusals.set(key, {
      gainCount: earlier?.gainCount ?? this.#gainCount(),
      isFenced: isFenced || earlier?.isFenced === true,
      untilMs: this.#nowMs() + this.limits.keptMs,
    })
  }

  /**
   * Whether this request could overtake a refused one. In sharded mode, that requires a fenced write, or that this node
   * has since become the primary of more slots or regained a quorum.
   */
  checkOvertaking(peerId: string, client: number, isFirstRetry: boolean): boolean {
    const key = `${client} ${peerId}`
    const refusal = this.#refusals.get(key)
    if (refusal === undefined) return false
    if (isFirstRetry) return !this.#refusals.delete(key)
    if (refusal.isFenced) return true
    return this.#roles.isSinglePrimary || refusal.gainCount !== this.#gainCount()
  }

  /** Rises whenever this node may begin to accept requests that it has refused. */
  #gainCount(): number {
    const { primariesGained, quorumsRegained } = this.#roles.counters
    return primariesGained + quorumsRegained
  }

  onTick(): void {
    for (const [key, { untilMs }] of this.#refusals) {
      if (untilMs > this.#nowMs()) return
      this.#refusals.delete(key)
    }
  }
}
