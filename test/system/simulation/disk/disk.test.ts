/*
 * Tests persistence in the simulator: what survives a power loss, how the mesh resumes, and stale, full, slow or failing
 * disks.
 */
// runner: slots 256

import assert from 'node:assert/strict'
import test from 'node:test'
import { DiskFailure } from '../../../../src/disk/data-directory.ts'
import { MANIFEST_NAMES } from '../../../../src/disk/manifest.ts'
import { slotOf } from '../../../../src/store/index/hash-slot.ts'
import { hashBytes } from '../../../../src/store/xxhash.ts'
import { DiskFixture } from '../../../simulation/fixtures/disk-fixture.ts'
import { runUntil, runUntilStable } from '../../../simulation/harness/data-helpers.ts'
import { withFlippedBit } from '../../../support/simulated-disk.ts'

const LIBRARY = "#!lua name=mine\nredis.register_function('seven', function() return 7 end)"
const WRITES = [
  ...[
    'SET string 1 EX 100000',
    'INCRBY string 41',
    'SET gone 1',
    'DEL gone',
    'APPEND text abc',
    'SETBIT bits 99 1',
  ],
  ...['RPUSH list a b c', 'LPOP list', 'HSET hash a 1 b 2', 'HEXPIRE hash 100000 FIELDS 1 a', 'SADD set a b'],
  ...['ZADD sorted 1 a 2 b', 'XADD stream 1-1 a 1', 'XGROUP CREATE stream group 0', 'PFADD counted a b'],
  ...['XREADGROUP GROUP group me STREAMS stream >', 'JSON.SET json $ {"a":[1]}', 'RENAME set renamed'],
  ...['SELECT 3', 'SET elsewhere 1', 'SWAPDB 3 4', 'SELECT 5', 'SET flushed 1', 'FLUSHDB', 'SELECT 0'],
  ...['CONFIG SET timeout 77', 'ACL SETUSER ada on >secret ~* +get'],
  ['FUNCTION', 'LOAD', LIBRARY],
  ['SCRIPT', 'LOAD', 'return 1'],
]
const READS = [
  ...['GET string', 'PEXPIRETIME string', 'EXISTS gone set', 'GET text', 'BITCOUNT bits', 'LRANGE list 0 -1'],
  ...['HMGET hash a b', 'HPEXPIRETIME hash FIELDS 2 a b', 'SCARD renamed', 'ZRANGE sorted 0 -1 WITHSCORES'],
  ...['XRANGE stream - +', 'XPENDING stream group', 'PFCOUNT counted', 'JSON.GET json', 'DBSIZE'],
  ...['SELECT 4', 'GET elsewhere', 'SELECT 5', 'DBSIZE', 'CONFIG GET timeout', 'ACL GETUSER ada'],
  ...['FCALL seven 0', 'EVALSHA e0e1f9fabfc9d4800c877a703b823ac0578ff8db 0'],
]
const isError = (reply: string): boolean => reply.startsWith('-')

for (const size of [1, 3])
  for (const savedAfter of [undefined, 10, WRITES.length])
    test(`a mesh of ${size} restores keys, settings, users, scripts and functions (writes in the snapshot: ${savedAfter ?? 'none'})`, () => {
      const scenario = new DiskFixture({ size })
      const replies = scenario.call(...WRITES.slice(0, savedAfter))
      if (savedAfter !== undefined) for (const number of scenario.numbers) scenario.save(number)
      replies.push(...scenario.call(...WRITES.slice(savedAfter ?? WRITES.length)))
      const before = scenario.call(...READS)
      assert.deepEqual([...replies, ...before].filter(isError), [])
      const identityOf = () => scenario.mesh.nodes[0]!.mesh.membership.identity.meshId
      const identity = identityOf()
      for (let count = 0; count < 2; count++) {
        scenario.restart()
        assert.deepEqual(scenario.call(...READS), before)
        assert.deepEqual(identityOf(), identity)
      }
    })

test('a sharded mesh restarts in sharded mode', () => {
  const scenario = new DiskFixture()
  assert.deepEqual(scenario.call('SET a 1', 'MESH PLACEMENT sharded').filter(isError), [])
  runUntil(
    scenario.mesh,
    'the mesh is sharded',
    () => scenario.mesh.isStable && !scenario.mesh.up[0]!.mesh.roles.isSinglePrimary,
  )
  scenario.restart()
  assert.ok(scenario.mesh.up.every(({ mesh }) => !mesh.roles.isSinglePrimary))
  assert.equal(scenario.at(1).call('GET a'), '"1"')
})

