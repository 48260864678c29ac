/*
 * Syncs of large values between whole nodes. Messages are small here, so that a short list takes hundreds of slices.
 */
// runner: slots 32

import assert from 'node:assert/strict'
import test from 'node:test'
import { SERVING } from '../../../../src/mesh/replication/roles/slot-roles.ts'
import { digestOfAll } from '../../../../src/redis/commands/server/debug.ts'
import { PARTIAL_TERM } from '../../../../src/store/slices/slice-effect.ts'
import { Scene, type SceneOptions } from '../../../simulation/fixtures/raft-scene.ts'

const LIMITS = { logBytes: 200_000, messageBytes: 1000, inFlightMessages: 2, syncBufferBytes: 100 }
const COUNT = 3000
const VALUE = 'x'.repeat(100)
const LIST_BYTES = COUNT * VALUE.length
const RPUSH = "redis.call('RPUSH', KEYS[1], ARGV[1])"

function sceneWith(add: string, options: SceneOptions = {}): Scene {
  const scene = new Scene({ limits: LIMITS, ...options })
  for (let from = 1; from <= COUNT; from += 500) {
    const script = `for i = ${from}, ${from + 499} do ${add} end return 1`
    assert.equal(scene.call(scene.primary, ['EVAL', script, '1', 'big', VALUE]), ':1')
  }
  return scene
}

function hasPartialValue(scene: Scene, number: number): boolean {
  const { space } = scene.nodeAt(number).node
  const ref = space.findStored(0, Buffer.from('big'), 0, 3)
  return ref !== 0 && space.entries.termOf(ref) === PARTIAL_TERM
}

/** Restarts a node without its data, behind a slow link, and waits until it has the first slices. */
function beginTransfer(scene: Scene, primary: number, number: number): void {
  const { addresses, disks, world } = scene.mesh
  scene.mesh.crash(number, false)
  delete disks[number]
  world.setLink(addresses[primary]!, addresses[number]!, { latencyMsMin: 10, latencyMsMax: 11 })
  scene.runFor(100)
  scene.mesh.start(number)
  scene.runUntil('a slice has arrived', () => hasPartialValue(scene, number))
}

function assertEqualCopies(scene: Scene): void {
  scene.assertHealed()
  assert.equal(new Set(scene.mesh.up.map(({ node }) => digestOfAll(node.space))).size, 1)
}

/** Keeps the primary from encoding ahead, until the result is called. */
function suspendEncoding(scene: Scene, primary: number): () => void {
  const { encoders } = scene.nodeAt(primary).node.space
  const { onAwaited } = encoders
  encoders.onAwaited = () => {}
  return () => {
    encoders.onAwaited = onAwaited
    onAwaited()
  }
}

const WRITES = {
  'a command': ['RPUSH big y'],
  'a script': [['EVAL', `return ${RPUSH}`, '1', 'big', 'y']],
  'a transaction': ['MULTI', 'RPUSH big y', 'EXEC'],
}

for (const [name, requests] of Object.entries(WRITES)) {
  for (const via of ['primary', 'replica'] as const) {
    test(`${name} at the ${via} waits until its key is encoded, and only its own client waits with it`, () => {
      const scene = sceneWith(RPUSH)
      const [primary, replica, receiver] = scene.roles
      const entry = via === 'primary' ? primary : replica
      const [writer, other] = [scene.connect(entry), scene.connect(entry)]
      beginTransfer(scene, primary, receiver)
      const resume = suspendEncoding(scene, primary)
      for (const request of [...requests, 'LLEN big']) writer.send(request)
      other.send('LLEN big')
      other.send('INCR other')
      scene.runFor(100)
      assert.deepEqual(other.replies, [`:${COUNT}`, ':1'])
      assert.equal(writer.replies.length, requests.length - 1)

      resume()
      scene.runUntil('the writer has its replies', () => writer.replies.length > requests.length)
      assert.ok(hasPartialValue(scene, receiver), 'the writer has waited for the receiver')
      assert.match(writer.replies.at(-2)!, new RegExp(`:${COUNT + 1}`))
      assert.equal(writer.replies.at(-1), `:${COUNT + 1}`)
      assertEqualCopies(scene)
      assert.ok(scene.countersAt(receiver).bytesReceived < 1.2 * LIST_BYTES)
    })
  }
}

