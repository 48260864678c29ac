// A digest query to the owners of many slots: replies, refusals, retries and its end.

import assert from 'node:assert/strict'
import test from 'node:test'
import { DigestQuery } from '../../src/replication/owner-queries/digest-query.ts'
import type { ExchangeParts } from '../../src/replication/owner-queries/key-pull.ts'
import type { Answered } from '../../src/transport/link-ports.ts'

const DEADLINE_MS = 1000

interface Question {
  readonly to: string
  readonly deadlineMs: number
  readonly answered: Answered
}

/** A digest query for one slot, sent to these owners at time 0, with its requests and results. */
function queryOf(...ids: string[]) {
  const asked: Question[] = []
  const ended: boolean[] = []
  const peers = {
    ask(
      to: string,
      _verb: unknown,
      _fields: unknown,
      _body: unknown,
      deadlineMs: number,
      answered: Answered,
    ) {
      asked.push({ to, deadlineMs, answered })
    },
  }
  const parts = {
    space: { tombstones: null },
    peers,
    deadlineMs: () => DEADLINE_MS,
  } as unknown as ExchangeParts
  const events = {
    onAnswer() {},
    onEnd: (_query: DigestQuery, isComplete: boolean) => ended.push(isComplete),
  }
  const query = new DigestQuery(parts, events, 1)
  query.add(7, 0, ids)
  query.start(1, 0)
  return { asked, ended, query }
}

const REFUSED = { kind: 'failed', reason: 'refused', detail: 'placement differs' } as const
const SILENT = { kind: 'failed', reason: 'deadline', detail: '' } as const

test('an owner that refuses is asked again with exponential backoff, within the deadline of the query', () => {
  const { asked, ended, query } = queryOf('a', 'b')
  const times: number[] = []
  asked.shift()!.answered(REFUSED)
  asked.shift()
  for (let nowMs = 0; nowMs < 2 * DEADLINE_MS; nowMs += 10) {
    query.askAgain(nowMs)
    for (const { answered, deadlineMs, to } of asked.splice(0)) {
      times.push(nowMs)
      assert.deepEqual([to, deadlineMs], ['a', DEADLINE_MS - nowMs])
      answered(REFUSED)
    }
  }
  assert.deepEqual(times, [20, 60, 140, 300, 620])
  assert.deepEqual(ended, [])
})

test('a digest query ends when all owners have refused, without further requests', () => {
  const { asked, ended, query } = queryOf('a', 'b')
  for (const { answered } of asked.splice(0)) answered(REFUSED)
  assert.deepEqual([ended, query.isOver], [[false], true])
  query.askAgain(500)
  assert.deepEqual(asked, [])
})

test('an owner that is silent or unreachable is not asked again', () => {
  const { asked, query } = queryOf('a', 'b')
  asked[0]!.answered(SILENT)
  query.askAgain(500)
  assert.equal(asked.length, 2)
})
