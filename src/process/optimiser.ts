/**
 * Optimiser [Adapter]: says when V8 optimises a function: late while the node starts or rests, and early while it has work.
 *
 * V8 counts how often a function runs, and never forgets. In a resting node it would in the end optimise functions that run once a
 * minute, and the process would grow by that code. In a starting node it would optimise code that is never needed again, on cores
 * that other starting nodes need: a mesh is ready 0.3 s sooner without that. But under load, code that is not yet optimised costs
 * five times as much. So the flags follow the load, and a load after hours of rest meets the same flags as one after the start.
 *
 * A change of owners runs hundreds of functions once for each slot, on all nodes at once. Compiling them would take twice as much
 * processor time as the change itself, while requests wait, and the code would be ready too late. So the optimiser rests then too.
 *
 * After some minutes of work the hot functions are compiled. V8 would go on with ever rarer ones, whose code takes megabytes each
 * hour. It would compile them during faults, when memory has its peak, and the heap of the C library stays as large as at its
 * highest peak. So a warm node optimises only what has cost about 0.1 s, until it is saturated or gets work after a pause.
 */

import { setFlagsFromString } from 'node:v8'
import type { NodeState } from '../session/node-state.ts'

const DEFAULT_TICKS =
  '--ticks-before-optimization=3 --bytecode-size-allowance-per-tick=150 --max-bytecode-size-for-early-opt=81'
const NEVER_EARLY = '--bytecode-size-allowance-per-tick=10 --max-bytecode-size-for-early-opt=0'

/**
 * A function gets a tick each time it has run a budget of bytecode, and needs some ticks: more if it is long, only one if it is
 * very short. `resting` asks for sixteen times the work of V8's defaults. It must not raise the budget: a function keeps its budget
 * until its next tick, and the first 100,000 requests of a load would cost 15 % more.
 *
 * `warming` has the defaults, so that the busiest functions are compiled first. `working` asks for a third of that work. That saves a
 * tenth of the processor time of a lasting load, but its first seconds would cost a fifth more.
 */
const FLAGS = {
  resting: `--interrupt-budget=67584 --ticks-before-optimization=48 ${NEVER_EARLY}`,
  warming: `--interrupt-budget=67584 ${DEFAULT_TICKS}`,
  working: `--interrupt-budget=22528 ${DEFAULT_TICKS}`,
  warm: `--interrupt-budget=67584 --ticks-before-optimization=1024 ${NEVER_EARLY}`,
} as const

/**
 * V8 always inlines a function of up to 27 bytes of bytecode, and others until a budget is used up. The accessors of an entry are
 * longer, and a command calls dozens of them. A larger budget would slow the first seconds of a load. V8 also compiles the first pass
 * of a loop apart: our short loops gain nothing by that, and a cold mesh pays about 7 % of its processor time for it.
 */
const COMPILER = '--max-inlined-bytecode-size-small=100 --no-turbo-loop-peeling'

/**
 * A warm node has processor time to spare, and starts a full collection after this percentage of the usual growth of its heap. The
 * dead buffers of several faults would otherwise wait together, and raise the peak of the C heap by about 3 MB. 0: V8 decides.
 */
const WARM_COLLECTION_PERCENT = 25

export type Phase = keyof typeof FLAGS

/** A node has work if its event loop is busy for this share of the time, at two ticks in a row. One may be a garbage collection. */
const BUSY_SHARE = 0.05
const TICK_MS = 100
const WARMING_MS = 4000
const REST_AFTER_MS = 10_000
const OWNERS_CHANGE_MS = 2000
const WARM_AFTER_MS = 240_000
/** A node is saturated if its event loop is this busy for this long. To catch up after a fault takes less time. */
const SATURATED_SHARE = 0.8
const SATURATED_MS = 10_000

export class Optimiser {
  readonly #tune: (phase: Phase) => void
  #phase: Phase = 'resting'
  #lookedMs = 0
  #idleMs = 0
  #wasBusy = false
  #workBeganMs = 0
  #workedMs = 0
  #restsUntilMs = 0
  #pausedMs = 0
  #saturatedTicks = 0

  constructor(tune = setFlags) {
    this.#tune = tune
    tune('resting')
  }

  /** Called when the node is ready. */
  follow({ idleMode, ports }: NodeState): void {
    const hasten = ports.every(
      () => (idleMode.isOn ? REST_AFTER_MS : TICK_MS),
      () => this.onTick(performance.now(), performance.nodeTiming.idleTime),
    )
    idleMode.onEnd(hasten)
  }

  /** `idleMs`: how long the event loop has waited since the start. */
  onTick(nowMs: number, idleMs: number): void {
    const busyShare = 1 - (idleMs - this.#idleMs) / (nowMs - this.#lookedMs)
    const isBusy = busyShare > BUSY_SHARE
    this.#saturatedTicks = busyShare > SATURATED_SHARE ? this.#saturatedTicks + 1 : 0
    if (isBusy && this.#wasBusy) {
      this.#workedMs = nowMs
      if (this.#phase === 'resting' || this.#phase === 'warm') this.#workBeganMs = nowMs
      this.#enter(this.#phaseOfWork(nowMs))
    } else if (nowMs - this.#workedMs > REST_AFTER_MS) {
      this.#pausedMs = nowMs
      this.#enter('resting')
    }
    this.#lookedMs = nowMs
    this.#idleMs = idleMs
    this.#wasBusy = isBusy
  }

  onOwnersChange(nowMs: number): void {
    this.#restsUntilMs = nowMs + OWNERS_CHANGE_MS
    if (this.#phase !== 'warm') this.#enter('resting')
  }

  #phaseOfWork(nowMs: number): Phase {
    const isWarm = nowMs - this.#pausedMs > WARM_AFTER_MS
    const isSaturated = this.#saturatedTicks * TICK_MS >= SATURATED_MS
    if (isWarm && !isSaturated) return 'warm'
    if (nowMs < this.#restsUntilMs) return 'resting'
    return nowMs - this.#workBeganMs < WARMING_MS ? 'warming' : 'working'
  }

  #enter(phase: Phase): void {
    if (phase !== this.#phase) this.#tune(phase)
    this.#phase = phase
  }
}

function setFlags(phase: Phase): void {
  // Only the V8 of Node.js 20 has these flags. Later versions print an error for each.
  if (!process.versions.v8.startsWith('11.3.')) return
  const percent = phase === 'warm' ? WARM_COLLECTION_PERCENT : 0
  setFlagsFromString(`${FLAGS[phase]} ${COMPILER} --incremental-marking-soft-trigger=${percent}`)
}
