// Tests which uncommitted writes commit later and which end with an unknown outcome.

import assert from 'node:assert/strict'
import test from 'node:test'
import { slotOf } from '../../../src/store/index/hash-slot.ts'
import type { HarnessClient } from '../routing/harness-client.ts'
import { type HarnessNode, keyOf, MeshHarness } from '../routing/mesh-harness.ts'

const KEY = keyOf(0, 'key')
const SLOT = slotOf(Buffer.from(KEY), 0, KEY.length)

interface Scenario {
  readonly harness: MeshHarness
  readonly primary: HarnessNode
  readonly others: readonly HarnessNode[]
  readonly client: HarnessClient
}

function scenario(): Scenario {
  const harness = new MeshHarness(3)
  const [primary, ...others] = harness.nodes as [HarnessNode, ...HarnessNode[]]
  return { harness, primary, others, client: primary.client() }
}

/** Runs the request, then drops the links to the other owners so that its effects are lost. */
function lose({ client, others, primary }: Scenario, request: string): void {
  for (const { id } of others) primary.dropsEffectsTo.add(id)
  client.send(request)
  primary.flush()
  for (const { id } of others) primary.batches.onPeerGone(id)
}

function pass(harness: MeshHarness, ms: number): void {
  const untilMs = harness.nowMs + ms
  harness.settle(() => harness.nowMs >= untilMs)
}

function keyStateAt({ node }: HarnessNode): string {
  const { space } = node
  const ref = space.peek(0, Buffer.from(KEY), 0, KEY.length)
  if (ref !== 0) return `entry ${space.entries.termOf(ref)}`
  return space.tombstones!.lookup(0, Buffer.from(KEY), 0, KEY.length)
    ? `removed ${space.tombstones!.term}`
    : 'nothing'
}

test('a write lost in a link failure is rewritten and committed', () => {
  for (const [requests, reply] of [
    [[`INCR ${KEY}`], ':1\r\n'],
    [[`SET ${KEY} v`, `DEL ${KEY}`], ':1\r\n'],
  ] as const) {
    const all = scenario()
    const { client, others, primary, harness } = all
    for (const request of requests.slice(0, -1)) client.request(request)
    lose(all, requests.at(-1)!)
    assert.deepEqual([client.read(), primary.uncommitted.size], ['', 1])
    primary.dropsEffectsTo.clear()
    harness.settle(() => client.hasReply)
    assert.deepEqual([client.read(), primary.uncommitted.size], [reply, 0])
    for (const other of others) assert.equal(keyStateAt(other), keyStateAt(primary))
  }
})

test('a write from an earlier term is rewritten under the current term, because another node may have been primary since', () => {
  const all = scenario()
  const { client, others, primary, harness } = all
  lose(all, `SET ${KEY} v`)
  primary.dropsEffectsTo.clear()
  primary.node.space.terms[SLOT] = 99
  harness.settle(() => client.hasReply)
  assert.equal(client.read(), '+OK\r\n')
  for (const node of [primary, ...others]) assert.equal(keyStateAt(node), 'entry 99')
})

test('the outcome is unknown when another node has replaced the write', () => {
  const all = scenario()
  const { client, others, primary, harness } = all
  lose(all, `SET ${KEY} v`)
  const { space } = others[0]!.node
  space.terms[SLOT] = 99
  space.nowMs = others[0]!.wallMs()
  space.setString(0, Buffer.from(KEY), 0, KEY.length, Buffer.from('other'), 0, 5, false)
  primary.replica.onTransfer(others[0]!.entryOf(0, Buffer.from(KEY)), primary.wallMs())
  primary.dropsEffectsTo.clear()
  harness.settle(() => client.hasReply)
  assert.match(client.read(), /^-TIMEOUT /)
  assert.equal(primary.uncommitted.counters.overwritten, 1)
})

test('the outcome is unknown when this node does not serve the slot again in time', () => {
  const all = scenario()
  const { client, primary, harness } = all
  lose(all, `SET ${KEY} v`)
  harness.isRecoveryHeld = true
  primary.roles.demote(SLOT)
  pass(harness, 1500)
  assert.equal(client.read(), '')
  pass(harness, 1000)
  assert.match(client.read(), /^-TIMEOUT /)
  assert.deepEqual([primary.uncommitted.size, primary.uncommitted.counters.leftOpen], [0, 1])
})

test('a write that is lost repeatedly waits no longer than one that is lost once', () => {
  const all = scenario()
  const { client, others, primary, harness } = all
  lose(all, `SET ${KEY} v`)
  for (let i = 0; i < 30; i++) {
    pass(harness, 100)
    for (const { id } of others) primary.batches.onPeerGone(id)
  }
  assert.ok(primary.uncommitted.counters.opened > 3)
  assert.match(client.read(), /^-TIMEOUT /)
})

test('a write removed by a later flush does not need to commit', () => {
  const all = scenario()
  const { client, primary, harness } = all
  lose(all, `SET ${KEY} v`)
  primary.replica.onFlush(-1, primary.node.space.hlc.last, primary.wallMs())
  harness.settle(() => client.hasReply)
  assert.equal(client.read(), '+OK\r\n')
})

test('over the key limit, the outcome is immediately unknown', () => {
  const all = scenario()
  const { client, primary } = all
  primary.uncommitted.limits.keysMax = 0
  lose(all, `SET ${KEY} v`)
  assert.match(client.read(), /^-TIMEOUT /)
  assert.deepEqual([primary.uncommitted.size, primary.uncommitted.counters.dropped], [0, 1])
})
