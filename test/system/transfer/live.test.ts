/*
 * Tests `hypercache import redis://...` while the source serves traffic, disconnects, fails over or restarts, and while
 * the mesh has faults of its own.
 */

import assert from 'node:assert/strict'
import net from 'node:net'
import test, { after, beforeEach, type TestContext } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import type { Client } from '../../../resp/index.ts'
import { Spool } from '../../../src/process/transfer/spool.ts'
import { ChildServer } from '../../support/child-server.ts'
import { eventually } from '../../support/eventually.ts'
import { MeshProcesses } from '../../support/mesh-processes.ts'
import { hasServer, programOf, type ServerKind } from '../../support/real-redis.ts'
import { Launched } from '../process/launched.ts'
import { moveQueue } from './moved-queue.ts'
import {
  addMixedKeys,
  assertSameKeys,
  clientOf,
  DEADLINE_MS,
  edgeCaseKeys,
  exportTo,
  FAR_FUTURE_MS,
  KINDS,
  launch,
  outputOf,
  type RealServer,
  sendAll,
  startReal,
  textOf,
  waitForOutput,
} from './servers.ts'

const mesh = await MeshProcesses.start(3)
const node = (await mesh.byRank())[2]!
const ours = await clientOf({ after }, node)
const OPTIONS = { skip: !hasServer('redis-7') }
const IN_STEP = /Press Enter/
after(() => mesh.kill())
beforeEach(() => ours.pipeline([['CONFIG', 'SET', 'import-until', 0], ['FLUSHALL']]))

/** Sends non-idempotent writes until the source is paused or the test ends. */
function keepWriting(client: Client): void {
  const lines = [
    'INCR n',
    'RPUSH l x',
    'LMOVE l m LEFT RIGHT',
    'MULTI',
    'HINCRBY h f 1',
    'PFADD p N',
    'EXEC',
    'SET new:N 1',
    'RENAME new:N old:N',
    'XADD s MAXLEN ~ 50 * f N',
  ]
  const write = async (): Promise<void> => {
    for (let round = 0; ; round++) {
      await client.pipeline(lines.map((line) => line.replace(/\bN\b/g, String(round % 5000)).split(' ')))
      await client.call('WAIT', 9, 2)
    }
  }
  write().catch(() => {})
}

async function follow(t: TestContext, source: RealServer, ...flags: string[]): Promise<Launched> {
  await addMixedKeys(source.client, 3000)
  const command = launch('import', node, source.url, ...flags)
  t.after(() => command.kill())
  await waitForOutput(command, IN_STEP)
  return command
}

async function switchAndCompare(
  t: TestContext,
  command: Launched,
  source: RealServer,
  kind: ServerKind = 'redis-7',
): Promise<string> {
  command.signal('SIGUSR2')
  const output = await outputOf(command)
  assert.equal(await textOf(ours, 'CONFIG GET import-until'), 'import-until,0')
  await assertSameKeys(source, await exportTo(t, node, kind))
  return output
}

function until(client: Client, line: string, pattern: RegExp): Promise<void> {
  return eventually(
    `${line} gives ${pattern}`,
    async () => pattern.test(await textOf(client, line)),
    DEADLINE_MS,
  )
}

for (const kind of KINDS) {
  test(`the mesh replicates from a live ${kind} across a disconnect, until cutover`, {
    skip: !hasServer(kind),
  }, async (t) => {
    const source = await startReal(t, kind, ['--repl-diskless-sync', kind === 'valkey-9' ? 'no' : 'yes'])
    keepWriting(await clientOf(t, source))
    const command = await follow(t, source)
    await source.client.call('CLIENT', 'KILL', 'TYPE', 'replica')
    await sendAll(source.client, edgeCaseKeys(kind !== 'redis-7'))
    await waitForOutput(command, /resumes where it stopped/)
    assert.doesNotMatch(await switchAndCompare(t, command, source, kind), /restarts|Compared.*Compared/s)
  })
}

const FIELD_WRITES = [
  `HPEXPIREAT few ${FAR_FUTURE_MS + 1} FIELDS 1 b`,
  'HPERSIST few FIELDS 1 c',
  'HINCRBYFLOAT few a 0.5',
  'HSET few relative 1 brief 1',
  'HEXPIRE few 100000 NX FIELDS 1 relative',
]
/** Redis 7.4 lacks these commands. */
const NEWER_FIELD_WRITES = [
  'HSETEX few FNX EX 100000 FIELDS 3 d 4 e 5 f 6',
  'HSETEX few KEEPTTL FIELDS 1 d 7',
  'HGETEX few PX 200000000 FIELDS 1 e',
  'HGETEX few PERSIST FIELDS 1 f',
]

