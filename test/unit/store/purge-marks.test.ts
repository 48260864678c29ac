// Tests purge marks: the term and version up to which a slot may treat an unknown key as deleted.

import assert from 'node:assert/strict'
import test from 'node:test'
import { Hlc } from '../../../src/store/hybrid-logical-clock.ts'
import { PurgeMarks } from '../../../src/store/purge-marks.ts'

const SLOT = 7
const NOW_MS = 1_800_000_000_000
const at = (seconds: number): number => new Hlc().next(NOW_MS + seconds * 1000, 0)

/** Returns the marks after purging a tombstone written in term 3 at second 10. */
function purged(caughtUpMs = NOW_MS + 10_000): PurgeMarks {
  const marks = new PurgeMarks()
  marks.onTombstone(SLOT, at(10), 3)
  marks.onPurged(SLOT, at(10), 3, caughtUpMs)
  return marks
}

test('a mark covers earlier writes in its slot and those of a deposed primary, but not terms that have restarted', () => {
  const marks = purged()
  const covers = (seconds: number, term: number): boolean => marks.covers(SLOT, at(seconds), term)
  assert.deepEqual([covers(10, 3), covers(11, 3), covers(0, 4)], [true, false, false])
  assert.deepEqual([covers(20, 2), covers(200, 2), marks.covers(SLOT + 1, at(0), 1)], [true, false, false])
})

test('a mark rises only as far as the copy has caught up, and no further than the purged tombstones', () => {
  const marks = purged(0)
  marks.advance(false, () => false)
  assert.equal(marks.versions[SLOT], 0)
  marks.onTombstone(SLOT, at(20), 3)
  marks.advance(false, () => true)
  assert.equal(marks.versions[SLOT], at(10))
  marks.onTombstone(SLOT, at(30), 3)
  marks.onPurged(SLOT, at(30), 3, 0)
  assert.equal(marks.versions[SLOT], at(20))
})

test('when capacity is low, slots catch up before their tombstones are dropped', () => {
  const marks = new PurgeMarks()
  marks.onTombstone(SLOT, at(10), 3)
  marks.advance(false, () => assert.fail('no primary is asked while there is room'))
  marks.advance(true, () => true)
  marks.onPurged(SLOT, at(10), 3, 0)
  assert.equal(marks.versions[SLOT], at(10))
})

test('after a rollback, a slot has no mark until it catches up again', () => {
  const marks = purged()
  marks.suspend(SLOT, NOW_MS + 50_000)
  marks.onPurged(SLOT, at(10), 3, NOW_MS + 10_000)
  marks.advance(false, (_, sinceMs) => sinceMs < NOW_MS + 50_000)
  assert.equal(marks.versions[SLOT], 0)
  marks.advance(false, () => true)
  assert.equal(marks.versions[SLOT], at(10))
})

test('a node that deliberately drops keys has no marks', () => {
  const marks = purged()
  marks.disable()
  marks.adopt(SLOT, at(20), 3)
  assert.equal(marks.covers(SLOT, at(0), 1), false)
})
