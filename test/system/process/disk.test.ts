/*
 * Tests persistence with real processes and files: kill and restart, persistence commands, the directory lock,
 * `hypercache check` and `mesh --dir`.
 */
// runner: mostly-waits

import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test, { type TestContext } from 'node:test'
import { fileURLToPath } from 'node:url'
import { loadConfig } from '../../../src/config/index.ts'
import { startMesh } from '../../../src/index.ts'
import { planLocalMesh } from '../../../src/process/local-mesh.ts'
import { ChildServer, freePort, freePorts } from '../../support/child-server.ts'
import { until } from '../../support/mesh-processes.ts'
import { nodeCommand, startOurNode } from '../../support/our-node.ts'
import { hasRealRedis, startRealRedis } from '../../support/real-redis.ts'
import { type Reply, show } from '../../support/reply.ts'
import { RespSocket } from '../../support/resp-socket.ts'

function folderOf(context: TestContext): string {
  const directory = mkdtempSync(join(tmpdir(), 'hypercache-disk-'))
  context.after(() => rmSync(directory, { recursive: true, force: true }))
  return directory
}

async function start(context: TestContext, dir: string, ...flags: string[]): Promise<ChildServer> {
  const server = await startOurNode(['--dir', dir, '--appendonly', 'yes', ...flags])
  context.after(() => server.kill())
  await until(server, ['DBSIZE'], ({ type }) => type !== 'error')
  return server
}

async function call(server: ChildServer, ...requests: string[]): Promise<string[]> {
  const client = await server.connect()
  const replies = []
  for (const request of requests) replies.push(show(await client.call(...request.split(' ')), 9000))
  client.destroy()
  return replies
}

function run(...argv: string[]): { status: number | null; text: string } {
  const { status, stderr, stdout } = spawnSync(process.execPath, [...nodeCommand(), ...argv], {
    encoding: 'utf8',
    timeout: 60_000,
  })
  return { status, text: stdout + stderr }
}

const startOnce = async (dir: string) =>
  run('start', '--mesh', 'no', '--port', `${await freePort()}`, '--dir', dir, '--appendonly', 'yes')

for (const mode of ['always', 'everysec'])
  test(`a killed node recovers its writes from snapshot and log (${mode})`, async (context) => {
    const dir = folderOf(context)
    const first = await start(context, dir, '--appendfsync', mode)
    const replies = await call(first, 'SET a 1', 'SET gone 1', 'SAVE', 'INCR a', 'DEL gone', 'WAITAOF 1 0 0')
    assert.deepEqual(replies, ['+OK', '+OK', '+OK', ':2', ':1', '[:1, :0]'])
    // Enough writes for syncing to move to the main thread on a fast disk.
    await call(first, ...Array.from({ length: 200 }, () => 'INCR a'))
    const [info, savedAt] = await call(first, 'INFO persistence', 'LASTSAVE')
    for (const line of ['aof_enabled:1', 'rdb_saves:1', 'rdb_changes_since_last_save:202'])
      assert.ok(info!.includes(line), `${line} in ${info}`)
    await first.kill()
    assert.match(run('check', dir).text, /The files are intact/)
    const second = await start(context, dir)
    assert.deepEqual(await call(second, 'MGET a gone', 'LASTSAVE'), ['["202", (nil)]', savedAt])
  })

test('a standalone node recovers flushes and swaps from its log', async (context) => {
  const dir = folderOf(context)
  const first = await start(context, dir, '--appendfsync', 'always')
  await call(first, 'SET a 1', 'SAVE', 'FLUSHALL', 'SET b 1', 'SWAPDB 0 1', 'SET c 1', 'FLUSHDB', 'SET d 1')
  await first.kill()
  const second = await start(context, dir)
  assert.deepEqual(await call(second, 'KEYS *', 'SELECT 1', 'KEYS *'), ['["d"]', '+OK', '["b"]'])
})

const needsPrlimit = { skip: spawnSync('prlimit', ['--version']).status !== 0 }

test(
  'a node without free file descriptors fails a snapshot and keeps serving',
  needsPrlimit,
  async (context) => {
    const dir = folderOf(context)
    const server = await start(context, dir)
    const client = await server.connect()
    context.after(() => client.destroy())
    const limitFiles = (count: number): void =>
      assert.equal(spawnSync('prlimit', [`--pid=${server.pid}`, `--nofile=${count}:`]).status, 0)
    assert.equal(show(await client.call('INCR', 'a')), ':1')
    limitFiles(3)
    assert.match(show(await client.call('SAVE'), 200), /^-ERR not enough file descriptors .* \(ulimit -n\)/)
    assert.equal(show(await client.call('INCR', 'a')), ':2')
    assert.match(String((await client.call('INFO')).value), /rdb_last_bgsave_status:err/)
    limitFiles(1024)
    assert.equal(show(await client.call('SAVE')), '+OK')
    await server.kill()
    assert.deepEqual(await call(await start(context, dir), 'GET a'), ['"2"'])
  },
)

test('saving the manifest, syncing and removing need no free file descriptor', needsPrlimit, (context) => {
  const program = [
    '--import',
    'tsx',
    fileURLToPath(new URL('no-descriptors.ts', import.meta.url)),
    folderOf(context),
  ]
  const { stderr, stdout } = spawnSync('prlimit', ['--nofile=256', process.execPath, ...program], {
    encoding: 'utf8',
    timeout: 60_000,
  })
  assert.equal(stdout, 'done', stderr)
})

