/**
 * Schedules anti-entropy comparisons (comparison.ts). This node compares with one owner at a time, and with each at
 * least once per interval, so anything that replication and hinted handoff missed is repaired within that time.
 *
 *   owners changed, or one came back                       -> soon
 *   a comparison repaired keys, or was the first to fail   -> soon
 *   any other comparison                                   -> twice the last delay, up to 0.6 to 0.8 intervals
 *   manual request (MESH REPAIR)                           -> ahead of all scheduled comparisons
 *   an owner is missing writes whose hints were dropped    -> immediately
 *
 * Differences come in bursts, so the schedule is adaptive. It never backs off beyond the configured interval, which
 * bounds how long a difference can last. Clients have priority: each tick has a byte budget, and no comparison starts
 * or continues while the event loop is lagging.
 */
import { assertionFailed } from '../../assertion.ts'
import { SLOT_COUNT } from '../../store/index/hash-slot.ts'
import type { SlotRoles } from '../ownership/slot-roles.ts'
import { Comparison, type ComparisonDeps, type ComparisonResult } from './comparison.ts'

export interface AntiEntropyLimits {
  /**
   * Range of the maximum delay between comparisons with one owner, as a fraction of the interval. The remainder is left
   * for the repair itself.
   */
  delayShareMin: number
  delayShareMax: number
  /**
   * Jitter window for comparisons after an ownership change, so that they do not all start together. Also the minimum
   * delay.
   */
  soonMs: number
  /** Budget for bytes sent and received per tick. */
  bytesPerTick: number
  /** A tick that comes this late means that the event loop is busy. */
  lagMs: number
  /** Maximum number of queued operator-requested comparisons. */
  queuedMax: number
}

export interface AntiEntropyDeps extends Omit<ComparisonDeps, 'pace' | 'isUrgent'> {
  readonly repaired: RepairedSlots
  /** Differences should be repaired within this time. 0 disables automatic repair. */
  intervalMs(): number
  /** This node is ready, and none of its slots is recovering. */
  mayStart(): boolean
}

/** The comparisons with one other owner, for status reports. `away` means that the owner is unreachable. */
export interface ComparisonStatus {
  readonly nodeId: string
  readonly state: 'waiting' | 'running' | 'away'
  readonly intervalMs: number
  readonly dueInMs: number
  /** Time since the last comparison ended, or -1 if there was none. */
  readonly comparedMsAgo: number
  /** `clean`: no differences. `transient`: only just-written or expiring entries differed. `dirty`: keys were repaired. */
  readonly outcome: 'none' | 'clean' | 'transient' | 'dirty' | 'failed'
  readonly slotsLeft: number
}

interface PeerSchedule {
  readonly peerId: string
  dueMs: number
  /** The delay after the last comparison; 0 after a change of owners. */
  delayMs: number
  endedMs: number
  outcome: ComparisonStatus['outcome']
}

interface RepairJob {
  readonly peerId: string
  /** The slot to compare, or -1 for all slots. */
  readonly slot: number
  /**
   * Set for an urgent repair: the peer is missing writes, including recent ones, and the caller is waiting for the
   * result.
   */
  readonly done?: (isDone: boolean) => void
}

export interface DurationStep {
  readonly upToMs: number
  readonly count: number
}

const DURATION_STEPS = 24
/** A shortened delay is at least this multiple of the previous comparison's duration, since that may have read all keys. */
const DELAY_PER_DURATION_MIN = 4

