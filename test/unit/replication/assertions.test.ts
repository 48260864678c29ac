// Checks that a local caller that violates a replication invariant fails an assertion, while a peer that violates one
// is refused.

import assert from 'node:assert/strict'
import test from 'node:test'
import { AssertionFailure } from '../../../src/assertion.ts'
import { writeHeader } from '../../../src/replication/anti-entropy/merkle-replies.ts'
import { ReplicaTails } from '../../../src/replication/atomic/replica-tails.ts'
import type { TailDeps } from '../../../src/replication/atomic/tail-deps.ts'
import { TailRecovery, type TailRecoveryDeps } from '../../../src/replication/atomic/tail-recovery.ts'
import type { TailSnapshots } from '../../../src/replication/atomic/tail-snapshots.ts'
import { Tails } from '../../../src/replication/atomic/tails.ts'
import { DigestQuery } from '../../../src/replication/owner-queries/digest-query.ts'
import { writeQuery } from '../../../src/replication/owner-queries/digest-query-codec.ts'
import { queryVersions } from '../../../src/replication/owner-queries/key-versions.ts'
import { KEY_STATE_ENTRY } from '../../../src/replication/owner-queries/owner-replies.ts'
import { writeFlushMarks } from '../../../src/replication/owner-queries/slot-summary.ts'
import { Claims, TERM_MAX } from '../../../src/replication/ownership/claims.ts'
import { RECOVERING } from '../../../src/replication/ownership/slot-roles.ts'
import type { PeerPort } from '../../../src/replication/peer-port.ts'
import { PendingSlots } from '../../../src/replication/rebalance/pending-slots.ts'
import { SlotExchange } from '../../../src/replication/rebalance/slot-exchange.ts'
import { ByteWriter } from '../../../src/store/byte-writer.ts'
import { SLOT_COUNT } from '../../../src/store/index/hash-slot.ts'
import {
  type Callback,
  IncomingFrame,
  type PeerChannel,
  PeerReply,
} from '../../../src/transport/link-ports.ts'
import { Verbs } from '../../../src/transport/verb-handlers.ts'
import { type VerbSpec, verbs } from '../../../src/transport/verbs.ts'
import { threeOwners } from './owners-scenarios.ts'
import { OwnersSimulation, type SimulatedOwner, slotOfKey, tableOf } from './owners-simulation.ts'

const NOTHING = Buffer.alloc(0)
const TAIL_EVENTS = { onNewTerm() {}, onRolledBack() {} }

function fails(run: () => unknown, rule: string): void {
  assert.throws(run, (error) => error instanceof AssertionFailure && error.message.startsWith(rule))
}

function bytesOf(fill: (out: ByteWriter) => void): Buffer {
  const out = new ByteWriter()
  fill(out)
  return out.copy()
}

/** Sends one request to the third node, and returns the reason of its refusal or `reply`. */
function request(from: SimulatedOwner, verb: VerbSpec, fields: readonly unknown[], body: Buffer): string {
  let result = ''
  from.request('n2', verb, fields, body, 200, (outcome) => {
    result = outcome.kind === 'failed' ? outcome.detail : outcome.kind
  })
  from.simulation.run(10)
  return result
}

/** Fake peers whose replies are supplied by the test. */
function heldRequests(): { peers: PeerPort; callbacks: Callback[] } {
  const callbacks: Callback[] = []
  return { callbacks, peers: { request: (...args) => void callbacks.push(args[5]) } }
}

function replyOf(fields: readonly unknown[], body: Buffer): PeerReply {
  const reply = new PeerReply()
  reply.set(1, fields, body, 0, body.length)
  return reply
}

function loneNode(): SimulatedOwner {
  return new OwnersSimulation(1).nodes[0]!
}

test('a term is promised once, only increases, and does not overflow', () => {
  const claims = new Claims(() => {})
  claims.promise(5, 'a', 3)
  fails(() => claims.promise(5, 'b', 3), 'A new promise has a higher term.')
  fails(() => claims.promise(5, 'a', 2), 'A new promise has a higher term.')
  fails(() => claims.promise(5, 'a', TERM_MAX + 1), 'A term fits into 31 bits.')
  fails(() => claims.promiseAll('a', 1), 'A promise of all slots raises')
  fails(() => claims.informAll(), 'Only a node without promises skips')
})

test('a slot is not served again under an earlier term', () => {
  const { simulation: world, nodes, key } = threeOwners()
  nodes[0].space.terms[slotOfKey(key)] = 1000
  nodes[0].roles.demote(slotOfKey(key))
  fails(() => world.run(1000), 'Each recovery raises the term.')
})

