/**
 * Maps keys to slots according to the `key-groups` patterns. If a pattern matches a prefix of the key, only that prefix
 * is hashed: with `bull:*`, `bull:mail:wait` gets the slot of `bull:mail`. A hash tag takes precedence if it starts
 * within the prefix. A later one is ignored, since it may be part of a job ID that the application does not control.
 *
 * `*` matches one or more bytes, up to the byte that follows it in the pattern. A trailing `*` matches up to a colon or
 * the end of the key. Matching therefore never backtracks. The first matching pattern wins. Each node has its own
 * instance, because nodes in one process may belong to meshes with different patterns.
 */
// biome-ignore lint/style/noRestrictedImports: the only caller of the plain hash slot function
import { hasTag, type KeyHashBatch, slotOf } from './hash-slot.ts'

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
  /** Most keys are ruled out by this single lookup. */
  readonly #byFirstByte: (Rule | null)[] = Array.from({ length: 256 }, () => null)
  /** Set by `#ruleOf`. */
  #matchEnd = 0

  /** Call only while the store is empty, since existing keys are not moved. Patterns must not start with `*`. */
  use(patterns: readonly string[]): void {
    this.patterns = patterns
    this.#byFirstByte.fill(null)
    for (const pattern of patterns.toReversed()) {
      const bytes = Buffer.from(pattern, 'latin1')
      this.#byFirstByte[bytes[0]!] = { pattern, bytes, next: this.#byFirstByte[bytes[0]!]! }
    }
  }

  slotOf(key: Uint8Array, start: number, end: number): number {
    return slotOf(key, start, this.#ruleOf(key, start, end) === null ? end : this.#matchEnd)
  }

  /** Returns the pattern that determines the key's slot, or undefined if the key uses its Redis Cluster slot. */
  patternOf(key: Uint8Array, start: number, end: number): string | undefined {
    return this.#ruleOf(key, start, end)?.pattern
  }

  /** Returns the slot shared by all keys with this latin1 prefix, or -1 if they may span several slots. */
  slotOfPrefix(prefix: string): number {
    const key = Buffer.from(prefix, 'latin1')
    const rule = this.#ruleOf(key, 0, key.length)
    if (rule === null) return hasTag(key, 0, key.length) ? slotOf(key, 0, key.length) : -1
    // The match must be complete, no earlier pattern may still match, and no hash tag may be open.
    const isComplete = this.#matchEnd < key.length || !rule.pattern.endsWith('*')
    const isFirst = !this.#mayMatchEarlier(rule, prefix)
    return isComplete && isFirst && !prefix.includes('{') ? slotOf(key, 0, this.#matchEnd) : -1
  }

  #mayMatchEarlier({ pattern }: Rule, prefix: string): boolean {
    return this.patterns.slice(0, this.patterns.indexOf(pattern)).some((earlier) => {
      const literal = earlier.split('*')[0]!
      return literal.startsWith(prefix) || prefix.startsWith(literal)
    })
  }

  /** Overrides the slots computed by `hashKeys` for keys that match a pattern. */
  overrideSlots(bytes: Uint8Array, { ends, slots, starts }: KeyHashBatch, count: number): void {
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

/** Returns the end of the match, or NO_MATCH. The caller has already compared the first byte. */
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
