/*
 * Soak test that runs BullMQ 5 and 6 on three nodes while each node in turn is killed and restarted empty.
 *
 *   npm run soak:bullmq -- [--minutes 10] [--placement sharded] [--rate 60] [--logs]
 *
 * The rate is in jobs per second. `--logs` prints the node logs. Exits with 1 if a job shows one of the anomalies in
 * job-ledger.ts, or if too few jobs were acknowledged.
 *
 * `--primary-kills N` kills the primary N times instead, however long that takes.
 *
 * `--blackouts N` enables persistence and kills all three nodes simultaneously N times. Clients also increment
 * counters.
 *
 * `--beside-cache` protects the queues' keys, and adds a cache that evicts constantly. The primary is killed once a minute, and
 * one replica restarts with less memory. beside-cache.ts has the additional checks.
 */

import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { Redis } from 'ioredis'
import { eventually } from '../../support/eventually.ts'
import { type MeshMember, MeshProcesses } from '../../support/mesh-processes.ts'
import { addressOf, range } from '../../system/libraries/flow.ts'
import { BESIDE_CACHE_FLAGS, BesideCache, SMALLER_MEMORY } from './beside-cache.ts'
import { ANOMALIES } from './job-ledger.ts'
import { LoadedFlows, LoadedQueue } from './loaded-queue.ts'

const QUEUE_COUNT = 6
const PACE_MS = 10
const KILL_INTERVAL_MS = 5000
/** Downtimes that bring a node back before its failure is detected, during failover, or long afterward. */
const DOWN_MS = [3000, 0, 8000, 700]
const REJOIN_MS = 120_000
/** BullMQ needs up to 90 s to find a stalled job. */
const DRAIN_MS = 150_000
const ACKNOWLEDGED_SHARE_MIN = 0.95
/** Per queue. The mesh is only briefly available between blackouts, so without a cap slow workers would never catch up. */
const BACKLOG_MAX = 200
/** Minimum progress between blackouts. Without newly acknowledged writes, a blackout has nothing to lose. */
const PROGRESS_MIN = 5

const { values: flags } = parseArgs({
  options: {
    minutes: { type: 'string', default: '10' },
    placement: { type: 'string', default: 'single-primary' },
    rate: { type: 'string', default: '60' },
    'primary-kills': { type: 'string', default: '0' },
    blackouts: { type: 'string', default: '0' },
    'beside-cache': { type: 'boolean', default: false },
    logs: { type: 'boolean', default: false },
  },
})
assert.ok(Number(flags.minutes) > 0 && Number(flags.rate) > 0, '--minutes and --rate take positive numbers')
process.env.HYPERCACHE_NODE ??= 'dist'

const hasDisks = Number(flags.blackouts) > 0
/** Each blackout may stall a job once more, and by default BullMQ fails a job at its second stall without running it. */
const stalls = hasDisks ? { maxStalledCount: Number(flags.blackouts) } : {}
const errorCounts = new Map<string, number>()

function countError({ message }: Error): void {
  const kind = message.replace(/\d+/g, 'N')
  errorCounts.set(kind, (errorCounts.get(kind) ?? 0) + 1)
}

function log(line: string): void {
  console.error(`${new Date().toISOString().slice(11, 23)} ${line}`)
}

function checkNode({ name, isRunning, server }: MeshMember): void {
  if (flags.logs) log(`the log of ${name}:\n${server.output}`)
  assert.ok(isRunning, `${name} has ended by itself`)
}

async function killAndRestart(
  mesh: MeshProcesses,
  victim: MeshMember,
  downMs: number,
  changedFlags: Readonly<Record<string, string>> = {},
): Promise<void> {
  checkNode(victim)
  await victim.kill()
  log(`${victim.name} is killed, and restarts in ${downMs} ms`)
  await sleep(downMs)
  await mesh.restart(victim, changedFlags)
  await mesh.formed(mesh.members.length, REJOIN_MS)
}

/** Returns the number of kills. */
async function killInTurn(mesh: MeshProcesses, endMs: number): Promise<number> {
  for (let kills = 0; ; kills++) {
    await sleep(KILL_INTERVAL_MS)
    const primaryKills = Number(flags['primary-kills'])
    if (primaryKills > 0 ? kills === primaryKills : performance.now() >= endMs) return kills
    const victim = primaryKills > 0 ? (await mesh.byRank())[0]! : mesh.at(kills % mesh.members.length)
    await killAndRestart(mesh, victim, DOWN_MS[kills % DOWN_MS.length]!)
  }
}

