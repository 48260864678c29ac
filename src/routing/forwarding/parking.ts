/**
 * Parking [Machine]: keeps requests that cannot run yet, because their slot is recovering, there is no room to forward them,
 * or this node has just started and knows no slot owners yet. The session reads no further requests until its parked one is
 * resumed, so no request overtakes another.
 *
 * A request that waits too long is handed to `onExpired`. From then on, so is at once every request for something that was missing
 * then and still is: otherwise each request of a pipeline would wait in turn. A session that closes takes its request with it.
 *
 * A request is resumed in the middle of other work, such as a recovery. A script must not move to the thread there: that work would
 * go on, and see half of its writes. So a script is postponed to the end of the round, and all later requests queue behind it.
 */
import type { Args } from '../../../resp/index.ts'
import { assertionFailed } from '../../assertion.ts'
import type { Pause } from '../../scheduling/pause.ts'
import { keepArgs } from '../../session/kept-args.ts'
import type { Session } from '../../session/session.ts'
import { DOWN, NO_MESH, OVERLOADED } from './refusals.ts'

/** In place of a slot: the request waits until there is room to forward it. */
export const NO_ROOM = -2
/** In place of a slot: the request waits until this node knows the slot owners. */
export const NO_OWNERS = -3
/** In place of a slot: the request waits for the earlier ones of its client, which have their own deadlines. */
export const EARLIER = -4
/** In place of a slot: the request is a postponed script, or came after one. It has no deadline. */
export const POSTPONED = -5

interface Parked {
  readonly session: Session
  readonly args: Args
  /** A slot, NO_ROOM, NO_OWNERS, EARLIER or POSTPONED. */
  readonly slot: number
  /** The error if the request waits too long; undefined: it follows from the slot (`expiryOf`). */
  readonly refusal: string | undefined
  readonly bytes: number
  readonly untilMs: number
}

export interface ParkingLimits {
  waitMs: number
  /** The waiting time for NO_OWNERS, while this node starts. */
  startMs: number
  countMax: number
  /** Of all requests together; a single one may be longer. */
  bytesMax: number
}

export class Parking {
  limits: ParkingLimits = { waitMs: 3000, startMs: 10_000, countMax: 65_536, bytesMax: 256 * 2 ** 20 }
  readonly counters = { refused: 0 }
  /** Has `releasePostponed` called at the end of the round. Null: scripts are not postponed. */
  onPostponed: (() => void) | null = null
  #hasPostponed = false
  /** The postponed session that was resumed last. The rest of its frame comes before the others. */
  #first: Session | null = null
  readonly #bySession = new Map<Session, Parked>()
  #bytes = 0
  /** Slots, NO_ROOM and NO_OWNERS for which no request waits until they are released. */
  readonly #givenUp = new Set<number>()
  readonly #run: (session: Session, args: Args) => void
  readonly #onExpired: (session: Session, slot: number, refusal?: string) => void
  readonly #nowMs: () => number
  readonly #recoveringSlots: () => Iterable<number>

  /** `nowMs`: the clock that measures the waiting time. */
  constructor(
    run: (session: Session, args: Args) => void,
    onExpired: (session: Session, slot: number, refusal?: string) => void,
    nowMs: () => number,
    recoveringSlots: () => Iterable<number> = () => [],
  ) {
    this.#recoveringSlots = recoveringSlots
    this.#nowMs = nowMs
    this.#run = run
    this.#onExpired = onExpired
  }

  get count(): number {
    return this.#bySession.size
  }

  get bytes(): number {
    return this.#bytes
  }

  /** Would `release` change nothing? */
  get isIdle(): boolean {
    return this.count === 0 && this.#givenUp.size === 0
  }

