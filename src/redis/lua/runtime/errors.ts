/**
 * The two kinds of script failure: a Lua error, which `pcall` catches, and an abort, which Lua code cannot catch.
 */
import { callLevels, type Position, prefixOf } from './positions.ts'

/** Not an `Error`: V8 would record the stack a second time. */
export class LuaError {
  /** Any Lua value. */
  readonly value: unknown
  /** The innermost Lua function. */
  readonly position: Position | undefined

  constructor(value: unknown, levels = callLevels(1)) {
    this.value = value
    this.position = levels.find((level) => level !== undefined)
  }
}

/** The script was killed or exceeded a limit. */
export class Abort {
  /** An error reply. */
  readonly message: string
  readonly position = callLevels(1).at(-1)

  constructor(message: string) {
    this.message = message
  }
}

export const NO_MEMORY = 'ERR not enough memory'

/**
 * Raises `message`, prefixed with the position of the running Lua code, or of the caller if a native function is
 * running.
 */
export function fail(message: string | ((names: readonly string[]) => string)): never {
  const levels = callLevels(1)
  const text = typeof message === 'string' ? message : message(levels[0]?.names ?? [])
  throw new LuaError(prefixOf(levels[0]) + text, levels)
}

/** Raises a value without a position. */
export function raise(value: unknown): never {
  throw new LuaError(value)
}

/**
 * Converts an exception to a script failure. V8 reports its own limits as RangeErrors. Anything else is a bug and is
 * rethrown.
 */
export function failureOf(thrown: unknown): LuaError | Abort {
  if (thrown instanceof LuaError || thrown instanceof Abort) return thrown
  // Avoid `instanceof`: under jest, this file and the generated code have different Error classes.
  const error = thrown as Error | undefined
  if (typeof error?.message !== 'string') throw thrown
  // A stack overflow while compiling a regular expression is thrown as a SyntaxError.
  if (error.message.includes('call stack') || error.message.endsWith('Stack overflow')) {
    const levels = callLevels(1, error)
    return new LuaError(`${prefixOf(levels.at(-1))}stack overflow`, levels)
  }
  if (error.name === 'RangeError') return new Abort(NO_MEMORY)
  throw thrown
}
