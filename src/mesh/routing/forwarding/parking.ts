/**
 * Parks requests that cannot run yet because their slot is pending, forwarding is at capacity, or this node has just
 * started and does not know the slot owners. A session reads no further requests until its parked one resumes, which
 * preserves order.
 *
 * Requests resume in the order in which they arrived, and a resumed session that parks again keeps its position. Each
 * forwarded frame is a session of its own, and would otherwise fall behind later frames of the same client. For the
 * same reason, a forwarded request waits for any parked frame of its client, even if its own slot is served.
 *
 * A request that times out is passed to `onExpired`. From then on, requests fail fast if they need something that was
 * unavailable at that point and still is; otherwise each request in a pipeline would wait out its own timeout. Closing
 * a session drops its parked request.
 *
 * Requests are resumed in the middle of other work, such as an election. A script must not move to the worker
 * thread at that point, because the other work would continue and see its partial writes. Scripts are therefore
 * postponed to the end of the event loop iteration, and all later requests queue behind them.
 */

import type { Args } from '../../../../resp/index.ts'
import { keepArgs } from '../../../redis/session/kept-args.ts'
import type { Session } from '../../../redis/session/session.ts'
import { assertionFailed } from '../../../runtime/assertion.ts'
import type { Pause } from '../../../runtime/scheduling/pause.ts'
import { PRIMARY_WAIT_MS } from '../../../runtime/scheduling/timings.ts'
import { ParkedFrames } from './parked-frames.ts'
import { DOWN, NO_MESH, NOT_PRIMARY, OVERLOADED, TOO_FEW_OWNERS } from './refusals.ts'
import { refuseOrSignal } from './signals.ts'

/** Pseudo-slot: waiting for forwarding capacity. */
export const NO_CAPACITY = -2
/** Pseudo-slot: waiting for this node to learn the slot owners. */
export const NO_OWNERS = -3
/** Pseudo-slot: waiting for the client's earlier requests, which have their own deadlines. */
export const EARLIER = -4
/** Pseudo-slot: a postponed script, or a request queued behind one or behind a flush. It has no deadline. */
export const POSTPONED = -5

interface Parked {
  readonly session: Session
  readonly args: Args
  /** A slot, NO_CAPACITY, NO_OWNERS, EARLIER or POSTPONED. */
  readonly slot: number
  /** The error to reply with on timeout. Defaults to `timeoutErrorFor(slot)`. */
  readonly refusal: string | undefined
  readonly bytes: number
  readonly untilMs: number
  /** The request waits for an earlier frame, whose slot and deadline apply. */
  readonly isBehindFrame: boolean
}

export interface ParkingLimits {
  waitMs: number
  /** Timeout for NO_OWNERS during startup. */
  startMs: number
  countMax: number
  /** Limit on the total size of parked requests. A request may exceed it if it is the only one. */
  bytesMax: number
}

export class Parking {
  limits: ParkingLimits = {
    waitMs: PRIMARY_WAIT_MS,
    startMs: 10_000,
    countMax: 65_536,
    bytesMax: 256 * 2 ** 20,
  }
  readonly counters = { refused: 0 }
  /** The number of parked requests. */
  count = 0
  /** Schedules `releasePostponed` for the end of the event loop iteration. */
  readonly #onPostponed: () => void
  #hasPostponed = false
  /** The most recently resumed postponed session. The rest of its frame runs ahead of the other sessions. */
  #first: Session | null = null
  readonly #bySession = new Map<Session, Parked>()
  /** The sessions that are parked or being resumed, in order of arrival. */
  readonly #queue = new Set<Session>()
  readonly #frames = new ParkedFrames()
  /** How often a session was postponed at its existing position, which a running scan may have passed. */
  #postponedInPlaceCount = 0
  #bytes = 0
  /** Slots (or NO_CAPACITY and NO_OWNERS) whose requests fail immediately until the next release. */
  readonly #failFastSlots = new Set<number>()
  readonly #run: (session: Session, args: Args) => void
  readonly #onExpired: (session: Session, slot: number, refusal?: string) => void
  readonly #nowMs: () => number
  readonly #pendingSlots: () => Iterable<number>

  /** `nowMs` is the clock used for timeouts. */
  constructor(
    run: (session: Session, args: Args) => void,
    onExpired: (session: Session, slot: number, refusal?: string) => void,
    nowMs: () => number,
    pendingSlots: () => Iterable<number>,
    onPostponed: () => void,
  ) {
    this.#onPostponed = onPostponed
    this.#pendingSlots = pendingSlots
    this.#nowMs = nowMs
    this.#run = run
    this.#onExpired = onExpired
  }

  get bytes(): number {
    return this.#bytes
  }

  /** Whether `release` would be a no-op. */
  get isIdle(): boolean {
    return this.count === 0 && this.#failFastSlots.size === 0
  }

