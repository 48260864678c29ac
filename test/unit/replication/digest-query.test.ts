// Tests multi-slot digest queries: replies, refusals, retries and completion.

import assert from 'node:assert/strict'
import test from 'node:test'
import { DigestQuery } from '../../../src/replication/owner-queries/digest-query.ts'
import type { ExchangeDeps } from '../../../src/replication/owner-queries/key-pull.ts'
import type { Callback } from '../../../src/transport/link-ports.ts'

const DEADLINE_MS = 1000

interface Question {
  readonly to: string
  readonly deadlineMs: number
  readonly callback: Callback
}

/** A digest query for one slot, sent to these owners at time 0, with its requests and results. */
function queryOf(...ids: string[]) {
  const requests: Question[] = []
  const ended: boolean[] = []
  const peers = {
    request(
      to: string,
      _verb: unknown,
      _fields: unknown,
      _body: unknown,
      deadlineMs: number,
      callback: Callback,
    ) {
      requests.push({ to, deadlineMs, callback })
    },
  }
  const parts = {
    space: { tombstones: null },
    peers,
    deadlineMs: () => DEADLINE_MS,
  } as unknown as ExchangeDeps
  const events = {
    onReply() {},
    onEnd: (_query: DigestQuery, isComplete: boolean) => ended.push(isComplete),
  }
  const query = new DigestQuery(parts, events, 1)
  query.add(7, 0, ids)
  query.start(1, 0)
  return { requests, ended, query }
}

const REFUSED = { kind: 'failed', reason: 'refused', detail: 'placement differs' } as const
const SILENT = { kind: 'failed', reason: 'deadline', detail: '' } as const

test('a refused query is retried with exponential backoff until its deadline', () => {
  const { requests, ended, query } = queryOf('a', 'b')
  const times: number[] = []
  requests.shift()!.callback(REFUSED)
  requests.shift()
  for (let nowMs = 0; nowMs < 2 * DEADLINE_MS; nowMs += 10) {
    query.retry(nowMs)
    for (const { callback, deadlineMs, to } of requests.splice(0)) {
      times.push(nowMs)
      assert.deepEqual([to, deadlineMs], ['a', DEADLINE_MS - nowMs])
      callback(REFUSED)
    }
  }
  assert.deepEqual(times, [20, 60, 140, 300, 620])
  assert.deepEqual(ended, [])
})

test('a digest query ends when all owners have refused, without further requests', () => {
  const { requests, ended, query } = queryOf('a', 'b')
  for (const { callback } of requests.splice(0)) callback(REFUSED)
  assert.deepEqual([ended, query.isFinished], [[false], true])
  query.retry(500)
  assert.deepEqual(requests, [])
})

test('a query to an unresponsive or unreachable owner is not retried', () => {
  const { requests, query } = queryOf('a', 'b')
  requests[0]!.callback(SILENT)
  query.retry(500)
  assert.equal(requests.length, 2)
})
