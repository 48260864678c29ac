import assert from 'node:assert/strict'
import test from 'node:test'
import { SimulatedDisk } from './simulated-disk.ts'
import { SimulatedRandom } from './simulated-random.ts'

// The oracles require service soon after all faults have ended, so no fault may outlast its end.
test('a slow sync completes when the disk recovers, and only once', (t) => {
  t.mock.timers.enable({ apis: ['setTimeout'] })
  const disk = new SimulatedDisk(new SimulatedRandom(1))
  const onSynced = t.mock.fn()
  disk.impair('very slow')
  disk.directory((delayMs, run) => setTimeout(run, delayMs)).sync(onSynced)
  t.mock.timers.tick(1000)
  assert.equal(onSynced.mock.callCount(), 0)

  disk.recover()
  t.mock.timers.tick(1)
  assert.equal(onSynced.mock.callCount(), 1)
  t.mock.timers.tick(5000)
  assert.equal(onSynced.mock.callCount(), 1)
})
