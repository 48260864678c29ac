/*
 * Fuzzes DUMP payloads and RDB files. Each corrupted input must be rejected with an error or yield a readable value.
 * The files contain the `edgeCaseKeys` set (test/system/transfer/servers.ts) as saved by real servers. SEED=... reproduces a run,
 * and --thorough runs 100,000 of each.
 */
import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import test from 'node:test'
import { ByteWriter } from '../../../../src/store/byte-writer.ts'
import {
  FOOTER_BYTES,
  RdbError,
  RdbReader,
  writeFooter,
  writeLength,
  writeString,
} from '../../../../src/store/rdb/rdb-bytes.ts'
import { type DumpedKey, RdbFileReader, RdbFileWriter } from '../../../../src/store/rdb/rdb-file.ts'
import { RDB } from '../../../../src/store/rdb/rdb-types.ts'
import { digestOf } from '../../../../src/store/rdb/value-digest.ts'
import { Prng, seedOfRun } from '../../../support/prng.ts'
import { sized } from '../../../support/thorough.ts'
import { NodeHarness } from '../../redis/commands/node-harness.ts'

const DIRECTORY = new URL('files/', import.meta.url)
const BYTES_MAX = 2 ** 24
const EDGES = [0, 1, 0x3f, 0x40, 0x7f, 0x80, 0x81, 0xc0, 0xc3, 0xf0, 0xf4, 0xfe, 0xff]
const files = readdirSync(DIRECTORY).map((name) => readFileSync(new URL(name, DIRECTORY)))
const keys = files.flatMap((file) => keysIn(file) as DumpedKey[])
const short = keys.filter(({ payload }) => payload.length < 1000 && payload[0] !== RDB.string)

function keysIn(file: Buffer, checksValues = true): DumpedKey[] | RdbError {
  const [reader, input, found] = [
    new RdbFileReader(checksValues),
    new RdbReader(file, 0, file.length, BYTES_MAX),
    [] as DumpedKey[],
  ]
  for (let record = reader.next(input); ; record = reader.next(input)) {
    if (record instanceof RdbError) return record
    // As in an import (`checkFile`). A corrupt byte that precedes zeros reads as the end of a file without a checksum.
    if (record.kind === 'end')
      return input.position === file.length ? found : new RdbError('corrupt', 'bytes follow the end')
    if (record.kind !== 'key') continue
    const { database, expiryMs, name, payload } = record
    found.push({ database, expiryMs, name, payload })
  }
}

function mutated(bytes: Buffer, random: Prng): Buffer {
  let result = Buffer.from(bytes)
  for (let left = random.between(1, 3); left > 0; left--) {
    const [at, how] = [random.below(result.length), random.below(8)]
    const [before, after] = [result.subarray(0, at), result.subarray(at)]
    if (how === 0) result = Buffer.concat([before, after.subarray(random.between(1, 9))])
    else if (how === 1) result = Buffer.concat([before, random.bytes(random.between(1, 9)), after])
    else if (how === 2) result.fill(0xff, at, Math.min(result.length, at + random.between(1, 9)))
    else
      result[at] =
        how < 5 ? random.pick(EDGES) : how === 5 ? random.below(30) : result[at]! ^ (1 << random.below(8))
  }
  return result
}

function payloadOf(body: Buffer | string, version = 9): Buffer {
  const out = new ByteWriter()
  const bytes = typeof body === 'string' ? Buffer.from(body, 'latin1') : body
  out.raw(bytes, 0, bytes.length)
  writeFooter(out, version)
  return out.copy()
}

function restore(harness: NodeHarness, payload: Buffer): string {
  return harness.run('RESTORE', 'k', '0', payload.toString('latin1'), 'REPLACE')
}

function dump(harness: NodeHarness): Buffer {
  const reply = harness.run('DUMP', 'k')
  return Buffer.from(reply.slice(reply.indexOf('\n') + 1, -2), 'latin1')
}

