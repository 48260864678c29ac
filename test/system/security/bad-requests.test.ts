/*
 * Malformed requests: garbage on a few long-lived connections, requests split at every byte,
 * and headers that announce bytes which never arrive, one at a time and from 200 connections at once. SEED=...
 * replays the garbage, INPUTS=... makes it longer.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import type { ChildServer } from '../../support/child-server.ts'
import { eventually } from '../../support/eventually.ts'
import { Prng, seedOf, seedOfRun } from '../../support/prng.ts'
import { hasRealRedis, startRealRedis } from '../../support/real-redis.ts'
import { encodeRequest, type Reply, show } from '../../support/reply.ts'
import type { RespSocket } from '../../support/resp-socket.ts'
import { garbage } from '../fuzz/garbage.ts'
import { clientList, grownBy, infoNumber, MEBIBYTE, withMonitoredNode } from '../process/monitored-node.ts'

const INPUTS = Number(process.env.INPUTS ?? 50_000)
const THROWERS = 4
const INPUTS_PER_WRITE = 50
const CROWD = 200

type Fate = 'refused' | 'kept' | 'answered'

interface Lie {
  readonly bytes: string
  /** Expected result: an error and disconnect, no reply (the server awaits more input), or PONG to a subsequent PING. */
  readonly fate: Fate
  /** Redis has a higher limit here and would keep waiting. */
  readonly isOurOwnLimit?: boolean
}

const LIES: readonly Lie[] = [
  { bytes: '*2147483647\r\n', fate: 'refused', isOurOwnLimit: true },
  { bytes: '*2147483648\r\n', fate: 'refused' },
  { bytes: '*33554431\r\n', fate: 'refused', isOurOwnLimit: true },
  { bytes: '*99999999999999999999\r\n', fate: 'refused' },
  { bytes: '*1048576\r\n', fate: 'kept' },
  { bytes: '*2\r\n$99999999999\r\n', fate: 'refused' },
  { bytes: '*2\r\n$536870913\r\n', fate: 'refused' },
  { bytes: '*2\r\n$536870912\r\nabc', fate: 'kept' },
  { bytes: '*-1\r\n', fate: 'answered' },
  { bytes: '*0\r\n', fate: 'answered' },
  { bytes: '*-9223372036854775808\r\n', fate: 'answered' },
  { bytes: '*1\r\n$-1\r\n', fate: 'refused' },
  { bytes: '*1\r\n*1\r\n$4\r\nPING\r\n', fate: 'refused' },
  { bytes: '*1\r\n:1\r\n', fate: 'refused' },
  { bytes: '*abc\r\n', fate: 'refused' },
  { bytes: '*1\r\n$abc\r\n', fate: 'refused' },
  { bytes: 'SET k "unbalanced\r\n', fate: 'refused' },
  { bytes: 'a'.repeat(MEBIBYTE), fate: 'refused' },
  { bytes: `*${'1'.repeat(MEBIBYTE)}`, fate: 'refused' },
  { bytes: '\0\0\0\r\n\0', fate: 'kept' },
  { bytes: '\r\n\r\n', fate: 'answered' },
]

const PING = encodeRequest(['PING'])

function shorten(lie: Lie): string {
  return JSON.stringify(lie.bytes.slice(0, 40))
}

test('a bogus length header is refused, ignored or left pending, at almost no cost', async () => {
  await withMonitoredNode({}, async ({ server, witness }) => {
    const errorsBefore = await infoNumber(witness, 'total_error_replies')
    const before = server.residentBytes
    for (const lie of LIES) assert.equal(await fateOf(server, lie), lie.fate, shorten(lie))
    assert.ok(grownBy(server, before) < 48 * MEBIBYTE, `grown by ${grownBy(server, before)}`)
    const refused = LIES.filter((lie) => lie.fate === 'refused').length
    assert.ok(
      (await infoNumber(witness, 'total_error_replies')) - errorsBefore >= refused,
      'INFO counts them',
    )
  })
})

async function fateOf(server: ChildServer, lie: Lie): Promise<Fate> {
  const client = await server.connect()
  client.send(Buffer.from(lie.bytes, 'latin1'))
  if (lie.fate === 'answered') client.send(PING)
  const reply = await client.next(lie.fate === 'kept' ? 100 : 5000)
  const isRefusal = reply.type === 'error' && String(reply.value).startsWith('ERR Protocol error')
  const fate = isRefusal && (await client.closed()) ? 'refused' : reply.value === 'PONG' ? 'answered' : 'kept'
  client.destroy()
  return fate
}

test('bogus length headers get the same errors as in Redis', async (context) => {
  if (!hasRealRedis()) return context.skip()
  const real = await startRealRedis()
  try {
    await withMonitoredNode({}, async ({ server }) => {
      for (const lie of LIES) {
        if (lie.fate !== 'refused' || lie.isOurOwnLimit) continue
        const [ours, theirs] = [await answersTo(server, lie), await answersTo(real, lie)]
        assert.equal(
          ours.map((reply) => show(reply)).join(),
          theirs.map((reply) => show(reply)).join(),
          shorten(lie),
        )
      }
    })
  } finally {
    await real.kill()
  }
})

