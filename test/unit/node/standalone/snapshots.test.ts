/* Point-in-time snapshots of one node, while commands keep changing it. */
import assert from 'node:assert/strict'
import test from 'node:test'
import { THIS_NODE } from '../../../../src/node/standalone/snapshots.ts'
import { ByteWriter } from '../../../../src/store/byte-writer.ts'
import { SLOT_COUNT } from '../../../../src/store/index/hash-slot.ts'
import { CHUNK_BYTES_MAX } from '../../../../src/store/rdb/keyspace-snapshot.ts'
import { FOOTER_BYTES } from '../../../../src/store/rdb/rdb-bytes.ts'
import { RdbFileWriter } from '../../../../src/store/rdb/rdb-file.ts'
import { writeTypeAndValue } from '../../../../src/store/rdb/write-value.ts'
import { firstSeeds, seeded } from '../../../support/seeded.ts'
import { sized } from '../../../support/thorough.ts'
import { DIRECTIVES, sequenceOf } from '../../../system/fuzz/differential.ts'
import { NodeHarness } from '../../redis/commands/node-harness.ts'
import { loadFile } from '../../store/rdb/loaded-file.ts'

const MEBIBYTE = 2 ** 20

/** Expiry and encoded value, by `database:name`. */
type Contents = Map<string, string>

function contentsOf({ node: { space }, wallMs }: NodeHarness): Contents {
  const { entries } = space
  const contents: Contents = new Map()
  const add = (_hash: number, ref: number): void => {
    const [start, expiryMs, value] = [entries.keyStart(ref), entries.expiryOf(ref), new ByteWriter()]
    if (expiryMs !== 0 && expiryMs <= wallMs) return
    const name = entries.keyBuffer(ref).toString('latin1', start, start + entries.keyLength(ref))
    writeTypeAndValue(space, ref, value)
    const database = space.logicalDatabase(entries.databaseOf(ref))
    contents.set(`${database}:${name}`, `${expiryMs} ${value.copy().toString('latin1')}`)
  }
  for (let slot = 0; slot < SLOT_COUNT; slot++) space.index.each(slot, add)
  return contents
}

/** An open snapshot, and what the node held when it began. */
class Reading {
  readonly #harness: NodeHarness
  readonly #expected: Contents
  readonly #id: number
  readonly #file = new RdbFileWriter(false)
  #offset = 0
  #isComplete = false

  constructor(harness: NodeHarness) {
    this.#harness = harness
    this.#expected = contentsOf(harness)
    const id = harness.node.snapshots.begin(new Uint8Array(SLOT_COUNT).fill(1), true, THIS_NODE)
    if (typeof id === 'string') throw new Error(id)
    this.#id = id
  }

