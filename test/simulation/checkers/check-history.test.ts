/*
 * Tests the history checkers themselves: each must accept a valid history and reject an invalid one.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import type { Reply } from '../../support/reply.ts'
import {
  counterBounds,
  counterIsMonotonic,
  noResurrection,
  readsAreCurrent,
  setKeepsMembers,
} from './bounds.ts'
import { type Operation, recordReply } from './history.ts'
import { checkLinearizability, type Result } from './linearizability.ts'
import { modelOf } from './models.ts'

const OK: Reply = { type: 'status', value: 'OK' }
const NIL: Reply = { type: 'nil', value: '' }
const bulk = (value: string): Reply => ({ type: 'bulk', value })
const integer = (value: number): Reply => ({ type: 'integer', value: String(value) })
const array = (...values: string[]): Reply => ({ type: 'array', value: values.map(bulk) })

/** Builds an operation that runs `line` during the given interval. Without `reply`, its outcome is unknown. */
function op(fromMs: number, toMs: number, line: string, reply?: Reply): Operation {
  const args = line.split(' ')
  return {
    client: 'c',
    args: args,
    key: args[1]!,
    isWrite: !['GET', 'SMEMBERS', 'LRANGE'].includes(args[0]!),
    isOrdered: true,
    invokedMs: fromMs,
    returnedMs: reply === undefined ? Number.POSITIVE_INFINITY : toMs,
    outcome: reply === undefined ? 'open' : 'done',
    reply,
    node: 'n',
  }
}

function resultOf(...history: Operation[]): Result {
  return checkLinearizability(modelOf(history[0]!.key), history).result
}

test('a register: a read returns the last value, or one written concurrently', () => {
  const write = op(0, 10, 'SET r a', OK)
  assert.equal(resultOf(write, op(20, 30, 'GET r', bulk('a'))), 'linearizable')
  assert.equal(resultOf(write, op(5, 8, 'GET r', NIL), op(6, 9, 'GET r', bulk('a'))), 'linearizable')
  assert.equal(resultOf(write, op(20, 30, 'GET r', NIL)), 'impossible')
  assert.equal(resultOf(write, op(5, 6, 'GET r', bulk('a')), op(7, 8, 'GET r', NIL)), 'impossible')
})

test('a fenced write cannot take effect after a write that began after the fence', () => {
  const open = op(0, 0, 'SET r old')
  const fenced = { ...open, fencedMs: 10 }
  const overwritten = [op(20, 30, 'SET r new', OK), op(40, 50, 'GET r', bulk('old'))]
  assert.equal(resultOf(open, ...overwritten), 'linearizable')
  assert.equal(resultOf(fenced, ...overwritten), 'impossible')
  assert.equal(resultOf({ ...open, fencedMs: 25 }, ...overwritten), 'linearizable')
  // A write that changes nothing counts too, but a read does not.
  assert.equal(resultOf(fenced, op(20, 30, 'DEL r', integer(0)), overwritten[1]!), 'impossible')
  assert.equal(resultOf(fenced, op(20, 30, 'GET r', NIL), overwritten[1]!), 'linearizable')
  // The fenced write may still precede a write that would also be possible without it.
  const removed = [op(20, 30, 'SREM s b', integer(0)), op(40, 50, 'SMEMBERS s', array('a'))]
  assert.equal(resultOf({ ...op(0, 0, 'SADD s a'), fencedMs: 10 }, ...removed), 'linearizable')
})

test('a write with an unknown outcome may take effect late or never, but cannot be undone', () => {
  const first = op(0, 10, 'SET r a', OK)
  const open = op(20, 0, 'SET r b')
  assert.equal(resultOf(first, open, op(30, 40, 'GET r', bulk('a'))), 'linearizable')
  const late = [op(30, 40, 'GET r', bulk('a')), op(50, 60, 'GET r', bulk('b'))]
  assert.equal(resultOf(first, open, ...late), 'linearizable')
  const undone = [op(30, 40, 'GET r', bulk('b')), op(50, 60, 'GET r', bulk('a'))]
  assert.equal(resultOf(first, open, ...undone), 'impossible')
})

