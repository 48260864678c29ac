/*
 * Checks that the default mesh behaves like a single Redis for clients of replicas and a standby, using real processes.
 * Covers pipeline ordering and long scripts.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { connect } from 'node:net'
import test, { after, before } from 'node:test'
import { HTTP_OFFSET } from '../../../src/config/ports.ts'
import { type MeshMember, MeshProcesses } from '../../support/mesh-processes.ts'
import { encodeRequest } from '../../support/reply.ts'
import type { RespSocket } from '../../support/resp-socket.ts'
import { sized } from '../../support/thorough.ts'
import { ENDLESS, plain, TEST_TIMEOUT, text, untilBusy } from '../process/long-scripts.ts'
import { primariesOf } from './primaries.ts'

const ROUNDS = sized(1500, 100_000)
const LONG = { timeout: sized(120_000, 1_800_000) }

let mesh: MeshProcesses
/** Two replicas and the standby. */
let entries: MeshMember[]

before(async () => {
  const flags = ['--busy-reply-threshold', '10']
  mesh = await MeshProcesses.start(3, flags)
  await mesh.add()
  await mesh.formed(4)
  const [primary] = await primariesOf(mesh.at(0), ['k'])
  entries = mesh.members.filter(({ name }) => name !== primary)
})
after(() => mesh?.kill())

/**
 * Splits the rounds across the entry nodes. The writer uses one entry node, and the reader has two connections to the
 * next.
 */
async function countMisses(
  misses: (writer: RespSocket, listener: RespSocket, reader: RespSocket, name: string) => Promise<number>,
): Promise<number[]> {
  return Promise.all(
    entries.map(async (entry, i) => {
      const next = entries[(i + 1) % entries.length]!
      const clients = await Promise.all([entry.connect(), next.connect(), next.connect()])
      const count = await misses(...clients, entry.name)
      for (const client of clients) client.destroy()
      return count
    }),
  )
}

test('a worker that pops a job finds the keys that the same pipeline wrote before', LONG, async () => {
  const counts = await countMisses(async (writer, worker, _reader, name) => {
    const keys = Array.from({ length: 200 }, (_, i) => `job:${name}:${i}`)
    let count = 0
    for (let round = 0; round < ROUNDS / entries.length; round++) {
      worker.command('BRPOP', name, '0')
      const requests = [...keys.map((key) => ['SET', key, `${round}`]), ['LPUSH', name, keys.at(-1)!]]
      writer.send(Buffer.concat(requests.map((args) => encodeRequest(args))))
      assert.equal((await worker.next()).type, 'array')
      if ((await text(worker, 'GET', keys.at(-1)!)) !== `${round}`) count++
      await writer.take(requests.length)
    }
    return count
  })
  assert.deepEqual(counts, [0, 0, 0])
})

test('a subscriber finds the key that the same pipeline wrote before it published', LONG, async () => {
  const counts = await countMisses(async (writer, subscriber, reader, name) => {
    await subscriber.call('SUBSCRIBE', name)
    await reader.call('READONLY')
    let count = 0
    for (let round = 0; round < ROUNDS / entries.length; round++) {
      const key = `key:${name}:${round}`
      writer.send(Buffer.concat([encodeRequest(['SET', key, 'v']), encodeRequest(['PUBLISH', name, key])]))
      await subscriber.next()
      if ((await text(reader, 'GET', key)) !== 'v') count++
      await writer.take(2)
    }
    return count
  })
  assert.deepEqual(counts, [0, 0, 0])
})

test(
  'clients of every node get -BUSY while the primary runs a long script, and can kill it',
  TEST_TIMEOUT,
  async () => {
    const caller = await entries[0]!.connect()
    const direct = await mesh.members.find((member) => !entries.includes(member))!.connect()
    await caller.call(
      'FUNCTION',
      'LOAD',
      `#!lua name=lib\nredis.register_function('f', function() ${ENDLESS} end)`,
    )
    for (const entry of entries) {
      const client = await entry.connect()
      for (const [kind, ...call] of [
        ['SCRIPT', 'EVAL', ENDLESS],
        ['FUNCTION', 'FCALL', 'f'],
      ] as const) {
        caller.command(...call, '0')
        // A request in the same frame as the script would wait for its end.
        await untilBusy(direct)
        assert.match(await untilBusy(client, 'GET', 'k'), new RegExp(`${kind} KILL`))
        for (const request of [
          'SET k v',
          'MGET a b',
          'DBSIZE',
          'SCAN 0',
          'BLPOP q 0',
          'PUBLISH c m',
          'FLUSHALL',
          'EVAL return 0',
        ])
          assert.match(await text(client, ...request.split(' ')), /^BUSY /, request)
        assert.match(await untilBusy(client), new RegExp(`${kind} KILL`))
        assert.equal((await fetch(`http://127.0.0.1:${entry.port + HTTP_OFFSET}/healthz`)).status, 200)
        await client.call('MULTI')
        assert.match(await untilBusy(client, 'SET', 'k', 'v'), /^BUSY /)
        assert.match(await text(client, 'EXEC'), /^EXECABORT .*BUSY /)
        assert.equal(await text(client, kind, 'KILL'), 'OK')
        assert.equal(await text(client, 'PING'), 'PONG')
        assert.match(String((await caller.next()).value), /killed by user/)
        assert.equal(await text(client, 'EXISTS', 'k'), '0')
      }
    }
  },
)

test(
  'a redirect is broken once its target has sent QUIT, even if the socket stays open',
  TEST_TIMEOUT,
  async (t) => {
    const target = connect({ host: '127.0.0.1', port: entries[0]!.port, allowHalfOpen: true })
    t.after(() => target.destroy())
    target.write('CLIENT ID\r\n')
    const id = String(await once(target, 'data')).slice(1, -2)
    const [client, writer] = [await entries[0]!.connect(), await entries[1]!.connect()]
    await client.call('HELLO', '3')
    assert.equal(await text(client, 'CLIENT', 'TRACKING', 'ON', 'REDIRECT', id), 'OK')
    await client.call('GET', 'tracked')
    target.write('QUIT\r\n')
    await once(target, 'data')
    await writer.call('SET', 'tracked', '1')
    await client.waitForPushes(1)
    assert.deepEqual(client.pushes.map(plain)[0], ['tracking-redir-broken', id])
    client.destroy()
  },
)

test('replicas apply a JSON.ARRPOP that only RESP3 accepts, and JSON.NUMPOWBY', TEST_TIMEOUT, async () => {
  const client = await entries[0]!.connect()
  for (const request of [
    'HELLO 3',
    'MESH CONSISTENCY WRITE ALL',
    'JSON.SET doc $ [3,2]',
    'JSON.NUMPOWBY doc $[0] 2',
  ])
    await client.call(...request.split(' '))
  assert.equal(await text(client, 'JSON.ARRPOP', 'doc', 'FORMAT', 'EXPAND', '$'), '2')
  await client.call('READONLY')
  assert.equal(await text(client, 'JSON.GET', 'doc'), '[9]')
})
