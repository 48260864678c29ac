/**
 * Detects mismatches in directives that must be identical on every node. Each node publishes a four-character
 * fingerprint per non-default directive, so most nodes publish nothing. Gossip carries the startup fingerprints and
 * therefore covers only immutable directives; the health check requests all of them.
 *
 *   fingerprint = base64(12-bit hash of the name | 12-bit hash of the value)
 */
import { createHash } from 'node:crypto'
import type { Config } from './config.ts'
import { findDirective, meaningfulDirectives } from './directives.ts'

const MARK_LETTERS = 4
const MARKS = /^(?:[A-Za-z0-9+/]{4}){0,32}$/

const NAMES: ReadonlyMap<number, string> = new Map(
  meaningfulDirectives.flatMap(({ isMeshWide, name }) => (isMeshWide ? [[bitsOf(name), name]] : [])),
)

function bitsOf(text: string): number {
  return createHash('sha256').update(text).digest().readUInt16BE(0) & 0xfff
}

export function meshWideMarks(config: Config, which: 'all' | 'fixed' = 'all'): string {
  let marks = ''
  for (const [bits, name] of NAMES) {
    const row = findDirective(name)!
    if (!config.differsFromDefault(row) || (which === 'fixed' && row.isMutable)) continue
    const mark = Buffer.alloc(3)
    mark.writeUIntBE(bits * 0x1000 + bitsOf(config.get([name])[1]!), 0, 3)
    marks += mark.toString('base64')
  }
  return marks
}

export function areMarks(value: unknown): value is string {
  return typeof value === 'string' && MARKS.test(value)
}

/** Returns the directives on which two nodes differ, ignoring any that this version does not know. */
export function differingDirectives(marks: string, others: string): string[] {
  if (marks === others) return []
  const [own, theirs] = [split(marks), split(others)]
  const apart = [
    ...own.filter((mark) => !theirs.includes(mark)),
    ...theirs.filter((mark) => !own.includes(mark)),
  ]
  const names = apart.map((mark) => NAMES.get(Buffer.from(mark, 'base64').readUInt16BE(0) >>> 4))
  return [...new Set(names.filter((name) => name !== undefined))]
}

function split(marks: string): string[] {
  const found: string[] = []
  for (let at = 0; at < marks.length; at += MARK_LETTERS) found.push(marks.slice(at, at + MARK_LETTERS))
  return found
}
