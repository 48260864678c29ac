/*
 * Requests whose frame or reply was lost: nothing runs twice, a request that never arrived is known not to have run,
 * and a slow peer gets no repeated requests.
 */
import assert from 'node:assert/strict'
import { Buffer } from 'node:buffer'
import test from 'node:test'
import type { Outcome } from '../../src/transport/link-ports.ts'
import { ReplyMemory } from '../../src/transport/reply-memory.ts'
import { verbs } from '../../src/transport/verbs.ts'
import { MeshWorld, type NodeOptions } from './mesh-world.ts'

const BOTH: NodeOptions = { features: ['inquiry'] }

/** Two nodes: what `b` has served, and what `a` received, by the number in the body. */
function pair(options: NodeOptions = BOTH, delayMs = 0) {
  const world = new MeshWorld()
  const [a, b] = [world.node('a', options), world.node('b', options)]
  const served: number[] = []
  const told = new Map<number, string>()
  b.verbs.bind('forward', (from, { body, correlation }) => {
    const number = body.readUInt32LE(0)
    served.push(number)
    const reply = Buffer.from(`done ${number}`)
    world.clock.after(delayMs, () => from.answer(correlation, [], reply))
  })
  world.meet()
  a.pool.to('b')
  world.run(10)
  const ask = (number: number): void => {
    const body = Buffer.alloc(4)
    body.writeUInt32LE(number)
    a.pool.ask('b', verbs.forward, [1], body, 4000, (outcome: Outcome) => {
      assert.ok(!told.has(number), 'told once')
      told.set(number, outcome.kind === 'answer' ? outcome.body.toString() : outcome.reason)
    })
  }
  return { world, a, b, served, told, ask }
}

test('with lost frames every request is answered or known to be lost, long before its deadline', () => {
  const { a, ask, b, served, told, world } = pair()
  a.faults.set('b:7000', { dropShare: 0.1 })
  b.faults.set('a:7000', { dropShare: 0.1 })
  for (let number = 0; number < 1000; number++) {
    ask(number)
    if (number % 5 === 0) world.run(3)
  }
  world.run(2000)
  assert.equal(told.size, 1000, 'all within 2 s')
  assert.equal(new Set(served).size, served.length, 'nothing is served twice')
  for (const [number, outcome] of told)
    assert.equal(outcome, served.includes(number) ? `done ${number}` : 'lost')
  const { answersRepeated, asksFailed, inquiries } = a.pool.context.counters
  assert.ok(asksFailed.lost > 50 && b.pool.context.counters.answersRepeated > 50, `${answersRepeated}`)
  assert.ok(inquiries < 60, `${inquiries} questions about 200 frames`)
})

test('a slow peer gets fewer and fewer inquiries, and no request is repeated', () => {
  const { ask, a, b, served, told, world } = pair(BOTH, 1900)
  for (let number = 0; number < 50; number++) ask(number)
  world.run(1800)
  assert.equal(told.size, 0)
  assert.ok(a.pool.context.counters.inquiries <= 20, `${a.pool.context.counters.inquiries}`)
  world.run(200)
  assert.equal(served.length, 50)
  assert.ok([...told].every(([number, outcome]) => outcome === `done ${number}`))
  assert.equal(b.pool.context.counters.answersRepeated, 0)
})

test('a frozen peer gets a few inquiries, and a peer of an older build none', () => {
  const frozen = pair()
  frozen.b.faults.pause(true)
  for (let number = 0; number < 100; number++) frozen.ask(number)
  frozen.world.run(1500)
  assert.ok(frozen.a.pool.context.counters.inquiries <= 5, `${frozen.a.pool.context.counters.inquiries}`)
  const old = pair({ features: [] })
  old.a.faults.set('b:7000', { dropShare: 1 })
  old.ask(1)
  old.world.run(1500)
  assert.equal(old.a.pool.context.counters.inquiries, 0)
})

test('the circuit opens for a peer that answers inquiries but no requests', () => {
  const { a, ask, told, world } = pair(BOTH, 1e9)
  for (let number = 0; number < 10; number++) {
    ask(number)
    world.run(500)
  }
  world.run(4000)
  assert.ok(a.pool.context.counters.inquiries > 5)
  assert.equal(told.get(0), 'deadline')
  assert.equal(a.pool.linkHealth('b')?.circuit, 'open')
})

test('a lost goodbye is sent again', () => {
  const { a, b, world } = pair()
  a.faults.set('b:7000', { dropShare: 1 })
  a.pool.leave()
  world.run(20)
  a.faults.heal()
  world.run(400)
  assert.equal(a.pool.linksCount, 0)
  assert.ok(b.events.includes('down a'), `${b.events}`)
})

const HEADER = Buffer.from('head')

function remembered(memory: ReplyMemory, ...numbers: number[]): string[] {
  const found: string[] = []
  memory.find(new Set(numbers), (number, header, body) => void found.push(`${number} ${header} ${body}`))
  return found
}

test('a reply that is no longer kept is never mistaken for a request that did not arrive', () => {
  const memory = new ReplyMemory({ bytesMax: 1000, answerBytesMax: 100, spanMs: 2000 })
  const body = Buffer.alloc(80, 'x')
  const keep = (number: number, nowMs = 0) => memory.keep(number, HEADER, body, 0, 80, nowMs)
  keep(7)
  assert.deepEqual(remembered(memory, 7, 8), [`7 head ${body}`])
  assert.deepEqual([memory.mayHaveForgotten(7), memory.mayHaveForgotten(8)], [false, false])
  // Replies arrive in another order than requests.
  for (let number = 40; number > 8; number--) keep(number)
  assert.deepEqual(remembered(memory, 7), [])
  assert.ok(
    [7, 9, 25, 40].every(
      (number) => remembered(memory, number).length === 1 || memory.mayHaveForgotten(number),
    ),
  )
  assert.ok(!memory.mayHaveForgotten(41))
  assert.ok(memory.allocatedBytes <= 2 * 4096, `${memory.allocatedBytes}`)
  for (const nowMs of [2000, 4000, 6000]) memory.onTick(nowMs)
  assert.equal(memory.allocatedBytes, 0, 'at rest it holds nothing')
  assert.ok(memory.mayHaveForgotten(40))
})

test('for a reply too long to be kept, only its existence is remembered', () => {
  const memory = new ReplyMemory({ bytesMax: 1000, answerBytesMax: 100, spanMs: 2000 })
  memory.keep(1, HEADER, Buffer.alloc(200), 0, 200, 0)
  memory.keep(0xffffffff, HEADER, Buffer.from('y'), 0, 1, 0)
  assert.deepEqual(remembered(memory, 1, 0xffffffff), ['1  undefined', '4294967295 head y'])
})
