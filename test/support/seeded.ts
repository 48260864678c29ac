/*
 * Runs a test once per seed and reports the seed that failed.
 *
 * To reproduce a failure, put `SEED=5` before the command that the runner prints. Every test then runs only that seed.
 */
import assert from 'node:assert/strict'
import test from 'node:test'

export function seeded(name: string, seeds: readonly number[], run: (seed: number) => void): void {
  test(name, () => {
    assert.ok(seeds.length > 0, 'This test would run no seed. Give it at least one.')
    const given = process.env.SEED
    for (const seed of given === undefined ? seeds : [Number(given)]) {
      try {
        run(seed)
      } catch (error) {
        const reason = error instanceof Error ? error.message : String(error)
        throw new Error(`SEED=${seed}: ${reason}`, { cause: error })
      }
    }
  })
}

export function randomSeeds(count: number): number[] {
  return Array.from({ length: count }, () => Math.floor(Math.random() * 2 ** 31))
}

/** The seeds 1 to `count`. */
export function firstSeeds(count: number): number[] {
  return Array.from({ length: count }, (_, at) => 1 + at)
}
