/*
 * Three nodes are restarted one after the other while a standard client that knows one address uses them. An application
 * counts its acknowledged increments, and the counter must match.
 */
import assert from 'node:assert/strict'
import { execFile, spawnSync } from 'node:child_process'
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test, { type TestContext } from 'node:test'
import { promisify } from 'node:util'
import { Redis } from 'ioredis'
import { createClient } from 'redis'
import { HTTP_OFFSET } from '../../../src/config/ports.ts'
import { PROTOCOL } from '../../../src/transport/verbs.ts'
import { eventually } from '../../support/eventually.ts'
import { compileCommit, lastRelease, peerProtocolOf, releaseCommit } from '../../support/last-release.ts'
import {
  MeshProcesses,
  type NodeLocation,
  SHARDED_FLAGS,
  until as untilReply,
  withMesh,
} from '../../support/mesh-processes.ts'
import { nodeCommand } from '../../support/our-node.ts'
import { get, hypercache, until } from '../management/operator.ts'

const LOOPS = 20
/** Only a guard against hangs: under load, a node of five needs 20 s to fetch all slots on a busy machine. */
const REJOIN_MS = 90_000

async function restartAll(mesh: MeshProcesses): Promise<void> {
  for (const member of mesh.members) {
    assert.equal(await member.server.stop(), 0)
    await mesh.restart(member)
    await mesh.formed(mesh.members.length, REJOIN_MS)
  }
}

/** Runs `work` while an application writes through the first node. It must see no error, and lose no write. */
async function underLoad(mesh: MeshProcesses, work: () => Promise<void>): Promise<void> {
  const client = new Redis(mesh.at(0).port, '127.0.0.1')
  const errors: string[] = []
  client.on('error', (error) => errors.push(`event: ${error.message}`))
  client.on('reconnecting', () => errors.push('the connection was lost'))
  await client.config('SET', 'client-handoff', 'yes')
  const keys: string[] = []
  let isOver = false
  const write = async (_: unknown, loop: number): Promise<void> => {
    for (let round = 0; !isOver; round++) {
      await client.incr('counter')
      const key = `${loop}:${round}`
      keys.push(key)
      await client.set(key, round)
      assert.equal(await client.get(key), String(round))
    }
  }
  const loops = Promise.all(Array.from({ length: LOOPS }, write)).catch((error) => {
    errors.push(`${error} at ${Date.now()}`)
    // The remaining restarts discard these logs.
    for (const { name, server } of mesh.members) console.error(`${name}, at the error:\n${server.output}`)
  })
  try {
    await work()
    isOver = true
    await loops
    assert.deepEqual(errors, [])
    assert.equal(await client.get('counter'), String(keys.length))
    assert.equal(await client.exists(keys), keys.length)
  } finally {
    isOver = true
    client.disconnect()
  }
}

test(
  'with client-handoff, ioredis sees no error during a rolling restart, and its counter is exact',
  { timeout: 180_000 },
  () => withMesh(3, [], (mesh) => underLoad(mesh, () => restartAll(mesh))),
)

/** A write and a read command for each kind of state that a node persists. */
const KEPT: readonly (readonly [write: string, read: string])[] = [
  ['SET|string|v|EX|100000', 'PEXPIRETIME|string'],
  ['HSETEX|hash|EX|100000|FIELDS|1|f|v', 'HPEXPIRETIME|hash|FIELDS|1|f'],
  ['RPUSH|list|a|b', 'LRANGE|list|0|-1'],
  ['SADD|set|a', 'SMEMBERS|set'],
  ['ZADD|zset|1.5|a', 'ZSCORE|zset|a'],
  ['XADD|stream|*|f|v', 'XRANGE|stream|-|+'],
  ['XGROUP|CREATE|stream|group|0', 'XPENDING|stream|group'],
  ['JSON.SET|json|$|{"a":[1]}', 'JSON.GET|json'],
  ['ACL|SETUSER|reader|on|>password|~*|+get', 'ACL|LIST'],
  ['CONFIG|SET|slowlog-max-len|77', 'CONFIG|GET|slowlog-max-len'],
  ['CONFIG|SET|http-read-token|a-token-that-is-stored-encrypted', 'CONFIG|GET|http-read-token'],
  ['FUNCTION|LOAD|#!lua name=l\nredis.register_function("f", function() return 7 end)', 'FCALL|f|0'],
]