  /** Slots that requests wait for. */
  get slots(): Set<number> {
    const slots = new Set<number>()
    for (const { slot } of this.#bySession.values()) if (slot >= 0) slots.add(slot)
    return slots
  }

  /**
   * Returns true if the request was parked or failed fast. Returns false if the queue is full, and the caller must
   * refuse it.
   */
  park(session: Session, args: Args, slot: number, refusal?: string): boolean {
    if (this.has(session)) assertionFailed('A session has at most one parked request.', { slot })
    const isBehindFrame = this.slotOfEarlierFrame(session) === slot
    if (this.#failFastSlots.has(slot) && !isBehindFrame) {
      this.#onExpired(session, slot, refusal)
      return true
    }
    const { bytesMax, countMax, startMs, waitMs } = this.limits
    const bytes = args.requestEnd - args.requestStart
    const exceedsByteLimit = this.#bytes > 0 && this.#bytes + bytes > bytesMax
    if (exceedsByteLimit || this.count >= countMax) {
      this.counters.refused++
      return false
    }
    const untilMs = this.#nowMs() + (slot === NO_OWNERS ? startMs : waitMs)
    this.#bySession.set(session, {
      session,
      args: keepArgs(args),
      slot,
      refusal,
      bytes,
      untilMs,
      isBehindFrame,
    })
    this.count = this.#bySession.size
    if (slot === POSTPONED && this.#queue.has(session)) this.#postponedInPlaceCount++
    this.#queue.add(session)
    this.#frames.add(session)
    this.#bytes += bytes
    session.isBlocked = true
    session.connection.block()
    return true
  }

  /** If the current request would overtake a parked frame, returns the slot on which it must be parked too. */
  slotOfEarlierFrame(session: Session): number | undefined {
    if (!session.isForwarded) return undefined
    const predecessor = this.#frames.predecessorOf(session)
    const slot = predecessor && this.#bySession.get(predecessor)?.slot
    return slot !== undefined && slot >= 0 ? slot : undefined
  }

  followsParkedFrame(session: Session): boolean {
    return this.#frames.predecessorOf(session) !== undefined
  }

