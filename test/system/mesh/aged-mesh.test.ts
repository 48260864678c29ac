/*
 * Tests the aged-mesh fixture at a small size.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { startAgedMesh } from '../../perf/aged/aged-cache.ts'
import { call, fieldOf } from '../../perf/aged/fill.ts'
import { LIST_KEY } from '../../perf/aged/profile.ts'
import { eventually } from '../../support/eventually.ts'

const PROFILE = {
  keys: 20_000,
  ttlShare: 1,
  evictions: 5000,
  listElements: 2500,
  listWritesPerSecond: 50,
  expirationsPerSecond: 200,
  shortTtlMs: 200,
  requestsPerSecond: 500,
}
const FREEZE_MS = 600

test('an aged mesh', async (t) => {
  // All keys of so small a cache have the same age, so allkeys-lru could evict the list.
  const aged = await startAgedMesh(PROFILE, {
    flags: ['--maxmemory-policy', 'volatile-lru'],
  })
  t.after(() => aged.stop())
  const mesh = aged.deployment
  const [primary, replica] = await mesh.primaryAndReplicas()

  await t.test('keeps expiring and evicting keys, and keeps its list', async () => {
    const { nodes, peakResidentBytes, requestCount } = await aged.measure(async () => {
      for (const name of ['expired_keys', 'evicted_keys']) {
        const read = async () => fieldOf(await call(primary.server, 'INFO', 'stats'), name)
        const before = await read()
        await eventually(`${name} rises`, async () => (await read()) > before + 20)
      }
    })
    assert.ok(requestCount > 0)
    assert.ok(nodes.some(({ evictedCount, expiredCount }) => evictedCount > 0 && expiredCount > 0))
    for (const { name, usedBytes } of nodes) assert.ok(peakResidentBytes[name]! > usedBytes && usedBytes > 0)
    assert.ok(Number(await call(primary.server, 'LLEN', LIST_KEY)) >= PROFILE.listElements)
  })

  await t.test('reports a stall as an outage, and goes on sending during it', async () => {
    const { clientPauseMs, latencyMs, outageMs } = await aged.measure(async () => {
      for (const member of mesh.members) member.freeze()
      await sleep(FREEZE_MS)
      for (const member of mesh.members) member.thaw()
    })
    assert.ok(outageMs + clientPauseMs > FREEZE_MS / 2)
    assert.ok(latencyMs.p50 + clientPauseMs > FREEZE_MS / 4)
  })

  await t.test('measures across a restart, and the restarted node gets the same maxmemory', async () => {
    const { killed, nodes } = await aged.measure(async () => {
      await replica.kill()
      await mesh.restart(replica)
      await mesh.formed(3)
    })
    assert.deepEqual([killed, nodes.length], [[], 3])
    for (const { cpuSeconds, expiredCount } of nodes) assert.ok(cpuSeconds >= 0 && expiredCount >= 0)
    const limitOf = async ({ server }: typeof primary) => fieldOf(await call(server, 'INFO'), 'maxmemory')
    await eventually('equal limits', async () => (await limitOf(replica)) === (await limitOf(primary)))
  })
})
