/*
 * Runs a full cache with the settings of compose.yaml, and kills any node that exceeds its 512 MB.
 */
import assert from 'node:assert/strict'
import test, { type TestContext } from 'node:test'
import { HTTP_OFFSET } from '../../../src/config/ports.ts'
import { MALLOC_ENVIRONMENT } from '../../../src/runtime/tuning/malloc.ts'
import { loadKeys } from '../../perf/bench/load.ts'
import { eventually } from '../../support/eventually.ts'
import { MemoryWatcher } from '../../support/memory-watcher.ts'
import { type MeshMember, MeshProcesses, until } from '../../support/mesh-processes.ts'
import { MB } from '../../support/small-mesh.ts'
import { hypercache } from '../management/operator.ts'
import { requestBurst, restBurst, setBurst } from '../process/bursts.ts'

const OPTIONS = { timeout: 400_000 }
const DEADLINE_MS = 180_000
const BLOCK_KEYS = 5000
/** Long names fill the tombstones and the hints with fewer requests. */
const KEY_BYTES = 600

async function infoField(member: MeshMember, name: string): Promise<number> {
  const client = await member.connect()
  const { value } = await client.call('INFO')
  client.destroy()
  return Number(new RegExp(`^${name}[:=](\\d+)`, 'm').exec(String(value))?.[1])
}

async function startFullCache(t: TestContext) {
  const flags = ['--maxmemory', '128mb', '--maxmemory-policy', 'allkeys-lru']
  const mesh = await MeshProcesses.start(3, flags, [], MALLOC_ENVIRONMENT)
  const watcher = new MemoryWatcher(mesh, 512 * MB)
  t.after(() => {
    watcher.stop()
    return mesh.kill()
  })
  const [primary, replica] = await mesh.primaryAndReplicas()
  const assertAlive = (after: string): void => {
    watcher.poll()
    t.diagnostic(`after ${after}: ${watcher.describe()}`)
    assert.deepEqual([...watcher.killed], [], `killed after ${after}`)
  }
  let blockCount = 0
  const write = async (keyCount: number): Promise<void> => {
    for (let written = 0; written < keyCount && watcher.killed.size === 0; written += BLOCK_KEYS) {
      const prefix = `${blockCount++}:`.padEnd(KEY_BYTES, 'k')
      // Writes can be refused during an election.
      await loadKeys(primary.port, BLOCK_KEYS, 100, prefix).catch(() => {})
    }
  }
  await write(250_000)
  assert.ok((await infoField(primary, 'evicted_keys')) > 0, 'the cache is full')
  return { assertAlive, mesh, primary, replica, write }
}

test(
  'a cache that has evicted for a long time keeps its keys when a replica restarts under load',
  OPTIONS,
  async (t) => {
    const { assertAlive, mesh, primary, replica, write } = await startFullCache(t)
    await write(400_000)
    assertAlive('evicting')
    const keyCount = await infoField(primary, 'db0:keys')
    await replica.kill()
    await write(200_000)
    assertAlive('the absence')
    await mesh.restart(replica)
    await write(50_000)
    await mesh.formed(3, DEADLINE_MS)
    assertAlive('the restart')
    for (const member of mesh.members) assert.ok((await infoField(member, 'db0:keys')) > 0.8 * keyCount)

    const { out } = await hypercache({ httpUrl: `http://127.0.0.1:${primary.port + HTTP_OFFSET}` }, 'doctor')
    const report = out.replace(/\s+/g, ' ')
    assert.match(report, /uses \d+ MB of its memory budget of 256 MB/)
    // Tombstones also expire by age, so only a fast machine reaches their limit.
    assert.ok(Number(/tombstones (\d+) MB/.exec(report)?.[1] ?? 0) <= 32, report)
  },
)

test('bursts of large requests and replies are served within the limit', OPTIONS, async (t) => {
  const { assertAlive, primary, replica } = await startFullCache(t)
  const bulk = `$${8 * MB}`
  const bursts = [
    ['SETs of 1 MB', () => setBurst(primary.port, 200, MB), { '+OK': 200 }],
    ['SETs of 8 MB', () => setBurst(primary.port, 60, 8 * MB), { '+OK': 60 }],
    ['SETs through a replica', () => setBurst(replica.port, 60, 8 * MB), { '+OK': 60 }],
    ['SETs over REST', () => restBurst(primary.port, 40, '/set/k', Buffer.alloc(8 * MB, 'v')), { 200: 40 }],
    ['GETs', () => requestBurst(primary.port, 100, 'GET', 'k'), { [bulk]: 100 }],
    ['GETs over REST', () => restBurst(primary.port, 40, '/get/k'), { 200: 40 }],
    ['GETs over REST through a replica', () => restBurst(replica.port, 40, '/get/k'), { 200: 40 }],
  ] as const
  for (const [name, run, expected] of bursts) {
    const outcomes = await run()
    assertAlive(name)
    assert.deepEqual(outcomes, expected, name)
  }
  assert.ok((await infoField(primary, 'mem_delayed_requests')) > 0)
  await eventually(
    'all memory is returned',
    async () => (await infoField(primary, 'mem_budget_clients')) < 1024,
  )
})

test(
  'clients that stall in a request or a reply are disconnected, and the others are served',
  OPTIONS,
  async (t) => {
    const { assertAlive, primary } = await startFullCache(t)
    await until(primary, ['SET', 'k', 'v'.repeat(15 * MB)], ({ value }) => value === 'OK')
    const bystander = await primary.connect()
    const stalled = await Promise.all(Array.from({ length: 60 }, () => primary.connect()))
    t.after(() => {
      for (const client of stalled) client.destroy()
    })
    const partial = Buffer.from(`*3\r\n$3\r\nSET\r\n$1\r\np\r\n$${15 * MB}\r\n${'v'.repeat(14 * MB)}`)
    for (const [number, client] of stalled.entries()) {
      client.pauseReading()
      if (number % 2 === 0) client.send(partial)
      else client.command('GET', 'k')
    }
    const hasEvicted = async (): Promise<boolean> => {
      assert.equal((await bystander.call('SET', 'small', 'value')).value, 'OK')
      assert.equal((await fetch(`http://127.0.0.1:${primary.port + HTTP_OFFSET}/readyz`)).status, 200)
      return (await infoField(primary, 'evicted_clients')) >= 3
    }
    await eventually('clients are evicted', hasEvicted, DEADLINE_MS)
    assert.deepEqual(await setBurst(primary.port, 3, MB), { '+OK': 3 })
    assert.ok(
      (await infoField(primary, 'mem_waiting_clients')) > 0,
      'the newcomers have overtaken stalled clients',
    )
    assertAlive('the stalled clients')
  },
)
