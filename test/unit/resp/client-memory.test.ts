/*
 * Tests the limit on the memory of all clients, with connections that have no sockets.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { permitStallMs, serverStallMs } from '../../../resp/client-memory.ts'
import { ClientMemory } from '../../../resp/index.ts'
import { Prng } from '../../support/prng.ts'
import { encodeRequest } from '../../support/reply.ts'
import { createHarness } from './connection-harness.ts'

const KB = 1024
const MB = 1024 * KB
const LIMIT_BYTES = 8 * MB
const CHUNK_BYTES = 64 * KB

function fixture() {
  const host = { isNearLimit: true }
  const memory = new ClientMemory({ isProcessNearLimit: () => host.isNearLimit, onEvicted() {} })
  memory.setLimit(LIMIT_BYTES)
  const harness = createHarness({ memory })
  /** A client that sends only as much as the server reads. */
  const connect = (input: Buffer) => {
    const client = harness.join()
    let offset = 0
    const sendChunk = (): boolean => {
      if (client.sink.isPaused || offset >= input.length) return false
      client.connection.onChunk(input.subarray(offset, (offset += CHUNK_BYTES)), 1000)
      harness.runTurns()
      return true
    }
    const sendAll = (): void => {
      while (sendChunk());
    }
    return { ...client, sendAll, sendChunk, hasSentAll: () => offset >= input.length }
  }
  /** A client that stops one byte before the end of its request. */
  const stall = (bytes: number) => {
    const client = connect(request('PING', bytes).subarray(0, -1))
    client.sendAll()
    return client
  }
  const timeOutPermits = (): void => {
    // The first tick only notes the progress so far.
    for (const ms of [0, permitStallMs]) memory.onTick(ms)
    harness.runTurns()
  }
  return { ...harness, connect, host, memory, stall, timeOutPermits }
}

const request = (name: string, bytes: number): Buffer => encodeRequest([name, Buffer.alloc(bytes, 'v')])

const WORKLOADS: readonly Buffer[] = [
  request('LATE', 2 * MB),
  encodeRequest(['LATE', ...new Array<string>(2000).fill('v'.repeat(KB))]),
  Buffer.concat(new Array<Buffer>(200).fill(request('LATE', 10 * KB))),
  Buffer.concat([...new Array<Buffer>(20).fill(request('QUEUE', 100 * KB)), Buffer.from('EXEC\r\n')]),
  Buffer.from(`BIG ${MB}\r\n"BIG" ${MB}\r\n`),
]

for (let seed = 1; seed <= 5; seed++)
  test(`clients that need five times the limit all finish, without a timeout or a disconnect (seed ${seed})`, () => {
    const random = new Prng(seed)
    const { connect, memory, runTurns, stats } = fixture()
    const clients = Array.from({ length: 20 }, (_, number) =>
      connect(Buffer.concat([WORKLOADS[number % WORKLOADS.length]!, Buffer.from('PING\r\n')])),
    )
    for (const { sink } of clients) sink.isTaking = false
    for (let step = 0; memory.usedBytes > 0 || !clients.every((client) => client.hasSentAll()); step++) {
      assert.ok(step < 200_000, 'deadlock')
      const { connection, places, sendChunk, sink } = random.pick(clients)
      sendChunk()
      if (random.chance(0.2))
        for (const place of places.splice(0)) connection.fillReply(place, Buffer.from('+OK\r\n'))
      if (random.chance(0.2)) connection.onDrain((sink.queued = 0))
      runTurns()
      assert.equal(sink.end, 'open')
    }
    for (const { sink } of clients) assert.ok(sink.sent.at(-1)!.endsWith('+PONG\r\n'))
    assert.equal(stats.requests, 4 * (1 + 1 + 200 + 21 + 2) + 20, 'each request has run once')
    assert.ok(memory.delayedCount > 0)
    assert.equal(memory.waitingCount, 0)
  })

