/*
 * Acknowledged writes when nodes die, freeze, restart empty, leave or join: none is lost, no deleted key comes back,
 * and requests that cannot be guaranteed are refused.
 *
 * Clients write at one node while another one fails; afterwards every acknowledged write must be at every node.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { eventually } from '../../support/eventually.ts'
import {
  type MeshMember,
  MeshProcesses,
  PLACEMENT_FLAGS,
  PLACEMENTS,
  parseStats,
  SHARDED_FLAGS,
  until,
  withMesh,
} from '../../support/mesh-processes.ts'
import { show } from '../../support/reply.ts'
import type { RespSocket } from '../../support/resp-socket.ts'
import { CounterClients } from '../mesh/mesh-counting.ts'
import { keysWithPrimary } from '../mesh/primaries.ts'
import { infoNumber } from '../process/monitored-node.ts'

const COUNTERS = 60
/** About 1000 increments per second. Without a pause, the load would saturate the CPU. */
const PAUSE_MS = 50
const WRITE_ROUNDS_MAX = 100
const KEY_COUNT = 2000
const FAILED_SHARE_MAX = 0.02
const REFUSED = /^-(NOREPLICAS|CLUSTERDOWN|TRYAGAIN)/

/**
 * Repeats each write until it is acknowledged: while slots change their primary, the outcome of a write may be
 * unknown.
 */
async function write(client: RespSocket, count: number, request: (index: number) => string[]): Promise<void> {
  let left = Array.from({ length: count }, (_, index) => index)
  for (let round = 0; left.length > 0; round++) {
    assert.ok(round < WRITE_ROUNDS_MAX, `${left.length} writes are never acknowledged`)
    for (const index of left) client.command(...request(index))
    const replies = await client.take(left.length)
    left = left.filter((_, at) => replies[at]!.type === 'error')
  }
}

/** Values that must survive every failure. */
async function fill(client: RespSocket, prefix: string): Promise<void> {
  await write(client, KEY_COUNT, (i) => ['SET', `${prefix}:${i}`, `of ${i}`])
}

async function assertValues(client: RespSocket, expected = (i: number) => `of ${i}`): Promise<void> {
  for (let i = 0; i < KEY_COUNT; i++) client.command('GET', `key:${i}`)
  const values = (await client.take(KEY_COUNT)).map(({ value }) => value)
  assert.deepEqual(
    values,
    Array.from({ length: KEY_COUNT }, (_, i) => expected(i)),
  )
}

for (const placement of PLACEMENTS)
  test(`kill -9 of a primary loses no acknowledged increment: ${placement}`, {
    timeout: 120_000,
  }, async () => {
    await withMesh(3, PLACEMENT_FLAGS[placement], async (mesh) => {
      const [victim, first, third] = await mesh.primaryAndReplicas()
      const counting = new CounterClients(first, COUNTERS, PAUSE_MS)
      await counting.progress(5)
      const orphans = await keysWithPrimary(victim, counting.keys, first)
      assert.ok(orphans.length > 0, 'some counters live with the victim')
      const killedMs = performance.now()
      await victim.kill()
      await counting.progress(50)
      await counting.stop()
      assert.ok(counting.failureRate < FAILED_SHARE_MAX, counting.describe())
      // The length of the gap depends on the machine. test/simulation/scenes/consistency/fencing.test.ts bounds it, and the KPI gap-kill measures it.
      assert.ok(Number.isFinite(counting.firstSuccessAfterMs(killedMs, orphans)), counting.describe())
      for (const member of [first, third]) await counting.assertAllCounted(member)
    })
  })

