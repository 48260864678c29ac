/* The client of import and export tells an outage from a wrong address. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'
import test from 'node:test'
import { Server } from '../../../src/process/transfer/server.ts'

test('the first request is retried if the connection is lost after the login', async (t) => {
  let attempts = 0
  const listener = createServer((socket) => {
    socket.on('error', () => {})
    socket.on('data', (request) => {
      if (request.includes('NO-TOUCH')) socket.write('+PONG\r\n+OK\r\n')
      else if (++attempts === 1) socket.destroy()
      else socket.write(':7\r\n')
    })
  }).listen(0, '127.0.0.1')
  await once(listener, 'listening')
  const { port } = listener.address() as AddressInfo
  const server = Server.at({ host: '127.0.0.1', port, credentials: [], tls: undefined })
  t.after(() => {
    server.close()
    listener.close()
  })
  assert.equal(Number(await server.call('DBSIZE')), 7)
})
