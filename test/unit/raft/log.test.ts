/*
 * Tests the log's limits, term tables and slot sets.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import * as fc from 'fast-check'
import { createCounters } from '../../../src/raft/counters.ts'
import { Hints } from '../../../src/raft/log/hints.ts'
import { commonIndex, type History, termAt } from '../../../src/raft/log/history.ts'
import { OLD_TERMS_MAX, RaftLog } from '../../../src/raft/log/raft-log.ts'
import { SlotSet } from '../../../src/raft/slot-set.ts'
import { ALL_SLOTS, ROOMY_LIMITS } from './toy-cluster.ts'
import { type Command, ToyStore } from './toy-store.ts'

/** One digit per entry, which is its term. */
function historyOf(text: string): History {
  const terms = [...text].map((term, at) => ({ term: Number(term), index: at + 1 }))
  return { terms: terms.filter(({ term }, at) => term !== terms[at - 1]?.term), lastIndex: text.length }
}

/** A log whose entries are all committed and trimmed. */
function trimmedLog(commands: readonly Command[], hintBytes: number, hintCount = 1000): RaftLog {
  const store = new ToyStore()
  const log = new RaftLog({ counters: createCounters(), store })
  for (const [at, command] of commands.entries())
    log.append({ kind: 'batch', bytes: store.execute([command], ALL_SLOTS, 1, at), term: 1, index: at + 1 })
  log.commitThrough(log.lastIndex)
  log.trimToFit({ ...ROOMY_LIMITS, logBytes: 0, hintBytes, hintCount }, 0)
  return log
}

test('two histories are equal up to the end of their last common term', () => {
  const cases = [
    ['1112', '1112', 4],
    ['111', '11', 2],
    ['1111', '1122', 2],
    ['1133', '1124', 2],
    ['22', '33', 0],
    ['', '1', 0],
  ] as const
  for (const [a, b, expected] of cases) {
    assert.equal(commonIndex(historyOf(a), historyOf(b)), expected, `${a} and ${b}`)
    assert.equal(commonIndex(historyOf(b), historyOf(a)), expected, `${b} and ${a}`)
  }
})

test('a log remembers a limited number of trimmed terms', () => {
  const log = new RaftLog({ counters: createCounters(), store: new ToyStore() })
  for (let term = 1; term <= 200; term++) log.append({ kind: 'start', term, index: term })
  log.commitThrough(200)
  log.trimThrough(200)
  assert.equal(log.terms.length, OLD_TERMS_MAX)
  assert.deepEqual([termAt(log, 1), termAt(log, 199), termAt(log, 201)], [undefined, 199, undefined])
})

test('hints name the keys of trimmed entries, until a flush or their limit', () => {
  const sets = ['a', 'b', 'c'].map((name): Command => ['set', `0:0:${name}`, 1])
  assert.deepEqual([...trimmedLog(sets, 1000).keysChanged(1, 3)!.takeAll()!], ['0:0:b', '0:0:c'])
  assert.equal(trimmedLog(sets, 100).keysChanged(1, 3), null)
  const flushed = trimmedLog([sets[0]!, ['flush', 0], sets[2]!], 1000)
  assert.equal(flushed.keysChanged(1, 3), null)
  assert.deepEqual([...flushed.keysChanged(2, 3)!.takeAll()!], ['0:0:c'])
})

test('all hints are dropped once they name too many different keys', () => {
  const setsOf = (names: string) => [...names].map((name): Command => ['set', `0:0:${name}`, 1])
  assert.deepEqual([...trimmedLog(setsOf('abab'), 1000, 2).keysChanged(0, 4)!.takeAll()!], ['0:0:a', '0:0:b'])
  const log = trimmedLog(setsOf('abcd'), 1000, 2)
  assert.equal(log.keysChanged(2, 4), null)
  assert.deepEqual([...log.keysChanged(3, 4)!.takeAll()!], ['0:0:d'])
})

test('all hints are dropped and counted once the oldest is too old, and later ones get the full time', () => {
  const counters = createCounters()
  const hints = new Hints(0, counters)
  const store = new ToyStore()
  const add = (index: number): void => {
    const bytes = store.execute([['set', `0:0:k${index}`, 1]], ALL_SLOTS, 1, index)
    hints.add(index, store.effectsOf(bytes), ROOMY_LIMITS)
  }
  const stateAt = (index: number, nowMs: number): number[] => {
    hints.expire(index, nowMs, 1000)
    return [hints.count, hints.coveredAfter, counters.hintsDropped]
  }
  assert.deepEqual(stateAt(0, 5000), [0, 0, 0])
  add(1)
  assert.deepEqual(stateAt(1, 5900), [1, 0, 0])
  add(2)
  assert.deepEqual(stateAt(2, 6000), [2, 0, 0])
  assert.deepEqual(stateAt(2, 6001), [0, 2, 2])
  assert.equal(hints.bytes, 0)
  add(3)
  assert.deepEqual(stateAt(3, 6100), [1, 2, 2])
  assert.deepEqual(stateAt(3, 7101), [0, 3, 3])
})

test('slot sets behave like sets of numbers', async () => {
  const all = Array.from({ length: 12 }, (_, slot) => slot)
  const setOf = (slots: readonly number[]): SlotSet =>
    SlotSet.of(...slots.map((slot) => ({ start: slot, end: slot + 1 })))
  await fc.assert(
    fc.property(fc.subarray(all), fc.subarray(all), (a, b) => {
      const common = a.filter((slot) => b.includes(slot))
      assert.deepEqual(
        all.filter((slot) => setOf(a).has(slot)),
        a,
      )
      assert.deepEqual(setOf(a).union(setOf(b)), setOf([...a, ...b]))
      assert.deepEqual(setOf(a).intersection(setOf(b)), setOf(common))
      assert.deepEqual(setOf(a).without(setOf(b)), setOf(a.filter((slot) => !b.includes(slot))))
      assert.equal(setOf(a).overlaps(setOf(b)), common.length > 0)
      assert.equal(setOf(a).isSubsetOf(setOf(b)), common.length === a.length)
    }),
  )
  assert.equal(`${setOf([0, 1, 2, 5])}`, '0-2,5')
})

test('changed keys are listed in bounded steps, each once, also if the log is trimmed meanwhile', () => {
  const store = new ToyStore()
  const log = new RaftLog({ counters: createCounters(), store })
  for (let index = 1; index <= 2500; index++) {
    const bytes = store.execute([['set', index < 2500 ? '0:0:hot' : '0:0:last', 1]], ALL_SLOTS, 1, index)
    log.append({ kind: 'batch', bytes, term: 1, index })
  }
  const changed = log.keysChanged(0, 2500)!
  log.commitThrough(2500)
  log.trimThrough(2500)
  assert.deepEqual([changed.take(10), changed.take(10), changed.take(10)], [['0:0:hot'], [], ['0:0:last']])
  assert.ok(changed.isDone)
})
