/*
 * Tests writes at different consistency levels that run in one pipeline batch or share one forwarded frame.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { encodeRequest } from '../../../support/reply.ts'
import { createClientFixture } from '../../fixtures/client-fixture.ts'

test('each write in a pipeline is acknowledged at its own level', () => {
  for (const entry of ['primary', 'replica'] as const) {
    for (const keys of [
      ['free', 'strict'],
      ['strict', 'free'],
    ]) {
      const scenario = createClientFixture(() => ({ 'consistency-policy': 'strict WRITE all' }))
      const client = scenario.at(scenario[entry])
      assert.equal(client.call('SET strict 0'), '+OK')
      scenario.mesh.world.pause(scenario.mesh.addresses[scenario.other]!)
      client.write(Buffer.concat(keys.map((key) => encodeRequest(['SET', key, '1']))))
      const replies = Object.fromEntries(keys.map((key) => [key, client.take().split(' ')[0]]))
      assert.deepEqual(replies, { free: '+OK', strict: '-TIMEOUT' }, `${keys} at the ${entry}`)
    }
  }
})
