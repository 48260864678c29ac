/*
 * Tests the SDK's `wrap` with multiple clients: which client computes, which ones wait, and which result is stored.
 */
import assert from 'node:assert/strict'
import test, { after } from 'node:test'
import { eventually } from '../../support/eventually.ts'
import { MeshProcesses } from '../../support/mesh-processes.ts'
import { clientOf } from './clients.ts'
import { Relay } from './relay.ts'

const mesh = await MeshProcesses.start(3)
const seed = mesh.at(0)
after(() => mesh.kill())

const HOUR_MS = 3_600_000
const LONG = { ttlMs: HOUR_MS, staleMs: HOUR_MS, leaseMs: HOUR_MS }
const never = (): never => assert.fail('this client must not compute')

/** A computation that the test completes manually. */
function computation() {
  let end: (value: unknown) => void
  const result = new Promise((resolve) => (end = resolve))
  const self = {
    runs: 0,
    end: end!,
    begun: () => eventually('the computation has begun', () => self.runs > 0),
    run: () => {
      self.runs++
      return result
    },
  }
  return self
}

test('only one of 3000 callers across three clients computes, and each client coalesces its polling', async (t) => {
  const relay = await Relay.to(t, seed)
  const clients = await Promise.all([1, 2, 3].map(() => clientOf(t, relay, { direct: false })))
  const work = computation()
  const calls = clients.flatMap((client) =>
    Array.from({ length: 1000 }, () => client.wrap('crowd', work.run, LONG)),
  )
  await eventually('the others poll', () => relay.count('acquire') > 10)
  assert.equal(await clients[0]!.get('crowd'), null)
  work.end({ a: 1 })
  const values = await Promise.all(calls)
  assert.deepEqual(values, Array(3000).fill({ a: 1 }))
  assert.notEqual(values[0], values[1])
  assert.equal(work.runs, 1)
  assert.ok(relay.count('crowd') < 200, `${relay.count('crowd')} requests`)
  assert.equal(await clients[0]!.call(['GET', 'crowd']), '{"a":1}')
})

test('null and empty values are cached, and undefined is not', async (t) => {
  const cache = await clientOf(t, seed)
  assert.equal(await cache.wrap('nothing', () => undefined, LONG), undefined)
  assert.equal(await cache.wrap('nothing', () => null), null)
  assert.equal(await cache.wrap('nothing', never), null)
  assert.equal(await cache.call(['PTTL', 'nothing']), -1)
  for (const compute of [() => '', never])
    assert.equal(await cache.wrap('empty', compute, { codec: 'text' }), '')
})

test('returns a stale value immediately while one client revalidates it', async (t) => {
  const clients = [await clientOf(t, seed), await clientOf(t, seed)]
  const cache = await clientOf(t, seed)
  const work = computation()
  await cache.wrap('stale', () => 'old', { ...LONG, ttlMs: 1 })
  await eventually(
    'it is stale',
    async () => (await clients[0]!.wrap('stale', work.run, LONG)) === 'old' && work.runs > 0,
  )
  for (const client of clients) assert.equal(await client.wrap('stale', work.run, LONG), 'old')
  assert.equal(await cache.get('stale'), 'old')
  work.end('new')
  await Promise.all(clients.map((client) => client.close()))
  assert.equal(await cache.wrap('stale', work.run, LONG), 'new')
  await cache.close()
  assert.equal(work.runs, 1)
})

test('a value that expires during its revalidation is not returned, and is not computed twice', async (t) => {
  const cache = await clientOf(t, seed)
  const work = computation()
  await cache.set('ending', 'old', { ttlMs: 300 })
  const first = cache.wrap('ending', work.run, LONG)
  await work.begun()
  await eventually('it has expired', async () => (await cache.get('ending')) === null)
  const second = cache.wrap('ending', never, LONG)
  work.end('new')
  assert.equal(await second, 'new')
  await first
})

test('a failed revalidation is reported, keeps the old value, and is not retried until its lease expires', async (t) => {
  const errors: unknown[] = []
  const cache = await clientOf(t, seed, { onError: (error) => error === 'down' && errors.push(error) })
  const wrap = () => cache.wrap('failing', () => Promise.reject('down'), LONG)
  await cache.set('failing', 'old', { ttlMs: HOUR_MS })
  assert.equal(await wrap(), 'old')
  await eventually('the error is reported', () => errors.length > 0)
  assert.equal(await wrap(), 'old')
  await cache.close()
  assert.equal(errors.length, 1)
})

