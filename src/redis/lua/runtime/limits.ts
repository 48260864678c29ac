/**
 * Enforces the time, memory and stack limits of a script run. Runs never nest, so there is one meter per thread.
 *
 * Time: loops, calls and library functions count steps. Every few thousand steps the host is polled for an
 * interruption.
 * Memory: large allocations call `charge` first; small ones are estimated from the step count. The heap is measured
 * every few megabytes, and the run is aborted if it is still over the limit after a garbage collection.
 */
import { Abort, NO_MEMORY } from './errors.ts'
import { collectGarbage, readHeap } from './v8.ts'

export interface Supervisor {
  readonly limits: { readonly memoryBytesMax: number; readonly keptBytes: number }
  interruption(): string | undefined
}

export const STEPS_PER_TICK = 10_000
/** The most that one step allocates without `charge`. */
const BYTES_PER_STEP = 256
const BYTES_PER_CHECK = 8 * 2 ** 20
const LARGE_BYTES = 2 ** 14
/** V8 kills the process when its heap is full. */
const HEAP_SHARE_MAX = 0.6
/** Garbage may exceed the limit by this factor. Without that, a script near its limit would collect at every check. */
const GARBAGE_FACTOR = 1.125
/** Calls may use this much stack between two probes, and the same amount is reserved for a command. */
const STACK_BYTES = 128 * 1024
const STEPS_PER_STACK = 1000

/** Generated code counts down `steps` and `stackBytes` itself. */
class Meter {
  steps = 0
  /**
   * Each call subtracts an upper bound on its frame size. Returns add nothing back, so stack growth is never
   * underestimated.
   */
  stackBytes = 0
  isStackUnknown = false
  stepsPerTick = STEPS_PER_TICK
  /** False as long as the run has been too small to change the fields below. */
  isDirty = true
  interruption: string | undefined
  uncheckedBytes = 0
  /** The smallest heap seen in this run. */
  baseBytes = 0
  /** The sum of the large charges. */
  chargedBytes = 0
  /** Run counter. Libraries use it to discard state from earlier runs. */
  run = 0
  supervisor!: Supervisor
}

export const meter = new Meter()

export function beginRun(supervisor: Supervisor): void {
  if (meter.supervisor !== supervisor) meter.supervisor = supervisor
  meter.run++
  meter.steps = STEPS_PER_TICK
  meter.stackBytes = STACK_BYTES
  meter.isStackUnknown = false
  if (!meter.isDirty) return
  meter.isDirty = false
  meter.interruption = undefined
  meter.stepsPerTick = STEPS_PER_TICK
  meter.uncheckedBytes = meter.chargedBytes = 0
  meter.baseBytes = Number.POSITIVE_INFINITY
}

export function step(count: number): void {
  meter.steps -= count
  if (meter.steps < 0) tick()
}

/**
 * The stack can overflow in here, and a script can catch that. So the counters are reset last and an interruption is kept: the
 * next step tries again.
 */
export function tick(): void {
  meter.isDirty = true
  // One large function or loop body can count many more steps than were left.
  meter.uncheckedBytes += (meter.stepsPerTick - Math.min(0, meter.steps)) * BYTES_PER_STEP
  meter.steps = 0
  meter.interruption ??= meter.supervisor.interruption()
  if (meter.interruption !== undefined) throw new Abort(meter.interruption)
  if (meter.uncheckedBytes > BYTES_PER_CHECK) checkMemory(0)
  meter.steps = meter.stepsPerTick
}

/** Call before allocating. */
export function charge(bytes: number): void {
  if (bytes >= LARGE_BYTES) chargeLarge(bytes)
  else step(1 + (bytes >> 6))
}

function chargeLarge(bytes: number): void {
  meter.isDirty = true
  meter.chargedBytes += bytes
  meter.uncheckedBytes += bytes
  // From now on a single step, such as `a == b`, may read this many bytes.
  meter.stepsPerTick = Math.min(meter.stepsPerTick, Math.ceil(2 ** 28 / bytes) | 0)
  if (bytes > runBytesMax()) throw new Abort(NO_MEMORY)
  if (meter.uncheckedBytes > BYTES_PER_CHECK) checkMemory(bytes)
  tick()
}

/** Aborts the run unless `wantedBytes` more fit within the memory limit. */
export function checkMemory(wantedBytes: number): void {
  meter.isDirty = true
  if (!fitsInMemory(wantedBytes, GARBAGE_FACTOR)) {
    collectGarbage()
    if (!fitsInMemory(wantedBytes, 1)) throw new Abort(NO_MEMORY)
  }
  meter.uncheckedBytes = 0
}

/** The limit may have been lowered below what libraries retain, so a run always gets at least half of it. */
function runBytesMax(): number {
  const { keptBytes, memoryBytesMax } = meter.supervisor.limits
  return Math.max(memoryBytesMax - keptBytes, memoryBytesMax / 2)
}

function fitsInMemory(wantedBytes: number, factor: number): boolean {
  const { bytesMax, usedBytes } = readHeap()
  meter.baseBytes = Math.min(meter.baseBytes, usedBytes)
  const allowedBytes = Math.min(meter.baseBytes + runBytesMax() * factor, bytesMax * HEAP_SHARE_MAX * factor)
  return usedBytes + wantedBytes <= allowedBytes
}

export function useStack(bytes: number): void {
  meter.stackBytes -= bytes
  if (meter.stackBytes < 0) onStackUsed()
}

export function onStackUsed(): void {
  const steps = STEPS_PER_STACK - (meter.stackBytes >> 7)
  meter.stackBytes = STACK_BYTES
  meter.isStackUnknown = true
  step(steps)
}

let probeArguments: number[] | undefined

/** Probes the stack so that any overflow happens here. Inside a command it would leave the store partially modified. */
export function requireStack(): void {
  if (!meter.isStackUnknown) return
  probeArguments ??= Array.from({ length: (2 * STACK_BYTES) / 8 }, () => 0)
  Reflect.apply(Function.prototype, undefined, probeArguments)
  meter.isStackUnknown = false
}
