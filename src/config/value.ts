/**
 * A parsed directive value in three representations.
 *
 * - `text`: the canonical form that CONFIG GET prints.
 * - `number`: the integer, byte count, boolean (1 or 0), enum index or event flags. A percentage is stored negated.
 * - `words`: the items of a list.
 */
export interface Value {
  readonly text: string
  readonly number: number
  readonly list: readonly string[]
}

export type Parsed = { readonly value: Value } | { readonly error: string }

const NO_WORDS: readonly string[] = []

export function accepted(text: string, number: number, words: readonly string[] = NO_WORDS): Parsed {
  return { value: { text, number, list: words } }
}

export function refusal(error: string): Parsed {
  return { error }
}
