/**
 * Repeatedly kills (SIGKILL) and restarts primaries under load, and checks that no acknowledged write is lost.
 *
 * Each kill waits for the mesh to recover first, because three copies tolerate the loss of only one.
 */

import { MeshProcesses, PLACEMENT_FLAGS, PLACEMENTS } from '../../support/mesh-processes.ts'
import { Prng } from '../../support/prng.ts'
import { Ledger } from '../soak/ledger.ts'
import { pause, Workload } from '../soak/workload.ts'
import type { Kpi, KpiResult, Task } from './row.ts'

const [KILLS, KILLS_QUICK] = [20, 3]
const PACE_MS = 5000
const KEYS = 10_000
const RATE = 5000
const RECOVERY_TIMEOUT_MS = 60_000

async function measure({ isQuick, placement, log, seed }: Task): Promise<KpiResult> {
  const kills = isQuick ? KILLS_QUICK : KILLS
  const mesh = await MeshProcesses.start(3, PLACEMENT_FLAGS[placement])
  const ledger = new Ledger(new Prng(seed), KEYS)
  const workload = new Workload(ledger, mesh.members, RATE)
  try {
    workload.start()
    let longestMs = 0
    for (let kill = 0; kill < kills; kill++) {
      const startMs = performance.now()
      // In sharded mode, every node is a primary.
      const victim = placement === 'sharded' ? mesh.at(kill % 3) : (await mesh.primaryAndReplicas())[0]
      await victim.kill()
      await mesh.restart(victim)
      await mesh.formed(3, RECOVERY_TIMEOUT_MS)
      const recoveredMs = performance.now() - startMs
      longestMs = Math.max(longestMs, recoveredMs)
      log(
        `${victim.name} killed, all whole after ${recoveredMs.toFixed(0)} ms, ${ledger.doneCount} operations done`,
      )
      await pause(PACE_MS - recoveredMs)
    }
    await workload.stop()
    const unread = await workload.readAll()
    for (const violation of ledger.violations) log(violation)
    const { doneCount, failedShare, lostCount, resurrectedCount } = ledger
    return {
      values: {
        lost: lostCount,
        resurrected: resurrectedCount,
        unread,
        'failed, %': failedShare * 100,
        kills,
        operations: doneCount,
        'longest recovery, s': longestMs / 1000,
      },
      holds: ledger.violations.length === 0 && unread === 0,
    }
  } finally {
    workload.end()
    await mesh.kill()
  }
}

export const rows: readonly Kpi[] = [
  {
    name: 'kills',
    question: 'Acknowledged QUORUM writes lost, deletes undone: 20 kills 5 s apart under 5,000 operations/s',
    target: '0',
    placements: PLACEMENTS,
    measure,
  },
]