test('values from a real server keep their digest through the store, and different values have different digests', () => {
  const harness = new NodeHarness()
  const names = new Map<string, string>()
  for (const { name, payload } of keys) {
    assert.equal(restore(harness, payload), '+OK\r\n')
    const digest = digestOf(payload, 0)!
    assert.equal(digestOf(dump(harness), 0), digest, String(name))
    assert.equal(names.get(digest) ?? String(name), String(name))
    names.set(digest, String(name))
  }
  assert.ok(new Set(keys.map(({ payload }) => payload[0])).size >= 17)
})

test('a reader that does not check the values finds the same keys', () => {
  assert.deepEqual(
    files.flatMap((file) => keysIn(file, false) as DumpedKey[]),
    keys,
  )
})

test('reads pre-Redis 3.2 types', () => {
  const harness = new NodeHarness()
  restore(harness, payloadOf('\x09\x09\x01\x01f\x01\x02v..\xff'))
  assert.equal(harness.run('HGET', 'k', 'f'), '$1\r\nv\r\n')
  restore(harness, payloadOf('\x03\x02\x01a\x031.5\x01b\xff'))
  assert.equal(harness.run('ZMSCORE', 'k', 'a', 'b'), '*2\r\n$3\r\n1.5\r\n$4\r\n-inf\r\n')
})

const COLLECTIONS = [
  { type: RDB.list, add: 'RPUSH', read: 'LRANGE k 0 -1' },
  { type: RDB.set, add: 'SADD', read: 'SORT k ALPHA' },
  { type: RDB.hash, add: 'HSET', read: 'HGETALL k' },
  { type: RDB.sortedSetOfTexts, add: 'ZADD', read: 'ZRANGE k 0 -1 WITHSCORES' },
]

/**
 * Yields collections of name and number pairs on both sides of each compact encoding limit and of the draft buffer
 * limit.
 */
function* collections(): Iterable<[name: string, number: string][]> {
  for (const count of [1, 3, 14, 16, 55, 57, 62, 64, 128, 129, 512, 513])
    for (const length of [0, 3, 64, 65, 1100]) {
      const names = Array.from({ length: count }, (_, i) => `${i}`.padStart(length, '0'))
      yield names.map((name, i) => [name, `${i}`])
      yield names.map((name, i) => [name, `${count - i}`])
      yield names.toReversed().map((name) => [name, '1'])
      yield [...names, names[0]!].map((name, i) => [name, `${i}`])
    }
}

for (const { add, read, type } of COLLECTIONS)
  test(`a restored collection matches one built with ${add}`, () => {
    const harness = new NodeHarness()
    const state = (): string[] => {
      const lines = harness.run(...read.split(' ')).split('\n')
      return [harness.run('OBJECT', 'ENCODING', 'k'), ...(add === 'HSET' ? lines.sort() : lines)]
    }
    for (const pairs of collections()) {
      const elements = pairs.map((pair) => (add === 'HSET' || add === 'ZADD' ? pair : [pair[0]]))
      harness.run('DEL', 'k')
      harness.run(add, 'k', ...elements.flatMap((args) => (add === 'ZADD' ? args.toReversed() : args)))
      const built = state()
      const body = new ByteWriter()
      body.u8(type)
      writeLength(body, elements.length)
      for (const word of elements.flat()) writeString(body, Buffer.from(word))
      const isRefused = add === 'ZADD' && new Map(pairs).size < pairs.length
      assert.equal(
        restore(harness, payloadOf(body.copy())),
        isRefused ? '-ERR Bad data format\r\n' : '+OK\r\n',
      )
      assert.deepEqual(state(), built)
    }
  })

