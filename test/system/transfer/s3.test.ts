/* Backup and restore through presigned URLs of a real S3 server. */
// runner: mostly-waits

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { readdirSync, writeFileSync } from 'node:fs'
import { type AddressInfo, connect, createServer } from 'node:net'
import { dirname } from 'node:path'
import test from 'node:test'
import { MeshProcesses } from '../../support/mesh-processes.ts'
import { hasServer } from '../../support/real-redis.ts'
import { Launched } from '../process/launched.ts'
import { HAS_S3, presign, startS3 } from './s3-server.ts'
import {
  addMixedKeys,
  assertSameKeys,
  type Cleanup,
  clientOf,
  exportTo,
  outputOf,
  scratchFile,
  startReal,
} from './servers.ts'

const KEY_COUNT = 5000

/** Returns the URL of the bucket behind a proxy that drops each connection in the middle of an object. */
async function behindCuttingProxy(cleanup: Cleanup, bucket: string): Promise<string> {
  const url = new URL(bucket)
  const proxy = createServer((client) => {
    const server = connect(Number(url.port), url.hostname)
    const cut = (): void => {
      if (client.bytesRead + server.bytesRead > 100_000) for (const end of [client, server]) end.destroy()
    }
    for (const socket of [client, server]) socket.on('error', () => {}).on('data', cut)
    client.pipe(server).pipe(client)
  })
  cleanup.after(() => proxy.close())
  await once(proxy.listen(0, '127.0.0.1'), 'listening')
  return `http://127.0.0.1:${(proxy.address() as AddressInfo).port}${url.pathname}`
}

test('backups in S3', { skip: !HAS_S3 || !hasServer('redis-7') }, async (t) => {
  const { caFile, httpBucket, httpsBucket } = await startS3(t)
  const mesh = await MeshProcesses.start(3)
  t.after(() => mesh.kill())
  const [, replica] = await mesh.primaryAndReplicas()
  const client = await clientOf(t, replica)
  await addMixedKeys(client, KEY_COUNT)
  const temporary = dirname(scratchFile(t))
  const run = async (name: string, url: string, exitCode: number, trusted = caFile): Promise<string> => {
    const address = name === 'check' ? [] : ['--port', String(replica.port)]
    const environment = { NODE_EXTRA_CA_CERTS: trusted, TMPDIR: temporary }
    const output = await outputOf(new Launched([name, url, ...address], environment), exitCode)
    assert.doesNotMatch(output, /X-Amz|[\da-f]{64}/)
    assert.deepEqual(readdirSync(temporary), [])
    return output
  }
  const stored = async (): Promise<Buffer> =>
    Buffer.from(await (await fetch(presign('GET', `${httpBucket}/dump.rdb`))).bytes())

  await t.test('a mesh is backed up and restored over HTTPS, and Redis loads the object', async (t) => {
    const object = `${httpsBucket}/dump.rdb`
    assert.match(
      await run('export', presign('PUT', object), 0),
      /Uploaded \d+ bytes in .*\nhttps:.*\/backups\/dump\.rdb is a point-in-time snapshot/,
    )
    const file = scratchFile(t)
    writeFileSync(file, await stored())
    const original = await startReal(t, 'redis-7', [], file)
    assert.equal(await original.client.call('DBSIZE'), KEY_COUNT)
    await client.call('FLUSHALL')
    assert.match(await run('import', presign('GET', object), 0), /Downloaded \d+ bytes in /)
    await assertSameKeys(original, await exportTo(t, replica, 'redis-7'))
  })

  await t.test('a refused or interrupted upload fails, and keeps the earlier backup', async (t) => {
    const [object, earlier] = [`${httpBucket}/dump.rdb`, await stored()]
    await client.call('SET', 'newer', 1)
    const cases = [
      [object, /refuses PUT with status 403 \(AccessDenied/],
      [presign('GET', object), /status 403 \(SignatureDoesNotMatch: .*signed for PUT/],
      [presign('PUT', object, Date.now() - 3_600_000), /status 403 \(.*expired/],
      [
        presign('PUT', `${await behindCuttingProxy(t, httpBucket)}/dump.rdb`),
        /hypercache: the connection .* ended/,
      ],
    ] as const
    for (const [url, error] of cases) {
      const output = await run('export', url, 1)
      assert.match(output, error)
      assert.doesNotMatch(output, /snapshot of the mesh/)
      assert.ok(earlier.equals(await stored()))
    }
  })

  await t.test('a missing, truncated or interrupted download fails, and imports nothing', async (t) => {
    await client.call('FLUSHALL')
    const body = (await stored()).subarray(0, -1)
    assert.ok((await fetch(presign('PUT', `${httpBucket}/short.rdb`), { method: 'PUT', body })).ok)
    const cases = [
      [`${httpBucket}/missing.rdb`, /refuses GET with status 404 \(NoSuchKey/],
      [`${httpBucket}/short.rdb`, /unexpected end of data/],
      [`${await behindCuttingProxy(t, httpBucket)}/dump.rdb`, /hypercache: the connection .* ended/],
    ] as const
    for (const [object, error] of cases) {
      assert.match(await run('import', presign('GET', object), 1), error)
      assert.equal(await client.call('DBSIZE'), 0)
    }
  })

  await t.test('check verifies an object, but only of a trusted server', async () => {
    const url = presign('GET', `${httpsBucket}/dump.rdb`)
    assert.match(await run('check', url, 0), /dump\.rdb is intact, and has 5000 keys/)
    assert.match(await run('check', url, 1, ''), /cannot reach .*NODE_EXTRA_CA_CERTS/)
  })
})
