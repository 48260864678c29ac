/**
 * Reports rebalancing progress: the slot ranges this node has gained, their source nodes, how many slots have arrived,
 * and the transfer rate. It only observes the syncs.
 */

import type { NodeState } from '../../redis/session/node-state.ts'
import type { MeshClock } from '../../runtime/scheduling/clock.ts'
import type { Span } from '../../runtime/tracing/spans.ts'
import type { Plan, PlanRange } from '../placement/plan.ts'

export interface RebalanceDeps {
  readonly clock: MeshClock
  readonly node: NodeState
  readonly selfId: string
  isComplete(slot: number): boolean
  /** What this node has received from other copies so far. */
  received(): { readonly keys: number; readonly bytes: number }
}

export type RangeState = 'planned' | 'moving' | 'done'

export interface RangeProgress {
  readonly first: number
  readonly last: number
  readonly from: readonly string[]
  readonly slotsDone: number
  readonly state: RangeState
}

export interface RebalanceProgress {
  readonly slotsPlanned: number
  readonly slotsDone: number
  readonly rangesPlanned: number
  readonly rangesMoving: number
  readonly rangesDone: number
  /** Number of slots, mesh-wide, that changed primary in the last ownership change. */
  readonly primariesChanged: number
  readonly keys: number
  readonly bytes: number
  readonly keysPerSecond: number
  readonly bytesPerSecond: number
  readonly elapsedMs: number
  /** Estimated time remaining at the average rate so far. 0 if done, -1 if there is no rate yet. */
  readonly etaMs: number
}

/** Sampling interval for rates. */
const RATE_MS = 2000

export class Rebalance {
  readonly counters = { plans: 0, copiesGained: 0, copiesLost: 0, completed: 0, completedMs: 0, lastMs: 0 }
  #span: Span | null = null
  readonly #deps: RebalanceDeps
  #gains: readonly PlanRange[] = []
  #primariesChanged = 0
  #startMs = 0
  #endMs = 0
  #keysAtStart = 0
  #bytesAtStart = 0
  // State at the last rate sample.
  #sampledMs = 0
  #keysSeen = 0
  #bytesSeen = 0
  #keysPerSecond = 0
  #bytesPerSecond = 0

  constructor(deps: RebalanceDeps) {
    this.#deps = deps
  }

  onPlaced(plan: Plan): void {
    const { clock, isComplete, received, selfId } = this.#deps
    this.counters.plans++
    for (const { end, gained, lost, start } of plan.ranges) {
      if (gained.includes(selfId)) this.counters.copiesGained += end - start + 1
      if (lost.includes(selfId)) this.counters.copiesLost += end - start + 1
    }
    // Slots from an earlier change are still being imported, unless this node has lost them again.
    const isSettled = (slot: number): boolean => isComplete(slot) || isReassigned(plan, slot, selfId)
    const kept = this.#gains.flatMap((range) => remainders(range, isSettled))
    const gained = plan.ranges.filter((range) => range.gained.includes(selfId))
    if (kept.length === 0) {
      this.#endSpan()
      this.#startMs = clock.monotonicMs()
      const { bytes, keys } = received()
      this.#keysAtStart = keys
      this.#bytesAtStart = bytes
    }
    this.#gains = [...kept, ...gained]
    this.#primariesChanged = plan.primariesChanged
    this.#endMs = 0
    if (this.#gains.length > 0)
      this.#span ??= this.#deps.node.spans?.start('Rebalance', 'internal', null) ?? null
  }

  onTick(nowMs: number): void {
    if (nowMs - this.#sampledMs >= RATE_MS) {
      const seconds = (nowMs - this.#sampledMs) / 1000
      const { bytes, keys } = this.#deps.received()
      this.#keysPerSecond = Math.round((keys - this.#keysSeen) / seconds)
      this.#bytesPerSecond = Math.round((bytes - this.#bytesSeen) / seconds)
      this.#keysSeen = keys
      this.#bytesSeen = bytes
      this.#sampledMs = nowMs
    }
    if (this.#endMs === 0 && this.#gains.length > 0 && this.#hasAllSlots()) this.#onDone(nowMs)
  }

  #onDone(nowMs: number): void {
    const tookMs = Math.round(nowMs - this.#startMs)
    this.#endMs = nowMs
    this.counters.completed++
    this.counters.completedMs += tookMs
    this.counters.lastMs = tookMs
    this.#endSpan()
  }

  #endSpan(): void {
    if (this.#span === null) return
    const { bytes, keys, slotsDone } = this.progress()
    this.#span.end(undefined, { 'mesh.slots': slotsDone, 'mesh.keys': keys, 'mesh.bytes': bytes })
    this.#span = null
  }

  ranges(): RangeProgress[] {
    return this.#gains.map(({ before, end, start }) => {
      const slotsDone = countComplete(start, end, this.#deps.isComplete)
      const state = slotsDone > end - start ? 'done' : slotsDone > 0 ? 'moving' : 'planned'
      return { first: start, last: end, from: before, slotsDone, state }
    })
  }

  progress(): RebalanceProgress {
    const ranges = this.ranges()
    let slotsPlanned = 0
    let slotsDone = 0
    const counts = { planned: 0, moving: 0, done: 0 }
    for (const range of ranges) {
      slotsPlanned += range.last - range.first + 1
      slotsDone += range.slotsDone
      counts[range.state]++
    }
    const elapsedMs =
      ranges.length === 0 ? 0 : (this.#endMs || this.#deps.clock.monotonicMs()) - this.#startMs
    const left = slotsPlanned - slotsDone
    const paceMs = slotsDone === 0 ? -1 : (elapsedMs / slotsDone) * left
    const received = this.#deps.received()
    return {
      slotsPlanned,
      slotsDone,
      rangesPlanned: counts.planned,
      rangesMoving: counts.moving,
      rangesDone: counts.done,
      primariesChanged: this.#primariesChanged,
      keys: received.keys - this.#keysAtStart,
      bytes: received.bytes - this.#bytesAtStart,
      keysPerSecond: this.#keysPerSecond,
      bytesPerSecond: this.#bytesPerSecond,
      elapsedMs: Math.round(elapsedMs),
      etaMs: left === 0 ? 0 : Math.round(paceMs),
    }
  }

  /** Runs on every tick, so it stops at the first incomplete slot. */
  #hasAllSlots(): boolean {
    for (const { end, start } of this.#gains)
      for (let slot = start; slot <= end; slot++) if (!this.#deps.isComplete(slot)) return false
    return true
  }
}

function countComplete(first: number, last: number, isComplete: (slot: number) => boolean): number {
  let count = 0
  for (let slot = first; slot <= last; slot++) if (isComplete(slot)) count++
  return count
}

/** Returns the subranges that are still outstanding. */
function remainders(range: PlanRange, isSettled: (slot: number) => boolean): PlanRange[] {
  const left: PlanRange[] = []
  for (let slot = range.start; slot <= range.end; slot++) {
    if (isSettled(slot)) continue
    const last = left.at(-1)
    if (last !== undefined && last.end === slot - 1) left[left.length - 1] = { ...last, end: slot }
    else left.push({ ...range, start: slot, end: slot })
  }
  return left
}

function isReassigned(plan: Plan, slot: number, selfId: string): boolean {
  const range = plan.ranges.find(({ end, start }) => start <= slot && slot <= end)
  return range !== undefined && !range.after.includes(selfId)
}
