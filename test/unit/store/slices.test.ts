/*
 * Tests the slicing of large values (src/store/slices): each type, what may happen between two slices, and damaged input.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { expiringFields } from '../../../src/redis/commands/hashes/expired-fields.ts'
import { ByteReader, ByteWriter } from '../../../src/store/byte-writer.ts'
import { EFFECT_HEADER_BYTES } from '../../../src/store/effects/effect-header.ts'
import { writeLiveEntry } from '../../../src/store/effects/full-entries.ts'
import type { Keyspace } from '../../../src/store/keyspace.ts'
import { Defragmentation } from '../../../src/store/memory/defragmentation.ts'
import { SLICE_ELEMENTS_MAX } from '../../../src/store/slices/slice-codec.ts'
import { PARTIAL_TERM, removePartialValues } from '../../../src/store/slices/slice-effect.ts'
import { SliceEncoder } from '../../../src/store/slices/slice-encoder.ts'
import { Prng } from '../../support/prng.ts'
import { dump, EffectPair } from '../redis/commands/effect-pair.ts'

const KEY = Buffer.from('k')
const SLICE_BYTES = 2000
const COUNT = 600

/** Adds element number `i` to a key. */
type Add = (pair: EffectPair, key: string, i: number) => unknown

const textOf = (i: number): string => `${i}`.padEnd(30, '.')

const TYPES: Record<string, Add> = {
  string: (pair, key, i) => pair.run('APPEND', key, textOf(i).repeat(4)),
  JSON(pair, key, i) {
    const document = () => JSON.stringify(Array.from({ length: COUNT }, (_, at) => textOf(at)))
    if (i === 0) pair.run('JSON.SET', key, '$', document())
  },
  list: (pair, key, i) => pair.run('RPUSH', key, textOf(i)),
  set: (pair, key, i) => pair.run('SADD', key, textOf(i)),
  hash: (pair, key, i) => pair.run('HSET', key, `${i}`, textOf(i).repeat(3)),
  'hash with field expiries'(pair, key, i) {
    pair.run('HSET', key, `${i}`, textOf(i))
    if (i % 3 === 0) pair.run('HEXPIRE', key, 1000 + i, 'FIELDS', 1, `${i}`)
  },
  'sorted set': (pair, key, i) => pair.run('ZADD', key, i % 7 === 0 ? '-inf' : i % 50, textOf(i)),
  stream(pair, key, i) {
    if (i === 0) for (const group of 'abc') pair.run('XGROUP', 'CREATE', key, group, '0', 'MKSTREAM')
    pair.run('XADD', key, `${i + 1}-0`, 'field', `${i}`)
    pair.run('XREADGROUP', 'GROUP', 'a', `consumer${i % 2}`, 'STREAMS', key, '>')
    if (i % 5 === 0) pair.run('XDEL', key, `${i}-0`)
    if (i % 9 === 0) pair.run('XGROUP', 'CREATECONSUMER', key, 'b', `idle${i}`)
  },
}

function refOf(space: Keyspace): number {
  return space.findStored(0, KEY, 0, KEY.length)
}

/** The key `k` shares its pages with the key `other`. */
function pairWith(add: Add, count = COUNT): EffectPair {
  const pair = new EffectPair(1)
  for (let i = 0; i < count; i++) for (const key of ['k', 'other']) add(pair, key, i)
  pair.run('DEL', 'other')
  pair.run('EXPIRE', 'k', 5000)
  return pair
}

function encoderOf({ a: { space } }: EffectPair, bytesMax = SLICE_BYTES): SliceEncoder<Buffer> {
  return new SliceEncoder(space, refOf(space), bytesMax, (out) => out.copy())
}

function takeAll(encoder: SliceEncoder<Buffer>, between = (): void => {}): Buffer[] {
  const slices: Buffer[] = []
  for (; !encoder.isDone; between()) slices.push(encoder.take()!)
  return slices
}

