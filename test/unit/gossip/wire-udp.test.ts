import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import dgram from 'node:dgram'
import { once } from 'node:events'
import test, { type TestContext } from 'node:test'
import type { Message, Sender } from '../../../gossip/messages.ts'
import { Keyring } from '../../../gossip/wire/keyring.ts'
import { WireMessenger } from '../../../gossip/wire/messenger.ts'
import { openUdp, type UdpAdapter, type UdpOptions } from '../../../gossip/wire/udp.ts'
import { codec, droppedCount, keyOf, NOTE, QUERY, WireHarness } from './wire-harness.ts'

const LOOPBACK = '127.0.0.1'

interface Opened {
  readonly udp: UdpAdapter
  readonly address: string
  readonly received: { from: string; bytes: Uint8Array }[]
  /** Resolves when this many datagrams have been received in total. */
  hasHeard(count: number): Promise<void>
}

async function open(t: TestContext, options: Partial<UdpOptions> = {}): Promise<Opened> {
  const received: { from: string; bytes: Uint8Array }[] = []
  let wake = () => {}
  const udp = await openUdp({
    host: LOOPBACK,
    port: 0,
    onDatagram: (from, bytes) => {
      received.push({ from, bytes: new Uint8Array(bytes) })
      wake()
    },
    ...options,
  })
  t.after(() => udp.close())
  const hasReceived = async (count: number) => {
    while (received.length < count) await new Promise<void>((resolve) => (wake = resolve))
  }
  return { udp, address: `${LOOPBACK}:${udp.port}`, received, hasHeard: hasReceived }
}

/** A messenger on a real socket; it answers every request, without a limit for known members. */
async function openMessenger(t: TestContext, id: string, keys: readonly Uint8Array[], known?: string) {
  const keyring = new Keyring({ onKeyExhausted: () => undefined })
  for (const key of keys) keyring.install(key)
  const received: { sender: Sender; message: Message }[] = []
  let wake = () => {}
  const opened = await open(t, {
    onTurn: () => messenger.onTurn(),
    onDatagram: (from, bytes) => messenger.onDatagram(from, bytes),
  })
  const { udp } = opened
  const messenger: WireMessenger = new WireMessenger(
    { selfId: id, label: 'mesh' },
    codec,
    {
      monotonicMs: () => performance.now(),
      wallMs: () => Date.now(),
      after: () => undefined,
      random: () => Math.random(),
      randomBytes: (count) => randomBytes(count),
      sendDatagram: (to, bytes) => udp.sendDatagram(to, bytes),
      sendStream: () => assert.fail('nothing here is that long'),
    },
    keyring,
    {
      receive: (sender, message) => {
        received.push({ sender, message })
        if (message[0] === QUERY) messenger.send(sender.address, [NOTE, 'answer', message[1]])
        wake()
      },
      takeBroadcasts: () => [],
      isKnownAddress: (address) => address === known,
    },
  )
  const nextReceived = () => new Promise<void>((resolve) => (wake = resolve))
  return { ...opened, messenger, messages: received, nextHeard: nextReceived }
}

test('a datagram arrives with the address of its sender', async (t) => {
  const [a, b] = [await open(t), await open(t)]
  const bytes = Uint8Array.of(1, 2, 3)
  a.udp.sendDatagram(b.address, bytes)
  bytes.fill(9)
  await b.hasHeard(1)
  assert.deepEqual(b.received, [{ from: a.address, bytes: Uint8Array.of(1, 2, 3) }])
})

test('a port in use gives a clear error, and opening later succeeds', async (t) => {
  const first = await open(t)
  const { port } = first.udp
  await assert.rejects(open(t, { port }), {
    message: `cannot bind UDP ${LOOPBACK}:${port} for gossip: EADDRINUSE`,
  })
  await first.udp.close()
  const second = await open(t, { port })
  const sender = await open(t)
  sender.udp.sendDatagram(second.address, Uint8Array.of(1))
  await second.hasHeard(1)
})

