/*
 * An existing Redis setup carries over: stock configuration files, data files, bind addresses and Unix sockets.
 */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { once } from 'node:events'
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { networkInterfaces, tmpdir } from 'node:os'
import { join } from 'node:path'
import test, { after, type TestContext } from 'node:test'
import { promisify } from 'node:util'
import { Redis, type RedisOptions } from 'ioredis'
import { loadConfig } from '../../../src/config/index.ts'
import { startMesh, startNode } from '../../../src/process/embedding/start.ts'
import { planLocalMesh } from '../../../src/process/local-mesh.ts'
import { CONSISTENCY_FIELD } from '../../../src/store/rdb/rdb-file.ts'
import { ChildServer, freePorts } from '../../support/child-server.ts'
import { eventually } from '../../support/eventually.ts'
import { nodeCommand } from '../../support/our-node.ts'
import { ROOT } from '../../support/repository.ts'

const STOCK_CONFIGS = join(ROOT, 'test/system/process/stock-configs')
const HAS_IPV6 = Object.values(networkInterfaces())
  .flat()
  .some((entry) => entry?.address === '::1')
const LOCAL_HOSTS = ['127.0.0.1', 'localhost', ...(HAS_IPV6 ? ['::1'] : [])]

const scratch = mkdtempSync(join(tmpdir(), 'hypercache-setup-'))
after(() => rmSync(scratch, { recursive: true }))
const newDirectory = (): string => mkdtempSync(join(scratch, 'case-'))

function hypercache(...args: string[]) {
  return promisify(execFile)(process.execPath, [...nodeCommand(), ...args], { timeout: 60_000 })
}

async function startProcess(t: TestContext, ...args: string[]): Promise<ChildServer> {
  const node = await ChildServer.start('hypercache', process.execPath, (port) => [
    ...nodeCommand(),
    'start',
    ...args,
    `--port=${port}`,
  ])
  t.after(() => node.kill())
  await eventually(
    () => node.output,
    () => node.output.includes('ready to accept connections'),
  )
  return node
}

function clientOf(t: TestContext, address: Pick<RedisOptions, 'host' | 'port' | 'path'>): Redis {
  const client = new Redis({ ...address, retryStrategy: () => null })
  t.after(() => client.disconnect())
  return client
}

/** Closes a node that starts unexpectedly, so that the test fails instead of hanging. */
function assertRefused(options: Parameters<typeof startNode>[0], error: RegExp): Promise<void> {
  return assert.rejects(
    startNode(options).then((node) => node.kill()),
    error,
  )
}

for (const name of readdirSync(STOCK_CONFIGS)) {
  test(`the stock ${name} starts a node, which warns that nothing is persisted`, async (t) => {
    const dir = newDirectory()
    const node = await startProcess(t, join(STOCK_CONFIGS, name), '--dir', dir)
    assert.match(node.output, /"level":40.*nothing is persisted.*set appendonly yes/)
    for (const host of LOCAL_HOSTS)
      assert.equal(await clientOf(t, { host, port: node.port }).set('a', host), 'OK')
    assert.deepEqual(readdirSync(dir), [])
  })
}

