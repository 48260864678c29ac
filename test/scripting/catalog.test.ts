/* Copies of a catalog agree, and libraries move between Redis and a node. */
import assert from 'node:assert/strict'
import test from 'node:test'
import fc from 'fast-check'
import { Catalog, TOMBSTONES_MAX } from '../../src/scripting/catalog.ts'
import { decodeFunctionDump, encodeFunctionDump } from '../../src/scripting/function-dump.ts'
import { hasRealRedis, startRealRedis } from '../support/real-redis.ts'

const newCatalog = (): Catalog => new Catalog({ onChanged() {} })

test('the order of changes and flushes does not matter', () => {
  const version = fc.integer({ min: 1, max: 6 })
  const change = fc.oneof(
    version,
    fc.record({ version, name: fc.constantFrom('a', 'b'), source: fc.constantFrom('x', 'y', null) }),
  )
  fc.assert(
    fc.property(fc.array(change), (changes) => {
      const [one, other] = [changes, changes.toReversed()].map((order) => {
        const catalog = newCatalog()
        for (const each of order) typeof each === 'number' ? catalog.mergeFlush(each) : catalog.merge(each)
        return [
          catalog.digest,
          catalog.bytes,
          catalog
            .changedSince(0)
            .map(({ name, source }) => name + source)
            .sort(),
        ]
      })
      assert.deepEqual(one, other)
    }),
  )
})

test('tombstones and the entries of peers are limited', () => {
  const catalog = newCatalog()
  for (let i = 0; i <= TOMBSTONES_MAX; i++) catalog.put(`library${i}`, null, 0)
  assert.equal(catalog.changedSince(0).length, TOMBSTONES_MAX)
  catalog.bytesMax = 2 ** 20
  assert.equal(catalog.merge({ name: 'large', version: 1, source: 'x'.repeat(2 ** 20) }), false)
})

test('Redis restores our dump, and we read its compressed dump', { skip: !hasRealRedis() }, async (t) => {
  const server = await startRealRedis()
  t.after(() => server.kill())
  const client = await server.connect()
  const sources = [0, 100, 10_000].map(
    (n) => `#!lua name=l${n}\nredis.register_function('f${n}', function() end) --${'abc'.repeat(n)}`,
  )
  assert.equal((await client.call('FUNCTION', 'RESTORE', encodeFunctionDump(sources))).value, 'OK')
  const dump = Buffer.from(String((await client.call('FUNCTION', 'DUMP')).value), 'latin1')
  assert.deepEqual([...decodeFunctionDump(dump, 2 ** 20)].sort(), sources)
  assert.match(String(decodeFunctionDump(dump, 20_000)), /^ERR /)
})