test('small requests are served while large ones wait', () => {
  const { join, memory, stall } = fixture()
  stall(2 * MB)
  const [large, small] = [join(), join()]
  large.say(`BIG ${MB}\r\n`)
  small.say('PING\r\n')
  assert.deepEqual([large.received(), small.received(), memory.waitingCount], ['', '+PONG\r\n', 1])
})

test('a client that disconnects passes on its permit, or its place in the queue', () => {
  const { join, memory, runTurns, stall } = fixture()
  const gone = [stall(2 * MB), stall(2 * MB)]
  const waiter = join()
  waiter.say(`BIG ${MB}\r\n`)
  for (const { connection } of gone) connection.onClosed('client')
  runTurns()
  assert.ok(waiter.received().length > MB)
  assert.deepEqual([memory.usedBytes, memory.waitingCount], [0, 0])
})

test('a newcomer waits for one timeout, however many clients have stalled', () => {
  const { join, stall, timeOutPermits } = fixture()
  for (let count = 0; count < 10; count++) stall(2 * MB)
  const newcomer = join()
  newcomer.say(`BIG ${MB}\r\n`)
  timeOutPermits()
  assert.ok(newcomer.received().length > MB)
})

test('a permit outlasts a slow server, which would otherwise admit another large request every second', () => {
  const { connect, memory, runTurns, stats, timeOutPermits } = fixture()
  const clients = [0, 1].map(() => connect(request('LATE', 2 * MB)))
  const sendAll = (): void => {
    for (const client of clients) client.sendAll()
  }
  sendAll()
  timeOutPermits()
  sendAll()
  assert.equal(stats.requests, 1)
  // The request may also be a blocking command that never ends.
  memory.onTick(serverStallMs)
  runTurns()
  sendAll()
  assert.equal(stats.requests, 2)
})

test('a pipeline of small requests waits only for its own replies, not for the large requests of others', () => {
  const { connect, runTurns, stall } = fixture()
  for (let count = 0; count < 3; count++) stall(2 * MB)
  const client = connect(Buffer.concat(new Array<Buffer>(500).fill(request('LATE', KB))))
  for (client.sendAll(); client.places.length > 0; client.sendAll()) {
    for (const place of client.places.splice(0)) client.connection.fillReply(place, Buffer.from('+OK\r\n'))
    runTurns()
  }
  assert.equal(client.received(), '+OK\r\n'.repeat(500))
})

test('a waiting client does not time out', () => {
  const { limits, stall } = fixture()
  limits.idleTimeoutMs = 1000
  stall(2 * MB)
  const { connection, sink } = stall(2 * MB)
  connection.onTick(100_000)
  assert.equal(sink.end, 'open')
})

test('above the limit, the largest client is disconnected, unless it is exempt or the process has room', () => {
  const { host, join, memory, turns } = fixture()
  host.isNearLimit = false
  const subscribers = [3, 6, 4, 2].map((megabytes) => {
    const client = join()
    client.sink.isTaking = false
    client.connection.writer.bulkBuffer(Buffer.alloc(megabytes * MB))
    client.connection.markDirty()
    turns.flush()
    return client
  })
  const ends = (): string => subscribers.map(({ sink }) => sink.end).join()
  subscribers[1]!.handler.isNoEvict = true
  memory.onTick(permitStallMs)
  assert.equal(ends(), 'open,open,open,open')
  host.isNearLimit = true
  memory.onTick(permitStallMs)
  assert.equal(ends(), 'open,open,destroyed,open')
})

test('stalled clients that keep others waiting are disconnected even if the process has room', () => {
  const { host, memory, stall, timeOutPermits } = fixture()
  host.isNearLimit = false
  const clients = Array.from({ length: 10 }, () => stall(3 * MB))
  for (let round = 0; round < 8; round++) {
    timeOutPermits()
    assert.ok(memory.usedBytes <= LIMIT_BYTES)
    for (const { sendAll } of clients) sendAll()
  }
  assert.ok(clients.some(({ sink }) => sink.end === 'destroyed'))
})