test('persistence can be enabled node by node in a running mesh', () => {
  const directives = { appendonly: 'no' }
  const scenario = new DiskFixture({ directives })
  scenario.call('SET a 1')
  directives.appendonly = 'yes'
  for (const number of scenario.numbers) {
    scenario.mesh.crash(number, false)
    scenario.start([number])
    runUntilStable(scenario.mesh)
    scenario.call('INCR a')
  }
  scenario.restart()
  assert.deepEqual(scenario.call('GET a'), ['"4"'])
})

test('a node that restarts fetches only what it has missed', () => {
  const scenario = new DiskFixture()
  const value = 'v'.repeat(5000)
  scenario.call(...Array.from({ length: 200 }, (_, at) => `SET old${at} ${value}`), 'WAIT 2 0')
  const away = scenario.replicas[0]!
  scenario.losePower([away])
  scenario.call('SET new 1', 'DEL old0')
  scenario.start([away])
  runUntilStable(scenario.mesh)
  scenario.runFor(30_000)
  assert.equal(scenario.mesh.nodes[away]!.node.space.keyCount[0], 200)
  const { writtenBytes } = scenario.diskOf(away).stats
  assert.ok(writtenBytes < 4 * value.length, `${writtenBytes} bytes went into its log`)
})

test('with everysec the mesh waits for a machine, errors name it, and forget proceeds without it', () => {
  const scenario = new DiskFixture({ directives: { appendfsync: 'everysec' } })
  scenario.call('SET a 1', 'WAITAOF 1 2 0')
  const { id, name } = scenario.mesh.nodes[2]!.mesh.settings
  scenario.losePower()
  scenario.start([0, 1])
  scenario.runFor(120_000)
  assert.match(
    scenario.at(0).call('GET a'),
    new RegExp(`LOADING the mesh is waiting for the data of ${name}:`),
  )
  assert.match(scenario.at(1).call('SET a 2'), /LOADING/)
  for (const { node } of scenario.mesh.up) node.state.mesh.forget(id)
  runUntil(scenario.mesh, 'both are ready', () => scenario.mesh.up.every(({ mesh }) => mesh.hasCaughtUp))
  assert.match(scenario.at(0).call('INCR a'), /2/)
})

test('after a power loss, a client with a password immediately sees which machines are missing', () => {
  const scenario = new DiskFixture({ directives: { requirepass: 'secret' } })
  scenario.call('AUTH secret', 'ACL SETUSER shop on >basket', 'SET a 1')
  scenario.losePower()
  scenario.start([0])
  scenario.runFor(7000)
  const startMs = scenario.mesh.world.nowMs
  for (const login of ['AUTH secret', 'AUTH shop basket', 'HELLO 3 AUTH default secret'])
    assert.match(scenario.at(0).call(login), /^-LOADING the mesh is waiting for the data of n1.*n2:/)
  for (const request of ['AUTH wrong', 'GET a'])
    assert.match(scenario.at(0).call(request), /^-LOADING the mesh is waiting for nodes that hold its data/)
  assert.ok(scenario.mesh.world.nowMs - startMs < 1000)
})

test('after a power loss, a node with an empty disk also reports the missing machine immediately', () => {
  const scenario = new DiskFixture({ directives: { requirepass: 'secret' } })
  scenario.call('AUTH secret', 'SET a 1')
  const { settings } = scenario.mesh.nodes[2]!.mesh
  scenario.losePower()
  scenario.mesh.disks[0]!.image = new Map()
  scenario.start([0, 1])
  scenario.runFor(10_000)
  const startMs = scenario.mesh.world.nowMs
  for (const n of [0, 1])
    console.log(
      ['AUTH wrong', 'GET a', 'AUTH secret', 'GET a'].map(scenario.at(n).call).join(' | '),
      scenario.mesh.world.nowMs - startMs,
    )
  // Only a disk has the names of absent nodes.
  const names = [settings.id.slice(0, 8), 'n2']
  for (const [number, name] of names.entries()) {
    const { call } = scenario.at(number)
    assert.equal(call('AUTH secret'), '+OK')
    assert.match(call('GET a'), new RegExp(`^-LOADING the mesh is waiting for the data of ${name}:`))
  }
  assert.ok(scenario.mesh.world.nowMs - startMs < 1000)
  scenario.start([2])
  runUntilStable(scenario.mesh)
  assert.deepEqual(['AUTH secret', 'GET a'].map(scenario.at(0).call), ['+OK', '"1"'])
})