for (const kind of KINDS) {
  test(`the TTLs of hash fields arrive from a live ${kind}, in the snapshot and in the stream`, {
    skip: !hasServer(kind),
  }, async (t) => {
    const source = await startReal(t, kind)
    const assertSameFields = async (): Promise<void> => {
      const fields = ['a', 'b', 'c', 'd', 'e', 'f', 'relative', 'brief']
      for (const line of [`HPEXPIRETIME few FIELDS ${fields.length}`, 'HMGET few']) {
        const request = `${line} ${fields.join(' ')}`
        assert.equal(await textOf(ours, request), await textOf(source.client, request), request)
      }
    }
    await sendAll(source.client, edgeCaseKeys(true))
    const command = await follow(t, source)
    await assertSameFields()
    const writes = [...FIELD_WRITES, ...(kind === 'redis-7' ? [] : NEWER_FIELD_WRITES)]
    await sendAll(
      source.client,
      [...writes, 'HPEXPIRE few 1 FIELDS 1 brief', 'SET written 1'].map((line) => line.split(' ')),
    )
    await until(ours, 'GET written', /1/)
    await until(ours, 'HEXISTS few brief', /0/)
    // Before the cutover, which would copy the key if the mesh had refused one of the writes.
    await assertSameFields()
    await switchAndCompare(t, command, source, kind)
  })
}

test(
  'the keys of a write that the mesh refuses, and all keys derived from them, are copied at cutover',
  OPTIONS,
  async (t) => {
    const source = await startReal(t, 'redis-7')
    await ours.call('ACL', 'SETUSER', 'importer', 'on', '>secret', '~*', '+@all', '-incr', '-xgroup')
    await sendAll(source.client, [
      ['SET', 'a', 1],
      ['XADD', 's', '1-1', 'f', 'v'],
    ])
    const command = new Launched(['import', source.url, '--port', String(node.port), '--as', 'importer'], {
      REDISCLI_AUTH: 'secret',
    })
    await waitForOutput(command, IN_STEP)
    await sendAll(
      source.client,
      ['INCR a', 'RENAME a b', 'COPY b c DB 3', 'XGROUP CREATE s g 0'].map((line) => line.split(' ')),
    )
    await until(ours, 'GET b', /1/)
    await switchAndCompare(t, command, source)
    assert.match(await textOf(ours, 'XINFO GROUPS s'), /^name,g/)
  },
)

test(
  'keys keep their real expiry, but expire only when the source expires them or the importer has died',
  OPTIONS,
  async (t) => {
    const source = await startReal(t, 'redis-7')
    const command = await follow(t, source)
    await sendAll(source.client, [
      ['DEBUG', 'SET-ACTIVE-EXPIRE', 0],
      ['SET', 'short', 1, 'PX', 1],
    ])
    await until(ours, 'GET short', /1/)
    const status = await outputOf(new Launched(['status', '--port', String(node.port)]), 1)
    assert.match(status, /An import is running: no key expires/)
    assert.match(await outputOf(launch('import', node, source.url), 1), /another import is running/)
    assert.equal(await textOf(ours, 'GET short'), '1')
    await command.kill()
    await until(ours, 'EXISTS short', /0/)
  },
)

test('an abort ends the suspension and reports that the mesh is incomplete', OPTIONS, async (t) => {
  const command = await follow(t, await startReal(t, 'redis-7'))
  command.signal('SIGINT')
  assert.match(await outputOf(command, 1), /was stopped. The mesh may hold a part of the data/)
  assert.equal(await textOf(ours, 'CONFIG GET import-until'), 'import-until,0')
})

test('the import follows a failover of the source', OPTIONS, async (t) => {
  const old = await startReal(t, 'redis-7')
  const next = await startReal(t, 'redis-7', ['--replicaof', '127.0.0.1', String(old.port)])
  await until(next.client, 'INFO replication', /master_link_status:up/)
  const command = await follow(t, old)
  await old.client.pipeline([
    ['SET', 'before', 1],
    ['WAIT', 2, 0],
  ])
  await old.server.kill()
  await sendAll(next.client, [
    ['REPLICAOF', 'NO', 'ONE'],
    ['INCR', 'before'],
  ])
  await until(ours, 'GET before', /2/)
  assert.doesNotMatch(command.stderr, /restarts/)
  await switchAndCompare(t, command, next)
})

test(
  'the import restarts when the source no longer has the writes since a disconnect',
  OPTIONS,
  async (t) => {
    const source = await startReal(t, 'redis-7')
    const command = await follow(t, source)
    await sendAll(source.client, [
      ['CLIENT', 'KILL', 'TYPE', 'replica'],
      ['DEBUG', 'CHANGE-REPL-ID'],
      ['DEL', 'key:1'],
    ])
    await waitForOutput(command, /restarts.*Press Enter/s)
    await switchAndCompare(t, command, source)
  },
)