test('recovery and reads fail if their quorum is not a majority', () => {
  const { simulation: world, nodes, key } = threeOwners()
  const [first, second] = nodes
  for (const { roles } of [first, second]) Object.assign(roles.groups[0]!, { acksForQuorum: 0 })
  first.read(key)
  fails(() => first.readIndex.flush(), 'A read needs the votes of a majority.')
  world.cut(1, 2)
  world.kill(0)
  fails(() => world.run(1000), 'A recovery requires replies from a majority.')
})

test('a replica does not begin to serve, and a primary does not serve without a term', () => {
  const { nodes, key } = threeOwners()
  const slot = slotOfKey(key)
  nodes[1].roles.roles[slot] = RECOVERING
  fails(() => nodes[1].roles.noteRecovered(slot), 'Only the primary serves a slot.')
  nodes[0].space.terms[slot] = 0
  fails(() => nodes[0].read(key), 'A slot is served only under a claimed term.')
})

test('a node does not drop a slot that it has regained', () => {
  const world = OwnersSimulation.recovered(3)
  const third = world.nodes[2]!
  const ownsAll = world.table
  // Each step drops one slot.
  third.clockStepUs = 1000
  world.replace(tableOf(world.nodes.slice(0, 2), 2))
  for (let ms = 0; ms < 5000 && third.migrating.droppingCount === 0; ms++) world.run(1)
  // The caller omits `onOwners`.
  third.roles.update(ownsAll, world.clock.nowMs)
  fails(() => world.run(100), 'An owner never drops its slot.')
})

test('a pending slot skips no phase', () => {
  const pending = new PendingSlots()
  const query = new DigestQuery(loneNode().exchange, { onReply() {}, onEnd() {} }, 1)
  fails(() => pending.delayUntil(7, 0), 'Only a pending slot pauses.')
  fails(() => pending.markQueried(7, query, 0), 'Only a due slot is queried.')
  pending.begin(7, true, '', 1)
  fails(() => pending.exchange(7), 'A pull or push requires enough replies.')
  fails(() => pending.delayUntil(7, Number.NaN), 'A pause must be finite.')
  fails(() => pending.begin(SLOT_COUNT, true, '', 1), 'A pending slot is a hash slot.')
})

test('a digest query starts once, and takes one result for each request', () => {
  const { callbacks, peers } = heldRequests()
  const query = new DigestQuery({ ...loneNode().exchange, peers }, { onReply() {}, onEnd() {} }, 1)
  query.add(7, 0, ['a'])
  fails(() => query.add(8, 0, ['a']), 'A slot joins only')
  query.start(1)
  fails(() => query.start(1), 'A digest query starts once.')
  const timeOut = () => callbacks[0]!({ kind: 'failed', reason: 'deadline', detail: '' })
  timeOut()
  fails(timeOut, 'Each request of a digest query has one result.')
})

test('a tail can be rolled back only after it has ended, and then accepts no writes', () => {
  const tails = new Tails(loneNode().space, true, TAIL_EVENTS)
  fails(() => tails.open(7, 1, 0), 'In single-primary mode, all slots share one tail.')
  fails(() => tails.noteServed(0, TERM_MAX + 1), 'A term must be validated before it is served.')
  const tail = tails.open(0, 1, 5)
  fails(() => tail.commit(4), 'The committed version must never decrease.')
  fails(() => tails.discardKeys(tail), 'Only a tail that has ended is rolled back.')
  tails.forget(tail)
  fails(() => tails.forget(tail), 'A tail must complete only once.')
  fails(() => tails.add(tail, { bytes: NOTHING, starts: [], last: 6 }), 'Only an open tail accepts writes.')
})

test('peers cannot raise a term so far that the next local claim overflows', () => {
  const claims = new Claims(() => {})
  assert.deepEqual([claims.mayGrant(5, 2 ** 25), claims.mayGrant(5, TERM_MAX)], [true, false])
  for (let step = 0; step < 5000; step++) claims.learn(5, claims.termOf(5) + 2 ** 20)
  assert.equal(claims.termOf(5), 2 ** 30)
  claims.promise(5, 'self', claims.termOf(5) + 1)
})

test('a claim under an impossible term is not granted', () => {
  const { simulation: world, nodes, key } = threeOwners()
  const [first, , third] = nodes
  const slot = slotOfKey(key)
  const promised = third.claims.termOf(slot)
  const terms = [0xffffffff, 2 ** 25, promised + 1].map((term) => {
    const body = bytesOf((out) => {
      writeFlushMarks(first.space, out)
      writeQuery([slot], [term], [0], out)
    })
    assert.equal(request(first, verbs.digests, [world.fingerprint], body), 'reply')
    return third.claims.termOf(slot)
  })
  assert.deepEqual(terms, [promised, promised, promised + 1])
})

