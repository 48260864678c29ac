import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import net from 'node:net'
import test, { type TestContext } from 'node:test'
import { framed } from '../../../gossip/wire/frame-reader.ts'
import { openTcp, type TcpAdapter, type TcpOptions } from '../../../gossip/wire/tcp.ts'
import { encodeHello, HELLO_BYTES_MAX } from '../../../gossip/wire/tcp-hello.ts'
import type { TcpLimits } from '../../../gossip/wire/tcp-limits.ts'

const LOOPBACK = '127.0.0.1'

class Opened {
  readonly heard: { from: string; bytes: Uint8Array }[] = []
  readonly failed: string[] = []
  readonly tcp: TcpAdapter
  #wake = () => {}

  static async open(t: TestContext, limits: Partial<TcpLimits> = {}, options: Partial<TcpOptions> = {}) {
    let opened: Opened | undefined
    const tcp = await openTcp({
      host: LOOPBACK,
      port: 0,
      label: 'mesh',
      listeningAddress: () => opened!.address,
      onStream: (from, bytes) => opened!.onStream(from, bytes),
      onFailed: (to) => opened!.onFailed(to),
      isKnownAddress: () => false,
      limits: { sweepMs: 10, ...limits },
      ...options,
    })
    opened = new Opened(tcp)
    t.after(() => tcp.close())
    return opened
  }

  constructor(tcp: TcpAdapter) {
    this.tcp = tcp
  }

  get address(): string {
    return `${LOOPBACK}:${this.tcp.port}`
  }

  onStream(from: string, bytes: Uint8Array): void {
    this.heard.push({ from, bytes: new Uint8Array(bytes) })
    this.#wake()
  }

  onFailed(to: string): void {
    this.failed.push(to)
    this.#wake()
  }

  /** Resolves when the events so far satisfy the condition. */
  async until(isDone: () => boolean): Promise<void> {
    while (!isDone()) {
      await new Promise<void>((resolve) => {
        this.#wake = resolve
      })
    }
  }
}

const HELLO = framed(encodeHello('mesh', '127.0.0.1:9'))

/** Resolves with the socket once it is connected; later errors of the socket are ignored. */
async function dial(t: TestContext, { tcp }: Opened): Promise<net.Socket> {
  const socket = net.connect(tcp.port, LOOPBACK)
  socket.on('error', () => undefined)
  socket.resume()
  t.after(() => socket.destroy())
  await once(socket, 'connect')
  return socket
}

/** Resolves when the other side has closed the connection. */
async function closed(socket: net.Socket): Promise<void> {
  if (!socket.destroyed) await new Promise((resolve) => socket.once('close', resolve))
}

/** Polls a condition for which no event is emitted. */
async function pollUntil(isTrue: () => boolean): Promise<void> {
  while (!isTrue()) await new Promise((resolve) => setImmediate(resolve))
}

async function stillWorks(t: TestContext, server: Opened): Promise<void> {
  const client = await Opened.open(t)
  const count = server.heard.length
  client.tcp.sendStream(server.address, Uint8Array.of(42))
  await server.until(() => server.heard.length > count)
  assert.deepEqual(server.heard.at(-1), { from: client.address, bytes: Uint8Array.of(42) })
}

test("messages arrive intact and in order, with the sender's listen address", async (t) => {
  const [a, b] = [await Opened.open(t), await Opened.open(t)]
  const messages = [1, 10, 100_000, 3_000_000, 5].map((length) => new Uint8Array(randomBytes(length)))
  for (const message of messages) {
    const lent = message.slice()
    a.tcp.sendStream(b.address, lent)
    lent.fill(0)
  }
  await b.until(() => b.heard.length === messages.length)
  assert.deepEqual(
    b.heard,
    messages.map((bytes) => ({ from: a.address, bytes })),
  )
  b.tcp.sendStream(b.heard[0]!.from, Uint8Array.of(1))
  await a.until(() => a.heard.length === 1)
  assert.equal(a.heard[0]!.from, b.address)
  assert.equal(a.tcp.counters.dialed, 1)
  assert.equal(b.tcp.counters.accepted, 1)
  assert.equal(b.tcp.counters.framesReceived, messages.length)
})

test('a port in use gives a clear error, and opening later succeeds', async (t) => {
  const first = await Opened.open(t)
  const { port } = first.tcp
  await assert.rejects(Opened.open(t, {}, { port }), {
    message: `cannot listen on TCP ${LOOPBACK}:${port} for gossip: EADDRINUSE`,
  })
  await Promise.all([first.tcp.close(), first.tcp.close()])
  await stillWorks(t, await Opened.open(t, {}, { port }))
})

