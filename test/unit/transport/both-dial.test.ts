/*
 * Two nodes dial each other simultaneously: both keep the same link, and every frame arrives once and in order.
 */
import assert from 'node:assert/strict'
import { Buffer } from 'node:buffer'
import test from 'node:test'
import { supersedes } from '../../../src/transport/peer.ts'
import { verbs } from '../../../src/transport/verbs.ts'
import { sized } from '../../support/thorough.ts'
import { Clock, type MeshNode, rngOf, TransportHarness } from './transport-harness.ts'

/** Time does not pass; the next event is chosen from all possible ones. */
class Choices extends Clock {
  readonly pending: (() => void)[] = []

  override after(delayMs: number, run: () => void): void {
    // Ticks and retries would never end, and nothing depends on them here.
    if (delayMs < 50) this.pending.push(run)
  }
}

const messagesCount = 6
const FENCING_GENERATION = 7

class Side {
  readonly node: MeshNode
  readonly peerId: string
  readonly got: number[] = []
  readonly answers: string[] = []
  sentCount = 0

  constructor(node: MeshNode, peerId: string, clock: Choices) {
    this.node = node
    this.peerId = peerId
    node.pool.context.fencingGeneration = FENCING_GENERATION
    node.pool.context.fencingTokenSerial++
    node.verbs.bind('monitor-lines', (_from, { fields }) => this.got.push(fields[0] as number))
    node.verbs.bind('forward', (from, { correlation, body }) => {
      const text = Buffer.from(body)
      clock.after(0, () => from.reply(correlation, [0, 0], text))
    })
  }

  say(): void {
    const { pool } = this.node
    assert.ok(pool.send(this.peerId, verbs.monitorLines, [this.sentCount]))
    const text = `${this.sentCount++}`
    pool.request(
      this.peerId,
      verbs.forward,
      [0, 0, 0],
      Buffer.from(text),
      Number.POSITIVE_INFINITY,
      (outcome) => this.answers.push(outcome.kind === 'reply' ? outcome.body.toString() : outcome.reason),
    )
  }
}

/** Runs one history; `choose` returns which of `count` events happens next. */
function play(choose: (count: number) => number): void {
  const clock = new Choices()
  const world = new TransportHarness(undefined, 1, clock)
  const sides = ['a', 'b'].map((id) => new Side(world.node(id), id === 'a' ? 'b' : 'a', clock))
  world.connectAll()
  for (const side of sides) side.say()
  for (let step = 0; clock.pending.length > 0; step++) {
    clock.pending.splice(choose(clock.pending.length), 1)[0]!()
    const side = sides[step % 2]!
    if (step % 3 === 0 && side.sentCount < messagesCount) side.say()
    assert.ok(step < 2000, 'it comes to an end')
  }
  const expected = Array.from({ length: messagesCount }, (_, at) => at)
  for (const [at, side] of sides.entries()) {
    const { pool, events, id } = side.node
    assert.deepEqual(side.got, expected, `what ${id} got`)
    assert.deepEqual(side.answers.map(Number).sort(), expected, `what ${id} was answered`)
    assert.deepEqual(
      pool.describe().map(({ direction }) => direction),
      [at === 0 ? 'to' : 'from'],
      'the dial of the lower id is kept',
    )
    assert.equal(pool.linksCount, 1)
    assert.deepEqual(events, [`up ${side.peerId}`], 'the peer was never out of reach')
    assert.equal(pool.context.counters.framesDropped, 0)
    assert.equal(pool.context.counters.badFrames, 0)
  }
  for (const side of sides) side.say()
  while (clock.pending.length > 0) clock.pending.shift()!()
  for (const { node, peerId } of sides) {
    const link = node.pool.to(peerId)!
    assert.equal(link.fencing.peerGeneration, FENCING_GENERATION, 'the surviving link has a fencing token')
  }
}

test('in every order of the first events, no frame is lost, repeated or reordered', () => {
  const depth = sized(6, 8)
  let prefix: number[] = []
  let count = 0
  for (;;) {
    const widths: number[] = []
    const path: number[] = []
    const rng = rngOf(count++)
    play((width) => {
      const at = path.length
      if (at >= depth) return Math.floor(rng() * width)
      widths.push(width)
      path.push(prefix[at] ?? 0)
      return path[at]!
    })
    let last = path.length - 1
    while (last >= 0 && path[last]! + 1 >= widths[last]!) last--
    if (last < 0) break
    prefix = [...path.slice(0, last), path[last]! + 1]
  }
  assert.ok(count > 100, `${count} histories`)
})

test('in many orders of all events, no frame is lost, repeated or reordered', () => {
  for (let seed = 1; seed <= 1500; seed++) {
    const rng = rngOf(seed * 7919)
    // Some histories favor one part of the simulation, so that the other part lags for a long time.
    const bias = 0.3 + rng() * 3
    play((width) => Math.min(width - 1, Math.floor(rng() ** bias * width)))
  }
})

test('both nodes keep the same one of two links', () => {
  const farewell = { isGoodbyeReceived: false }
  // For a and b: which node dialed, and the link's number on that node.
  const links = [
    { dialler: 'a', a: 1, b: 5 },
    { dialler: 'b', a: 2, b: 3 },
    { dialler: 'a', a: 4, b: 2 },
    { dialler: 'b', a: 3, b: 9 },
  ]
  for (const one of links) {
    for (const other of links) {
      if (one === other) continue
      const choices = (['a', 'b'] as const).map((self) => {
        const peerId = self === 'a' ? 'b' : 'a'
        const [fresh, current] = [one, other].map((link) => ({
          direction: link.dialler === self ? ('to' as const) : ('from' as const),
          serial: link[self],
          via: [],
          peer: { id: peerId, generation: 1, linkSerial: link[peerId] },
          gracefulClose: farewell,
        }))
        return supersedes(fresh!, current!, self)
      })
      assert.equal(choices[0], choices[1])
    }
  }
})
