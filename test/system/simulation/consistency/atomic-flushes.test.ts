/*
 * A flush takes effect once, and never between the writes of a transaction or script.
 */
// runner: slots 256

import assert from 'node:assert/strict'
import test from 'node:test'
import { connect } from '../../../simulation/fixtures/client-fixture.ts'
import { DiskFixture } from '../../../simulation/fixtures/disk-fixture.ts'
import { primaryOf } from '../../../simulation/fixtures/failover-helpers.ts'
import { repeat, runUntil, runUntilStable } from '../../../simulation/harness/data-helpers.ts'
import { DataMesh } from '../../../simulation/harness/data-mesh.ts'

const UNITS = 60
const KEYS = Array.from({ length: UNITS }, (_, at) => `{a}${at}`)
const SCRIPT = "redis.call('SET', KEYS[1], 1) return redis.call('INCR', KEYS[2])"

function setUp(placement: string, offsetMs = 0) {
  const mesh = new DataMesh({
    seed: 1,
    size: 3,
    replicationFactor: 3,
    areDatagramsBlocked: false,
    directivesOf: () => ({ placement }),
  })
  runUntilStable(mesh)
  mesh.world.setSkew(mesh.addresses[1]!, { offsetMs })
  return { mesh, at: (number: number) => connect(mesh, mesh.nodes[number % 3]!) }
}

/** Creates a key and counts it, so the counter always equals the number of keys. */
function unitOf(key: string, isScript: boolean): (string | string[])[] {
  return isScript ? [['EVAL', SCRIPT, '2', key, '{a}']] : ['MULTI', `SET ${key} 1`, 'INCR {a}', 'EXEC']
}

for (const placement of ['single-primary', 'sharded'])
  for (const offsetMs of [0, 700])
    test(`a flush splits no transaction or script: ${placement}, skew of ${offsetMs} ms`, () => {
      const { at, mesh } = setUp(placement, offsetMs)
      const writers = KEYS.map((_, number) => at(number))
      for (let round = 0; round < 6; round++) {
        const flushers = round < 3 ? [at(round)] : [at(round), at(round + 1)]
        const reader = at(round)
        reader.call('FLUSHALL')
        for (const [number, writer] of writers.entries()) {
          if (number === 10) for (const flusher of flushers) flusher.send('FLUSHDB')
          for (const request of unitOf(KEYS[number]!, number % 4 === 0)) writer.send(request)
          mesh.world.runFor(0.3)
        }
        mesh.world.runFor(50)
        for (const flusher of flushers) assert.equal(flusher.take(), '+OK')
        for (const writer of writers) assert.match(writer.replies.splice(0).at(-1)!, /^\[?("?\+OK"?, )?:\d+/)
        assert.equal(reader.call(['EXISTS', ...KEYS]), reader.call('INCRBY {a} 0'), `round ${round}`)
      }
    })

test('no request waits if the coordinator of a flush freezes', () => {
  const { at, mesh } = setUp('single-primary')
  const primary = mesh.up.findIndex(({ mesh }) => mesh.roles.primaryId(0) === mesh.settings.id)
  const coordinator = (primary + 1) % 3
  const client = at(primary)
  at(coordinator).send('FLUSHALL')
  runUntil(mesh, 'the flush is forwarded', () => mesh.nodes[coordinator]!.mesh.forwards.count > 0, 0.05)
  mesh.world.pause(mesh.addresses[coordinator]!)
  client.send('SET a 1')
  mesh.world.runFor(200)
  assert.deepEqual(client.replies, ['+OK'])
})

for (const hasUnsyncedWrite of [false, true])
  test(`a flush splits no transaction if its coordinator's disk hangs ${hasUnsyncedWrite ? 'before' : 'during'} it`, () => {
    const fixture = new DiskFixture()
    const coordinator = fixture.replicas[0]!
    const disk = fixture.mesh.disks[coordinator]!
    fixture.call(...unitOf(KEYS[0]!, false))
    fixture.runFor(1000)
    disk.impair('hung')
    if (hasUnsyncedWrite) fixture.call('SET b 1')
    const flusher = fixture.at(coordinator)
    flusher.send('FLUSHALL')
    fixture.runFor(1000)
    fixture.call(...unitOf(KEYS[1]!, false))
    fixture.runFor(8000)
    disk.recover()
    fixture.runFor(100)
    fixture.restart()
    assert.deepEqual(fixture.call(['EXISTS', ...KEYS], 'INCRBY {a} 0'), [':1', ':1'])
    assert.deepEqual(flusher.replies, ['+OK'])
  })

test('the flush of a primary that has just been isolated is rolled back', () => {
  const { at, mesh } = setUp('single-primary')
  const client = at(0)
  client.call('SET a 1')
  mesh.isolate(mesh.addresses[0]!, true)
  assert.match(client.call('FLUSHALL'), /^-TIMEOUT/)
  mesh.isolate(mesh.addresses[0]!, false)
  runUntilStable(mesh)
  assert.equal(client.call('GET a'), '"1"')
})

test('back-to-back flushes do not starve other requests', () => {
  const { at, mesh } = setUp('single-primary')
  const primary = primaryOf(mesh)
  const client = at(primary)
  const flushers = Array.from({ length: 20 }, () => repeat(mesh, (primary + 1) % 3, 'FLUSHALL'))
  runUntil(mesh, 'all are flushing', () => flushers.every(({ history }) => history.length > 1), 1)
  const startMs = mesh.world.nowMs
  assert.equal(client.call('SET a 1'), '+OK')
  assert.ok(mesh.world.nowMs - startMs < 20, `${mesh.world.nowMs - startMs} ms`)
})