/** Kills the primary in the middle of each minute. After a third of them, a replica gets less memory for good. */
async function killEachMinute(mesh: MeshProcesses): Promise<number> {
  const minutes = Math.ceil(Number(flags.minutes))
  const beganMs = performance.now()
  const untilMinute = (minute: number) => sleep(Math.max(0, beganMs + minute * 60_000 - performance.now()))
  let smallerNode: MeshMember | undefined
  for (let minute = 0; minute < minutes; minute++) {
    if (minute === Math.floor(minutes / 3)) {
      smallerNode = (await mesh.primaryAndReplicas())[1]
      log(`${smallerNode.name}, a replica, gets less memory`)
      await killAndRestart(mesh, smallerNode, 0, SMALLER_MEMORY)
    }
    await untilMinute(minute + 0.5)
    const [primary] = await mesh.primaryAndReplicas()
    const downMs = DOWN_MS[minute % DOWN_MS.length]!
    await killAndRestart(mesh, primary, downMs, primary === smallerNode ? SMALLER_MEMORY : {})
    await untilMinute(minute + 1)
  }
  return minutes
}

/** Kills all nodes repeatedly under load, each time waiting until every `progress` counter has advanced. */
async function killAll(mesh: MeshProcesses, progress: () => number[]): Promise<number> {
  const { members } = mesh
  for (let kills = 1; kills <= Number(flags.blackouts); kills++) {
    const before = progress()
    await eventually(
      () => `jobs and increments are confirmed: the counts went from ${before} to ${progress()}`,
      () => progress().every((count, i) => count >= before[i]! + PROGRESS_MIN),
      REJOIN_MS,
    )
    await sleep(Math.random() * 300)
    members.forEach(checkNode)
    await Promise.all(members.map((member) => member.kill()))
    log(`all nodes are killed for the ${kills}. time`)
    await Promise.all(members.map((member) => member.start(members.map(({ bus }) => bus))))
    await mesh.formed(members.length, REJOIN_MS)
  }
  return Number(flags.blackouts)
}

/** A client that increments its key in a tight loop. A reply no greater than the previous one reveals a lost increment. */
class Counter {
  acknowledgedCount = 0
  lostCount = 0
  #last = 0

  constructor(member: MeshMember) {
    const client = new Redis({ ...addressOf(member), retryStrategy: () => 100, maxRetriesPerRequest: null })
    void this.#run(client.on('error', countError), `counter:${member.name}`)
  }

  async #run(client: Redis, key: string): Promise<void> {
    for (;;) {
      const value = await client.incr(key).catch(countError)
      if (value === undefined) await sleep(50)
      else {
        this.acknowledgedCount++
        this.lostCount += Math.max(0, this.#last + 1 - value)
        this.#last = value
      }
    }
  }
}

function produce(queues: readonly (LoadedQueue | LoadedFlows)[]): NodeJS.Timeout {
  const beganMs = performance.now()
  let count = 0
  return setInterval(() => {
    const due = ((performance.now() - beganMs) / 1000) * Number(flags.rate)
    while (count < due) {
      const queue = queues[count++ % queues.length]!
      if (!hasDisks || queue.backlog < BACKLOG_MAX) queue.add()
    }
  }, PACE_MS)
}

/** Prints the stats and returns whether the run passed. */
async function report(
  queues: readonly LoadedQueue[],
  flows: LoadedFlows | undefined,
  client: Redis,
  kills: number,
  counters: readonly Counter[],
): Promise<boolean> {
  const sum = (count: (queue: LoadedQueue) => number) =>
    queues.reduce((total, item) => total + count(item), 0)
  const stats: Record<string, number> = {
    kills,
    added: sum((queue) => queue.addedCount),
    confirmed: sum(({ ledger }) => ledger.acknowledged.size),
    done: sum(({ ledger }) => ledger.doneCounts.size),
    'done more than once': sum(
      ({ ledger }) => [...ledger.doneCounts.values()].filter((count) => count > 1).length,
    ),
    'repeated under one ID': sum((queue) => queue.repeatedCount),
    'done but marked failed': 0,
    stalled: sum((queue) => queue.stalledCount),
    'started late': sum(({ ledger }) => ledger.lateStartCount),
    flows: flows?.acknowledged.size ?? 0,
    'unfinished flows': flows?.unfinished.length ?? 0,
    increments: counters.reduce((total, item) => total + item.acknowledgedCount, 0),
    'lost increments': counters.reduce((total, item) => total + item.lostCount, 0),
  }
  for (const queue of queues) {
    const stored = await queue.stored(client)
    stats['done but marked failed']! += stored.filter((job) => queue.ledger.isDoneButFailed(job)).length
    const found = queue.ledger.audit(stored)
    for (const anomaly of ANOMALIES) {
      stats[anomaly] = (stats[anomaly] ?? 0) + found[anomaly].length
      if (found[anomaly].length > 0)
        log(`${queue.name}, ${anomaly}: ${found[anomaly].slice(0, 20).join(', ')}`)
    }
  }
  for (const [kind, count] of errorCounts) log(`clients saw ${count} times: ${kind}`)
  const isAvailable = hasDisks || stats.confirmed! >= ACKNOWLEDGED_SHARE_MIN * stats.added!
  // BullMQ's "Missing lock" proves nothing: a completion that is resent after a reconnect gets it too.
  const hasLostLocks = flags['beside-cache'] && stats['repeated under one ID']! > 0
  const hasPassed =
    isAvailable &&
    !hasLostLocks &&
    [...ANOMALIES, 'unfinished flows', 'lost increments'].every((anomaly) => stats[anomaly] === 0)
  const shown = Object.entries(stats).map(([name, count]) => `${count} ${name}`)
  console.log(
    `BullMQ, ${hasDisks ? 'with disks' : `${flags.minutes} min`}, ${flags.placement}: ${shown.join(', ')}: ${hasPassed ? 'passed' : 'FAILED'}`,
  )
  return hasPassed
}

