/**
 * Startup KPI: starts three nodes simultaneously, twenty times, half of them under CPU contention. No client write may
 * fail once a node has logged "ready".
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { freshStart } from '../../system/mesh/fresh-meshes.ts'
import type { Kpi, KpiResult, Task } from './row.ts'

const [STARTS, STARTS_QUICK] = [20, 2]
const SPINNING = 2

function spin(): ChildProcess {
  return spawn(process.execPath, ['-e', 'for (;;);'], { stdio: 'ignore' })
}

async function measure({ isQuick, log }: Task): Promise<KpiResult> {
  const starts = isQuick ? STARTS_QUICK : STARTS
  const readyMs = { quiet: 0, busy: 0 }
  let [failed, failedBefore, writes] = [0, 0, 0]
  for (let start = 0; start < starts; start++) {
    const isBusy = start % 2 === 1
    const spinning = isBusy ? Array.from({ length: SPINNING }, spin) : []
    try {
      const result = await freshStart(3, (buses) => [...buses.slice(start % 3), ...buses.slice(0, start % 3)])
      const latestMs = Math.max(...result.readyMs)
      const kind = isBusy ? 'busy' : 'quiet'
      readyMs[kind] = Math.max(readyMs[kind], latestMs)
      failed += result.failures.length
      failedBefore += result.earlyFailures.length
      writes += result.writes
      log(`${kind}: ready after ${latestMs.toFixed(0)} ms, ${result.writes} writes`)
      for (const line of [...result.earlyFailures, ...result.failures].slice(0, 5)) log(line)
    } finally {
      for (const child of spinning) child.kill('SIGKILL')
    }
  }
  const values = { failed, 'failed before': failedBefore, writes, starts }
  const slowest = { 'slowest, ms': readyMs.quiet, 'slowest under CPU contention, ms': readyMs.busy }
  return { values: { ...values, ...slowest }, holds: failed === 0 }
}

export const rows: readonly Kpi[] = [
  {
    name: 'starts',
    question:
      'Three nodes started at the same moment: writes refused or with an unknown outcome after the first "ready"',
    target: '0',
    placements: ['single-primary'],
    measure,
  },
]
