/*
 * Tests links over real local TCP sockets.
 */
import assert from 'node:assert/strict'
import { Buffer } from 'node:buffer'
import { randomBytes } from 'node:crypto'
import net from 'node:net'
import test from 'node:test'
import { Log } from '../../../src/runtime/log/log.ts'
import { Pool } from '../../../src/transport/pool.ts'
import { type Listening, TcpWires } from '../../../src/transport/tcp.ts'
import { Verbs } from '../../../src/transport/verb-handlers.ts'
import { verbs } from '../../../src/transport/verbs.ts'
import { RespSocket } from '../../support/resp-socket.ts'
import { keysOf, openPoolOptions } from './transport-harness.ts'

interface RealNode {
  pool: Pool
  verbs: Verbs
  address: string
  events: string[]
  listening: Listening
  stop(): void
}

async function startNode(id: string, secret = 'shh'): Promise<RealNode> {
  const wires = new TcpWires()
  const table = new Verbs()
  const events: string[] = []
  let pool: Pool | undefined
  const listening = await wires.listen({
    hosts: ['127.0.0.1'],
    port: 0,
    accept: (wire, remote) => pool!.accept(wire, remote),
    refusalFor: () => undefined,
    mayEnter: (address) => address === '127.0.0.1',
  })
  const address = `127.0.0.1:${listening.port}`
  pool = new Pool({
    ...openPoolOptions(() => performance.now()),
    identity: {
      cluster: 'test',
      id,
      generation: Date.now(),
      address,
      isEdge: false,
      isTracing: false,
      layout: '',
      keys: keysOf(secret),
    },
    wires,
    verbs: table,
    ports: {
      monotonicMs: () => performance.now(),
      wallMs: () => Date.now(),
      random: Math.random,
      randomBytes: (count) => randomBytes(count),
    },
    log: new Log({ sink: () => {}, nowMs: () => Date.now() }),
    events: {
      onLinkUp: (peer) => void events.push(`up ${peer}`),
      onLinkDown: (peer, isLost) => void events.push(`down ${peer} ${isLost}`),
      onUnreachable: (_address, peer, wasRefused) => void events.push(`unreachable ${peer} ${wasRefused}`),
    },
    wake: () => void setImmediate(() => pool!.flush()),
    onFault: (error) => {
      throw error
    },
  })
  const ticker = setInterval(() => pool!.onTick(performance.now()), 50)
  const stop = () => {
    clearInterval(ticker)
    listening.close()
    pool!.close()
  }
  return { pool, verbs: table, address, events, listening, stop }
}

async function until(isDone: () => boolean): Promise<void> {
  const endsAtMs = performance.now() + 20000
  while (!isDone()) {
    assert.ok(performance.now() < endsAtMs, 'it takes too long')
    await new Promise((resolve) => setTimeout(resolve, 5))
  }
}

async function withPair(run: (a: RealNode, b: RealNode) => Promise<void>): Promise<void> {
  const a = await startNode('a')
  const b = await startNode('b')
  const members = [
    { id: 'a', address: a.address },
    { id: 'b', address: b.address },
  ]
  a.pool.onMembers(members)
  b.pool.onMembers(members)
  try {
    await run(a, b)
  } finally {
    a.stop()
    b.stop()
  }
}

test('requests of every size get replies over TCP, with both sides dialing', async () => {
  await withPair(async (a, b) => {
    for (const node of [a, b])
      node.verbs.bind('forward', (from, arrival) => {
        from.reply(arrival.correlation, [0, 0], arrival.bytes, arrival.start, arrival.end)
      })
    const sizes = [0, 1, 1000, 100000, 131072, 3000000, 20000000]
    let doneCount = 0
    for (const [from, to] of [
      [a, 'b'],
      [b, 'a'],
    ] as const)
      for (const size of sizes) {
        const sent = Buffer.alloc(size, size % 251)
        from.pool.request(to, verbs.forward, [0, 0, 0], sent, 15000, (outcome) => {
          assert.equal(outcome.kind, 'reply')
          if (outcome.kind === 'reply') assert.ok(outcome.body.equals(sent))
          doneCount++
        })
      }
    await until(() => doneCount === sizes.length * 2)
    await until(() => a.pool.linksCount === 1 && b.pool.linksCount === 1)
    assert.deepEqual(a.events, ['up b'])
    assert.equal(a.pool.describe()[0]!.direction, 'to')
    assert.equal(b.pool.describe()[0]!.direction, 'from')
  })
})

