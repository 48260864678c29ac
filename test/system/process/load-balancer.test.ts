/*
 * Standard clients reach a mesh through a TCP load balancer, and must keep that address when a node restarts. A client that is
 * handed off to a node's own address never returns to the balancer, and so fails together with that node.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type AddressInfo, connect, createServer } from 'node:net'
import { pipeline } from 'node:stream'
import test, { type TestContext } from 'node:test'
import { Redis } from 'ioredis'
import { createClient } from 'redis'
import { eventually } from '../../support/eventually.ts'
import { type MeshMember, withMesh } from '../../support/mesh-processes.ts'

const TIMEOUT = { timeout: 120_000 }
const NO_ENDPOINT = { maintEndpointType: 'none' } as const

interface Client {
  call(...command: [string, ...string[]]): Promise<unknown>
  /** Errors and lost connections. */
  readonly disruptions: string[]
}

type Connect = (context: TestContext, port: number, options?: typeof NO_ENDPOINT) => Promise<Client>

const LIBRARIES: Record<string, Connect> = {
  async ioredis(context, port, options) {
    const client = new Redis(port, '127.0.0.1', { ...options })
    context.after(() => client.disconnect())
    const disruptions: string[] = []
    client.on('error', (error) => disruptions.push(error.message))
    client.on('reconnecting', () => disruptions.push('the connection was lost'))
    await client.ping()
    return { call: (name, ...args) => client.call(name, ...args), disruptions }
  },
  async 'node-redis'(context, port, options) {
    const client = createClient({ url: `redis://127.0.0.1:${port}`, ...options })
    context.after(() => client.destroy())
    const disruptions: string[] = []
    client.on('error', (error: Error) => disruptions.push(error.message))
    await client.connect()
    return { call: (...command) => client.sendCommand(command), disruptions }
  },
}

/** Sends each connection to the first of `backends`. The test removes nodes from that list, as health checks would. */
async function startBalancer(context: TestContext, backends: readonly MeshMember[]): Promise<number> {
  const server = createServer((socket) => {
    pipeline(socket, connect(backends[0]!.port, '127.0.0.1'), socket, () => socket.destroy())
  })
  context.after(() => server.close())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return (server.address() as AddressInfo).port
}

/** Keeps the client active, because a node that is leaving does not wait for idle ones. Returns the number of replies. */
async function incrementUntil(client: Client, end: Promise<unknown>): Promise<number> {
  let isOver = false
  void end.finally(() => (isOver = true))
  let count = 0
  while (!isOver)
    count += await client.call('INCR', 'counter').then(
      () => 1,
      () => 0,
    )
  return count
}

async function nodePortOf(client: Client): Promise<number> {
  return Number(/^tcp_port:(\d+)/m.exec(String(await client.call('INFO', 'server')))![1])
}

const CLIENTS: Record<string, Connect> = {
  ...LIBRARIES,
  'node-redis with the endpoint type none': (context, port) =>
    LIBRARIES['node-redis']!(context, port, NO_ENDPOINT),
}

for (const [name, connectTo] of Object.entries(CLIENTS)) {
  test(
    `a client keeps the address of its load balancer in a planned restart, and so survives a later crash: ${name}`,
    TIMEOUT,
    (context) =>
      withMesh(3, [], async (mesh) => {
        const backends = [...mesh.members]
        const client = await connectTo(context, await startBalancer(context, backends))
        const restarted = backends.shift()!
        await incrementUntil(client, restarted.server.stop())
        await mesh.restart(restarted)
        await mesh.formed(3)

        const nodePort = await nodePortOf(client)
        const crashed = backends.find((member) => member.port === nodePort)!
        backends.splice(backends.indexOf(crashed), 1)
        await crashed.kill()
        let isServed = false
        const write = (): void =>
          void client.call('SET', 'key', 'value').then(
            () => (isServed = true),
            () => {},
          )
        await eventually('the client is served by another node', () => {
          write()
          return isServed
        })
      }),
  )
}

test(
  'with the endpoint type none, ioredis moves through its load balancer without an error',
  TIMEOUT,
  (context) =>
    withMesh(3, [], async (mesh) => {
      const backends = [...mesh.members]
      const client = await LIBRARIES.ioredis!(context, await startBalancer(context, backends), NO_ENDPOINT)
      const count = await incrementUntil(client, backends.shift()!.server.stop())
      assert.deepEqual(client.disruptions, [])
      assert.equal(await client.call('GET', 'counter'), String(count))
    }),
)