test('an unreachable peer is reported asynchronously as a failure', async (t) => {
  const [a, gone] = [await Opened.open(t), await Opened.open(t)]
  await gone.tcp.close()
  a.tcp.sendStream(gone.address, Uint8Array.of(1))
  a.tcp.sendStream(gone.address, Uint8Array.of(2))
  assert.deepEqual(a.failed, [])
  await a.until(() => a.failed.length > 0)
  assert.deepEqual(a.failed, [gone.address])
  assert.equal(a.tcp.counters.framesFailed, 2)
  assert.equal(a.tcp.counters.dialsFailed, 1)
})

test('an unanswered dial times out', async (t) => {
  const a = await Opened.open(t, { dialMs: 40 })
  a.tcp.sendStream('192.0.2.1:9', Uint8Array.of(1))
  await a.until(() => a.failed.length === 1)
  assert.equal(a.tcp.counters.dialsFailed, 1)
  assert.equal(a.tcp.counters.framesFailed, 1)
})

test('a failed peer is redialed after a backoff', async (t) => {
  const gone = await Opened.open(t)
  await gone.tcp.close()
  const a = await Opened.open(t, { backOffMinMs: 30, backOffMaxMs: 30 })
  a.tcp.sendStream(gone.address, Uint8Array.of(1))
  await a.until(() => a.failed.length === 1)
  a.tcp.sendStream(gone.address, Uint8Array.of(2))
  assert.equal(a.failed.length, 1)
  await a.until(() => a.failed.length === 2)
  assert.deepEqual([a.tcp.counters.dialed, a.tcp.counters.framesRefused], [1, 1])

  const back = await Opened.open(t, {}, { port: gone.tcp.port })
  while (back.heard.length === 0) {
    a.tcp.sendStream(back.address, Uint8Array.of(3))
    await new Promise((resolve) => setTimeout(resolve, 5))
  }
  assert.deepEqual(back.heard[0], { from: a.address, bytes: Uint8Array.of(3) })
})

test('a restarted peer is reached over a new connection', async (t) => {
  const a = await Opened.open(t, { backOffMinMs: 1, backOffMaxMs: 1 })
  const former = await Opened.open(t)
  a.tcp.sendStream(former.address, Uint8Array.of(1))
  await former.until(() => former.heard.length === 1)
  await former.tcp.close()
  const again = await Opened.open(t, {}, { port: former.tcp.port })
  while (again.heard.length === 0) {
    a.tcp.sendStream(again.address, Uint8Array.of(2))
    await new Promise((resolve) => setTimeout(resolve, 5))
  }
  assert.ok(a.tcp.counters.dialed >= 2)
})

test('an unsendable message is refused and reported', async (t) => {
  const a = await Opened.open(t, { frameBytesMax: 1000 })
  a.tcp.sendStream('127.0.0.1:1', new Uint8Array(1001))
  a.tcp.sendStream('nonsense', Uint8Array.of(1))
  a.tcp.sendStream('127.0.0.1:70000', Uint8Array.of(1))
  await a.until(() => a.failed.length === 3)
  assert.deepEqual(a.failed, ['127.0.0.1:1', 'nonsense', '127.0.0.1:70000'])
  assert.equal(a.tcp.counters.framesRefused, 3)
  assert.equal(a.tcp.counters.dialed, 0)
})

/** A peer that accepts and never reads. */
async function nonReadingPeer(t: TestContext): Promise<string> {
  const sockets: net.Socket[] = []
  const server = net.createServer({ pauseOnConnect: true }, (socket) => {
    socket.on('error', () => undefined)
    sockets.push(socket)
  })
  server.listen(0, LOOPBACK)
  await once(server, 'listening')
  t.after(() => {
    for (const socket of sockets) socket.destroy()
    server.close()
  })
  return `${LOOPBACK}:${(server.address() as net.AddressInfo).port}`
}

test('the queue for a peer that does not read is bounded by count and by bytes', async (t) => {
  const deaf = await nonReadingPeer(t)
  const a = await Opened.open(t, { queueCountMax: 5 })
  for (let count = 0; count < 20; count++) a.tcp.sendStream(deaf, Uint8Array.of(count))
  assert.equal(a.tcp.counters.framesRefused, 15)
  const b = await Opened.open(t, { queueBytesMax: 25_000_000 })
  for (let count = 0; count < 10; count++) b.tcp.sendStream(deaf, new Uint8Array(10_000_000))
  assert.equal(b.tcp.counters.framesRefused, 8)
  await b.until(() => b.failed.length === 1)
})

