/*
 * Verifies with handwritten histories that the checker of `npm run sim -- local-reads` detects each kind of violation.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import type { Request } from '../workloads/local-reads/requests.ts'
import { type CheckedOperation, checkLocalReads, type Delivery } from './local-reads-checker.ts'

const BOUND_MS = 100
const SHARDED = { mayBeSharded: true }

/** Parses `TIME NODE COMMAND KEY RESULT...`. The operation takes 1 ms, and has its own connection by default. */
function operation(
  line: string,
  overrides: Partial<CheckedOperation> = {},
  meaning: Request['meaning'] = 'version',
): CheckedOperation {
  const [time, node = '', command = '', key = '', ...results] = line.split(' ')
  const isWrite = command === 'INCR'
  const args = [command, key]
  return {
    client: line,
    node,
    args,
    key,
    isWrite,
    isOrdered: isWrite,
    session: 'connection',
    request: { args, isWrite, keys: [key], meaning, announcement: line },
    invokedMs: Number(time),
    invokedWallMs: Number(time),
    returnedMs: Number(time) + 1,
    outcome: 'done',
    reply: { type: 'array', value: results.map((value) => ({ type: 'bulk', value })) },
    mayBeFromOwnCopy: false,
    mayBeSharded: false,
    mayExpireLate: false,
    ...overrides,
  }
}

function violatedRules(history: (string | CheckedOperation)[], deliveries: Delivery[] = []): string[] {
  const operations = history.map((entry) => (typeof entry === 'string' ? operation(entry) : entry))
  return checkLocalReads(operations, deliveries, BOUND_MS).map((violation) => violation.split(/:\s/)[1]!)
}

test('a cached read may be stale only within the bound, and a quorum read not at all', () => {
  const quorumRead = operation('20 y GET a 0', { isOrdered: true })
  assert.deepEqual(violatedRules(['10 x INCR a 1', '110 y GET a 0']), [])
  assert.deepEqual(violatedRules(['10 x INCR a 1', '112 y GET a 0']), ['staleness bound'])
  assert.deepEqual(violatedRules(['10 x INCR a 1', quorumRead]), ['staleness bound'])
})

test('a cached read shows neither a lost write nor one that was never sent', () => {
  const lost = operation('10 x INCR a', { outcome: 'open' })
  assert.deepEqual(violatedRules([lost, '20 y GET a 1', '30 x INCR a 1']), ['lost write'])
  assert.deepEqual(violatedRules(['20 y GET a 1']), ['never written'])
})

test('a node, a connection and a token show their own writes in both modes', () => {
  for (const mode of [{}, SHARDED]) {
    assert.deepEqual(violatedRules(['10 x INCR a 1', operation('20 x GET a 0', mode)]), ['node order'])
    for (const session of ['connection', 'token'] as const) {
      const client = { ...mode, client: 'one', session }
      const history = [operation('10 x INCR a 1', client), operation('10 x GET a 0', client)]
      assert.deepEqual(violatedRules(history), [`${session} order`])
    }
  }
})

test('replies and messages order different keys only in single-primary mode', () => {
  const writes = ['10 x INCR a 1', '20 x INCR b 1']
  const message = { announcement: writes[1]!, node: 'y', atMs: 30 }
  assert.deepEqual(violatedRules([...writes, '30 y GET b 1', '40 y GET a 0']), ['node order across keys'])
  assert.deepEqual(violatedRules([...writes, '40 y GET a 0'], [message]), ['node order across keys'])
  assert.deepEqual(violatedRules([...writes, '30 y GET b 1', operation('40 y GET a 0', SHARDED)]), [])
})

test('partial transactions and expired values are violations', () => {
  const partial = operation('20 y MGET a 1 0', {}, 'balances')
  assert.deepEqual(violatedRules(['10 x INCR a 1', partial]), ['partial transaction'])
  assert.deepEqual(violatedRules([operation('20 y GET a 15', {}, 'deadline')]), ['expired 5 ms ago'])
})
