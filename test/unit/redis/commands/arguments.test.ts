// Tests numeric argument parsing. The fast path for scores must round exactly like the slow path.

import assert from 'node:assert/strict'
import test from 'node:test'
import { readFloat, readPlainFloat } from '../../../../src/redis/commands/arguments.ts'
import { readCursor } from '../../../../src/redis/commands/element-scan.ts'

test('parses decimals like strtod, for every decimal point position', () => {
  const digits = [
    '9007199254740991',
    '9007199254740993',
    '1766838504123457',
    '17668385041234567',
    '0000000000000000000007',
  ]
  for (const whole of digits) {
    const texts = [whole, ...Array.from(whole, (_, at) => `${whole.slice(0, at)}.${whole.slice(at)}`)]
    for (const text of texts.flatMap((one) => [one, `-${one}`]))
      assert.equal(readFloat(Buffer.from(text), 0, text.length), Number(text), text)
  }
})

test('parses a microsecond timestamp without allocating a string', () => {
  for (const text of ['1766838504123456', '1766838504.123456'])
    assert.equal(readPlainFloat(Buffer.from(text), 0, text.length), Number(text))
})

test('rejects an overlong cursor before conversion, which would take seconds for megabytes of digits', (t) => {
  const read = (text: string): number => readCursor(Buffer.from(text), 0, text.length)
  assert.equal(read(`${'0'.repeat(100)}7`), 7)
  assert.equal(read('18446744073709551615'), 2 ** 64)
  const { mock } = t.mock.method(globalThis, 'BigInt')
  assert.equal(read('7'.repeat(100)), Number.NaN)
  assert.equal(mock.callCount(), 0)
})