export class AntiEntropy {
  limits: AntiEntropyLimits = {
    delayShareMin: 0.6,
    delayShareMax: 0.8,
    soonMs: 2000,
    bytesPerTick: 2 * 1024 * 1024,
    lagMs: 250,
    queuedMax: 1024,
  }
  readonly counters = {
    cycles: 0,
    clean: 0,
    transient: 0,
    dirty: 0,
    failed: 0,
    requestsDropped: 0,
    ticksSkipped: 0,
    slotsCompared: 0,
    slotsDiffering: 0,
    keysListed: 0,
    keysPulled: 0,
    keysPushed: 0,
    keysPossiblyDeleted: 0,
    bytes: 0,
    lastMs: 0,
  }
  readonly durations = new DurationHistogram()
  /** When the next tick is due. */
  tickDueMs = Number.NEGATIVE_INFINITY
  readonly #deps: AntiEntropyDeps
  readonly #schedules = new Map<string, PeerSchedule>()
  readonly #jobs: RepairJob[] = []
  #running: Comparison | null = null
  #startedMs = 0
  /** The running comparison's next step, while it waits for byte budget. */
  #parked: (() => void) | null = null
  #bytesLeft = 0
  #tickedMs = Number.NEGATIVE_INFINITY
  #isLagging = false
  #owners = ''
  /** The interval when the directive was last read. */
  #intervalMs = 0

  constructor(deps: AntiEntropyDeps) {
    this.#deps = deps
  }

  get queuedCount(): number {
    return this.#jobs.length
  }

  get isRunning(): boolean {
    return this.#running !== null
  }

