/*
 * Tests which event loop iteration commits a group of writes.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { GATHER_MS, GroupCommit } from '../../../../src/runtime/scheduling/group-commit.ts'

/** Takes the write count for each iteration. Returns the commit size at the end of each, or '-' for no commit. */
function commitsOf(rounds: readonly number[], roundMs = 0): (number | '-')[] {
  const due: (() => void)[] = []
  const commits: number[] = []
  let [written, committed, nowMs] = [0, 0, 0]
  const { wake } = new GroupCommit({
    writeCount: () => (written > committed ? written : 0),
    flush: () => {
      commits.push(written - committed)
      committed = written
    },
    soon: (run) => due.push(run),
    monotonicMs: () => nowMs,
  })
  wake()
  return rounds.map((writes) => {
    written += writes
    nowMs += roundMs
    if (writes > 0) wake()
    for (const run of due.splice(0)) run()
    return commits.shift() ?? '-'
  })
}

test('writes are committed together in the first iteration with no new writes', () => {
  assert.deepEqual(commitsOf([30, 15, 5, 0, 0, 1, 0]), ['-', '-', '-', 50, '-', '-', 1])
})

test('an iteration without writes does not wait', () => {
  assert.deepEqual(commitsOf([0, 0]), [0, '-'])
})

test('a continuous stream of writes does not starve the commit', () => {
  assert.deepEqual(commitsOf([1, 1, 1, 1, 1, 1], GATHER_MS / 2), ['-', '-', 3, '-', '-', 3])
})