test('a corrupted payload with a valid checksum is either rejected without changes or stored completely', () => {
  const [seed, harness] = [seedOfRun(), new NodeHarness({ maxmemory: String(BYTES_MAX) })]
  const random = new Prng(seed)
  const count = sized(10_000, 100_000)
  let storedCount = 0
  for (let i = 0; i < count; i++) {
    const { payload } = random.pick(random.chance(0.03) ? keys : short)
    const damaged = payloadOf(
      mutated(payload.subarray(0, -FOOTER_BYTES), random),
      payload.readUInt16LE(payload.length - FOOTER_BYTES),
    )
    const place = `SEED=${seed}, payload ${i}`
    harness.run('SET', 'k', 'old')
    const reply = restore(harness, damaged)
    if (reply === '+OK\r\n') {
      storedCount++
      harness.run('XINFO', 'STREAM', 'k', 'FULL')
      const own = dump(harness)
      // A hash whose fields have all expired is gone.
      if (own.length > 0) assert.equal(restore(harness, own), '+OK\r\n', place)
    } else
      assert.deepEqual(
        [reply.slice(0, 4).replace('OOM', 'ERR'), harness.run('GET', 'k')],
        ['-ERR', '$3\r\nold\r\n'],
        place,
      )
  }
  assert.ok(storedCount > count / 20 && storedCount < count / 2, `${storedCount} were stored`)
  harness.run('DEL', 'k')
  while (harness.node.space.entries.large.lazyFree.step());
  assert.equal(harness.node.space.arena.usedBytes, 0, 'a refused value leaves no memory behind')
})

test('a corrupted file is rejected or yields the original keys', () => {
  const seed = seedOfRun()
  const random = new Prng(seed)
  for (let i = sized(3000, 100_000); i > 0; i--) {
    const isValkey = random.chance(0.3)
    const fitting = short.filter(({ payload }) => payload[0]! < 22 || (payload[0] === 22) === isValkey)
    const writer = new RdbFileWriter(isValkey)
    for (let left = 3; left > 0; left--)
      writer.add({ ...random.pick(fitting), expiryMs: random.below(2) * 1e12 })
    const file = writer.take(true)
    const found = keysIn(mutated(file, random), i % 2 === 0)
    if (!(found instanceof RdbError)) assert.deepEqual(found, keysIn(file), `SEED=${seed}`)
  }
})

test('a corrupted version field does not disable checksum verification', () => {
  const file = new RdbFileWriter(false).take(true)
  file.write('REDIS0001')
  assert.match((keysIn(file) as RdbError).message, /has no checksum/)
})

test('a small payload cannot trigger a large allocation', () => {
  const harness = new NodeHarness({ maxmemory: String(BYTES_MAX) })
  const withLengths = (type: number, head: string, lengths: readonly number[], tail: string): Buffer => {
    const out = new ByteWriter()
    for (const length of lengths) writeLength(out, length)
    return payloadOf(`${String.fromCharCode(type)}${head}${out.copy().toString('latin1')}${tail}`)
  }
  for (const type of Object.values(RDB))
    assert.match(restore(harness, withLengths(type, '', [2 ** 40, 2 ** 40], 'x')), /^-/)
  assert.match(restore(harness, withLengths(RDB.string, '\xc3', [2, 2 ** 23], '\0x')), /^-ERR Bad data/)
  const zeros = `\0\0${'\xe0\xff\0'.repeat(70_000)}`
  assert.match(
    restore(harness, withLengths(RDB.string, '\xc3', [zeros.length, 1 + 264 * 70_000], zeros)),
    /^-OOM/,
  )
})

test('a DUMP aborted by the reply limit leaves no state that affects the next RESTORE', () => {
  const harness = new NodeHarness()
  harness.run('CONFIG', 'SET', 'proto-max-reply-len', '1mb')
  harness.run('SETRANGE', 'long', '3000000', 'x')
  assert.match(harness.run('DUMP', 'long'), /^-ERR the reply would be longer/)
  assert.equal(restore(harness, payloadOf('\x00\x05value')), '+OK\r\n')
  assert.equal(harness.run('GET', 'k'), '$5\r\nvalue\r\n')
})
