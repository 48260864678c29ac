/*
 * Tests the membership log messages that operators see.
 *
 * Each test sets node states in a small fixture, advances time in steps, and compares all new messages verbatim.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { FORMER_MEMBERS_MAX, MemberMessages } from '../../../../src/runtime/log/member-messages.ts'
import type { MemberState, MemberView, SeenNode } from '../../../../src/runtime/log/member-texts.ts'

const STEP_MS = 250

class World {
  readonly nodes = new Map<string, SeenNode>()
  hasCaughtUp = true
  lostShare = 0
  missingCount = 1
  isSettled = true
  servers: readonly string[] = []
  keysReceived = 0
  keysSent = 0
  nowMs = 1_000_000
  readonly #lines: string[] = []
  readonly story = new MemberMessages({
    report: (level, _event, message) => this.#lines.push(`${level}: ${message}`),
  })

  constructor(...names: readonly string[]) {
    this.set('ready', ...names)
    this.pass(0)
    this.heard()
  }

  set(state: MemberState, ...names: readonly string[]): void {
    for (const name of names) {
      const generation = this.nodes.get(name)?.generation ?? 1
      this.nodes.set(name, { id: `id of ${name}`, name, generation, state })
    }
  }

  restart(name: string): void {
    this.nodes.set(name, { id: `id of ${name}`, name, generation: this.nowMs, state: 'ready' })
  }

  remove(name: string, by: string): void {
    this.nodes.delete(name)
    this.story.onRemoved(`id of ${name}`, by)
  }

  pass(ms: number): void {
    const endMs = this.nowMs + ms
    for (; this.nowMs < endMs; this.nowMs += STEP_MS) this.story.poll(this.#sight, this.nowMs)
    this.story.poll(this.#sight, this.nowMs)
  }

  /** The messages since the last call. */
  heard(): string[] {
    return this.#lines.splice(0)
  }

  get #sight(): MemberView {
    const { hasCaughtUp, isSettled, keysReceived, keysSent, lostShare, missingCount, servers } = this
    const others = [...this.nodes.values()]
    return {
      selfCount: 1,
      hasCaughtUp,
      isSettled,
      others,
      lostShare,
      missingCount,
      keysReceived,
      keysSent,
      serversFor: () => servers,
    }
  }
}

test('a joining node is logged when it has recovered, and a stable mesh logs nothing', () => {
  const world = new World('node-1', 'node-2')
  world.set('catching-up', 'node-3')
  world.pass(5000)
  assert.deepEqual(world.heard(), [])
  world.set('ready', 'node-3')
  world.pass(5000)
  assert.deepEqual(world.heard(), ['notice: node-3 has joined the mesh: 4 nodes'])
  world.pass(600_000)
  assert.deepEqual(world.heard(), [])
  assert.ok(!world.story.isWaiting)
})

test('a node that fails, is removed and comes back gets three lines', () => {
  const world = new World('node-2', 'node-3')
  world.set('away', 'node-3')
  world.servers = ['node-1', 'node-2']
  world.pass(12_000)
  assert.deepEqual(world.heard(), ['warning: node-3 does not respond: failing over to node-1 and node-2'])
  world.remove('node-3', 'node-1')
  world.pass(18_000)
  assert.deepEqual(world.heard(), [
    'warning: node-3 was removed from the mesh after 12 s without a response, as decided by node-1: 2 nodes remain',
  ])
  world.set('catching-up', 'node-3')
  world.pass(750)
  world.keysSent = 212
  world.set('ready', 'node-3')
  world.pass(5000)
  assert.deepEqual(world.heard(), ['notice: node-3 is back after 30 s: this node sent it 212 keys in 0.8 s'])
})

test('the absence of a node that was removed while reachable counts from its removal', () => {
  const world = new World('node-2', 'node-3')
  world.keysSent = 100
  world.pass(20_000)
  world.remove('node-3', 'an operator')
  world.pass(30_000)
  world.heard()
  world.set('catching-up', 'node-3')
  world.pass(2000)
  world.keysSent += 12
  world.set('ready', 'node-3')
  world.pass(5000)
  assert.deepEqual(world.heard(), ['notice: node-3 is back after 30 s: this node sent it 12 keys in 2.0 s'])
})

test('a node that fails before its join was logged is logged as failed', () => {
  const world = new World('node-1')
  world.set('ready', 'node-2')
  world.pass(500)
  world.set('suspect', 'node-2')
  world.pass(500)
  world.set('away', 'node-2')
  world.pass(2000)
  assert.deepEqual(world.heard(), ['warning: node-2 does not respond'])
  world.set('ready', 'node-2')
  world.pass(2000)
  assert.deepEqual(world.heard(), ['notice: node-2 is back after 2.0 s'])
})

test('a member that never replied to this node is logged as failed after a timeout', () => {
  const world = new World('node-1')
  world.set('away', 'node-2')
  world.pass(5000)
  world.set('ready', 'node-2')
  world.pass(2000)
  assert.deepEqual(world.heard(), ['notice: node-2 has joined the mesh: 3 nodes'])
  world.set('away', 'node-3')
  world.pass(6000)
  assert.deepEqual(world.heard(), ['warning: node-3 does not respond'])
})

test('a removed node that rejoins only briefly is not logged', () => {
  const world = new World('node-2', 'node-3')
  world.remove('node-3', 'node-1')
  world.pass(1000)
  assert.equal(world.heard().length, 1)
  for (const state of ['ready', 'away'] as const) {
    world.set(state, 'node-3')
    world.pass(0)
    world.nodes.delete('node-3')
    world.pass(10_000)
    assert.deepEqual(world.heard(), [])
  }
})

