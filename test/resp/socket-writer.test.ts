import assert from 'node:assert/strict'
import { EventEmitter, once } from 'node:events'
import net from 'node:net'
import { buffer } from 'node:stream/consumers'
import test, { type TestContext } from 'node:test'
import { SocketWriter } from '../../resp/index.ts'

async function dial(context: TestContext) {
  const server = net.createServer({ pauseOnConnect: true }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  const socket = net.connect((server.address() as net.AddressInfo).port, '127.0.0.1')
  const events = new EventEmitter()
  const writer = new SocketWriter(socket, () => writer.queuedBytes === 0 && events.emit('drain'))
  context.after(() => void server.close())
  context.after(() => void socket.destroy())
  return { events, socket, writer, accepted: once(server, 'connection') as Promise<[net.Socket]> }
}

test('bytes keep their order before the socket has connected, and while the kernel is full', async (context) => {
  const { accepted, events, socket, writer } = await dial(context)
  const sent: Buffer[] = []
  const write = (): void => {
    const bytes = Buffer.alloc(10_001, `${sent.length},`)
    sent.push(bytes.subarray(1, 10_000))
    writer.write(bytes, 1, 10_000)
  }
  write()
  await once(events, 'drain')
  const [peer] = await accepted
  while (writer.queuedBytes === 0) write()
  const received = buffer(peer)
  // Now the kernel gets room while earlier bytes still wait.
  for (let round = 0; round < 100; round++) {
    for (let count = 0; count < 10; count++) write()
    await new Promise(setImmediate)
  }
  if (writer.queuedBytes > 0) await once(events, 'drain')
  socket.end()
  assert.ok((await received).equals(Buffer.concat(sent)))
})

test('a failed write destroys the socket, and its descriptor is not used again', async (context) => {
  const { accepted, socket, writer } = await dial(context)
  const [[peer]] = await Promise.all([accepted, once(socket, 'connect')])
  const failed = once(socket, 'error')
  peer.resetAndDestroy()
  while (!socket.destroyed && writer.queuedBytes === 0) writer.write(Buffer.from('x'), 0, 1)
  assert.match((await failed)[0].code, /ECONNRESET|EPIPE/)
  const next = await dial(context)
  await once(next.socket, 'connect')
  const [nextPeer] = await next.accepted
  writer.write(Buffer.from('x'), 0, 1)
  const received = [buffer(nextPeer), buffer(next.socket.end())]
  assert.equal(Buffer.concat(await Promise.all(received)).length, 0)
})
