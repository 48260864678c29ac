/**
 * The V8 facilities that the Lua engine uses: the compiler, heap statistics, garbage collection and stack traces.
 */
import { getHeapStatistics, setFlagsFromString } from 'node:v8'
import { compileFunction, runInNewContext } from 'node:vm'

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

/** The heap limit includes the young generation, which cannot hold a script's long-lived values. */
const YOUNG_BYTES = 48 * 2 ** 20

export function readHeap(): { usedBytes: number; bytesMax: number } {
  const heap = getHeapStatistics()
  return {
    usedBytes: heap.used_heap_size,
    bytesMax: Math.max(heap.heap_size_limit - YOUNG_BYTES, heap.heap_size_limit / 2),
  }
}

let collector: typeof collectGarbage | undefined

/** V8 provides `gc` only in contexts created while `--expose-gc` is set. */
export function collectGarbage(...options: [] | [{ type: 'minor' }]): void {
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
  Error.stackTraceLimit = countMax
  try {
    // When the stack is nearly exhausted, V8 returns a string instead.
    const frames: unknown = (error ?? new Error()).stack
    return Array.isArray(frames) ? frames : []
  } finally {
    Error.prepareStackTrace = prepareStackTrace
    Error.stackTraceLimit = stackTraceLimit
  }
}
