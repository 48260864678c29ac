// Tests buffer copies, which take one of three code paths depending on the length.

import assert from 'node:assert/strict'
import test from 'node:test'
import { compareBytes, copyBytes, moveBytes, withView } from '../../../resp/index.ts'
import { Prng } from '../../support/prng.ts'

test('a copy of any length changes exactly its range, with and without views', () => {
  const plain = (bytes: Buffer): Buffer => bytes
  for (const prepare of [plain, withView<Buffer>]) {
    const from = prepare(Buffer.from(new Prng(1).bytes(620)).subarray(3))
    for (let length = 0; length <= 600; length++) {
      const to = prepare(Buffer.alloc(620, 7).subarray(1))
      const expected = Buffer.from(to)
      from.copy(expected, length % 5, 2, 2 + length)
      copyBytes(from, 2, 2 + length, to, length % 5)
      assert.deepEqual(to, expected, `${length} bytes`)
    }
  }
})

test('a copy within one buffer is correct however the ranges overlap', () => {
  for (let length = 0; length <= 70; length++) {
    for (const at of [0, 8, 9, 10, 11, 12, 80]) {
      const bytes = new Prng(length).bytes(160)
      const expected = Buffer.from(bytes).copyWithin(at, 10, 10 + length)
      moveBytes(bytes, 10, 10 + length, at)
      assert.deepEqual(bytes, expected, `${length} bytes to ${at}`)
    }
  }
})

test('compareBytes orders ranges like Buffer.compare, whichever of them ends later', () => {
  const ranges = [Buffer.from('ab'), Uint8Array.from(Buffer.from('baabc'))].flatMap((bytes) =>
    [...bytes.keys()].flatMap((start) =>
      [start, start + 1, bytes.length].map((end) => [bytes, start, end] as const),
    ),
  )
  const slice = (bytes: Uint8Array, start: number, end: number) => bytes.subarray(start, end)
  for (const a of ranges) {
    for (const b of ranges) assert.equal(compareBytes(...a, ...b), Buffer.compare(slice(...a), slice(...b)))
  }
})
