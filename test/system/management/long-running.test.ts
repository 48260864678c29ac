/*
 * Tests the CLI commands that track long-running operations, using a scripted sequence of overviews.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { MOVING } from '../../../src/node/management/health.ts'
import type { Invocation } from '../../../src/process/cli/invocation.ts'
import { changeFactor, placement } from '../../../src/process/cli/long-running.ts'

test('a replication factor change completes only when all nodes report it done and all keys are served', async () => {
  const serving = { state: 'serving', stats: { slotsImporting: 0 } }
  const done = { replicationFactor: 2, state: 'degraded', summary: 'Done.', problems: [], nodes: [serving] }
  const overviews = [
    { ...done, summary: 'Slow.', nodes: [serving, { state: 'slow', stats: null }] },
    { ...done, summary: 'Down.', state: 'down' },
    { ...done, summary: 'Moving.', problems: [{ text: MOVING }] },
    done,
  ]
  const api = { request: async () => ({}), overview: async () => overviews.shift() }
  const invocation = { api, operand: '2', terminal: { err: { write() {} } } }
  const { isOk, text } = await changeFactor(invocation as unknown as Invocation)
  assert.deepEqual([isOk, text], [true, 'The replication factor is 2. Done.'])
})

test('a change that a later one has replaced ends with an error', async () => {
  const mesh = { mode: 'sharded', phase: 'sharded', primary: null, standbys: [] }
  const overview = { replicationFactor: 3, placement: mesh, state: 'ok', problems: [], nodes: [] }
  const api = { request: async () => ({ message: '' }), overview: async () => overview }
  const invocationOf = (operand: string): Invocation =>
    ({ api, operand, terminal: { err: { write() {} } } }) as unknown as Invocation
  await Promise.all([
    assert.rejects(changeFactor(invocationOf('2')), /another request has set the replication factor to 3/),
    assert.rejects(
      placement(invocationOf('single-primary')),
      /another request has set the placement to sharded/,
    ),
  ])
})
