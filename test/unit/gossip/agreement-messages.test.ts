/*
 * Tests membership agreement messages: state encoding, delta exchange, and rejection of malformed messages.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { newCounters } from '../../../gossip/agreement/counters.ts'
import { Exchange, History, STEPS_COUNT_MAX } from '../../../gossip/agreement/exchange.ts'
import { mergeContent, withMembers } from '../../../gossip/agreement/merge.ts'
import type { MeshState } from '../../../gossip/agreement/mesh-state.ts'
import {
  AGREEMENT_MESSAGE_SPECS,
  CLOCK,
  ENVELOPE,
  type EnvelopeMessage,
  MERGE,
  SEEN,
  STATUS,
} from '../../../gossip/agreement/messages.ts'
import { SeenSet } from '../../../gossip/agreement/seen-set.ts'
import {
  decodeClock,
  decodeEnvelope,
  encodeClock,
  encodeEnvelope,
} from '../../../gossip/agreement/state-codec.ts'
import { stateDigest } from '../../../gossip/agreement/state-digest.ts'
import { COUNTER_MAX, generationKey, increment } from '../../../gossip/agreement/vector-clock.ts'
import type { Message } from '../../../gossip/messages.ts'
import { Codec } from '../../../gossip/wire/codec.ts'
import { Prng, seedOfRun } from '../../support/prng.ts'
import { addressOf, member, stateOf } from './agreement-scenarios.ts'

function envelopeOf(state: MeshState, base = 0): EnvelopeMessage {
  return encodeEnvelope(base, stateDigest(state), state, state.seen as SeenSet)
}

/** A state with one of everything. */
function fullState(): MeshState {
  const members = [
    member('a1', 'up', { upNumber: 1, roles: ['dc-east', 'x'], generation: 1_700_000_000_000 }),
    member('b1', 'leaving', { upNumber: 2 }),
    member('c1', 'joining', { address: '[::1]:7' }),
  ]
  return stateOf(members, {
    unreachable: ['a1>b1', 'a1>c1!', 'b1>c1'],
    seen: ['a1', 'c1'],
    clock: { a1: 3, c1: 1 },
    removals: { d1: { generation: 4, removedWallMs: 1_700_000_000_001, address: 'gone:1', hasLeft: false } },
  })
}

// On the wire

test('a state round-trips through encoding', () => {
  const state = fullState()
  const codec = new Codec(AGREEMENT_MESSAGE_SPECS)
  const [message] = codec.decode(Uint8Array.from(codec.encode([envelopeOf(state)])))!
  const { state: read, seenBits, digest } = decodeEnvelope(message as unknown as EnvelopeMessage)!
  assert.deepEqual(read.members, state.members)
  assert.deepEqual(read.removals, state.removals)
  assert.deepEqual(read.reachability, state.reachability)
  assert.deepEqual(read.version, state.version)
  assert.deepEqual([...SeenSet.ofBits(read.members, seenBits)!], ['a1', 'c1'])
  assert.equal(stateDigest(read), digest)
})

test('the seen set of five thousand members fits into a datagram', () => {
  const codec = new Codec(AGREEMENT_MESSAGE_SPECS)
  const members = Array.from({ length: 5000 }, (_, at) => member(`a${at}`))
  const seen = stateOf(members).seen as SeenSet
  assert.ok(codec.sizeOf([SEEN, 2 ** 52 - 1, seen.bits, false]) < 1300)
  assert.ok(codec.sizeOf([STATUS, 2 ** 52 - 1, 2 ** 52 - 1, false]) < 32)
})

test('a clock round-trips through encoding, and a malformed one is refused', () => {
  const clock = new Map([
    [generationKey('a1', 7), 3],
    [generationKey('b1', 1), COUNTER_MAX],
  ])
  assert.deepEqual(decodeClock(encodeClock(clock)), clock)
  for (const odd of [
    ['a1', 7],
    ['a1', 7, 0],
    ['a1', 7, COUNTER_MAX + 1],
    ['a1', -1, 1],
    ['a 1', 7, 1],
    ['a1', 7, 1, 'a1', 7, 2],
    [7, 'a1', 1],
  ]) {
    assert.equal(decodeClock(odd), undefined, JSON.stringify(odd))
  }
})

