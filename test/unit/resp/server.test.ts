// The listener and the client over real loopback sockets.

import assert from 'node:assert/strict'
import { once } from 'node:events'
import net from 'node:net'
import { text as readText } from 'node:stream/consumers'
import test from 'node:test'
import { promisify } from 'node:util'
import {
  type Args,
  type Connection,
  connect,
  defaultServerLimits,
  newConnectionStats,
  ReplyError,
  type ServerOptions,
  startServer,
} from '../../../resp/index.ts'
import { socketIo } from '../../../src/runtime/tuning/sockets.ts'
import { eventually } from '../../support/eventually.ts'

const NEVER_MS = 2 ** 31 - 1

async function listen(change: Partial<ServerOptions> = {}) {
  const limits = defaultServerLimits()
  const stats = newConnectionStats()
  const errors: unknown[] = []
  const options: ServerOptions = {
    hosts: ['127.0.0.1'],
    port: 0,
    limits,
    stats,
    clock: { nowMs: () => Date.now() },
    onError: (_what, error) => void errors.push(error),
    onConnection: (connection) => ({
      isAuthenticated: true,
      onRequest(args: Args) {
        if (args.is(0, 'ECHO')) connection.writer.bulk(args.bytes, args.starts[1]!, args.ends[1]!)
        else if (args.is(0, 'FAIL')) connection.writer.error('ERR no')
        else if (args.is(0, 'NEST')) {
          connection.writer.array(3)
          connection.writer.nil()
          connection.writer.error('WRONGTYPE inside')
          connection.writer.integer(7)
        } else if (args.is(0, 'BIG')) connection.writer.bulkBuffer(Buffer.alloc(Number(args.text(1)), 120))
        else if (args.is(0, 'THROW')) throw new Error('on purpose')
        else if (args.is(0, 'LATER')) {
          const place = connection.reserveReply()
          setTimeout(() => connection.fillReply(place, Buffer.from('+later\r\n')), 5)
        } else if (args.is(0, 'SILENCE')) connection.reserveReply()
        else connection.writer.pong()
      },
      onClose() {},
    }),
    ...change,
  }
  options.socketIo = socketIo
  const server = await startServer(options)
  return { server, limits, stats, errors, host: '127.0.0.1', port: server.port }
}

/** Returns everything the other side sends until it closes the connection. */
function handler(port: number, text: string): Promise<string> {
  return new Promise((resolve) => {
    const socket = net.connect(port, '127.0.0.1', () => socket.write(text, 'latin1'))
    let received = ''
    socket.on('data', (chunk) => {
      received += chunk.toString('latin1')
    })
    socket.on('error', () => {})
    socket.on('close', () => resolve(received))
  })
}

test('the client sends pipelines, and returns errors as values', async () => {
  const { server, ...address } = await listen()
  const client = await connect(address)
  assert.deepEqual(await client.call('ECHO', Buffer.from([0, 255, 13, 10])), Buffer.from([0, 255, 13, 10]))
  const replies = await client.pipeline([['PING'], ['FAIL'], ['ECHO', 5], ['NEST'], ['LATER'], ['PING']])
  assert.deepEqual(replies[0], Buffer.from('PONG'))
  assert.ok(replies[1] instanceof ReplyError)
  assert.equal(replies[1].code, 'ERR')
  assert.deepEqual(replies[2], Buffer.from('5'))
  const nested = replies[3] as unknown[]
  assert.equal(nested[0], null)
  assert.ok(nested[1] instanceof ReplyError)
  assert.equal(nested[2], 7)
  assert.deepEqual(replies[4], Buffer.from('later'))
  assert.deepEqual(replies[5], Buffer.from('PONG'))
  await client.close()
  await assert.rejects(client.call('PING'), /closed/)
  await server.close()
})

test('a missed deadline rejects one request, and later replies still match their requests', async () => {
  const { server, ...address } = await listen()
  const client = await connect(address)
  const [slow] = await Promise.allSettled([client.pipeline([['SILENCE']], { deadlineMs: 60 })])
  assert.equal(slow.status, 'rejected')
  client.destroy(new Error('done'))
  const other = await connect(address)
  const late = other.pipeline([['LATER']], { deadlineMs: 1000 })
  assert.deepEqual(await other.call('ECHO', 'x'), Buffer.from('x'))
  assert.deepEqual(await late, [Buffer.from('later')])
  other.destroy(new Error('done'))
  await server.close()
})

