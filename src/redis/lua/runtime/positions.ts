/**
 * Recovers the Lua line and variable names for an error, at no cost until one occurs.
 *
 * The generator puts each operation that can fail (a site) on its own JavaScript line. The site table is encoded in the
 * file name of the generated code, so a stack frame identifies its site, and the table is freed along with the code.
 */
import { evaluate, stackFrames } from './v8.ts'

export interface Position {
  /** The chunk name, such as `@user_script`. */
  readonly source: string
  readonly line: number
  /** A description of each operand, such as `local 'a'`. Empty if the operand is not a variable. */
  readonly names: readonly string[]
}

type Site = readonly [line: number, ...names: string[]]

const FILE_PREFIX = 'lua:'
const OFFSET_DIGITS = 9
/** The names of functions in calls.ts. Each of their frames is a level without a position. */
const [FROM_NATIVE, FROM_TAIL_CALL, FROM_RESUMABLE_TAIL_CALL] = [
  'callFromNative',
  'runTailCalls',
  'resumeTailCalls',
]
/** A coroutine's call stack ends at this function. */
const FROM_RESUME = 'resumeFrames'
const FRAMES_MIN = 12
const FRAMES_MAX = 50_000
/** LUA_IDSIZE. */
const NAME_LENGTH_MAX = 60

/**
 * Encodes the site table as a file name. Each site is JSON. Row 0 is the chunk name, and row n is the site on
 * JavaScript line n + 1. An offset index comes first, so lookups take constant time.
 */
export function fileNameOf(source: string, sites: readonly string[]): string {
  const rows = [JSON.stringify(source), ...sites]
  let offset = FILE_PREFIX.length + OFFSET_DIGITS * (rows.length + 1)
  const offsets = ['', ...rows].map(({ length }) => String((offset += length)).padStart(OFFSET_DIGITS))
  return FILE_PREFIX + offsets.join('') + rows.join('')
}

function rowOf(file: string, row: number): unknown {
  const offsetAt = (at: number): number => Number(file.slice(at, at + OFFSET_DIGITS))
  const at = FILE_PREFIX.length + OFFSET_DIGITS * row
  return JSON.parse(file.slice(offsetAt(at), offsetAt(at + OFFSET_DIGITS)))
}

/** The number that stack frames report for the first line of generated code: 1 in V8, but 2 in Bun 1.3. */
const FIRST_LINE =
  (
    evaluate('return stackFrames(2)', FILE_PREFIX, { stackFrames }) as NodeJS.CallSite[]
  )[1]?.getLineNumber() ?? 1

function positionOf(frame: NodeJS.CallSite): Position | undefined {
  const file = frame.getFileName()
  if (!file?.startsWith(FILE_PREFIX)) return undefined
  const [line, ...names] = rowOf(file, Math.max(1, frame.getLineNumber()! - FIRST_LINE)) as Site
  return { source: rowOf(file, 0) as string, line, names }
}

/**
 * Returns the call stack levels, as Lua's `error` counts them, starting at level 1. Where the stack allows, returns at
 * least `count` levels and includes the first Lua function. Undefined stands for a native function or a tail call.
 */
export function callLevels(count: number, error?: Error): (Position | undefined)[] {
  for (let limit = FRAMES_MIN; ; limit *= 8) {
    const frames = stackFrames(limit, error)
    const levels: (Position | undefined)[] = []
    let isReplaced = false
    for (const frame of frames) {
      const position = positionOf(frame)
      if (position !== undefined) {
        levels.push(isReplaced ? undefined : position)
        if (!isReplaced && levels.length >= count) return levels
        isReplaced = false
        continue
      }
      const name = frame.getFunctionName()
      if (name === FROM_RESUME && levels.length > 0) return levels
      if (name === FROM_NATIVE || name === FROM_RESUMABLE_TAIL_CALL) levels.push(undefined)
      else if (name === FROM_TAIL_CALL) isReplaced = levels.length > 0
    }
    if (frames.length < limit || limit > FRAMES_MAX) return levels
  }
}

/** `user_script:3: `, or nothing. */
export function prefixOf(position: Position | undefined): string {
  return position === undefined ? '' : `${shortSource(position.source, NAME_LENGTH_MAX)}:${position.line}: `
}

/** The name of a chunk in messages (luaO_chunkid). */
export function shortSource(source: string, size: number): string {
  if (source.startsWith('=')) return source.slice(1, size)
  if (source.startsWith('@'))
    return source.length - 1 > size - 8 ? `...${source.slice(8 - size)}` : source.slice(1)
  const shown = /^[^\r\n]*/.exec(source.slice(0, size - 17))![0]
  return `[string "${shown}${shown.length < source.length ? '...' : ''}"]`
}