  /** Reads one chunk. False if it was the last one. */
  step(): boolean {
    if (this.#isComplete) return false
    const chunk = this.#harness.node.snapshots.read(this.#id, THIS_NODE, this.#offset)
    if (typeof chunk === 'string') throw new Error(chunk)
    assert.ok(chunk.bytes.length <= CHUNK_BYTES_MAX)
    this.#file.addRecords(chunk.bytes)
    this.#offset += chunk.bytes.length
    this.#isComplete = chunk.isLast
    return !chunk.isLast
  }

  /** Reads the rest, and compares the file with the keys at the start. Returns its libraries. */
  assertExact(): string[] {
    while (this.step());
    const { keys, libraries } = loadFile(this.#file.take(true))
    assert.deepEqual([...keys.keys()].sort(), [...this.#expected.keys()].sort())
    for (const [name, { expiryMs, payload }] of keys) {
      const found = `${expiryMs} ${payload.toString('latin1', 0, payload.length - FOOTER_BYTES)}`
      assert.ok(found === this.#expected.get(name), `${name} has changed`)
    }
    return libraries
  }
}

function harnessWith(keyCount: number, value = 'old', prefix = 'key:'): NodeHarness {
  const harness = new NodeHarness()
  for (let at = 0; at < keyCount; at++) harness.run('SET', `${prefix}${at}`, value)
  return harness
}

seeded(
  'random commands do not affect open snapshots, and snapshots do not affect replies',
  firstSeeds(sized(4, 300)),
  (seed) => {
    const [harness, twin] = [0, 1].map(() => new NodeHarness(Object.fromEntries(DIRECTIVES))) as [
      NodeHarness,
      NodeHarness,
    ]
    // A read stops after this value, which leaves the cursor between the other keys.
    for (const one of [harness, twin]) one.run('SETRANGE', `long:${seed}`, '600000', 'x')
    const oracles = ['redis-7', 'redis-7', 'valkey-9', 'redis-7', 'redis-8', 'redis-7'] as const
    const commands = oracles.flatMap((oracle, at) => sequenceOf(10 * seed + at, oracle))
    const readings: Reading[] = []
    for (const [at, { argv }] of commands.entries()) {
      const args = argv.map((word) => (Buffer.isBuffer(word) ? word.toString('latin1') : String(word)))
      if (/^B[LRZ]/i.test(args[0]!) || args.includes('BLOCK')) continue
      if (at % 15 === 0 && readings.push(new Reading(harness)) === 3) readings.shift()!.assertExact()
      if (at % 30 === 5) readings.at(-1)?.step()
      assert.equal(harness.run(...args), twin.run(...args), args.join(' '))
    }
    for (const reading of readings) reading.assertExact()
    assert.equal(harness.node.space.snapshots, null)
  },
)

test('a snapshot is exact while one slot with many keys is rewritten around its cursor', () => {
  const harness = harnessWith(1000, 'x'.repeat(2000), '{tag}')
  const reading = new Reading(harness)
  for (let round = 0; reading.step(); round++) {
    for (let at = round; at < 1000; at += 7) harness.run('SET', `{tag}${at}`, 'new')
    for (let at = round; at < 1000; at += 11) harness.run('RENAME', `{tag}${at}`, `{tag}moved:${at}`)
    for (let at = round; at < 1000; at += 13) harness.run('SETNX', `{tag}${at}`, 'again')
  }
  reading.assertExact()
})

for (const change of ['FLUSHALL', 'FLUSHDB', 'SWAPDB 0 1', 'FUNCTION FLUSH']) {
  test(`${change} does not change an open snapshot`, () => {
    const harness = harnessWith(500, 'x'.repeat(2000))
    const library = "#!lua name=l\nredis.register_function('f', function() return 7 end)"
    harness.run('FUNCTION', 'LOAD', library)
    harness.run('MOVE', 'key:0', '1')
    const reading = new Reading(harness)
    assert.ok(reading.step())
    assert.equal(harness.run(...change.split(' ')), '+OK\r\n')
    for (let at = 0; at < 500; at += 3) harness.run('SET', `key:${at}`, 'new')
    assert.deepEqual(reading.assertExact(), [library])
  })
}

test('keys and fields that expire or are evicted later are in the snapshot, and keys that had expired are not', () => {
  const harness = harnessWith(2000, 'x'.repeat(1000))
  const { eviction, space } = harness.node
  harness.run('SET', 'ended', 'v', 'PX', '10')
  harness.run('SET', 'ending', 'v', 'PX', '1000')
  harness.run('HSET', 'hash', 'ending', '1', 'lasting', '2')
  harness.run('HPEXPIRE', 'hash', '1000', 'FIELDS', '1', 'ending')
  harness.wallMs += 20
  const reading = new Reading(harness)
  harness.wallMs += 2000
  harness.node.onCycle()
  assert.deepEqual([space.stats.expired, space.stats.expiredFields], [2, 1])
  harness.run(
    'CONFIG',
    'SET',
    'maxmemory-policy',
    'allkeys-random',
    'maxmemory',
    String(space.usedBytes() - MEBIBYTE),
  )
  eviction.reclaimMemory(2000)
  assert.ok(space.stats.evicted > 500)
  reading.assertExact()
})

test('PFCOUNT, a read that updates its key, does not change an open snapshot', () => {
  const harness = new NodeHarness()
  harness.run('PFADD', 'visitors', 'a', 'b')
  const reading = new Reading(harness)
  assert.equal(harness.run('PFCOUNT', 'visitors'), ':2\r\n')
  reading.assertExact()
})

test('reads copy nothing, and a key that is rewritten is copied once', () => {
  const harness = harnessWith(1, 'x'.repeat(1000))
  const reading = new Reading(harness)
  for (const command of ['GET', 'STRLEN', 'DUMP']) harness.run(command, 'key:0')
  assert.equal(harness.node.snapshots.heldBytes, 0)
  for (let round = 0; round < 100; round++) {
    harness.run('APPEND', 'key:0', 'y')
    harness.run('SET', `new:${round}`, 'v')
  }
  assert.ok(harness.node.snapshots.heldBytes < 1100)
  reading.assertExact()
})

test('a snapshot fails and frees its memory when preserved old values exceed the limit, and writes continue', () => {
  const harness = harnessWith(1500, 'x'.repeat(1000))
  const { snapshots } = harness.node
  snapshots.limits.bytesMax = MEBIBYTE
  const reading = new Reading(harness)
  for (let at = 0; at < 1500; at++) {
    assert.equal(harness.run('SET', `key:${at}`, 'new'), '+OK\r\n')
    assert.ok(snapshots.heldBytes <= MEBIBYTE + 1100)
  }
  assert.equal(snapshots.heldBytes, 0)
  assert.throws(() => reading.step(), /exceeded the limit snapshot-bytes/)
  assert.deepEqual([snapshots.count, snapshots.counters.overflowed], [0, 1])
})

test('a reader that keeps up stays below the limit, even with one value above it', () => {
  const harness = harnessWith(1000, 'x'.repeat(10_000))
  harness.run('SETRANGE', 'long', String(5 * MEBIBYTE), 'x')
  harness.node.snapshots.limits.bytesMax = 2 * MEBIBYTE
  const reading = new Reading(harness)
  harness.run('APPEND', 'long', 'y')
  for (let at = 0; at < 1000; at++) {
    harness.run('SET', `key:${at}`, 'new')
    if (at % 50 === 0) reading.step()
  }
  reading.assertExact()
})

test('a fifth snapshot is refused, and snapshots that nobody reads are dropped', () => {
  const harness = harnessWith(1)
  const { snapshots, space } = harness.node
  const readings = [1, 2, 3, 4].map(() => new Reading(harness))
  assert.throws(() => new Reading(harness), /too many snapshots/)
  harness.monotonicUs += 1000 * (snapshots.limits.idleMs + 1)
  harness.node.onCycle()
  assert.deepEqual([space.snapshots, space.watcherCount], [null, 0])
  assert.throws(() => readings[0]!.step(), /no longer has the snapshot/)
})

test('a write that bypasses the hooks fails the snapshot', () => {
  const harness = harnessWith(1)
  const { snapshots, space } = harness.node
  const reading = new Reading(harness)
  space.snapshots = null
  harness.run('SET', 'key:0', 'new')
  space.snapshots = snapshots
  assert.throws(() => reading.step(), /without being saved/)
})
