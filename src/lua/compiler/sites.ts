/**
 * Sites [Rule]: marks the operations that can fail in generated code, each with its Lua line and the names of its operands. At
 * the end, each mark becomes a line break and a row of the table that runtime/positions.ts reads.
 */
import { untilZero } from '../runtime/strings.ts'
import type { Expression } from './syntax-tree.ts'

/** JSON escapes this character, so no text of a script can contain it. */
const MARK = '\x01'
export const NAME_LENGTH_MAX = 256

/** Put it directly before the name of the called function, or before the parenthesis if the function has no name. */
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
  return `field '${JSON.stringify(untilZero(key.value.slice(0, NAME_LENGTH_MAX))).slice(1, -1)}'`
}

export function extractSites(marked: string): { code: string; sites: string[] } {
  const parts = marked.split(MARK)
  return { code: parts.filter((_, i) => i % 2 === 0).join('\n'), sites: parts.filter((_, i) => i % 2 === 1) }
}
