/** V8 [Adapter]: what the engine needs from the JavaScript runtime: its compiler, the size of its heap, and its call stack. */
import { getHeapStatistics, setFlagsFromString } from 'node:v8'
import { compileFunction, runInNewContext } from 'node:vm'

/** Runs `code` as the body of a function with these parameters. Unlike `new Function`, this fills no cache of V8. */
export function evaluate(
  code: string,
  filename: string,
  parameters: Readonly<Record<string, unknown>>,
): unknown {
  return compileFunction(code, Object.keys(parameters), { filename })(...Object.values(parameters))
}

/** The limit of the heap includes the young generation, which cannot hold values that a script keeps. */
const YOUNG_BYTES = 48 * 2 ** 20

export function readHeap(): { usedBytes: number; bytesMax: number } {
  const heap = getHeapStatistics()
  return {
    usedBytes: heap.used_heap_size,
    bytesMax: Math.max(heap.heap_size_limit - YOUNG_BYTES, heap.heap_size_limit / 2),
  }
}

let collector: typeof collectGarbage | undefined

/** V8 gives its collector to contexts that are created while it is exposed. */
export function collectGarbage(...options: [] | [{ type: 'minor' }]): void {
  // A program that embeds a node may have set the flag itself. Then it must stay set.
  collector ??= runInNewContext('globalThis.gc') as typeof collector
  // The flag belongs to the process, so another thread can clear it between these lines.
  while (collector === undefined) {
    setFlagsFromString('--expose-gc')
    collector = runInNewContext('globalThis.gc') as typeof collector
    setFlagsFromString('--no-expose-gc')
  }
  collector(...options)
}

/** The innermost frames of the present stack, or those that V8 has recorded in `error`. */
export function stackFrames(countMax: number, error?: Error): readonly NodeJS.CallSite[] {
  const { prepareStackTrace, stackTraceLimit } = Error
  Error.prepareStackTrace = (_, frames) => frames
  Error.stackTraceLimit = countMax
  try {
    // At the very end of the stack, V8 gives a text instead.
    const frames: unknown = (error ?? new Error()).stack
    return Array.isArray(frames) ? frames : []
  } finally {
    Error.prepareStackTrace = prepareStackTrace
    Error.stackTraceLimit = stackTraceLimit
  }
}