test('binding to a non-local address gives a clear error', async (t) => {
  await assert.rejects(
    open(t, { host: '192.0.2.1' }),
    /cannot bind UDP 192\.0\.2\.1:0 for gossip: EADDRNOTAVAIL/,
  )
})

test('close is idempotent, and nothing is sent or received afterward', async (t) => {
  const [a, b] = [await open(t), await open(t)]
  await Promise.all([a.udp.close(), a.udp.close()])
  await a.udp.close()
  a.udp.sendDatagram(b.address, Uint8Array.of(1))
  assert.deepEqual([a.udp.counters.sent, a.udp.counters.sendsFailed], [0, 0])
})

test('send failures are counted and otherwise harmless', async (t) => {
  const [a, b] = [await open(t), await open(t)]
  const counted = async (name: 'sendsTooLong' | 'sendsFailed', to: string, bytes: Uint8Array) => {
    a.udp.sendDatagram(to, bytes)
    while (a.udp.counters[name] === 0) await new Promise((resolve) => setImmediate(resolve))
  }
  await counted('sendsTooLong', b.address, new Uint8Array(70_000))
  await counted('sendsFailed', `${LOOPBACK}:70000`, Uint8Array.of(1))
  a.udp.sendDatagram(b.address, Uint8Array.of(1))
  await b.hasHeard(1)
})

test('sending to a closed port is not an error', async (t) => {
  const [a, b, gone] = [await open(t), await open(t), await open(t)]
  await gone.udp.close()
  for (let count = 0; count < 20; count++) {
    a.udp.sendDatagram(gone.address, Uint8Array.of(1))
    await new Promise((resolve) => setImmediate(resolve))
  }
  a.udp.sendDatagram(b.address, Uint8Array.of(2))
  await b.hasHeard(1)
})

test('a hostname is resolved once, and its datagrams are queued meanwhile', async (t) => {
  const [a, b] = [await open(t), await open(t)]
  for (let count = 0; count < 5; count++) a.udp.sendDatagram(`localhost:${b.udp.port}`, Uint8Array.of(count))
  await b.hasHeard(5)
  assert.deepEqual(
    b.received.map(({ bytes }) => bytes[0]),
    [0, 1, 2, 3, 4],
  )
  assert.equal(a.udp.names.counters.lookups, 1)
})

test('a receiver exception is reported, and the socket stays open', async (t) => {
  const reports: string[] = []
  let count = 0
  const b = await open(t, {
    onDatagram: () => assert.fail(`number ${++count}`),
    onError: (what, error) => {
      reports.push(`${what}: ${(error as Error).message}`)
      if (reports.length === 1) a.udp.sendDatagram(b.address, Uint8Array.of(1))
      else finish()
    },
  })
  const { promise: finished, resolve: finish } = Promise.withResolvers<void>()
  const a = await open(t)
  a.udp.sendDatagram(b.address, Uint8Array.of(1))
  await finished
  assert.deepEqual(reports, ['a datagram: number 1', 'a datagram: number 2'])
  assert.equal(b.udp.counters.handlerErrors, 2)
})

test('the start of each event loop turn is signaled before its datagrams are delivered', async (t) => {
  const order: string[] = []
  const { promise: finished, resolve: finish } = Promise.withResolvers<void>()
  const b = await open(t, {
    onTurn: () => order.push('turn'),
    onDatagram: () => {
      order.push('datagram')
      if (order.filter((what) => what === 'datagram').length === 3) finish()
    },
  })
  const a = await open(t)
  for (let count = 0; count < 3; count++) a.udp.sendDatagram(b.address, Uint8Array.of(1))
  await finished
  assert.equal(order[0], 'turn')
  assert.doesNotMatch(order.join(' '), /turn turn/)
})

