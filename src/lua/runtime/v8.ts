/** V8 [Door]: what the engine needs from the JavaScript runtime: its compiler, the size of its heap, and its call stack. */
import { getHeapStatistics, setFlagsFromString } from 'node:v8'
import { compileFunction, runInNewContext } from 'node:vm'

/** Runs `code` as the body of a function with these parameters. Unlike `new Function`, this fills no cache of V8. */
export function evaluate(code: string, filename: string, parameters: Readonly<Record<string, unknown>>): unknown {
  return compileFunction(code, Object.keys(parameters), { filename })(...Object.values(parameters))
}

export function readHeap(): { usedBytes: number; bytesMax: number } {
  const heap = getHeapStatistics()
  return { usedBytes: heap.used_heap_size, bytesMax: heap.heap_size_limit }
}

let collector: (() => void) | undefined

export function collectGarbage(): void {
  if (collector === undefined) {
    setFlagsFromString('--expose-gc')
    collector = runInNewContext('gc') as () => void
    setFlagsFromString('--no-expose-gc')
  }
  collector()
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