test('many small frames arrive over TCP in order', async () => {
  await withPair(async (a, b) => {
    let nextNumber = 0
    b.verbs.bind('monitor-lines', (_from, { fields }) => assert.equal(fields[0], nextNumber++))
    a.pool.to('b')
    await until(() => a.pool.isUp('b'))
    for (let at = 0; at < 20000; at++) a.pool.send('b', verbs.monitorLines, [at])
    await until(() => nextNumber === 20000)
  })
})

test('a read that fills the buffer announces another read, and a shorter one does not', async (t) => {
  const fullReadBytes = 256 * 1024
  // Enough for the kernel to grow its receive buffer beyond one read.
  const sent = Buffer.alloc(128 * fullReadBytes + 1)
  const reads: { length: number; willReadAgain: boolean | undefined }[] = []
  const closed = Promise.withResolvers<unknown>()
  const wires = new TcpWires()
  const listening = await wires.listen({
    hosts: ['127.0.0.1'],
    port: 0,
    accept: () => ({
      onOpen: () => {},
      onBytes: (chunk, length = chunk.length, willReadAgain) => void reads.push({ length, willReadAgain }),
      onDrain: () => {},
      onClosed: closed.resolve,
    }),
    refusalFor: () => undefined,
    mayEnter: () => true,
  })
  t.after(() => listening.close())

  net.connect(listening.port, '127.0.0.1').end(sent)
  await closed.promise

  const receivedBytes = reads.reduce((sum, read) => sum + read.length, 0)
  assert.equal(receivedBytes, sent.length)
  for (const { length, willReadAgain } of reads)
    assert.equal(willReadAgain, length === fullReadBytes, `a read of ${length} bytes`)
})

test("the exit of a peer's process is detected", async () => {
  const a = await startNode('a')
  const b = await startNode('b')
  try {
    a.pool.onMembers([{ id: 'b', address: b.address }])
    a.pool.to('b')
    await until(() => a.pool.isUp('b'))
    b.stop()
    await until(() => a.events.includes('unreachable b true'))
    assert.match(a.events[1]!, /^down b/)
  } finally {
    a.stop()
    b.stop()
  }
})

test('a connection to an invalid address fails, and connections from other applications are closed', async () => {
  const a = await startNode('a')
  try {
    a.pool.sendToAddress('127.0.0.1:99999', verbs.gossip, [])
    await until(() => a.events.some((event) => event.startsWith('unreachable')))
    const socket = net.connect(a.listening.port, '127.0.0.1')
    socket.on('error', () => {})
    socket.write('SET key value\r\n')
    await new Promise((resolve) => socket.on('close', resolve))
    assert.equal(a.pool.context.counters.badFrames, 1)
    assert.equal(a.pool.linksCount, 0)
  } finally {
    a.stop()
  }
})

test('a port accepts the next node after thousands of closed connections', async () => {
  await withPair(async (a, b) => {
    for (let round = 0; round < 40; round++) {
      const guests = await Promise.all(Array.from({ length: 50 }, () => RespSocket.connect(b.listening.port)))
      for (const guest of guests) guest.destroy()
    }
    a.pool.to('b')
    await until(() => a.pool.isUp('b'))
    await until(() => b.pool.linksCount === 1)
    assert.equal(b.pool.handshakes.count, 0)
  })
})

test('silent connections never keep a node out, however many there are', async () => {
  await withPair(async (a, b) => {
    const guests = await Promise.all(Array.from({ length: 300 }, () => RespSocket.connect(b.listening.port)))
    a.pool.to('b')
    await until(() => a.pool.isUp('b'))
    assert.ok(b.pool.handshakes.count <= 32)
    await until(() => b.pool.handshakes.count === 0)
    for (const guest of guests) guest.destroy()
  })
})