test('any malformed part invalidates the whole envelope', () => {
  const good = envelopeOf(fullState())
  const spoilt = (field: number, change: (list: unknown[]) => unknown[]) => {
    const copy = structuredClone(good) as unknown as unknown[]
    copy[field] = change(copy[field] as unknown[])
    return copy as unknown as EnvelopeMessage
  }
  const [MEMBERS, REMOVALS, ROWS] = [4, 5, 6]
  const oddMembers: unknown[] = [
    7,
    ['z1', 1, addressOf('z1'), [], 2],
    ['z 1', 1, addressOf('z1'), [], 2, 0],
    ['z1', -1, addressOf('z1'), [], 2, 0],
    ['z1', 1, 'nowhere', [], 2, 0],
    ['z1', 1, addressOf('z1'), [7], 2, 0],
    ['z1', 1, addressOf('z1'), [], 6, 0],
    ['z1', 1, addressOf('z1'), [], 0.5, 0],
    ['z1', 1, addressOf('z1'), [], 2, 2 ** 33],
    ['a1', 1, addressOf('a1'), [], 2, 0],
  ]
  for (const odd of oddMembers) {
    assert.equal(decodeEnvelope(spoilt(MEMBERS, (list) => [...list, odd])), undefined, JSON.stringify(odd))
  }
  for (const odd of [null, ['d1', 5, 1], ['e1', 1.5, 1], ['e1', 1, -1], ['e1', 1]]) {
    assert.equal(decodeEnvelope(spoilt(REMOVALS, (list) => [...list, odd])), undefined, JSON.stringify(odd))
  }
  const oddRows: unknown[] = [
    ['z1', 1, []],
    ['a1', 9, []],
    ['c1', 0, []],
    ['c1', COUNTER_MAX + 1, []],
    ['c1', 1, 'a1'],
    ['c1', 1, ['a1']],
    ['c1', 1, ['z1', true]],
    ['c1', 1, ['a1', 1]],
    ['c1', 1, ['a1', true, 'a1', true]],
    ['c1', 1, ['c1', true]],
  ]
  for (const odd of oddRows) {
    assert.equal(decodeEnvelope(spoilt(ROWS, (list) => [...list, odd])), undefined, JSON.stringify(odd))
  }
  assert.notEqual(decodeEnvelope(good), undefined)
})

// History

function grow(history: History, id: string, by = 'a1'): void {
  const { state, touched } = withMembers(history.state, [member(id)], [])
  history.advance({ ...state, version: increment(state.version, generationKey(by, 1)) }, touched)
}

test('a peer with an earlier version lacks only what changed since', () => {
  const history = new History(undefined)
  grow(history, 'a1')
  const { digest, state } = history
  grow(history, 'b1')
  grow(history, 'c1')
  assert.deepEqual(history.deltaSinceDigest(digest)?.touched.members, ['b1', 'c1'])
  assert.deepEqual(history.deltaSinceClock(state.version)?.touched.members, ['b1', 'c1'])
  assert.deepEqual(
    history.deltaSinceClock(new Map([...state.version, [generationKey('z1', 1), 5]]))?.touched.members,
    ['b1', 'c1'],
  )
  assert.equal(history.deltaSinceDigest(12345), undefined)
  assert.equal(history.hasHeld(digest) && history.hasHeld(0) && history.hasHeld(history.digest), true)
})

test('a peer further behind than the retained history needs the full state', () => {
  const history = new History(undefined)
  grow(history, 'a1')
  const { digest, state } = history
  for (let step = 0; step <= STEPS_COUNT_MAX; step++) grow(history, `b${step}`)
  assert.equal(history.deltaSinceDigest(digest), undefined)
  assert.equal(history.deltaSinceClock(state.version), undefined)
  assert.equal(history.hasHeld(digest), false)
})

