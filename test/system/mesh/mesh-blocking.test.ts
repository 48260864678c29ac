/*
 * Blocked clients in a mesh of real processes: at any node, for keys of any other, while the primary is killed or
 * frozen, with raw requests and with client libraries.
 *
 * The client's node, the primary and the node that gets the push are three different nodes. A reply to a later
 * request about the same key proves that the blocking request has arrived, because requests between two nodes keep
 * their order.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { Redis } from 'ioredis'
import { createClient } from 'redis'
import { eventually } from '../../support/eventually.ts'
import {
  type MeshMember,
  type MeshProcesses,
  SHARDED_FLAGS,
  until,
  withMesh,
} from '../../support/mesh-processes.ts'
import { type Reply, show } from '../../support/reply.ts'
import type { RespSocket } from '../../support/resp-socket.ts'

const PATIENT_MS = 30_000

/** A new key whose primary is `actor`. */
async function keyWithPrimary(actor: MeshMember, prefix: string): Promise<string> {
  const client = await actor.connect()
  try {
    for (let i = 0; ; i++) {
      const reply = await client.call('MESH', 'EXPLAIN', `${prefix}:${i}`)
      const flat = (reply.value as readonly Reply[]).map(({ value }) => String(value))
      if (flat[flat.indexOf('primary') + 1] === actor.name) return `${prefix}:${i}`
    }
  } finally {
    client.destroy()
  }
}

/** Sends the request and returns when the client is blocked. */
async function begin(member: MeshMember, key: string, ...argv: string[]): Promise<RespSocket> {
  const client = await member.connect()
  client.command(...argv)
  const behind = await member.connect()
  await behind.call('EXISTS', key)
  behind.destroy()
  return client
}

/**
 * Pushes as soon as a write is acknowledged: while a slot changes its primary, writes may be refused or have an
 * unknown outcome. Without values it only waits for that.
 */
async function push(member: MeshMember, key: string, ...values: string[]): Promise<void> {
  await until(member, ['SET', `{${key}}probe`, 'x'], ({ value }) => value === 'OK')
  const client = await member.connect()
  if (values.length > 0) assert.equal((await client.call('RPUSH', key, ...values)).type, 'integer')
  client.destroy()
}

async function threeNodesTakePart({ members }: MeshProcesses): Promise<void> {
  const [entry, actor, pusher] = members as [MeshMember, MeshMember, MeshMember]
  const key = await keyWithPrimary(actor, 'list')
  const waiting = await begin(entry, key, 'BLPOP', key, '0')
  await push(pusher, key, 'one', 'two')
  assert.equal(show(await waiting.next()), `["${key}", "one"]`)
  const clients: RespSocket[] = []
  for (const member of [pusher, entry, actor]) clients.push(await begin(member, key, 'BRPOP', key, '0'))
  for (const value of ['three', 'four']) await push(entry, key, value)
  const values = await Promise.all(clients.map(async (client) => show(await client.next())))
  assert.deepEqual(
    values,
    ['two', 'three', 'four'].map((value) => `["${key}", "${value}"]`),
    'in the order they came',
  )
  for (const client of [waiting, ...clients]) client.destroy()
}

async function timesEnd({ members }: MeshProcesses): Promise<void> {
  const [entry, actor, pusher] = members as [MeshMember, MeshMember, MeshMember]
  const key = await keyWithPrimary(actor, 'late')
  const [client, other] = [await entry.connect(), await entry.connect()]
  const startMs = performance.now()
  assert.equal(show(await client.call('BLPOP', key, '0.5')), '(nil-array)')
  assert.ok(performance.now() - startMs >= 500, 'not before its time')
  const id = String((await client.call('CLIENT', 'ID')).value)
  client.command('BZPOPMIN', key, '0')
  await other.call('EXISTS', key)
  assert.equal(show(await other.call('CLIENT', 'UNBLOCK', id, 'ERROR')), ':1')
  assert.match(show(await client.next()), /^-UNBLOCKED /)
  client.command('BLPOP', key, '0')
  await other.call('EXISTS', key)
  assert.match(String((await other.call('INFO', 'clients')).value), /blocked_clients:1\r/)
  client.destroy()
  await eventually('the node has noticed', async () => {
    return /blocked_clients:0\r/.test(String((await other.call('INFO', 'clients')).value))
  })
  await other.call('EXISTS', key)
  await push(pusher, key, 'kept')
  assert.equal(show(await other.call('LRANGE', key, '0', '-1')), '["kept"]', 'nothing was popped for nobody')
  other.destroy()
}

async function clientsOfAllKindsWait({ members }: MeshProcesses): Promise<void> {
  const [entry, actor, pusher] = members as [MeshMember, MeshMember, MeshMember]
  const key = await keyWithPrimary(actor, 'clients')
  const [ioredis, behind] = Array.from(
    { length: 2 },
    () => new Redis({ port: entry.port, host: '127.0.0.1' }),
  )
  const nodeRedis = createClient({ socket: { port: entry.port, host: '127.0.0.1' }, RESP: 3 })
  for (const client of [ioredis!, behind!, nodeRedis]) client.on('error', () => {})
  await nodeRedis.connect()
  try {
    const popped = ioredis!.blpop(key, 0)
    await behind!.exists(key)
    await push(pusher, key, 'of ioredis')
    assert.deepEqual(await popped, [key, 'of ioredis'])
    const taken = nodeRedis.blPop(key, 0)
    await push(pusher, key, 'of node-redis')
    assert.deepEqual({ ...(await taken) }, { key, element: 'of node-redis' })
    assert.equal(await nodeRedis.blPop(key, 0.1), null)
    assert.equal(await ioredis!.bzpopmin(key, 0.1), null)
  } finally {
    for (const client of [ioredis, behind]) client!.disconnect()
    nodeRedis.destroy()
  }
}

