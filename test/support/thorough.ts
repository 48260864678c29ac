/*
 * Selects the size of a randomized test: the default, or a larger one under `--thorough`.
 */
export function sized(quick: number, thorough: number): number {
  return process.env.THOROUGH ? thorough : quick
}