test('a peer without any state gets the full state', () => {
  const history = new History(undefined)
  grow(history, 'a1')
  grow(history, 'b1')
  assert.equal(history.deltaSinceDigest(0), undefined)
  assert.equal(history.deltaSinceClock(new Map()), undefined)
})

test('the seen set belongs to its version, and changes of removal records alone create no version', () => {
  const history = new History(undefined)
  grow(history, 'a1')
  history.seen = history.seen.with('a1')
  const removals = new Map([['z1', { generation: 1, removedWallMs: 1, address: 'gone:1', hasLeft: false }]])
  const isNews = history.advance(
    { ...history.state, removals },
    { members: [], removals: ['z1'], observers: [] },
  )
  assert.equal(isNews, false)
  assert.deepEqual([...history.seen], ['a1'])
  assert.equal(history.state.removals, removals)
  grow(history, 'b1')
  assert.equal(history.seen.size, 0)
})

// Exchange

interface Side {
  readonly id: string
  readonly history: History
  readonly exchange: Exchange
  readonly counters: ReturnType<typeof newCounters>
}

/**
 * Connects two peers with immediate delivery and records the message kinds. Those sent over streams are also recorded
 * in `streamed`.
 */
function pair(): { left: Side; right: Side; said: string[]; streamed: string[] } {
  const output: string[] = []
  const streamed: string[] = []
  const codec = new Codec(AGREEMENT_MESSAGE_SPECS)
  const inbox: (() => void)[] = []
  const make = (id: string, other: () => Side): Side => {
    const history = new History(undefined)
    const counters = newCounters()
    const deliver = (message: Message, isStream: boolean) => {
      const name = `${id} ${AGREEMENT_MESSAGE_SPECS.find((row) => row.kind === message[0])!.name}`
      output.push(name)
      if (isStream) streamed.push(name)
      const [copy] = codec.decode(Uint8Array.from(codec.encode([message])))!
      inbox.push(() => other().exchange.onMessage({ id, address: id, isStream }, copy!))
      if (inbox.length > 1) return
      while (inbox.length > 0) {
        inbox[0]!()
        inbox.shift()
      }
    }
    const messenger = {
      send: (_to: string, message: Message) => deliver(message, false),
      sendReliably: (_to: string, message: Message) => deliver(message, true),
    }
    const exchange = new Exchange(id, history, messenger, counters, ({ state, seenBits, digest }) => {
      const merged = mergeContent(history.state, state)
      history.advance(merged.state, merged.touched)
      const seen = history.digest === digest ? SeenSet.ofBits(history.state.members, seenBits) : undefined
      if (seen !== undefined) history.seen = history.seen.union(seen)
    })
    return { id, history, exchange, counters }
  }
  const left: Side = make('l1', () => right)
  const right: Side = make('r1', () => left)
  return { left, right, said: output, streamed }
}

/** Both sides know the same ten members. */
function agreed(): ReturnType<typeof pair> {
  const sides = pair()
  for (let at = 0; at < 10; at++) grow(sides.left.history, `a${at}`, 'a0')
  sides.left.exchange.sendStatus('r1')
  sides.right.exchange.sendStatus('l1')
  assert.equal(sides.left.history.digest, sides.right.history.digest)
  sides.said.length = 0
  return sides
}

test('an equal version gets no reply', () => {
  const { left, said: output } = agreed()
  left.exchange.sendStatus('r1')
  assert.deepEqual(output, ['l1 status'])
})

test('if the seen sets of one version differ, both sides merge them, and then send nothing more', () => {
  const { left, right, said: output } = agreed()
  left.history.seen = left.history.seen.with('a1')
  right.history.seen = right.history.seen.with('a2')
  left.exchange.sendStatus('r1')
  assert.deepEqual(output, ['l1 status', 'r1 seen', 'l1 seen'])
  assert.deepEqual([...left.history.seen], ['a1', 'a2'])
  assert.deepEqual([...right.history.seen], ['a1', 'a2'])
  left.exchange.sendStatus('r1')
  assert.equal(output.length, 4)
})