test('IPv4 and IPv6 peers reach a socket that listens on both', async (t) => {
  const dual = await open(t, { host: '::' }).catch(() => undefined)
  if (dual === undefined) return t.skip('no IPv6 here')
  const v4 = await open(t)
  v4.udp.sendDatagram(`${LOOPBACK}:${dual.udp.port}`, Uint8Array.of(4))
  await dual.hasHeard(1)
  assert.equal(dual.received[0]!.from, v4.address)
  dual.udp.sendDatagram(v4.address, Uint8Array.of(5))
  await v4.hasHeard(1)
  const v6 = await open(t, { host: '::1' }).catch(() => undefined)
  if (v6 === undefined) return
  v6.udp.sendDatagram(`[::1]:${dual.udp.port}`, Uint8Array.of(6))
  await dual.hasHeard(2)
  assert.equal(dual.received[1]!.from, `[::1]:${v6.udp.port}`)
})

/** About 20,000 datagrams a second for `durationMs`, from several sockets, yielding to the event loop in between. */
async function flood(packets: readonly Uint8Array[], port: number, durationMs: number): Promise<number> {
  const sockets = [0, 1, 2, 3].map(() => dgram.createSocket('udp4'))
  const startedMs = performance.now()
  let sentCount = 0
  for (;;) {
    const elapsedMs = performance.now() - startedMs
    if (elapsedMs >= durationMs) break
    for (let burst = 0; burst < 100 && sentCount < elapsedMs * 20; burst++) {
      const packet = packets[sentCount % packets.length]!
      sockets[sentCount % sockets.length]!.send(packet, port, LOOPBACK)
      sentCount++
    }
    await new Promise((resolve) => setImmediate(resolve))
  }
  await Promise.all(
    sockets.map((socket) => {
      const closed = once(socket, 'close')
      socket.close()
      return closed
    }),
  )
  return sentCount
}

for (const keys of [[], [keyOf(1)]]) {
  const mode = keys.length === 0 ? 'without' : 'with'

  test(`a node ${mode} keys survives 20,000 bad datagrams per second and still replies to a valid one`, async (t) => {
    const server = await openMessenger(t, 'server', keys)
    const client = await openMessenger(t, 'client', keys, server.address)
    const good = new WireHarness('client', { keys }).packetOf([QUERY, 1, 'server']).bytes
    const foreign = new WireHarness('client', { keys: [keyOf(9)] }).packetOf([QUERY, 1, 'server']).bytes
    const packets = [
      foreign,
      good.slice(0, 20),
      new Uint8Array(1490),
      new Uint8Array(randomBytes(200)),
      new Uint8Array(randomBytes(1)),
      good.map((byte, at) => (at === good.length - 1 ? byte ^ 0x80 : byte)),
    ]
    let sequence = 0
    const hasReply = async (mayGoOn: () => boolean) => {
      const first = ++sequence
      const hasAnswer = () => client.messages.some(({ message }) => (message[2] as number) >= first)
      // A datagram may be lost, so the client retries.
      for (; !hasAnswer() && mayGoOn(); sequence++) {
        client.messenger.send(server.address, [QUERY, sequence, 'server'])
        await Promise.race([client.nextHeard(), new Promise((resolve) => setTimeout(resolve, 20))])
      }
      return hasAnswer()
    }
    let isFlooding = true
    const flooding = flood(packets, server.udp.port, 1500).finally(() => {
      isFlooding = false
    })
    assert.ok(await hasReply(() => isFlooding), 'no honest question was answered during the flood')
    const sentCount = await flooding
    assert.ok(await hasReply(() => true))

    const { counters } = server.messenger
    assert.equal(counters.datagramsReceived, server.udp.counters.received)
    const { datagramsReceived, handshakesReceived, packetsOpened } = counters
    assert.equal(droppedCount(counters) + packetsOpened + handshakesReceived, datagramsReceived)
    assert.ok(server.messages.every(({ sender }) => sender.address === client.address))
    t.diagnostic(
      `sent ${sentCount}, received ${counters.datagramsReceived}, ${JSON.stringify(counters.dropped)}`,
    )
    assert.ok(sentCount > 5000 && droppedCount(counters) > 5000)
  })
}