test('a closed client is kept for the sake of optimized code only if it retains little memory', async (t) => {
  const { server, port } = await listen()
  t.after(() => server.close())
  const keptIdAfter = async (text: string): Promise<number | undefined> => {
    await once(net.connect(port, '127.0.0.1').end(text).resume(), 'close')
    await eventually('the server closes its side', () => server.connections.size === 0)
    return (server as { keptClient?: { connection: Connection } }).keptClient?.connection.id
  }
  const unfinishedRequest = `*2\r\n$4\r\nECHO\r\n$200000\r\n${'x'.repeat(100_000)}`
  assert.equal(await keptIdAfter('PING\r\n'), 1)
  assert.equal(await keptIdAfter(unfinishedRequest), 1)
  assert.equal(await keptIdAfter('PING\r\n'), 3)
})

test('a large pipeline and a large value arrive completely', async () => {
  const { server, ...address } = await listen()
  const client = await connect(address)
  const value = Buffer.alloc(5000000, 'abcdefg')
  assert.ok(value.equals((await client.call('ECHO', value)) as Buffer))
  const replies = await client.pipeline(Array.from({ length: 20000 }, (_, i) => ['ECHO', i]))
  assert.ok(replies.every((reply, i) => (reply as Buffer).toString() === String(i)))
  await client.close()
  await server.close()
})

test('clients without the password cannot keep authenticated clients out', async () => {
  const onConnection = ({ writer }: Connection) => ({
    isAuthenticated: false,
    onRequest(args: Args) {
      if (args.is(0, 'AUTH')) this.isAuthenticated = true
      if (this.isAuthenticated) writer.ok()
      else writer.error('NOAUTH Authentication required.')
    },
    onClose() {},
  })
  const { server, limits, stats, ...address } = await listen({ onConnection })
  limits.clientsMax = 3
  const owner = await connect(address)
  await owner.call('AUTH')
  const unknownPeers = [handler(address.port, 'PING\r\n'), handler(address.port, 'PING\r\n')]
  while (server.connections.size < 3) await owner.call('PING')
  for (let comers = 0; comers < 2; comers++) {
    const comer = await connect(address)
    assert.equal(String(await comer.call('AUTH')), 'OK')
  }
  assert.deepEqual(await Promise.all(unknownPeers), new Array(2).fill('-NOAUTH Authentication required.\r\n'))
  assert.equal(stats.slowRequestDisconnections, 2)
  assert.equal(await handler(address.port, 'AUTH\r\n'), '-ERR max number of clients reached\r\n')
  assert.equal(String(await owner.call('PING')), 'OK')
  await server.close(0)
})

test('a client above the limit gets an error, and one after a disconnect is accepted', async () => {
  const { server, limits, stats, ...address } = await listen()
  limits.clientsMax = 1
  const first = await connect(address)
  await first.call('PING')
  assert.equal(await handler(address.port, 'PING\r\n'), '-ERR max number of clients reached\r\n')
  assert.equal(stats.connectionsRejected, 1)
  limits.clientsMax = 2
  const second = await connect(address)
  assert.deepEqual(await second.call('PING'), Buffer.from('PONG'))
  await first.close()
  await second.close()
  await server.close()
})

test('the server can refuse an address', async () => {
  const { server, port } = await listen({ accept: (address) => `DENIED ${address}` })
  assert.equal(await handler(port, ''), '-DENIED 127.0.0.1\r\n')
  await server.close()
})

test('a thrown error closes one connection, is counted, and affects no other', async () => {
  const { server, stats, errors, ...address } = await listen()
  const bystander = await connect(address)
  assert.equal(await handler(address.port, 'PING\r\nTHROW\r\n'), '+PONG\r\n-ERR internal error\r\n')
  assert.equal(stats.internalErrors, 1)
  assert.equal(errors.length, 1)
  assert.deepEqual(await bystander.call('PING'), Buffer.from('PONG'))
  await bystander.close()
  await server.close()
})

test('a connection whose session cannot be created affects no other', async () => {
  const { server, errors, port } = await listen({
    onConnection() {
      throw new Error('on purpose')
    },
  })
  assert.equal(await handler(port, ''), '')
  assert.equal(errors.length, 1)
  await server.close()
})

test('a client gets a protocol error even if it is still sending', async () => {
  const { server, port } = await listen()
  assert.equal(await handler(port, 'x'.repeat(1 << 20)), '-ERR Protocol error: too big inline request\r\n')
  await server.close()
})

test('a client that is still sending can read the ready replies of a closed connection', async (t) => {
  const { server, port } = await listen()
  t.after(() => server.close())
  const socket = net.connect(port, '127.0.0.1').pause()
  const write = promisify<string>(socket.write.bind(socket))
  const connection = () => [...server.connections.values()][0]
  await write('PING\r\nSILENCE\r\n')
  await eventually('both requests have run', () => connection()?.requests === 2)

  connection()!.closeWithReadyReplies()
  // On a destroyed socket, the first write would cause a reset, and the second would fail.
  await write('PING\r\n')
  await write('PING\r\n')

  assert.equal(await readText(socket), '+PONG\r\n')
  await eventually('the socket is closed', () => server.connections.size === 0)
})

