import assert from 'node:assert/strict'
import test from 'node:test'
import { independentPartsOf } from './independent-parts.ts'

/** Each letter is a key. */
const partsOf = (...items: string[]): string[][] => independentPartsOf(items, (item) => [...item])

test('transactions without a common key are in different parts', () => {
  assert.deepEqual(partsOf('a', 'bb', 'a', 'cb'), [
    ['a', 'a'],
    ['bb', 'cb'],
  ])
})

test('a later transaction joins the parts of its keys, also indirectly', () => {
  assert.deepEqual(partsOf('ab', 'cd', 'x', 'e', 'bd', 'ea'), [['ab', 'cd', 'e', 'bd', 'ea'], ['x']])
})
