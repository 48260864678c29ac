/* `hypercache import FILE` and `hypercache export FILE`, with the files of real servers. */
import assert from 'node:assert/strict'
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test, { after, beforeEach } from 'node:test'
import { fileURLToPath } from 'node:url'
import { FOOTER_BYTES } from '../../../src/store/rdb/rdb-bytes.ts'
import { RdbFileWriter } from '../../../src/store/rdb/rdb-file.ts'
import { MeshProcesses, SHARDED_FLAGS } from '../../support/mesh-processes.ts'
import { hasServer } from '../../support/real-redis.ts'
import {
  addMixedKeys,
  assertSameKeys,
  clientOf,
  edgeCaseKeys,
  exportTo,
  FAR_FUTURE_MS,
  KINDS,
  launch,
  outputOf,
  scratchFile,
  sendAll,
  startReal,
  textOf,
} from './servers.ts'

const mesh = await MeshProcesses.start(3, SHARDED_FLAGS)
const node = mesh.at(1)
const ours = await clientOf({ after }, node)
const OPTIONS = { skip: !hasServer('redis-7') }
const OLD_FILE = fileURLToPath(new URL('../../unit/store/rdb/files/redis-6.rdb', import.meta.url))
after(() => mesh.kill())
beforeEach(() => ours.call('FLUSHALL'))

for (const kind of KINDS) {
  test(`a ${kind} file round-trips through a sharded mesh`, { skip: !hasServer(kind) }, async (t) => {
    const source = await startReal(t, kind)
    await addMixedKeys(source.client, 3000)
    const library = "#!lua name=l\nredis.register_function('f', function() return 7 end)"
    await sendAll(source.client, [
      ...edgeCaseKeys(kind !== 'redis-7'),
      ['FUNCTION', 'LOAD', library],
      ['SAVE'],
    ])
    assert.match(
      await outputOf(launch('import', node, source.file)),
      /Copied 30\d\d keys in .* keys per second.\nCompared/,
    )
    const back = await exportTo(t, node, kind)
    await assertSameKeys(source, back)
    const lines = [
      'PEXPIRETIME i32',
      'FCALL f 0',
      'XINFO GROUPS events',
      ...(kind === 'redis-7' ? [] : ['HPEXPIRETIME few FIELDS 3 a b c']),
    ]
    for (const line of lines) assert.equal(await textOf(back.client, line), await textOf(source.client, line))
  })
}

test('a file with the ziplists of Redis 5 and 6 is read as Redis 7 reads it', OPTIONS, async (t) => {
  const file = scratchFile(t)
  writeFileSync(file, readFileSync(OLD_FILE))
  await outputOf(launch('import', node, file))
  await assertSameKeys(await startReal(t, 'redis-7', [], file), await exportTo(t, node, 'redis-7'))
})

test('large collections are transferred in chunks, with their expiries', {
  skip: !hasServer('redis-8'),
}, async (t) => {
  const source = await startReal(t, 'redis-8', ['--rdbcompression', 'no'])
  const args = Array.from({ length: 20_000 }, (_, i) => String(i).padEnd(220, '.'))
  await sendAll(source.client, [
    ...['RPUSH', 'SADD'].map((name) => [name, name, ...args]),
    ['ZADD', 'z', '-inf', 'first', ...args.flatMap((word, at) => [at / 7, word])],
    ['HSET', 'h', ...args.flatMap((word, at) => [at, word])],
    ['HPEXPIREAT', 'h', FAR_FUTURE_MS, 'FIELDS', 1, 19_999],
    ['PEXPIREAT', 'h', FAR_FUTURE_MS],
    ['SAVE'],
  ])
  await ours.call('CONFIG', 'RESETSTAT')
  await outputOf(launch('import', node, source.file))
  assert.doesNotMatch(await textOf(ours, 'INFO commandstats'), /cmdstat_restore/)
  await assertSameKeys(source, await exportTo(t, node, 'redis-8'))
})

test('the export reports which server can load it, and the mesh can reimport it', async (t) => {
  const file = scratchFile(t)
  await sendAll(ours, [
    ['JSON.SET', 'j', '$', '{"a":[1,2.5]}'],
    ['HSETEX', 'h', 'PXAT', FAR_FUTURE_MS, 'FIELDS', 1, 'f', 'v'],
  ])
  assert.match(
    await outputOf(launch('export', node, file)),
    /1 JSON document: .*\n.*1 hash with fields that expire: Redis 7.4.*--valkey/,
  )
  assert.match(await outputOf(launch('import', node, file), 1), /the mesh has 2 keys: empty it/)
  await sendAll(ours, [
    ['DEL', 'j'],
    ['SET', 'h', 'other'],
    ['SET', 'more', 1],
  ])
  await outputOf(launch('import', node, file, '--force'))
  assert.deepEqual(
    [await textOf(ours, 'JSON.GET j'), await textOf(ours, 'HPEXPIRETIME h FIELDS 1 f')],
    ['{"a":[1,2.5]}', `${FAR_FUTURE_MS}`],
  )
  assert.match(await outputOf(launch('export', { port: 1 }, file), 1), /cannot reach 127.0.0.1:1 /)
  assert.deepEqual(readdirSync(join(file, '..')), ['dump.rdb'])
})

