/*
 * Hand-written histories for the isolation checker. Most anomalies are paired with a valid history that differs in one
 * detail.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { findAnomalies } from './checker.ts'
import type { AnomalyKind, Outcome, Read, Transaction, Write } from './transaction.ts'

type Step = Read | Write

const read = (key: string, elements = '', database = 0): Read => ({ database, key, elements: [...elements] })
const append = (key: string, element: string, database = 0): Write => ({
  type: 'append',
  database,
  key,
  element,
})
const del = (key: string): Write => ({ type: 'delete', database: 0, key })
const flush = (database: number | 'all' = 0): Write => ({ type: 'flush', database })
const pop = (key: string, element?: string, isBlocking = false): Write => ({
  ...{ type: 'pop', database: 0, key, isBlocking },
  ...(element && { element }),
})
const SWAP: Write = { type: 'swap', databases: [0, 1] }

/** A transaction lasts 5 ms, so those that begin 10 ms apart are sequential. */
function transaction(outcome: Outcome, invokedMs: number, steps: readonly Step[]): Transaction {
  return {
    description: `request ${invokedMs}`,
    outcome,
    invokedMs,
    returnedMs: outcome === 'unknown' ? Number.POSITIVE_INFINITY : invokedMs + 5,
    reads: steps.filter((step) => 'elements' in step),
    writes: steps.filter((step) => 'type' in step),
  }
}

const ok = (atMs: number, ...steps: Step[]) => transaction('committed', atMs, steps)
const refused = (atMs: number, ...steps: Step[]) => transaction('refused', atMs, steps)
const unknown = (atMs: number, ...steps: Step[]) => transaction('unknown', atMs, steps)
const timedOut = (atMs: number, ...steps: Step[]) => ({ ...unknown(atMs, ...steps), fencedMs: atMs + 5 })

function kindsIn(history: readonly Transaction[]): AnomalyKind[] {
  return findAnomalies(history, (key) => key === 'evictable').map(({ kind }) => kind)
}

const assertValid = (...history: Transaction[]) => assert.deepEqual(kindsIn(history), [])
const assertFinds = (kind: AnomalyKind, ...history: Transaction[]) =>
  assert.deepEqual(kindsIn(history), [kind])

test('a script that timed out must not take effect after its guard has become false', () => {
  const scripts = [timedOut(0, read('a'), append('b', '1')), ok(10, read('b'), append('a', '2'))]
  assertValid(...scripts, ok(20, read('a', '2'), read('b')))
  const [anomaly, ...others] = findAnomalies([...scripts, ok(20, read('a', '2'), read('b', '1'))])
  assert.deepEqual(others, [])
  assert.deepEqual(anomaly!.text.split('\n'), [
    'write skew: no serial order exists',
    '  T1 precedes T2 (rw): it read b without 1',
    '  T2 precedes T1 (rw): it read a without 2',
    '  T1 (10.0..15.0 committed) request 10',
    '  T2 (0.0.. unknown, fenced at 5.0) request 0',
    '  An effect of T2 was seen by (20.0..25.0 committed) request 20',
  ])
})

test('real time orders transactions on different keys, unless they overlap or touch', () => {
  const write = { ...ok(0, append('a', '1')), returnedMs: 100 }
  const reader = { ...ok(0, read('a'), read('b', '2')), returnedMs: 100 }
  const history = (secondMs: number) => [
    write,
    ok(10, read('a', '1')),
    ok(secondMs, append('b', '2')),
    reader,
  ]
  assertFinds('dependency cycle', ...history(20))
  assertValid(...history(15))
  assertValid(...history(12))
})

test('stale reads, reads from the future and opposite write orders are cycles', () => {
  assertFinds('dependency cycle', ok(0, append('a', '1')), ok(10, read('a')), ok(20, read('a', '1')))
  assertValid(ok(0, append('a', '1')), ok(1, read('a')), ok(20, read('a', '1')))
  assertFinds('dependency cycle', ok(0, read('a', '1')), unknown(10, append('a', '1')))
  const writers = [ok(0, append('a', '1'), append('b', '1')), ok(1, append('a', '2'), append('b', '2'))]
  assertFinds('dependency cycle', ...writers, ok(10, read('a', '12'), read('b', '21')))
  assertValid(...writers, ok(10, read('a', '21'), read('b', '21')))
})

test('a refused write must not be seen, not even by the guard of a script that took effect', () => {
  assertFinds('refused but applied', refused(0, append('a', '1')), ok(10, read('a', '1')))
  const guarded = [refused(0, append('a', '1')), unknown(10, read('a', '1'), append('b', '2'))]
  assertValid(...guarded, ok(20, read('b')))
  assertFinds('refused but applied', ...guarded, ok(20, read('b', '2')))
})

test('an element is appended once and popped once', () => {
  assertFinds('applied twice', unknown(0, append('a', '1')), ok(10, read('a', '11')))
  assertFinds('applied twice', ok(0, append('a', '1')), ok(10, pop('a', '1')), ok(11, pop('a', '1')))
  assertFinds('unexplained element', ok(0, read('a', '1')))
})

test('two reads must agree on the neighbours of an element', () => {
  const writers = ['1', '2', '3'].map((element) => unknown(0, append('evictable', element)))
  const reads = (first: string, second: string) => [
    ok(10, read('evictable', first)),
    ok(20, read('evictable', second)),
  ]
  assertFinds('incompatible versions', ...writers, ...reads('12', '13'))
  assertFinds('incompatible versions', ...writers, ...reads('12', '2'))
  assertValid(...writers, ...reads('12', '3'))
})

