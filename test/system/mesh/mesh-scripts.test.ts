/*
 * Tests scripts and functions on a mesh of real processes. They propagate to every node, and a long script neither
 * partitions nor halts the mesh.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { HTTP_OFFSET } from '../../../src/config/ports.ts'
import { shaOf } from '../../../src/redis/scripting/script-cache.ts'
import { type MeshProcesses, SHARDED_FLAGS, until, withMesh } from '../../support/mesh-processes.ts'
import type { RespSocket } from '../../support/resp-socket.ts'
import { ENDLESS, plain, TEST_TIMEOUT, text, untilBusy, untilBusyReplies } from '../process/long-scripts.ts'
import { primariesOf } from './primaries.ts'

const INCR = "return redis.call('incr', KEYS[1])"
const library = (name: string, result: string): string =>
  `#!lua name=${name}\nredis.register_function('${name}', function() return '${result}' end)`

type Three<T> = [T, T, T]

/** Returns a client for each node, and for each node a hash tag for which it is the primary. */
async function connectWithTags(
  mesh: MeshProcesses,
): Promise<{ clients: Three<RespSocket>; tags: Three<string> }> {
  const candidates = Array.from({ length: 60 }, (_, i) => `{${i}}`)
  const primaries = await primariesOf(mesh.at(0), candidates)
  const clients = (await Promise.all(mesh.members.map((member) => member.connect()))) as Three<RespSocket>
  return {
    clients,
    tags: mesh.members.map(({ name }) => candidates[primaries.indexOf(name)]) as Three<string>,
  }
}

test('scripts and functions reach all nodes, including one that was down or joins later', TEST_TIMEOUT, () =>
  withMesh(3, SHARDED_FLAGS, async (mesh) => {
    const { clients, tags } = await connectWithTags(mesh)
    const [a, b] = clients
    await a.call('SCRIPT', 'LOAD', INCR)
    for (const name of ['kept', 'gone'])
      assert.equal(await text(b, 'FUNCTION', 'LOAD', library(name, 'old')), name)
    for (const [i, client] of clients.entries()) {
      for (const tag of tags) {
        assert.equal(await text(client, 'EVALSHA', shaOf(INCR), '1', tag), String(i + 1))
        assert.equal(await text(client, 'FCALL', 'kept', '1', tag), 'old')
      }
    }

    // As ioredis does it: EVAL once on each connection, then EVALSHA, also in transactions.
    await a.call('EVAL', 'return 7', '1', tags[1])
    await a.call('MULTI')
    await a.call('EVALSHA', shaOf('return 7'), '1', tags[2])
    assert.equal(await text(a, 'EXEC'), '7')

    // This key is in slot 0, whose primary makes the changes.
    const [primary] = await primariesOf(mesh.at(0), ['06S'])
    const away = mesh.at(mesh.at(2).name === primary ? 1 : 2)
    away.freeze()
    assert.equal(await text(a, 'FUNCTION', 'DELETE', 'gone'), 'OK')
    assert.equal(await text(a, 'FUNCTION', 'LOAD', 'REPLACE', library('kept', 'new')), 'kept')
    away.thaw()
    await until(away, ['FCALL', 'kept', '0'], ({ value }) => value === 'new')
    await mesh.add()
    await mesh.formed(4)
    for (const member of mesh.members) {
      const client = await member.connect()
      assert.equal(await text(client, 'SCRIPT', 'EXISTS', shaOf(INCR)), '1')
      assert.equal(await text(client, 'FCALL', 'kept', '0'), 'new')
      assert.equal(await text(client, 'FCALL', 'gone', '0'), 'ERR Function not found')
    }
    await b.call('SCRIPT', 'FLUSH')
    for (const client of clients)
      assert.equal(await text(client, 'SCRIPT', 'EXISTS', shaOf(INCR), shaOf('return 7')), '0,0')

    await Promise.all(mesh.members.slice(1).map((member) => member.kill()))
    await until(mesh.at(0), ['FUNCTION', 'DELETE', 'nosuch'], ({ value }) =>
      /^NOREPLICAS /.test(String(value)),
    )
  }),
)