  /** Postpones a request that runs a script. Returns false if it should run now. */
  tryPostpone(session: Session, args: Args): boolean {
    if (session.maySuspend || !this.park(session, args, POSTPONED)) return false
    if (!this.#hasPostponed) this.#onPostponed()
    this.#hasPostponed = true
    return true
  }

  /** Whether the session's next request must be parked as POSTPONED. */
  wouldOvertake(session: Session): boolean {
    return this.#hasPostponed && session !== this.#first
  }

  /**
   * Runs the postponed requests. Must not be called while other work is in progress. If one starts a long-running
   * script, `pause` delays the rest until it ends.
   */
  releasePostponed(pause: Pause): void {
    for (const session of this.#postponedSessions()) {
      if (pause.holds('request')) return pause.run('request', () => this.releasePostponed(pause))
      this.#first = session
      session.maySuspend = true
      this.releaseOne(session)
      session.maySuspend = false
      // After a long script, the rest of its frame may still park.
      pause.run('request', () => this.#dequeueUnlessParked(session))
    }
    this.#hasPostponed = false
    this.#first = null
  }

  /** Yields the earliest postponed session until none is left. The caller must resume each. */
  *#postponedSessions(): Generator<Session> {
    let countAtStart: number
    do {
      countAtStart = this.#postponedInPlaceCount
      for (const session of this.#queue) {
        if (this.#bySession.get(session)?.slot === POSTPONED) yield session
        if (countAtStart !== this.#postponedInPlaceCount) break
      }
    } while (countAtStart !== this.#postponedInPlaceCount)
  }

  #parkedInOrder(): Parked[] {
    const requests: Parked[] = []
    for (const session of this.#queue) {
      const parked = this.#bySession.get(session)
      if (parked !== undefined) requests.push(parked)
    }
    return requests
  }

  /** Discards the session's postponed request. Returns false if it has none. */
  dropPostponed(session: Session): boolean {
    if (this.#bySession.get(session)?.slot !== POSTPONED) return false
    this.forget(session)
    return true
  }

  has(session: Session): boolean {
    return this.count > 0 && this.#bySession.has(session)
  }

  forget(session: Session): void {
    this.#removeRequest(session)
    this.#dequeueUnlessParked(session)
  }

  #dequeueUnlessParked(session: Session): void {
    if (this.has(session)) return
    this.#queue.delete(session)
    this.#frames.delete(session)
  }

  #removeRequest(session: Session): void {
    this.#bytes -= this.#bySession.get(session)?.bytes ?? 0
    this.#bySession.delete(session)
    this.count = this.#bySession.size
    if (this.count === 0 && this.#bytes !== 0)
      assertionFailed('The parked byte count must match the parked requests.')
  }

  /** Resumes the requests for slots that are served again or have a new primary. */
  release(slots: ReadonlySet<number>): void {
    if (this.#failFastSlots.size > 0) for (const slot of slots) this.#failFastSlots.delete(slot)
    for (const parked of this.#parkedInOrder())
      if (slots.has(parked.slot)) this.#resume(parked, () => this.#run(parked.session, parked.args))
  }

  /** Like `release`, for all slots that match. */
  releaseWhere(isServed: (slot: number) => boolean): void {
    if (!this.isIdle)
      this.release(
        new Set([...this.slots, ...this.#failFastSlots].filter((slot) => slot >= 0 && isServed(slot))),
      )
  }

  /** Resumes requests parked as NO_CAPACITY, in order, while capacity lasts. */
  releaseOnCapacity(hasCapacity: () => boolean): void {
    this.#failFastSlots.delete(NO_CAPACITY)
    // The queue is not copied, because each call may resume only a few of thousands.
    for (const session of this.#queue) {
      const parked = this.#bySession.get(session)
      if (parked?.slot !== NO_CAPACITY) continue
      if (!hasCapacity()) return
      this.#resume(parked, () => this.#run(parked.session, parked.args))
    }
  }

  releaseOne(session: Session): void {
    const parked = this.#bySession.get(session)
    if (parked !== undefined) this.#resume(parked, () => this.#run(session, parked.args))
  }

  /** Times out the session's parked request. */
  expire(session: Session): void {
    const parked = this.#bySession.get(session)
    if (parked === undefined) return
    this.#resume(parked, () => this.#onExpired(session, parked.slot, parked.refusal))
  }

  onTick(): void {
    const nowMs = this.#nowMs()
    let isAnyBehindFrame = false
    for (const { isBehindFrame, refusal, session, slot, untilMs } of this.#bySession.values()) {
      isAnyBehindFrame ||= isBehindFrame
      if (nowMs < untilMs || isBehindFrame || slot === EARLIER || slot === POSTPONED) continue
      // A caller that supplies its own error also decides when to stop parking requests (see `tryAwaitPrimary`).
      if (refusal === undefined) this.#markFailFast(slot)
      this.expire(session)
    }
    if (!isAnyBehindFrame) return
    // A frame that has timed out was not released with its slot.
    for (const { isBehindFrame, session } of this.#parkedInOrder())
      if (isBehindFrame && this.slotOfEarlierFrame(session) === undefined) this.releaseOne(session)
  }

  #markFailFast(slot: number): void {
    if (this.#failFastSlots.has(slot)) return
    this.#failFastSlots.add(slot)
    if (slot >= 0) for (const other of this.#pendingSlots()) this.#failFastSlots.add(other)
  }

  #resume(parked: Parked, action: () => void): void {
    const { session } = parked
    // An earlier request of the same release may have closed this session, or released it already.
    if (this.#bySession.get(session) !== parked) return
    this.#removeRequest(session)
    session.isBlocked = false
    session.connection.unblock()
    action()
    session.connection.markDirty()
    if (session !== this.#first) this.#dequeueUnlessParked(session)
  }
}

interface TransitionDeps {
  readonly parking: Parking
  readonly roles: { readonly isInTransition: boolean }
}

/**
 * Parks the request during a membership change, when the slot will soon have a primary. Returns whether it did so. On
 * timeout, the request fails with `refusal`.
 */
export function tryAwaitPrimary(
  { parking, roles }: TransitionDeps,
  session: Session,
  args: Args,
  slot: number,
  refusal: string,
): boolean {
  return roles.isInTransition && !session.isForwarded && parking.park(session, args, slot, refusal)
}

/** For a slot that has no working primary now: parks the request, lets its coordinator route it again, or refuses it. */
export function awaitPrimaryOrRefuse(
  deps: TransitionDeps,
  session: Session,
  args: Args,
  slot: number,
  refusal: string,
): false {
  if (tryAwaitPrimary(deps, session, args, slot, refusal)) return false
  return refuseOrSignal(session, deps.roles.isInTransition && session.isForwarded ? NOT_PRIMARY : refusal)
}

/**
 * Parks a write that the primary could not commit yet, although it serves reads. Returns whether it did so. If the pause
 * lasts, the write is refused before it runs.
 */
export function tryAwaitWriteQuorum(
  { parking, roles }: TransitionDeps,
  session: Session,
  args: Args,
  slot: number,
): boolean {
  return roles.isInTransition && parking.park(session, args, slot, TOO_FEW_OWNERS)
}

/** The error for a request that has waited too long. */
export function timeoutErrorFor(slot: number): string {
  if (slot === NO_OWNERS) return NO_MESH
  return slot === NO_CAPACITY ? OVERLOADED : DOWN
}
