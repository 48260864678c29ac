/*
 * After a long-running command, a primary resumes immediately but holds its replies until a quorum has voted for it.
 * After a process pause, it recovers its slots again.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { RECOVERING, SERVING } from '../../../src/replication/ownership/slot-roles.ts'
import { slotOf } from '../../../src/store/index/hash-slot.ts'
import type { HarnessClient } from './harness-client.ts'
import { type HarnessNode, MeshHarness } from './mesh-harness.ts'

const KEY = 'key'
const SLOT = slotOf(Buffer.from(KEY), 0, KEY.length)
const PAUSE_MS = 6000

interface Scenario {
  readonly harness: MeshHarness
  readonly primary: HarnessNode
  readonly others: readonly HarnessNode[]
  /** Reads at ONE. */
  readonly client: HarnessClient
}

function scenario(sendsBusyNotices: boolean): Scenario {
  const harness = new MeshHarness(3)
  const primary = harness.nodes.find(({ id }) => id === harness.nodes[0]!.roles.primaryId(SLOT))!
  const client = primary.client()
  client.session.readLevel = 'one'
  client.request(`SET ${KEY} old`)
  primary.sendsBusyNotices = sendsBusyNotices
  return { harness, primary, others: harness.nodes.filter((node) => node !== primary), client }
}

test('after a long stall, a primary serves reads once the other owners have voted for it', () => {
  const { client, primary, harness } = scenario(true)
  harness.nowMs += PAUSE_MS
  client.send(`GET ${KEY}`)
  assert.equal(primary.roles.roles[SLOT], SERVING)
  assert.equal(client.read(), '', 'not before they have')
  harness.settle(() => client.hasReply)
  assert.equal(client.read(), '$3\r\nold\r\n')
  const { rounds } = primary.readIndex.counters
  assert.equal(client.request(`GET ${KEY}`), '$3\r\nold\r\n')
  assert.equal(primary.readIndex.counters.rounds, rounds, 'from then on it needs no votes')
})

test('a primary that was replaced during a stall recovers the slot before it serves reads', () => {
  const { client, others, primary, harness } = scenario(true)
  harness.isRecoveryHeld = true
  for (const owner of others) owner.claims.learn(SLOT, 99)
  harness.nowMs += PAUSE_MS
  client.send(`GET ${KEY}`)
  harness.settle(() => client.hasReply)
  assert.doesNotMatch(client.read(), /old/)
  assert.equal(primary.roles.roles[SLOT], RECOVERING)
})

test('a primary whose process was paused recovers its slots before it serves reads', () => {
  const { client, primary, harness } = scenario(false)
  harness.isRecoveryHeld = true
  harness.nowMs += PAUSE_MS
  client.send(`GET ${KEY}`)
  assert.equal(primary.roles.roles[SLOT], RECOVERING)
  assert.equal(client.read(), '')
})

test('a primary that is paused while requesting votes needs none after its recovery', () => {
  const { client, primary, harness } = scenario(true)
  harness.nowMs += PAUSE_MS
  client.send('PING')
  primary.sendsBusyNotices = false
  harness.nowMs += PAUSE_MS
  client.send('PING')
  harness.settle(() => primary.roles.roles[SLOT] === SERVING)
  client.read()
  assert.equal(client.request(`GET ${KEY}`), '$3\r\nold\r\n')
  const { replies } = primary.readIndex.counters
  assert.equal(client.request(`GET ${KEY}`), '$3\r\nold\r\n')
  assert.equal(primary.readIndex.counters.replies, replies)
})

test('after a long stall, a replica serves a READONLY client without votes', () => {
  const { others, harness } = scenario(true)
  const replica = others[0]!
  const client = replica.client()
  client.session.readLevel = 'one'
  client.session.isReadonly = true
  harness.settle()
  replica.sendsBusyNotices = true
  harness.nowMs += PAUSE_MS
  client.send(`GET ${KEY}`)
  assert.equal(client.read(), '$3\r\nold\r\n')
})