test('a counter: every increment returns the sum of all increments up to it', () => {
  const two = [op(0, 10, 'INCR c', integer(1)), op(5, 12, 'INCRBY c 100', integer(101))]
  assert.equal(resultOf(...two, op(20, 30, 'GET c', bulk('101'))), 'linearizable')
  assert.equal(resultOf(op(0, 10, 'INCR c', integer(1)), op(20, 30, 'INCR c', integer(1))), 'impossible')
  const open = op(15, 0, 'INCR c')
  assert.equal(resultOf(...two, open, op(20, 30, 'GET c', bulk('102'))), 'linearizable')
  assert.equal(resultOf(...two, open, op(20, 30, 'GET c', bulk('103'))), 'impossible')
})

test('SET NX on an existing key and HSETNX on an existing field write nothing', () => {
  const first = op(0, 10, 'SET d a NX', OK)
  assert.equal(resultOf(first, op(20, 30, 'SET d b NX', NIL), op(40, 50, 'GET d', bulk('a'))), 'linearizable')
  assert.equal(resultOf(first, op(20, 30, 'SET d b NX', OK)), 'impossible')
  assert.equal(resultOf(first, op(20, 30, 'DEL d', integer(1)), op(40, 50, 'SET d b NX', NIL)), 'impossible')
  const field = op(0, 10, 'HSETNX f a 1', integer(1))
  const other = op(5, 15, 'HSETNX f b 2', integer(1))
  const known = op(20, 30, 'HSETNX f b 3', integer(0))
  assert.equal(resultOf(field, other, known, op(40, 50, 'HGET f b', bulk('2'))), 'linearizable')
  assert.equal(resultOf(field, other, known, op(40, 50, 'HGET f b', bulk('3'))), 'impossible')
  assert.equal(resultOf(field, op(40, 50, 'HGET f a', NIL)), 'impossible')
})

test('reads with many concurrent writes are checked in few steps', () => {
  const writes = Array.from({ length: 40 }, (_, at) => op(0, 100 + at, 'INCR c', integer(40 - at)))
  const reads = Array.from({ length: 40 }, (_, at) => op(0, 200 + at, 'GET c', bulk(`${at + 1}`)))
  const { steps, result } = checkLinearizability(modelOf('c'), [...writes, ...reads])
  assert.equal(result, 'linearizable')
  assert.ok(steps < 5000, `${steps} steps`)
})

test('many increments with unknown outcomes are checked in few steps', () => {
  const open = Array.from({ length: 40 }, (_, at) => op(at, 0, 'INCR c'))
  const history = [...open, op(100, 110, 'GET c', bulk('17')), op(120, 130, 'GET c', bulk('39'))]
  const { steps, result } = checkLinearizability(modelOf('c'), history)
  assert.equal(result, 'linearizable')
  assert.ok(steps < 5000, `${steps} steps`)
})

test('a set: members are added and removed as requested', () => {
  const add = op(0, 10, 'SADD s a', integer(1))
  assert.equal(resultOf(add, op(20, 30, 'SMEMBERS s', array('a'))), 'linearizable')
  assert.equal(resultOf(add, op(20, 30, 'SMEMBERS s', array())), 'impossible')
  assert.equal(resultOf(add, op(20, 30, 'SADD s a', integer(1))), 'impossible')
})

test('a list: pushed elements are popped once, in order', () => {
  const pushes = [op(0, 10, 'RPUSH l a', integer(1)), op(11, 20, 'RPUSH l b', integer(2))]
  assert.equal(resultOf(...pushes, op(30, 40, 'LPOP l', bulk('a'))), 'linearizable')
  assert.equal(resultOf(...pushes, op(30, 40, 'LPOP l', bulk('b'))), 'impossible')
  const twice = [op(30, 40, 'LPOP l', bulk('a')), op(50, 60, 'LPOP l', bulk('a'))]
  assert.equal(resultOf(...pushes, ...twice), 'impossible')
})

test('a value with an expiry may disappear early, but never comes back', () => {
  const write = op(0, 10, 'SET m a PX 50', OK)
  assert.equal(resultOf(write, op(20, 30, 'GET m', NIL)), 'linearizable')
  const back = [op(20, 30, 'GET m', NIL), op(40, 50, 'GET m', bulk('a'))]
  assert.equal(resultOf(write, ...back), 'impossible')
})

