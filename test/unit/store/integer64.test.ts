/*
 * 64-bit integers compared with BigInt.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { INTEGER64_TEXT_MAX, Integer64 } from '../../../src/store/strings/integer64.ts'
import { Prng } from '../../support/prng.ts'

function check(value: bigint): void {
  const text = Buffer.from(`<${value}>`)
  const parsed = new Integer64()
  const isInRange = BigInt.asIntN(64, value) === value
  assert.equal(parsed.parse(text, 1, text.length - 1), isInRange, String(value))
  if (!isInRange) return
  assert.equal(parsed.bigInteger, value)
  assert.equal(parsed.number, Number(value))
  const assigned = new Integer64()
  assigned.set(parsed.isSafe ? Number(value) : value)
  const into = Buffer.alloc(1 + INTEGER64_TEXT_MAX, '<')
  assert.equal(into.toString('latin1', 0, assigned.format(into, 1)), `<${value}`)
}

test('parsing and formatting are exact around powers of two and ten, and multiples of a billion', () => {
  const prng = new Prng(5)
  const centers: bigint[] = []
  for (let power = 0n; power <= 64n; power++) centers.push(2n ** power, 10n ** (power % 21n))
  for (let round = 0; round < 500; round++) {
    const value = ((BigInt(prng.bits()) << 32n) | BigInt(prng.bits())) >> BigInt(round % 40)
    centers.push(value, value - (value % 500_000_000n), value - (value % 2n ** 32n))
  }
  for (const center of centers) {
    for (const offset of [-1n, 0n, 1n]) {
      check(center + offset)
      check(-center - offset)
    }
  }
})
