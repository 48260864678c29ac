/*
 * The word-wide HyperLogLog loops, with register values that real elements almost never produce.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { REGISTER_COUNT } from '../../../../src/store/strings/dense-registers.ts'
import { NodeHarness } from './node-harness.ts'

/** Encodes the registers bit by bit, with a stale cached count. */
function denseOf(registerAt: (index: number) => number): string {
  const bytes = Buffer.alloc((REGISTER_COUNT * 6) / 8)
  for (let bit = 0; bit < REGISTER_COUNT * 6; bit++)
    bytes[bit >> 3]! |= ((registerAt(Math.floor(bit / 6)) >> (bit % 6)) & 1) << (bit % 8)
  return `HYLL${'\0'.repeat(11)}\x80${bytes.toString('latin1')}`
}

test('PFMERGE keeps the larger of any two register values, at every position in a word', () => {
  const first = (index: number): number => ((index >> 2) + 17 * (index % 4)) % 64
  const second = (index: number): number => ((index >> 8) + 29 * (index % 4)) % 64
  const node = new NodeHarness()
  node.run('MSET', 'first', denseOf(first), 'second', denseOf(second))
  node.run('PFMERGE', 'first', 'second')
  const expected = denseOf((index) => Math.max(first(index), second(index)))
  assert.equal(node.run('GET', 'first'), `$${expected.length}\r\n${expected}\r\n`)
})

test('PFMERGE loses no register when its destination becomes dense halfway', () => {
  const node = new NodeHarness()
  for (const key of ['a', 'b', 'c']) {
    const elements = Array.from({ length: 1000 }, (_, i) => key + i)
    node.run('PFADD', key, ...elements)
    node.run('PFADD', 'all', ...elements)
    assert.equal(node.run('PFDEBUG', 'ENCODING', key), '+sparse\r\n')
  }
  node.run('PFMERGE', 'a', 'b', 'c')
  assert.equal(node.run('GET', 'a'), node.run('GET', 'all'))
})
