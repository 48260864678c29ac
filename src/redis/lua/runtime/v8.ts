/**
 * The V8 facilities that the Lua engine uses: the compiler, heap statistics, garbage collection and stack traces. Bun
 * emulates some of them on JavaScriptCore, and has a module of its own for the others.
 */
import { totalmem } from 'node:os'
import { getHeapStatistics, setFlagsFromString } from 'node:v8'
import { compileFunction, runInNewContext } from 'node:vm'
import { RUNTIME } from '../../../runtime/engine.ts'

/**
 * Runs `code` as the body of a function with these parameters. Unlike `new Function`, this bypasses V8's compilation
 * cache.
 */
export function evaluate(
  code: string,
  filename: string,
  parameters: Readonly<Record<string, unknown>>,
): unknown {
  return compileFunction(code, Object.keys(parameters), { filename })(...Object.values(parameters))
}

const MEMORY_PER_SEMI_SPACE = 128
const SEMI_SPACE_BYTES_MAX = 32 * 2 ** 20
const SEMI_SPACES_PER_YOUNG_GENERATION = 3

/** V8 does not report the limit of its young generation, so this repeats how V8 derives it from the available memory. */
function youngGenerationBytes(): number {
  const memoryBytes = Math.min(totalmem(), process.constrainedMemory() || Infinity)
  const semiSpaceBytes = 2 ** Math.ceil(Math.log2(memoryBytes / MEMORY_PER_SEMI_SPACE))
  return SEMI_SPACES_PER_YOUNG_GENERATION * Math.min(semiSpaceBytes, SEMI_SPACE_BYTES_MAX)
}

/** The heap limit includes the young generation, which cannot hold a script's long-lived values. */
const YOUNG_BYTES = youngGenerationBytes()

interface JavaScriptCore {
  /** Includes the objects that survived the last collection, but no newer ones. */
  heapSize(): number
  edenGC(): void
  gcAndSweep(): void
}

const javaScriptCore = RUNTIME === 'Bun' ? (process.getBuiltinModule('bun:jsc') as JavaScriptCore) : undefined

export function readHeap(): { usedBytes: number; bytesMax: number } {
  // Bun's getHeapStatistics walks the whole heap, and reports a limit that does not exist.
  if (javaScriptCore !== undefined) return { usedBytes: javaScriptCore.heapSize(), bytesMax: Infinity }
  const heap = getHeapStatistics()
  return {
    usedBytes: heap.used_heap_size,
    bytesMax: Math.max(heap.heap_size_limit - YOUNG_BYTES, heap.heap_size_limit / 2),
  }
}

export function collectGarbage(...options: [] | [{ type: 'minor' }]): void {
  if (RUNTIME === 'Node.js') collectWithExposedGc(...options)
  else if (options.length > 0) javaScriptCore?.edenGC()
  else if (javaScriptCore !== undefined) javaScriptCore.gcAndSweep()
  else collectByFailedAllocation()
}

/** A valid length for an ArrayBuffer, but more than the address space of a process. */
const UNAVAILABLE_BYTES = 2 ** 52

/** Deno cannot expose `gc` after startup. V8 collects all garbage before it gives up on an allocation. */
function collectByFailedAllocation(): void {
  try {
    void new ArrayBuffer(UNAVAILABLE_BYTES)
  } catch {
    // The allocation is meant to fail.
  }
}

let collector: typeof collectGarbage | undefined

/** V8 provides `gc` only in contexts created while `--expose-gc` is set. */
function collectWithExposedGc(...options: [] | [{ type: 'minor' }]): void {
  // An embedding application may have set the flag itself, in which case it must stay set.
  collector ??= runInNewContext('globalThis.gc') as typeof collector
  // The flag is process-wide, so another thread can clear it between these lines.
  while (collector === undefined) {
    setFlagsFromString('--expose-gc')
    collector = runInNewContext('globalThis.gc') as typeof collector
    setFlagsFromString('--no-expose-gc')
  }
  collector(...options)
}

/** Returns the innermost frames of the current stack, or those recorded in `error`. */
export function stackFrames(countMax: number, error?: Error): readonly NodeJS.CallSite[] {
  const { prepareStackTrace, stackTraceLimit } = Error
  Error.prepareStackTrace = (_, frames) => frames
  // JavaScriptCore stops noticing a plain assignment once it has optimized it.
  Reflect.set(Error, 'stackTraceLimit', countMax)
  try {
    // When the stack is nearly exhausted, V8 returns a string instead.
    const frames: unknown = (error ?? new Error()).stack
    return Array.isArray(frames) ? frames : []
  } finally {
    Error.prepareStackTrace = prepareStackTrace
    Reflect.set(Error, 'stackTraceLimit', stackTraceLimit)
  }
}