test('in sharded mode too, no forwarded request overtakes a write that waits for its key', () => {
  const scene = sceneWith(RPUSH, { directives: { placement: 'sharded' } })
  const slot = scene.nodeAt(0).node.space.groups.slotOf(Buffer.from('big'), 0, 3)
  const isPrimary = (number: number): boolean => scene.nodeAt(number).mesh.roles.roles[slot] === SERVING
  const primary = [0, 1, 2].find(isPrimary)!
  const writer = scene.connect((primary + 1) % 3)
  beginTransfer(scene, primary, (primary + 2) % 3)
  const resume = suspendEncoding(scene, primary)
  writer.send('RPUSH big y')
  writer.send('LLEN big')
  scene.runFor(100)
  assert.deepEqual(writer.replies, [])
  resume()
  assert.deepEqual([writer.take(), writer.take()], [`:${COUNT + 1}`, `:${COUNT + 1}`])
})

test('a blocking pop at a replica waits until its key is encoded', () => {
  const scene = sceneWith(RPUSH)
  const [primary, replica, receiver] = scene.roles
  const client = scene.connect(replica)
  beginTransfer(scene, primary, receiver)
  const resume = suspendEncoding(scene, primary)
  client.send('BLPOP big 0')
  scene.runFor(100)
  assert.deepEqual(client.replies, [])
  resume()
  assert.match(client.take(), /big.*xxx/)
  assert.equal(client.call('LLEN big'), `:${COUNT - 1}`)
  assertEqualCopies(scene)
})

const CHANGES = {
  'a script that does not declare the key': ['EVAL', "return redis.call('RPUSH', 'big', 'y')", '0'],
  'LPOP, until the list is gone': 'LPOP big 100',
  RENAME: ['EVAL', "return redis.pcall('RENAME', KEYS[1], 'renamed') and 1", '1', 'big'],
  PEXPIRE: 'PEXPIRE big 1',
  FLUSHDB: 'FLUSHDB',
  SWAPDB: 'SWAPDB 0 1',
}

for (const [name, request] of Object.entries(CHANGES)) {
  test(`a sync ends although the value is changed by ${name}`, () => {
    const scene = sceneWith(RPUSH)
    const [primary, , receiver] = scene.roles
    const client = scene.connect(primary)
    beginTransfer(scene, primary, receiver)
    const { syncsFailed } = scene.countersAt(primary)
    for (let round = 0; !scene.shardAt(receiver).state.isWhole; round++) {
      assert.ok(round < 1000, 'the sync does not end')
      assert.doesNotMatch(client.call(request), /^-/)
      scene.runFor(20)
    }
    assertEqualCopies(scene)
    assert.equal(scene.countersAt(primary).syncsFailed, syncsFailed)
  })
}

test('a hash whose fields keep expiring is sent once', (t) => {
  const add =
    "redis.call('HSET', KEYS[1], i, ARGV[1]) redis.call('HPEXPIRE', KEYS[1], 20 * i, 'FIELDS', 1, i)"
  const scene = sceneWith(add)
  const [primary, , receiver] = scene.roles
  const { encoders, stats } = scene.nodeAt(primary).node.space
  const opened = t.mock.method(encoders.open, 'add')
  beginTransfer(scene, primary, receiver)
  const { expiredFields } = stats
  scene.runUntil('the receiver is whole', () => scene.shardAt(receiver).state.isWhole)
  assert.ok(stats.expiredFields > expiredFields + 10)
  assert.equal(opened.mock.callCount(), 1)
})

test('a member with a disk loads the value that it has received in slices, also from a snapshot of a part of it', () => {
  const scene = sceneWith(RPUSH, { directives: { appendonly: 'yes' } })
  const [primary, , receiver] = scene.roles
  beginTransfer(scene, primary, receiver)
  assert.match(scene.call(receiver, 'BGREWRITEAOF'), /^\+/)
  assert.equal(scene.call(primary, 'RPUSH big y'), `:${COUNT + 1}`)
  assertEqualCopies(scene)
  scene.restart(receiver)
  assertEqualCopies(scene)
  assert.equal(scene.countersAt(receiver).bytesReceived, 0)
})

test('a part of a value is not served after a restart from disk, and not kept by a forced election', () => {
  const scene = sceneWith(RPUSH, { directives: { appendonly: 'yes' } })
  const [primary, replica, receiver] = scene.roles
  scene.call(primary, 'SET small 1')
  beginTransfer(scene, primary, receiver)
  scene.runFor(50)
  const lostIds = [primary, replica].map((number) => scene.nodeAt(number).mesh.settings.id)
  for (const number of [primary, replica, receiver]) scene.mesh.crash(number, false)
  scene.mesh.start(receiver)
  scene.runFor(500)
  assert.ok(hasPartialValue(scene, receiver))
  assert.match(scene.call(receiver, 'READONLY', 'LLEN big'), /^-/)
  for (const id of lostIds) scene.nodeAt(receiver).node.state.mesh.forget(id)
  scene.awaitService(receiver)
  assert.equal(scene.call(receiver, 'GET small'), '"1"')
  assert.equal(scene.call(receiver, 'EXISTS big'), ':0')
})
