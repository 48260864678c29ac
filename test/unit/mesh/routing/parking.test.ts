// Parked requests, which wait for their slot, and their limits.

import assert from 'node:assert/strict'
import test from 'node:test'
import { Args } from '../../../../resp/index.ts'
import { NO_OWNERS, Parking, POSTPONED } from '../../../../src/mesh/routing/forwarding/parking.ts'
import type { Session } from '../../../../src/redis/session/session.ts'
import { Pause } from '../../../../src/runtime/scheduling/pause.ts'

const quiet = { block() {}, unblock() {}, markDirty() {} }

function someone(): Session {
  return { connection: quiet, isBlocked: false } as unknown as Session
}

/** Like the router, postpones a resumed request that would overtake others. */
function createParking(run: (session: Session, args: Args) => void): Parking {
  const parking: Parking = new Parking(
    (session, args) => {
      if (parking.wouldOvertake(session)) parking.park(session, args, POSTPONED)
      else run(session, args)
    },
    () => {},
    () => 0,
    () => [],
    () => {},
  )
  return parking
}

test('a request over the limit is refused and counted, and freed capacity is reused', () => {
  let nowMs = 0
  const run: Session[] = []
  const expired: Session[] = []
  const parking = new Parking(
    (session) => void run.push(session),
    (session) => void expired.push(session),
    () => nowMs,
    () => [],
    () => {},
  )
  Object.assign(parking.limits, { countMax: 2, waitMs: 1000 })
  const [a, b, c] = [someone(), someone(), someone()]
  const park = (session: Session, slot: number) => parking.park(session, Args.from('GET', 'k'), slot)
  assert.deepEqual([park(a, 1), park(b, 2), park(c, 1)], [true, true, false])
  assert.deepEqual([parking.count, parking.counters.refused], [2, 1])
  parking.release(new Set([1]))
  assert.deepEqual(run, [a])
  assert.equal(park(c, 3), true)
  nowMs = 1000
  parking.onTick()
  assert.deepEqual([expired, parking.count], [[b, c], 0])
})

test('the bytes of all parked requests are limited, but a single long one is always accepted', () => {
  const parking = new Parking(
    () => {},
    () => {},
    () => 0,
    () => [],
    () => {},
  )
  parking.limits.bytesMax = 100
  const park = (session: Session, length: number) =>
    parking.park(session, Args.from('SET', 'k', 'x'.repeat(length)), 1)
  const [a, b, c] = [someone(), someone(), someone()]
  assert.deepEqual([park(a, 200), park(b, 1)], [true, false])
  parking.forget(a)
  assert.equal(parking.bytes, 0)
  assert.deepEqual([park(a, 20), park(b, 1), park(c, 100)], [true, true, false])
  assert.equal(parking.counters.refused, 2)
  parking.release(new Set([1]))
  assert.equal(parking.bytes, 0)
})

test('requests wait longer while the node starts, without delaying the timeouts of others', () => {
  let nowMs = 0
  const expired: Session[] = []
  const parking = new Parking(
    () => {},
    (session) => void expired.push(session),
    () => nowMs,
    () => [],
    () => {},
  )
  const [early, late] = [someone(), someone()]
  parking.park(early, Args.from('GET', 'k'), NO_OWNERS)
  parking.park(late, Args.from('GET', 'k'), 1)
  nowMs = parking.limits.waitMs
  parking.onTick()
  assert.deepEqual(expired, [late])
  nowMs = parking.limits.startMs
  parking.onTick()
  assert.deepEqual(expired, [late, early])
})

test('a request is not resumed when an earlier one has closed its session or has released it', () => {
  const sessions = [someone(), someone(), someone()]
  const run: number[] = []
  const parking: Parking = new Parking(
    (session) => {
      run.push(sessions.indexOf(session))
      parking.forget(sessions[1]!)
      parking.release(new Set([1]))
    },
    () => {},
    () => 0,
    () => [],
    () => {},
  )
  for (const session of sessions) parking.park(session, Args.from('INCR', 'k'), 1)
  parking.release(new Set([1]))
  assert.deepEqual(run, [0, 2])
})

for (const parksAgain of ['before', 'after']) {
  test(`a frame that parks again ${parksAgain} a long script stays ahead of later frames`, () => {
    const [early, script, late] = [someone(), someone(), someone()]
    const pause = new Pause()
    const request = Args.from('GET', 'k')
    const run: Session[] = []
    let isPending = true
    const parking = createParking((session) => {
      if (session === script && isPending) pause.stage = 'waiting'
      else if (isPending) parking.park(session, request, 1)
      else run.push(session)
    })
    for (const session of [early, script, late]) parking.tryPostpone(session, request)
    parking.releasePostponed(pause)
    if (parksAgain === 'after') parking.park(script, request, 1)
    const serve = (): void => {
      isPending = false
      parking.release(new Set([1]))
    }
    if (parksAgain === 'before') serve()
    pause.stage = 'off'
    pause.release()
    serve()
    const order = run.map((session) => [early, script, late].indexOf(session))
    assert.deepEqual(order, parksAgain === 'before' ? [0, 2] : [0, 1, 2])
  })
}

test('a request that is released by a postponed one runs next, and loses its position once it has run', () => {
  const sessions = [someone(), someone(), someone()] as const
  const request = Args.from('GET', 'k')
  const run: number[] = []
  const parking = createParking((session) => {
    run.push(sessions.indexOf(session))
    parking.release(new Set([1]))
  })
  parking.park(sessions[0], request, 1)
  for (const session of sessions.slice(1)) parking.tryPostpone(session, request)
  parking.releasePostponed(new Pause())
  assert.deepEqual(run.splice(0), [1, 0, 2])
  for (const session of sessions.toReversed()) parking.park(session, request, 2)
  parking.release(new Set([2]))
  assert.deepEqual(run, [2, 1, 0])
})