test('a node that fails and restarts gets two lines, although its former process is removed', () => {
  const world = new World('node-2', 'node-3')
  world.set('away', 'node-3')
  world.pass(1000)
  world.set('joining', 'node-3')
  world.story.onRemoved('id of node-3', 'node-1')
  world.pass(3000)
  world.restart('node-3')
  world.pass(5000)
  assert.deepEqual(world.heard(), ['warning: node-3 does not respond', 'notice: node-3 is back after 1.0 s'])
})

test('an absence that was too short to be logged is not measured from the last message', () => {
  const world = new World('node-2', 'node-3')
  world.pass(600_000)
  world.set('away', 'node-3')
  world.pass(0)
  world.nowMs += 200
  world.restart('node-3')
  world.pass(5000)
  assert.deepEqual(world.heard(), ['notice: node-3 is back after 0.2 s'])
})

test('majority loss is logged with its consequence, and so is recovery', () => {
  const world = new World('node-2', 'node-3')
  world.set('away', 'node-2', 'node-3')
  world.lostShare = 1
  world.pass(20_000)
  assert.deepEqual(world.heard(), [
    'warning: node-2 and node-3 do not respond: 2 of 3 nodes are unreachable, no reads or writes until at least one returns',
  ])
  world.set('ready', 'node-2')
  world.lostShare = 0
  world.pass(5000)
  assert.deepEqual(world.heard(), [
    'warning: node-2 is back after 20 s: all keys can be read and written again',
  ])
})

test('in a larger mesh the log gives the share of the keys that cannot be served', () => {
  const world = new World('b', 'c', 'd', 'e')
  world.set('away', 'd', 'e')
  world.lostShare = 0.3
  world.pass(5000)
  assert.deepEqual(world.heard(), [
    'warning: d and e do not respond: 2 of 5 nodes are unreachable, no reads or writes of 30 % of the keys until at least one returns',
  ])
})

test('keys that cannot be served are logged even if no node is absent', () => {
  const world = new World('b', 'c')
  world.lostShare = 1
  world.pass(500)
  assert.deepEqual(world.heard(), [])
  world.pass(5000)
  assert.equal(world.heard().length, 1)
  world.lostShare = 0
  world.pass(5000)
  assert.deepEqual(world.heard(), ['warning: all keys can be read and written again, after 5.5 s'])
})

test('a node that was evicted logs its return, and not its view of other nodes meanwhile', () => {
  const world = new World('node-1', 'node-2')
  world.hasCaughtUp = false
  world.nodes.clear()
  world.pass(10_000)
  assert.deepEqual(world.heard(), [
    'warning: the mesh removed this node because it did not respond: rejoining and fetching missed writes',
  ])
  world.set('ready', 'node-1', 'node-2')
  world.pass(500)
  world.keysReceived = 1
  world.hasCaughtUp = true
  world.pass(5000)
  assert.deepEqual(world.heard(), [
    'warning: this node has reconnected to node-1 and node-2 after 11 s: it fetched 1 key in 0.5 s',
  ])
})

test('a clean restart gets two lines: the node has left, the node is back', () => {
  const world = new World('node-2', 'node-3')
  world.set('leaving', 'node-2')
  world.pass(3000)
  assert.deepEqual(world.heard(), [])
  world.remove('node-2', '')
  world.pass(1000)
  assert.deepEqual(world.heard(), ['notice: node-2 has left the mesh gracefully: 2 nodes remain'])
  world.restart('node-2')
  world.pass(5000)
  assert.deepEqual(world.heard(), ['notice: node-2 is back after 1.0 s'])
})

test('a mesh of thirty nodes logs only a few lines when it starts or loses ten nodes', () => {
  const names = Array.from({ length: 29 }, (_, i) => `node-${i + 2}`)
  const world = new World()
  for (const name of names) {
    world.set('ready', name)
    world.pass(100)
  }
  world.pass(5000)
  assert.deepEqual(world.heard(), [
    'notice: node-2, node-3, node-4 and 17 more nodes have joined the mesh: 21 nodes',
    'notice: node-22, node-23, node-24 and 6 more nodes have joined the mesh: 30 nodes',
  ])
  world.set('away', ...names.slice(0, 10))
  world.pass(10_000)
  assert.deepEqual(world.heard(), ['warning: node-2, node-3, node-4 and 7 more nodes do not respond'])
})

test('short interruptions are not logged', () => {
  const world = new World('node-2')
  for (let i = 0; i < 100; i++) {
    world.set('away', 'node-2')
    world.pass(250)
    world.set('ready', 'node-2')
    world.pass(250)
  }
  assert.deepEqual(world.heard(), [])
})

test('beyond a limit, nodes that never return are no longer tracked', () => {
  const world = new World('node-2')
  for (let i = 0; i < FORMER_MEMBERS_MAX + 50; i += 50) {
    const names = Array.from({ length: 50 }, (_, k) => `guest-${i + k}`)
    world.set('ready', ...names)
    world.pass(2000)
    for (const name of names) world.remove(name, '')
    world.pass(2000)
  }
  assert.ok(world.story.nodesCount <= FORMER_MEMBERS_MAX)
})

test('the node keeps polling while keys are unavailable, because no event signals their recovery', () => {
  const world = new World('node-2')
  world.lostShare = 0.3
  world.pass(5000)
  Object.assign(world, { lostShare: 0, isSettled: false })
  world.pass(5000)
  assert.ok(world.story.isWaiting)
  world.isSettled = true
  world.pass(5000)
  assert.match(world.heard().at(-1)!, /all keys can be read and written again/)
  assert.ok(!world.story.isWaiting)
})
