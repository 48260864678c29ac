/**
 * Rebalancing KPIs: a fourth node joins three nodes that hold many keys. One join under client load yields all results
 * except the idle transfer speed, which comes from a second join without clients.
 *
 * Clients read and write continuously. Keys are never deleted, so any nil reply is wrong. The transfer speed is taken
 * from the new node's MESH REBALANCE STATUS.
 */

import { SLOT_COUNT } from '../../../src/store/index/hash-slot.ts'
import { MeshProcesses, SHARDED_FLAGS } from '../../support/mesh-processes.ts'
import { Prng } from '../../support/prng.ts'
import { loadKeys } from '../bench/load.ts'
import { pause } from '../soak/workload.ts'
import {
  CacheClient,
  IMBALANCE_PERCENT_MAX,
  imbalanceOf,
  keyCountOf,
  meshStats,
  statPerNode,
  untilBalanced,
  VALUE_BYTES,
} from './cache-load.ts'
import type { Task } from './row.ts'

const CLIENTS = 6
const [WARM_UP_MS, BASELINE_MS] = [1000, 5000]
const JOIN_MS = 180_000
const POLL_INTERVAL_MS = 100
const COPIES = 3
const [SPEED_MIN, P99_RATIO_MAX] = [200_000, 3]

/** The throughput and latency of the clients during one period. */
interface ClientStats {
  readonly perSecond: number
  readonly p99Ms: number
  readonly longestMs: number
}

interface Join {
  readonly failed: number
  readonly wrongNils: number
  readonly before: ClientStats
  readonly during: ClientStats
  readonly keysPerSecond: number
  /** How long the primary roles moved after the last copy was complete. */
  readonly balanceMs: number
  /** The largest deviation of a node from an equal share of primary slots, in percent. */
  readonly imbalance: number
  /** The number of slot copies that moved, divided by the minimum possible. */
  readonly movedRatio: number
}

/** Measures the clients until `done` resolves. */
async function measureClients(clients: readonly CacheClient[], done: Promise<unknown>): Promise<ClientStats> {
  for (const client of clients) client.latenciesMs = []
  const startMs = performance.now()
  await done
  const all = clients.flatMap(({ latenciesMs }) => latenciesMs).sort((a, b) => a - b)
  return {
    perSecond: (all.length / (performance.now() - startMs)) * 1000,
    p99Ms: all[Math.floor(all.length * 0.99)] ?? 0,
    longestMs: all.at(-1) ?? 0,
  }
}

async function joinNode(mesh: MeshProcesses): Promise<ReadonlyMap<string, string>> {
  const newNode = await mesh.add()
  const deadline = performance.now() + JOIN_MS
  for (;;) {
    const status = await meshStats(newNode, 'REBALANCE', 'STATUS')
    const planned = Number(status.get('slots-planned'))
    if (planned > 0 && Number(status.get('slots-done')) === planned) {
      await mesh.formed(4)
      return status
    }
    if (performance.now() > deadline) throw new Error(`no join: ${[...status].join(' ')}`)
    await pause(POLL_INTERVAL_MS)
  }
}

async function measureJoin(task: Task, clientCount: number): Promise<Join> {
  const { isQuick, log, seed } = task
  const keys = keyCountOf(isQuick)
  const mesh = await MeshProcesses.start(3, SHARDED_FLAGS)
  const clients: CacheClient[] = []
  try {
    log(`${keys} keys in ${(await loadKeys(mesh.at(0).port, keys, VALUE_BYTES)).toFixed(1)} s`)
    for (let i = 0; i < clientCount; i++)
      clients.push(new CacheClient(mesh.at(i % 3), new Prng(seed + i), keys))
    for (const client of clients) client.start()
    await pause(WARM_UP_MS)
    // Wait even without clients: for a few seconds, the nodes still throttle in favor of the client that loaded the
    // keys.
    const before = await measureClients(clients, pause(BASELINE_MS))
    const gainedBefore = await statPerNode(mesh, 'mesh_rebalance_copies_gained')
    const joining = joinNode(mesh)
    const during = await measureClients(clients, joining)
    const status = await joining
    const balanceMs = await untilBalanced(mesh, task)
    const gained = await statPerNode(mesh, 'mesh_rebalance_copies_gained')
    const moved = gained.reduce((sum, count, i) => sum + count - (gainedBefore[i] ?? 0), 0)
    for (const client of clients) await client.stop()
    for (const { errors } of clients) for (const error of errors) log(error)
    return {
      failed: clients.reduce((sum, { errors }) => sum + errors.length, 0),
      wrongNils: clients.reduce((sum, { wrongNils }) => sum + wrongNils, 0),
      before,
      during,
      keysPerSecond: (Number(status.get('keys')) / Number(status.get('elapsed-ms'))) * 1000,
      balanceMs,
      imbalance: await imbalanceOf(mesh),
      movedRatio: moved / ((COPIES * SLOT_COUNT) / 4),
    }
  } finally {
    await mesh.kill()
  }
}

/** Caches the last join, so KPIs with the same seed and size share one measurement. */
let cached: { readonly seed: number; readonly isQuick: boolean; readonly join: Promise<Join> } | undefined

function joinOf(task: Task): Promise<Join> {
  const { isQuick, seed } = task
  if (cached?.seed !== seed || cached.isQuick !== isQuick)
    cached = { seed, isQuick, join: measureJoin(task, CLIENTS) }
  return cached.join
}

export const rows = [
  {
    name: 'join',
    question: 'Client impact when a fourth node joins, with 1 M keys under load',
    target: '0 failed, 0 wrong nils',
    placements: ['sharded'],
    async measure(task: Task) {
      const { before, during, failed, wrongNils } = await joinOf(task)
      const values = {
        failed,
        'wrong nils': wrongNils,
        'before, requests/s': before.perSecond,
        'during, requests/s': during.perSecond,
        'longest wait, ms': during.longestMs,
      }
      return { values, holds: failed + wrongNils === 0 }
    },
  },
  {
    name: 'hand-off-speed',
    question:
      'Rebalancing throughput for 100-byte values, idle and under load, and its effect on client latency',
    target: '>= 200,000 keys/s, p99 < 3x',
    placements: ['sharded'],
    async measure(task: Task) {
      const { before, during, keysPerSecond } = await joinOf(task)
      const idle = await measureJoin(task, 0)
      const ratio = during.p99Ms / before.p99Ms
      return {
        values: {
          'alone, keys/s': Math.round(idle.keysPerSecond),
          'under load, keys/s': Math.round(keysPerSecond),
          'p99 before, ms': before.p99Ms,
          'p99 ratio': ratio,
        },
        // The `join` KPI checks the same run for errors.
        holds: true,
        isFastEnough: idle.keysPerSecond >= SPEED_MIN && ratio < P99_RATIO_MAX,
      }
    },
  },
  {
    name: 'join-balance',
    question: 'Primary balance after a join, and copies moved relative to the minimum',
    target: '<= 2 %, <= 1.15x',
    placements: ['sharded'],
    async measure(task: Task) {
      const { balanceMs, imbalance, movedRatio } = await joinOf(task)
      const values = {
        'imbalance, %': imbalance,
        'reached after the copies, ms': balanceMs,
        'moved / minimum': movedRatio,
      }
      return { values, holds: imbalance <= IMBALANCE_PERCENT_MAX && movedRatio <= 1.15 }
    },
  },
] as const
