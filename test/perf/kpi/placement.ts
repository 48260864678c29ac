/**
 * Measures the impact on clients of a large cache when a default mesh grows and shrinks, changes its single primary, or
 * runs out of memory. A "wait" is the time between two consecutive successes of one client.
 */
import { LEASE_MS } from '../../../src/runtime/scheduling/timings.ts'
import { eventually } from '../../support/eventually.ts'
import { type MeshMember, MeshProcesses, until } from '../../support/mesh-processes.ts'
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
import type { Kpi, KpiResult, Task } from './row.ts'

const CLIENTS_PER_NODE = 2
const WARM_UP_MS = 1000
const MOVE_MS = 300_000
const POLL_INTERVAL_MS = 500
const [FAILOVER_MS, LAGGING_MS, GROWTH_MS, HOLDER_MS] = [300, 1500, 1000, 110]
const FROZEN_MS = 1000

class Cache {
  failed = 0
  wrongNils = 0
  readonly mesh: MeshProcesses
  readonly task: Task
  #seed: number

  constructor(mesh: MeshProcesses, task: Task) {
    this.mesh = mesh
    this.task = task
    this.#seed = task.seed
  }

  /** Returns the longest wait, in ms, of clients connected to these nodes while `change` runs. */
  async waitDuring(entries: readonly MeshMember[], change: () => Promise<unknown>): Promise<number> {
    const clients = entries
      .flatMap((entry) => Array.from({ length: CLIENTS_PER_NODE }, () => entry))
      .map((entry) => new CacheClient(entry, new Prng(this.#seed++), keyCountOf(this.task.isQuick)))
    for (const client of clients) client.start()
    await pause(WARM_UP_MS)
    for (const client of clients) client.latenciesMs = []
    await change()
    await Promise.all(clients.map((client) => client.stop()))
    for (const { errors, wrongNils } of clients) {
      for (const error of new Set(errors)) this.task.log(error)
      this.failed += errors.length
      this.wrongNils += wrongNils
    }
    return clients.flatMap(({ latenciesMs }) => latenciesMs).reduce((most, one) => Math.max(most, one))
  }

  /** Waits until all running nodes are members and have received their keys. */
  async settled(): Promise<void> {
    const { mesh } = this
    const isDone = async (): Promise<boolean> => {
      await pause(POLL_INTERVAL_MS)
      const views = await Promise.all(mesh.running.map((member) => meshStats(member, 'INFO')))
      return views.every(
        (view) =>
          view.get('mesh_nodes') === String(views.length) &&
          view.get('mesh_ready') === '1' &&
          view.get('mesh_slots_importing') === '0' &&
          view.get('mesh_slots_migrating') === '0',
      )
    }
    await eventually('all nodes have their keys', isDone, MOVE_MS)
    await mesh.formed(mesh.running.length)
  }
}

async function withCache<T>(
  task: Task,
  size: number,
  flags: readonly string[],
  run: (cache: Cache) => Promise<T>,
): Promise<T> {
  const mesh = await MeshProcesses.start(size, flags)
  try {
    await loadKeys(mesh.at(0).port, keyCountOf(task.isQuick), VALUE_BYTES)
    return await run(new Cache(mesh, task))
  } finally {
    await mesh.kill()
  }
}

async function leave({ server }: MeshMember): Promise<void> {
  server.signal('SIGTERM')
  await server.waitForExit()
}

async function switchPlacement(member: MeshMember, phase: 'sharded' | 'single-primary'): Promise<void> {
  await until(member, ['MESH', 'PLACEMENT', phase], ({ value }) => value === 'OK')
  const isReached = async (): Promise<boolean> => {
    await pause(POLL_INTERVAL_MS)
    return (await meshStats(member, 'PLACEMENT')).get('phase') === phase
  }
  await eventually(`the placement is ${phase}`, isReached, MOVE_MS)
}

async function growth(cache: Cache): Promise<KpiResult> {
  const { mesh } = cache
  const first = [...mesh.members]
  const growMs = await cache.waitDuring(first, async () => {
    await Promise.all([mesh.add(), mesh.add()])
    await cache.settled()
    await switchPlacement(mesh.at(4), 'sharded')
    await cache.settled()
    await untilBalanced(mesh, cache.task)
  })
  const imbalance = await imbalanceOf(mesh)
  const shrinkMs = await cache.waitDuring(first, async () => {
    for (const member of mesh.members.slice(first.length)) await leave(member)
    await cache.settled()
    await switchPlacement(mesh.at(0), 'single-primary')
    await cache.settled()
  })
  const { failed, wrongNils } = cache
  return {
    values: {
      failed,
      'wrong nils': wrongNils,
      'wait while it grows, ms': growMs,
      'while it shrinks, ms': shrinkMs,
      'imbalance, %': imbalance,
    },
    holds: failed + wrongNils === 0 && imbalance <= IMBALANCE_PERCENT_MAX,
    isFastEnough: Math.max(growMs, shrinkMs) < GROWTH_MS,
  }
}

async function failovers(cache: Cache): Promise<KpiResult> {
  const { mesh, task } = cache
  const rejoin = async (member: MeshMember): Promise<void> => {
    await mesh.restart(member)
    await cache.settled()
  }
  let rollingMs = 0
  for (const member of await mesh.byRank()) {
    const others = mesh.members.filter((other) => other !== member)
    const waitMs = await cache.waitDuring(others, () => leave(member).then(() => rejoin(member)))
    task.log(`the restart of ${member.name}: ${waitMs.toFixed(0)} ms`)
    rollingMs = Math.max(rollingMs, waitMs)
  }
  const { failed } = cache
  const [primary, ...replicas] = await mesh.byRank()
  const killMs = await cache.waitDuring(replicas, () => primary!.kill().then(() => pause(WARM_UP_MS)))
  await rejoin(primary!)
  const laggingMs = await waitForLagging(cache)
  const { wrongNils } = cache
  return {
    values: {
      'kill -9, ms': killMs,
      'rolling restart, ms': rollingMs,
      'lagging successor, ms': laggingMs,
      failed,
      'wrong nils': wrongNils,
    },
    holds: failed + wrongNils === 0,
    isFastEnough: Math.max(killMs, rollingMs) < FAILOVER_MS && laggingMs < LAGGING_MS,
  }
}

/** Freezes the successor while a tenth of the keys are overwritten, then kills the primary. */
async function waitForLagging(cache: Cache): Promise<number> {
  const [primary, successor, third] = (await cache.mesh.byRank()) as [MeshMember, MeshMember, MeshMember]
  const pulled = async (): Promise<number> =>
    Number((await meshStats(successor, 'INFO')).get('mesh_rebalance_keys_in'))
  const before = await pulled()
  const waitMs = await cache.waitDuring([third], async () => {
    successor.freeze()
    await loadKeys(primary.port, keyCountOf(cache.task.isQuick) / 10, VALUE_BYTES)
    await primary.kill()
    successor.thaw()
    await pause(WARM_UP_MS)
  })
  cache.task.log(`the successor has fetched ${(await pulled()) - before} keys`)
  return waitMs
}

async function secondNode(cache: Cache): Promise<KpiResult> {
  const { mesh } = cache
  const waitMs = await cache.waitDuring([mesh.at(0)], () => mesh.add().then(() => cache.settled()))
  const { failed, wrongNils } = cache
  return {
    values: { 'wait, ms': waitMs, failed, 'wrong nils': wrongNils },
    holds: failed + wrongNils === 0,
    isFastEnough: waitMs < FAILOVER_MS,
  }
}

/** The primary evicts while clients on all nodes rewrite evicted keys and another client adds new keys. */
async function full(cache: Cache): Promise<KpiResult> {
  const { mesh, task } = cache
  const electionCount = async (): Promise<number> =>
    (await statPerNode(mesh, 'mesh_elections_won')).reduce((sum, count) => sum + count)
  const keyCount = keyCountOf(task.isQuick)
  const before = await electionCount()
  const waitMs = await cache.waitDuring(mesh.members, () =>
    loadKeys(mesh.at(1).port, keyCount, VALUE_BYTES, 'new:'),
  )
  const elections = (await electionCount()) - before
  const { failed, wrongNils: misses } = cache
  return {
    values: { failed, elections, misses, 'wait, ms': waitMs },
    holds: failed + elections === 0 && misses > 0,
  }
}

/**
 * Clients read from both replicas while one writes to the primary. The replicas are frozen in turn, too briefly to be
 * declared dead.
 */
async function frozenLeaseHolder(task: Task): Promise<KpiResult> {
  const mesh = await MeshProcesses.start(3)
  const [primary, ...replicas] = (await mesh.byRank()) as [MeshMember, ...MeshMember[]]
  const writer = await primary.connect()
  const readers = await Promise.all(replicas.map((replica) => replica.connect()))
  const reading = readers.map(async (reader) => {
    while (!reader.isClosed) await reader.call('GET', 'read')
  })
  const hasLeases = async (): Promise<boolean> =>
    (await meshStats(primary, 'INFO')).get('mesh_leases_granted') === '2'
  const [longestMs, delayed]: [number[], number[]] = [[], []]
  try {
    await pause(WARM_UP_MS)
    for (let round = 0; round < (task.isQuick ? 2 : 5); round++) {
      await eventually('both replicas hold a lease', hasLeases, MOVE_MS)
      const waitsMs: number[] = []
      replicas[round % 2]!.freeze()
      for (const endMs = performance.now() + FROZEN_MS; performance.now() < endMs; await pause(10)) {
        const startMs = performance.now()
        await writer.call('INCR', 'written')
        waitsMs.push(performance.now() - startMs)
      }
      replicas[round % 2]!.thaw()
      longestMs.push(Math.max(...waitsMs))
      delayed.push(waitsMs.filter((waitMs) => waitMs > LEASE_MS / 3).length)
    }
  } finally {
    await mesh.kill()
    await Promise.all(reading)
  }
  const [waitMs, count] = [Math.max(...longestMs), Math.max(...delayed)]
  return {
    values: { 'wait, ms': waitMs, 'writes that waited': count },
    holds: count === 1,
    isFastEnough: waitMs <= HOLDER_MS,
  }
}

export const rows: readonly Kpi[] = [
  {
    name: 'growth',
    question: 'A cache of 1 M keys under load grows from 3 nodes to 5 and back, and is sharded meanwhile',
    target: '0 failed, 0 wrong nils, wait < 1 s, balance <= 2 %',
    placements: ['single-primary'],
    measure: (task) => withCache(task, 3, [], growth),
  },
  {
    name: 'failovers',
    question:
      'Maximum latency with 1 M keys under load when the primary dies, in a rolling restart, and for a successor that has missed a tenth of the keys',
    target: '< 300 ms, < 300 ms, < 1.5 s',
    placements: ['single-primary'],
    measure: (task) => withCache(task, 3, [], failovers),
  },
  {
    name: 'second-node',
    question: 'Maximum latency when a second node joins a loaded node with 1 M keys',
    target: '< 300 ms, 0 failed',
    placements: ['single-primary'],
    measure: (task) => withCache(task, 1, [], secondNode),
  },
  {
    name: 'frozen-holder',
    question: 'Maximum write latency when a replica with a lease freezes, and how many writes wait',
    target: '<= 110 ms, once',
    placements: ['single-primary'],
    measure: frozenLeaseHolder,
  },
  {
    name: 'full-mesh',
    question: 'Errors and elections at maxmemory while 1 M new keys evict the old ones',
    target: '0 failed, 0 elections',
    placements: ['single-primary'],
    measure: (task) => {
      const maxmemory = String(keyCountOf(task.isQuick) * 160)
      return withCache(task, 3, ['--maxmemory', maxmemory, '--maxmemory-policy', 'allkeys-lru'], full)
    },
  },
]
