import assert from 'node:assert/strict'
import test from 'node:test'
import { NodeHarness } from './node-harness.ts'

test('with noeviction, deleting a large collection frees memory for the very next write', () => {
  const harness = new NodeHarness({ maxmemory: '4mb', 'maxmemory-policy': 'noeviction' })
  const members = Array.from({ length: 50_000 }, (_, i) => `${i}`.padStart(100, 'm'))
  harness.run('SADD', 'large', ...members)
  assert.match(harness.run('SET', 'k', 'v'), /^-OOM/)
  harness.run('DEL', 'large')
  assert.equal(harness.run('SET', 'k', 'v'), '+OK\r\n')
})