test('of two concurrent changes of a user or a library, each sees the other, in 50 tries', TEST_TIMEOUT, () =>
  withMesh(3, [], async (mesh) => {
    const clients = await Promise.all(mesh.members.map((member) => member.connect()))
    const counts = { lostChanges: 0, loadedTwice: 0 }
    for (let round = 0; round < 50; round++) {
      const [a, b, c] = [0, 1, 2].map((step) => clients[(round + step) % 3]) as Three<RespSocket>
      const name = `n${round}`
      await text(c, 'ACL', 'SETUSER', name, 'on', '>secret', '+get')
      const replies = await Promise.all([
        text(a, 'ACL', 'SETUSER', name, 'off'),
        text(b, 'ACL', 'SETUSER', name, '+set'),
      ])
      assert.deepEqual(replies, ['OK', 'OK'])
      if (!/^flags,off,.*\+get \+set/.test(await text(c, 'ACL', 'GETUSER', name))) counts.lostChanges++
      const loads = await Promise.all(
        [a, b].map((client, at) => text(client, 'FUNCTION', 'LOAD', library(name, `v${at}`))),
      )
      if (!loads.includes(`ERR Library '${name}' already exists`)) counts.loadedTwice++
      else assert.equal(await text(c, 'FCALL', name, '0'), `v${loads.indexOf(name)}`)
    }
    assert.deepEqual(counts, { lostChanges: 0, loadedTwice: 0 })
  }),
)

test('a long script can be killed from any node, and no owner exposes its partial writes', TEST_TIMEOUT, () =>
  withMesh(3, [...SHARDED_FLAGS, '--lua-time-limit', '10'], async (mesh) => {
    const { clients, tags } = await connectWithTags(mesh)
    const [a, primary, c] = clients
    const [x, y] = [`${tags[1]}x`, `${tags[1]}y`]
    a.command('EVAL', ENDLESS, '1', x)
    await untilBusy(primary)
    await untilBusy(c, 'GET', x)
    assert.equal(await text(c, 'SET', tags[0], 'other slots work'), 'OK')
    assert.equal((await fetch(`http://127.0.0.1:${mesh.at(1).port + HTTP_OFFSET}/healthz`)).status, 200)
    assert.equal(await text(c, 'SCRIPT', 'KILL'), 'OK')
    assert.match(String((await a.next()).value), /killed by user/)

    await a.call('MESH', 'CONSISTENCY', 'WRITE', 'ALL')
    await a.call('MSET', x, '10', y, '10')
    const replica = await mesh.at(2).connect()
    await replica.call('READONLY')
    await primary.call('CONFIG', 'RESETSTAT')
    a.command(
      'EVAL',
      `redis.call('decr', KEYS[1]) ${untilBusyReplies(2)} return redis.call('incr', KEYS[2])`,
      '2',
      x,
      y,
    )
    a.command('GET', x)
    await untilBusy(primary)
    assert.match(await text(c, 'SCRIPT', 'KILL'), /^UNKILLABLE /)
    for (let i = 0; i < 100; i++) {
      assert.equal(await text(c, 'INCR', tags[2]), String(i + 1))
      assert.equal(await text(replica, 'GET', x), '10')
    }
    await untilBusy(primary)
    assert.equal((await a.next()).value, '11')
    assert.match(String((await a.next()).value), /^9$|^BUSY /)
    assert.equal(await text(replica, 'MGET', x, y), '9,11')
    await until(
      mesh.at(1),
      ['EVAL_RO', "return redis.call('get', KEYS[1])", '1', tags[2]],
      ({ value }) => value === '100',
    )
  }),
)

test(
  'after busy-timeout, a read-only script is killed, and a runaway write script is rolled back and refused',
  TEST_TIMEOUT,
  () =>
    withMesh(3, [...SHARDED_FLAGS, '--lua-time-limit', '10', '--busy-timeout', '2'], async (mesh) => {
      const { clients, tags } = await connectWithTags(mesh)
      const [a, primary] = clients
      const key = tags[1]
      await a.call('SET', key, 'before')
      assert.match(await text(primary, 'EVAL', ENDLESS, '1', key), /longer than 'busy-timeout'/)
      await mesh.formed(3)
      assert.equal(await text(primary, 'GET', key), 'before')
      // Send the write script to all nodes concurrently, each for a key on the next node. It keeps writing new keys
      // while the owners are queried.
      const writer =
        "for i = 1, 1e12 do redis.call('set', KEYS[1], i) redis.call('set', KEYS[1] .. i % 1000, i) end"
      for (const tag of tags) await a.call('SET', tag, 'before')
      const send = (i: number): Promise<string> => text(clients[i]!, 'EVAL', writer, '1', tags[(i + 1) % 3]!)
      const replies = await Promise.all(clients.map((_, i) => send(i)))
      assert.ok(
        replies.some((reply) => /Nothing was written/.test(reply)),
        replies.join(),
      )
      for (const tag of tags) {
        await until(mesh.at(0), ['GET', tag], ({ type }) => type !== 'error')
        assert.equal(plain(await a.call('GET', tag)), 'before')
      }
      for (const [i, reply] of replies.entries())
        if (/Nothing was written/.test(reply)) assert.match(await send(i), /^ERR Script refused/)
      assert.equal(await text(a, 'DBSIZE'), '3')
    }),
)