  /** Reschedules all comparisons if the owners or their reachability changed, since earlier results are then stale. */
  onMembers(): void {
    const { roles } = this.#deps
    const ids = new Set(roles.groups.flatMap(({ peerIds }) => peerIds))
    const reachable = [...ids].filter((id) => this.#deps.isPeerAlive(id))
    const owners = `${this.#deps.fingerprint()} ${reachable.sort().join()}`
    if (owners === this.#owners) return
    this.#owners = owners
    for (const id of this.#schedules.keys()) if (!ids.has(id)) this.#schedules.delete(id)
    for (const peerId of ids)
      if (!this.#schedules.has(peerId)) this.#schedules.set(peerId, newSchedule(peerId))
    this.#scheduleAllSoon()
  }

  /** Makes a comparison with every other owner due soon. */
  #scheduleAllSoon(): void {
    this.#intervalMs = this.#deps.intervalMs()
    for (const schedule of this.#schedules.values()) {
      schedule.dueMs = this.#deps.clock.monotonicMs() + this.limits.soonMs * this.#random()
      schedule.delayMs = 0
    }
  }

  /** Queues a comparison with each other owner, of one slot or of all (-1). Returns the number of these comparisons. */
  enqueue(slot: number): number {
    const { roles } = this.#deps
    const peerIds = slot === -1 ? [...this.#schedules.keys()] : roles.peersOf(slot)
    let count = 0
    for (const peerId of peerIds) {
      const isQueued = this.#jobs.some((job) => job.peerId === peerId && job.slot === slot)
      if (!isQueued && this.#jobs.length < this.limits.queuedMax) this.#jobs.push({ peerId, slot })
      count++
    }
    return count
  }

  /**
   * Queues an urgent comparison of all slots with a peer that is missing writes whose hints were dropped. `done(true)`
   * means that it now has them, except in slots that either node is recovering, where recovery transfers them anyway.
   */
  repairPeer(peerId: string, done: (isDone: boolean) => void): void {
    this.#jobs.unshift({ peerId, slot: -1, done })
  }

  onTick(nowMs: number): void {
    this.#isLagging = nowMs - Math.max(this.#tickedMs, this.tickDueMs) > this.limits.lagMs
    this.#tickedMs = nowMs
    const { bytesPerTick } = this.limits
    this.#bytesLeft = Math.min(bytesPerTick, this.#bytesLeft + bytesPerTick)
    if (this.#isLagging) {
      this.counters.ticksSkipped++
      return
    }
    if (this.#deps.intervalMs() !== this.#intervalMs) this.#scheduleAllSoon()
    this.#deps.scans.onTick()
    this.#resume()
    if (this.#running === null) this.#startNext(nowMs)
  }

  statuses(): ComparisonStatus[] {
    const nowMs = this.#deps.clock.monotonicMs()
    return [...this.#schedules.values()].map(({ dueMs, endedMs, peerId, outcome }) => {
      const isRunning = this.#running?.peerId === peerId
      return {
        nodeId: peerId,
        state: isRunning ? 'running' : this.#deps.isPeerAlive(peerId) ? 'waiting' : 'away',
        intervalMs: this.#intervalMs,
        dueInMs: isRunning ? 0 : Math.max(0, Math.round(dueMs - nowMs)),
        comparedMsAgo: Number.isFinite(endedMs) ? Math.round(nowMs - endedMs) : -1,
        outcome,
        slotsLeft: isRunning ? this.#running!.slotsLeft : 0,
      }
    })
  }

  #resume(): void {
    const next = this.#parked
    if (next === null || this.#bytesLeft <= 0) return
    this.#parked = null
    next()
  }

  #startNext(nowMs: number): void {
    const mayStart = this.#deps.mayStart()
    // An urgent repair does not wait for this node's recovery. It skips the recovering slots.
    while (mayStart || this.#jobs[0]?.done !== undefined) {
      const job = this.#jobs.shift()
      if (job === undefined) break
      if (this.#deps.isPeerAlive(job.peerId)) return this.#start(job, nowMs)
      this.counters.requestsDropped++
      job.done?.(false)
    }
    if (!mayStart || this.#deps.intervalMs() === 0) return
    let first: PeerSchedule | undefined
    for (const schedule of this.#schedules.values()) {
      if (schedule.dueMs > nowMs || !this.#deps.isPeerAlive(schedule.peerId)) continue
      if (first === undefined || schedule.dueMs < first.dueMs) first = schedule
    }
    if (first !== undefined) this.#start({ peerId: first.peerId, slot: -1 }, nowMs)
  }

  #start({ done, peerId, slot }: RepairJob, nowMs: number): void {
    if (this.#running !== null) assertionFailed('One comparison runs at a time.', { peerId })
    const deps: ComparisonDeps = {
      ...this.#deps,
      isUrgent: done !== undefined,
      pace: (bytes, next) => {
        if (this.#parked !== null) assertionFailed('A comparison runs one step at a time.', { peerId })
        this.#bytesLeft -= bytes
        if (this.#bytesLeft > 0 && !this.#isLagging) next()
        else this.#parked = next
      },
    }
    this.#startedMs = nowMs
    const span = this.#deps.node.spans?.startPeerSpan(peerId, 'MerkleSync', 'client')
    this.#running = new Comparison(deps, peerId, slot, (repair) => {
      const { result } = repair
      span?.end(result.isDone ? undefined : 'incomplete', {
        'mesh.slots': result.slotsCompared,
        'mesh.slots_differing': result.slotsDiffering,
        'mesh.keys': result.keysPulled + result.keysPushed,
        'mesh.bytes': result.bytes,
      })
      this.#onDone(repair)
      done?.(!repair.hasFailed)
    })
    this.#running.start()
  }

  #onDone(repair: Comparison): void {
    const { unresolved, peerId, result, slot, startedMs, tree } = repair
    if (this.#running !== repair) assertionFailed('A comparison must complete only once.', { peerId })
    const nowMs = this.#deps.clock.monotonicMs()
    this.#running = null
    this.#recordStats(repair, nowMs - this.#startedMs)
    const compared = slot === -1 ? tree.isShared : singleSlotMask(tree.isShared, slot)
    this.#deps.repaired.note(peerId, startedMs, compared, unresolved)
    const outcome = outcomeOf(result)
    this.counters[outcome]++
    const schedule = this.#schedules.get(peerId)
    if (schedule === undefined) return
    const isFault = outcome === 'dirty' || (outcome === 'failed' && schedule.outcome !== 'failed')
    schedule.outcome = outcome
    schedule.endedMs = nowMs
    // One slot says nothing about the others: the next full comparison stays due.
    if (slot !== -1) return
    const { delayShareMax, delayShareMin, soonMs } = this.limits
    const delayShare = delayShareMin + (delayShareMax - delayShareMin) * this.#random()
    // A failed comparison spent its time waiting, so its duration does not count.
    const workedMs = outcome === 'failed' ? 0 : nowMs - this.#startedMs
    const shortestMs = Math.max(soonMs, DELAY_PER_DURATION_MIN * workedMs)
    const backoffMs = Math.max(shortestMs, isFault ? 0 : 2 * schedule.delayMs)
    schedule.delayMs = Math.min(backoffMs, this.#deps.intervalMs() * delayShare)
    schedule.dueMs = nowMs + schedule.delayMs
  }

  #recordStats({ result }: Comparison, tookMs: number): void {
    const { counters } = this
    counters.cycles++
    counters.slotsCompared += result.slotsCompared
    counters.slotsDiffering += result.slotsDiffering
    counters.keysListed += result.keysListed
    counters.keysPulled += result.keysPulled
    counters.keysPushed += result.keysPushed
    counters.keysPossiblyDeleted += result.keysPossiblyDeleted
    counters.bytes += result.bytes
    counters.lastMs = Math.round(tookMs)
    this.durations.add(tookMs)
  }

  #random(): number {
    return (this.#deps.node.ports.random32() >>> 0) / 0x100000000
  }
}

function outcomeOf(result: ComparisonResult): ComparisonStatus['outcome'] & keyof AntiEntropy['counters'] {
  if (!result.isDone) return 'failed'
  if (result.keysPulled + result.keysPushed > 0) return 'dirty'
  return result.slotsInFlux > 0 ? 'transient' : 'clean'
}

function newSchedule(peerId: string): PeerSchedule {
  return { peerId, dueMs: 0, delayMs: 0, endedMs: Number.NEGATIVE_INFINITY, outcome: 'none' }
}

function singleSlotMask(isShared: Uint8Array, slot: number): Uint8Array {
  const mask = new Uint8Array(isShared.length)
  mask[slot] = isShared[slot]!
  return mask
}

/**
 * A duration histogram with power-of-two buckets, starting at 1 ms. As in LATENCY HISTOGRAM, the reported counts are
 * cumulative and empty buckets are omitted.
 */
export class DurationHistogram {
  readonly #counts = new Float64Array(DURATION_STEPS)

  add(ms: number): void {
    const step = Math.min(DURATION_STEPS - 1, Math.max(0, Math.ceil(Math.log2(Math.max(ms, 1)))))
    this.#counts[step]!++
  }

  steps(): DurationStep[] {
    const steps: DurationStep[] = []
    let count = 0
    for (let step = 0; step < DURATION_STEPS; step++) {
      if (this.#counts[step] === 0) continue
      count += this.#counts[step]!
      steps.push({ upToMs: 2 ** step, count })
    }
    return steps
  }
}

/** Allowed gap between the version timestamp of another node's write and its arrival here. */
export const CLOCK_SLACK_MS = 120_000

/**
 * Tracks when each slot was last verified or repaired against each of its other owners. A tombstone can be purged once
 * that has happened with all of them since the deletion, because no owner can then still hold an older value.
 */
export class RepairedSlots {
  readonly #sinceMs = new Map<string, Float64Array>()

  /**
   * Records that, as of `atMs`, the peer and this node matched in all slots marked in `isShared`, except those in
   * `unresolved`.
   */
  note(peerId: string, atMs: number, isShared: Uint8Array, unresolved: ReadonlySet<number>): void {
    let times = this.#sinceMs.get(peerId)
    if (times === undefined) this.#sinceMs.set(peerId, (times = new Float64Array(SLOT_COUNT)))
    for (let slot = 0; slot < SLOT_COUNT; slot++)
      if (isShared[slot] === 1 && !unresolved.has(slot)) times[slot] = atMs
  }

  /** True if the slot has been verified or repaired against every other owner since `ms`. */
  isRepairedSince(slot: number, ms: number, roles: Pick<SlotRoles, 'peersOf'>): boolean {
    return roles
      .peersOf(slot)
      .every((peerId) => (this.#sinceMs.get(peerId)?.[slot] ?? 0) >= ms + CLOCK_SLACK_MS)
  }

  /** Called when the peer is no longer a member. If it rejoins, it has to be compared again. */
  forget(peerId: string): void {
    this.#sinceMs.delete(peerId)
  }
}
