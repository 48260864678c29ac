import assert from 'node:assert/strict'
import test from 'node:test'
import { NodeStage } from './node-stage.ts'

test('with noeviction, deleting a large collection frees memory for the very next write', () => {
  const stage = new NodeStage({ maxmemory: '4mb', 'maxmemory-policy': 'noeviction' })
  const members = Array.from({ length: 50_000 }, (_, i) => `${i}`.padStart(100, 'm'))
  stage.say('SADD', 'large', ...members)
  assert.match(stage.say('SET', 'k', 'v'), /^-OOM/)
  stage.say('DEL', 'large')
  assert.equal(stage.say('SET', 'k', 'v'), '+OK\r\n')
})
