// Tests the cost of keeping requests in order while thousands of clients wait for a failover.

import assert from 'node:assert/strict'
import test from 'node:test'
import { ClientOrder } from '../../../../src/mesh/routing/forwarding/client-order.ts'
import type { Clock } from '../../../../src/runtime/scheduling/clock.ts'

test('replies that trickle in for 10,000 held clients do not each cause a scan of all of them', () => {
  const inFlight = new Map(Array.from({ length: 10_000 }, (_, i) => [i + 1, i + 1]))
  const timers = new Map<number, () => void>()
  let [nowMs, visitCount, releasedCount] = [0, 0, 0]
  const order = new ClientOrder({
    clock: { after: (delayMs, run) => void timers.set(nowMs + delayMs, run) } as Clock,
    connectionOf: () => undefined,
    primaryId: () => 'primary',
    pendingCount: () => inFlight.size,
    oldestInFlight() {
      visitCount += inFlight.size
      return inFlight
    },
  })
  for (const client of inFlight.keys()) order.afterReplies(client, () => releasedCount++)
  for (; nowMs < 1100; nowMs++) {
    timers.get(nowMs)?.()
    for (let i = 1; i <= 10; i++) if (inFlight.delete(10 * nowMs + i)) order.scheduleCheck()
  }
  assert.equal(releasedCount, 10_000)
  assert.ok(visitCount < 300_000, `${visitCount} requests visited`)
})
