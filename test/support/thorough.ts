/*
 * A test with many random cases has two sizes: the usual one, and one for `--thorough`.
 */
export function sized(quick: number, thorough: number): number {
  return process.env.THOROUGH ? thorough : quick
}
