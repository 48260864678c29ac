/*
 * Quorums, hinted handoff, tombstones, Merkle repair and read repair each have a job beside the log. Every test runs the same
 * scene with and without one of them.
 */
// runner: slots 32

import assert from 'node:assert/strict'
import test from 'node:test'
import type { Attributes, TracerPort } from '../../../../src/runtime/tracing/spans.ts'
import { parseTraceparent } from '../../../../src/runtime/tracing/traceparent.ts'
import { failOver } from '../../../simulation/fixtures/failover-helpers.ts'
import { Scene, type SceneOptions } from '../../../simulation/fixtures/raft-scene.ts'

const KEY_COUNT = 5000
const CONTEXT = parseTraceparent(`00-${'1'.repeat(32)}-${'2'.repeat(16)}-01`)!

/** `spans` has the attributes of the last successful span of each name. */
function createTracedScene({ directives, ...options }: SceneOptions) {
  const spans = new Map<string, Attributes | undefined>()
  const tracer: TracerPort = {
    random: () => 0,
    start: (name) => ({
      context: CONTEXT,
      end: (error, attributes) => void (error === undefined && spans.set(name, attributes)),
    }),
  }
  return { scene: new Scene({ ...options, tracer, directives: { ...directives, tracing: 'yes' } }), spans }
}

/** Makes a replica miss more writes than the log holds, to 50 of the keys. */
function fallBehindLog(options: SceneOptions) {
  const { scene, spans } = createTracedScene({ ...options, limits: { logBytes: 2000, keysPerMessage: 256 } })
  const [primary, replica] = scene.roles
  const address = scene.mesh.addresses[replica]!
  scene.fill('key', KEY_COUNT)
  scene.runFor(1000)
  scene.mesh.isolate(address, true)
  scene.runFor(3000)
  for (let count = 1; count <= 50; count++)
    scene.call(primary, count % 2 === 0 ? `DEL key${count}` : `SET key${count} new`)
  scene.fill('key', 1, 'x'.repeat(3000))
  const hintCount = scene.nodeAt(primary).node.state.mesh.hints()[0]!.count
  const before = { ...scene.countersAt(primary) }
  spans.clear()
  scene.mesh.isolate(address, false)
  scene.assertHealed()
  const { keysCompared, keysSent } = scene.countersAt(primary)
  const replayed = scene.statAt(primary, 'mesh_hints_replayed') - before.hintsReplayed
  return {
    compared: keysCompared - before.keysCompared,
    sent: keysSent - before.keysSent,
    hintCount,
    replayed,
    spans,
  }
}

/** Removes a key from one copy behind the back of the log, as a bug or corrupt memory would. */
function damage(scene: Scene, number: number, key: string): void {
  scene.nodeAt(number).mesh.replication.host.store.remove(`\0${key}`)
}

function readAfterFailover(scene: Scene, number: number, key: string): string {
  assert.equal(failOver(scene.mesh, number, number), 'OK')
  return scene.call(number, `GET ${key}`)
}

test('without a write quorum, an acknowledged write is lost with its primary', () => {
  const outcomeAt = (level: string): string[] => {
    const scene = new Scene({ directives: { 'write-consistency': level } })
    const [primary, replica] = scene.roles
    const client = scene.connect(primary)
    scene.mesh.isolate(scene.mesh.addresses[primary]!, true)
    const [reply] = client.call('SET key value').split(' ')
    scene.awaitService(replica)
    return [reply!, scene.call(replica, 'GET key')]
  }
  assert.deepEqual(outcomeAt('quorum'), ['-TIMEOUT', '(nil)'])
  assert.deepEqual(outcomeAt('one'), ['+OK', '(nil)'])
})

test('the metrics and the span of a write show how many replicas have acknowledged it', () => {
  const { scene, spans } = createTracedScene({ directives: { 'tracing-sample-every': '1' } })
  const [primary, replica, other] = scene.roles
  scene.mesh.crash(other, false)
  assert.equal(scene.call(primary, 'SET key value'), '+OK')
  scene.runFor(100)
  assert.equal(spans.get('ReplicaFanout')?.['mesh.acks'], 1)
  scene.mesh.isolate(scene.mesh.addresses[replica]!, true)
  assert.match(scene.call(primary, 'SET key unconfirmed'), /^-TIMEOUT/)
  assert.deepEqual(
    ['sent', 'unconfirmed'].map((name) => scene.statAt(primary, `mesh_batches_${name}`)),
    [2, 1],
  )
})

