// Tests the large buffer pool: buffers are retained for reuse up to a limit, and freed when idle.

import assert from 'node:assert/strict'
import { afterEach, test } from 'node:test'
import {
  dropIdleLarge,
  pooledBytesMax,
  pooledCountMax,
  releaseLarge,
  takeLarge,
} from '../../../resp/index.ts'

const MIB = 1024 * 1024

afterEach(() => {
  dropIdleLarge()
  assert.equal(dropIdleLarge(), 0)
})

test('a released buffer is reused for the next large value, one at a time', () => {
  const first = takeLarge(MIB - 5)
  releaseLarge(first)
  releaseLarge(first)
  assert.equal(takeLarge(MIB / 2), first)
  assert.notEqual(takeLarge(MIB / 2), first)
})

test('the smallest buffer that fits is used, unless it is far too large', () => {
  const sizes = [64 * MIB, 9 * MIB, 16 * MIB]
  for (const size of sizes) releaseLarge(Buffer.allocUnsafeSlow(size))
  assert.equal(takeLarge(8 * MIB).length, 9 * MIB)
  assert.equal(takeLarge(8 * MIB).length, 16 * MIB)
  assert.equal(takeLarge(8 * MIB).length, 8 * MIB)
})

test('an unusually large value gets a buffer that is only slightly larger', () => {
  for (const bytes of [5 * MIB, 72 * MIB + 3, 513 * MIB]) {
    const { length } = takeLarge(bytes)
    assert.ok(length >= bytes && length <= bytes * 1.25, `${bytes}: ${length}`)
  }
})

test('the pool has a byte limit and does not retain small buffers', () => {
  releaseLarge(Buffer.allocUnsafeSlow(1000))
  assert.equal(dropIdleLarge(), 0)
  const given: Buffer[] = Array.from({ length: 5 }, () => Buffer.allocUnsafeSlow(pooledBytesMax / 4))
  for (const buffer of given) releaseLarge(buffer)
  assert.equal(dropIdleLarge(), pooledBytesMax)
  const again = given.map(() => takeLarge(pooledBytesMax / 4))
  assert.equal(again.filter((buffer) => given.includes(buffer)).length, 4)
})

test('the pool has a limit on the number of buffers', () => {
  const bytes = 64 * 1024
  for (let i = 0; i <= pooledCountMax; i++) releaseLarge(Buffer.allocUnsafeSlow(bytes))
  assert.equal(dropIdleLarge(), pooledCountMax * bytes)
})

test('a buffer that was not used between two checks is freed', () => {
  const used = Buffer.allocUnsafeSlow(MIB)
  releaseLarge(used)
  releaseLarge(Buffer.allocUnsafeSlow(8 * MIB))
  assert.equal(dropIdleLarge(), 9 * MIB)
  releaseLarge(takeLarge(MIB))
  assert.equal(dropIdleLarge(), MIB)
})
