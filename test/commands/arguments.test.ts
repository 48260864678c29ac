// The short way to read a score must round as the long way does.

import assert from 'node:assert/strict'
import test from 'node:test'
import { readFloat, readPlainFloat } from '../../src/commands/arguments.ts'

test('a decimal is read as strtod reads it, wherever its point is', () => {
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

test('a time in microseconds is read without making a string', () => {
  for (const text of ['1766838504123456', '1766838504.123456'])
    assert.equal(readPlainFloat(Buffer.from(text), 0, text.length), Number(text))
})
