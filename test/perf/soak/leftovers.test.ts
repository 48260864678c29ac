import assert from 'node:assert/strict'
import test from 'node:test'
import { leftoversOf } from './leftovers.ts'
import { sampleWith } from './sample-fixture.ts'

const gaugesOf = (gauges: Record<string, number>) => [sampleWith({ gauges: new Map(Object.entries(gauges)) })]
const BEFORE = gaugesOf({ handles: 30, log_bytes: 0, tombstones: 0 })

test('small differences and tombstones are no leftovers', () => {
  assert.deepEqual(leftoversOf(BEFORE, gaugesOf({ handles: 33, log_bytes: 5000, tombstones: 900 })), [])
})

test('leaked handles, a queue that has not drained and a silent node are leftovers', () => {
  assert.deepEqual(leftoversOf(BEFORE, gaugesOf({ handles: 60, log_bytes: 900_000 })), [
    'handles of a rose from 30 to 60',
    'log_bytes of a rose from 0 to 900000',
  ])
  assert.deepEqual(leftoversOf(BEFORE, []), ['a does not reply'])
})