test('with two of three disks empty, the mesh waits for the operator', () => {
  const scenario = new DiskFixture()
  scenario.call('SET a 1', 'WAIT 2 0')
  scenario.runFor(2000)
  const ids = [0, 1].map((number) => scenario.mesh.nodes[number]!.mesh.settings.id)
  scenario.losePower()
  for (const number of [0, 1]) scenario.mesh.disks[number]!.image = new Map()
  scenario.start()
  scenario.runFor(60_000)
  assert.match(scenario.at(2).call('GET a'), /LOADING the mesh is waiting for the data of .* and /)
  for (const id of ids) scenario.mesh.nodes[2]!.node.state.mesh.forget(id)
  runUntilStable(scenario.mesh)
  assert.match(scenario.at(0).call('INCR a'), /2/)
})

test('the disk of another node is refused', () => {
  const scenario = new DiskFixture()
  scenario.losePower([1])
  scenario.mesh.disks[1]!.image = scenario.mesh.disks[0]!.image
  scenario.start([1])
  scenario.runFor(5000)
  assert.match(scenario.failures.join(), /belong to the node .*: give each node its own/)
  assert.match(scenario.at(0).call('SET a 1'), /OK/)
})

test('a disk from another mesh adds none of its keys to a running mesh', () => {
  const other = new DiskFixture({ size: 4 })
  other.call('SET foreign 1', 'WAIT 2 0')
  const scenario = new DiskFixture()
  scenario.call('SET own 1')
  scenario.losePower([1])
  scenario.mesh.disks[1]!.image = other.mesh.disks[1]!.image
  scenario.start([1])
  scenario.runFor(90_000)
  assert.deepEqual(scenario.mesh.faults, [])
  assert.deepEqual(scenario.call('EXISTS own', 'EXISTS foreign'), [':1', ':0'])
})

test('corrupt files are quarantined, and the node resyncs from its peers', () => {
  const scenario = new DiskFixture()
  scenario.call('SET a first', 'SET b second', 'WAIT 2 0')
  scenario.runFor(2000)
  scenario.losePower([1])
  const disk = scenario.mesh.disks[1]!
  disk.image = withFlippedBit(disk.image, 'log.1', disk.image.get('log.1')!.indexOf('first'))
  scenario.start([1])
  runUntilStable(scenario.mesh)
  assert.deepEqual(scenario.diskOf(1).stats.damagedFiles(), ['damaged.log.1'])
  assert.ok(
    scenario.lines.some((line) => /log.1 is corrupt at byte \d+: the files are quarantined/.test(line)),
  )
  runUntil(scenario.mesh, 'it has both keys', () => scenario.mesh.nodes[1]!.node.space.keyCount[0] === 2)
})

test('while a node loads, requests get LOADING with the progress', () => {
  const scenario = new DiskFixture({ size: 1 })
  scenario.call('SET a 1')
  scenario.losePower()
  scenario.mesh.disks[0]!.hangsAt = /^log/
  scenario.start()
  assert.match(scenario.at(0).call('GET a'), /^-LOADING .*\(\d+ %\)/)
})

test('after a slow load, a node does not suggest forgetting nodes it has not queried yet', () => {
  const scenario = new DiskFixture()
  const disk = scenario.mesh.disks[2]!
  scenario.call('SET a 1', 'WAIT 2 0')
  scenario.losePower([2])
  // Loading lasts until there is disk space for the manifest.
  disk.image = new Map(disk.image).set('manifest.1', Buffer.alloc(0))
  disk.capacityBytes = disk.usedBytes
  scenario.start([2])
  scenario.runFor(6000)
  assert.ok(scenario.diskOf(2).isLoading)
  disk.capacityBytes = 2 ** 40
  runUntilStable(scenario.mesh)
  assert.doesNotMatch(scenario.lines.join('\n'), /this node is not serving/)
})

