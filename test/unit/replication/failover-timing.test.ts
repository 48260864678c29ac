// A node that may have been replaced stops serving before another node takes over.

import assert from 'node:assert/strict'
import test from 'node:test'
import {
  PAUSE_MS,
  PRESENCE_INTERVAL_MS,
  PRESENCE_MS,
} from '../../../src/replication/ownership/failover-timing.ts'
import { defaultLinkLimits } from '../../../src/transport/link-ports.ts'

const { pingIdleMs, silenceMs } = defaultLinkLimits()
/** The tick interval. All these deadlines are checked once per tick. */
const TICK_MS = 50

test('a node that was paused stops serving before its peers have evicted it', () => {
  assert.ok(PAUSE_MS + pingIdleMs + TICK_MS < silenceMs)
})

test('a partitioned primary steps down before its peers evict it', () => {
  assert.ok(PRESENCE_MS + PRESENCE_INTERVAL_MS + pingIdleMs + TICK_MS < silenceMs)
})

test('a healthy idle node is pinged at least four times before it counts as unreachable', () => {
  assert.ok(4 * (pingIdleMs + TICK_MS) < PRESENCE_MS)
})