test('when compute throws, the callers of its client get the error, and another client takes over', async (t) => {
  const [cache, other] = [await clientOf(t, seed), await clientOf(t, seed)]
  const work = computation()
  const failed = [1, 2].map(() => assert.rejects(cache.wrap('thrown', work.run, LONG), /no database/))
  await work.begun()
  const waiting = other.wrap('thrown', () => 'second', LONG)
  work.end(Promise.reject(new Error('no database')))
  await Promise.all(failed)
  assert.equal(await waiting, 'second')
})

test('the holder renews its lease, and another client takes over when the holder is gone', async (t) => {
  const relay = await Relay.to(t, seed)
  const [holder, other] = [await clientOf(t, relay, { direct: false }), await clientOf(t, seed)]
  const work = computation()
  const held = holder.wrap('orphan', work.run, { leaseMs: 2000, timeoutMs: 2000 })
  await work.begun()
  const leaseEnd = () => other.call<number>(['PEXPIRETIME', 'orphan'])
  const firstEnd = await leaseEnd()
  await eventually('the lease is renewed', async () => (await leaseEnd()) > firstEnd)
  relay.close()
  work.end('first')
  assert.equal(await other.wrap('orphan', () => 'second'), 'second')
  assert.equal(await held, 'first')
})

test('a holder whose lease has expired does not interfere with the next holder', async (t) => {
  const [late, next] = [await clientOf(t, seed), await clientOf(t, seed)]
  const [slow, fast] = [computation(), computation()]
  const first = late.wrap('late', slow.run, LONG)
  await slow.begun()
  await next.call(['PEXPIRE', 'late', 1])
  const second = next.wrap('late', fast.run, LONG)
  await fast.begun()
  slow.end('old')
  assert.deepEqual([await first, await next.get('late')], ['old', null])
  fast.end('new')
  assert.deepEqual([await second, await next.get('late')], ['new', 'new'])
})

test('after a plain DEL or SET during the computation, its result is neither stored nor given to later callers', async (t) => {
  const [cache, other] = [await clientOf(t, seed), await clientOf(t, seed)]
  for (const args of [
    ['DEL', 'deleted'],
    ['SET', 'replaced', 'new'],
  ]) {
    const [key, work] = [args[1]!, computation()]
    const before = cache.wrap(key, work.run, LONG)
    await work.begun()
    await other.call(args)
    const later = cache.wrap(key, () => 'new', LONG)
    work.end('old')
    assert.deepEqual([await before, await later, await other.get(key)], ['old', 'new', 'new'])
  }
})

test('compute time, wait time and the number of callers are bounded', async (t) => {
  const [cache, other] = [await clientOf(t, seed, { timeoutMs: 50, maxPending: 2 }), await clientOf(t, seed)]
  const brief = { ...LONG, waitMs: 50 }
  await assert.rejects(other.wrap('hung', computation().run, brief), /TIMEOUT compute/)
  const work = computation()
  const hung = [1, 2].map(() =>
    assert.rejects(cache.wrap('hung', work.run, { ...LONG, timeoutMs: 30_000 }), { code: 'CLOSED' }),
  )
  await work.begun()
  await assert.rejects(cache.wrap('hung', never), { code: 'OVERLOADED' })
  await assert.rejects(other.wrap('hung', never, brief), /TIMEOUT another client/)
  await Promise.all([cache.close(), ...hung])
  assert.equal(await other.call(['EXISTS', 'hung']), 0)
})

test('a client that stalls past its wait deadline returns the value stored in the meantime', async (t) => {
  const relay = await Relay.to(t, seed)
  const [holder, waiter] = [await clientOf(t, seed), await clientOf(t, relay, { direct: false })]
  const work = computation()
  const held = holder.wrap('thawed', work.run, LONG)
  await work.begun()
  const waited = waiter.wrap('thawed', never, { timeoutMs: 2 * HOUR_MS })
  await eventually('the waiter makes long pauses', () => relay.count('acquire') > 6)
  work.end(1)
  await held
  const now = performance.now.bind(performance)
  t.mock.method(performance, 'now', () => now() + HOUR_MS)
  assert.equal(await waited, 1)
})

test("a lease survives the failure of its key's primary", async (t) => {
  const [cache, other] = [await clientOf(t, seed), await clientOf(t, seed)]
  const work = computation()
  const held = cache.wrap('failover', work.run, LONG)
  await work.begun()
  const explained = await cache.call<Record<string, string>>(['MESH', 'EXPLAIN', 'failover'])
  await mesh.members.find(({ name }) => name === explained.primary)!.kill()
  const waiting = other.wrap('failover', never, LONG)
  work.end('once')
  assert.deepEqual(await Promise.all([held, waiting]), ['once', 'once'])
})
