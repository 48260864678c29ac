/**
 * Fencing keeps a forwarded write from starting after its coordinator has given it up.
 *
 * THE PROBLEM. A coordinator that gets no reply must tell its client at some point that the outcome is unknown. The
 * client then writes the key again, and that write is acknowledged. But the first request may still exist: in the
 * socket of a frozen primary, in its parking queue, or in the network. If it ran now, it would overwrite an
 * acknowledged write.
 *
 * THE RULES.
 *   1. Every node sends fencing tokens on its links: its monotonic clock, and a generation that rises whenever it begins to serve
 *      a shard. A token goes ahead of other frames, at most once a second unless the generation has changed.
 *   2. A coordinator attaches a write permit to each frame: the last generation that it has seen on that link, and a deadline on
 *      the primary's clock, extrapolated from the token. The estimate can only be early. Wall clocks play no part.
 *   3. The primary starts a write only if all of the following hold. Otherwise it replies that nothing was run, and a coordinator
 *      that still waits sends the write again with a new permit. The first two are checked once per run of requests, as no write
 *      of another connection can run in between.
 *        deadline   it has not passed
 *        link       the link on which the write arrived is open, and the coordinator has not revoked its permits
 *        term       the primary has served the slots of the write since before the permit was issued
 *   4. The coordinator reports an unknown outcome only after it has made sure that one of these conditions fails for
 *      good:
 *        deadline   the whole window of the permit has elapsed on its own clock
 *        link       the primary has acknowledged `revoke-permits`
 *        term       a quorum has confirmed other nodes as the primaries of the write's slots. The old primary can then
 *                   commit it only after a new election.
 *
 * The deadline needs no communication, so it works for an isolated coordinator. The other two keep failover fast, and
 * the term also protects against a suspended virtual machine, whose monotonic clock stands still.
 *
 * A write that has already started precedes every later write in the log, or never commits.
 *
 * EXAMPLE. A is the primary in generation 4, and C forwards `SET k old`.
 *   C -> A   the frame, with generation 4. A is frozen, so the frame waits in its socket.
 *   C        closes the silent link after 0.4 s. B takes over. The client still waits.
 *   C -> B   confirm-primary. B gets a quorum's confirmation and replies. Only now does C close the client's connection.
 *   client   reconnects, and writes `SET k new`, which B and C acknowledge.
 *   A        thaws, is elected again later, and serves in generation 5. The frame has generation 4, so `SET k old` is refused.
 */

import type { MeshClock } from '../../../runtime/scheduling/clock.ts'
import { CLOCK_RATE_MIN } from '../../../runtime/scheduling/clock.ts'
import { PERMIT_WINDOW_MS } from '../../../runtime/scheduling/timings.ts'
import { ByteReader, ByteWriter } from '../../../store/byte-writer.ts'
import { SLOT_COUNT } from '../../../store/index/hash-slot.ts'
import { NO_GENERATION } from '../../../transport/link-fencing.ts'
import {
  type Correlation,
  EMPTY_BODY,
  type FrameOf,
  type PeerChannel,
} from '../../../transport/link-ports.ts'
import type { Pool } from '../../../transport/pool.ts'
import type { Verbs } from '../../../transport/verb-handlers.ts'
import { type ReplyFields, verbs } from '../../../transport/verbs.ts'
import type { ReadRounds } from '../../replication/reads/read-rounds.ts'
import type { SlotRoles } from '../../replication/roles/slot-roles.ts'
import { SERVING } from '../../replication/roles/slot-roles.ts'
import type { WritePermit } from './write-permit.ts'

const TOKEN_INTERVAL_MS = 1000
/** How often a coordinator polls for a node that can confirm a fence. */
const PROBE_INTERVAL_MS = 5
/** For probes of many slots, which would take CPU time from the election that they wait for, and for those that outlast a failover. */
const SLOW_PROBE_INTERVAL_MS = 50
const FAST_PROBES_MAX = 200
const FEW_SLOTS_MAX = 1024
/** Sentinel slot list that stands for every slot. */
export const ALL_SLOTS: readonly number[] = []

/** A write permit as its coordinator sees it. */
export interface IssuedPermit {
  generation: number
  /** On the monotonic clock of the primary. */
  deadlineMs: number
  /** The time on this node's monotonic clock by which the deadline has certainly passed. */
  expiresMs: number
}

/** Which condition of rule 4 was met. */
type FenceReason = 'byDeadline' | 'byLink' | 'byTerm'
type FenceCallback = (reason: FenceReason) => void

export interface FencingDeps {
  readonly clock: MeshClock
  readonly handlers: Verbs
  readonly roles: SlotRoles
  readonly selfId: string
  readonly pool: Pick<Pool, 'announceFencingToken' | 'context' | 'isUp' | 'linkCountTo' | 'request' | 'to'>
  readonly readRounds: Pick<ReadRounds, 'confirm'>
  wake(): void
}

