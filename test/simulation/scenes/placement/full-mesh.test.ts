/*
 * Tests a mesh that is full and may not evict.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { encodeRequest } from '../../../support/reply.ts'
import { createClientFixture } from '../../fixtures/client-fixture.ts'

for (const role of ['primary', 'replica'] as const)
  test(`a write that is pipelined behind a DEL at the ${role} gets the memory that the DEL frees`, () => {
    const fixture = createClientFixture(() => ({ maxmemory: '2mb' }))
    const client = fixture.at(fixture[role])
    assert.equal(client.call(['SET', 'large', 'v'.repeat(2 ** 21)]), '+OK')
    fixture.mesh.world.runFor(500)
    assert.match(client.call('SET k v'), /^-OOM/)
    client.write(Buffer.concat([encodeRequest(['DEL', 'large']), encodeRequest(['SET', 'k', 'v'])]))
    assert.deepEqual([client.take(), client.take()], [':1', '+OK'])
  })