test('a node that restarts empty never returns a wrong nil or a wrong value', {
  timeout: 120_000,
}, async () => {
  await withMesh(3, [], async (mesh) => {
    const [victim, first] = await mesh.primaryAndReplicas()
    const client = await first.connect()
    await fill(client, 'key')
    await victim.kill()
    const counting = new CounterClients(first, COUNTERS, PAUSE_MS)
    await counting.progress(5)
    const isBack = mesh.restart(victim)
    await isBack
    const reader = await victim.connect()
    const isFormed = mesh.formed(3)
    let isOver = false
    const noteRecovered = isFormed.finally(() => (isOver = true))
    noteRecovered.catch(() => {})
    for (let i = 0; !isOver; i = (i + 7) % KEY_COUNT) {
      const reply = await reader.call('GET', `key:${i}`)
      if (!REFUSED.test(show(reply)))
        assert.equal(show(reply), `"of ${i}"`, `key:${i} at the node that is back`)
    }
    await noteRecovered
    await assertValues(reader)
    await counting.progress(5)
    await counting.stop()
    assert.ok(counting.failureRate < FAILED_SHARE_MAX, counting.describe())
    for (const member of mesh.members) await counting.assertAllCounted(member)
  })
})

test('a node that was frozen brings back neither deleted keys nor old values', {
  timeout: 120_000,
}, async () => {
  await withMesh(3, [], async (mesh) => {
    const [victim, first] = await mesh.primaryAndReplicas()
    const keys = Array.from({ length: 300 }, (_, i) => `key:${i}`)
    const client = await first.connect()
    await write(client, keys.length, (i) => ['SET', keys[i]!, 'old'])
    const its = await keysWithPrimary(victim, keys, first)
    const probe = `{${its[0]}}probe`
    const waiting = await victim.connect()
    victim.freeze()
    for (const key of its) waiting.command('GET', key)
    await writable(first, probe)
    for (const [i, key] of keys.entries()) {
      const wanted = i % 2 === 0 ? ['DEL', key] : ['SET', key, 'new']
      assert.match(show(await client.call(...wanted)), /^(:1|\+OK)$/)
    }
    victim.thaw()
    const wanted = new Map(keys.map((key, i) => [key, i % 2 === 0 ? '(nil)' : '"new"']))
    for (const key of its) {
      const reply = show(await waiting.next())
      assert.ok(reply === wanted.get(key) || /^-/.test(reply), `${key} is ${reply}, asked while frozen`)
    }
    await mesh.formed(3)
    for (const member of mesh.members) {
      const reader = await member.connect()
      for (const key of keys)
        assert.equal(show(await reader.call('GET', key)), wanted.get(key), `${member.name} ${key}`)
      reader.destroy()
    }
  })
})

/** Waits until the key has a primary again. */
function writable(member: MeshMember, key: string): Promise<void> {
  return until(member, ['SET', key, 'x'], ({ value }) => value === 'OK')
}

test('each consistency level keeps its guarantee with one and with two of three nodes down', {
  timeout: 120_000,
}, async () => {
  await withMesh(3, [], async (mesh) => {
    const [primary, survivor, third] = await mesh.primaryAndReplicas()
    const client = await survivor.connect()
    await fill(client, 'key')
    await primary.kill()
    const write = async (level: string, key: string): Promise<string> => {
      assert.equal(show(await client.call('MESH', 'CONSISTENCY', 'WRITE', level)), '+OK')
      return show(await client.call('SET', key, level))
    }
    for (let i = 0; i < 50; i++) {
      await writable(survivor, `key:${i}`)
      assert.match(await write('all', `key:${i}`), /^-NOREPLICAS Not enough good replicas to write\.$/)
      assert.equal(await write('quorum', `key:${i}`), '+OK')
      assert.equal(await write('one', `key:${i}`), '+OK')
      assert.equal(show(await client.call('GET', `key:${i}`)), '"one"')
    }
    await third.kill()
    await client.call('MESH', 'CONSISTENCY', 'WRITE', 'quorum')
    const answers = async (...verb: string[]): Promise<string[]> => {
      for (let i = 0; i < 50; i++) client.command(verb[0]!, `key:${i}`, ...verb.slice(1))
      return (await client.take(50)).map((reply) => show(reply))
    }
    const areAll = (replies: readonly string[], pattern: RegExp): boolean => {
      return replies.every((reply) => pattern.test(reply))
    }
    await eventually('writes are refused', async () => areAll(await answers('SET', 'x'), REFUSED), 20_000)
    await eventually('reads too', async () => areAll(await answers('GET'), /^-CLUSTERDOWN/), 20_000)
    assert.equal(show(await client.call('PING')), '+PONG')
    assert.match(String((await client.call('CLUSTER', 'INFO')).value), /cluster_state:fail/)
  })
})

