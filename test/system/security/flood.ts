/*
 * Floods a server: opens connections, writes requests as fast as the sockets accept them, and never reads a reply.
 * Arguments: port, connections. Runs until killed.
 *
 * It runs as a separate process so that the flood does not slow down the test's own clients.
 */
import net from 'node:net'
import { encodeRequest } from '../../support/reply.ts'

const REQUESTS_PER_WRITE = 400

const [port, connections] = process.argv.slice(2).map(Number)
const junk = Buffer.concat(
  Array.from({ length: REQUESTS_PER_WRITE }, (_, index) => encodeRequest(['GET', `key:${index}`])),
)

for (let index = 0; index < connections!; index++) {
  const socket = net.connect({ port: port!, host: '127.0.0.1' })
  const writeUntilFull = (): void => {
    while (socket.writable && socket.write(junk)) {}
  }
  socket.pause()
  socket.on('error', () => {})
  socket.on('connect', writeUntilFull)
  socket.on('drain', writeUntilFull)
}

// A closed socket is not replaced; the process runs until it is killed.
setInterval(() => {}, 1000)