/** One attempt to fence the writes that were sent to a peer before the attempt began. */
interface Probe {
  readonly peerId: string
  readonly callbacks: FenceCallback[]
  expiresMs: number
  /** The slots of these writes for which no other primary is confirmed yet. */
  readonly unconfirmed: Set<number>
  /** Set when a write's slots are unknown, until all slots have been added to `unconfirmed`. */
  needsAllSlots: boolean
  /** The nodes whose reply is outstanding. */
  readonly queried: Set<string>
  isFenced: boolean
}

export class Fencing {
  readonly counters = { byDeadline: 0, byLink: 0, byTerm: 0 }
  readonly #deps: FencingDeps
  /** For each slot, the generation in which this node last began to serve it. */
  readonly #servedSince = new Float64Array(SLOT_COUNT)
  #newestServedSince = NO_GENERATION
  #tokenDueMs = 0
  /** For each peer, the probe that has not sent anything yet and that further writes can therefore join. */
  readonly #starting = new Map<string, Probe>()
  /** Blocking requests share probes only with each other, because their later deadline must not delay other writes. */
  readonly #startingForWaits = new Map<string, Probe>()
  readonly #issued: IssuedPermit = { generation: NO_GENERATION, deadlineMs: 0, expiresMs: 0 }

  constructor(deps: FencingDeps) {
    this.#deps = deps
    this.#nextGeneration()
    deps.handlers.bind('revoke-permits', (from, { correlation }) => this.#onRevoke(from, correlation))
    deps.handlers.bind('confirm-primary', (from, frame) => this.#onConfirmPrimary(from, frame))
  }

  onTick(nowMs: number): void {
    if (nowMs < this.#tokenDueMs) return
    this.#tokenDueMs = nowMs + TOKEN_INTERVAL_MS
    this.#deps.pool.context.fencingTokenSerial++
  }

  /** Call before any request runs in these slots. */
  beforeServing(slots: readonly number[]): void {
    const generation = this.#nextGeneration()
    this.#newestServedSince = generation
    if (slots.length === SLOT_COUNT) this.#servedSince.fill(generation)
    else for (const slot of slots) this.#servedSince[slot] = generation
    this.#deps.pool.announceFencingToken()
  }

  /** Whether this node has begun to serve any slot since the permit was issued. If not, `admitsSlot` cannot fail. */
  isStale(permit: WritePermit): boolean {
    return permit.generation < this.#newestServedSince
  }

  admitsSlot(permit: WritePermit, slot: number): boolean {
    return permit.generation >= this.#servedSince[slot]!
  }

  /** A permit for a frame that is sent to this peer now. The result is valid until the next call. */
  issue(peerId: string, windowMs = PERMIT_WINDOW_MS): Readonly<IssuedPermit> {
    const { clock, pool, selfId } = this.#deps
    const permit = this.#issued
    const link = peerId === selfId ? undefined : pool.to(peerId)?.fencing
    if (link === undefined || link.peerGeneration === NO_GENERATION) {
      permit.generation = NO_GENERATION
      permit.deadlineMs = permit.expiresMs = 0
      return permit
    }
    permit.generation = link.peerGeneration
    permit.expiresMs = clock.monotonicMs() + windowMs
    const deadlineMs = link.peerClockMs + (permit.expiresMs - link.receivedMs) * CLOCK_RATE_MIN
    permit.deadlineMs = Math.min(Math.floor(deadlineMs), Number.MAX_SAFE_INTEGER)
    return permit
  }

  /**
   * Calls `callback`, possibly synchronously, once no write sent to the peer so far can start. `expiresMs` is the
   * latest permit expiry among those writes, and `slots` lists their slots or is ALL_SLOTS.
   */
  whenFenced(peerId: string, expiresMs: number, slots: readonly number[], callback: () => void): void {
    if (this.#deps.clock.monotonicMs() >= expiresMs) return callback()
    this.#join(this.#probeFor(peerId, this.#starting), expiresMs, slots, callback)
  }

  /** Like `whenFenced`, for a blocking request. It outlives the deadline of its permit, so the caller chooses when to give up. */
  whenReachedOrReplaced(
    peerId: string,
    expiresMs: number,
    slots: readonly number[],
    callback: FenceCallback,
  ): void {
    this.#join(this.#probeFor(peerId, this.#startingForWaits), expiresMs, slots, callback)
  }

  #join(probe: Probe, expiresMs: number, slots: readonly number[], callback: FenceCallback): void {
    probe.expiresMs = Math.max(probe.expiresMs, expiresMs)
    probe.callbacks.push(callback)
    if (slots === ALL_SLOTS) probe.needsAllSlots = true
    else for (const slot of slots) probe.unconfirmed.add(slot)
  }

  #probeFor(peerId: string, starting: Map<string, Probe>): Probe {
    const existing = starting.get(peerId)
    if (existing !== undefined) return existing
    const { clock } = this.#deps
    const probe: Probe = {
      peerId,
      callbacks: [],
      expiresMs: 0,
      unconfirmed: new Set(),
      needsAllSlots: false,
      queried: new Set(),
      isFenced: false,
    }
    starting.set(peerId, probe)
    clock.after(0, () => {
      starting.delete(peerId)
      this.#poll(probe)
    })
    return probe
  }

  #poll(probe: Probe, attempt = 1): void {
    if (probe.isFenced) return
    const { clock, pool, selfId } = this.#deps
    const remainingMs = probe.expiresMs - clock.monotonicMs()
    if (remainingMs <= 0) return this.#finish(probe, 'byDeadline')
    if (pool.isUp(probe.peerId)) this.#revoke(probe, remainingMs)
    for (const [primaryId, slots] of this.#unconfirmedByPrimary(probe)) {
      const isReachable = primaryId === selfId || pool.isUp(primaryId)
      if (primaryId !== probe.peerId && isReachable) this.#queryPrimary(probe, primaryId, slots, remainingMs)
    }
    const isSlow = probe.unconfirmed.size > FEW_SLOTS_MAX || attempt > FAST_PROBES_MAX
    const intervalMs = isSlow ? SLOW_PROBE_INTERVAL_MS : PROBE_INTERVAL_MS
    clock.after(Math.min(intervalMs, remainingMs), () => this.#poll(probe, attempt + 1))
  }

  #unconfirmedByPrimary(probe: Probe): Map<string, readonly number[]> {
    const { roles } = this.#deps
    if (roles.isSinglePrimary) {
      const primaryId = roles.primaryId(0)
      return new Map(primaryId === undefined ? [] : [[primaryId, ALL_SLOTS]])
    }
    if (probe.needsAllSlots) for (const slot of roles.roles.keys()) probe.unconfirmed.add(slot)
    probe.needsAllSlots = false
    const byPrimary = new Map<string, number[]>()
    for (const slot of probe.unconfirmed) {
      const primaryId = roles.primaryId(slot)
      if (primaryId === undefined) continue
      byPrimary.getOrInsert(primaryId, []).push(slot)
    }
    return byPrimary
  }

  #revoke(probe: Probe, timeoutMs: number): void {
    const { queried, peerId } = probe
    if (queried.has(peerId)) return
    queried.add(peerId)
    this.#deps.pool.request(peerId, verbs.revokePermits, [], EMPTY_BODY, timeoutMs, (outcome) => {
      queried.delete(peerId)
      if (outcome.kind === 'reply') this.#finish(probe, 'byLink')
    })
  }

  #queryPrimary(probe: Probe, primaryId: string, slots: readonly number[], timeoutMs: number): void {
    const { pool, selfId } = this.#deps
    if (probe.queried.has(primaryId)) return
    probe.queried.add(primaryId)
    const onResult = (isConfirmed: boolean): void => {
      probe.queried.delete(primaryId)
      if (!isConfirmed) return
      for (const slot of slots) probe.unconfirmed.delete(slot)
      if (slots === ALL_SLOTS || probe.unconfirmed.size === 0) this.#finish(probe, 'byTerm')
    }
    if (primaryId === selfId) return this.#confirmOwn(slots, onResult)
    const body = new ByteWriter()
    for (const slot of slots) body.u16(slot)
    pool.request(primaryId, verbs.confirmPrimary, [], body.copy(), timeoutMs, (outcome) =>
      onResult(outcome.kind === 'reply'),
    )
  }

  #finish(probe: Probe, reason: FenceReason): void {
    if (probe.isFenced) return
    probe.isFenced = true
    this.counters[reason]++
    // A confirmation may arrive in the middle of a group commit, when clients must not be resumed.
    this.#deps.clock.after(0, () => {
      for (const callback of probe.callbacks) callback(reason)
      this.#deps.wake()
    })
  }

  #onRevoke(from: PeerChannel, correlation: Correlation<ReplyFields<'revoke-permits'>>): void {
    if (this.#deps.pool.linkCountTo(from.peer.id) > 1)
      return from.fail(correlation, 'another link to this peer is still open')
    from.fencing.minGeneration = this.#nextGeneration()
    from.reply(correlation, [])
  }

  #onConfirmPrimary(from: PeerChannel, { bytes, correlation, end, start }: FrameOf<'confirm-primary'>): void {
    const input = new ByteReader(bytes, start, end)
    const slots: number[] = []
    while (!input.isAtEnd && !input.isBroken) slots.push(input.u16())
    if (input.isBroken) return from.fail(correlation, 'not a list of slots')
    this.#confirmOwn(slots, (isConfirmed) => {
      if (isConfirmed) from.reply(correlation, [])
      else from.fail(correlation, 'this node is not the primary of these slots')
    })
  }

  /** Asks a quorum whether this node is still the primary of the slots. An empty list means all slots. */
  #confirmOwn(slots: readonly number[], callback: (isConfirmed: boolean) => void): void {
    const { readRounds, roles } = this.#deps
    if (slots.length === 0 && !roles.isSinglePrimary) return callback(false)
    // In single-primary mode, one election covers all slots, so confirming one slot confirms them all.
    const checked = slots.length === 0 ? [0] : slots
    if (checked.some((slot) => roles.roles[slot] !== SERVING)) return callback(false)
    readRounds.confirm(
      checked.filter((slot) => roles.peersOf(slot).length > 0),
      callback,
    )
  }

  #nextGeneration(): number {
    const { context } = this.#deps.pool
    context.fencingTokenSerial++
    return ++context.fencingGeneration
  }
}
