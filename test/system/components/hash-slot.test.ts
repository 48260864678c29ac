import assert from 'node:assert/strict'
import test from 'node:test'
import { hashKeys, hashOf, hashSecret, SLOT_COUNT, slotOf } from '../../../src/store/index/hash-slot.ts'
import { Prng } from '../../support/prng.ts'

const slot = (key: Uint8Array): number => slotOf(key, 0, key.length)
const slotOfText = (key: string): number => slot(Buffer.from(key, 'latin1'))

test('slots are those of the Redis Cluster specification', () => {
  assert.equal(slotOfText('123456789'), 0x31c3)
  assert.equal(slotOfText('foo'), 12182)
  assert.equal(slotOfText('bar'), 5061)
  assert.equal(slotOfText(''), 0)
})

test('only the first non-empty part in braces counts', () => {
  assert.equal(slotOfText('{user1000}.following'), slotOfText('user1000'))
  assert.equal(slotOfText('foo{bar}{zap}'), slotOfText('bar'))
  assert.equal(slotOfText('foo{{bar}}zap'), slotOfText('{bar'))
  assert.notEqual(slotOfText('foo{}{bar}'), slotOfText('bar'))
  assert.notEqual(slotOfText('foo{bar'), slotOfText('bar'))
  assert.equal(slotOfText('}{bar}'), slotOfText('bar'))
})

test('the slot and hash of a key do not depend on the bytes around it', () => {
  const secret = hashSecret(() => 12345)
  const around = Buffer.from('{x}key{tag}rest}y')
  const alone = Buffer.from('key{tag}rest')
  assert.equal(slotOf(around, 3, 15), slot(alone))
  assert.equal(hashOf(secret, around, 3, 15), hashOf(secret, alone, 0, alone.length))
})

/** HalfSipHash-1-3 of 0, 1, 2 ... under the key 0 to 7: `test_vectors_hsiphash` of Linux for 32 bits. */
const SIPHASH_VECTORS = [
  ...[0x5814c896, 0xe7e864ca, 0xbc4b0e30, 0x01539939, 0x7e059ea6, 0x88e3d89b, 0xa0080b65, 0x9d38d9d6],
  ...[0x577999b1, 0xc839caed, 0xe4fa32cf, 0x959246ee, 0x6b28096c, 0x66dd9cd6, 0x16658a7c, 0xd0257b04],
]

test('the hash is HalfSipHash-1-3', () => {
  const secret = { key0: 0x03020100, key1: 0x07060504 }
  const bytes = Uint8Array.from(SIPHASH_VECTORS.keys())
  const hashes = SIPHASH_VECTORS.map((_, length) => hashOf(secret, bytes, 0, length) >>> 0)
  assert.deepEqual(hashes, SIPHASH_VECTORS)
})

/** Pearson's statistic of hashes over 4096 buckets, divided by its expectation: about 1 for good hashes. */
function reducedChiSquared(hashes: readonly number[], bucketOf: (hash: number) => number): number {
  const buckets = new Float64Array(4096)
  for (const hash of hashes) buckets[bucketOf(hash)]!++
  const expected = hashes.length / buckets.length
  let sum = 0
  for (const count of buckets) sum += (count - expected) ** 2 / expected
  return sum / (buckets.length - 1)
}

const COUNT = 100_000
const integersAt =
  (byte: number) =>
  (i: number): Buffer => {
    const key = Buffer.alloc(16)
    key.writeUInt32LE(i, byte)
    return key
  }
const SHAPES: Record<string, (i: number) => Buffer> = {
  'decimal numbers': (i) => Buffer.from(String(i)),
  'numbers with a name': (i) => Buffer.from(`key:${String(i).padStart(12, '0')}`),
  'little-endian integers': integersAt(0),
  'integers in the second word': integersAt(4),
  'integers in the last word': integersAt(12),
  'multiples of 65536': (i) => integersAt(4)(i * 32_768),
  'integers with a tail': (i) => Buffer.concat([integersAt(8)(i), Buffer.from('abc')]),
  'zeros of all lengths with a number': (i) => Buffer.concat([Buffer.alloc(i % 50), Buffer.from(`${i}`)]),
}

for (const [name, keyOf] of Object.entries(SHAPES)) {
  test(`hashes of ${name} are uniform in low, middle and high bits, rarely collide, and are never 0, with any secret`, () => {
    for (let seed = 1; seed <= 4; seed++) {
      const prng = new Prng(seed)
      const secret = hashSecret(() => prng.bits())
      const hashes: number[] = []
      for (let i = 0; i < COUNT; i++) {
        const key = keyOf(i)
        hashes.push(hashOf(secret, key, 0, key.length))
      }
      assert.ok(hashes.every((hash) => hash === (hash | 0) && hash !== 0))
      // 100,000 random hashes of 32 bits have about one collision.
      assert.ok(new Set(hashes).size > COUNT - 20, `${COUNT - new Set(hashes).size} collisions, seed ${seed}`)
      for (const shift of [0, 10, 20]) {
        const found = reducedChiSquared(hashes, (hash) => (hash >>> shift) & 4095)
        assert.ok(found < 1.3, `${found} at bit ${shift}, seed ${seed}`)
      }
    }
  })
}

test('the same keys hash differently with a different secret', () => {
  const prng = new Prng(7)
  const [one, other] = [hashSecret(() => prng.bits()), hashSecret(() => prng.bits())]
  let same = 0
  for (let i = 0; i < 1000; i++) {
    const key = Buffer.from(`key:${i}`)
    if (hashOf(one, key, 0, key.length) === hashOf(other, key, 0, key.length)) same++
  }
  assert.ok(same <= 1)
})

test('all slots are about equally likely', () => {
  const counts = new Uint32Array(SLOT_COUNT)
  for (let i = 0; i < SLOT_COUNT * 40; i++) counts[slotOfText(`user:${i}`)]!++
  assert.ok(Math.max(...counts) < 100)
  assert.ok(Math.min(...counts) > 5)
})

test('keys hashed together have the same slots and hashes as one by one', () => {
  const secret = hashSecret(() => 0x1234567)
  const prng = new Prng(7)
  for (let round = 0; round < 400; round++) {
    const count = 1 + prng.below(32)
    const bytes = Buffer.alloc(2048)
    const places = {
      starts: new Int32Array(count),
      ends: new Int32Array(count),
      slots: new Uint16Array(count),
      hashes: new Int32Array(count),
    }
    // Braces are as frequent as other bytes, and so are similar bytes (`z`, `|`, 0xfb).
    const alphabet = round % 2 === 0 ? null : [0x7a, 0x7b, 0x7c, 0x7d, 0xfb, 0]
    for (let at = 0; at < bytes.length; at++)
      bytes[at] = alphabet === null ? prng.below(256) : alphabet[prng.below(alphabet.length)]!
    let at = prng.below(5)
    for (let i = 0; i < count; i++) {
      places.starts[i] = at
      at += prng.below(50)
      places.ends[i] = at
    }
    hashKeys(secret, bytes, new DataView(bytes.buffer, bytes.byteOffset, bytes.length), places, count)
    for (let i = 0; i < count; i++) {
      const [start, end] = [places.starts[i]!, places.ends[i]!]
      assert.equal(places.slots[i], slotOf(bytes, start, end), bytes.subarray(start, end).toString('hex'))
      assert.equal(places.hashes[i], hashOf(secret, bytes, start, end))
    }
  }
})
