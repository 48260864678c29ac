/*
 * A test with many random cases has two sizes: one for `npm test`, and one for `npm test -- --thorough`, which the long tier runs.
 */
export function sized(quick: number, thorough: number): number {
  return process.env.THOROUGH ? thorough : quick
}