/** Returns the number of kills. */
function injectFaults(mesh: MeshProcesses, progress: () => number[]): Promise<number> {
  if (hasDisks) return killAll(mesh, progress)
  if (flags['beside-cache']) return killEachMinute(mesh)
  return killInTurn(mesh, performance.now() + Number(flags.minutes) * 60_000)
}

async function soak(mesh: MeshProcesses): Promise<void> {
  // In sharded mode, flows across queues are refused and only the default prefix is a key group.
  const isSharded = flags.placement === 'sharded'
  const nodesFrom = (first: number) => range(3).map((step) => addressOf(mesh.at((first + step) % 3)))
  const cache = flags['beside-cache'] ? await BesideCache.start(nodesFrom(0), countError) : undefined
  const queues = range(QUEUE_COUNT).map((i) => {
    const prefix = isSharded || i < 2 ? 'bull' : 'shop'
    return new LoadedQueue(
      i % 2 === 0 ? 'bullmq' : 'bullmq5',
      prefix,
      `queue-${i}`,
      nodesFrom(i),
      countError,
      stalls,
    )
  })
  const flows = isSharded ? undefined : new LoadedFlows('shop', nodesFrom(0), countError, stalls)
  const producing = produce(flows === undefined ? queues : [...queues, flows])
  const counters = hasDisks ? mesh.members.map((member) => new Counter(member)) : []
  const progress = (): number[] => [
    queues.reduce((sum, { ledger }) => sum + ledger.acknowledged.size, 0),
    queues.reduce((sum, { ledger }) => sum + ledger.completed.size, 0),
    ...counters.map(({ acknowledgedCount }) => acknowledgedCount),
  ]
  const kills = await injectFaults(mesh, progress)
  clearInterval(producing)
  log('no more jobs are added; the workers finish the rest')
  const deadline = performance.now() + DRAIN_MS
  for (const queue of queues) {
    while (!(await queue.isDrained()) && performance.now() < deadline) await sleep(500)
  }
  while (flows?.unfinished.length && performance.now() < deadline) await sleep(500)
  mesh.members.forEach(checkNode)
  const client = new Redis(addressOf(mesh.at(0))).on('error', countError)
  const verdicts = [await report(queues, flows, client, kills, counters)]
  if (cache !== undefined) verdicts.push(await cache.report(client, errorCounts))
  process.exitCode = verdicts.includes(false) ? 1 : 0
}

const directory = mkdtempSync(join(tmpdir(), 'hypercache-soak-'))
// Snapshots are frequent, so that some of the kills hit one.
const diskFlags = range(3).map((i) => [
  '--appendonly',
  'yes',
  '--dir',
  join(directory, `${i}`),
  '--auto-aof-rewrite-min-size',
  '1mb',
  '--auto-aof-rewrite-percentage',
  '10',
])
const meshFlags = ['--placement', flags.placement, ...(flags['beside-cache'] ? BESIDE_CACHE_FLAGS : [])]
const mesh = await MeshProcesses.start(3, meshFlags, hasDisks ? diskFlags : [])
try {
  await soak(mesh)
} finally {
  await mesh.kill()
  rmSync(directory, { recursive: true, force: true })
}
// Otherwise the clients would keep reconnecting forever.
process.exit()
