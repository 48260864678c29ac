/*
 * Tests that backups are point-in-time snapshots: `hypercache export` and `redis-cli --rdb` under load, with the
 * default placement.
 */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { type AddressInfo, connect, createServer } from 'node:net'
import { dirname } from 'node:path'
import test, { after } from 'node:test'
import { promisify } from 'node:util'
import { MeshProcesses } from '../../support/mesh-processes.ts'
import { hasServer } from '../../support/real-redis.ts'
import { Launched } from '../process/launched.ts'
import { assertNoFile, BusyBank } from './exported-bank.ts'
import { type Cleanup, clientOf, launch, outputOf, scratchFile } from './servers.ts'

const OPTIONS = { skip: !hasServer('redis-7') }
const cleanups: (() => unknown)[] = []
const untilEnd: Cleanup = { after: (run) => void cleanups.push(run) }
const mesh = await MeshProcesses.start(3, ['--placement', 'single-primary'])
after(() => Promise.all([...cleanups.map((run) => run()), mesh.kill()]))
const [primary, replica] = await mesh.byRank()
const bank = await BusyBank.open(untilEnd, [primary!, replica!], 10_000)

test(
  'an export during money transfers and LMOVE has the correct total balance and each list element exactly once',
  OPTIONS,
  async (t) => {
    const [file, { acknowledgedCount }] = [scratchFile(t), bank]
    const output = await outputOf(launch('export', replica!, file))
    await bank.assertExact(file, acknowledgedCount)
    assert.match(output, /is a point-in-time snapshot of the mesh/)
  },
)

test(
  'redis-cli --rdb under transfers and LMOVE has the exact sum, and every job once',
  OPTIONS,
  async (t) => {
    const [file, { acknowledgedCount }] = [scratchFile(t), bank]
    await promisify(execFile)('redis-cli', ['-p', String(primary!.port), '--rdb', file])
    await bank.assertExact(file, acknowledgedCount)
  },
)

test('a snapshot never shows half of a long script', OPTIONS, async (t) => {
  const [file, { acknowledgedCount }] = [scratchFile(t), bank]
  const script = "redis.call('DECR', KEYS[1]) for i = 1, 2e8 do end return redis.call('INCR', KEYS[2])"
  const running = (await clientOf(t, primary!)).call('EVAL', script, 2, 'account:1', 'account:2')
  await promisify(execFile)('redis-cli', ['-p', String(replica!.port), '--rdb', file])
  assert.equal(typeof (await running), 'number')
  await bank.assertExact(file, acknowledgedCount)
})

test('an export needs a user who may run SYNC', async (t) => {
  const [file, admin] = [scratchFile(t), await clientOf(t, replica!)]
  const exportAsBackup = (): Launched =>
    new Launched(['export', '--port', String(replica!.port), '--as', 'backup', file], {
      REDISCLI_AUTH: 'secret',
    })
  await admin.call(...'ACL SETUSER backup on >secret ~* +@read +replconf'.split(' '))
  assert.match(await outputOf(exportAsBackup(), 1), /refuses SYNC: NOPERM/)
  assertNoFile(file)
  await admin.call(...'ACL SETUSER backup reset on >secret +replconf +sync'.split(' '))
  await outputOf(exportAsBackup())
})

/** A proxy for the replica that drops `cutCount` connections in the middle of the file. */
async function cuttingProxy(cleanup: Cleanup, cutCount: number): Promise<AddressInfo> {
  const proxy = createServer((client) => {
    const node = connect(replica!.port, '127.0.0.1')
    const isCut = cutCount-- > 0
    for (const socket of [client, node]) socket.on('error', () => {})
    client.pipe(node).pipe(client)
    node.on('data', () => {
      if (isCut && node.bytesRead > 100_000) for (const socket of [client, node]) socket.destroy()
    })
  })
  cleanup.after(() => proxy.close())
  await once(proxy.listen(0, '127.0.0.1'), 'listening')
  return proxy.address() as AddressInfo
}

test('an export that is cut off is retried with a new snapshot', OPTIONS, async (t) => {
  const [file, { acknowledgedCount }] = [scratchFile(t), bank]
  assert.match(
    await outputOf(launch('export', await cuttingProxy(t, 1), file)),
    /Retrying with a new snapshot/,
  )
  await bank.assertExact(file, acknowledgedCount)
})

test('an export that fails exits with 1, leaves no file, and keeps the earlier backup', async (t) => {
  const file = scratchFile(t)
  writeFileSync(file, 'the earlier backup')
  const output = await outputOf(launch('export', await cuttingProxy(t, Number.POSITIVE_INFINITY), file), 1)
  assert.match(output, /hypercache: the connection .* ended before the snapshot was complete/)
  assert.deepEqual(readdirSync(dirname(file)), ['dump.rdb'])
  assert.equal(readFileSync(file, 'utf8'), 'the earlier backup')
})