test('a node that starts with a full disk waits for free space', () => {
  const scenario = new DiskFixture({ size: 1 })
  const disk = scenario.mesh.disks[0]!
  scenario.call('SET a 1')
  scenario.losePower()
  disk.image = new Map(disk.image).set('manifest.1', Buffer.alloc(0))
  disk.capacityBytes = disk.usedBytes
  scenario.start()
  scenario.runFor(5000)
  assert.ok(
    scenario.diskOf(0).isLoading && scenario.lines.some((line) => line.includes('the disk is nearly full')),
  )
  disk.capacityBytes = 2 ** 40
  runUntilStable(scenario.mesh)
  assert.deepEqual(scenario.call('GET a'), ['"1"'])
})

test('a failed sync terminates the node, and the others continue', () => {
  const scenario = new DiskFixture()
  const { primary, replicas } = scenario
  scenario.mesh.disks[primary]!.failure = new DiskFailure('cannot sync')
  const client = scenario.at(primary)
  client.send('SET a 1')
  scenario.runFor(1000)
  assert.deepEqual([client.replies, client.state.isClosed, scenario.failures], [[], true, ['cannot sync']])
  assert.match(scenario.at(replicas[0]!).call('SET a 2'), /OK/)
})

for (const where of ['primary', 'replica'])
  test(`when the disk fills at the ${where} of two nodes, writes that add data are refused early, and recovery is automatic`, () => {
    const scenario = new DiskFixture({ size: 2 })
    const number = where === 'primary' ? scenario.primary : scenario.replicas[0]!
    const disk = scenario.mesh.disks[number]!
    disk.capacityBytes = disk.usedBytes + 400_000
    const client = scenario.at(scenario.primary)
    let [count, reply] = [0, 'OK']
    for (; reply.includes('OK') && count < 200; scenario.runFor(600))
      reply = client.call(`SET k${count++} ${'v'.repeat(5000)}`)
    assert.match(reply, /disk/)
    assert.ok(count > 10 && !scenario.diskOf(number).log.isStuck, `${count} writes`)
    assert.match(client.call('STRLEN k0'), /5000/)
    for (let at = 1; at < count; at++) assert.ok(!isError(client.call(`DEL k${at}`)))
    runUntil(scenario.mesh, 'there is room again', () => client.call('SET k1 v').includes('OK'), 1000)
    scenario.restart()
    assert.match(scenario.call('DBSIZE')[0]!, /\b2$/)
  })

test('writes are refused while too many changes wait for the disk', () => {
  const scenario = new DiskFixture({ size: 1 })
  scenario.diskOf(0).limits.backlogBytesMax = 10_000
  const script = "for i = 1, 100 do redis.call('SET', 'k', string.rep('v', 1000 + i)) end"
  assert.match(scenario.call(['EVAL', script, '0'])[0]!, /Too many changes are waiting for the disk/)
  assert.match(scenario.call('SET k 1')[0]!, /OK/)
})

test('with everysec a reply does not wait for the sync, unless the disk is a second behind', () => {
  const scenario = new DiskFixture({ size: 1, directives: { appendfsync: 'everysec' } })
  const { world } = scenario.mesh
  scenario.mesh.disks[0]!.syncMsMax = 30_000
  const client = scenario.at(0)
  const msOf = (request: string): number => {
    const startedMs = world.nowMs
    client.call(request)
    return world.nowMs - startedMs
  }
  assert.ok(msOf('SET a 1') < 100)
  scenario.runFor(1100)
  assert.ok(msOf('SET a 2') > 1500)
  assert.ok(scenario.diskOf(0).stats.delays > 0)
})

test('with everysec a write survives once WAITAOF has counted it', () => {
  const scenario = new DiskFixture({ directives: { appendfsync: 'everysec' } })
  for (const disk of scenario.mesh.disks) disk.syncMsMax = 200
  for (let count = 1; count <= 5; count++) {
    const [, counts] = scenario.call('INCR a', 'WAITAOF 1 2 0')
    assert.match(counts!, /1\D+2/)
    scenario.restart()
    assert.match(scenario.call('GET a')[0]!, new RegExp(`${count}`))
  }
})

test('a long log causes a snapshot, and the files stay small', () => {
  const scenario = new DiskFixture({ size: 1, directives: { 'auto-aof-rewrite-min-size': '10000' } })
  for (let round = 0; round < 10; round++) {
    scenario.call(...Array.from({ length: 20 }, (_, at) => `SET k ${`${at}`.repeat(1000)}`))
    scenario.runFor(1000)
  }
  assert.ok(scenario.mesh.disks[0]!.usedBytes < 30_000, `${scenario.mesh.disks[0]!.usedBytes}`)
})

