/*
 * Parses the value of a command-line flag that takes an integer.
 */
export function integerOf(flag: string, text: string, min: number): number {
  if (!/^\d+$/.test(text) || Number(text) < min)
    throw new Error(`--${flag} must be an integer of at least ${min}`)
  return Number(text)
}
