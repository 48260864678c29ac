/*
 * Tests commands that produce output for many receivers at once, with real connections that have no sockets.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import {
  Args,
  ClientMemory,
  Connection,
  RequestScan,
  slabsForClients,
  TurnQueue,
} from '../../../../resp/index.ts'
import { Monitors } from '../../../../src/redis/session/monitors.ts'
import { encodeRequest } from '../../../support/reply.ts'
import { NodeHarness } from '../commands/node-harness.ts'

const KB = 1024
const MB = 1024 * KB
const LONG = 'x'.repeat(200 * KB)

const bulk = (text: string): string => `$${text.length}\r\n${text}\r\n`
const patterns = (count: number): string[] => Array.from({ length: count }, (_, i) => `[c${i}]*`)

function fixture(settings: Record<string, string> = {}) {
  const harness = new NodeHarness(settings)
  const { node } = harness
  const memory = new ClientMemory()
  const turns = new TurnQueue<Connection>(() => {})
  const context = {
    args: new Args(),
    scan: new RequestScan(),
    slabs: slabsForClients(),
    limits: node.serverLimits,
    stats: node.state.connectionStats,
    memory,
    turns,
    clock: { nowMs: () => harness.wallMs },
  }
  /** The memory behind all long writes. */
  const longBuffers = new Set<ArrayBufferLike>()
  /** A client that has sent these requests and read their replies. */
  const connect = (...requests: string[][]) => {
    let received = ''
    const sink = {
      remote: '127.0.0.1:50000',
      local: '127.0.0.1:6379',
      write(bytes: Buffer, length: number): number {
        received += bytes.toString('latin1', 0, length)
        if (length < LONG.length) return 0
        longBuffers.add(bytes.buffer)
        // Bytes that are reported as unsent are not reused, so each copy has a buffer of its own.
        return length
      },
      pauseReading() {},
      resumeReading() {},
      close() {},
      destroy() {},
    }
    const connection = new Connection(node.state.clients.nextId, context, sink, harness.wallMs, (created) =>
      node.acceptClient(created),
    )
    const send = (...request: string[]): void => connection.onChunk(encodeRequest(request), harness.wallMs)
    const read = (): string => {
      turns.flush()
      connection.onDrain()
      const text = received
      received = ''
      return text
    }
    for (const request of requests) send(...request)
    read()
    return { connection, read, send }
  }
  return { connect, longBuffers, memory, node }
}

test('a long message is stored once for all patterns and protocol versions', () => {
  const { connect, longBuffers } = fixture()
  const subscribe = [
    ['SUBSCRIBE', 'c'],
    ['PSUBSCRIBE', ...patterns(2)],
  ]
  const clients = { '*': connect(...subscribe), '>': connect(['HELLO', '3'], ...subscribe) }
  connect(['PUBLISH', 'c', LONG])
  for (const [marker, client] of Object.entries(clients)) {
    const headers = patterns(2).map((pattern) => `${marker}4\r\n${bulk('pmessage')}${bulk(pattern)}`)
    const messages = [`${marker}3\r\n${bulk('message')}`, ...headers].map(
      (head) => head + bulk('c') + bulk(LONG),
    )
    assert.ok(client.read() === messages.join(''))
  }
  assert.equal(longBuffers.size, 1)
})

test('a long channel name is shared too, as in the keyspace event of a long key', () => {
  const { connect, longBuffers } = fixture({ 'notify-keyspace-events': 'K$' })
  const clients = [1, 2, 3].map(() => connect(['PSUBSCRIBE', '*']))
  connect(['SET', LONG, 'v'])
  const expected = `*4\r\n${['pmessage', '*', `__keyspace@0__:${LONG}`, 'set'].map(bulk).join('')}`
  for (const { read } of clients) assert.ok(read() === expected)
  assert.equal(longBuffers.size, 1)
})

for (const isOwnMessage of [false, true]) {
  test(`the output limit acts during the delivery of ${isOwnMessage ? "a client's own" : 'a'} message`, () => {
    const { connect, node } = fixture({ 'client-output-buffer-limit': 'pubsub 1mb 0 0' })
    const subscriber = connect(['HELLO', '3'], ['PSUBSCRIBE', ...patterns(200)])
    const publisher = isOwnMessage ? subscriber : connect()
    let peakBytes = 0
    node.state.channels.gate = {
      hold() {
        peakBytes = Math.max(peakBytes, subscriber.connection.queuedBytes)
      },
    }
    publisher.send('PUBLISH', 'c', 'x'.repeat(50 * KB))
    assert.ok(subscriber.connection.isClosed)
    assert.ok(peakBytes < MB && subscriber.connection.queuedBytes < 2 * MB)
    assert.ok(subscriber.connection.bytesOut < MB)
    assert.equal(node.state.connectionStats.outputLimitDisconnections, 1)
  })
}

