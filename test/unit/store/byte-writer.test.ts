import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ByteWriter } from '../../../src/store/byte-writer.ts'

/** Returns the buffer that the writer keeps after a message of this length. */
function keptAfter(writer: ByteWriter, length: number): Buffer {
  writer.raw(Buffer.alloc(length), 0, length)
  writer.clear()
  assert.equal(writer.length, 0)
  return writer.bytes
}

test('a writer keeps its large buffer for long messages, and releases it after a short one', () => {
  const writer = new ByteWriter()
  const own = writer.bytes
  const large = keptAfter(writer, 200_000)
  assert.notEqual(large, own)
  assert.equal(keptAfter(writer, 150_000), large)
  assert.equal(keptAfter(writer, 0), large)
  assert.equal(keptAfter(writer, 100), own)
})

test('a writer never keeps more than a megabyte', () => {
  const writer = new ByteWriter()
  const own = writer.bytes
  assert.equal(keptAfter(writer, 2 ** 20 + 1), own)
})
