/*
 * Bitmap commands without a server: growth, a destination that is also a source, overflow rules. test/system/conformance
 * compares replies with Redis.
 */

import assert from 'node:assert/strict'
import test from 'node:test'
import { Prng } from '../../../support/prng.ts'
import { StringHarness } from './string-harness.ts'

test('SETBIT changes the entry only when a bit or the length changes', () => {
  const rows = new StringHarness()
  assert.equal(rows.run('SETBIT', 'k', 7, 0), ':0\r\n')
  assert.equal(rows.space.changes, 1)
  rows.run('SETBIT', 'k', 3, 0)
  assert.equal(rows.space.changes, 1)
  rows.run('SETBIT', 'k', 8, 0)
  assert.equal(rows.space.changes, 2)
  assert.equal(rows.run('SETBIT', 'k', 100_000, 1), ':0\r\n')
  assert.equal(rows.run('SETBIT', 'k', 100_000, 0), ':1\r\n')
  assert.equal(rows.run('STRLEN', 'k'), ':12501\r\n')
  assert.equal(rows.run('BITCOUNT', 'k'), ':0\r\n')
})

test('BITOP can store into one of its sources, and an empty result removes the destination', () => {
  const rows = new StringHarness()
  rows.run('MSET', 'a', '\xf0\xff', 'b', '\xff')
  assert.equal(rows.run('BITOP', 'AND', 'a', 'a', 'b'), ':2\r\n')
  assert.equal(rows.run('GET', 'a'), '$2\r\n\xf0\x00\r\n')
  assert.equal(rows.run('BITOP', 'XOR', 'b', 'a', 'b', 'none'), ':2\r\n')
  assert.equal(rows.run('GET', 'b'), '$2\r\n\x0f\x00\r\n')
  rows.effects = []
  assert.equal(rows.run('BITOP', 'OR', 'b', 'none', 'nothing'), ':0\r\n')
  assert.equal(rows.run('BITOP', 'OR', 'b', 'none'), ':0\r\n')
  assert.deepEqual(rows.effects, ['remove b'])
  assert.equal(rows.ref('b'), 0)
})

test('BITPOS treats the string as zero-padded unless an end is given', () => {
  const rows = new StringHarness()
  rows.run('SET', 'k', '\xff\xff')
  assert.equal(rows.run('BITPOS', 'k', 0), ':16\r\n')
  assert.equal(rows.run('BITPOS', 'k', 0, 1), ':16\r\n')
  assert.equal(rows.run('BITPOS', 'k', 0, 0, -1), ':-1\r\n')
  assert.equal(rows.run('BITPOS', 'k', 1, 3, 15, 'BIT'), ':3\r\n')
})

test('BITFIELD wraps, saturates or fails according to the last OVERFLOW before an operation', () => {
  const rows = new StringHarness()
  const rounds: [string[], string][] = [
    [['SET', 'u8', '0', '250'], '*1\r\n:0\r\n'],
    [['INCRBY', 'u8', '0', '10'], '*1\r\n:4\r\n'],
    [['OVERFLOW', 'SAT', 'INCRBY', 'u8', '0', '300'], '*1\r\n:255\r\n'],
    [
      ['OVERFLOW', 'FAIL', 'INCRBY', 'u8', '0', '1', 'OVERFLOW', 'WRAP', 'INCRBY', 'u8', '0', '1'],
      '*2\r\n$-1\r\n:0\r\n',
    ],
    [['OVERFLOW', 'SAT', 'INCRBY', 'i5', '#3', '-100', 'GET', 'u5', '15'], '*2\r\n:-16\r\n:16\r\n'],
  ]
  for (const [args, reply] of rounds) assert.equal(rows.run('BITFIELD', 'k', ...args), reply, args.join(' '))
  rows.run('SET', 'k', '')
  const wide = rows.run('BITFIELD', 'k', 'SET', 'i64', 3, '-9223372036854775808', 'GET', 'i64', 3)
  assert.equal(wide, '*2\r\n:0\r\n:-9223372036854775808\r\n')
  assert.equal(
    rows.run('BITFIELD', 'k', 'OVERFLOW', 'SAT', 'SET', 'u4', 0, -1, 'GET', 'u4', 0),
    '*2\r\n:1\r\n:15\r\n',
  )
})

test('BITFIELD checks every operation before the first one runs, and counts one change', () => {
  const rows = new StringHarness()
  assert.match(
    rows.run('BITFIELD', 'k', 'SET', 'u8', 0, 1, 'SET', 'u64', 0, 1),
    /^-ERR Invalid bitfield type/,
  )
  assert.equal(
    rows.run('BITFIELD', 'k', 'SET', 'u8', 0, 1, 'OVERFLOW', 'NO'),
    '-ERR Invalid OVERFLOW type specified\r\n',
  )
  assert.equal(rows.space.changes, 0)
  rows.run('BITFIELD', 'k', 'SET', 'u8', 0, 1, 'INCRBY', 'u8', 8, 1)
  assert.equal(rows.space.changes, 1)
  assert.equal(
    rows.run('BITFIELD_RO', 'k', 'SET', 'u8', 0, 1),
    '-ERR BITFIELD_RO only supports the GET subcommand\r\n',
  )
  assert.equal(rows.run('BITFIELD_RO', 'k', 'GET', 'u16', 0), '*1\r\n:257\r\n')
})

test('BITCOUNT of a long range is the sum of its bytes', () => {
  const rows = new StringHarness()
  const bytes = Buffer.from(new Prng(1).bytes(700)).fill(0xff, 300, 500)
  rows.run('SET', 'k', bytes.toString('latin1'))
  for (let start = 0; start < 700; start += 13) {
    const ones = [...bytes.subarray(start)].flatMap((byte) =>
      [...byte.toString(2)].filter((bit) => bit === '1'),
    )
    assert.equal(rows.run('BITCOUNT', 'k', start, -1), `:${ones.length}\r\n`)
  }
})

test('BITOP agrees with its definition on bytes, at all lengths and alignments', () => {
  const definitions: Record<string, (a: number, b: number, c: number) => number> = {
    AND: (a, b, c) => a & b & c,
    OR: (a, b, c) => a | b | c,
    XOR: (a, b, c) => a ^ b ^ c,
    NOT: (a) => ~a,
    DIFF: (a, b, c) => a & ~(b | c),
    DIFF1: (a, b, c) => ~a & (b | c),
    ANDOR: (a, b, c) => a & (b | c),
    ONE: (a, b, c) => (a ^ b ^ c) & ~(a & b & c),
  }
  const rows = new StringHarness()
  const prng = new Prng(2)
  for (let round = 0; round < 60; round++) {
    for (const [operation, define] of Object.entries(definitions)) {
      const keys = [...(operation === 'NOT' ? 'a' : 'abc')].map((letter) => letter.repeat(1 + prng.below(4)))
      const values = keys.map((_, i) =>
        Buffer.from(prng.bytes(prng.below(round < 2 ? 20_000 : 23) + (i === 0 ? 1 : 0))),
      )
      for (const [i, key] of keys.entries()) rows.run('SET', key, values[i]!.toString('latin1'))
      const expected = Buffer.alloc(Math.max(...values.map(({ length }) => length)))
      for (const at of expected.keys())
        expected[at] = define(values[0]![at] ?? 0, values[1]?.[at] ?? 0, values[2]?.[at] ?? 0)
      rows.run('BITOP', operation, 'target', ...keys)
      assert.equal(
        rows.run('GET', 'target'),
        `$${expected.length}\r\n${expected.toString('latin1')}\r\n`,
        operation,
      )
    }
  }
})
