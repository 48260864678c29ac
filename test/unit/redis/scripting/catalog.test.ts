/*
 * Tests that replicas of a catalog converge.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import * as fc from 'fast-check'
import { Catalog, TOMBSTONES_MAX } from '../../../../src/redis/scripting/catalog.ts'
import { NodeHarness } from '../commands/node-harness.ts'

const newCatalog = (): Catalog => new Catalog({ onChanged() {} })

test('the order of changes and flushes does not matter', async () => {
  const version = fc.integer({ min: 1, max: 6 })
  const change = fc.oneof(
    version,
    fc.record({ version, name: fc.constantFrom('a', 'b'), source: fc.constantFrom('x', 'y', null) }),
  )
  await fc.assert(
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

test('scripts and libraries that were written for Valkey can call the library `server`', () => {
  const harness = new NodeHarness()
  const library =
    "#!lua name=valkey\nserver.register_function('ping', function() return server.call('PING') end)"
  assert.equal(harness.run('FUNCTION', 'LOAD', library), '$6\r\nvalkey\r\n')
  assert.equal(harness.run('FCALL', 'ping', '0'), '+PONG\r\n')
  assert.equal(harness.run('EVAL', "return server.call('PING')", '0'), '+PONG\r\n')
})