test('a send fails if the peer does not read it in time', async (t) => {
  const deaf = await nonReadingPeer(t)
  const a = await Opened.open(t, { deliveryMs: 40 })
  a.tcp.sendStream(deaf, new Uint8Array(12_000_000))
  await a.until(() => a.failed.length === 1)
  assert.equal(a.tcp.counters.framesFailed, 1)
})

test('idle connections are closed and removed by the dialing side', async (t) => {
  const [a, b] = [await Opened.open(t, { outboundIdleMs: 30 }), await Opened.open(t)]
  a.tcp.sendStream(b.address, Uint8Array.of(1))
  await b.until(() => b.heard.length === 1)
  await pollUntil(() => a.tcp.outboundCount === 0 && b.tcp.inboundCount === 0)
  assert.deepEqual(a.failed, [])
  assert.equal(b.tcp.counters.closedIdle, 0)
  a.tcp.sendStream(b.address, Uint8Array.of(2))
  await b.until(() => b.heard.length === 2)
})

test('a full peer table evicts the longest-idle peer, or refuses the new one if none is idle', async (t) => {
  const a = await Opened.open(t, { outboundCountMax: 2 })
  const peers = [await Opened.open(t), await Opened.open(t), await Opened.open(t)]
  for (const peer of peers) {
    a.tcp.sendStream(peer.address, Uint8Array.of(1))
    await peer.until(() => peer.heard.length === 1)
    await pollUntil(() => a.tcp.counters.framesSent === peers.indexOf(peer) + 1)
  }
  assert.equal(a.tcp.outboundCount, 2)
  await pollUntil(() => peers[0]!.tcp.inboundCount === 0)
  const b = await Opened.open(t, { outboundCountMax: 1 })
  b.tcp.sendStream(await nonReadingPeer(t), new Uint8Array(12_000_000))
  b.tcp.sendStream(peers[0]!.address, Uint8Array.of(1))
  assert.equal(b.tcp.counters.framesRefused, 1)
})

test('closing flushes pending messages', async (t) => {
  const [a, b] = [await Opened.open(t), await Opened.open(t)]
  a.tcp.sendStream(b.address, Uint8Array.of(1))
  await b.until(() => b.heard.length === 1)
  a.tcp.sendStream(b.address, new Uint8Array(5_000_000))
  await a.tcp.close()
  await b.until(() => b.heard.length === 2)
  a.tcp.sendStream(b.address, Uint8Array.of(3))
  assert.equal(a.tcp.counters.framesRefused, 1)
})

test('a connection that does not start with a hello for this mesh is closed immediately', async (t) => {
  const server = await Opened.open(t)
  const openings = [
    Buffer.from('GET / HTTP/1.1\r\nHost: x\r\n\r\n'),
    Buffer.from([0xff, 0xff, 0xff, 0xff]),
    Buffer.from([0, 0, 0, 0]),
    framed(Buffer.from('nonsense')),
    framed(encodeHello('other-mesh', '127.0.0.1:9')),
    framed(encodeHello('mesh', 'nonsense')),
    framed(Buffer.alloc(HELLO_BYTES_MAX + 1)),
    framed(randomBytes(60)),
  ]
  for (const opening of openings) {
    const socket = await dial(t, server)
    socket.write(opening)
    await closed(socket)
  }
  assert.equal(server.tcp.counters.closedBadHello, openings.length)
  assert.deepEqual(server.heard, [])
  assert.equal(server.tcp.partialFrameBytes, 0)
  await stillWorks(t, server)
})

test('a connection with a missing or partial hello times out', async (t) => {
  const server = await Opened.open(t, { helloMs: 40 })
  const silent = await dial(t, server)
  const half = await dial(t, server)
  half.write(HELLO.subarray(0, 10))
  await Promise.all([closed(silent), closed(half)])
  assert.equal(server.tcp.counters.closedNoHello, 2)
  await stillWorks(t, server)
})

test('an oversized length closes the connection before any buffer is allocated', async (t) => {
  const server = await Opened.open(t)
  for (const length of [
    Buffer.from([0xff, 0xff, 0xff, 0xff]),
    Buffer.from([1, 0, 0, 1]),
    Buffer.from([0, 0, 0, 0]),
  ]) {
    const socket = await dial(t, server)
    socket.write(Buffer.concat([HELLO, length]))
    await closed(socket)
  }
  assert.equal(server.tcp.counters.closedBadFrame, 3)
  assert.equal(server.tcp.partialFrameBytes, 0)
  await stillWorks(t, server)
})

