/* The real Upstash clients at nodes with a reply cache, while a node's invalidations are held back. */
import assert from 'node:assert/strict'
import { PassThrough } from 'node:stream'
import test from 'node:test'
import { Redis } from '@upstash/redis'
import { Redis as OldRedis } from 'upstash-redis138'
import { type EmbeddedNode, startMesh, type Transport, type TransportInbox } from '../../../src/index.ts'
import { duplexOf } from '../../support/duplex.ts'
import { eventually } from '../../support/eventually.ts'

const inboxes = new Map<string, TransportInbox>()

/** Adds the receiving half of each dialed connection to `inputs`. */
function inMemory(inputs: PassThrough[]): Transport {
  return {
    open(address, inbox) {
      inboxes.set(address, inbox)
      return {
        connect(to) {
          const [output, input] = [new PassThrough(), new PassThrough()]
          inputs.push(input)
          inboxes.get(to)!.onConnection(address, duplexOf({ readable: output, writable: input }))
          return duplexOf({ readable: input, writable: output })
        },
        sendDatagram() {},
        close: () => void inboxes.delete(address),
      }
    },
  }
}

const optionsFor = ({ httpUrl }: EmbeddedNode) => ({ url: httpUrl, token: 'local', retry: false as const })

/** Sends all requests of the SDK to `balancer.target`, as a load balancer would. */
function balanceFetch(context: test.TestContext, target: EmbeddedNode) {
  const balancer = { target, options: { ...optionsFor(target), url: 'http://balancer' } }
  const realFetch = fetch
  context.mock.method(globalThis, 'fetch', (url: string, init: RequestInit) =>
    realFetch(url.replace('http://balancer', balancer.target.httpUrl), init),
  )
  return balancer
}

async function countAt(node: EmbeddedNode, result: 'hit' | 'miss'): Promise<number> {
  const metrics = await (await fetch(`${node.httpUrl}/metrics`)).text()
  return Number(new RegExp(`reply_cache_reads_total\\{result="${result}"\\} (\\d+)`).exec(metrics)![1])
}

async function isHit(node: EmbeddedNode, read: () => Promise<unknown>): Promise<boolean> {
  const before = await countAt(node, 'hit')
  await read()
  return (await countAt(node, 'hit')) > before
}

test('REST with a reply cache', { timeout: 120_000 }, async (context) => {
  const inputs: PassThrough[] = []
  await using mesh = await startMesh({ nodes: 1, transport: inMemory([]) })
  const [home] = mesh.nodes
  const edge = await mesh.add({ edge: true, maxStaleness: 60_000, transport: inMemory(inputs) })
  const balancer = balanceFetch(context, home)
  const bystander = new Redis(optionsFor(edge))
  const untilCached = (key: string, client = bystander) =>
    eventually(`${key} is cached`, () => isHit(edge, () => client.get(key)))

  /** Overwrites a cached key at the other node, and reads it at the edge node before the invalidation arrives. */
  const readOwnWrite = async (client: Redis | OldRedis, key: string): Promise<unknown> => {
    await new Redis(optionsFor(edge)).set(key, 'old')
    await untilCached(key)
    for (const input of inputs) input.cork()
    balancer.target = home
    await client.set(key, 'new')
    assert.equal(await bystander.get(key), 'old')
    balancer.target = edge
    const readCount = async () => (await countAt(edge, 'hit')) + (await countAt(edge, 'miss'))
    const before = await readCount()
    const value = client.get(key)
    await eventually('the read has arrived', async () => (await readCount()) > before)
    for (const input of inputs) input.uncork()
    return value
  }

  await context.test(
    'the current SDK reads its write at another node, and then gets hits again',
    async () => {
      const client = new Redis(balancer.options)
      assert.equal(await readOwnWrite(client, 'a'), 'new')
      await untilCached('a', client)
    },
  )

  await context.test('an SDK that sends its token late reads its writes only at the same node', async () => {
    const client = new OldRedis(balancer.options)
    assert.equal(await readOwnWrite(client, 'b'), 'old')
    await untilCached('b')
    await client.set('b', 'newer')
    assert.equal(await client.get('b'), 'newer')
  })

  await context.test('a write costs no hits for other keys, and a subscription keeps its token', async () => {
    const client = new Redis(optionsFor(edge))
    await untilCached('c')
    await client.set('other', 1)
    const token = client.readYourWritesSyncToken
    assert.ok(await isHit(edge, () => client.get('c')))
    const subscriber = client.subscribe('news')
    await new Promise((resolve) => subscriber.on('subscribe', resolve))
    await subscriber.unsubscribe()
    assert.equal(client.readYourWritesSyncToken, token)
  })

  await context.test('a request that is rejected before it runs keeps its token', async () => {
    const client = new Redis(optionsFor(edge))
    await client.set('other', 1)
    const token = client.readYourWritesSyncToken!
    const headers = { authorization: 'Bearer local', 'upstash-sync-token': token }
    const requests: [path: string, init: RequestInit][] = [
      ['/pipeline', { method: 'POST', body: '[' }],
      ['/get/k', { headers: { ...headers, database: '99' } }],
      ['/get/k', { method: 'DELETE' }],
      ['/subscribe/%zz', {}],
    ]
    for (const [path, init] of requests) {
      const response = await fetch(edge.httpUrl + path, { headers, ...init })
      const body = await response.text()
      assert.deepEqual([response.ok, response.headers.get('upstash-sync-token')], [false, token], body)
    }
  })

  await context.test('Read-Consistency: quorum bypasses the cache', async () => {
    const get = (headers: Record<string, string>) => async () =>
      (
        await fetch(`${edge.httpUrl}/get/d`, { headers: { authorization: 'Bearer local', ...headers } })
      ).text()
    await untilCached('d')
    assert.equal(await isHit(edge, get({ 'read-consistency': 'quorum' })), false)
    assert.equal(await isHit(edge, get({ 'upstash-sync-token': 'malformed' })), true)
  })
})
