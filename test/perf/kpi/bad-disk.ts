/**
 * Bad disk KPI: the longest wait of a client at a healthy node, under load, when the primary's disk goes bad.
 */
import { PLACEMENT_FLAGS, PLACEMENTS } from '../../support/mesh-processes.ts'
import { DISK_FAULTS } from '../../support/simulated-disk.ts'
import { gapAfter } from '../../system/failures/availability-gap.ts'
import { withFaultyDisks } from '../../system/failures/bad-disk.ts'
import { pause } from '../soak/workload.ts'
import type { Kpi, KpiResult, Task } from './row.ts'

const GAP_MS_MAX = 5000
/** Outlasts the first slow sync, after which a blocked primary resumes and must not take over again. */
const FAULT_MS = 8000
const SETUPS = [
  { appendfsync: 'always', hasFastDisks: true },
  { appendfsync: 'always', hasFastDisks: false },
  { appendfsync: 'everysec', hasFastDisks: false },
]

async function measure({ isQuick, log, placement }: Task): Promise<KpiResult> {
  const values: Record<string, number> = {}
  for (const fault of isQuick ? (['very slow'] as const) : DISK_FAULTS)
    for (const { appendfsync, hasFastDisks } of isQuick ? SETUPS.slice(0, 1) : SETUPS) {
      const flags = ['--appendfsync', appendfsync, ...PLACEMENT_FLAGS[placement]]
      const { gapMs, summary } = await withFaultyDisks(flags, hasFastDisks, ({ impair, mesh }) =>
        gapAfter(mesh, (victim) => {
          impair(victim, fault)
          return pause(FAULT_MS)
        }),
      )
      log(`${fault}, ${appendfsync}: ${gapMs.toFixed(0)} ms: ${summary}`)
      values[`${fault}, ms`] = Math.max(values[`${fault}, ms`] ?? 0, gapMs)
    }
  return { values, holds: Math.max(...Object.values(values)) < GAP_MS_MAX }
}

export const rows: readonly Kpi[] = [
  {
    name: 'gap-disk',
    question: "Write unavailability when the primary's disk is slow, hung or full",
    target: '< 5 s',
    placements: PLACEMENTS,
    measure,
  },
]
