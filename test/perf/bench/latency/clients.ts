/**
 * The three ways in which the application of the latency benchmark connects. Values are counters, so each reply
 * identifies the write that produced it.
 */
import http from 'node:http'
import { HTTP_OFFSET } from '../../../../src/config/ports.ts'
import type { ChildServer } from '../../../support/child-server.ts'
import { connectTo, HTTP_TOKEN } from './regions.ts'

export interface CounterClient {
  call(command: 'GET' | 'INCR', key: string): Promise<number>
  close(): void
}

const POOL_SIZE = 32
const SYNC_TOKEN = 'upstash-sync-token'

export const CLIENTS = {
  'Shared connection': (server: ChildServer) => openPool(server, 1),
  Pool: (server: ChildServer) => openPool(server, POOL_SIZE),
  REST: async (server: ChildServer) => openRest(server),
}
export type ClientKind = keyof typeof CLIENTS

/** Each request uses the connection with the fewest requests in flight. */
async function openPool(server: ChildServer, size: number): Promise<CounterClient> {
  const connections = await Promise.all(Array.from({ length: size }, () => connectTo(server)))
  const pendingCounts = connections.map(() => 0)
  return {
    async call(command, key) {
      const at = pendingCounts.indexOf(Math.min(...pendingCounts))
      pendingCounts[at]!++
      const reply = await connections[at]!.call(command, key)
      pendingCounts[at]!--
      return Number(reply)
    },
    close() {
      for (const connection of connections) connection.disconnect()
    },
  }
}

/** Passes on the sync token as @upstash/redis does. That library uses `fetch`, which takes longer than a hit. */
function openRest({ host, port }: ChildServer): CounterClient {
  const agent = new http.Agent({ keepAlive: true })
  const headers: http.OutgoingHttpHeaders = { authorization: `Bearer ${HTTP_TOKEN}` }
  const options = { host, port: port + HTTP_OFFSET, method: 'POST', agent, headers }
  return {
    call: (command, key) =>
      new Promise((resolve, reject) => {
        const request = http.request(options, (response) => {
          let body = ''
          response.on('data', (chunk) => (body += chunk))
          response.on('end', () => {
            if (response.statusCode !== 200) return reject(new Error(`${command} over REST: ${body}`))
            headers[SYNC_TOKEN] = response.headers[SYNC_TOKEN] ?? ''
            resolve(Number(JSON.parse(body).result))
          })
        })
        request.on('error', reject)
        request.end(JSON.stringify([command, key]))
      }),
    close: () => agent.destroy(),
  }
}
