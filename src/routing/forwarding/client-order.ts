/**
 * Client order [Machine]: keeps the order of a client's requests while some of them may have to be sent again.
 *
 *   the primaries change, or a request comes back   the coordinator reads no more requests of the client
 *   no earlier request is under way                 those that came back leave again, in their first order
 *   all have their replies                          the client goes on
 *
 * That leaves the requests that were under way already. A node may refuse one, become the primary, and get the next. So it
 * refuses the next ones too, until it sees the first one of those that were sent again together (`RefusedClients`).
 *
 * Nothing is counted for a client that is not held: the open requests are read when they matter, once for all clients.
 */
import type { SlotRoles } from '../../replication/ownership/slot-roles.ts'
import type { Clock } from '../../scheduling/clock.ts'
import type { SessionConnection } from '../../session/session.ts'

export interface ClientOrderPorts {
  readonly clock: Clock
  connectionOf(client: number): SessionConnection | undefined
  primaryId(slot: number): string | undefined
  /** By client: the first of its requests that are under way, as a number among all forwarded requests. */
  firstOpen(): ReadonlyMap<number, number>
}

export interface Retry {
  readonly order: number
  readonly slot: number
  /** The node that did not run it. If the slot has another primary, the request need not wait. */
  readonly triedId: string
  send(): void
}

interface HeldClient {
  /** Undefined: the client has left, or the node made the requests itself. */
  readonly connection: SessionConnection | undefined
  readonly retries: Retry[]
  readonly listeners: (() => void)[]
  isDelayed: boolean
}

/** Replies of this long a time are looked at together. */
const LOOK_MS = 1

export class ClientOrder {
  readonly #ports: ClientOrderPorts
  readonly #held = new Map<number, HeldClient>()
  #isLookDue = false
  /** While the requests of one client leave again: the nodes that have got one. */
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

  /** Each request under way may come back now, and the next one of its client would go to another node. */
  onPrimariesChanged(): void {
    for (const client of this.#ports.firstOpen().keys()) this.#hold(client)
    this.lookSoon()
  }

  add(client: number, retry: Retry, delayMs: number): void {
    const held = this.#hold(client)
    held.retries.push(retry)
    if (held.isDelayed) return
    held.isDelayed = true
    this.#ports.clock.after(delayMs, () => {
      held.isDelayed = false
      this.lookSoon()
    })
  }

  /** A request leaves again. False: it follows another one to this node, which may be refused there. */
  isFirstRetryTo(peerId: string): boolean {
    if (this.#resentTo?.has(peerId)) return false
    this.#resentTo?.add(peerId)
    return true
  }

  /** Reads no more requests of the client until all its forwarded requests have their replies. */
  holdUntilReplies(client: number): void {
    this.#hold(client)
    this.lookSoon()
  }

  /** Calls `done` when all forwarded requests of the client have their replies. */
  afterReplies(client: number, done: () => void): void {
    this.#hold(client).listeners.push(done)
    this.lookSoon()
  }

  /** Call it when a request is no longer under way. */
  lookSoon(): void {
    if (this.#held.size === 0 || this.#isLookDue) return
    this.#isLookDue = true
    this.#ports.clock.after(LOOK_MS, () => this.#look())
  }

  #hold(client: number): HeldClient {
    let held = this.#held.get(client)
    if (held !== undefined) return held
    held = { connection: this.#ports.connectionOf(client), retries: [], listeners: [], isDelayed: false }
    this.#held.set(client, held)
    held.connection?.hold()
    return held
  }

  #look(): void {
    this.#isLookDue = false
    const firstOpen = this.#ports.firstOpen()
    for (const [client, held] of [...this.#held]) {
      if (held.retries.length > 0) this.#resend(held, firstOpen.get(client) ?? Number.POSITIVE_INFINITY)
      // The requests of the node itself may never pause.
      else if (!firstOpen.has(client) || client === 0) {
        this.#held.delete(client)
        held.connection?.release()
        for (const done of held.listeners) done()
      }
    }
  }

  #resend({ isDelayed, retries }: HeldClient, firstOpen: number): void {
    const { slot, triedId } = retries.sort((a, b) => a.order - b.order)[0]!
    if (isDelayed && (this.#ports.primaryId(slot) ?? triedId) === triedId) return
    const count = retries.findLastIndex(({ order }) => order < firstOpen) + 1
    this.#resentTo = new Set()
    for (const retry of retries.splice(0, count)) retry.send()
    this.#resentTo = null
    // They may all have failed at once.
    if (count > 0) this.lookSoon()
  }
}

interface Refusal {
  readonly gainedCount: number
  /** This node is the primary, and has rejected the permit of a write. Any later request of the client could overtake it. */
  readonly isFenced: boolean
  readonly untilMs: number
}

/** The clients of other nodes that this node has told that it is not the primary. */
export class RefusedClients {
  /** `keptMs`: by then the coordinator has given up what was under way. */
  readonly limits = { countMax: 65_536, keptMs: 4000 }
  readonly #refusals = new Map<string, Refusal>()
  readonly #roles: Pick<SlotRoles, 'isTogether' | 'counters'>
  readonly #nowMs: () => number

  constructor(roles: Pick<SlotRoles, 'isTogether' | 'counters'>, nowMs: () => number) {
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
      gainedCount: earlier?.gainedCount ?? this.#roles.counters.primariesGained,
      isFenced: isFenced || earlier?.isFenced === true,
      untilMs: this.#nowMs() + this.limits.keptMs,
    })
  }

  /** Could this request overtake one that was refused? In a spread mesh only if that one's slot may have come here since. */
  refuses(peerId: string, client: number, isFirstRetry: boolean): boolean {
    const key = `${client} ${peerId}`
    const refusal = this.#refusals.get(key)
    if (refusal === undefined) return false
    if (isFirstRetry) return !this.#refusals.delete(key)
    if (refusal.isFenced) return true
    return this.#roles.isTogether || refusal.gainedCount !== this.#roles.counters.primariesGained
  }

  onTick(): void {
    for (const [key, { untilMs }] of this.#refusals) {
      if (untilMs > this.#nowMs()) return
      this.#refusals.delete(key)
    }
  }
}
