/**
 * A parsed directive value in three representations.
 *
 * - `text`: the canonical form that CONFIG GET prints.
 * - `number`: the integer, byte count, boolean (1 or 0), enum index or event flags. A percentage is stored negated.
 * - `list`: the items of a list.
 */
export interface Value {
  readonly text: string
  readonly number: number
  readonly list: readonly string[]
}

export type Parsed = { readonly value: Value } | { readonly error: string }

const EMPTY_LIST: readonly string[] = []

export function accepted(text: string, number: number, list: readonly string[] = EMPTY_LIST): Parsed {
  return { value: { text, number, list: list } }
}

export function refusal(error: string): Parsed {
  return { error }
}
