/* Point-in-time snapshots of one node, while commands keep changing it. */
import assert from 'node:assert/strict'
import test from 'node:test'
import { THIS_NODE } from '../../src/node/snapshots.ts'
import { CHUNK_BYTES_MAX } from '../../src/rdb/keyspace-snapshot.ts'
import { FOOTER_BYTES } from '../../src/rdb/rdb-bytes.ts'
import { RdbFileWriter } from '../../src/rdb/rdb-file.ts'
import { writeTypeAndValue } from '../../src/rdb/write-value.ts'
import { ByteWriter } from '../../src/store/byte-writer.ts'
import { SLOT_COUNT } from '../../src/store/index/hash-slot.ts'
import { NodeStage } from '../commands/node-stage.ts'
import { DIRECTIVES, sequenceOf } from '../fuzz/differential.ts'
import { loadFile } from '../rdb/loaded-file.ts'
import { firstSeeds, seeded } from '../support/seeded.ts'
import { sized } from '../support/thorough.ts'

const MEBIBYTE = 2 ** 20

/** Expiry and encoded value, by `database:name`. */
type Contents = Map<string, string>

function contentsOf({ node: { space }, wallMs }: NodeStage): Contents {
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
  readonly #stage: NodeStage
  readonly #expected: Contents
  readonly #id: number
  readonly #file = new RdbFileWriter(false)
  #offset = 0
  #isComplete = false

  constructor(stage: NodeStage) {
    this.#stage = stage
    this.#expected = contentsOf(stage)
    const id = stage.node.snapshots.begin(new Uint8Array(SLOT_COUNT).fill(1), true, THIS_NODE)
    if (typeof id === 'string') throw new Error(id)
    this.#id = id
  }

  /** Reads one chunk. False if it was the last one. */
  step(): boolean {
    if (this.#isComplete) return false
    const chunk = this.#stage.node.snapshots.read(this.#id, THIS_NODE, this.#offset)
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

function stageWith(keyCount: number, value = 'old', prefix = 'key:'): NodeStage {
  const stage = new NodeStage()
  for (let at = 0; at < keyCount; at++) stage.say('SET', `${prefix}${at}`, value)
  return stage
}

seeded(
  'random commands do not affect open snapshots, and snapshots do not affect replies',
  firstSeeds(sized(4, 300)),
  (seed) => {
    const [stage, twin] = [0, 1].map(() => new NodeStage(Object.fromEntries(DIRECTIVES))) as [
      NodeStage,
      NodeStage,
    ]
    // A read stops after this value, which leaves the cursor between the other keys.
    for (const one of [stage, twin]) one.say('SETRANGE', `long:${seed}`, '600000', 'x')
    const oracles = ['redis-7', 'redis-7', 'valkey-9', 'redis-7', 'redis-8', 'redis-7'] as const
    const commands = oracles.flatMap((oracle, at) => sequenceOf(10 * seed + at, oracle))
    const readings: Reading[] = []
    for (const [at, { argv }] of commands.entries()) {
      const words = argv.map((word) => (Buffer.isBuffer(word) ? word.toString('latin1') : String(word)))
      if (/^B[LRZ]/i.test(words[0]!) || words.includes('BLOCK')) continue
      if (at % 15 === 0 && readings.push(new Reading(stage)) === 3) readings.shift()!.assertExact()
      if (at % 30 === 5) readings.at(-1)?.step()
      assert.equal(stage.say(...words), twin.say(...words), words.join(' '))
    }
    for (const reading of readings) reading.assertExact()
    assert.equal(stage.node.space.snapshots, null)
  },
)

test('a snapshot is exact while one slot with many keys is rewritten around its cursor', () => {
  const stage = stageWith(1000, 'x'.repeat(2000), '{tag}')
  const reading = new Reading(stage)
  for (let round = 0; reading.step(); round++) {
    for (let at = round; at < 1000; at += 7) stage.say('SET', `{tag}${at}`, 'new')
    for (let at = round; at < 1000; at += 11) stage.say('RENAME', `{tag}${at}`, `{tag}moved:${at}`)
    for (let at = round; at < 1000; at += 13) stage.say('SETNX', `{tag}${at}`, 'again')
  }
  reading.assertExact()
})

for (const change of ['FLUSHALL', 'FLUSHDB', 'SWAPDB 0 1', 'FUNCTION FLUSH']) {
  test(`${change} does not change an open snapshot`, () => {
    const stage = stageWith(500, 'x'.repeat(2000))
    const library = "#!lua name=l\nredis.register_function('f', function() return 7 end)"
    stage.say('FUNCTION', 'LOAD', library)
    stage.say('MOVE', 'key:0', '1')
    const reading = new Reading(stage)
    assert.ok(reading.step())
    assert.equal(stage.say(...change.split(' ')), '+OK\r\n')
    for (let at = 0; at < 500; at += 3) stage.say('SET', `key:${at}`, 'new')
    assert.deepEqual(reading.assertExact(), [library])
  })
}

test('keys and fields that expire or are evicted later are in the snapshot, and keys that had expired are not', () => {
  const stage = stageWith(2000, 'x'.repeat(1000))
  const { eviction, space } = stage.node
  stage.say('SET', 'ended', 'v', 'PX', '10')
  stage.say('SET', 'ending', 'v', 'PX', '1000')
  stage.say('HSET', 'hash', 'ending', '1', 'lasting', '2')
  stage.say('HPEXPIRE', 'hash', '1000', 'FIELDS', '1', 'ending')
  stage.wallMs += 20
  const reading = new Reading(stage)
  stage.wallMs += 2000
  stage.node.onCycle()
  assert.deepEqual([space.stats.expired, space.stats.expiredFields], [2, 1])
  stage.say(
    'CONFIG',
    'SET',
    'maxmemory-policy',
    'allkeys-random',
    'maxmemory',
    String(space.usedBytes() - MEBIBYTE),
  )
  eviction.makeRoom(2000)
  assert.ok(space.stats.evicted > 500)
  reading.assertExact()
})

test('PFCOUNT, a read that updates its key, does not change an open snapshot', () => {
  const stage = new NodeStage()
  stage.say('PFADD', 'visitors', 'a', 'b')
  const reading = new Reading(stage)
  assert.equal(stage.say('PFCOUNT', 'visitors'), ':2\r\n')
  reading.assertExact()
})

test('reads copy nothing, and a key that is rewritten is copied once', () => {
  const stage = stageWith(1, 'x'.repeat(1000))
  const reading = new Reading(stage)
  for (const command of ['GET', 'STRLEN', 'DUMP']) stage.say(command, 'key:0')
  assert.equal(stage.node.snapshots.heldBytes, 0)
  for (let round = 0; round < 100; round++) {
    stage.say('APPEND', 'key:0', 'y')
    stage.say('SET', `new:${round}`, 'v')
  }
  assert.ok(stage.node.snapshots.heldBytes < 1100)
  reading.assertExact()
})

test('a snapshot fails and frees its memory when preserved old values exceed the limit, and writes continue', () => {
  const stage = stageWith(1500, 'x'.repeat(1000))
  const { snapshots } = stage.node
  snapshots.limits.bytesMax = MEBIBYTE
  const reading = new Reading(stage)
  for (let at = 0; at < 1500; at++) {
    assert.equal(stage.say('SET', `key:${at}`, 'new'), '+OK\r\n')
    assert.ok(snapshots.heldBytes <= MEBIBYTE + 1100)
  }
  assert.equal(snapshots.heldBytes, 0)
  assert.throws(() => reading.step(), /exceeded the limit snapshot-bytes/)
  assert.deepEqual([snapshots.count, snapshots.counters.overflowed], [0, 1])
})

test('a reader that keeps up stays below the limit, even with one value above it', () => {
  const stage = stageWith(1000, 'x'.repeat(10_000))
  stage.say('SETRANGE', 'long', String(5 * MEBIBYTE), 'x')
  stage.node.snapshots.limits.bytesMax = 2 * MEBIBYTE
  const reading = new Reading(stage)
  stage.say('APPEND', 'long', 'y')
  for (let at = 0; at < 1000; at++) {
    stage.say('SET', `key:${at}`, 'new')
    if (at % 50 === 0) reading.step()
  }
  reading.assertExact()
})

test('a fifth snapshot is refused, and snapshots that nobody reads are dropped', () => {
  const stage = stageWith(1)
  const { snapshots, space } = stage.node
  const readings = [1, 2, 3, 4].map(() => new Reading(stage))
  assert.throws(() => new Reading(stage), /too many snapshots/)
  stage.monotonicUs += 1000 * (snapshots.limits.idleMs + 1)
  stage.node.onCycle()
  assert.deepEqual([space.snapshots, space.attention], [null, 0])
  assert.throws(() => readings[0]!.step(), /no longer has the snapshot/)
})

test('a write that bypasses the hooks fails the snapshot', () => {
  const stage = stageWith(1)
  const { snapshots, space } = stage.node
  const reading = new Reading(stage)
  space.snapshots = null
  stage.say('SET', 'key:0', 'new')
  space.snapshots = snapshots
  assert.throws(() => reading.step(), /without being saved/)
})
