/**
 * Source mapping for generated code. Each operation that can fail is marked with its Lua line and operand names. Each
 * mark finally becomes a line break and an entry in the table that runtime/positions.ts reads.
 */
import { truncateAtNul } from '../runtime/strings.ts'
import type { Expression } from './syntax-tree.ts'

/** JSON escapes this character, so script text cannot inject it into the generated code. */
const MARK = '\x01'
export const NAME_LENGTH_MAX = 256

/**
 * Emit the mark directly before the callee's name. If it has no name, emit it before the `)(` between callee and arguments:
 * JavaScriptCore reports the position of the first parenthesis, and V8 that of the second.
 */
export function site(line: number, first = '', second = ''): string {
  return `${MARK}[${line},"${first}","${second}"]${MARK}`
}

/** How an error message names the operand, escaped for JSON. */
export function nameOf(node: Expression): string {
  if (node.kind === 'local' || node.kind === 'upvalue')
    return `${node.kind} '${node.variable.name.slice(0, NAME_LENGTH_MAX)}'`
  if (node.kind === 'global') return `global '${node.name.slice(0, NAME_LENGTH_MAX)}'`
  if (node.kind === 'parentheses') return nameOf(node.inner)
  if (node.kind !== 'index') return ''
  let { key } = node
  while (key.kind === 'parentheses') key = key.inner
  if (key.kind !== 'literal' || typeof key.value !== 'string') return "field '?'"
  return `field '${JSON.stringify(truncateAtNul(key.value.slice(0, NAME_LENGTH_MAX))).slice(1, -1)}'`
}

export function extractSites(marked: string): { code: string; sites: string[] } {
  const parts = marked.split(MARK)
  return { code: parts.filter((_, i) => i % 2 === 0).join('\n'), sites: parts.filter((_, i) => i % 2 === 1) }
}