test('a value over the current limits is loaded, and snapshots wait until it is deleted', () => {
  const scenario = new DiskFixture({ size: 1, directives: { 'auto-aof-rewrite-percentage': '0' } })
  const length = 40 * 2 ** 20
  scenario.call(`SETRANGE large ${length - 1} x`, 'CONFIG SET maxmemory 4mb')
  scenario.restart()
  scenario.call('CONFIG SET auto-aof-rewrite-min-size 1 auto-aof-rewrite-percentage 100')
  const countSaves = (): number => {
    scenario.runFor(3000)
    return scenario.mesh.nodes[0]!.node.state.disk!.stats.saves
  }
  assert.equal(countSaves(), 0)
  assert.match(scenario.call('STRLEN large')[0]!, new RegExp(String(length)))
  assert.match(scenario.call('GET large')[0]!, /^-ERR the reply would be longer/)
  scenario.call('DEL large')
  assert.ok(countSaves() > 0)
})

/** Sets all clocks a day ahead for three seconds. */
function expireEarly(scenario: DiskFixture): void {
  const { addresses, world } = scenario.mesh
  for (const offsetMs of [86_400_000, 0]) {
    for (const address of addresses) world.setSkew(address, { offsetMs, driftPpm: 0 })
    scenario.runFor(3000)
  }
}

for (const size of [1, 3]) {
  test(`a key that expired early stays gone after a restart with the right clock, in a mesh of ${size}`, () => {
    const scenario = new DiskFixture({ size })
    scenario.call('SET saved 1 EX 3600')
    for (const number of scenario.numbers) scenario.save(number)
    scenario.call('SET logged 1 EX 3600', 'SET renewed 1 PX 20')
    scenario.runFor(20)
    // The expiry of the first value is logged after the second value.
    scenario.call('APPEND renewed 2')
    expireEarly(scenario)
    assert.deepEqual(scenario.call('KEYS *'), ['["renewed"]'])
    scenario.restart()
    assert.deepEqual(scenario.call('KEYS *', 'GET renewed'), ['["renewed"]', '"2"'])
  })
}

for (const format of [1, 2, 99])
  test(`a directory of format ${format} is refused and left intact`, () => {
    const scenario = new DiskFixture()
    const disk = scenario.mesh.disks[0]!
    scenario.call('SET a 1')
    scenario.runFor(1000)
    scenario.losePower()
    for (const name of MANIFEST_NAMES) {
      const json = String(disk.image.get(name)).split('\n')[1]!
      const manifest = `hypercache ${format} ${hashBytes(Buffer.from(json), format)}\n${json}\n`
      disk.image = new Map(disk.image).set(name, Buffer.from(manifest))
    }
    const before = disk.image
    assert.throws(() => scenario.start([0]), new RegExp(`have format ${format}, .*hypercache export`))
    assert.deepEqual(disk.image, before)
  })

test('a value that is renamed during the scan of a snapshot, and again just after it, survives a restart', () => {
  const scenario = new DiskFixture({ size: 1 })
  const { mesh } = scenario
  const { log } = scenario.diskOf(0)
  const names = Array.from({ length: 200 }, (_, number) => `key${number}`)
  const slotOfName = (name: string): number => slotOf(Buffer.from(name), 0, name.length)
  const [first, ...others] = names.sort((a, b) => slotOfName(a) - slotOfName(b))
  const last = others.pop()!
  scenario.call(...others.map((name) => `SET ${name} 1`), `SETRANGE ${last} 39999 x`)
  scenario.mesh.nodes[0]!.save()
  runUntil(mesh, 'the scan has begun', () => (scenario.diskOf(0).stats.saving?.keys ?? 0) > 5, 1)
  // Both renames end up in one record, which stays open while the previous one is being synced.
  mesh.disks[0]!.hangsAt = /^log/
  for (const request of ['SET other 1', `RENAME ${last} ${first}`]) scenario.at(0).send(request)
  runUntil(mesh, 'the scan has ended', () => !log.isSnapshotScanning, 1)
  scenario.at(0).send(`RENAME ${first} final`)
  scenario.runFor(5)
  mesh.disks[0]!.recover()
  runUntil(mesh, 'the snapshot is written', () => scenario.diskOf(0).stats.saves === 1)
  scenario.restart()
  assert.deepEqual(scenario.call('STRLEN final'), [':40000'])
})
