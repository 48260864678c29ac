/*
 * The lease of a primary lapses during a stall. The primary then holds the replies to reads until a quorum has confirmed its term.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { SERVING } from '../../../../src/mesh/replication/roles/slot-roles.ts'
import { slotOf } from '../../../../src/store/index/hash-slot.ts'
import type { HarnessClient } from './harness-client.ts'
import type { HarnessNode } from './harness-node.ts'
import { MeshHarness } from './mesh-harness.ts'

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
  client.send(`GET ${KEY}`)
  assert.equal(client.read(), '$3\r\nold\r\n', 'from then on it needs no votes')
})

for (const [pause, sendsBusyNotices] of [
  ['a stall', true],
  ['a pause of its process', false],
] as const) {
  test(`a primary that was replaced during ${pause} does not return the old value`, () => {
    const { client, others, primary, harness } = scenario(sendsBusyNotices)
    const number = harness.nodes.indexOf(primary)
    harness.isolate(number)
    assert.equal(others[0]!.client().request(`SET ${KEY} new`), '+OK\r\n')
    harness.advance(PAUSE_MS)
    client.send(`GET ${KEY}`)
    assert.equal(client.read(), '')
    harness.rejoin(number)
    harness.settle(() => client.hasReply)
    assert.equal(client.read(), '$3\r\nnew\r\n')
  })
}

test('after a pause of its process, a primary drains its sockets before it runs a request', () => {
  const { client, primary, harness } = scenario(false)
  harness.nowMs += PAUSE_MS
  client.send(`SET ${KEY} abandoned`)
  assert.equal(primary.parking.count, 1)
  client.disconnect()
  assert.equal(primary.client().request(`GET ${KEY}`), '$3\r\nold\r\n')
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
