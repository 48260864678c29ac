// The shortcuts for TLS sockets, with the Node.js that runs these tests.

import assert from 'node:assert/strict'
import { once } from 'node:events'
import type { AddressInfo, Socket } from 'node:net'
import { PassThrough } from 'node:stream'
import test, { type TestContext } from 'node:test'
import { connect, createServer, type TLSSocket } from 'node:tls'
import { NO_DESCRIPTOR, standardSocketIo } from '../../../resp/index.ts'
import { tunedSocketIo } from '../../../src/runtime/tuning/sockets.ts'
import { selfSigned } from '../../support/certificates.ts'

async function connected(context: TestContext): Promise<[accepted: TLSSocket, dialled: TLSSocket]> {
  const server = createServer(selfSigned())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const { port } = server.address() as AddressInfo
  const dialled = connect({ host: '127.0.0.1', port, rejectUnauthorized: false })
  const [[accepted]] = await Promise.all([once(server, 'secureConnection'), once(dialled, 'secureConnect')])
  server.close()
  context.after(() => [accepted, dialled].map((socket) => socket.destroy()))
  return [accepted, dialled]
}

test('an accepted TLS socket reads into the given buffer, in pieces of its size, and still reports the end', async (context) => {
  const [accepted, dialled] = await connected(context)
  const chunk = Buffer.allocUnsafeSlow(4)
  const pieces: [string, boolean][] = []
  tunedSocketIo.read(accepted, chunk, (bytes, length) =>
    pieces.push([bytes.toString('utf8', 0, length), bytes.buffer === chunk.buffer]),
  )
  dialled.end('abcdef')
  await once(accepted, 'end')
  assert.deepEqual(pieces, [
    ['abcd', true],
    ['ef', true],
  ])
})

test('bytes that wait in the stream come before the later ones', async (context) => {
  const [accepted, dialled] = await connected(context)
  dialled.write('first ')
  await once(accepted, 'readable')
  let text = ''
  tunedSocketIo.read(
    accepted,
    Buffer.allocUnsafeSlow(64),
    (bytes, length) => (text += bytes.toString('utf8', 0, length)),
  )
  accepted.pause()
  dialled.end('second')
  while (accepted.bytesRead < 'first second'.length) await new Promise(setImmediate)
  await once(accepted.resume(), 'end')
  assert.equal(text, 'first second')
})

test('the bytes of a write that is encrypted at once may be changed as soon as the call returns', async (context) => {
  const [accepted, dialled] = await connected(context)
  const bytes = Buffer.alloc(300_000, 'a')
  assert.equal(tunedSocketIo.encryptsSynchronously(accepted), true)
  accepted.write(bytes)
  bytes.fill('b')
  assert.equal(tunedSocketIo.encryptsSynchronously(accepted), false)
  accepted.end()
  assert.ok(Buffer.concat(await dialled.toArray()).equals(Buffer.alloc(300_000, 'a')))
})

test('both implementations work on a stream that lacks the private APIs', async () => {
  for (const io of [standardSocketIo, tunedSocketIo]) {
    const socket = new PassThrough() as unknown as Socket
    let text = ''
    io.read(socket, Buffer.alloc(4), (bytes, length) => (text += bytes.toString('utf8', 0, length)))
    await once(socket.end('abcdef'), 'end')
    assert.equal(text, 'abcdef')
    assert.equal(io.descriptorOf(socket), NO_DESCRIPTOR)
  }
})