test('a dump.rdb stops a node and a mesh, and following the advice keeps its keys across a restart', async (t) => {
  const dir = newDirectory()
  const source = await startNode({})
  t.after(() => source.kill())
  await clientOf(t, { port: source.port }).set('greeting', 'hello')
  await hypercache('export', join(dir, 'dump.rdb'), `--port=${source.port}`)
  const lines: string[] = []
  await (await startNode({ dir, log: (line) => lines.push(line) })).kill()
  assert.match(lines.join(), /dump\.rdb is an export of a mesh/)

  // Without our auxiliary field, the file counts as one from Redis. A checksum of zero is not verified.
  const snapshot = readFileSync(join(dir, 'dump.rdb'))
  snapshot.write('other', snapshot.indexOf(CONSISTENCY_FIELD))
  writeFileSync(join(dir, 'dump.rdb'), snapshot.fill(0, snapshot.length - 8))
  await (await startProcess(t, '--dir', dir, '--dbfilename', '')).kill()
  await assert.rejects(
    startMesh({ dir, appendonly: true }).then((mesh) => mesh.close()),
    /Redis snapshot.*To ignore it.*dbfilename ""/,
  )
  const file = join(dir, 'redis.conf')
  const port = await freePorts(3)
  writeFileSync(file, `dir ${dir}\nport ${port}\nsave 60 1\n`)
  await assert.rejects(hypercache('mesh', file, '--appendonly'), {
    code: 1,
    stderr: /dump\.rdb is a Redis snapshot/,
  })
  await assert.rejects(hypercache('doctor', '--before-start', '--config', file), {
    stdout: /snapshot-only.*dump\.rdb/s,
  })
  await assertRefused({ dir }, /dump\.rdb is a Redis snapshot/)
  const { stderr } = await hypercache('start', file, '--appendonly').catch((error) => error)
  const advice = /start with (.+) and then run: hypercache (.+) --port (\d+)/.exec(stderr)
  assert.ok(advice, stderr)
  assert.equal(Number(advice[3]), port)

  const flags = advice[1]!.split(' ')
  const first = await startProcess(t, file, ...flags)
  await hypercache(...advice[2]!.split(' '), '--config', file, `--port=${first.port}`)
  await assert.rejects(hypercache('status', `--port=${first.port}`), {
    stdout: /only 1 copy.*run three nodes/s,
  })
  await first.kill()
  await assertRefused({ dir }, /^(?!.*hypercache import).*data of your earlier run, start with --appendonly/)
  // Beside the node's own data, such a file is only a backup.
  writeFileSync(join(flags.at(-1)!, 'dump.rdb'), '')
  const second = await startProcess(t, file, ...flags)
  assert.equal(await clientOf(t, { port: second.port }).get('greeting'), 'hello')
  assert.doesNotMatch(second.output, /nothing is persisted|Redis snapshot/)
})

test('a switch between a single node and a local mesh warns about the data that is left behind', async () => {
  for (const order of [
    [startNode, startMesh],
    [startMesh, startNode],
  ]) {
    const dir = newDirectory()
    const warned: boolean[] = []
    for (const start of order) {
      const lines: string[] = []
      await (await start({ dir, appendonly: true, log: (line) => lines.push(line) })).close()
      warned.push(lines.join().includes('holds the data of another node'))
    }
    assert.deepEqual(warned, [false, true])
  }
})

test('import and export say how to pass a missing password', async (t) => {
  const node = await startNode({ requirepass: 'secret' })
  t.after(() => node.kill())
  const args = [join(newDirectory(), 'dump.rdb'), `--port=${node.port}`]
  await hypercache('export', ...args, '-a', 'secret')
  for (const command of ['import', 'export'])
    await assert.rejects(hypercache(command, ...args), { stderr: /NOAUTH.*--config FILE or -a/ })
})

test('a named pipe called dump.rdb does not block the start', async () => {
  const dir = newDirectory()
  await promisify(execFile)('mkfifo', [join(dir, 'dump.rdb')])
  await assert.rejects(hypercache('start', '--dir', dir), { code: 1, stderr: /dump\.rdb.*move it away/ })
})

test('an append-only file of Redis 6 or 7 stops a persistent node', async () => {
  for (const name of ['appendonly.aof', 'appendonlydir/appendonly.aof.manifest']) {
    const dir = newDirectory()
    mkdirSync(join(dir, 'appendonlydir'))
    writeFileSync(join(dir, name), '')
    await assertRefused({ dir, appendonly: true }, /Run SAVE in Redis.*hypercache import/)
  }
})

test('an address that the machine lacks is skipped only if it is optional', async () => {
  const mesh = await startMesh({ nodes: 2, bind: '-203.0.113.9 -::1 127.0.0.1 -2001:db8::9' })
  await mesh.close()
  assert.equal(mesh.nodes[0]!.host, '127.0.0.1')
  await assertRefused({ bind: '127.0.0.1 203.0.113.9' }, /EADDRNOTAVAIL/)
})