/** Stores the key of the second node as a snapshot does, and loads it again. */
function reload(pair: EffectPair): void {
  const { space } = pair.b
  const out = new ByteWriter()
  writeLiveEntry(space, refOf(space), out)
  space.reset()
  assert.deepEqual(pair.replay(out.copy()), ['applied'])
}

/** Returns the number of cells that were moved. */
function defragment(space: Keyspace): number {
  let nowUs = 0
  const defragmentation = new Defragmentation(space, () => nowUs)
  while (space.entries.large.lazyFree.step());
  Object.assign(defragmentation.settings, { isOn: true, thresholdLowerPercent: 1 })
  do {
    nowUs += 10_000
    defragmentation.run()
  } while (defragmentation.effortPercent !== 0)
  return defragmentation.stats.moved
}

for (const [type, add] of Object.entries(TYPES)) {
  test(`slices replace any value by an equal ${type}, which is partial until the last one`, () => {
    const pair = pairWith(add)
    const { space } = pair.b
    const slices = takeAll(encoderOf(pair))
    assert.ok(slices.length > 5 && slices.every(({ length }) => length < 4 * SLICE_BYTES))
    pair.runOnB('SADD', 'k', 'old')
    for (const slice of slices) {
      assert.deepEqual(pair.replay(slice), ['applied'])
      const ref = refOf(space)
      const isPartial = slice !== slices.at(-1)
      assert.equal(space.entries.termOf(ref) === PARTIAL_TERM, isPartial)
      assert.equal(space.entries.expiryOf(ref) === 0, isPartial)
    }
    assert.deepEqual(dump(space), dump(pair.a.space))
    assert.equal(pair.a.space.encoders.open.size, 0)
  })

  test(`a partial ${type} can be stored in a snapshot, and continued after it is loaded`, () => {
    const pair = pairWith(add)
    for (const slice of takeAll(encoderOf(pair))) {
      assert.deepEqual(pair.replay(slice), ['applied'])
      reload(pair)
    }
    assert.deepEqual(dump(pair.b.space), dump(pair.a.space))
  })

  test(`damaged slices of a ${type} are refused, or leave a value that can be stored`, () => {
    const pair = pairWith(add, 200)
    const slices = takeAll(encoderOf(pair))
    const prng = new Prng(7)
    let refusedCount = 0
    for (let round = 0; round < 150; round++) {
      const damagedAt = prng.below(slices.length)
      const damaged = Buffer.from(slices[damagedAt]!)
      // The first bytes of the second argument are the type, the expiry and the head of the slice.
      const start = EFFECT_HEADER_BYTES + 4 + KEY.length + 4
      damaged[start + prng.below(prng.pick([16, damaged.length - start]))] = prng.below(256)
      const outcomes = slices.with(damagedAt, damaged).flatMap((slice) => pair.replay(slice))
      if (outcomes.every((outcome) => outcome === 'applied')) reload(pair)
      else {
        assert.equal(refOf(pair.b.space), 0)
        refusedCount++
      }
    }
    assert.ok(refusedCount > 0)
  })
}

for (const type of ['list', 'set', 'hash', 'sorted set', 'stream']) {
  test(`the cursor in a ${type} survives defragmentation and reads`, () => {
    const pair = pairWith(TYPES[type]!, 6000)
    const { space } = pair.a
    const encoder = encoderOf(pair, 20_000)
    const first = encoder.take()!
    const movedCount = defragment(space)
    assert.ok(movedCount > 0)
    const read = (): void => void pair.run('XPENDING', 'k', 'a', '-', '+', 3, 'consumer0')
    pair.replay(Buffer.concat([first, ...takeAll(encoder, read)]))
    assert.deepEqual(dump(pair.b.space), dump(space))
  })

  test(`a slice of a ${type} has a limited number of elements, however short they are`, () => {
    const pair = pairWith(TYPES[type]!, 2 * SLICE_ELEMENTS_MAX + 200)
    assert.ok(takeAll(encoderOf(pair, 2 ** 30)).length >= 3)
  })
}