test('counter bounds: at least all acknowledged increments, and at most all requested ones', () => {
  const done = op(0, 10, 'INCR c', integer(1))
  const open = op(0, 0, 'INCR c')
  assert.equal(counterBounds([done, open, op(20, 30, 'GET c', bulk('2'))]), undefined)
  assert.match(counterBounds([done, open, op(20, 30, 'GET c', NIL)])!, /0 although 1 had been confirmed/)
  assert.match(counterBounds([done, open, op(20, 30, 'GET c', bulk('3'))])!, /no more than 2/)
})

test('a growing counter never decreases between two reads', () => {
  const low = op(0, 10, 'GET c', bulk('4'))
  assert.equal(counterIsMonotonic([low, op(20, 30, 'GET c', bulk('4'))]), undefined)
  assert.equal(counterIsMonotonic([low, op(20, 30, 'GET c', bulk('3'))]), '3 after 4')
})

test('a read misses no earlier write', () => {
  const writes = [op(0, 10, 'SET r a', OK), op(20, 30, 'SET r b', OK)]
  assert.equal(readsAreCurrent([...writes, op(25, 40, 'GET r', bulk('a'))]), undefined)
  assert.equal(readsAreCurrent([...writes, op(35, 40, 'GET r', bulk('b'))]), undefined)
  assert.equal(readsAreCurrent([...writes, op(31, 0, 'SET r c'), op(35, 40, 'GET r', bulk('c'))]), undefined)
  assert.match(readsAreCurrent([...writes, op(35, 40, 'GET r', bulk('a'))])!, /b is missed/)
  assert.match(readsAreCurrent([...writes, op(15, 18, 'GET r', NIL)])!, /a is missed/)
})

test('a set has all added members and no removed ones, except for concurrent changes', () => {
  const add = op(0, 10, 'SADD s a', integer(1))
  const remove = op(20, 30, 'SREM s a', integer(1))
  assert.equal(setKeepsMembers([add, remove, op(40, 50, 'SMEMBERS s', array())]), undefined)
  assert.equal(setKeepsMembers([add, op(5, 0, 'SREM s a'), op(40, 50, 'SMEMBERS s', array())]), undefined)
  assert.match(setKeepsMembers([add, op(40, 50, 'SMEMBERS s', array())])!, /a is missing/)
  assert.match(setKeepsMembers([add, remove, op(40, 50, 'SMEMBERS s', array('a'))])!, /a has come back/)
})

test('a value written before a removal does not come back after it', () => {
  const write = op(0, 10, 'SET d a', OK)
  const remove = op(20, 30, 'DEL d', integer(1))
  assert.equal(noResurrection([write, remove, op(25, 40, 'GET d', bulk('a'))]), undefined)
  assert.match(noResurrection([write, remove, op(40, 50, 'GET d', bulk('a'))])!, /a is back/)
})

test('errors without effect count as refusals, -TIMEOUT as unknown, and any other error as a bug', () => {
  const error = (value: string): Reply => ({ type: 'error', value })
  const write = op(0, 0, 'SET r a')
  recordReply(write, error('NOREPLICAS Not enough good replicas to write.'), 5)
  assert.equal(write.outcome, 'failed')
  recordReply(write, error('TIMEOUT the write was run but not acknowledged'), 5)
  assert.equal(write.outcome, 'open')
  assert.equal(write.returnedMs, Number.POSITIVE_INFINITY)
  assert.throws(() => recordReply(write, error('NOTPRIMARY this node is not the primary of the slot'), 5))
})

test('a resent SET may take effect after a concurrent write, although its original has set the same value', () => {
  const original = [{ ...op(0, 0, 'SET r a'), fencedMs: 15 }, op(5, 10, 'GET r', bulk('a'))]
  const later = [op(30, 40, 'SET r b', OK), op(70, 80, 'GET r', bulk('a'))]
  assert.equal(resultOf(...original, op(20, 60, 'SET r a', OK), ...later), 'linearizable')
  assert.equal(resultOf(...original, op(20, 25, 'SET r a', OK), ...later), 'impossible')
})
