// Tests queries for the last frame that a primary accepted. End-to-end failovers are in
// test/simulation/single-primary.test.ts.

import assert from 'node:assert/strict'
import test from 'node:test'
import { type InDoubtDeps, InDoubtFrames } from '../../../src/routing/forwarding/in-doubt-frames.ts'
import { Verbs } from '../../../src/transport/verb-handlers.ts'
import { type VerbSpec, verbs } from '../../../src/transport/verbs.ts'

const PRIMARY = { id: 'primary', generation: 5 }

function harness() {
  const handlers = new Verbs()
  const links: { id: string }[] = []
  const frames = new InDoubtFrames({
    handlers,
    pool: { linkCountTo: () => links.length },
  } as unknown as InDoubtDeps)
  const receive = (peer: object, { number }: VerbSpec, fields: unknown[], body = ''): unknown => {
    let reply: unknown
    const answer = (_correlation: number, [last]: unknown[]): void => void (reply = last)
    const arrival = { fields, bytes: Buffer.from(body), start: 0, end: body.length }
    handlers.handlerOf(number)!(
      { peer, reply: answer, fail: () => (reply = 'later') } as never,
      arrival as never,
    )
    return reply
  }
  return {
    frames,
    links,
    taken: (id: string, number: number, peer: object = PRIMARY) =>
      receive(peer, verbs.frameAccepted, [1, number], id),
    lastTaken: (id: string, generation = 1, primary = PRIMARY) =>
      receive({ id, generation }, verbs.lastAccepted, [primary.id, primary.generation]),
  }
}

test('a node reports the last frame only once no more messages can arrive from that process', () => {
  const { frames, lastTaken, links, taken } = harness()
  taken('c', 8)
  taken('c', 7)
  assert.equal(lastTaken('c'), 'later')
  links.push(PRIMARY)
  frames.onRefused(PRIMARY.id)
  assert.equal(lastTaken('c'), 'later')
  links.pop()
  frames.onRefused(PRIMARY.id)
  assert.equal(lastTaken('c'), 8)
  frames.onLinkUp(PRIMARY.id)
  assert.equal(lastTaken('c'), 0)
})

test('a node reports nothing for a different generation of the primary or the coordinator', () => {
  const { frames, lastTaken, taken } = harness()
  taken('c', 8)
  frames.onRefused(PRIMARY.id)
  assert.deepEqual([lastTaken('c', 2), lastTaken('c', 1, { ...PRIMARY, generation: 6 })], [0, 0])
})

test('a node tracks frames for 1024 coordinators, and ignores frames reported by an edge node', () => {
  const { frames, lastTaken, taken } = harness()
  for (let i = 0; i <= 1024; i++) taken(`c${i}`, 1)
  taken('c0', 2)
  taken('c0', 3, { ...PRIMARY, isEdge: true })
  frames.onRefused(PRIMARY.id)
  assert.deepEqual([lastTaken('c0'), lastTaken('c1023'), lastTaken('c1024')], [2, 1, 0])
})
