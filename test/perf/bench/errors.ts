/**
 * Counts client errors by message.
 */
export type Errors = Map<string, number>

/** Messages that differ only in numbers count as the same error. */
export function countError(errors: Errors, text: string): void {
  const normalized = text.replace(/\d+/g, '#')
  errors.set(normalized, (errors.get(normalized) ?? 0) + 1)
}

const countOf = (errors: Errors): number => errors.values().reduce((sum, count) => sum + count, 0)

export function formatErrors(errors: Errors, textsMax = 3): string {
  const shown = [...errors].slice(0, textsMax).map(([text, count]) => `${count} x ${text.slice(0, 100)}`)
  return [`${countOf(errors)} errors`, ...shown].join('; ')
}
