/*
 * The recorded cost of each job, by which jobs are scheduled and the rotation is divided. `--record` updates it.
 */
import { writeFileSync } from 'node:fs'
import { ROOT, readText } from '../repository.ts'

export interface Duration {
  readonly wallSeconds: number
  /** Includes the processes that the job started. */
  readonly cpuSeconds: number
}

export const DURATIONS_FILE = 'test/support/tiers/durations.json'

/** By job name. */
export const DURATIONS: Readonly<Record<string, Duration>> = JSON.parse(readText(DURATIONS_FILE))

/** Replaces the durations of the measured jobs, and drops those of jobs that no longer exist. */
export function recordDurations(measured: ReadonlyMap<string, Duration>, jobNames: readonly string[]): void {
  const lines = jobNames.toSorted().flatMap((name) => {
    const duration = measured.get(name) ?? DURATIONS[name]
    if (duration === undefined) return []
    return `  "${name}": { "wallSeconds": ${Math.ceil(duration.wallSeconds)}, "cpuSeconds": ${Math.ceil(duration.cpuSeconds)} }`
  })
  writeFileSync(ROOT + DURATIONS_FILE, `{\n${lines.join(',\n')}\n}\n`)
  console.log(`Recorded ${measured.size} durations in ${DURATIONS_FILE}.`)
}
