/**
 * Startup KPI: starts three nodes simultaneously, twenty times, half of them under CPU contention. No client write may
 * fail once a node has logged "ready".
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { freshStart } from '../process/fresh-meshes.ts'
import type { Finding, Row, Task } from './row.ts'

const [STARTS, STARTS_QUICK] = [20, 2]
const SPINNING = 2

function spin(): ChildProcess {
  return spawn(process.execPath, ['-e', 'for (;;);'], { stdio: 'ignore' })
}

async function measure({ isQuick, say }: Task): Promise<Finding> {
  const starts = isQuick ? STARTS_QUICK : STARTS
  const readyMs = { quiet: 0, busy: 0 }
  let [failed, failedBefore, writes] = [0, 0, 0]
  for (let start = 0; start < starts; start++) {
    const isBusy = start % 2 === 1
    const spinning = isBusy ? Array.from({ length: SPINNING }, spin) : []
    try {
      const found = await freshStart(3, (buses) => [...buses.slice(start % 3), ...buses.slice(0, start % 3)])
      const latestMs = Math.max(...found.readyMs)
      const kind = isBusy ? 'busy' : 'quiet'
      readyMs[kind] = Math.max(readyMs[kind], latestMs)
      failed += found.failures.length
      failedBefore += found.earlyFailures.length
      writes += found.writes
      say(`${kind}: ready after ${latestMs.toFixed(0)} ms, ${found.writes} writes`)
      for (const line of [...found.earlyFailures, ...found.failures].slice(0, 5)) say(line)
    } finally {
      for (const child of spinning) child.kill('SIGKILL')
    }
  }
  const values = { failed, 'failed before': failedBefore, writes, starts }
  const slowest = { 'slowest, ms': readyMs.quiet, 'slowest beside busy processes, ms': readyMs.busy }
  return { values: { ...values, ...slowest }, holds: failed === 0 }
}

export const rows: readonly Row[] = [
  {
    name: 'starts',
    question: 'Three nodes started at the same moment: writes refused or left open after the first "ready"',
    target: '0',
    placements: ['together'],
    measure,
  },
]