test('a partial frame times out even if bytes keep trickling in', async (t) => {
  const server = await Opened.open(t, { frameMs: 60 })
  const socket = await dial(t, server)
  socket.write(Buffer.concat([HELLO, Buffer.from([0, 0, 1, 0, 7])]))
  const trickle = setInterval(() => socket.write(Buffer.from([7])), 5)
  await closed(socket)
  clearInterval(trickle)
  assert.equal(server.tcp.counters.closedSlowFrame, 1)
  await pollUntil(() => server.tcp.partialFrameBytes === 0)
  await stillWorks(t, server)
})

test('partial frame memory is bounded across all connections', async (t) => {
  const server = await Opened.open(t, { frameBytesMax: 100_000, partialFramesBytesMax: 250_000 })
  const half = Buffer.concat([HELLO, framed(Buffer.alloc(100_000)).subarray(0, 90_000)])
  const sockets = await Promise.all([1, 2, 3, 4, 5].map(() => dial(t, server)))
  for (const socket of sockets) socket.write(half)
  await pollUntil(
    () => server.tcp.counters.bytesReceived >= half.length && server.tcp.counters.closedPartialFrames >= 3,
  )
  assert.ok(server.tcp.partialFrameBytes <= 250_000)
  await stillWorks(t, server)
})

test('connections are limited globally and per host, and closing one frees capacity', async (t) => {
  const perHost = await Opened.open(t, { inboundPerHostMax: 3 })
  const sockets = []
  for (let count = 0; count < 3; count++) sockets.push(await dial(t, perHost))
  await closed(await dial(t, perHost))
  assert.equal(perHost.tcp.counters.refusedHost, 1)
  for (const socket of sockets) socket.destroy()
  await pollUntil(() => perHost.tcp.inboundCount === 0)
  await stillWorks(t, perHost)

  const all = await Opened.open(t, { inboundCountMax: 3 })
  for (let count = 0; count < 3; count++) await dial(t, all)
  await closed(await dial(t, all))
  assert.equal(all.tcp.counters.refusedFull, 1)
  assert.equal(all.tcp.inboundCount, 3)
})

test('an idle inbound connection is eventually closed', async (t) => {
  const server = await Opened.open(t, { inboundIdleMs: 40 })
  const socket = await dial(t, server)
  socket.write(HELLO)
  await closed(socket)
  assert.equal(server.tcp.counters.closedIdle, 1)
})

test("replies go to the source host unless the hello advertises a member's address", async (t) => {
  const claimed = framed(encodeHello('mesh', 'victim.example:9'))
  const [wary, informed] = [
    await Opened.open(t),
    await Opened.open(t, {}, { isKnownAddress: (address) => address === 'victim.example:9' }),
  ]
  for (const server of [wary, informed]) {
    const socket = await dial(t, server)
    socket.write(Buffer.concat([claimed, framed(Uint8Array.of(1))]))
    await server.until(() => server.heard.length === 1)
  }
  assert.equal(wary.heard[0]!.from, '127.0.0.1:9')
  assert.equal(informed.heard[0]!.from, 'victim.example:9')
})

test('a receiver exception is reported, and all connections stay open', async (t) => {
  const reports: string[] = []
  let count = 0
  const server: Opened = await Opened.open(
    t,
    {},
    {
      onStream: (from, bytes) => (++count === 1 ? assert.fail('on purpose') : server.onStream(from, bytes)),
      onError: (what, error) => reports.push(`${what}: ${(error as Error).message}`),
    },
  )
  const socket = await dial(t, server)
  socket.write(Buffer.concat([HELLO, framed(Uint8Array.of(1)), framed(Uint8Array.of(2))]))
  await server.until(() => server.heard.length === 1)
  assert.deepEqual(reports, ['a stream frame: on purpose'])
  await stillWorks(t, server)
})

test('withstands many concurrent hostile connections', async (t) => {
  const server = await Opened.open(t, { helloMs: 600, frameMs: 600 })
  const hostile = await Promise.all(
    Array.from({ length: 100 }, async (_, at) => {
      const socket = await dial(t, server)
      if (at % 4 === 0) socket.write(randomBytes(5000))
      else if (at % 4 === 1) socket.write(HELLO.subarray(0, at % HELLO.length))
      else if (at % 4 === 2)
        socket.write(Buffer.concat([HELLO, Buffer.from([0, 100, 0, 0]), randomBytes(3000)]))
      else if (at % 8 === 3) socket.resetAndDestroy()
      return socket
    }),
  )
  await stillWorks(t, server)
  await Promise.all(hostile.map(closed))
  await pollUntil(() => server.tcp.partialFrameBytes === 0)
  assert.equal(server.heard.length, 1)
})