test('clients can block at any node on keys of any other', { timeout: 90_000 }, async (context) => {
  await withMesh(3, SHARDED_FLAGS, async (mesh) => {
    await context.test(
      'waiter, primary and pusher are at three nodes, and the first waiter is served first',
      () => threeNodesTakePart(mesh),
    )
    await context.test('timeouts, CLIENT UNBLOCK and disconnects unblock clients', () => timesEnd(mesh))
    await context.test('ioredis and node-redis block as they do with Redis', () =>
      clientsOfAllKindsWait(mesh),
    )
  })
})

test('clients blocked on keys of a killed primary are served by the next one', {
  timeout: 90_000,
}, async () => {
  await withMesh(3, [], async (mesh) => {
    const [actor, entry, pusher] = await mesh.primaryAndReplicas()
    const key = await keyWithPrimary(actor, 'orphan')
    const clients = [
      await begin(entry, key, 'BLPOP', key, '0'),
      await begin(pusher, key, 'BLMOVE', key, `{${key}}moved`, 'LEFT', 'LEFT', '60'),
    ]
    const brief = await begin(entry, key, 'BRPOP', `{${key}}none`, '3')
    await actor.kill()
    await push(pusher, key, 'one', 'two')
    const got = await Promise.all(clients.map(async (client) => show(await client.next(PATIENT_MS))))
    assert.match(got.join(), /"(one|two)"\],"(one|two)"$/)
    assert.notEqual(got[0]!.includes('one'), got[1]!.includes('one'), 'each got its own')
    assert.equal(show(await brief.next(PATIENT_MS)), '(nil-array)')
    for (const client of [...clients, brief]) client.destroy()
  })
})

test('a stream, its consumer group and its blocked readers survive killing every node in turn', {
  timeout: 120_000,
}, async () => {
  await withMesh(3, [], async (mesh) => {
    const key = 'events'
    const callAt = async (member: MeshMember, line: string): Promise<string> => {
      const client = await member.connect()
      const reply = await client.call(...line.split(' '))
      client.destroy()
      return show(reply, 10_000)
    }
    await callAt(mesh.at(1), `XGROUP CREATE ${key} g $ MKSTREAM`)
    for (let round = 0; round < 3; round++) {
      const [victim, entry] = await mesh.primaryAndReplicas(key)
      const reader = await begin(entry, key, 'XREAD', 'BLOCK', '0', 'STREAMS', key, '$')
      const consumer = await begin(
        entry,
        key,
        'XREADGROUP',
        'GROUP',
        'g',
        `c${round}`,
        'BLOCK',
        '0',
        'STREAMS',
        key,
        '>',
      )
      // The blocked consumer is seen again when its request moves to the new primary.
      const seenTime = new RegExp(`(?<="c${round}", "seen-time", :)\\d+`)
      const describeStream = async (): Promise<string> =>
        (await callAt(entry, `XINFO STREAM ${key} FULL`)).replace(seenTime, 'any')
      const before = await describeStream()
      await victim.kill()
      await push(entry, key)
      assert.equal(await describeStream(), before)
      const id = await callAt(entry, `XADD ${key} * round ${round}`)
      for (const client of [reader, consumer]) {
        assert.equal(show(await client.next(PATIENT_MS)), `[["${key}", [[${id}, ["round", "${round}"]]]]]`)
        client.destroy()
      }
      if (round === 2) return assert.match(await callAt(entry, `XPENDING ${key} g`), /^\[:3, /)
      await mesh.restart(victim)
      await mesh.formed(3)
      await push(victim, key)
    }
  })
})

test('clients blocked on a frozen primary are served by the next one, and it pops nothing after resuming', {
  timeout: 90_000,
}, async () => {
  await withMesh(3, [], async (mesh) => {
    const [actor, entry, pusher] = await mesh.primaryAndReplicas()
    const key = await keyWithPrimary(actor, 'asleep')
    const waiting = await begin(entry, key, 'BLPOP', key, '0')
    const brief = await begin(entry, key, 'BLPOP', `{${key}}none`, '1')
    actor.freeze()
    assert.equal(show(await brief.next(PATIENT_MS)), '(nil-array)')
    await push(pusher, key, 'one', 'two')
    assert.equal(show(await waiting.next(PATIENT_MS)), `["${key}", "one"]`)
    actor.thaw()
    await mesh.formed(3)
    const client = await pusher.connect()
    assert.equal(show(await client.call('LRANGE', key, '0', '-1')), '["two"]')
    for (const one of [waiting, brief, client]) one.destroy()
  })
})