test('without hints, a replica that is behind the log must compare far more keys', () => {
  const hinted = fallBehindLog({})
  assert.ok(hinted.hintCount >= 50 && hinted.replayed >= 50 && hinted.compared <= 52, JSON.stringify(hinted))
  assert.equal(hinted.spans.get('HintReplay')?.['mesh.keys'], hinted.sent)
  const unhinted = fallBehindLog({ directives: { 'hinted-handoff': 'no' } })
  assert.equal(unhinted.replayed, 0)
  assert.ok(unhinted.compared > 20 * hinted.compared)
})

test('the Merkle descent sends only the keys that differ, where an empty replica needs all of them', () => {
  const { sent, spans } = fallBehindLog({ directives: { 'hinted-handoff': 'no' } })
  assert.ok(sent <= 27, `${sent} keys`)
  assert.equal(spans.get('MerkleSync')?.['mesh.keys'], sent)
  const scene = new Scene({ limits: { logBytes: 2000 } })
  const [primary, replica] = scene.roles
  scene.fill('key', KEY_COUNT)
  scene.restart(replica)
  scene.assertHealed()
  assert.ok(scene.statAt(primary, 'mesh_rebalance_keys_out') >= KEY_COUNT)
})

test('without anti-entropy, a key that a replica has lost is gone after a failover', () => {
  const outcomeWith = (repair: string) => {
    const { scene, spans } = createTracedScene({ directives: { repair, 'repair-interval': '5' } })
    const [primary, replica] = scene.roles
    scene.fill('key', 500)
    scene.runFor(100)
    damage(scene, replica, 'key7')
    scene.runFor(6000)
    const repaired = scene.statAt(primary, 'mesh_repair_keys_pushed')
    return [repaired, spans.has('AntiEntropy'), readAfterFailover(scene, replica, 'key7')]
  }
  assert.deepEqual(outcomeWith('yes'), [1, true, '"value"'])
  assert.deepEqual(outcomeWith('no'), [0, false, '(nil)'])
})

test('if anti-entropy finds both replicas against the primary, the primary hands over and is repaired', () => {
  const scene = new Scene({ directives: { 'repair-interval': '5' } })
  const [primary] = scene.roles
  scene.fill('key', 500)
  damage(scene, primary, 'key7')
  scene.runFor(6000)
  scene.assertHealed()
  assert.notEqual(scene.primary, primary)
  assert.equal(scene.call(primary, 'READONLY', 'GET key7'), '"value"')
})

test('without read repair, a read at ALL leaves a damaged copy as it is', () => {
  const outcomeWith = (readRepair: string) => {
    const { scene, spans } = createTracedScene({ directives: { 'read-repair': readRepair, repair: 'no' } })
    const [primary, replica] = scene.roles
    scene.fill('key', 500)
    scene.runFor(100)
    damage(scene, replica, 'key7')
    assert.equal(scene.call(primary, 'MESH CONSISTENCY READ ALL', 'GET key7'), '"value"')
    scene.runFor(500)
    const repaired = scene.statAt(primary, 'mesh_read_repairs_repaired')
    return [repaired, spans.get('MerkleSync')?.['mesh.keys'], readAfterFailover(scene, replica, 'key7')]
  }
  assert.deepEqual(outcomeWith('yes'), [1, 1, '"value"'])
  assert.deepEqual(outcomeWith('no'), [0, undefined, '(nil)'])
})

