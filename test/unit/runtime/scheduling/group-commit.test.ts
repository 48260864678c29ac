/*
 * Tests which event loop iteration commits a group of writes.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import {
  FRUITLESS_GROUPS_MAX,
  GATHER_MS,
  GroupCommit,
  RETRY_INTERVAL,
} from '../../../../src/runtime/scheduling/group-commit.ts'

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

test('a lone client rarely waits for an empty iteration, and groups form again when others join it', () => {
  const lone = (count: number): number[] => Array.from({ length: count }, () => [1, 0]).flat()
  const waitsIn = (commits: (number | '-')[]): number =>
    commits.filter((size, at) => at % 2 === 1 && size === 1).length
  assert.equal(waitsIn(commitsOf(lone(3 * RETRY_INTERVAL))), FRUITLESS_GROUPS_MAX + 3)
  const commits = commitsOf([...lone(RETRY_INTERVAL - 2), 5, 5, 5, 0, 5, 5, 0])
  assert.deepEqual(commits.slice(-7), [5, '-', '-', 10, '-', '-', 10])
})
