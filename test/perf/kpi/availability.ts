/**
 * Availability KPIs: how long keys are unwritable after their primary stops, and what fraction of QUORUM operations
 * fail while one of three nodes is down or the network drops 10% of packets.
 *
 * A gap is the longest outage of any key, and the worst of several runs is reported. The failure rate covers every
 * request from the start of the fault. For packet loss, each node runs in its own network namespace and the kernel
 * drops packets (requires root, iproute2 and iptables).
 */

import { defaultLinkLimits } from '../../../src/transport/link-ports.ts'
import { type MeshMember, MeshProcesses, PLACEMENT_FLAGS, PLACEMENTS } from '../../support/mesh-processes.ts'
import { Prng } from '../../support/prng.ts'
import { gapAfter } from '../../system/failures/availability-gap.ts'
import { Namespaces } from '../../system/namespaces/namespaces.ts'
import { Ledger } from '../soak/ledger.ts'
import { pause, plannedCount, Workload } from '../soak/workload.ts'
import type { Kpi, KpiResult, Task } from './row.ts'

const [RUNS, RUNS_QUICK] = [5, 1]
const KILL_GAP_MS = 1000
const FREEZE_GAP_MS = 800
/** A gap this long suggests that the failure detector missed the fault, and the failover waited for the link timeout. */
const LINK_TIMEOUT_MS = defaultLinkLimits().silenceMs
const NODES = 3
const KEYS = 5000
const RATE = 2000
const [DURATION_MS, DURATION_MS_QUICK] = [30_000, 5000]
const FAILURE_RATE_MAX = 0.01
const NETWORK_FLAGS = ['--protected-mode', 'no', '--mesh-secret', 'of the rows of the KPI']

async function measureGaps(
  { isQuick, placement, log }: Task,
  gapMsMax: number,
  injectFault: (victim: MeshMember) => void | Promise<void>,
): Promise<KpiResult> {
  const gapsMs: number[] = []
  let failedMax = 0
  for (let run = 0; run < (isQuick ? RUNS_QUICK : RUNS); run++) {
    const mesh = await MeshProcesses.start(NODES, PLACEMENT_FLAGS[placement])
    try {
      const { failureRate: failedShare, gapMs, summary } = await gapAfter(mesh, injectFault)
      gapsMs.push(gapMs)
      failedMax = Math.max(failedMax, failedShare)
      log(`${gapMs.toFixed(0)} ms: ${summary}`)
    } finally {
      await mesh.kill()
    }
  }
  const worstMs = Math.max(...gapsMs)
  const meanMs = gapsMs.reduce((sum, one) => sum + one, 0) / gapsMs.length
  return {
    values: { 'worst, ms': worstMs, 'mean, ms': meanMs, runs: gapsMs.length, 'failed, %': failedMax * 100 },
    holds: worstMs < LINK_TIMEOUT_MS,
    isFastEnough: worstMs < gapMsMax,
    note: 'maximum over the keys of the failed node',
  }
}

/** Measures the fraction of operations that fail once the fault starts, across all reachable nodes. */
async function measureFailureRate(
  { isQuick, seed }: Task,
  mesh: MeshProcesses,
  injectFault: () => void | Promise<void>,
): Promise<KpiResult> {
  const ledger = new Ledger(new Prng(seed), KEYS)
  const workload = new Workload(ledger, mesh.members, RATE)
  try {
    workload.start()
    await injectFault()
    await pause(isQuick ? DURATION_MS_QUICK : DURATION_MS)
    await workload.stop()
    const { violations, doneCount, failedShare } = ledger
    const { sending } = workload
    return {
      values: {
        'failed, %': failedShare * 100,
        operations: doneCount,
        unsent: plannedCount(sending) - sending.sent,
      },
      holds: failedShare < FAILURE_RATE_MAX && violations.length === 0,
      ...(violations.length === 0 ? {} : { note: violations[0]! }),
    }
  } finally {
    workload.end()
  }
}

async function withOneDown(task: Task): Promise<KpiResult> {
  const mesh = await MeshProcesses.start(NODES, PLACEMENT_FLAGS[task.placement])
  try {
    const [primary] = await mesh.primaryAndReplicas()
    return await measureFailureRate(task, mesh, () => primary.kill())
  } finally {
    await mesh.kill()
  }
}

async function withLoss(task: Task): Promise<KpiResult> {
  const network = new Namespaces(NODES)
  try {
    const flags = [...NETWORK_FLAGS, ...PLACEMENT_FLAGS[task.placement]]
    const mesh = await MeshProcesses.start(NODES, flags, [], {}, (index) => network.place(index))
    try {
      return await measureFailureRate(task, mesh, () => network.dropPackets(0.1))
    } finally {
      await mesh.kill()
    }
  } finally {
    network.remove()
  }
}

export const rows: readonly Kpi[] = [
  {
    name: 'gap-kill',
    question: 'Write unavailability after kill -9',
    target: '< 1 s',
    placements: PLACEMENTS,
    measure: (task) => measureGaps(task, KILL_GAP_MS, (victim) => victim.kill()),
  },
  {
    name: 'gap-freeze',
    question: 'Write unavailability after SIGSTOP',
    target: '< 0.8 s',
    placements: PLACEMENTS,
    measure: (task) => measureGaps(task, FREEZE_GAP_MS, (victim) => victim.freeze()),
  },
  {
    name: 'one-down',
    question: 'QUORUM error rate after one of three nodes is killed',
    target: '< 1 %',
    placements: PLACEMENTS,
    measure: withOneDown,
  },
  {
    name: 'packet-loss',
    question: 'QUORUM error rate with 10 % packet loss between three nodes',
    target: '< 1 %',
    placements: PLACEMENTS,
    measure: withLoss,
  },
]