test('a write must not be lost once it was acknowledged or seen', () => {
  assertFinds('lost write', ok(0, append('a', '1')), ok(10, read('a')))
  assertValid(unknown(0, append('a', '1')), ok(10, read('a')))
  assertFinds('lost write', unknown(0, append('a', '1')), ok(10, read('a', '1')), ok(20, read('a')))
})

test('a transaction takes effect as a whole', () => {
  const both = unknown(0, append('a', '1'), append('b', '1'))
  assertFinds('partial transaction', both, ok(10, read('a', '1'), read('b')))
  assertFinds('partial transaction', both, ok(10, read('a', '1')), ok(20, read('b')))
  assertValid(both, ok(10, read('b')), ok(20, read('a', '1')))
  const move = [ok(0, append('a', '1')), unknown(10, del('a'), append('b', '2'))]
  assertFinds('partial transaction', ...move, ok(20, read('a')), ok(30, read('b')))
  assertFinds('dependency cycle', ...move, ok(20, read('b', '2')), ok(30, read('a', '1')))
  assertValid(...move, ok(20, read('a')), ok(30, read('b', '2')))
})

test('a reported unknown outcome is fenced by a committed write to the same key, and by nothing else', () => {
  const late = [ok(10, append('a', '2')), ok(20, read('a', '21'))]
  assertFinds('dependency cycle', timedOut(0, append('a', '1')), ...late)
  assertValid(unknown(0, append('a', '1')), ...late)
  assertValid(timedOut(0, append('a', '1')), unknown(10, append('a', '2')), ok(20, read('a', '21')))
  assertValid(timedOut(0, append('a', '1')), ok(10, read('a'), append('b', '2')), ok(20, read('a', '1')))
})

test('only a removal that can come between an append and a read explains a missing element', () => {
  const [written, missing] = [ok(10, append('a', '1')), ok(30, read('a'))]
  for (const removal of [del('a'), flush(), flush('all'), pop('a'), SWAP]) {
    assertValid(written, unknown(20, removal), missing)
    assertValid(unknown(0, removal), written, missing)
    assertFinds('lost write', timedOut(0, removal), written, missing)
    assertFinds('lost write', written, refused(20, removal), missing)
    assertFinds('lost write', written, missing, unknown(40, removal))
  }
  for (const other of [del('b'), flush(1), pop('b')])
    assertFinds('lost write', written, unknown(20, other), missing)
})

test('a flush removes all earlier writes, at one instant', () => {
  assertFinds('dependency cycle', ok(0, append('a', '1')), ok(10, flush()), ok(20, read('a', '1')))
  assertFinds('dependency cycle', timedOut(0, append('a', '1')), ok(10, flush()), ok(20, read('a', '1')))
  assertValid(unknown(0, append('a', '1')), ok(10, flush()), ok(20, read('a', '1')))
  assertValid(ok(0, flush(), append('a', '1')), ok(10, read('a', '1')))
  const halfFlushed = [ok(0, append('a', '1'), append('b', '1')), unknown(10, flush())]
  assertFinds('dependency cycle', ...halfFlushed, ok(20, read('a')), ok(30, read('b', '1')))
  assertValid(...halfFlushed, ok(20, read('b', '1')), ok(30, read('a')))
})

test('an element follows the swaps of its database', () => {
  const swapped = [ok(0, append('a', '1')), ok(10, SWAP)]
  assertValid(...swapped, ok(20, read('a'), read('a', '1', 1)), ok(30, SWAP), ok(40, read('a', '1')))
  assertFinds('lost write', ...swapped, ok(20, read('a', '', 1)))
  assertFinds('unexplained element', ...swapped, ok(20, read('a', '1')))
  assertValid(...swapped, ok(20, flush(0)), ok(30, SWAP), ok(40, read('a', '1')))
  assertValid(...swapped, ok(20, flush(1)), ok(30, SWAP), ok(40, read('a')))
  const inDoubt = [ok(0, append('a', '1')), unknown(10, SWAP)]
  assertValid(...inDoubt, ok(20, read('a', '1')), ok(30, read('a', '1', 1)))
  assertFinds('unexplained element', ...inDoubt, ok(20, read('a', '1', 1)), ok(30, read('a', '1')))
})

test('an evictable key may disappear, but not return', () => {
  const evicted = [ok(0, append('evictable', '1')), ok(10, read('evictable'))]
  assertValid(...evicted)
  assertFinds('dependency cycle', ...evicted, ok(20, read('evictable', '1')))
})

test('a popped element stays popped, unless the reply to a blocking pop was lost', () => {
  const pushed = ok(0, append('a', '1'))
  assertFinds('dependency cycle', pushed, ok(10, pop('a', '1', true)), ok(20, read('a', '1')))
  const returns = [ok(20, read('a')), ok(30, read('a', '1'))]
  assertFinds('dependency cycle', pushed, unknown(10, pop('a')), ...returns)
  assertValid(pushed, unknown(10, pop('a', undefined, true)), ...returns)
  assertFinds('lost write', pushed, ok(10, append('a', '2')), ok(20, pop('a', '1')), ok(30, read('a')))
})
