/**
 * Soak KPI: runs a mesh for half an hour under load and faults.
 */

import { PLACEMENTS } from '../../support/mesh-processes.ts'
import { formatReport, hasPassed } from '../soak/report.ts'
import { soak } from '../soak/soak.ts'
import type { Kpi, KpiResult, Task } from './row.ts'

const RATE = 5000

async function measure({ isQuick, placement, log, seed }: Task): Promise<KpiResult> {
  const report = await soak({
    minutes: isQuick ? 1 : 30,
    ratePerSecond: RATE,
    seed,
    placement,
    log,
    hasTls: true,
    hasDisks: true,
  })
  for (const violation of report.violations) log(violation)
  log(formatReport(report))
  return {
    values: {
      'RSS growth, %': report.growth.resident * 100,
      'sent, requests/s': (report.sending.sent / report.wanted) * report.wantedPerSecond,
      'done, requests/s': report.donePerSecond,
      'failed, %': report.failedShare * 100,
      'queues left over': report.leftOver.length,
      'limits reached': Object.values(report.limits).filter(({ max, used }) => used >= max).length,
      lost: report.lost,
      resurrected: report.resurrected,
      unread: report.unread,
      faults: Object.values(report.faults).reduce((sum, one) => sum + one, 0),
    },
    holds: hasPassed(report),
    note: `${report.minutes} minutes, seed ${report.seed}`,
  }
}

export const rows: readonly Kpi[] = [
  {
    name: 'soak',
    question:
      '30-minute soak at 5,000 operations/s with TLS, disks and faults: RSS growth from minute 10 to 30; growing queues',
    target: '<= 10 %; none',
    placements: PLACEMENTS,
    measure,
  },
]
