// Tests which freshness proofs a sync token requires, and that forged tokens use bounded memory.
import assert from 'node:assert/strict'
import test from 'node:test'
import {
  ANY_PROOF,
  isSyncToken,
  NO_SYNC_TOKEN,
  SyncTokens,
} from '../../../../src/redis/session/sync-tokens.ts'

function twoNodes() {
  const clock = { nowMs: 100 }
  let serial = 0
  const ports = { monotonicUs: () => clock.nowMs * 1000, secret32: () => --serial }
  return { clock, x: new SyncTokens(ports), y: new SyncTokens(ports) }
}

test("another node's token requires a proof from after its first use, and the issuer accepts any proof", () => {
  const { clock, x, y } = twoNodes()
  const token = x.issue(ANY_PROOF)
  assert.equal(y.observe(token), 100)
  clock.nowMs = 200
  assert.equal(y.observe(token), 100)
  assert.equal(y.observe(x.issue(ANY_PROOF)), 200)
  assert.deepEqual([x.observe(token), x.seenCount], [ANY_PROOF, 0])
})

test('a token inherits the requirement of the token that it replaces', () => {
  const { clock, x, y } = twoNodes()
  clock.nowMs = 100.25
  const second = y.issue(y.observe(x.issue(ANY_PROOF)))
  clock.nowMs = 200
  const third = y.issue(y.observe(second))
  assert.deepEqual([y.observe(second), y.observe(third), x.observe(third)], [100.25, 100.25, 200])
})

test('malformed tokens are ignored', () => {
  const { x } = twoNodes()
  const own = x.issue(ANY_PROOF)
  for (const token of [NO_SYNC_TOKEN, '', '1798761600000', `${own}NaN`, `${own}\n`, own + '9'.repeat(17)]) {
    assert.equal(isSyncToken(token), false)
    assert.equal(x.observe(token), ANY_PROOF)
  }
  assert.equal(x.seenCount, 0)
})

test('forged tokens evict the oldest one, which then requires a newer proof', () => {
  const { clock, x, y } = twoNodes()
  const token = x.issue(ANY_PROOF)
  y.observe(token)
  const { seenCount } = y.limits
  for (let i = 0; i < seenCount + 9; i++) y.observe(String(i).padStart(32, 'a'))
  assert.deepEqual([y.seenCount, y.evictedCount], [seenCount, 10])
  clock.nowMs = 200
  assert.equal(y.observe(token), 200)
})
