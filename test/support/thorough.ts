/*
 * A test with many random cases has two sizes: the usual one, and one for `--thorough`. The long tier runs `npm test -- --thorough`.
 */
export function sized(quick: number, thorough: number): number {
  return process.env.THOROUGH ? thorough : quick
}