test('requests are refused if they name too many slots or tree nodes, or an impossible cursor', () => {
  const { simulation: world, nodes } = threeOwners()
  const [first] = nodes
  const runs = bytesOf((out) => {
    writeFlushMarks(first.space, out)
    for (const word of Array(4).fill([0, SLOT_COUNT]).flat()) out.u16(word)
  })
  assert.equal(request(first, verbs.digests, [world.fingerprint], runs), 'not a list of slots')
  const roots = Buffer.concat([bytesOf((out) => writeHeader(first.space, out)), Buffer.alloc(4)])
  assert.equal(request(first, verbs.tree, [world.fingerprint, 0], roots), 'invalid tree nodes')
  assert.equal(request(first, verbs.versions, [0, 2 ** 33], NOTHING), 'no such cursor')
  assert.equal(request(first, verbs.stream, [2 ** 33, 0, false], Buffer.alloc(2)), 'no such cursor')
  const votes = Buffer.alloc(6 * (SLOT_COUNT + 1))
  assert.equal(request(first, verbs.readIndex, [false], votes), 'not a list of slots')
})

test('a vote for a slot that does not exist promises no other slot', () => {
  const [first, , third] = threeOwners().nodes
  const promised = third.claims.termOf(0)
  const body = bytesOf((out) => {
    out.u16(SLOT_COUNT)
    out.u32(promised + 1)
  })
  assert.equal(request(first, verbs.readIndex, [false], body), 'not a list of slots')
  assert.equal(third.claims.termOf(0), promised)
})

test("a slot pull fails if the peer's cursor does not advance", () => {
  const { callbacks, peers } = heldRequests()
  const results: boolean[] = []
  new SlotExchange({ ...loneNode().exchange, peers }, 'a', 7, (isDone) => void results.push(isDone)).pull(
    () => true,
  )
  for (const page of [0, 1]) callbacks[page]!(replyOf([9], NOTHING))
  assert.deepEqual([results, callbacks.length], [[false], 2])
})

test('a non-integer version is treated as no reply', () => {
  const { callbacks, peers } = heldRequests()
  const key = { database: 0, key: Buffer.from('k'), peerIds: ['a'] }
  const versions: number[] = []
  queryVersions(
    peers,
    [key, key],
    (_key, _peerId, _here, version) => void versions.push(version),
    () => {},
  )
  const body = bytesOf((out) => {
    for (const version of [Number.NaN, 8]) {
      out.u8(KEY_STATE_ENTRY)
      out.f64(version)
      out.u32(1)
    }
  })
  callbacks[0]!(replyOf([2], body))
  assert.deepEqual(versions, [8])
})

test('in single-primary mode, a batch whose mark names a single slot is not applied', () => {
  const { claims, replica, roles, space, simulation: world } = OwnersSimulation.recovered(1).nodes[0]!
  const tails = new Tails(space, true, TAIL_EVENTS)
  const applied = [0, 7].map((slot) => {
    let isApplied = false
    const apply = (): void => {
      isApplied = true
    }
    const parts = {
      claims,
      clock: world.clock,
      replica,
      roles,
      space,
      tails,
      writes: { apply, admittedTermOf: () => 0 },
    }
    const incoming = new ReplicaTails(parts as unknown as TailDeps, {} as TailSnapshots)
    const marks = [{ slot, term: 9, committed: 1, previous: 0, last: 1 }]
    const batch = { sender: 'a', number: 1, previous: 0, floor: 0, bytes: NOTHING }
    incoming.onBatch({ ...batch, start: 0, end: 0, isAwaited: true }, marks)
    return isApplied
  })
  assert.deepEqual(applied, [true, false])
})

test('a request for more tails than there are slots is refused', () => {
  const { space } = loneNode()
  const tails = new Tails(space, false, TAIL_EVENTS)
  const handlers = new Verbs()
  const parts = { handlers, space, tails, primary: { update() {} }, snapshots: { write: () => true } }
  new TailRecovery(parts as unknown as TailRecoveryDeps)
  const results: string[] = []
  const from = { reply: () => results.push('reply'), fail: () => results.push('failed') }
  for (const count of [SLOT_COUNT, SLOT_COUNT + 1]) {
    const arrival = new IncomingFrame()
    const body = Buffer.alloc(11 * count)
    arrival.set(1, [], body, 0, body.length)
    handlers.handlerOf(verbs.collectTails.number)!(from as unknown as PeerChannel, arrival)
  }
  assert.deepEqual(results, ['reply', 'failed'])
})
