/**
 * Recovery KPI: how long two of three persistent nodes take to serve after an outage that the third does not survive.
 */
import { loseMachine, OUTAGES } from '../../system/failures/lost-machine.ts'
import type { Kpi, KpiResult, Task } from './row.ts'

const TARGET_SECONDS = 20

async function measure({ isQuick, placement }: Task): Promise<KpiResult> {
  const values: Record<string, number> = {}
  for (const [name, ranks] of Object.entries(OUTAGES).slice(isQuick ? -1 : 0))
    values[`${name}, s`] = (await loseMachine(placement, ranks)) / 1000
  return { values, holds: Math.max(...Object.values(values)) <= TARGET_SECONDS }
}

export const rows: readonly Kpi[] = [
  {
    name: 'lost-machine',
    question: 'Two of three persistent nodes remain after an outage: time from their start until they serve',
    target: `at most ${TARGET_SECONDS} s`,
    placements: ['single-primary', 'sharded'],
    measure,
  },
]