test('a new member gets the full state', () => {
  const { left, right, said: output } = pair()
  for (let at = 0; at < 10; at++) grow(left.history, `a${at}`, 'a0')
  right.exchange.sendStatus('l1')
  assert.deepEqual(output, ['r1 status', 'l1 envelope'])
  assert.equal(left.counters.fullStatesSent, 1)
  assert.equal(right.history.digest, left.history.digest)
})

test('a peer with a known earlier version gets only the changes, whichever side starts', () => {
  for (const requester of ['left', 'right'] as const) {
    const sides = agreed()
    const { left, right, said: output } = sides
    grow(left.history, 'b1', 'a0')
    sides[requester].exchange.sendStatus(requester === 'left' ? 'r1' : 'l1')
    assert.equal(output.at(-1), 'l1 envelope')
    assert.equal(output.length, requester === 'left' ? 3 : 2)
    assert.equal(left.counters.fullStatesSent, 1, 'only the one that made them agree')
    assert.equal(right.history.digest, left.history.digest)
  }
})

test('after concurrent changes both sides send theirs', () => {
  const { left, right, said: output } = agreed()
  grow(left.history, 'b1', 'a1')
  grow(right.history, 'b2', 'a2')
  left.exchange.sendStatus('r1')
  assert.deepEqual(output, ['l1 status', 'r1 status', 'l1 clock', 'r1 envelope', 'r1 merge', 'l1 envelope'])
  assert.equal(left.history.state.members.size, 12)
  assert.equal(right.history.digest, left.history.digest)
})

test('state is requested and sent over a stream, because datagram source addresses can be spoofed', () => {
  const newcomer = pair()
  grow(newcomer.left.history, 'a1', 'a0')
  newcomer.right.exchange.sendStatus('l1')
  assert.deepEqual(newcomer.streamed, ['r1 status', 'l1 envelope'])
  const { left, right, streamed } = agreed()
  grow(left.history, 'b1', 'a1')
  grow(right.history, 'b2', 'a2')
  streamed.length = 0
  left.exchange.sendStatus('r1')
  assert.deepEqual(streamed, ['l1 clock', 'r1 envelope', 'r1 merge', 'l1 envelope'])
})

test('replies use the same transport as the request, so a peer without datagrams gets streams', () => {
  const { left, right } = agreed()
  const received: [way: string, kind: number][] = []
  const messenger = {
    send: (_to: string, [kind]: Message) => void received.push(['datagram', kind]),
    sendReliably: (_to: string, [kind]: Message) => void received.push(['stream', kind]),
  }
  const before = left.history.digest
  grow(left.history, 'b1', 'a1')
  left.history.seen = left.history.seen.with('a1')
  const exchange = new Exchange('l1', left.history, messenger, newCounters(), () => {})
  for (const isStream of [true, false]) {
    const sender = { id: 'r1', address: 'r1', isStream }
    exchange.onMessage(sender, [STATUS, before, right.history.seen.digest, false])
    exchange.onMessage(sender, [STATUS, 4711, 0, false])
    exchange.onMessage(sender, [STATUS, left.history.digest, 0, false])
    exchange.onMessage(sender, [
      SEEN,
      left.history.digest,
      new Uint8Array(left.history.seen.bits.length),
      false,
    ])
  }
  const kinds = [ENVELOPE, STATUS, SEEN, SEEN]
  assert.deepEqual(received, [
    ...kinds.map((kind) => ['stream', kind]),
    ...kinds.map((kind) => ['datagram', kind]),
  ])
})

test('two different states with one clock are detected and merged', () => {
  const { left, right } = agreed()
  grow(left.history, 'b1', 'a1')
  grow(right.history, 'b2', 'a1')
  left.exchange.sendStatus('r1')
  assert.equal(left.history.state.members.size, 12)
  assert.equal(right.history.digest, left.history.digest)
})