test('a client that sends and half-closes gets every reply', async () => {
  const { server, port } = await listen()
  const received = await new Promise<string>((resolve) => {
    const socket = net.connect({ port, host: '127.0.0.1', allowHalfOpen: true }, () => {
      socket.end(`${'PING\r\n'.repeat(5000)}LATER\r\n`)
    })
    let text = ''
    socket.on('data', (chunk) => {
      text += chunk.toString()
    })
    socket.on('end', () => resolve(text))
  })
  assert.equal(received, `${'+PONG\r\n'.repeat(5000)}+later\r\n`)
  await server.close()
})

test('a client that half-closes gets the whole reply, even if it reads late', async () => {
  const { server, port } = await listen()
  // The kernel buffers the first reply immediately, although the client has stopped reading. The second stays queued in
  // the server.
  for (const length of [100_000, 20_000_000]) {
    const received = await new Promise<number>((resolve, reject) => {
      const socket = net.connect({ port, host: '127.0.0.1', allowHalfOpen: true }, () => {
        socket.end(`BIG ${length}\r\n`)
      })
      let bytes = 0
      socket.on('error', reject)
      socket.on('end', () => resolve(bytes))
      const hasReply = () => [...server.connections.values()].every((each) => each.bytesOut > length)
      const readAfterReplies = (): void => {
        if (socket.writableFinished && hasReply()) socket.on('data', (chunk) => (bytes += chunk.length))
        else setImmediate(readAfterReplies)
      }
      readAfterReplies()
    })
    assert.equal(received, `$${length}\r\n\r\n`.length + length)
  }
  await server.close()
})

test('the address of a client is known', async () => {
  const { server, ...address } = await listen()
  const client = net.connect(address.port, address.host)
  while (server.connections.size === 0) await new Promise(setImmediate)
  const { remote, local } = [...server.connections.values()][0]!.ends
  assert.equal(remote, `127.0.0.1:${client.localPort}`)
  assert.equal(local, `127.0.0.1:${address.port}`)
  client.destroy()
  await server.close()
})

test('clients that never read cost no more than the output limit', async () => {
  const { server, limits, stats, port } = await listen()
  limits.outputPauseBytes = 4000000
  const sockets = Array.from({ length: 5 }, () => {
    const socket = net.connect(port, '127.0.0.1', () => socket.write('BIG 1000000\r\n'.repeat(500)))
    socket.on('error', () => {})
    return socket.pause()
  })
  // The kernel may accept more output after a connection has paused, so its queue can settle below the pause limit.
  const isBacklogged = (each: Connection): boolean => each.queuedBytes >= limits.outputResumeBytes
  const isStalled = () => [...server.connections.values()].filter(isBacklogged).length === 5
  while (!isStalled()) await new Promise(setImmediate)
  for (let i = 0; i < 50; i++) await new Promise(setImmediate)
  for (const each of server.connections.values()) assert.ok(each.queuedBytes < 6000000)
  for (const each of server.connections.values()) {
    each.outputLimits = { hardBytes: 1000000, softBytes: 0, softSeconds: 0 }
  }
  while (server.connections.size > 0) await new Promise((resolve) => setTimeout(resolve, 5))
  assert.equal(stats.outputLimitDisconnections, 5)
  for (const socket of sockets) socket.destroy()
  await server.close()
})

test('shutdown replies to in-flight requests and completes when the clients have disconnected', async () => {
  const { server, ...address } = await listen()
  const client = await connect(address)
  const late = client.call('LATER')
  while ([...server.connections.values()].every((each) => each.pending.count === 0))
    await new Promise(setImmediate)
  const closed = server.close(NEVER_MS)
  assert.deepEqual(await late, Buffer.from('later'))
  await closed
  assert.equal(server.connections.size, 0)
})

test('shutdown completes after the grace period even if a client stays connected', async () => {
  const { server, ...address } = await listen()
  const idle = net.connect({ ...address, allowHalfOpen: true }).on('error', () => {})
  idle.resume()
  while (server.connections.size === 0) await new Promise(setImmediate)
  await server.close(1)
  assert.equal(server.connections.size, 0)
  idle.destroy()
})

test('the server can listen on the same port on several addresses', async () => {
  // macOS has only one IPv4 address on loopback, and a Linux container may have no IPv6.
  const hosts = ['127.0.0.1', process.platform === 'darwin' ? '::1' : '127.0.0.2']
  const { server, port } = await listen({ hosts })
  for (const host of hosts) {
    const client = await connect({ host, port })
    assert.deepEqual(await client.call('PING'), Buffer.from('PONG'))
    await client.close()
  }
  await server.close()
})

test('a port in use gives an error, and nothing stays open', async () => {
  const { server, port } = await listen()
  await assert.rejects(listen({ port }), /EADDRINUSE/)
  await server.close()
})
