/**
 * Key groups [Machine]: the slot of a key under the rules of `key-groups`. If a key begins with a match of a pattern, only
 * the matched part is hashed: with `bull:*`, the key `bull:mail:wait` lies where `bull:mail` lies. A hash tag wins if it begins
 * within that part. A later one does not: it may be a part of a job's id, which the application does not choose.
 *
 * A star stands for one or more bytes. It ends before the byte that follows it in the pattern; at the end of the pattern it
 * ends before a colon or with the key. So a match never goes back, and reads each byte once. The first pattern that matches
 * counts. Each node has its own object: nodes of one process may belong to meshes with different rules.
 */
import { hasTag, type KeyPlaces, slotOf } from './hash-slot.ts'

const STAR = 42
const COLON = 58
const OPENING_BRACE = 123
const NO_MATCH = -1

interface Rule {
  readonly pattern: string
  readonly bytes: Uint8Array
  /** The next rule with the same first byte. */
  readonly next: Rule | null
}

export class KeyGroups {
  patterns: readonly string[] = []
  /** For most keys this one look-up is all that the rules cost. */
  readonly #byFirstByte: (Rule | null)[] = Array.from({ length: 256 }, () => null)
  /** Set by `#ruleOf`. */
  #matchEnd = 0

  /** Call only while the store is empty: keys do not move. No pattern begins with a star. */
  use(patterns: readonly string[]): void {
    this.patterns = patterns
    this.#byFirstByte.fill(null)
    for (const pattern of [...patterns].reverse()) {
      const bytes = Buffer.from(pattern, 'latin1')
      this.#byFirstByte[bytes[0]!] = { pattern, bytes, next: this.#byFirstByte[bytes[0]!]! }
    }
  }

  slotOf(key: Uint8Array, start: number, end: number): number {
    return slotOf(key, start, this.#ruleOf(key, start, end) === null ? end : this.#matchEnd)
  }

  /** The pattern that decides the slot of the key; undefined: the key has the slot that Redis Cluster gives it. */
  patternOf(key: Uint8Array, start: number, end: number): string | undefined {
    return this.#ruleOf(key, start, end)?.pattern
  }

  /** The slot of all keys that begin with this latin1 text; -1: they may lie in several. */
  slotOfPrefix(prefix: string): number {
    const key = Buffer.from(prefix, 'latin1')
    const rule = this.#ruleOf(key, 0, key.length)
    if (rule === null) return hasTag(key, 0, key.length) ? slotOf(key, 0, key.length) : -1
    // The match must be over, no earlier pattern may still match, and no hash tag may be open.
    const isOver = this.#matchEnd < key.length || !rule.pattern.endsWith('*')
    const isFirst = !this.#mayMatchEarlier(rule, prefix)
    return isOver && isFirst && !prefix.includes('{') ? slotOf(key, 0, this.#matchEnd) : -1
  }

  #mayMatchEarlier({ pattern }: Rule, prefix: string): boolean {
    return this.patterns.slice(0, this.patterns.indexOf(pattern)).some((earlier) => {
      const literal = earlier.split('*')[0]!
      return literal.startsWith(prefix) || prefix.startsWith(literal)
    })
  }

  /** Corrects the slots that `placeAll` has computed. */
  correct(bytes: Uint8Array, { ends, slots, starts }: KeyPlaces, count: number): void {
    if (this.patterns.length === 0) return
    for (let i = 0; i < count; i++) {
      if (this.#ruleOf(bytes, starts[i]!, ends[i]!) !== null)
        slots[i] = slotOf(bytes, starts[i]!, this.#matchEnd)
    }
  }

  /** Short, so that the compiler inlines it. */
  #ruleOf(key: Uint8Array, start: number, end: number): Rule | null {
    const first = start < end ? this.#byFirstByte[key[start]!]! : null
    return first === null ? null : this.#match(first, key, start, end)
  }

  #match(first: Rule, key: Uint8Array, start: number, end: number): Rule | null {
    for (let rule: Rule | null = first; rule !== null; rule = rule.next) {
      this.#matchEnd = matchEnd(rule.bytes, key, start, end)
      if (this.#matchEnd === NO_MATCH) continue
      let brace = start
      while (brace < this.#matchEnd && key[brace] !== OPENING_BRACE) brace++
      return brace < this.#matchEnd && hasTag(key, start, end) ? null : rule
    }
    return null
  }
}

/** The first bytes are known to be equal. */
function matchEnd(pattern: Uint8Array, key: Uint8Array, start: number, end: number): number {
  let at = start + 1
  for (let i = 1; i < pattern.length; i++) {
    if (at === end) return NO_MATCH
    if (pattern[i] === STAR) {
      const stop = i + 1 < pattern.length ? pattern[i + 1]! : COLON
      at++
      while (at < end && key[at] !== stop) at++
    } else if (key[at++] !== pattern[i]) return NO_MATCH
  }
  return at
}
