/*
 * The primary dies before the replies to forwarded writes have arrived (src/routing/forwarding/resolver.ts). The clients are
 * connected to a standby, which has no copy of its own to learn from.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { isDeepStrictEqual } from 'node:util'
import { Scene, testIdleAndLoaded } from './scene.ts'

const WITH_STANDBY = { size: 4 }

function cutRepliesToStandby(scene: Scene): void {
  const [primary, , , standby] = scene.roles
  scene.mesh.world.cut(scene.mesh.addresses[primary]!, scene.mesh.addresses[standby!]!)
}

function crashPrimarySoon(scene: Scene): void {
  const { primary } = scene
  scene.runFor(20)
  scene.mesh.crash(primary, false)
}

/** A client of a forwarded write with an unknown outcome gets -TIMEOUT, or is disconnected. */
function assertUnknownOutcome(scene: Scene, { replies, state }: ReturnType<Scene['connect']>): void {
  scene.runUntil('the client has an outcome', () => replies.length > 0 || state.isClosed)
  assert.match(replies[0] ?? 'closed', /^(-TIMEOUT|closed)/)
}

testIdleAndLoaded(
  'the successor settles the plain writes that were in flight, and never runs a script again',
  WITH_STANDBY,
  (scene) => {
    const [primary, , , standby] = scene.roles
    const [replicated, unsent, script] = [0, 1, 2].map(() => scene.connect(standby!))
    cutRepliesToStandby(scene)
    replicated!.send('INCR replicated')
    scene.runFor(20)
    // As if the script had exhausted the primary.
    scene.mesh.world.pause(scene.mesh.addresses[primary]!)
    unsent!.send('INCR unsent')
    script!.send(['EVAL', "return redis.call('INCR', KEYS[1])", '1', 'script'])
    scene.runFor(20)
    scene.mesh.crash(primary, false)
    assert.deepEqual([replicated!.take(), unsent!.take()], [':1', ':1'])
    assertUnknownOutcome(scene, script!)
    assert.equal(scene.call(standby!, 'MGET replicated unsent script'), '["1", "1", (nil)]')
    const counts = ['delivered', 'resent', 'unknown'].map((outcome) =>
      scene.statAt(standby!, `mesh_lost_replies_${outcome}`),
    )
    // The standby's own writer has one more request in flight.
    const expected = scene.isLoaded
      ? [
          [2, 1, 1],
          [1, 2, 1],
        ]
      : [[1, 1, 1]]
    assert.ok(
      expected.some((each) => isDeepStrictEqual(each, counts)),
      counts.join(),
    )
    scene.assertNothingLost(standby!)
  },
)

testIdleAndLoaded(
  'a write that two primaries have died with is not sent to a third',
  { size: 6, replicationFactor: 5 },
  (scene) => {
    const standby = scene.roles.at(-1)!
    const client = scene.connect(standby)
    let victimCount = 0
    // The write kills every node that runs it, before that can replicate it.
    for (const number of scene.roles) {
      const { addresses, world } = scene.mesh
      const { batches } = scene.nodeAt(number).mesh.raft!
      const propose = batches.propose.bind(batches)
      batches.propose = () => {
        if (!batches.out.copy().includes('poison')) return propose()
        batches.out.clear()
        batches.receipts.clear()
        victimCount++
        scene.mesh.isolate(addresses[number]!, true)
        world.at(world.nowMs, () => scene.mesh.crash(number, false))
      }
    }
    client.send('SET poison 1')
    assert.match(client.take(), /^-TRYAGAIN/)
    scene.assertNothingLost(standby)
    assert.equal(victimCount, 2)
  },
)

test('a write whose reply is too long for its receipt has an unknown outcome, and is not repeated', () => {
  const scene = new Scene(WITH_STANDBY)
  const standby = scene.roles[3]!
  const client = scene.connect(standby)
  client.call(['RPUSH', 'list', 'x'.repeat(70_000), 'second'])
  cutRepliesToStandby(scene)
  client.send('LPOP list')
  crashPrimarySoon(scene)
  assertUnknownOutcome(scene, client)
  assert.equal(scene.call(standby, 'LRANGE list 0 -1'), '["second"]')
})

test('a write whose entry has been trimmed has an unknown outcome, and is not repeated', () => {
  const scene = new Scene({ ...WITH_STANDBY, limits: { logBytes: 2000 } })
  const standby = scene.roles[3]!
  const client = scene.connect(standby)
  cutRepliesToStandby(scene)
  client.send('INCR counter')
  scene.runFor(5)
  scene.fill('key', 600)
  crashPrimarySoon(scene)
  assertUnknownOutcome(scene, client)
  assert.equal(scene.call(standby, 'GET counter'), '"1"')
})

test('a write that changed nothing is refused rather than repeated after a later write of its connection', () => {
  const scene = new Scene(WITH_STANDBY)
  const standby = scene.roles[3]!
  const client = scene.connect(standby)
  cutRepliesToStandby(scene)
  client.send('DEL key')
  client.send('SET key value')
  crashPrimarySoon(scene)
  assert.match(client.take(), /^-TRYAGAIN/)
  assert.equal(client.take(), '+OK')
  assert.equal(scene.call(standby, 'GET key'), '"value"')
})

for (const fate of ['stays down', 'restarts']) {
  test(`a blocking pop that was served in a partition does not return nil if its primary then dies and ${fate}`, () => {
    const scene = new Scene()
    const [primary, replica] = scene.roles
    const address = scene.mesh.addresses[replica]!
    const client = scene.connect(replica)
    client.send('BLPOP queue 0.8')
    scene.runFor(100)
    scene.mesh.isolate(address, true)
    assert.equal(scene.call(primary, 'RPUSH queue job'), ':1')
    scene.runFor(2000)
    scene.mesh.crash(primary, false)
    if (fate === 'restarts') scene.mesh.start(primary)
    scene.mesh.isolate(address, false)
    assertUnknownOutcome(scene, client)
  })
}
