import assert from 'node:assert/strict'
import { EventEmitter, once } from 'node:events'
import net from 'node:net'
import { buffer } from 'node:stream/consumers'
import test, { type TestContext } from 'node:test'
import { type SocketIo, SocketWriter, standardSocketIo } from '../../../resp/index.ts'
import { systemPorts } from '../../../src/process/system.ts'
import { tunedSocketIo } from '../../../src/runtime/tuning/sockets.ts'

async function dial(context: TestContext, io: SocketIo) {
  const server = net.createServer({ pauseOnConnect: true }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  const socket = net.connect((server.address() as net.AddressInfo).port, '127.0.0.1')
  const events = new EventEmitter()
  const writer = new SocketWriter(socket, io, () => writer.queuedBytes === 0 && events.emit('drain'))
  context.after(() => void server.close())
  context.after(() => void socket.destroy())
  return { events, socket, writer, accepted: once(server, 'connection') as Promise<[net.Socket]> }
}

for (const [name, io] of Object.entries({ standard: standardSocketIo, tuned: tunedSocketIo })) {
  test(`${name} I/O: writes stay ordered while connecting, under backpressure and before end()`, async (context) => {
    const { accepted, events, writer } = await dial(context, io)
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
    // The kernel buffer now drains while earlier bytes are still queued.
    for (let round = 0; round < 100; round++) {
      for (let count = 0; count < 10; count++) write()
      await new Promise(setImmediate)
    }
    while (writer.queuedBytes < 100_000) write()
    writer.end()
    assert.ok((await received).equals(Buffer.concat(sent)))
  })

  test(`${name} I/O: unsent output is freed when the socket closes, even if the writer is still referenced`, async (context) => {
    const { accepted, socket, writer } = await dial(context, io)
    const [[peer]] = await Promise.all([accepted, once(socket, 'connect')])
    context.after(() => void peer.destroy())
    const write = (): WeakRef<ArrayBuffer> => {
      const bytes = Buffer.alloc(2 ** 20)
      writer.write(bytes, 0, bytes.length)
      return new WeakRef(bytes.buffer)
    }
    while (writer.queuedBytes === 0) write()
    const unsent = write()
    await once(socket.destroy(), 'close')
    await new Promise<void>((resolve) => systemPorts(() => {}).collectGarbage(resolve))
    assert.ok(unsent.deref() === undefined)
    assert.ok(writer.queuedBytes > 0)
  })

  test(`${name} I/O: a failed write destroys the socket, and its descriptor is not reused`, async (context) => {
    const { accepted, socket, writer } = await dial(context, io)
    const [[peer]] = await Promise.all([accepted, once(socket, 'connect')])
    const failed = once(socket, 'error')
    peer.resetAndDestroy()
    while (!socket.destroyed && writer.queuedBytes === 0) writer.write(Buffer.from('x'), 0, 1)
    assert.match((await failed)[0].code, /ECONNRESET|EPIPE/)
    const next = await dial(context, io)
    await once(next.socket, 'connect')
    const [nextPeer] = await next.accepted
    writer.write(Buffer.from('x'), 0, 1)
    const received = [buffer(nextPeer), buffer(next.socket.end())]
    assert.equal(Buffer.concat(await Promise.all(received)).length, 0)
  })
}
