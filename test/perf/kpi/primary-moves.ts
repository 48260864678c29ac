/** Measures what a manual failover costs clients, and how soon a distant primary is replaced. */
import { MeshProcesses } from '../../support/mesh-processes.ts'
import {
  CHAOS_FLAGS,
  makeFarNodeOldest,
  rotatePrimary,
  startClients,
  untilReplaced,
} from '../../system/failures/failovers.ts'
import type { Kpi, KpiResult, Task } from './row.ts'

const [FAILOVERS, FAILOVERS_QUICK] = [20, 3]
const WAIT_MS_MAX = 300
const REPLACEMENT_MS_MAX = 15_000

async function measureManual({ isQuick, log }: Task): Promise<KpiResult> {
  const mesh = await MeshProcesses.start(3)
  try {
    const clients = await startClients(mesh.members)
    const waitsMs: number[] = []
    try {
      while (waitsMs.length < (isQuick ? FAILOVERS_QUICK : FAILOVERS)) {
        clients.longestMs = 0
        await rotatePrimary(mesh, clients)
        waitsMs.push(clients.longestMs)
      }
    } finally {
      await clients.stop()
    }
    log(`longest wait in each failover, ms: ${waitsMs.map(Math.round).join(' ')}`)
    waitsMs.sort((a, b) => b - a)
    const errors = clients.violations.length
    return {
      values: { 'longest wait, ms': waitsMs[0]!, 'median, ms': waitsMs[waitsMs.length >> 1]!, errors },
      holds: errors === 0,
      isFastEnough: waitsMs[0]! <= WAIT_MS_MAX,
    }
  } finally {
    await mesh.kill()
  }
}

async function measureFar(): Promise<KpiResult> {
  const mesh = await MeshProcesses.start(3, CHAOS_FLAGS)
  try {
    // The far node is a poor primary only once the near ones form a quorum again.
    const { far, near } = await makeFarNodeOldest(mesh)
    const startMs = performance.now()
    const clients = await startClients(near)
    await untilReplaced(far, near[0]!).finally(() => clients.stop())
    const tookMs = performance.now() - startMs
    const errors = clients.violations.length
    return {
      values: { 'replaced after, s': tookMs / 1000, 'longest wait, ms': clients.longestMs, errors },
      holds: tookMs <= REPLACEMENT_MS_MAX && errors === 0,
    }
  } finally {
    await mesh.kill()
  }
}

export const rows: readonly Kpi[] = [
  {
    name: 'manual-failover',
    question: 'Longest wait of 12 clients at three nodes during 20 manual failovers',
    target: '0.3 s, no error',
    placements: ['single-primary'],
    measure: measureManual,
  },
  {
    name: 'far-primary',
    question: 'Time until a primary that is 80 ms from both replicas is replaced',
    target: '15 s, no error',
    placements: ['single-primary'],
    measure: measureFar,
  },
]
