/*
 * FLUSHALL while clients write. As with Redis no client gets an error or waits for more than the flush, earlier writes
 * are removed, and later ones stay.
 */
// runner: slots 1024

import assert from 'node:assert/strict'
import test from 'node:test'
import { type Operation, recordReply } from '../../../simulation/checkers/history.ts'
import { checkFlushes, runFlushes } from '../../../simulation/workloads/flushes.ts'
import type { ReplyType } from '../../../support/reply.ts'
import { firstSeeds, seeded } from '../../../support/seeded.ts'
import { sized } from '../../../support/thorough.ts'

const SEEDS = firstSeeds(sized(2, 10))

function run(offsetMs: number): (seed: number) => void {
  return (seed) => assert.deepEqual(runFlushes(seed, offsetMs), [])
}

// With these seeds writes in flight were refused because their owners flushed one after the other: their clients
// waited for half a second, and some got -TIMEOUT.
seeded('writers get no error and wait only briefly while databases are flushed', SEEDS, run(0))
seeded("flushes do not disturb writers when one node's clock is ahead", SEEDS, run(30))
seeded("flushes do not disturb writers when one node's clock is seconds behind", SEEDS, run(-3000))

function operation(atMs: number, args: readonly string[], type: ReplyType, value = ''): Operation {
  const base: Operation = {
    ...{ client: 'c', node: 'n', args: args, key: args[1]!, isWrite: true, isOrdered: true },
    ...{ invokedMs: atMs, returnedMs: Number.POSITIVE_INFINITY, outcome: 'open', reply: undefined },
  }
  recordReply(base, { type, value }, atMs + 1)
  return base
}

const SET = operation(0, ['SET', 'k', 'x'], 'status')
const FLUSH = operation(10, ['FLUSHALL', 'SYNC'], 'status')

test('the checker detects a key that survived a flush, a lost key, and a counter that kept its value', () => {
  const spared = [SET, FLUSH, operation(20, ['GET', 'k'], 'bulk')]
  const lost = [SET, operation(5, ['GET', 'k'], 'nil'), FLUSH]
  const remembered = [
    operation(0, ['INCR', 'c'], 'integer', '1'),
    FLUSH,
    operation(20, ['INCR', 'c'], 'integer', '2'),
  ]
  for (const [history, violation] of [
    [spared, /^older than a flush: /],
    [lost, /^lost: /],
    [remembered, /^too much: /],
  ] as const)
    assert.match(checkFlushes(history).join(), violation)
  assert.deepEqual(checkFlushes([SET, FLUSH, operation(20, ['GET', 'k'], 'nil')]), [])
})
