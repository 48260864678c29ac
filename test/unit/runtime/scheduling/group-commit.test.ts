/*
 * Tests which event loop iteration commits a group of writes.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import {
  GATHER_MS,
  GroupCommit,
  LONE_GROUPS_MIN,
  RETRY_INTERVAL,
} from '../../../../src/runtime/scheduling/group-commit.ts'

/** Takes the write count for each iteration. Returns the commit size at the end of each, or '-' for no commit. */
function commitsOf(rounds: readonly number[], roundMs = 0): (number | '-')[] {
  const due: (() => void)[] = []
  const commits: number[] = []
  let [written, committed, nowMs] = [0, 0, 0]
  const group = new GroupCommit({
    writeCount: () => (written > committed ? written : 0),
    flush: () => {
      commits.push(written - committed)
      committed = written
    },
    soon: (run) => due.push(run),
    monotonicMs: () => nowMs,
  })
  group.wake()
  return rounds.map((writes) => {
    written += writes
    nowMs += roundMs
    if (writes > 0) group.wake()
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

/** Takes the number of inputs for each iteration, each with one write. Returns the commit sizes, and the number of immediates. */
function commitsOfInputs(rounds: readonly number[]): { sizes: number[]; immediateCount: number } {
  const due: (() => void)[] = []
  const result = { sizes: [] as number[], immediateCount: 0 }
  let open = 0
  const group = new GroupCommit({
    writeCount: () => open,
    flush: () => {
      result.sizes.push(open)
      open = 0
    },
    soon: (run) => {
      due.push(run)
      result.immediateCount++
    },
    monotonicMs: () => 0,
  })
  for (const inputCount of rounds) {
    for (let input = 0; input < inputCount; input++) {
      group.onInputStart()
      open++
      group.wake()
      group.onInputEnd()
    }
    while (due.length > 0) due.shift()!()
  }
  return result
}

test('the writes of a lone client rarely wait for an immediate', () => {
  const { immediateCount, sizes } = commitsOfInputs(new Array(3 * RETRY_INTERVAL).fill(1))
  assert.equal(sizes.length, 3 * RETRY_INTERVAL)
  assert.equal(immediateCount, 2 * (LONE_GROUPS_MIN + 3))
})

test('groups form again when other clients join a lone one', () => {
  const { sizes } = commitsOfInputs([...new Array(RETRY_INTERVAL - 3).fill(1), 50, 50, 50])
  assert.deepEqual(sizes.slice(RETRY_INTERVAL - 3), [1, 1, 48, 50, 50])
})
