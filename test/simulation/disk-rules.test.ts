/*
 * Each persistence rule (disk-rules.ts) has a scenario that passes with the rule and fails without it.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { SENT_BYTES_MAX } from '../../src/store/effects/effect-log.ts'
import { runUntil, runUntilCalm } from './data-scenes.ts'
import { type DISK_RULES, switchOff } from './disk-rules.ts'
import { DiskScene, type DiskSceneOptions } from './disk-scene.ts'

type Scene = (sceneOf: (options?: DiskSceneOptions) => DiskScene) => void
type Role = 'primary' | 'replica' | 'other'

const numbersOf = ({ primary, replicas }: DiskScene) => ({
  primary,
  replica: replicas[0]!,
  other: replicas[1]!,
})

/**
 * Only one disk syncs the request, and that disk is lost in the power failure, so the request must not have been
 * acknowledged.
 */
function syncedOnce(request: string, via: Role, lost: Role): Scene {
  return (sceneOf) => {
    const scene = sceneOf()
    const { disks } = scene.mesh
    const numbers = numbersOf(scene)
    const client = scene.at(numbers[via])
    client.call('SET a old')
    scene.runFor(2000)
    const images = disks.map(({ image }) => image)
    for (const number of scene.numbers) if (number !== numbers[lost]) disks[number]!.hangsAt = /^log/
    client.send(request)
    scene.runFor(300)
    scene.losePower()
    for (const [number, disk] of disks.entries()) {
      disk.hangsAt = undefined
      disk.image = number === numbers[lost] ? new Map() : images[number]!
    }
    scene.start()
    runUntilCalm(scene.mesh)
    assert.deepEqual(scene.call('GET a'), ['"old"'])
    assert.deepEqual(client.replies, [], 'violation: a confirmed write is lost')
  }
}

/**
 * The primary has half of a transaction that no other node received, and returns after the others have continued
 * without it.
 */
function rolledBack(after: (scene: DiskScene) => void): Scene {
  return (sceneOf) => {
    const scene = sceneOf()
    const { mesh, primary } = scene
    const { replica } = numbersOf(scene)
    const client = scene.at(primary)
    mesh.isolate(mesh.addresses[primary]!, true)
    client.send('MSET a 1 b 1')
    scene.runFor(100)
    scene.losePower([primary])
    scene.runFor(20_000)
    assert.deepEqual(['SET a 2', 'EXISTS b'].map(scene.at(replica).call), ['+OK', ':0'])
    mesh.isolate(mesh.addresses[primary]!, false)
    scene.start([primary])
    runUntilCalm(mesh)
    scene.runFor(60_000)
    after(scene)
    assert.deepEqual(scene.call('EXISTS b'), [':0'], 'violation: half of a transaction is there')
  }
}

const SHORT_MEMORY = { 'tombstones-min-age': '60', 'hints-max-age': '20', 'repair-interval': '20' }