test('without its tombstone, WATCH of a missing key cannot tell which key was deleted, and must abort', () => {
  const outcomeOf = (deletedKey: string, isPurged: boolean): string => {
    const scene = new Scene()
    const [primary, replica] = scene.roles
    const client = scene.connect(replica)
    client.call('WATCH {slot}watched')
    scene.call(primary, `SET ${deletedKey} value`, `DEL ${deletedKey}`)
    scene.runFor(isPurged ? 12_000 : 1000)
    assert.equal(scene.statAt(primary, 'mesh_tombstones'), isPurged ? 0 : 1)
    return execAt(client) === '[+OK]' ? 'committed' : 'aborted'
  }
  assert.deepEqual(
    [outcomeOf('{slot}watched', false), outcomeOf('{slot}other', false)],
    ['aborted', 'committed'],
  )
  assert.deepEqual([outcomeOf('{slot}watched', true), outcomeOf('{slot}other', true)], ['aborted', 'aborted'])
})

for (const removal of ['FLUSHDB', 'SWAPDB 0 1', 'PEXPIRE watched 1']) {
  test(`WATCH through a replica notices that a missing key was created, and removed by ${removal}`, () => {
    const scene = new Scene()
    const [primary, replica] = scene.roles
    const client = scene.connect(replica)
    client.call('WATCH watched')
    scene.call(primary, 'SET watched value', removal)
    scene.runFor(60_000)
    assert.equal(execAt(client), '(nil-array)')
  })
}

function execAt(client: { call(request: string): string }): string {
  for (const request of ['MULTI', 'SET result 1']) client.call(request)
  return client.call('EXEC')
}

test('a primary keeps no tombstones until a missing key is watched through another node', () => {
  const scene = new Scene()
  const [primary, replica] = scene.roles
  const client = scene.connect(replica)
  scene.call(primary, 'SET existing value')
  scene.connect(primary).call('WATCH watched')
  client.call('WATCH existing')
  scene.call(primary, 'SET watched value', 'DEL watched')
  assert.equal(scene.statAt(primary, 'mesh_tombstones'), 0)
  client.call('WATCH watched')
  scene.runFor(60_000)
  assert.equal(execAt(client), '[+OK]', 'neither the earlier removal nor a long wait aborts the first WATCH')
  scene.call(primary, 'DEL existing')
  assert.equal(scene.statAt(primary, 'mesh_tombstones'), 1)
})

for (const failovers of [1, 2]) {
  test(`a later WATCH does not hide a removal that had no tombstone, after ${failovers} failovers`, () => {
    const scene = new Scene()
    const [first, second, replica] = scene.roles
    const [early, late] = [scene.connect(replica), scene.connect(replica)]
    early.call('WATCH watched')
    const successors = [second, first].slice(0, failovers)
    for (const successor of successors) {
      assert.equal(scene.call(successor, 'CLUSTER FAILOVER'), '+OK')
      scene.runFor(500)
    }
    scene.call(replica, 'SET watched value', 'DEL watched')
    assert.equal(scene.statAt(successors.at(-1)!, 'mesh_tombstones'), 0)
    late.call('WATCH watched')
    assert.deepEqual([execAt(early), execAt(late)], ['(nil-array)', '[+OK]'])
  })
}

test("a primary that has adopted its predecessor's hash secret finds its tombstones", () => {
  const scene = new Scene()
  const [, successor, replica] = scene.roles
  assert.equal(scene.call(successor, 'CLUSTER FAILOVER'), '+OK')
  scene.runFor(500)
  const client = scene.connect(replica)
  client.call('WATCH watched')
  scene.call(successor, 'SET watched value', 'DEL watched')
  assert.equal(execAt(client), '(nil-array)')
})

test('a replica keeps an expired key, because a PERSIST may be on its way', () => {
  const scene = new Scene()
  const [primary, replica] = scene.roles
  const { addresses, world } = scene.mesh
  scene.call(primary, 'SET key value PX 200')
  scene.runFor(100)
  world.setLink(addresses[primary]!, addresses[replica]!, { latencyMsMin: 400, latencyMsMax: 401 })
  assert.equal(scene.call(primary, 'PERSIST key'), ':1')
  scene.runFor(150)
  assert.equal(scene.call(replica, 'READONLY', 'GET key'), '(nil)')
  scene.runFor(300)
  assert.equal(scene.call(replica, 'READONLY', 'GET key'), '"value"')
  assert.equal(scene.statAt(replica, 'mesh_effects_gaps'), 0)
})