test('persistence commands reply as in Redis', { skip: !hasRealRedis() }, async (context) => {
  const theirs = await startRealRedis(['--dir', folderOf(context), '--appendonly', 'yes'])
  context.after(() => theirs.kill())
  const servers = [await start(context, folderOf(context)), theirs]
  const isIdle = ({ value }: Reply): boolean => !/(?:in_progress|scheduled):1/.test(String(value))
  for (const request of ['SAVE', 'BGSAVE', 'BGSAVE SCHEDULE', 'BGSAVE NOW', 'BGREWRITEAOF', 'LASTSAVE']) {
    const replies = await Promise.all(servers.map((server) => call(server, request)))
    const [ours, expected] = replies.map(([reply]) => reply!.replace(/\d{10}/, 'a time'))
    assert.equal(ours, expected, request)
    for (const server of servers) await until(server, ['INFO', 'persistence'], isIdle)
  }
})

test('an embedded mesh keeps its data between runs, although all ports change', async (context) => {
  const dir = folderOf(context)
  for (const expected of [':1', ':2']) {
    await using mesh = await startMesh({ appendonly: true, dir })
    const client = await RespSocket.connect(mesh.nodes[1]!.port)
    assert.equal(show(await client.call('INCR', 'a')), expected)
    client.destroy()
    await mesh.close()
    assert.deepEqual(
      mesh.nodes.flatMap(({ error }) => error ?? []),
      [],
    )
  }
})

test('without appendonly, no file is written and persistence commands report that', async (context) => {
  const dir = folderOf(context)
  const server = await startOurNode(['--dir', dir])
  context.after(() => server.kill())
  const [, ...refusals] = await call(server, 'SET a 1', 'SAVE', 'BGSAVE', 'BGREWRITEAOF')
  for (const reply of refusals)
    assert.match(reply, /^-ERR persistence is disabled on this node: start it with --dir/)
  await server.stop()
  assert.deepEqual(readdirSync(dir), [])
})

test('two processes cannot share a data directory', async (context) => {
  const dir = folderOf(context)
  const first = await start(context, dir)
  const { status, text } = await startOnce(dir)
  assert.equal(status, 1)
  assert.match(text, /another process/)
  assert.deepEqual(await call(first, 'SET a 1'), ['+OK'])
})

test('a standalone node refuses a corrupt log, and after check --fix starts with the writes before the corruption', async (context) => {
  const dir = folderOf(context)
  const first = await start(context, dir)
  await call(first, 'SET a before', 'SET b damaged', 'SET c after')
  await first.stop()
  const log = join(dir, 'appendonlydir', 'log.1')
  writeFileSync(log, readFileSync(log, 'latin1').replace('damaged', 'damagex'), 'latin1')
  const refusal = await startOnce(dir)
  assert.equal(refusal.status, 1)
  assert.match(refusal.text, /log\.1 is corrupt at byte \d+, and no other node has a copy .*hypercache check/)
  assert.equal(run('check', dir).status, 1)
  assert.equal(run('check', dir, '--fix').status, 0)
  assert.deepEqual(await call(await start(context, dir), 'MGET a b c'), ['["before", (nil), (nil)]'])
})

for (const flags of [[], ['--appendonly', 'yes']])
  test(`${['mesh --dir', ...flags].join(' ')} keeps the data between runs`, async (context) => {
    const dir = folderOf(context)
    const port = await freePorts(3)
    const argv = [...nodeCommand(), 'mesh', '--port', `${port}`, '--dir', dir, ...flags]
    for (const expected of [':1', ':2']) {
      const mesh = await ChildServer.start('the mesh', process.execPath, () => argv, process.env, port + 1)
      context.after(() => mesh.stop())
      await until(mesh, ['GET', 'a'], ({ type }) => type !== 'error')
      assert.deepEqual(await call(mesh, 'INCR a'), [expected])
      assert.equal(await mesh.stop(), 0, mesh.output)
    }
    assert.deepEqual(readdirSync(dir).sort(), ['node-1', 'node-2', 'node-3'])
  })

test('supports a non-ASCII data directory name', async (context) => {
  const directory = folderOf(context)
  await start(context, join(directory, 'données'), '--appenddirname', '日誌')
  assert.deepEqual(readdirSync(directory), ['données'])
  assert.deepEqual(readdirSync(join(directory, 'données')), ['日誌'])
  const argv = ['--dir', 'données']
  const { nodes } = planLocalMesh(argv, loadConfig({ argv, environment: {}, readFile: () => '' }), {
    isTerminal: false,
    memoryBytes: 2 ** 34,
  })
  assert.ok(nodes[0]!.argv.includes('données/node-1'), nodes[0]!.argv.join(' '))
})

test('supports non-ASCII configuration and password files', async (context) => {
  const directory = folderOf(context)
  const write = (name: string, text: string): string => {
    writeFileSync(join(directory, name), text)
    return join(directory, name)
  }
  const users = write('accès', 'user app on >secret')
  const included = write('é.conf', `aclfile ${users}\nrequirepass-file ${write('clé', 'sésame')}`)
  const flags = ['--config', write('cache.conf', `include ${included}`)]
  const server = await startOurNode(flags)
  context.after(() => server.kill())
  assert.deepEqual(run('ping', '--port', `${server.port}`, ...flags), { status: 0, text: 'PONG\n' })
  assert.deepEqual(await call(server, 'AUTH s\xc3\xa9same', 'ACL SAVE'), ['+OK', '+OK'])
  assert.match(readFileSync(users, 'utf8'), /^user app on #/)
})
