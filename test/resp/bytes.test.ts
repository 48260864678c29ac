// Copies between buffers: each length takes one of three ways.

import assert from 'node:assert/strict'
import test from 'node:test'
import { copyBytes, withView } from '../../resp/index.ts'
import { Prng } from '../support/prng.ts'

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