async function answersTo(server: ChildServer, lie: Lie): Promise<Reply[]> {
  const client = await server.connect()
  client.send(Buffer.from(lie.bytes, 'latin1'))
  await client.closed(5000)
  client.destroy()
  return client.replies
}

test('200 connections with bogus headers use under 1 MB each and do not affect others', async () => {
  await withMonitoredNode({}, async ({ server, witness }) => {
    const before = server.residentBytes
    for (const lie of LIES) {
      const crowd = await Promise.all(Array.from({ length: CROWD }, () => server.connect()))
      const isLong = lie.bytes.length > 1000
      for (const client of isLong ? crowd.slice(0, CROWD / 10) : crowd)
        client.send(Buffer.from(lie.bytes, 'latin1'))
      assert.equal(show(await witness.call('PING')), '+PONG')
      if (lie.fate === 'refused' && !isLong) {
        await Promise.all(crowd.map((client) => client.closed()))
      } else {
        await assertSmall(witness)
      }
      assert.ok(
        grownBy(server, before) < (CROWD * MEBIBYTE) / 2,
        `${shorten(lie)}: grown by ${grownBy(server, before)}`,
      )
      for (const client of crowd) client.destroy()
      await eventually('they are gone', async () => (await clientList(witness)).length === 1)
    }
  })
})

async function assertSmall(witness: RespSocket): Promise<void> {
  for (const line of await clientList(witness)) {
    assert.ok(Number(line['tot-mem']) < MEBIBYTE, `a connection holds ${line['tot-mem']} bytes`)
  }
}

test('the node survives random, corrupted and truncated requests', async () => {
  const seed = seedOfRun()
  await withMonitoredNode({}, async ({ server, witness }) => {
    const throwers = [...Array(THROWERS).keys()]
    await Promise.all(throwers.map((index) => throwGarbage(server, seedOf(seed, -1 - index), 500)))
    const before = server.residentBytes
    const [errorsBefore, metBefore] = [
      await infoNumber(witness, 'total_error_replies'),
      await infoNumber(witness, 'total_connections_received'),
    ]
    const sockets = await Promise.all(
      throwers.map((index) => throwGarbage(server, seedOf(seed, index), INPUTS / THROWERS)),
    )
    const used = sockets.reduce((sum, count) => sum + count, 0)
    assert.ok(
      (await infoNumber(witness, 'total_error_replies')) > errorsBefore,
      `SEED=${seed}: errors are counted`,
    )
    assert.equal(await infoNumber(witness, 'total_connections_received'), metBefore + used, `SEED=${seed}`)
    assert.ok(grownBy(server, before) < 64 * MEBIBYTE, `SEED=${seed}: grown by ${grownBy(server, before)}`)
  })
})

/**
 * Sends garbage until the server closes the connection, then continues on a new one. Returns how many connections
 * that took.
 */
async function throwGarbage(server: ChildServer, seed: number, inputs: number): Promise<number> {
  const random = new Prng(seed)
  let sockets = 0
  for (let left = inputs; left > 0; left -= INPUTS_PER_WRITE) {
    const socket = await server.connect()
    sockets++
    socket.send(Buffer.concat(Array.from({ length: INPUTS_PER_WRITE }, () => garbage(random))))
    socket.end()
    assert.ok(await socket.closed(), `seed ${seed}: not closed after our end`)
    assert.equal(socket.failure, '', `seed ${seed}`)
    socket.destroy()
  }
  return sockets
}

const CONVERSATION: readonly (readonly string[])[] = [
  ['SET', 'split', 'a\r\nb\0c'],
  ['GET', 'split'],
  ['HSET', 'split:h', 'field', 'value'],
  ['LPUSH', 'split:l', 'x', ''],
  ['LRANGE', 'split:l', '0', '-1'],
  ['NOPE', 'nope'],
  ['DEL', 'split', 'split:h', 'split:l'],
]

test('requests split at every byte get the same replies as unsplit ones', async () => {
  await withMonitoredNode({}, async ({ server }) => {
    const client = await server.connect()
    const inline = Buffer.from('SET "spl\\x69t" \'v\'\r\nGET split\r\n')
    const whole = Buffer.concat([...CONVERSATION.map((argv) => encodeRequest(argv)), inline])
    const count = CONVERSATION.length + 2
    client.send(whole)
    const expected = (await client.take(count)).map((reply) => show(reply))
    assert.equal(expected.length, count)
    for (let at = 1; at < whole.length; at++) {
      client.send(whole.subarray(0, at))
      await flushPacket(client)
      client.send(whole.subarray(at))
      const replies = (await client.take(count)).map((reply) => show(reply))
      assert.deepEqual(replies, expected, `cut at ${at}`)
    }
    for (const byte of whole) {
      client.send(Buffer.from([byte]))
      await flushPacket(client)
    }
    assert.deepEqual(
      (await client.take(count)).map((reply) => show(reply)),
      expected,
      'byte by byte',
    )
  })
})

/** Ensures that the bytes written so far are sent as a separate packet. */
async function flushPacket(client: RespSocket): Promise<void> {
  assert.ok(!client.isClosed)
  await new Promise((resolve) => setImmediate(resolve))
}