test('a slice that is repeated, or follows a lost one, changes nothing', () => {
  const pair = pairWith(TYPES.list!)
  const [first, second, , fourth] = takeAll(encoderOf(pair))
  pair.replay(Buffer.concat([first!, second!]))
  const before = dump(pair.b.space)
  assert.deepEqual(pair.replay(Buffer.concat([second!, fourth!])), ['base-mismatch', 'base-mismatch'])
  assert.deepEqual(dump(pair.b.space), before)
})

test('only partial values are removed for a forced election', () => {
  const pair = pairWith(TYPES.list!)
  const { space } = pair.b
  pair.replay(encoderOf(pair).take()!)
  pair.runOnB('RPUSH', '{k}complete', 'x')
  removePartialValues(space, [space.slotOfRef(refOf(space))])
  assert.deepEqual([pair.runOnB('EXISTS', 'k'), pair.runOnB('EXISTS', '{k}complete')], [':0\r\n', ':1\r\n'])
})

for (const change of ['RPUSH k x', 'DEL k', 'RENAME k other', 'FLUSHALL', 'PERSIST k']) {
  test(`${change} makes an encoder fail, unless it has encoded the whole value`, () => {
    const pair = pairWith(TYPES.list!)
    const expected = dump(pair.a.space)
    const [lazy, ahead] = [encoderOf(pair), encoderOf(pair)]
    lazy.take()
    ahead.encodeAhead(Number.POSITIVE_INFINITY)
    pair.run(...change.split(' '))
    assert.equal(lazy.take(), null)
    assert.equal(pair.a.space.encoders.open.size, 0)
    pair.replay(Buffer.concat(takeAll(ahead)))
    assert.deepEqual(dump(pair.b.space), expected)
  })
}

test('an encoder fails if a rollback has restored its version with another object', () => {
  const pair = pairWith(TYPES.stream!)
  const { replay, space } = pair.a
  const encoder = encoderOf(pair)
  const image = new ByteWriter()
  encoder.take()
  writeLiveEntry(space, refOf(space), image)
  pair.run('DEL', 'k')
  assert.equal(replay.apply(new ByteReader(image.bytes, 0, image.length), pair.nowMs), 'applied')
  assert.equal(encoder.take(), null)
})

test('a value is encoded ahead, in steps, only once a write waits for it', () => {
  const pair = pairWith(TYPES.list!)
  const { encoders } = pair.a.space
  const encoder = encoderOf(pair, 200)
  assert.equal(encoders.mustWait(KEY, 0, 1, false), false)
  assert.equal(encoders.mustWait(Buffer.from('j'), 0, 1, true), false)
  assert.equal(encoders.encodeAhead(), true)
  assert.equal(encoder.heldBytes, 0)

  assert.equal(encoders.mustWait(KEY, 0, 1, true), true)
  assert.equal(encoders.encodeAhead(), false)
  while (!encoders.encodeAhead());
  assert.equal(encoders.mustWait(KEY, 0, 1, true), false)
  assert.ok(encoder.heldBytes > 30 * COUNT)
  takeAll(encoder)
  assert.equal(encoder.heldBytes, 0)
})

test('expired fields stay until their hash is encoded, and make reads wait too', () => {
  const pair = pairWith(TYPES['hash with field expiries']!)
  const { executor, space } = pair.a
  const encoder = encoderOf(pair)
  pair.nowMs += 1_100_000
  executor.beginTurn(pair.nowMs)
  assert.equal(space.encoders.mustWait(KEY, 0, 1, false), true)
  assert.equal(expiringFields(executor.call).expire(refOf(space)), false)
  takeAll(encoder)
  assert.equal(expiringFields(executor.call).expire(refOf(space)), true)
})
