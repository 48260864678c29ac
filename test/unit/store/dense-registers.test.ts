/*
 * Operations on packed HyperLogLog registers, compared with an array of numbers.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import {
  createRegisters,
  histogramOf,
  mergeDense,
  nextNonzero,
  REGISTER_COUNT,
  raiseDense,
  readRegister,
} from '../../../src/store/strings/dense-registers.ts'

const INDEXES = Array.from({ length: REGISTER_COUNT }, (_, index) => index)

function pack(values: readonly number[]): Buffer {
  const registers = createRegisters()
  for (const index of INDEXES) raiseDense(registers, 0, index, values[index]!)
  return registers
}

test('merging keeps the larger of every pair of values, at every position in a block', () => {
  for (let shift = 0; shift < 16; shift++) {
    const left = INDEXES.map((index) => (index + shift) % 64)
    const right = INDEXES.map((index) => (index >> 6) % 64)
    const merged = createRegisters()
    for (const values of [left, right])
      mergeDense(merged, Buffer.concat([Buffer.alloc(shift, 0xff), pack(values)]), shift)
    const expected = INDEXES.map((index) => Math.max(left[index]!, right[index]!))
    assert.deepEqual(
      INDEXES.map((index) => readRegister(merged, 0, index)),
      expected,
    )
    const counts = new Int32Array(64)
    for (const value of expected) counts[value]!++
    assert.deepEqual(histogramOf(merged), counts)
  }
})

test('a single register among zeros is found and counted', () => {
  for (const index of [...INDEXES.slice(0, 33), REGISTER_COUNT - 1]) {
    const registers = createRegisters()
    raiseDense(registers, 0, index, 32)
    assert.equal(nextNonzero(registers, 0), index)
    assert.equal(nextNonzero(registers, index + 1), REGISTER_COUNT)
    assert.equal(histogramOf(registers)[0], REGISTER_COUNT - 1)
  }
})
