/*
 * Test flows for cache-manager with its usual store, @keyv/redis. Two caches connect to different nodes.
 */
import assert from 'node:assert/strict'
import KeyvRedis from '@keyv/redis'
import { type Cache, createCache } from 'cache-manager'
import { Keyv } from 'keyv'
import { type FlowFixture, type Library, waitUntil } from './flow.ts'

function caches(fixture: FlowFixture, options: { namespace?: string } = {}): [Cache, Cache] {
  const [first, second] = [fixture.entry, fixture.other].map(({ host, port }) => {
    const keyv = new Keyv({ ...options, store: new KeyvRedis(`redis://${host}:${port}`) })
    return createCache({ stores: [fixture.watch(keyv, (instance) => instance.disconnect())] })
  })
  return [first!, second!]
}

export const cacheManager: Library = {
  title: 'cache-manager with @keyv/redis',
  dependency: 'cache-manager',
  flows: {
    async 'set, get, mget and del'(fixture) {
      const [writer, reader] = caches(fixture)
      const keys = ['a', 'b', 'c'].map((key) => fixture.name + key)
      for (const key of keys) await writer.set(key, { key })
      assert.deepEqual(await reader.get(keys[1]!), { key: keys[1] })
      await writer.del(keys[1]!)
      assert.deepEqual(await reader.mget(keys), [{ key: keys[0] }, undefined, { key: keys[2] }])
    },
    async 'wrap and expiry'(fixture) {
      const [first, second] = caches(fixture)
      assert.equal(await first.wrap(fixture.name, () => 'computed'), 'computed')
      assert.equal(await second.wrap(fixture.name, () => 'computed again'), 'computed')
      const client = fixture.ioredis()
      assert.equal(await client.exists(fixture.name), 1)
      await first.set(fixture.name, 'short-lived', 100)
      await waitUntil('the key has expired', async () => (await client.exists(fixture.name)) === 0)
    },
    async clear(fixture) {
      const [first, second] = caches(fixture, { namespace: fixture.name })
      const keys = [...'abcdefgh']
      for (const key of keys) await first.set(key, key)
      assert.deepEqual(await second.mget(keys), keys)
      await second.clear()
      assert.deepEqual((await first.mget(keys)).filter(Boolean), [])
    },
  },
  crossSlotFlows: {
    async 'mset and mdel'(fixture) {
      const [writer, reader] = caches(fixture)
      const keys = [`${fixture.name}a`, `${fixture.name}b`]
      await writer.mset(keys.map((key) => ({ key, value: key })))
      // Keyv reports a refusal only as an event, and the next request would reopen a closed connection.
      fixture.throwIfFailed()
      assert.deepEqual(await reader.mget(keys), keys)
      await writer.mdel(keys)
      assert.deepEqual(await reader.mget(keys), [undefined, undefined])
    },
  },
}
