/*
 * Test flows for the socket.io Redis streams adapter: two servers with one client each. All flows share the default
 * stream, but each has its own namespace.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { createAdapter } from '@socket.io/redis-streams-adapter'
import { Cluster, type Redis } from 'ioredis'
import { Server, type ServerOptions } from 'socket.io'
import { io } from 'socket.io-client'
import { type FlowFixture, type Library, range, waitUntil } from './flow.ts'

/**
 * The adapter closes its duplicated client only after a blocking read returns, which may be after the node has shut
 * down.
 */
function closeCopiesOf(fixture: FlowFixture, redis: Redis | Cluster): void {
  const duplicate: () => Redis | Cluster = redis.duplicate.bind(redis)
  Object.assign(redis, { duplicate: () => fixture.watch(duplicate(), (copy) => copy.disconnect()) })
}

async function serverWithClient(
  fixture: FlowFixture,
  redis: Redis | Cluster,
  options: Partial<ServerOptions>,
) {
  const http = createServer().listen(0, '127.0.0.1')
  await once(http, 'listening')
  closeCopiesOf(fixture, redis)
  const server = new Server(http, { ...options, adapter: createAdapter(redis) })
  const namespace = server.of(`/${fixture.name}`)
  const url = `http://127.0.0.1:${(http.address() as AddressInfo).port}/${fixture.name}`
  const client = io(url, { transports: ['websocket'], reconnection: false })
  fixture.defer(async () => {
    client.close()
    await server.close()
    // The adapter does not wait for its last writes.
    await redis.ping()
  })
  const news: unknown[] = []
  client.on('news', (item) => news.push(item))
  await waitUntil('the client has connected', () => client.connected)
  return { namespace, client, news }
}

async function twoServers(
  fixture: FlowFixture,
  clients: (Redis | Cluster)[],
  options: Partial<ServerOptions> = {},
) {
  const near = await serverWithClient(fixture, clients[0]!, options)
  const far = await serverWithClient(fixture, clients[1]!, options)
  // The adapter does not signal when it starts reading the stream.
  let isReading = false
  far.client.on('probe', () => (isReading = true))
  await waitUntil('the second server reads the stream', () => isReading || !near.namespace.emit('probe'))
  return { near, far }
}

/** The adapter counts servers with PUBSUB NUMSUB and waits for that many replies. */
async function queryAllServers(fixture: FlowFixture, clients: (Redis | Cluster)[]): Promise<void> {
  const { near, far } = await twoServers(fixture, clients)
  await waitUntil('two servers are counted', async () => (await near.namespace.adapter.serverCount()) === 2)
  const ids = [near.client.id, far.client.id].sort()
  assert.deepEqual((await near.namespace.fetchSockets()).map(({ id }) => id).sort(), ids)
  for (const { client } of [near, far]) client.on('who', (ack) => ack(client.id))
  assert.deepEqual((await near.namespace.timeout(5000).emitWithAck('who')).sort(), ids)
}

export const socketIo: Library = {
  title: 'socket.io streams adapter',
  dependency: '@socket.io/redis-streams-adapter',
  flows: {
    async 'broadcast, rooms and binary data'(fixture) {
      const { near, far } = await twoServers(fixture, [fixture.ioredis(), fixture.ioredis(fixture.other)])
      const binary = Buffer.from([0, 255, 13, 10])
      near.namespace.in(far.client.id!).socketsJoin('room')
      near.namespace.to('room').emit('news', binary)
      for (const n of range(50)) near.namespace.emit('news', n)
      await waitUntil('all news', () => far.news.includes(49) && near.news.includes(49))
      assert.deepEqual(far.news, [binary, ...range(50)])
      assert.deepEqual(near.news, range(50))
    },
    async 'connection state recovery'(fixture) {
      const clients = [fixture.ioredis(), fixture.ioredis(fixture.other)]
      const { near, far } = await twoServers(fixture, clients, { connectionStateRecovery: {} })
      far.client.io.engine.close()
      await waitUntil('the client is gone', () => far.namespace.sockets.size === 0)
      near.namespace.emit('news', 'missed')
      await waitUntil('the news is in the stream', () => near.news.length > 0)
      far.client.connect()
      await waitUntil('the missed news', () => far.news.includes('missed'))
      assert.equal(far.client.recovered, true)
    },
    'fetchSockets and acknowledgments, with servers connected to different nodes': (fixture) =>
      queryAllServers(fixture, [fixture.ioredis(), fixture.ioredis(fixture.other)]),
  },
  meshFlows: {
    async 'fetchSockets and acknowledgments, with cluster clients that send `MESH SCOPE NODE`'(fixture) {
      const clients = [fixture.entry, fixture.other].map((seed) =>
        fixture.watch(new Cluster([seed]), (instance) => instance.disconnect()),
      )
      // The adapter sums the counts from all nodes, so each must report only its own. `command-scope node` would set
      // this for all connections.
      for (const cluster of clients) {
        await waitUntil('the client knows the nodes', () => cluster.status === 'ready')
        await Promise.all(cluster.nodes().map((node) => node.call('MESH', 'SCOPE', 'NODE')))
      }
      await queryAllServers(fixture, clients)
    },
  },
}
