// Checks that unused memory is returned to the OS once, and only while the node is idle.

import assert from 'node:assert/strict'
import test from 'node:test'
import { IdleMemory } from '../../../../src/node/standalone/idle-memory.ts'
import { Pressure } from '../../../../src/runtime/scheduling/pressure.ts'

const MIB = 2 ** 20

class Host {
  external = 300 * MIB
  values = 0
  log = 0
  garbage = 0
  collections = 0
  looks = 0
  readonly pressure = new Pressure()
  readonly memory = new IdleMemory(
    {
      externalBytes: () => this.external + this.values + this.log + this.garbage,
      storeBytes: () => this.values,
      logBytes: () => this.log,
      dropIdleSegments: () => void this.looks++,
      collectGarbage: (done) => {
        this.collections++
        this.garbage = 0
        done()
      },
    },
    this.pressure,
  )
  #nowMs = 0

  rest(looks: number): void {
    for (let look = 0; look < looks; look++) this.memory.onCycle((this.#nowMs += 5000))
  }
}

test('off-heap garbage is collected while the node is idle, and only if there is any', () => {
  const host = new Host()
  host.rest(10)
  assert.equal(host.collections, 0)
  host.garbage = 500 * MIB
  host.rest(10)
  assert.deepEqual([host.collections, host.garbage], [1, 0])
})

test('live data is not mistaken for garbage, even after a collection', () => {
  const host = new Host()
  host.rest(1)
  host.values = 900 * MIB
  host.rest(10)
  assert.equal(host.collections, 0)
  host.external += 256 * MIB
  host.rest(10)
  assert.equal(host.collections, 1)
})

test('a log that has filled up causes no collection, but the memory that it gives up does', () => {
  const host = new Host()
  host.rest(1)
  host.log = 64 * MIB
  host.rest(10)
  assert.equal(host.collections, 0)
  host.garbage = host.log
  host.log = 0
  host.rest(2)
  assert.equal(host.collections, 1)
})

test('no collection runs while the event loop is lagging', () => {
  const host = new Host()
  host.rest(1)
  host.garbage = 500 * MIB
  host.pressure.expectCycle(0)
  host.pressure.onCycle(900)
  host.rest(3)
  assert.equal(host.collections, 0)
  for (let cycle = 0; cycle < 20; cycle++) host.pressure.onCycle(0)
  host.rest(1)
  assert.equal(host.collections, 1)
})

test('there is no collection while memory outside the heap keeps changing', () => {
  const host = new Host()
  host.rest(1)
  for (let look = 1; look <= 10; look++) {
    host.garbage = look * 100 * MIB
    host.rest(1)
  }
  assert.equal(host.collections, 0)
  host.rest(1)
  assert.equal(host.collections, 1)
})