test('clients are evicted and their output is freed before it is flushed', () => {
  const { connect, memory } = fixture()
  const subscribers = Array.from({ length: 20 }, () => connect(['PSUBSCRIBE', ...patterns(20)]))
  const bystander = connect(['SUBSCRIBE', 'c'])
  const publisher = connect()
  memory.setLimit(4 * MB)
  publisher.send('PUBLISH', 'c', 'x'.repeat(50 * KB))
  assert.ok(subscribers.reduce((bytes, { connection }) => bytes + connection.queuedBytes, 0) < 6 * MB)
  assert.equal(publisher.read(), ':401\r\n')
  assert.ok(bystander.read().length > 50 * KB)
})

test('monitors share a long line', () => {
  const { connect, longBuffers } = fixture()
  const monitors = [1, 2, 3].map(() => connect(['MONITOR']))
  connect(['SET', 'k', `${LONG}\x01`])
  const expected = `+1700000000.000000 [0 127.0.0.1:50000] "SET" "k" "${LONG}\\x01"\r\n`
  for (const { read } of monitors) assert.ok(read() === expected)
  assert.equal(longBuffers.size, 1)
})

test('other nodes get only the beginning of a huge MONITOR line', () => {
  const relayed: string[] = []
  const monitors = new Monitors((line) => relayed.push(line))
  monitors.remoteCount = 1
  monitors.feed(new NodeHarness().session, {}, Args.from('ECHO', Buffer.alloc(8 * MB, 1)), 0)
  assert.ok(relayed[0]!.length < 2 * KB)
  assert.match(relayed[0]!, /"ECHO" "\\x01.*\.\.\. \(\d+ more bytes\)$/)
})

for (const [mode, requests] of Object.entries({
  'that have read it': [
    ['CLIENT', 'TRACKING', 'ON'],
    ['GET', LONG],
  ],
  'in broadcast mode': [['CLIENT', 'TRACKING', 'ON', 'BCAST', 'NOLOOP']],
})) {
  test(`the invalidation of a long key is shared by clients ${mode}`, () => {
    const { connect, longBuffers } = fixture()
    const clients = [1, 2, 3].map(() => connect(['HELLO', '3'], ...requests))
    connect(['SET', LONG, 'v'])
    for (const { read } of clients) assert.ok(read() === `>2\r\n${bulk('invalidate')}*1\r\n${bulk(LONG)}`)
    assert.equal(longBuffers.size, 1)
  })
}

const XREAD = ['XREAD', 'BLOCK', '0', 'STREAMS', 's', '$']
const XADD = ['XADD', 's', '1-1', 'f', LONG]

test('blocked readers of a stream share a long entry, with one copy for each protocol version', () => {
  const { connect, longBuffers } = fixture()
  const readers = ['2', '3', '2', '3'].map((version) => ({ version, ...connect(['HELLO', version], XREAD) }))
  connect(XADD)
  const entries = `${bulk('s')}*1\r\n*2\r\n${bulk('1-1')}*2\r\n${bulk('f')}${bulk(LONG)}`
  for (const { read, version } of readers)
    assert.ok(read() === (version === '2' ? '*1\r\n*2\r\n' : '%1\r\n') + entries)
  assert.equal(longBuffers.size, 2)
})

test('a shared reply that waits for a quorum can still be replaced by an error', () => {
  const { connect, node } = fixture()
  const { connection, read } = connect(XREAD)
  let placeholder = -1
  // This holds the reply back in the same way as a barrier of the router.
  node.state.disk = {
    holdReply(session, length) {
      if (session.id === connection.id) placeholder = session.connection.reserveReply(length)
    },
  } as typeof node.state.disk
  connect(XADD)
  connection.writer.pong()
  assert.equal(read(), '')
  connection.pending.replace(placeholder, [0], [Buffer.from('-TIMEOUT\r\n')])
  connection.fillReply(placeholder, Buffer.alloc(0))
  assert.equal(read(), '-TIMEOUT\r\n+PONG\r\n')
  assert.equal(connection.queuedBytes, 0)
})
