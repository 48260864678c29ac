/**
 * Anti-entropy KPIs: the cost of a cycle when the owners are in sync, and the time to repair owners that have diverged.
 *
 * Two compiled nodes both own every key. The replica silently drops a fraction of its keys (DEBUG LOSE). MESH REPAIR
 * is then timed and repeated until a cycle finds no difference. DEBUG DIGEST on both nodes verifies the result
 * independently.
 */
import { readFileSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'
import { type MeshMember, type MeshProcesses, parseStats, withMesh } from '../../support/mesh-processes.ts'
import { show } from '../../support/reply.ts'
import type { RespSocket } from '../../support/resp-socket.ts'
import { loadKeys } from '../bench/load.ts'
import type { Kpi, KpiResult, Task } from './row.ts'

const KEYS = 1_000_000
const KEYS_QUICK = 50_000
const VALUE_BYTES = 100
const LOST_PERCENT = 1
const SYNC_INTERVAL_S = 30
const TRANSFERRED_MAX = 1.2
const CLEAN_CPU_MS = 5
const CLEAN_BYTES = 1024
const CLEAN_CYCLES = 100
const CYCLE_MS = 250
const FLAGS = ['--enable-debug-command', 'local', '--repair-interval', '0']
const DEADLINE_MS = 120_000
const POLL_INTERVAL_MS = 10

type Counters = Readonly<Record<'cycles' | 'clean' | 'sent' | 'listed' | 'bytes', number>>

async function countersOf(client: RespSocket): Promise<Counters> {
  const stats = parseStats(await client.call('MESH', 'INFO'))
  const read = (name: string): number => Number(stats.get(`mesh_${name}`))
  return {
    cycles: read('repair_cycles'),
    clean: read('repair_cycles_clean'),
    sent: read('rebalance_keys_out'),
    listed: read('sync_keys_compared'),
    bytes: read('rebalance_bytes_out'),
  }
}

/** Runs one repair cycle and returns the counters once it completes. */
async function runCycle(client: RespSocket): Promise<Counters> {
  const { cycles } = await countersOf(client)
  await client.call('MESH', 'REPAIR')
  const deadline = Date.now() + DEADLINE_MS
  for (;;) {
    const now = await countersOf(client)
    if (now.cycles > cycles) return now
    if (Date.now() > deadline) throw new Error('a comparison never ends')
    await pause(POLL_INTERVAL_MS)
  }
}

/** Runs repair cycles until a cycle finds no difference. */
async function untilClean(client: RespSocket): Promise<Counters> {
  for (let before = await countersOf(client); ;) {
    const now = await runCycle(client)
    if (now.clean > before.clean) return now
    before = now
  }
}

async function digestOf(member: MeshMember): Promise<string> {
  const client = await member.connect()
  const digest = show(await client.call('DEBUG', 'DIGEST'))
  client.destroy()
  return digest
}

async function cpuMs(mesh: MeshProcesses): Promise<number> {
  let seconds = 0
  for (const member of mesh.members) {
    const client = await member.connect()
    const info = String((await client.call('INFO', 'cpu')).value)
    for (const name of ['used_cpu_user', 'used_cpu_sys'])
      seconds += Number(new RegExp(`${name}:(.*)`).exec(info)![1])
    client.destroy()
  }
  return seconds * 1000
}

/** All bytes that the nodes have written to sockets, including their replies to clients. */
function writtenBytes({ members }: MeshProcesses): number {
  const files = members.map(({ server }) => readFileSync(`/proc/${server.pid}/io`, 'latin1'))
  return files.reduce((sum, text) => sum + Number(/^wchar: (\d+)/m.exec(text)![1]), 0)
}

/** Calls `run` with two in-sync nodes and a client connected to the primary. */
async function withEqualOwners(
  { isQuick, log }: Task,
  run: (mesh: MeshProcesses, client: RespSocket, keys: number) => Promise<KpiResult>,
): Promise<KpiResult> {
  const keys = isQuick ? KEYS_QUICK : KEYS
  const results: KpiResult[] = []
  await withMesh(2, FLAGS, async (mesh) => {
    const [primary] = await mesh.primaryAndReplicas()
    await loadKeys(primary.port, keys, VALUE_BYTES)
    const client = await primary.connect()
    await untilClean(client)
    log(`${String((await client.call('DBSIZE')).value)} keys at both`)
    results.push(await run(mesh, client, keys))
    client.destroy()
  })
  return results[0]!
}

function diverged(task: Task): Promise<KpiResult> {
  return withEqualOwners(task, async (mesh, client, keys) => {
    const before = await countersOf(client)
    const [, replica] = await mesh.primaryAndReplicas()
    const loser = await replica.connect()
    const lost = Number((await loser.call('DEBUG', 'LOSE', String(LOST_PERCENT))).value)
    loser.destroy()
    const startMs = performance.now()
    const after = await untilClean(client)
    const seconds = (performance.now() - startMs) / 1000
    const areEqual = (await digestOf(mesh.at(0))) === (await digestOf(mesh.at(1)))
    const sent = after.sent - before.sent
    const ratio = sent / lost
    return {
      values: {
        'time, s': seconds,
        'transferred / diverged': ratio,
        diverged: lost,
        'versions listed': after.listed - before.listed,
        bytes: after.bytes - before.bytes,
      },
      holds: areEqual && ratio <= TRANSFERRED_MAX && seconds < SYNC_INTERVAL_S,
      note: `${keys.toLocaleString('en-US')} keys of ${VALUE_BYTES} bytes, two owners`,
    }
  })
}

function clean(task: Task): Promise<KpiResult> {
  return withEqualOwners(task, async (mesh, client, keys) => {
    const before = await countersOf(client)
    // MESH INFO costs more than a cycle, so do not poll during the measurement. The baseline is an equal period without
    // cycles.
    const meanCostOf = async (...args: string[]): Promise<{ ms: number; bytes: number }> => {
      const [startMs, startBytes] = [await cpuMs(mesh), writtenBytes(mesh)]
      for (let cycle = 0; cycle < CLEAN_CYCLES; cycle++) {
        await client.call(...args)
        await pause(CYCLE_MS)
      }
      const bytes = (writtenBytes(mesh) - startBytes) / CLEAN_CYCLES
      return { ms: ((await cpuMs(mesh)) - startMs) / CLEAN_CYCLES, bytes }
    }
    const [busy, idle] = [await meanCostOf('MESH', 'REPAIR'), await meanCostOf('PING')]
    const [cycleMs, bytes] = [busy.ms - idle.ms, Math.max(0, busy.bytes - idle.bytes)]
    const after = await countersOf(client)
    const areClean = after.clean - before.clean === CLEAN_CYCLES
    return {
      values: { 'CPU time of both owners, ms': Math.max(0, cycleMs), 'bytes on the wire': bytes },
      holds: areClean && bytes < CLEAN_BYTES,
      isFastEnough: cycleMs < CLEAN_CPU_MS,
      note: `${keys.toLocaleString('en-US')} keys, mean of ${CLEAN_CYCLES} cycles`,
    }
  })
}

export const rows: readonly Kpi[] = [
  {
    name: 'repair-diverged',
    question: 'Repair time with 1 % of 1 M keys diverged; keys transferred per diverged key',
    target: '< 30 s (the sync interval); <= 1.2',
    placements: ['single-primary'],
    measure: diverged,
  },
  {
    name: 'repair-clean',
    question: 'Cost of an anti-entropy cycle between two identical replicas with 1 M keys',
    target: '< 5 ms CPU, < 1 KiB on the wire',
    placements: ['single-primary'],
    measure: clean,
  },
]
