import assert from 'node:assert/strict'
import test from 'node:test'
import { ActiveExpiry } from '../../../../src/node/standalone/active-expiry.ts'
import { NodeHarness } from '../../redis/commands/node-harness.ts'

test('a slice of active expiry lasts a third of the pause before it, within limits', () => {
  const harness = new NodeHarness()
  for (let i = 0; i < 2000; i++) harness.run('SET', `key:${i}`, 'v', 'PX', '10')
  harness.wallMs += 100
  harness.monotonicUs += 100_000
  harness.stepUs = 5
  const expiry = new ActiveExpiry(harness.node.state, harness.node.executor)
  const durationMsOf = (run: () => void): string => {
    const startUs = harness.monotonicUs
    run()
    return (Math.floor((harness.monotonicUs - startUs) / 100) / 10).toFixed(1)
  }
  const firstMs = durationMsOf(() => expiry.beginCycle(harness.wallMs))
  expiry.resume()
  const laterMs = [1000, 1800, 3000, 50_000].map((pauseUs) => {
    harness.monotonicUs += pauseUs
    return durationMsOf(() => expiry.resume())
  })
  assert.deepEqual([firstMs, ...laterMs], ['0.3', '0.3', '0.6', '1.0', '1.0'])
})
