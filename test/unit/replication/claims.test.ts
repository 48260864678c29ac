// Claims: which node an owner has promised a slot to, and under which term.

import assert from 'node:assert/strict'
import test from 'node:test'
import { Claims } from '../../../src/replication/ownership/claims.ts'

test('promises stay correct when node names outnumber the available name indexes', () => {
  const claims = new Claims(() => {})
  claims.promise(5, 'kept', 3)
  for (let i = 0; i < 70_000; i++) claims.promise(6, `n${i}`, i + 1)
  assert.deepEqual([claims.holderOf(5), claims.holderOf(6), claims.holderOf(7)], ['kept', 'n69999', ''])
  assert.deepEqual(
    [
      claims.promiseIfCurrent(5, 'kept', 3),
      claims.promiseIfCurrent(5, 'n69999', 2),
      claims.promiseIfCurrent(7, 'any', 1),
    ],
    [true, false, true],
  )
})

test('effects are accepted under the promised term or a higher one, which then binds like a promise', () => {
  const claims = new Claims(() => {})
  claims.promise(5, 'a', 3)
  assert.deepEqual(
    [
      claims.promiseIfCurrent(5, 'a', 3),
      claims.promiseIfCurrent(5, 'b', 2),
      claims.promiseIfCurrent(5, 'b', 4),
    ],
    [true, false, true],
  )
  assert.deepEqual(
    [claims.holderOf(5), claims.termOf(5), claims.promiseIfCurrent(5, 'a', 3)],
    ['b', 4, false],
  )
})

test('a primary writing under a term that another owner failed to claim is not refused forever', () => {
  const claims = new Claims(() => {})
  claims.promise(5, 'self', 3)
  assert.equal(claims.promiseIfCurrent(5, 'other', 3), true)
  assert.equal(claims.holderOf(5), 'other')
})

test('an impossibly high term is refused in every message', () => {
  const claims = new Claims(() => {})
  claims.promise(5, 'a', 3)
  assert.deepEqual(
    [claims.promiseIfCurrent(5, 'b', 2 ** 31), claims.learn(5, 2 ** 31), claims.termOf(5)],
    [false, false, 3],
  )
})

test('a term promised by other owners is also binding, in favor of the primary that uses it', () => {
  const claims = new Claims(() => {})
  claims.learn(5, 7)
  claims.learn(5, 6)
  assert.deepEqual([claims.holderOf(5), claims.termOf(5)], ['', 7])
  assert.deepEqual(
    [claims.promiseIfCurrent(5, 'a', 6), claims.promiseIfCurrent(5, 'a', 7), claims.holderOf(5)],
    [false, true, 'a'],
  )
})

test('an owner that loses a slot before learning its promises acks nothing for it, and stops withholding acks because of it', () => {
  const reported: [slot: number, term: number][] = []
  const claims = new Claims((...what) => void reported.push(what))
  claims.promise(1, 'a', 4)
  claims.inform(1)
  claims.release(1)
  claims.release(2)
  assert.deepEqual(reported, [
    [1, 4],
    [2, Number.POSITIVE_INFINITY],
  ])
})