test('both wildcard addresses can be bound together', {
  skip: !HAS_IPV6 && 'SKIPPED: no IPv6',
}, async (t) => {
  const node = await startNode({ bind: '* ::*' })
  t.after(() => node.kill())
  for (const host of LOCAL_HOSTS) assert.equal(await clientOf(t, { host, port: node.port }).ping(), 'PONG')
})

test('a Unix socket serves local clients in protected mode, is replaced after a crash and removed at shutdown', async (t) => {
  const path = join(newDirectory(), 'redis.sock')
  const flags = ['--unixsocket', path, '--unixsocketperm', '760', '--enable-debug-command', 'local']
  await (await startProcess(t, ...flags)).kill()
  assert.ok(existsSync(path))
  const node = await startProcess(t, ...flags)
  assert.equal(statSync(path).mode & 0o777, 0o760)
  await assertRefused({ unixsocket: path }, /belongs to another server/)

  const client = clientOf(t, { path })
  assert.match(String(await client.client('LIST')), new RegExp(` addr=${path}:0 laddr=${path}:0 .* flags=U `))
  assert.equal(await client.call('DEBUG', 'SLEEP', '0'), 'OK')
  assert.deepEqual((await client.cluster('SLOTS'))[0]![2]!.slice(0, 2), ['127.0.0.1', node.port])
  const monitor = await client.monitor()
  const [[, , source]] = await Promise.all([once(monitor, 'monitor'), client.ping()])
  monitor.disconnect()
  assert.equal(source, `unix:${path}`)
  assert.equal(
    await clientOf(t, { host: 'localhost', port: node.port }).call('CLIENT', 'KILL', `${path}:0`),
    'OK',
  )
  assert.equal(await node.stop(), 0)
  assert.ok(!existsSync(path))
})

test('port 0 with a Unix socket opens no TCP port', async (t) => {
  const path = join(newDirectory(), 'redis.sock')
  await assertRefused({ unixsocket: path, port: 0, mesh: false }, /disables TCP.*Omit port/)
  const running = hypercache('start', '--unixsocket', path, '--port=0', '--mesh=no')
  t.after(() => running.child.kill())
  await eventually('the socket exists', () => existsSync(path))
  assert.match(await clientOf(t, { path }).info('server'), /^tcp_port:0\r$/m)
  running.child.kill()
  assert.doesNotMatch((await running).stdout, /HTTP/)
})

test('an unusable socket path is refused, and no file is overwritten', async () => {
  const file = join(newDirectory(), 'notes')
  writeFileSync(file, 'kept')
  await assertRefused({ unixsocket: file }, /is not a socket/)
  assert.equal(readFileSync(file, 'utf8'), 'kept')
  await assertRefused({ unixsocket: join(scratch, 'x'.repeat(108)) }, /too long/)
  await assertRefused(
    { unixsocket: join(scratch, 'missing/redis.sock') },
    /ENOENT\. Check that its directory exists/,
  )
})

test('each node of a local mesh has its own Unix socket', async (t) => {
  const dir = newDirectory()
  const paths = ['redis.sock', 'redis.sock.2', 'redis.sock.3'].map((name) => join(dir, name))
  const load = (argv: readonly string[]) => loadConfig({ argv, environment: {}, readFile: () => '' })
  const flags = ['--unixsocket', paths[0]!]
  const { nodes } = planLocalMesh(flags, load(flags), { isTerminal: false, memoryBytes: 2 ** 34 })
  assert.deepEqual(
    nodes.map(({ argv }) => load(argv.slice(1)).config.text('unixsocket')),
    paths,
  )

  const mesh = await startMesh({ unixsocket: paths[0] })
  t.after(() => mesh.close())
  // Larger than the buffer of a socket.
  const part = 'x'.repeat(2 ** 20)
  for (const [index, path] of paths.entries()) {
    const client = clientOf(t, { path })
    await client.append('text', part)
    assert.ok((await client.get('text')) === part.repeat(index + 1))
  }
  await mesh.close()
  assert.deepEqual(readdirSync(dir), [])
})