test('after SIGTERM a node leaves and exits with 0, and the others continue', {
  timeout: 120_000,
}, async () => {
  await withMesh(3, [], async (mesh) => {
    const [leaver, first] = await mesh.primaryAndReplicas()
    const client = await first.connect()
    await fill(client, 'key')
    const counting = new CounterClients(first, COUNTERS, PAUSE_MS)
    await counting.progress(5)
    assert.equal(await leaver.server.stop(), 0)
    await mesh.formed(2)
    await counting.progress(20)
    await counting.stop()
    assert.ok(counting.failureRate < FAILED_SHARE_MAX, counting.describe())
    for (const member of mesh.running) await counting.assertAllCounted(member)
    await assertValues(client)
  })
})

test('a fourth node joins under load and serves', { timeout: 120_000 }, async () => {
  await withMesh(3, SHARDED_FLAGS, async (mesh) => {
    const first = mesh.at(0)
    const client = await first.connect()
    await fill(client, 'key')
    const counting = new CounterClients(first, COUNTERS, PAUSE_MS)
    await counting.progress(5)
    const newcomer = await mesh.add()
    await mesh.formed(4)
    await counting.progress(20)
    await counting.stop()
    assert.ok(counting.failureRate < FAILED_SHARE_MAX, counting.describe())
    for (const member of mesh.members) await counting.assertAllCounted(member)
    const reader = await newcomer.connect()
    await assertValues(reader)
    assert.ok((await infoNumber(reader, 'mesh_slots_serving')) > 0, 'the node is the primary of some slots')
    await write(reader, KEY_COUNT, (i) => ['SET', `key:${i}`, 'anew'])
    await assertValues(client, () => 'anew')
  })
})

test('a mesh whose nodes all died forms again when they restart', { timeout: 120_000 }, async () => {
  const mesh = await MeshProcesses.start(3)
  try {
    await Promise.all(mesh.members.map((member) => member.kill()))
    const seeds = mesh.members.map(({ bus }) => bus)
    await Promise.all(mesh.members.map((member) => member.start(seeds)))
    await mesh.formed(3)
    const client = await mesh.at(2).connect()
    assert.equal(show(await client.call('SET', 'k', 'v')), '+OK')
  } finally {
    await mesh.kill()
  }
})

test('the node with the lowest replica-priority is the primary of all keys, and the next one takes over when it fails', {
  timeout: 120_000,
}, async () => {
  const mesh = await MeshProcesses.start(3, SHARDED_FLAGS, [
    ['--replica-priority', '1'],
    ['--replica-priority', '2'],
  ])
  try {
    const actsForAll = (index: number): Promise<void> =>
      until(
        mesh.at(index),
        ['MESH', 'INFO'],
        (reply) => parseStats(reply).get('mesh_slots_serving') === '16384',
      )
    await actsForAll(0)
    const client = await mesh.at(2).connect()
    assert.equal(show(await client.call('SET', 'k', 'v')), '+OK')
    await mesh.at(0).kill()
    await actsForAll(1)
    assert.equal(show(await client.call('GET', 'k')), '"v"')
    await mesh.restart(mesh.at(0))
    await actsForAll(0)
    assert.equal(show(await client.call('GET', 'k')), '"v"')
  } finally {
    await mesh.kill()
  }
})
