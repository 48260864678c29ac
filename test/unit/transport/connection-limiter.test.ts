// Tests which connection is evicted when a port reaches its connection limit.

import assert from 'node:assert/strict'
import test from 'node:test'
import { ConnectionLimiter } from '../../../src/transport/connection-limiter.ts'

const known = () => true
const unknown = () => false

class Listener {
  readonly busy = new Set<string>()
  readonly closed: string[] = []
  readonly places = new ConnectionLimiter<string>(
    { countMax: 6, perHostMax: 4, knownCountMax: 2 },
    (guest) => !this.busy.has(guest),
    (guest) => this.closed.push(guest),
  )

  /** `a1` is a connection from host `a`. */
  connect(guest: string, isKnown = unknown): boolean {
    if (!this.places.tryAdmit(guest[0]!, isKnown)) return false
    this.places.add(guest, guest[0]!)
    return true
  }
}

test("at the per-address limit, that address's oldest idle connection is closed", () => {
  const listener = new Listener()
  for (const guest of ['a1', 'a2', 'a3', 'a4']) assert.ok(listener.connect(guest))
  listener.busy.add('a1')
  assert.ok(listener.connect('a5'))
  assert.deepEqual(listener.closed, ['a2'])
  for (const guest of ['a3', 'a4', 'a5']) listener.busy.add(guest)
  assert.ok(!listener.connect('a6'))
  assert.deepEqual({ ...listener.places.counters }, { evicted: 1, refused: 1 })
})

test('above the total limit the address with the most idle connections loses one', () => {
  const listener = new Listener()
  for (const guest of ['b1', 'b2', 'a1', 'a2', 'a3', 'c1']) assert.ok(listener.connect(guest))
  assert.ok(listener.connect('d1'))
  assert.deepEqual(listener.closed, ['a1'])
  listener.places.remove('b1')
  assert.ok(listener.connect('d2'))
  assert.deepEqual(listener.closed, ['a1'], 'there was a place')
})

test('known addresses have reserved capacity when no connection is idle', () => {
  const listener = new Listener()
  for (const guest of ['a1', 'a2', 'a3', 'b1', 'b2', 'b3']) {
    listener.connect(guest)
    listener.busy.add(guest)
  }
  assert.ok(!listener.connect('c1'))
  assert.ok(listener.connect('m1', known))
  assert.ok(listener.connect('m2', known))
  listener.busy.add('m1').add('m2')
  assert.ok(!listener.connect('m3', known))
  assert.equal(listener.places.count, 8)
})
