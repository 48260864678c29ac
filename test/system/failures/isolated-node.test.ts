/*
 * Isolates one node from its peers while clients can still reach it. Sentinel clients and HAProxy, configured as they
 * would be for Redis and with that node first in their lists, must all end up on a working node.
 */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import test, { type TestContext } from 'node:test'
import { Redis } from 'ioredis'
import { createSentinel } from 'redis'
import { HTTP_OFFSET } from '../../../src/config/ports.ts'
import { ChildServer } from '../../support/child-server.ts'
import { eventually } from '../../support/eventually.ts'
import { type MeshMember, until, withMesh } from '../../support/mesh-processes.ts'
import { ROOT } from '../../support/repository.ts'
import { PYTHON, skipReason } from '../frameworks/frameworks.ts'

/** Sets a key. Resolves to `OK`, or to a description of the error. */
type Write = (key: string) => Promise<unknown>

interface Client {
  readonly name: string
  readonly skip: string | false
  open(context: TestContext, nodes: readonly MeshMember[]): Promise<Write>
}

const WRITE_COUNT = 20
const addressesOf = (nodes: readonly MeshMember[]) => nodes.map(({ host, port }) => ({ host, port }))

async function openIoredis(context: TestContext, nodes: readonly MeshMember[]): Promise<Write> {
  const client = new Redis({ name: 'mymaster', sentinels: addressesOf(nodes) }).on('error', () => {})
  context.after(() => client.disconnect())
  return (key) => client.set(key, 'value').catch(String)
}

async function openNodeRedis(context: TestContext, nodes: readonly MeshMember[]): Promise<Write> {
  const client = createSentinel({ name: 'mymaster', sentinelRootNodes: addressesOf(nodes) })
  client.on('error', () => {})
  context.after(() => client.destroy())
  await client.connect()
  return (key) => client.set(key, 'value').catch(String)
}

async function openRedisPy(context: TestContext, nodes: readonly MeshMember[]): Promise<Write> {
  const args = [
    join(ROOT, 'test/system/redis-clients/sentinel-writer.py'),
    ...nodes.map(({ port }) => String(port)),
  ]
  const child = spawn(PYTHON, args, { stdio: ['pipe', 'pipe', 'inherit'] })
  context.after(() => void child.kill())
  const lines = createInterface(child.stdout)[Symbol.asyncIterator]()
  return async (key) => {
    child.stdin.write(`${key}\n`)
    return (await lines.next()).value
  }
}

function haproxyConfig(port: number, nodes: readonly MeshMember[]): string {
  return String.raw`
global
  maxconn 100
listen redis
  bind 127.0.0.1:${port}
  mode tcp
  balance roundrobin
  timeout connect 10s
  timeout check 1s
  timeout client 30s
  timeout server 30s
  option tcp-check
  tcp-check send PING\r\n
  tcp-check expect string +PONG
  tcp-check send info\ replication\r\n
  tcp-check expect string role:master
  tcp-check send QUIT\r\n
  tcp-check expect string +OK
${nodes.map((node) => `  server ${node.name} ${node.host}:${node.port} check inter 1s`).join('\n')}
`
}

/** Each write uses a new connection, so that it reaches the next backend. */
async function openHaproxy(context: TestContext, nodes: readonly MeshMember[]): Promise<Write> {
  const directory = mkdtempSync(join(tmpdir(), 'hypercache-haproxy-'))
  context.after(() => rmSync(directory, { recursive: true, force: true }))
  const proxy = await ChildServer.start('HAProxy', 'haproxy', (port) => {
    const file = join(directory, 'haproxy.cfg')
    writeFileSync(file, haproxyConfig(port, nodes))
    return ['-db', '-f', file]
  })
  context.after(() => proxy.kill())
  return async (key) => {
    const client = await proxy.connect()
    const { value } = await client.call('SET', key, 'value')
    client.destroy()
    return value
  }
}

const CLIENTS: readonly Client[] = [
  { name: 'ioredis', skip: false, open: openIoredis },
  { name: 'node-redis', skip: false, open: openNodeRedis },
  {
    name: 'redis-py',
    skip: skipReason({ title: 'redis-py', command: PYTHON, probe: ['-c', 'import redis'] }),
    open: openRedisPy,
  },
  {
    name: 'HAProxy',
    skip: skipReason({ title: 'HAProxy', command: 'haproxy', probe: ['-v'] }),
    open: openHaproxy,
  },
]

async function untilAllWritesSucceed(what: string, write: Write): Promise<void> {
  let result: unknown
  const doAllSucceed = async (): Promise<boolean> => {
    for (let i = 0; i < WRITE_COUNT; i++) {
      result = await write(`key:${i}`)
      if (result !== 'OK') return false
    }
    return true
  }
  await eventually(() => `${what} still gets ${result}`, doAllSucceed, 30_000)
}

async function statusOf({ host, port }: MeshMember, path: string): Promise<number> {
  return (await fetch(`http://${host}:${port + HTTP_OFFSET}${path}`)).status
}

async function isolateFirst(context: TestContext, nodes: readonly MeshMember[]): Promise<void> {
  const [isolated, ...others] = nodes as [MeshMember, ...MeshMember[]]
  const connected = new Map<string, Write>()
  for (const { name, open } of CLIENTS.filter(({ skip }) => !skip)) {
    connected.set(name, await open(context, nodes))
    await untilAllWritesSucceed(name, connected.get(name)!)
  }
  await until(
    isolated,
    ['MESH', 'CHAOS', 'PARTITION', ...others.map(({ name }) => name)],
    ({ value }) => value === 'OK',
  )
  await eventually('the node is not ready', async () => (await statusOf(isolated, '/readyz')) === 503)
  assert.deepEqual([await statusOf(isolated, '/primaryz'), await statusOf(isolated, '/healthz')], [503, 200])
  // Until the node has given up on all its peers, it may direct clients to one of them.
  await until(isolated, ['CLUSTER', 'LINKS'], ({ value }) => value.length === 0)
  await Promise.all(
    CLIENTS.map(({ name, open, skip }) =>
      context.test(name, { skip }, async (subtest) => {
        await untilAllWritesSucceed('a new client', await open(subtest, nodes))
        await untilAllWritesSucceed('the client from before the fault', connected.get(name)!)
      }),
    ),
  )
  await until(isolated, ['MESH', 'CHAOS', 'CLEAR'], ({ value }) => value === 'OK')
  await until(isolated, ['INFO', 'replication'], ({ value }) => String(value).includes('role:master'))
}

for (const role of ['replica', 'primary']) {
  test(
    `with an isolated ${role}, Sentinel clients and HAProxy reach a working node`,
    { timeout: 180_000 },
    (context) =>
      withMesh(3, ['--enable-debug-command', 'local'], async (mesh) => {
        const nodes = await mesh.byRank()
        // A subtest, so that the clients are closed before the mesh.
        await context.test('clients', { concurrency: true }, (subtest) =>
          isolateFirst(subtest, role === 'primary' ? nodes : nodes.toReversed()),
        )
      }),
  )
}
