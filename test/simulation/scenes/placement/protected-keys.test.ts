/*
 * Tests `maxmemory-protected-keys` in a mesh: eviction, -OOM, smaller replicas, and what operators see.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { createClientFixture, type Directives } from '../../fixtures/client-fixture.ts'
import { runUntil, runUntilStable } from '../../harness/data-helpers.ts'
import { status, warningsOf } from '../../harness/operator.ts'

const MB = 2 ** 20
const VALUE = 'v'.repeat(16_000)
const CACHE = { maxmemory: '6mb', 'maxmemory-policy': 'allkeys-lru' }
const PROTECTED = { ...CACHE, 'maxmemory-protected-keys': '@bullmq' }

/** A client at a replica. */
function createFixture(directivesOf: (number: number) => Directives) {
  const fixture = createClientFixture(directivesOf)
  const client = fixture.at(fixture.replica)
  const fill = (prefix: string, count: number): void => {
    for (let i = 0; i < count; i++) assert.equal(client.call(['SET', prefix + i, VALUE]), '+OK')
  }
  const protectedCounts = () => fixture.mesh.up.map(({ node }) => node.space.protectedKeys?.count)
  return { ...fixture, client, fill, protectedCounts }
}

test('CONFIG SET protects existing keys on all nodes, also after the primary has restarted without the setting', () => {
  const { client, fill, mesh, primary, protectedCounts } = createFixture(() => CACHE)
  fill('bull:mail:', 100)
  assert.equal(client.call(['CONFIG', 'SET', 'maxmemory-protected-keys', '@bullmq']), '+OK')
  fill('page:', 400)
  mesh.crash(primary, false)
  mesh.start(primary)
  runUntilStable(mesh)
  fill('other:', 400)
  assert.deepEqual(protectedCounts(), [100, 100, 100])
  assert.equal(client.call('EXISTS page:0'), ':0')
})

test('protected keys expire', () => {
  const { client, mesh, protectedCounts } = createFixture(() => PROTECTED)
  client.call('SET bull:mail:1:lock token PX 100')
  mesh.world.runFor(3000)
  assert.deepEqual(protectedCounts(), [0, 0, 0])
})

test('once only protected keys are left, writes get -OOM with that reason until some are deleted', () => {
  const { client, fill, mesh, primary } = createFixture(() => PROTECTED)
  fill('page:', 100)
  let [jobCount, reply] = [0, '+OK']
  while (reply === '+OK') reply = client.call(['SET', `bull:mail:${jobCount++}`, VALUE])
  assert.match(reply, /^-OOM command not allowed .* maxmemory-protected-keys/)
  assert.equal(client.call('DBSIZE'), `:${jobCount - 1}`)
  mesh.world.runFor(2000)
  assert.ok(mesh.nodes[primary]!.node.space.usedBytes() < 6 * MB + 2 * VALUE.length)
  assert.match(client.call('INFO memory'), /protected_keys:\d{3}\W.*used_memory_protected_perc:(8|9)\d\./s)
  assert.ok(status(mesh, primary).nodes.every(({ stats }) => stats!.protectedBytes > 4 * MB))
  assert.match(warningsOf(mesh, primary, 'memory').join(), /Protected keys take \d MB of the 6 MB/)
  client.call('DEL bull:mail:0 bull:mail:1')
  assert.equal(client.call('SET page:0 v'), '+OK')
})

for (const [jobCount, fits] of [
  [50, true],
  [200, false],
] as const)
  test(`a replica that restarts with less memory ${fits ? 'shrinks the cache' : 'shrinks nothing if the protected keys do not fit'}`, () => {
    let maxmemory = CACHE.maxmemory
    const { client, fill, mesh, other, primary } = createFixture(() => ({ ...PROTECTED, maxmemory }))
    fill('bull:mail:', jobCount)
    fill('page:', 300)
    maxmemory = '3mb'
    mesh.crash(other, false)
    mesh.start(other)
    if (fits) runUntilStable(mesh)
    else runUntil(mesh, 'the node has given up', () => mesh.nodes[other]!.mesh.replication.isTooSmall)
    fill('other:', 50)
    const { space } = mesh.nodes[primary]!.node
    assert.equal(space.protectedKeys!.count, jobCount)
    assert.equal(Math.round(space.usedBytes() / MB), fits ? 3 : 6)
    assert.equal(client.call('SET bull:mail:new v'), '+OK')
  })

test('doctor warns about the keys of a queue only while they can be evicted', () => {
  const { client, mesh, replica } = createFixture(() => CACHE)
  const warnings = (): string => warningsOf(mesh, replica, 'memory').join()
  client.call('SET bull:ring page')
  assert.equal(warnings(), '')
  mesh.world.runFor(61_000)
  client.call('HSET bull:mail:meta version 1')
  client.call('SADD rq:queues default')
  assert.match(warnings(), /The keys of @bullmq and @rq are not protected, so allkeys-lru can evict/)
  client.call('CONFIG SET maxmemory-protected-keys bull:mail:*')
  assert.match(warnings(), /The keys of @rq are/)
  client.call('CONFIG SET maxmemory-policy noeviction')
  assert.equal(warnings(), '')
})

test('CONFIG SET refuses a misspelled list, and forget-after together with protected keys', () => {
  const { client, valuesOf } = createFixture(() => PROTECTED)
  const setPatterns = (value: string) => client.call(['CONFIG', 'SET', 'maxmemory-protected-keys', value])
  for (const value of ['@bull', '@bullmq,@rq', 'a:*,b:*', "'a:*'"])
    assert.match(setPatterns(value), /^-ERR .* must be a preset/)
  assert.equal(setPatterns('@upstash/ratelimit:* @rq'), '+OK')
  assert.match(client.call('CONFIG SET forget-after 30'), /cannot be combined with maxmemory-protected-keys/)
  assert.equal(setPatterns(''), '+OK')
  assert.equal(client.call('CONFIG SET forget-after 30'), '+OK')
  assert.match(setPatterns('@rq'), /cannot be combined with maxmemory-protected-keys/)
  assert.deepEqual(valuesOf('maxmemory-protected-keys'), ['', '', ''])
})