const SCENES: Readonly<Record<keyof typeof DISK_RULES, Scene>> = {
  'acknowledgements-wait': syncedOnce('SET a new', 'primary', 'primary'),
  'own-vote': syncedOnce('SET a new', 'primary', 'replica'),
  'no-early-replies': syncedOnce('SET a new', 'replica', 'replica'),
  'frames-wait': syncedOnce('FLUSHALL', 'primary', 'primary'),
  'tails-are-stored': rolledBack(() => {}),
  'forgetting-is-logged': rolledBack((scene) => scene.restart()),

  'in-doubt-stays-open'(sceneOf) {
    const scene = sceneOf()
    const { primary, replica } = numbersOf(scene)
    const client = scene.at(replica)
    client.call('INCR n')
    scene.runFor(1000)
    // The next write reaches the disk of the primary, and no other node.
    scene.mesh.nodes[primary]!.mesh.pool.context.flush = () => {}
    client.send('INCR n')
    scene.runFor(30)
    scene.mesh.crash(primary, false)
    scene.runFor(5000)
    assert.deepEqual(client.replies, [], 'violation: a write that is on a disk has run again')
  },

  'terms-are-stored'(sceneOf) {
    const scene = sceneOf()
    const termOf = (): number =>
      Math.max(...scene.mesh.up.map(({ mesh }) => mesh.replication.claims.highestTerm))
    for (let count = 0; count < 4; count++) {
      const before = termOf()
      scene.restart()
      assert.ok(termOf() > before, 'violation: a term is used twice')
    }
  },

  'purge-marks-are-stored'(sceneOf) {
    const scene = sceneOf({ directives: SHORT_MEMORY })
    const { disks, up } = scene.mesh
    scene.call('SET removed 1', 'WAIT 2 0')
    const backup = disks[1]!.image
    scene.call('DEL removed', 'WAIT 2 0')
    scene.runFor(600_000)
    assert.ok(up.every(({ node }) => node.space.tombstones!.count === 0))
    for (const number of scene.numbers) scene.save(number)
    scene.losePower()
    disks[1]!.image = backup
    scene.start()
    runUntilCalm(scene.mesh)
    scene.runFor(30_000)
    assert.deepEqual(scene.call('EXISTS removed'), [':0'], 'violation: a removed key is back')
  },

  'taken-values-are-logged'(sceneOf) {
    const scene = sceneOf({ size: 1 })
    const keys = Array.from({ length: 100 }, (_, at) => at)
    scene.call(...keys.map((at) => `RPUSH old${at} ${'v'.repeat(SENT_BYTES_MAX)}`))
    const client = scene.at(0)
    scene.mesh.nodes[0]!.save()
    runUntil(scene.mesh, 'the walk has begun', () => scene.diskOf(0).figures.saving!.keys > 30, 1)
    for (const at of keys) client.send(`RENAME old${at} new${at}`)
    runUntil(scene.mesh, 'the snapshot is written', () => scene.diskOf(0).figures.saves === 1)
    scene.restart()
    assert.deepEqual(scene.call('DBSIZE'), [':100'], 'violation: a renamed key is lost')
  },

  'members-are-synced-first'(sceneOf) {
    const scene = sceneOf({ size: 1, directives: { placement: 'spread' } })
    const { mesh } = scene
    const disk = mesh.disks[0]!
    scene.call('SET a 1')
    scene.runFor(2000)
    const manifests = [...disk.image].filter(([name]) => name.startsWith('manifest'))
    disk.hangsAt = /^manifest/
    for (let count = 0; count < 3; count++) mesh.grow()
    scene.runFor(15_000)
    const clients = Array.from({ length: 20 }, () => scene.at(1))
    for (const [at, client] of clients.entries()) client.send(`SET k${at} 1`)
    scene.runFor(500)
    scene.losePower()
    disk.hangsAt = undefined
    disk.image = new Map([...disk.image, ...manifests])
    scene.start([0])
    scene.runFor(15_000)
    for (const [at, { replies }] of clients.entries())
      if (replies[0] === '+OK')
        assert.notEqual(scene.at(0).call(`EXISTS k${at}`), ':0', 'violation: a confirmed write is lost')
  },

  'all-holders-are-present'(sceneOf) {
    const scene = sceneOf()
    const { mesh } = scene
    scene.call('SET changed old', 'SET removed old', 'WAIT 2 0')
    const haveMembers = (count: number) => () =>
      mesh.up.every((node) => node.mesh.members.agreed.size === count && node.mesh.isReady)
    for (const number of [0, 1]) {
      scene.losePower([number])
      runUntil(mesh, 'the node is removed', haveMembers(2))
      mesh.grow()
      runUntil(mesh, 'another has joined', haveMembers(3))
      scene.runFor(20_000)
    }
    scene.call('SET changed new', 'DEL removed')
    scene.losePower()
    for (const numbers of [[0, 1], [2], [3]]) {
      scene.start(numbers)
      scene.runFor(60_000)
      assert.match(
        scene.at(0).call('GET changed'),
        /^-LOADING the mesh is waiting/,
        'violation: old disks serve',
      )
    }
    scene.start([4])
    runUntilCalm(mesh)
    assert.deepEqual(['GET changed', 'EXISTS removed'].map(scene.at(0).call), ['"new"', ':0'])
  },

  'all-holders-are-heard'(sceneOf) {
    const scene = sceneOf({ size: 1, directives: { placement: 'spread' } })
    const { mesh } = scene
    const keys = Array.from({ length: 50 }, (_, at) => `k${at}`)
    scene.call(...keys.map((key) => `SET ${key} 1`))
    const backup = mesh.disks[0]!.image
    for (let count = 0; count < 4; count++) mesh.grow()
    // The new nodes are owners, and no key has reached their disks.
    runUntil(
      mesh,
      'all are holders',
      () =>
        scene.numbers.every((number) => scene.diskOf(number).manifest.current?.roll?.holders.length === 5),
      1,
    )
    scene.runFor(20)
    scene.losePower()
    for (const disk of mesh.disks) disk.image = new Map(disk.image).set('log.1', Buffer.alloc(0))
    mesh.disks[0]!.image = new Map(mesh.disks[0]!.image).set('log.1', backup.get('log.1')!)
    scene.start()
    mesh.disks[0]!.syncMsMax = 1000
    runUntil(mesh, 'a new node is a member', () => mesh.nodes[1]!.mesh.members.isUp, 1)
    const clients = keys.map(() => scene.at(1))
    for (const [at, client] of clients.entries()) client.send(`INCR k${at}`)
    for (const client of clients) assert.equal(client.take(), ':2', 'violation: a confirmed write is lost')
  },

  'syncs-every-second'(sceneOf) {
    const scene = sceneOf({ size: 1, directives: { appendfsync: 'everysec' } })
    scene.runFor(2000)
    const { log } = scene.diskOf(0)
    scene.at(0).send('SET a 1')
    scene.runFor(1000)
    assert.ok(log.synced >= log.ticket, 'violation: a write of more than a second ago is at risk')
  },
}

for (const [rule, scene] of Object.entries(SCENES)) {
  test(`the scenario for rule ${rule} passes`, () => scene((options) => new DiskScene(options)))
  test(`the scenario for rule ${rule} fails without the rule`, () =>
    assert.throws(
      () => scene((options) => new DiskScene({ ...options, onNode: switchOff(rule) })),
      /violation: /,
    ))
}