/** Sends the writes or the reads of `rows`, and returns the replies. An error reply is thrown. */
async function sendKept(mesh: MeshProcesses, column: 0 | 1, rows = KEPT): Promise<unknown[]> {
  const client = await createClient({ url: `redis://127.0.0.1:${mesh.at(0).port}` }).connect()
  return Promise.all(rows.map((row) => client.sendCommand(row[column].split('|')))).finally(() =>
    client.destroy(),
  )
}

function filesIn(dir: string): Map<string, Buffer> {
  const directory = join(dir, 'appendonlydir')
  const entries = readdirSync(directory, { withFileTypes: true }).filter((entry) => entry.isFile())
  return new Map(entries.map(({ name }) => [name, readFileSync(join(directory, name))]))
}

function assertOldDirectoryIsRefused(dir: string, port: number): void {
  const before = filesIn(dir)
  const argv = [...nodeCommand(), 'start', `--port=${port}`, '--appendonly=yes', `--dir=${dir}`]
  const { status, stderr, stdout } = spawnSync(process.execPath, argv, {
    encoding: 'utf8',
    timeout: REJOIN_MS,
  })
  assert.match(stdout + stderr, /have format 5, .*hypercache export/)
  assert.equal(status, 1)
  assert.deepEqual(filesIn(dir), before)
}

/** Starts one more node, which runs an old release. Both sides must log why it cannot join. */
async function assertOldPeerIsRefused(mesh: MeshProcesses, dir: string, oldProtocol: number): Promise<void> {
  const peer = await mesh.add(['--dir', dir])
  const logs = (): string => mesh.members.map(({ server }) => server.output).join('\n')
  const reason = `speaks version ${oldProtocol} of the peer protocol, this node version ${PROTOCOL}`
  await eventually(logs, () => logs().includes(`${reason}. Upgrade that node.`))
  await eventually(logs, () => /different version of the peer protocol/.test(peer.server.output))
  await peer.kill()
  await mesh.formed(3)
  const token = 'the-token-of-the-operator-who-upgrades'
  await untilReply(mesh.at(0), ['CONFIG', 'SET', 'http-admin-token', token], ({ value }) => value === 'OK')
  const { err, out } = await hypercache(undefined, `doctor --port ${mesh.at(0).port} -a ${token}`)
  assert.match(out + err, /different protocol version\.\s+.*may have the only copy of the data/s)
}

/** Starts one node per data directory. `program` is called at each start, so a restart can change the release. */
function startPersistent(paths: readonly string[], program: () => string[]): Promise<MeshProcesses> {
  const place: NodeLocation = {
    host: '127.0.0.1',
    launch: (command, argv) => [command, [...program(), ...argv.slice(argv.indexOf('start'))]],
  }
  const flags = ['--appendonly', 'yes', '--mesh-secret', 'the secret of this upgrade']
  const disks = paths.map((path) => ['--dir', path])
  return MeshProcesses.start(paths.length, flags, disks, {}, () => place)
}

/** Only export and import are promised from this release. Later ones promise a rolling upgrade. */
const MIGRATED_RELEASE = '0.3.0'

async function upgradeFrom(release: string, context: TestContext): Promise<void> {
  const directory = mkdtempSync(join(tmpdir(), 'hypercache-upgrade-'))
  const commit = releaseCommit(release)
  const oldProtocol = peerProtocolOf(commit)
  context.diagnostic(`the upgrade begins at ${commit}, with peer protocol ${oldProtocol}`)
  const oldProgram = compileCommit(commit, join(directory, 'release'))
  let startsOldProgram = true
  const paths = ['1', '2', '3'].map((name) => join(directory, name))
  const mesh = await startPersistent(paths, () => (startsOldProgram ? [oldProgram] : nodeCommand()))
  context.after(() => mesh.kill().then(() => rmSync(directory, { recursive: true })))
  await sendKept(mesh, 0)
  const kept = await sendKept(mesh, 1)
  // The new build must read both a snapshot and a log.
  for (const member of mesh.members) await untilReply(member, ['SAVE'], ({ value }) => value === 'OK')
  await untilReply(mesh.at(0), ['SET', 'logged', 'after the snapshot'], ({ value }) => value === 'OK')

  startsOldProgram = false
  await underLoad(mesh, () => restartAll(mesh))
  assert.deepEqual(await sendKept(mesh, 1), kept)
  await untilReply(mesh.at(0), ['GET', 'logged'], ({ value }) => value === 'after the snapshot')
  // A node that cannot read its files refills from the others, which would hide a change of the format.
  for (const { server } of mesh.members) assert.match(server.output, /data loaded from disk.*"keys":[1-9]/)
  for (const path of paths) assert.doesNotMatch(readdirSync(join(path, 'appendonlydir')).join(), /damaged/)
}