test('a source that has restarted empty does not empty the mesh', OPTIONS, async (t) => {
  const source = await startReal(t, 'redis-7')
  const command = await follow(t, source)
  await source.server.kill()
  const flags = (port: number): string[] => ['--port', String(port), '--save', '']
  const empty = await ChildServer.start('redis', programOf('redis-7'), flags, process.env, source.port)
  t.after(() => empty.kill())
  assert.match(await outputOf(command, 1), /has restarted, and may have lost data that the mesh has/)
  assert.equal(await ours.call('DBSIZE'), 3000)
})

test('a source that refuses replicas is read with SCAN', OPTIONS, async (t) => {
  const source = await startReal(t, 'redis-7', [
    '--rename-command',
    'PSYNC',
    '',
    '--rename-command',
    'PEXPIRETIME',
    '',
  ])
  keepWriting(await clientOf(t, source))
  const command = await follow(t, source)
  await sendAll(source.client, [['DEL', 'key:1'], ['PERSIST', 'key:3'], ...edgeCaseKeys(false)])
  assert.match(await switchAndCompare(t, command, source), /refuses replication .* reads it with SCAN/)
})

test('a source that cannot be paused must not be written to during cutover', OPTIONS, async (t) => {
  const source = await startReal(t, 'redis-7', [
    '--user',
    'default',
    'on',
    'nopass',
    '~*',
    '+@all',
    '-client|pause',
  ])
  await addMixedKeys(source.client, 3000)
  keepWriting(await clientOf(t, source))
  assert.match(
    await outputOf(launch('import', node, source.url, '--switch', '--scan'), 1),
    /clients still write to it/,
  )
})

test('each primary of a Redis Cluster is followed, and moving slots stop the import', OPTIONS, async (t) => {
  const [a, b] = [
    await startReal(t, 'redis-7', ['--cluster-enabled', 'yes']),
    await startReal(t, 'redis-7', ['--cluster-enabled', 'yes']),
  ]
  await sendAll(a.client, [
    ['CLUSTER', 'ADDSLOTSRANGE', 0, 8000],
    ['CLUSTER', 'MEET', '127.0.0.1', b.port],
  ])
  await sendAll(b.client, [['CLUSTER', 'ADDSLOTSRANGE', 8001, 16383]])
  for (const { client } of [a, b]) await until(client, 'CLUSTER INFO', /cluster_state:ok/)
  const countUp = () =>
    Promise.all(
      [a, b].map(({ client }) => client.pipeline(Array.from({ length: 500 }, (_, i) => ['INCR', `k${i}`]))),
    )
  await countUp()
  const stopped = launch('import', node, a.url)
  await waitForOutput(stopped, IN_STEP)
  await a.client.call('CLUSTER', 'SETSLOT', 1, 'MIGRATING', await textOf(b.client, 'CLUSTER MYID'))
  assert.match(await outputOf(stopped, 1), /slots of the cluster are moving/)
  await Promise.all([a.client.call('CLUSTER', 'SETSLOT', 1, 'STABLE'), ours.call('FLUSHALL')])
  const command = launch('import', node, a.url)
  await waitForOutput(command, IN_STEP)
  await countUp()
  command.signal('SIGUSR2')
  await outputOf(command)
  assert.equal(
    await textOf(ours, `MGET ${Array.from({ length: 500 }, (_, i) => `k${i}`).join(' ')}`),
    Array(500).fill(2).join(),
  )
})

test('BullMQ migrates from a live Redis to the mesh without losing a job', OPTIONS, async (t) => {
  const { addedCount, lost } = await moveQueue(t, await startReal(t, 'redis-7'), node)
  assert.deepEqual([lost, addedCount > 200], [[], true])
})

test('the spool stops the import when it is full', async () => {
  const socket = new net.Socket()
  const spool = new Spool(socket, 10)
  socket.emit('data', Buffer.from('12345678'))
  assert.equal(await spool.read(Buffer.alloc(8)), 8)
  for (const text of ['12345678', '90a']) socket.emit('data', Buffer.from(text))
  await setImmediate()
  await assert.rejects(spool.read(Buffer.alloc(8)), /set TMPDIR/)
  spool.close()
})

// The last test, because the mesh has two nodes afterwards.
test('no write is applied twice when the mesh primary is killed during the import', OPTIONS, async (t) => {
  const source = await startReal(t, 'redis-7')
  keepWriting(await clientOf(t, source))
  const command = await follow(t, source)
  await (await mesh.byRank())[0]!.kill()
  const count = Number(await textOf(source.client, 'GET n'))
  await eventually(
    'the mesh follows again',
    async () => Number(await textOf(ours, 'GET n')) > count,
    DEADLINE_MS,
  )
  await switchAndCompare(t, command, source)
})
