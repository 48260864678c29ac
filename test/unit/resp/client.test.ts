/* The small client that the command line and transfers use. */
import assert from 'node:assert/strict'
import { Duplex } from 'node:stream'
import test from 'node:test'
import { Client, encodeRequests } from '../../../resp/index.ts'

test('each request of a pipeline counts against the limit of requests in flight', async () => {
  const socket = new Duplex({ read() {}, write: (_bytes, _encoding, done) => done() })
  const client = new Client(socket, 0)
  const calls = [client.call('PING'), client.pipeline(new Array(999_999).fill([])), client.call('PING')]
  socket.emit('data', Buffer.from('+PONG\r\n'))
  calls.push(client.call('PING'))
  client.destroy(new Error('was sent'))
  const outcomes = await Promise.all(calls.map((call) => call.then(String, ({ message }) => message)))
  assert.deepEqual(outcomes, ['PONG', 'was sent', 'too many requests in flight', 'was sent'])
})

test('strings, numbers and buffers of any size are sent with their byte length', () => {
  const texts = ['', 'SET', '12345678é', '日本語', 'x'.repeat(24), 'x'.repeat(25), `${'x'.repeat(99)}é`]
  const args = [...texts, ...texts.map((text) => Buffer.from(text)), 0, -1.5, 2 ** 53]
  const bulks = args.map((word) => `$${Buffer.byteLength(String(word))}\r\n${word}\r\n`)
  assert.equal(String(encodeRequests([args, args])), `*${args.length}\r\n${bulks.join('')}`.repeat(2))
})
