// Tests slot streams with large values: an owner that restarts empty has all of them before it reports ready.

import assert from 'node:assert/strict'
import test from 'node:test'
import { threeOwners, write } from './owners-scenarios.ts'
import type { OwnersSimulation, SimulatedOwner } from './owners-simulation.ts'

/** The other owners push nothing, so every key of the restarted node comes from its own recovery. */
function restartThird(world: OwnersSimulation): SimulatedOwner {
  for (const { repairs } of world.nodes) repairs.offer = () => {}
  world.kill(2)
  const node = world.restart(2)
  for (let ms = 0; ms < 2000 && !node.isReady; ms++) world.run(1)
  assert.equal(node.isReady, true)
  return node
}

test('a slot stream carries a value that is longer than an ordinary frame', () => {
  const { simulation: world, nodes, key } = threeOwners()
  const offset = 65 * 2 ** 20
  write(nodes[0], `SETRANGE ${key} ${offset} end`, nodes[1])
  assert.equal(restartThird(world).run(`GETRANGE ${key} ${offset} -1`), '$3\r\nend\r\n')
})

test('a frame of a slot stream ends with the value that fills it, and each value is sent once', () => {
  const { simulation: world, nodes, key } = threeOwners()
  const [first, second] = nodes
  const count = 50
  for (let i = 0; i < count; i++) {
    write(first, `SETRANGE {${key}}:long:${i} ${first.contents.limits.frameBytes} end`, second)
    write(first, `SET {${key}}:short:${i} v`, second)
    write(first, `SET {${key}}:expired:${i} v PX 1`, second)
  }
  const third = restartThird(world)
  assert.ok(third.countRequests('stream') >= count, `${third.countRequests('stream')} frames`)
  assert.equal(first.contents.counters.entries + second.contents.counters.entries, 2 * count)
  for (let i = 0; i < count; i++)
    assert.ok(third.has(`{${key}}:long:${i}`) && third.has(`{${key}}:short:${i}`))
})

test('a slot stream counts an entry too large for any frame and sends the rest', () => {
  const { simulation: world, nodes, key } = threeOwners()
  const [first, second] = nodes
  for (const { replies, contents } of nodes)
    contents.limits.entryBytesMax = replies.limits.entryBytesMax = 1000
  write(first, `SETRANGE {${key}}:long 2000 end`, second)
  write(first, `SET ${key} v`, second)
  const third = restartThird(world)
  assert.deepEqual([third.has(`{${key}}:long`), third.has(key)], [false, true])
  assert.equal(first.contents.counters.oversized + second.contents.counters.oversized, 1)
  // The restarted node then compares versions with the other owner, and that pull fails too.
  assert.equal(first.replies.counters.oversized + second.replies.counters.oversized, 1)
})
