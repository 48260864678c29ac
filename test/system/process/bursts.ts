/*
 * Many clients that each send or fetch one large value at the same moment.
 */
import http from 'node:http'
import net from 'node:net'
import { HTTP_OFFSET } from '../../../src/config/ports.ts'

/** How many clients had each outcome: the first line of the reply, an HTTP status, or `closed`. */
export type Outcomes = Record<string, number>

async function burst(count: number, send: (client: number) => Promise<string>): Promise<Outcomes> {
  const outcomes: Outcomes = {}
  for (const outcome of await Promise.all(Array.from({ length: count }, (_, client) => send(client))))
    outcomes[outcome] = (outcomes[outcome] ?? 0) + 1
  return outcomes
}

/** Neither copies the arguments nor keeps the reply, so that the test is not the bottleneck. */
function call(port: number, args: readonly (string | Buffer)[]): Promise<string> {
  return new Promise((resolve) => {
    const socket = net.connect(port, '127.0.0.1')
    socket.write(`*${args.length}\r\n`)
    for (const arg of args) for (const part of [`$${arg.length}\r\n`, arg, '\r\n']) socket.write(part)
    let line = ''
    let receivedBytes = 0
    socket.on('error', () => {}).on('close', () => resolve('closed'))
    socket.on('data', (chunk: Buffer) => {
      line ||= chunk.toString('latin1', 0, chunk.indexOf('\r'))
      receivedBytes += chunk.length
      if (line.startsWith('$') && receivedBytes < Number(line.slice(1))) return
      resolve(line)
      socket.destroy()
    })
  })
}

export function setBurst(port: number, count: number, bytes: number): Promise<Outcomes> {
  const value = Buffer.alloc(bytes, 'v')
  return burst(count, (client) => call(port, ['SET', `large:${bytes}:${client}`, value]))
}

export function requestBurst(port: number, count: number, ...args: string[]): Promise<Outcomes> {
  return burst(count, () => call(port, args))
}

export function restBurst(port: number, count: number, path: string, body?: Buffer): Promise<Outcomes> {
  const options = { host: '127.0.0.1', port: port + HTTP_OFFSET, path, method: 'POST', agent: false }
  const post = (resolve: (outcome: string) => void): void => {
    const request = http.request(options, (response) =>
      response
        .resume()
        .on('close', () => resolve(response.complete ? String(response.statusCode) : 'closed')),
    )
    request.on('error', () => resolve('closed')).end(body)
  }
  return burst(count, () => new Promise(post))
}
