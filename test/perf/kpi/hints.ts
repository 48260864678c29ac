/**
 * Hinted handoff KPI: a primary is unavailable while the other owners accept writes at a steady rate. Measures how long
 * it takes to catch up after it returns.
 *
 * Every write uses a new key, so no hints are merged. The node is frozen rather than killed, so it keeps its data.
 * `evict-timeout` is raised, since the mesh would otherwise remove the node within seconds and drop its hints. The
 * clock stops when no hints remain, all slots are recovered, and every thousandth key has been checked in the node's
 * local copy.
 */
import { type MeshMember, MeshProcesses, PLACEMENT_FLAGS, PLACEMENTS } from '../../support/mesh-processes.ts'
import { type Reply, show } from '../../support/reply.ts'
import type { Kpi, KpiResult, Task } from './row.ts'

const [OUTAGE_MS, OUTAGE_MS_QUICK] = [300_000, 15_000]
const RATE = 2000
const BATCH_INTERVAL_MS = 20
const VALUE = 'x'.repeat(100)
const DRAIN_MS_MAX = 30_000
const GIVE_UP_MS = 180_000
const POLL_INTERVAL_MS = 100
const CHECKED_EVERY = 1000

function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms))
}

/** Writes new keys at RATE for `forMs`, and retries failed writes. Returns the number of keys, all acknowledged. */
async function write(member: MeshMember, forMs: number): Promise<number> {
  let client = await member.connect()
  const startMs = performance.now()
  let written = 0
  for (let elapsedMs = 0; elapsedMs < forMs; elapsedMs = performance.now() - startMs) {
    const wanted = Math.floor((elapsedMs / 1000) * RATE) - written
    let left = Array.from({ length: wanted }, (_, i) => written + i)
    while (left.length > 0) {
      // In single-primary mode, the connection is closed when a write's outcome is unknown.
      if (client.isClosed) client = await member.connect()
      for (const key of left) client.command('SET', `missed:${key}`, VALUE)
      const replies = await client.take(left.length)
      left = left.filter((_, i) => replies[i]?.value !== 'OK')
    }
    written += wanted
    await pause(BATCH_INTERVAL_MS)
  }
  client.destroy()
  return written
}

/** The log entries and hints that the node keeps for absent replicas. */
async function hintsAt(member: MeshMember): Promise<number> {
  const client = await member.connect()
  const { value } = await client.call('MESH', 'HINTS')
  client.destroy()
  let count = 0
  for (const row of value as readonly Reply[]) {
    const flat = (row.value as readonly Reply[]).map((one) => String(one.value))
    count += Number(flat[flat.indexOf('count') + 1])
  }
  return count
}

/** How many of the sampled keys are missing in the local copy of this node. */
async function countMissing(member: MeshMember, written: number): Promise<number> {
  const client = await member.connect()
  await client.call('READONLY')
  let count = 0
  for (let key = CHECKED_EVERY - 1; key < written; key += CHECKED_EVERY) {
    if (show(await client.call('GET', `missed:${key}`)) === '(nil)') count++
  }
  client.destroy()
  return count
}

async function measure({ isQuick, placement, log }: Task): Promise<KpiResult> {
  const mesh = await MeshProcesses.start(3, [
    ...PLACEMENT_FLAGS[placement],
    '--evict-timeout',
    `${2 * OUTAGE_MS}`,
  ])
  try {
    const [victim, first, third] = await mesh.primaryAndReplicas()
    victim.freeze()
    const written = await write(first, isQuick ? OUTAGE_MS_QUICK : OUTAGE_MS)
    const hinted = (await hintsAt(first)) + (await hintsAt(third))
    log(`${written} keys written while it was away, ${hinted} log entries and hints kept`)
    victim.thaw()
    const backMs = performance.now()
    const sinceMs = (): number => performance.now() - backMs
    let left = Number.POSITIVE_INFINITY
    while (left > 0 && sinceMs() < GIVE_UP_MS) {
      await pause(POLL_INTERVAL_MS)
      left = (await hintsAt(first)) + (await hintsAt(third))
    }
    const drainedMs = sinceMs()
    await mesh.formed(3, GIVE_UP_MS)
    const missing = await countMissing(victim, written)
    const recoveredMs = sinceMs()
    log(
      `hints gone after ${drainedMs.toFixed(0)} ms, all whole after ${recoveredMs.toFixed(0)} ms, ${missing} keys lacking`,
    )
    return {
      values: {
        'caught up, s': recoveredMs / 1000,
        'hints gone, s': drainedMs / 1000,
        written,
        hinted,
        lacking: missing,
      },
      holds: hinted > 0 && missing === 0 && left === 0 && recoveredMs < DRAIN_MS_MAX,
    }
  } finally {
    await mesh.kill()
  }
}

export const rows: readonly Kpi[] = [
  {
    name: 'hint-drain',
    question:
      'Catch-up time after a five-minute outage at 2,000 writes/s, with `evict-timeout` at ten minutes',
    target: '< 30 s',
    placements: PLACEMENTS,
    measure,
  },
]