test('a wrong path or address is reported as such, without the advice to empty the mesh', async (t) => {
  const missing = scratchFile(t)
  await ours.call('SET', 'kept', 1)
  assert.match(await outputOf(launch('import', node, missing), 1), /^hypercache: cannot read .*ENOENT/)
  assert.match(await outputOf(launch('import', node, 'redis://127.0.0.1:1'), 1), /cannot reach .*needs TLS$/m)
  assert.match(
    await outputOf(launch('export', node, join(missing, 'backup.rdb')), 1),
    /cannot create a file in .*dump\.rdb \(ENOENT\)/,
  )
})

test('a damaged file is refused before the mesh is touched', async (t) => {
  const [file, bytes] = [scratchFile(t), readFileSync(OLD_FILE)]
  const flipped = Buffer.from(bytes)
  flipped[bytes.indexOf('a binary name')]! ^= 1
  const cases = [
    [bytes.subarray(0, -20), /unexpected end of data/],
    [flipped, /checksum is wrong/],
    ['*1\r\n$4\r\nPING\r\n', /not an RDB file/],
  ] as const
  for (const [content, pattern] of cases) {
    writeFileSync(file, content)
    assert.match(await outputOf(launch('import', node, file), 1), pattern)
    assert.equal(await ours.call('DBSIZE'), 0)
  }
  assert.match(await outputOf(launch('import', node, `${file}.none`), 1), /cannot read .*ENOENT/)
  assert.match(
    await outputOf(launch('import', node, 'redis://user:secret@host/3'), 2),
    /^(?!.*secret).*specify the source as/,
  )
})

test('keys that the mesh cannot hold stop the import, unless --skip is given', {
  skip: !hasServer('redis-8'),
}, async (t) => {
  const { client, file } = await startReal(t, 'redis-8', ['--databases', '20'])
  await sendAll(
    client,
    ['SET k v', 'VADD vectors VALUES 2 1 2 e', 'SELECT 17', 'MSET a 1 b 2', 'SAVE'].map((line) =>
      line.split(' '),
    ),
  )
  const kinds = /1 key of the module type vectorset, such as "vectors"; 2 keys in a database above 15/
  assert.match(await outputOf(launch('import', node, file), 1), kinds)
  assert.equal(await ours.call('DBSIZE'), 0)
  assert.match(await outputOf(launch('import', node, file, '--skip')), kinds)
  assert.equal(await textOf(ours, 'KEYS *'), 'k')
})

test('a value that only RESTORE refuses is reported, and the keys around it are stored', async (t) => {
  const [file, writer] = [scratchFile(t), new RdbFileWriter(false)]
  // The sorted set has its member twice.
  const values = { before: '\x00\x03$\r\n', twice: '\x03\x02\x01a\x011\x01a\x012', after: '\x01\x01\x01a' }
  for (const [name, value] of Object.entries(values)) {
    const payload = Buffer.concat([Buffer.from(value), Buffer.alloc(FOOTER_BYTES)])
    writer.add({ database: 0, name: Buffer.from(name), expiryMs: 0, payload })
  }
  writeFileSync(file, writer.take(true))
  assert.match(
    await outputOf(launch('import', node, file, '--skip')),
    /1 key whose value is corrupt.* such as "twice"/,
  )
  assert.deepEqual([await ours.call('EXISTS', 'before', 'after'), await ours.call('DBSIZE')], [2, 2])
})

test('a full mesh stops the import, and evicts nothing', OPTIONS, async (t) => {
  const source = await startReal(t, 'redis-7')
  await sendAll(source.client, [['DEBUG', 'POPULATE', 4000, 'key', 10_000], ['SAVE']])
  await ours.call('CONFIG', 'SET', 'maxmemory', '16mb', 'maxmemory-policy', 'allkeys-lru')
  t.after(() => ours.call('CONFIG', 'SET', 'maxmemory', 0))
  assert.match(
    await outputOf(launch('import', node, source.file), 1),
    /the mesh is full: .* may hold a part of the data/,
  )
})
