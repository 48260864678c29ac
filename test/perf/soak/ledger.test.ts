/*
 * Tests the ledger, the soak test's checker: it must flag every wrong reply and no correct one.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { Prng } from '../../support/prng.ts'
import type { Reply } from '../../support/reply.ts'
import { Ledger, type Request } from './ledger.ts'

const OK: Reply = { type: 'status', value: 'OK' }
const NIL: Reply = { type: 'nil', value: '' }
const UNKNOWN: Reply = { type: 'error', value: 'TIMEOUT not confirmed in time' }
const REFUSED: Reply = { type: 'error', value: 'NOREPLICAS Not enough good replicas to write.' }

/** A ledger with one string key; requests are generated until the wanted one appears. */
class Fixture {
  readonly ledger = new Ledger(new Prng(5), 1)
  nowMs = 0

  want(wanted: (args: readonly string[]) => boolean): Request {
    for (let tries = 0; tries < 1000; tries++) {
      const request = this.ledger.next(++this.nowMs)!
      if (wanted(request.operation.args)) return request
      this.ledger.onReply(request, REFUSED, this.nowMs)
    }
    throw new Error('it never asks for that')
  }

  /** Writes a value without an expiry; returns the value. */
  put(reply: Reply = OK): string {
    const request = this.want((args) => args[0] === 'SET' && args.length === 3)
    this.ledger.onReply(request, reply, ++this.nowMs)
    return request.operation.args[2]!
  }

  get(reply: Reply): string[] {
    const request = this.want((args) => args[0] === 'GET')
    this.ledger.onReply(request, reply, ++this.nowMs)
    return this.ledger.violations
  }
}

const bulk = (value: string): Reply => ({ type: 'bulk', value })

test('an acknowledged write must exist', () => {
  const fixture = new Fixture()
  const value = fixture.put()
  assert.deepEqual(fixture.get(bulk(value)), [])
  assert.equal(fixture.get(NIL).length, 1)
  assert.deepEqual([fixture.ledger.lostCount, fixture.ledger.resurrectedCount], [1, 0])
})

test('an older value than the acknowledged one is a lost write', () => {
  const fixture = new Fixture()
  const old = fixture.put()
  fixture.put()
  fixture.get(bulk(old))
  assert.deepEqual([fixture.ledger.lostCount, fixture.ledger.resurrectedCount], [1, 0])
})

test('a deleted key must not come back', () => {
  const fixture = new Fixture()
  const value = fixture.put()
  const request = fixture.want(([name]) => name === 'DEL')
  fixture.ledger.onReply(request, { type: 'integer', value: '1' }, ++fixture.nowMs)
  assert.deepEqual(fixture.get(NIL), [])
  fixture.get(bulk(value))
  assert.deepEqual([fixture.ledger.lostCount, fixture.ledger.resurrectedCount], [0, 1])
})

test('a refused write must have no effect', () => {
  const fixture = new Fixture()
  const value = fixture.put()
  fixture.put(REFUSED)
  assert.deepEqual(fixture.get(bulk(value)), [])
})

test('after an unknown outcome a key may have either value, and no other', () => {
  for (const isDone of [false, true]) {
    const fixture = new Fixture()
    const before = fixture.put()
    const after = fixture.put(UNKNOWN)
    const name = 'r:0'
    fixture.nowMs += 60_000
    const request = fixture.want((args) => args[0] === 'GET' && args[1] === name)
    fixture.ledger.onReply(request, bulk(isDone ? after : before), ++fixture.nowMs)
    assert.deepEqual(fixture.ledger.violations, [])
  }
  const fixture = new Fixture()
  fixture.put()
  fixture.put(UNKNOWN)
  fixture.nowMs += 60_000
  const request = fixture.want((args) => args[0] === 'GET' && args[1] === 'r:0')
  fixture.ledger.onReply(request, NIL, ++fixture.nowMs)
  assert.equal(fixture.ledger.violations.length, 1)
})

test('a key with an expiry exists until then and disappears soon after', () => {
  const ended = (): { desk: Fixture; value: string; livesMs: number } => {
    const fixture = new Fixture()
    const value = fixture.put()
    const request = fixture.want(([name]) => name === 'PEXPIRE')
    fixture.ledger.onReply(request, { type: 'integer', value: '1' }, ++fixture.nowMs)
    return { desk: fixture, value, livesMs: Number(request.operation.args[2]) }
  }
  const early = ended()
  early.desk.nowMs += early.livesMs / 2
  early.desk.get(NIL)
  assert.equal(early.desk.ledger.lostCount, 1)
  const late = ended()
  late.desk.nowMs += late.livesMs + 5000
  late.desk.get(bulk(late.value))
  assert.equal(late.desk.ledger.resurrectedCount, 1)
  const right = ended()
  assert.deepEqual(right.desk.get(bulk(right.value)), [])
  right.desk.nowMs += right.livesMs + 5000
  assert.deepEqual(right.desk.get(NIL), [])
})

test('an unexpected error counts as a failure', () => {
  const fixture = new Fixture()
  fixture.get({ type: 'error', value: 'ERR something odd' })
  assert.equal(fixture.ledger.violations.length, 1)
})

test('a key with an unknown outcome gets a final value with an expiry, and is dropped once that is acknowledged', () => {
  for (const look of [REFUSED, UNKNOWN, NIL]) {
    const fixture = new Fixture()
    fixture.put()
    fixture.ledger.onReply(
      fixture.want(([name]) => name === 'DEL'),
      UNKNOWN,
      ++fixture.nowMs,
    )
    fixture.nowMs += 60_000
    fixture.ledger.onReply(
      fixture.want(([name, key]) => name === 'GET' && key === 'r:0'),
      look,
      ++fixture.nowMs,
    )
    for (const farewell of [REFUSED, UNKNOWN, OK]) {
      const request = fixture.ledger.next(++fixture.nowMs)!
      assert.deepEqual(request.operation.args.slice(0, 2), ['SET', 'r:0'])
      assert.equal(request.operation.args[3], 'PX')
      fixture.ledger.onReply(request, farewell, ++fixture.nowMs)
    }
    fixture.nowMs += 60_000
    for (let i = 0; i < 100; i++) {
      const request = fixture.ledger.next(++fixture.nowMs)!
      assert.notEqual(request.operation.key, 'r:0')
      fixture.ledger.onReply(request, REFUSED, fixture.nowMs)
    }
    assert.deepEqual(fixture.ledger.violations, [])
  }
})

test('a key with an unknown outcome that is part of a full read gets its final value once, after its last read', () => {
  const fixture = new Fixture()
  const { ledger } = fixture
  const before = fixture.put()
  fixture.put(UNKNOWN)
  for (let times = 0; times < 3; times++) {
    for (const request of ledger.readsOfAll(() => ++fixture.nowMs)) {
      const isInDoubt = request.operation.key === 'r:0'
      ledger.onReply(request, isInDoubt ? bulk(before) : NIL, ++fixture.nowMs)
    }
  }
  let farewells = 0
  let looks = 0
  for (let turn = 0; turn < 200; turn++) {
    if (turn === 100) fixture.nowMs += 60_000
    const request = ledger.next(++fixture.nowMs)!
    const isIts = request.operation.key === 'r:0'
    if (isIts && request.operation.isWrite) assert.equal(looks, ++farewells)
    else if (isIts) looks++
    const reply = !isIts ? REFUSED : request.operation.isWrite ? OK : bulk(before)
    ledger.onReply(request, reply, ++fixture.nowMs)
  }
  assert.deepEqual([looks, farewells, ledger.violations], [1, 1, []])
})