if (lastRelease() !== MIGRATED_RELEASE)
  test(`a persistent mesh is upgraded from ${lastRelease()}`, { timeout: 400_000 }, (context) =>
    upgradeFrom(lastRelease(), context),
  )

test(`an export of ${MIGRATED_RELEASE} survives an import and a rolling restart, and its files and nodes are refused`, {
  timeout: 400_000,
}, async (context) => {
  const directory = mkdtempSync(join(tmpdir(), 'hypercache-migration-'))
  const meshes: MeshProcesses[] = []
  context.after(async () => {
    await Promise.all(meshes.map((mesh) => mesh.kill()))
    rmSync(directory, { recursive: true })
  })
  const commit = releaseCommit(MIGRATED_RELEASE)
  const oldProgram = [compileCommit(commit, join(directory, 'release'))]
  let nextProgram = oldProgram
  const start = async (name: string): Promise<MeshProcesses> => {
    const paths = [1, 2, 3].map((node) => join(directory, `${name}-${node}`))
    const mesh = await startPersistent(paths, () => nextProgram)
    meshes.push(mesh)
    return mesh
  }
  const file = join(directory, 'export.rdb')
  const transfer = (program: string[], command: string, mesh: MeshProcesses) =>
    promisify(execFile)(process.execPath, [...program, command, file, `--port=${mesh.at(0).port}`])

  const oldMesh = await start('old')
  await sendKept(oldMesh, 0)
  const kept = await sendKept(oldMesh, 1)
  await transfer(oldProgram, 'export', oldMesh)
  await oldMesh.kill()
  assertOldDirectoryIsRefused(join(directory, 'old-1'), oldMesh.at(0).port)

  nextProgram = nodeCommand()
  const mesh = await start('new')
  // An export has no users or settings, so the guide tells the operator to apply them again.
  await sendKept(
    mesh,
    0,
    KEPT.filter(([write]) => /^(?:ACL|CONFIG)\|/.test(write)),
  )
  await transfer(nodeCommand(), 'import', mesh)
  assert.deepEqual(await sendKept(mesh, 1), kept)
  await underLoad(mesh, () => restartAll(mesh))
  nextProgram = oldProgram
  await assertOldPeerIsRefused(mesh, join(directory, 'old-4'), peerProtocolOf(commit))
  assert.deepEqual(await sendKept(mesh, 1), kept)
})

test(
  'the replication factor goes from 3 to 5 and back under load, and survives a rolling restart',
  { timeout: 400_000 },
  () =>
    withMesh(5, [...SHARDED_FLAGS, '--replication-factor', '3'], (mesh) =>
      underLoad(mesh, async () => {
        const asked = { httpUrl: `http://127.0.0.1:${mesh.at(1).port + HTTP_OFFSET}` }
        const change = async (factor: number): Promise<void> => {
          // The command is refused while a node is busy, and says to wait.
          const { code, err, out } = await until(
            () => hypercache(asked, `replication-factor ${factor}`),
            ({ err }) => !/wait until it is/.test(err),
          )
          assert.equal(code, 0, err + out)
          await mesh.formed(5, REJOIN_MS)
        }
        const ownersCount = async () => (await get(asked, '/cluster/owners/counter')).owners.length
        await change(5)
        await restartAll(mesh)
        assert.equal(await ownersCount(), 5)
        await change(3)
        // The command does not wait for the surplus replicas to be removed.
        await until(ownersCount, (count) => count === 3)
      }),
    ),
)

test(
  'a client without handoff support gets replies to all writes that a stopping node has forwarded',
  {
    timeout: 180_000,
  },
  () =>
    withMesh(3, [], async (mesh) => {
      const [primary, stopping] = await mesh.primaryAndReplicas()
      const keys = Array.from({ length: LOOPS }, (_, loop) => `counter:${loop}`)
      const counts = keys.map(() => 0)
      const work = async (key: string, loop: number): Promise<string> => {
        const client = new Redis(stopping.port, { retryStrategy: null, maintNotifications: 'disabled' }).on(
          'error',
          () => {},
        )
        try {
          for (;;) counts[loop] = await client.incr(key)
        } catch (error) {
          client.disconnect()
          return (error as Error).message
        }
      }
      const loops = Promise.all(keys.map(work))
      await eventually('all clients write', () => counts.every((count) => count > 0))
      assert.equal(await stopping.server.stop(), 0)
      assert.deepEqual(new Set(await loops), new Set(['Connection is closed.']))
      const reader = new Redis(primary.port)
      assert.deepEqual(await reader.mget(keys).finally(() => reader.disconnect()), counts.map(String))
    }),
)