test('peers that lack the same changes share one envelope', () => {
  const { left } = agreed()
  const before = left.history.digest
  grow(left.history, 'b1', 'a0')
  const sent: Message[] = []
  const messenger = { send: (_to: string, one: Message) => void sent.push(one), sendReliably: () => {} }
  const exchange = new Exchange('l1', left.history, messenger, newCounters(), () => {})
  for (const id of ['x1', 'x2']) {
    exchange.onMessage({ id, address: addressOf(id), isStream: false }, [STATUS, before, 0, false])
  }
  assert.equal(sent.length, 2)
  assert.equal(sent[0], sent[1])
})

test('an envelope that builds on an unknown version is refused', () => {
  const { left } = agreed()
  const before = left.history.state
  const sender = { id: 'x1', address: 'x:1', isStream: true }
  left.exchange.onMessage(sender, envelopeOf(stateOf([member('z1')]), 4711))
  assert.equal(left.history.state, before)
  assert.equal(left.counters.deltasWithoutBase, 1)
})

// Untrusted input

function hostileMessages(rng: Prng): Message {
  const kinds = [STATUS, CLOCK, MERGE, ENVELOPE, SEEN, 0, 19, 25, -1, Number.NaN]
  const atoms = [
    0,
    -1,
    1.5,
    2 ** 53,
    Number.NaN,
    '',
    'a1',
    'a b',
    true,
    null,
    undefined,
    new Uint8Array(3),
    {},
    1n,
  ]
  const value = (depth: number): unknown => {
    if (depth > 3 || rng.chance(0.6)) return rng.pick(atoms)
    return Array.from({ length: rng.below(5) }, () => value(depth + 1))
  }
  return [rng.pick(kinds), ...Array.from({ length: rng.below(9) }, () => value(0))]
}

test('100,000 malformed messages are counted, without exceptions or state changes', () => {
  const seed = seedOfRun()
  const rng = new Prng(seed)
  const { left } = agreed()
  const before = left.history.state
  const silent = { send: () => {}, sendReliably: () => {} }
  const counters = newCounters()
  const exchange = new Exchange('l1', left.history, silent, counters, () =>
    assert.fail(`adopted, SEED=${seed}`),
  )
  const sender = { id: 'x1', address: 'x:1', isStream: false }
  for (let at = 0; at < 100_000; at++) exchange.onMessage(sender, hostileMessages(rng))
  assert.equal(left.history.state, before, `SEED=${seed}`)
  assert.ok(counters.messagesRefused > 90_000, `SEED=${seed}: ${counters.messagesRefused}`)
})

test('corrupted envelopes never throw, and an accepted one always yields a valid state', () => {
  const seed = seedOfRun()
  const rng = new Prng(seed)
  const good = envelopeOf(fullState())
  const atoms = [0, -1, 2 ** 53, 'a1', 'z9', true, null, [], new Uint8Array(1)]
  for (let at = 0; at < 20_000; at++) {
    const copy = structuredClone(good) as unknown as unknown[]
    let place: unknown[] = copy
    let index = 3 + rng.below(4)
    while (Array.isArray(place[index]) && (place[index] as unknown[]).length > 0 && rng.chance(0.85)) {
      place = place[index] as unknown[]
      index = rng.below(place.length)
    }
    place[index] = rng.pick(atoms)
    if (!Array.isArray(copy[3]) || !Array.isArray(copy[4])) continue
    if (!Array.isArray(copy[5]) || !Array.isArray(copy[6])) continue
    const read = decodeEnvelope(copy as unknown as EnvelopeMessage)
    if (read === undefined) continue
    const { state } = mergeContent(fullState(), read.state)
    for (const one of state.reachability) {
      assert.ok(state.members.has(one.observerId) && state.members.has(one.subjectId), `SEED=${seed}`)
    }
  }
})
