// Buffers for long values: kept for the next long value up to a limit, and freed when they are not
// used.

import assert from 'node:assert/strict'
import { afterEach, test } from 'node:test'
import { dropIdleLarge, giveLarge, keptBytesMax, keptCountMax, takeLarge } from '../../resp/index.ts'

const MIB = 1024 * 1024

afterEach(() => {
  dropIdleLarge()
  assert.equal(dropIdleLarge(), 0)
})

test('a released large buffer is reused for the next long value, one at a time', () => {
  const first = takeLarge(MIB - 5)
  giveLarge(first)
  giveLarge(first)
  assert.equal(takeLarge(MIB / 2), first)
  assert.notEqual(takeLarge(MIB / 2), first)
})

test('the smallest buffer that fits is used, and none that is far too long', () => {
  const sizes = [64 * MIB, 9 * MIB, 16 * MIB]
  for (const size of sizes) giveLarge(Buffer.allocUnsafeSlow(size))
  assert.equal(takeLarge(8 * MIB).length, 9 * MIB)
  assert.equal(takeLarge(8 * MIB).length, 16 * MIB)
  assert.equal(takeLarge(8 * MIB).length, 8 * MIB)
})

test('an unusually long value gets a buffer that is only slightly larger', () => {
  for (const bytes of [5 * MIB, 72 * MIB + 3, 513 * MIB]) {
    const { length } = takeLarge(bytes)
    assert.ok(length >= bytes && length <= bytes * 1.25, `${bytes}: ${length}`)
  }
})

test('kept buffers are limited in bytes, and small ones are not kept', () => {
  giveLarge(Buffer.allocUnsafeSlow(1000))
  assert.equal(dropIdleLarge(), 0)
  const given: Buffer[] = Array.from({ length: 5 }, () => Buffer.allocUnsafeSlow(keptBytesMax / 4))
  for (const buffer of given) giveLarge(buffer)
  assert.equal(dropIdleLarge(), keptBytesMax)
  const again = given.map(() => takeLarge(keptBytesMax / 4))
  assert.equal(again.filter((buffer) => given.includes(buffer)).length, 4)
})

test('kept buffers are limited in number', () => {
  const bytes = 64 * 1024
  for (let i = 0; i <= keptCountMax; i++) giveLarge(Buffer.allocUnsafeSlow(bytes))
  assert.equal(dropIdleLarge(), keptCountMax * bytes)
})

test('a buffer that was not used between two checks is freed', () => {
  const used = Buffer.allocUnsafeSlow(MIB)
  giveLarge(used)
  giveLarge(Buffer.allocUnsafeSlow(8 * MIB))
  assert.equal(dropIdleLarge(), 9 * MIB)
  giveLarge(takeLarge(MIB))
  assert.equal(dropIdleLarge(), MIB)
})