  /** Slots that requests wait for. */
  get slots(): Set<number> {
    const slots = new Set<number>()
    for (const { slot } of this.#bySession.values()) if (slot >= 0) slots.add(slot)
    return slots
  }

  /** False: there is no room, and the caller has to refuse the request. True: it is parked, or has expired at once. */
  park(session: Session, args: Args, slot: number, refusal?: string): boolean {
    if (this.has(session)) assertionFailed('A session has at most one parked request.', { slot })
    if (this.#givenUp.has(slot)) {
      this.#onExpired(session, slot, refusal)
      return true
    }
    const { bytesMax, countMax, startMs, waitMs } = this.limits
    const bytes = args.requestEnd - args.requestStart
    const isTooMuch = this.#bytes > 0 && this.#bytes + bytes > bytesMax
    if (isTooMuch || this.#bySession.size >= countMax) {
      this.counters.refused++
      return false
    }
    const untilMs = this.#nowMs() + (slot === NO_OWNERS ? startMs : waitMs)
    this.#bySession.set(session, { session, args: keepArgs(args), slot, refusal, bytes, untilMs })
    this.#bytes += bytes
    session.isBlocked = true
    session.connection.block()
    return true
  }

  /** For a request that runs a script. False: it runs now. */
  postpones(session: Session, args: Args): boolean {
    if (session.maySuspend || this.onPostponed === null || !this.park(session, args, POSTPONED)) return false
    if (!this.#hasPostponed) this.onPostponed()
    this.#hasPostponed = true
    return true
  }

  /** True: the session's next request has to be parked as POSTPONED. */
  wouldOvertake(session: Session): boolean {
    return this.#hasPostponed && session !== this.#first
  }

  /** No other work may be under way. */
  releasePostponed(pause: Pause): void {
    for (const { session, slot } of this.#bySession.values()) {
      if (slot !== POSTPONED) continue
      if (pause.holds('request')) return pause.run('request', () => this.releasePostponed(pause))
      this.#first = session
      session.maySuspend = true
      this.releaseOne(session)
      session.maySuspend = false
    }
    this.#hasPostponed = false
    this.#first = null
  }

  /** The request will never run. False: the session has none that is postponed. */
  dropPostponed(session: Session): boolean {
    if (this.#bySession.get(session)?.slot !== POSTPONED) return false
    this.forget(session)
    return true
  }

  has(session: Session): boolean {
    return this.#bySession.has(session)
  }

  forget(session: Session): void {
    this.#bytes -= this.#bySession.get(session)?.bytes ?? 0
    this.#bySession.delete(session)
    if (this.count === 0 && this.#bytes !== 0)
      assertionFailed('The parked byte count must match the parked requests.')
  }

  /** These slots are recovered or have another primary: resume their requests. */
  release(slots: ReadonlySet<number>): void {
    if (this.#givenUp.size > 0) for (const slot of slots) this.#givenUp.delete(slot)
    for (const parked of [...this.#bySession.values()])
      if (slots.has(parked.slot)) this.#resume(parked, () => this.#run(parked.session, parked.args))
  }

  /** Resumes requests that wait for room, in order, as long as there is room. */
  releaseRoom(hasRoom: () => boolean): void {
    this.#givenUp.delete(NO_ROOM)
    for (const parked of [...this.#bySession.values()]) {
      if (parked.slot !== NO_ROOM) continue
      if (!hasRoom()) return
      this.#resume(parked, () => this.#run(parked.session, parked.args))
    }
  }

  releaseOne(session: Session): void {
    const parked = this.#bySession.get(session)
    if (parked !== undefined) this.#resume(parked, () => this.#run(session, parked.args))
  }

  /** The session's request has waited in vain. */
  expire(session: Session): void {
    const parked = this.#bySession.get(session)
    if (parked === undefined) return
    this.#resume(parked, () => this.#onExpired(session, parked.slot, parked.refusal))
  }

  onTick(): void {
    const nowMs = this.#nowMs()
    for (const { refusal, session, slot, untilMs } of this.#bySession.values()) {
      if (nowMs < untilMs || slot === EARLIER || slot === POSTPONED) continue
      // Who names a refusal decides by itself how long requests wait (`isInFlux`).
      if (refusal === undefined) this.#giveUp(slot)
      this.expire(session)
    }
  }

  #giveUp(slot: number): void {
    if (this.#givenUp.has(slot)) return
    this.#givenUp.add(slot)
    if (slot >= 0) for (const other of this.#recoveringSlots()) this.#givenUp.add(other)
  }

  #resume(parked: Parked, answer: () => void): void {
    const { session } = parked
    // An earlier request of the same release may have closed this session, or released it already.
    if (this.#bySession.get(session) !== parked) return
    this.forget(session)
    session.isBlocked = false
    session.connection.unblock()
    answer()
    session.connection.markDirty()
  }
}

/** While membership changes, the slot will soon have a primary. True: the request waits for that, and else gets `refusal`. */
export function awaitsPrimary(
  { parking, roles }: { readonly parking: Parking; readonly roles: { readonly isInFlux: boolean } },
  session: Session,
  args: Args,
  slot: number,
  refusal: string,
): boolean {
  return roles.isInFlux && !session.isProxied && parking.park(session, args, slot, refusal)
}

/** The error for a request that has waited too long. */
export function expiryOf(slot: number): string {
  if (slot === NO_OWNERS) return NO_MESH
  return slot === NO_ROOM ? OVERLOADED : DOWN
}
