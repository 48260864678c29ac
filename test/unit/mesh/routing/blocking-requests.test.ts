/*
 * Blocking requests wait at the primary of their keys, whichever node the client is connected to, and lose no
 * element.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { SLOT_COUNT } from '../../../../src/store/index/hash-slot.ts'
import type { HarnessClient } from './harness-client.ts'
import { keyOf, MeshHarness, slotOfKey } from './mesh-harness.ts'

const [A, B, C] = [0, 1, 2].map((number) => keyOf(number, 'key')) as [string, string, string]
const POPPED = (key: string, value: string): string =>
  `*2\r\n$4\r\n${key}\r\n$${value.length}\r\n${value}\r\n`

/** Sends without waiting for the reply, and delivers all messages. */
function begin(harness: MeshHarness, number: number, ...lines: string[]): HarnessClient {
  const client = harness.nodes[number]!.client()
  client.send(...lines)
  harness.settle(() => true)
  return client
}

function after(harness: MeshHarness, ...clients: HarnessClient[]): string[] {
  harness.settle(() => clients.every((client) => client.hasReply))
  for (const client of clients) assert.ok(client.hasReply, 'a client still waits')
  return clients.map((client) => client.read())
}

test('a client blocked at one node gets an element pushed at a second node, with the primary at a third', () => {
  const harness = new MeshHarness(3)
  const waiting = begin(harness, 0, `BLPOP ${B} 0`)
  assert.equal(waiting.hasReply, false)
  assert.equal(harness.nodes[2]!.client().request(`RPUSH ${B} x y`), ':2\r\n')
  assert.deepEqual(after(harness, waiting), [POPPED(B, 'x')])
  assert.equal(harness.nodes[0]!.client().request(`LRANGE ${B} 0 -1`), '*1\r\n$1\r\ny\r\n')
  for (const node of harness.nodes) assert.equal(node.keyCount, 1, 'every owner has taken part')
})

test('every blocking command replies immediately if an element exists', () => {
  const harness = new MeshHarness(3)
  const client = harness.nodes[0]!.client()
  client.request(`RPUSH ${B} 1 2 3 4 5 6`, `ZADD ${C} 1 a 2 b 3 c`)
  assert.equal(client.request(`BRPOP ${B} 1`), POPPED(B, '6'))
  assert.equal(client.request(`BLMOVE ${B} ${B} LEFT RIGHT 1`), '$1\r\n1\r\n')
  assert.equal(client.request(`BRPOPLPUSH ${B} ${B} 1`), '$1\r\n1\r\n')
  assert.equal(
    client.request(`BLMPOP 1 1 ${B} LEFT COUNT 2`),
    `*2\r\n$4\r\n${B}\r\n*2\r\n$1\r\n1\r\n$1\r\n2\r\n`,
  )
  assert.equal(client.request(`BZPOPMIN ${C} 1`), `*3\r\n$4\r\n${C}\r\n$1\r\na\r\n$1\r\n1\r\n`)
  assert.equal(client.request(`BZPOPMAX ${C} 1`), `*3\r\n$4\r\n${C}\r\n$1\r\nc\r\n$1\r\n3\r\n`)
  assert.match(client.request(`BZMPOP 1 1 ${C} MIN`), /^\*2\r\n/)
})

test('clients blocked on a key are served in the order of their arrival, whichever nodes they are connected to', () => {
  const harness = new MeshHarness(3)
  const clients = [2, 1, 0, 1].map((number) => begin(harness, number, `BLPOP ${B} 0`))
  harness.nodes[0]!.client().request(`RPUSH ${B} 1 2 3 4`)
  assert.deepEqual(
    after(harness, ...clients),
    ['1', '2', '3', '4'].map((value) => POPPED(B, value)),
  )
})

test('a timeout replies nil in the protocol of the client, and nothing is popped for it later', () => {
  const harness = new MeshHarness(3)
  const startMs = harness.nowMs
  const waiting = begin(harness, 0, 'HELLO 3', `BLPOP ${B} 2.5`)
  const other = begin(harness, 0, `BLPOP ${B} 1`)
  assert.deepEqual(after(harness, other), ['*-1\r\n'])
  assert.match(after(harness, waiting)[0]!, /_\r\n$/)
  assert.ok(harness.nowMs - startMs >= 2500, 'not before')
  assert.ok(harness.nowMs - startMs < 4000, 'and not long after')
  assert.equal(harness.nodes[1]!.client().request(`RPUSH ${B} x`, `LLEN ${B}`), ':1\r\n:1\r\n')
  assert.equal(
    harness.nodes[0]!.blockingRequests.remote.count + harness.nodes[1]!.blockingRequests.served.count,
    0,
  )
})

test('a wait without a timeout outlasts every inter-node deadline', () => {
  const harness = new MeshHarness(3)
  const waiting = begin(harness, 0, `BLPOP ${B} 0`)
  for (let i = 0; i < 4; i++) harness.settle()
  harness.nodes[1]!.client().request(`RPUSH ${B} x`)
  assert.deepEqual(after(harness, waiting), [POPPED(B, 'x')])
})

test('CLIENT UNBLOCK ends a wait at another node, as a timeout or with an error', () => {
  const harness = new MeshHarness(3)
  const [one, other] = [begin(harness, 0, `BLPOP ${B} 0`), begin(harness, 0, `BLMOVE ${B} ${B} LEFT LEFT 0`)]
  const { router } = harness.nodes[0]!
  assert.equal(router.unblock(one.session, false), true)
  assert.equal(router.unblock(one.session, false), false, 'once')
  assert.equal(router.unblock(other.session, true), true)
  assert.deepEqual(after(harness, one, other), [
    '*-1\r\n',
    '-UNBLOCKED client unblocked via CLIENT UNBLOCK\r\n',
  ])
  assert.equal(router.unblock(one.session, false), false)
})

test('an element popped just before the timeout still reaches the client', () => {
  const harness = new MeshHarness(3)
  const waiting = begin(harness, 0, `BLPOP ${B} 0`)
  harness.nodes[1]!.client().send(`RPUSH ${B} x`)
  harness.nodes[0]!.router.unblock(waiting.session, false)
  assert.deepEqual(after(harness, waiting), [POPPED(B, 'x')])
})

test('nothing is popped for a disconnected client', () => {
  const harness = new MeshHarness(3)
  const gone = begin(harness, 0, `BLPOP ${B} 0`)
  const next = begin(harness, 2, `BLPOP ${B} 0`)
  harness.nodes[0]!.router.forget(gone.session)
  harness.settle(() => true)
  harness.nodes[1]!.client().request(`RPUSH ${B} x`)
  assert.deepEqual(after(harness, next), [POPPED(B, 'x')])
  assert.equal(gone.read(), '')
})

test('when the primary fails, blocked clients wait at the next primary for the rest of their timeout', () => {
  const harness = new MeshHarness(3)
  const startMs = harness.nowMs
  const clients = [0, 2, 0].map((number) => begin(harness, number, `BLPOP ${B} 0`))
  const brief = begin(harness, 0, `BLPOP {${B}}none 5`)
  harness.kill(1)
  harness.settle(() => harness.nowMs > startMs + 1000)
  harness.nodes[0]!.client().request(`RPUSH ${B} 1 2 3`)
  assert.deepEqual(
    after(harness, ...clients).sort(),
    ['1', '2', '3'].map((value) => POPPED(B, value)),
  )
  assert.deepEqual(after(harness, brief), ['*-1\r\n'])
  assert.ok(harness.nowMs - startMs < 8000, 'time is counted from the beginning')
})

test('a new primary serves its own clients that are blocked on its keys', () => {
  const harness = new MeshHarness(3)
  const waiting = begin(harness, 2, `BLPOP ${B} 0`)
  harness.kill(1)
  harness.nodes[0]!.client().request(`RPUSH ${B} x`)
  assert.deepEqual(after(harness, waiting), [POPPED(B, 'x')])
})

test('blocked clients of a primary follow their keys to the next primary', () => {
  const harness = new MeshHarness(3)
  const waiting = begin(harness, 1, `BLPOP ${B} 0`)
  const brief = begin(harness, 1, `BLPOP ${B} 10`)
  const remote = begin(harness, 0, `BLPOP ${B} 0`)
  harness.place([2, 0, 1])
  assert.deepEqual(after(harness, brief), ['*-1\r\n'])
  harness.nodes[2]!.client().request(`RPUSH ${B} x y`)
  const replies = after(harness, waiting, remote)
  assert.deepEqual(replies.sort(), [POPPED(B, 'x'), POPPED(B, 'y')])
  for (const node of harness.nodes) assert.equal(node.node.state.waiters.count, 0)
})

test('a single node keeps the order of its blocked clients when the roles of its slots change', () => {
  const harness = new MeshHarness(3)
  const waiting = begin(harness, 1, `BLPOP ${B} 0`)
  const { state } = harness.nodes[1]!.node
  state.router = null
  harness.nodes[1]!.blockingRequests.onSlots([...Array(SLOT_COUNT).keys()])
  harness.settle(() => true)
  assert.equal(state.waiters.count, 1)
  assert.equal(harness.nodes[1]!.blockingRequests.remote.count, 0)
  harness.nodes[1]!.client().request(`RPUSH ${B} x`)
  assert.deepEqual(after(harness, waiting), [POPPED(B, 'x')])
})

test('a blocked client gets an element that arrived while the slot was pending', () => {
  const harness = new MeshHarness(3)
  const clients = [1, 0].map((number) => begin(harness, number, `BLPOP ${B} 0`))
  harness.holdsAcks = true
  harness.nodes[1]!.standFor(slotOfKey(B))
  harness.settle(() => harness.nodes[1]!.parking.count === 2)
  assert.equal(harness.nodes[1]!.parking.count, 2)
  harness.releaseAcks()
  assert.equal(harness.nodes[1]!.client().request(`RPUSH ${B} x y`), ':2\r\n')
  assert.deepEqual(after(harness, ...clients).sort(), [POPPED(B, 'x'), POPPED(B, 'y')])
})

const FIRST_ENTRY = /^\*1\r\n\*2\r\n.*\r\n\*1\r\n\*2\r\n\$3\r\n2-0\r\n/s

const MOVES: readonly (readonly [what: string, entries: number[], move: (harness: MeshHarness) => void])[] = [
  ['its primary fails', [0, 2], (harness) => harness.kill(1)],
  ['its link closes', [0], (harness) => harness.relink(0, 1)],
  ['its slot moves', [0, 1, 2], (harness) => harness.place([0, 2, 1])],
]

for (const [what, entries, move] of MOVES) {
  test(`XREAD with $ misses no entry when ${what}`, () => {
    const harness = new MeshHarness(3)
    harness.nodes[2]!.client().request(`XADD ${B} 1 f old`)
    const readers = entries.map((number) => begin(harness, number, `XREAD BLOCK 0 STREAMS ${B} $`))
    move(harness)
    assert.equal(harness.nodes[2]!.client().request(`XADD ${B} 2 f new`), '$3\r\n2-0\r\n')
    for (const reply of after(harness, ...readers)) assert.match(reply, FIRST_ENTRY)
  })
}

test('a READONLY client at a replica waits for a stream at the primary, and BLOCK counts milliseconds', () => {
  const harness = new MeshHarness(3)
  const startMs = harness.nowMs
  const reader = harness.nodes[0]!.client()
  reader.session.isReadonly = true
  reader.send(`XREAD BLOCK 9000000000000000000 STREAMS ${B} $`)
  assert.deepEqual(after(harness, begin(harness, 0, `XREAD BLOCK 1500 STREAMS ${B} $`)), ['*-1\r\n'])
  assert.ok(harness.nowMs - startMs >= 1500 && harness.nowMs - startMs < 3000)
  harness.nodes[0]!.client().request(`XADD ${B} 2 f v`)
  assert.match(after(harness, reader)[0]!, FIRST_ENTRY)
})

test('XREAD consumes nothing, so an unresponsive primary yields nil rather than an unknown outcome', () => {
  const harness = new MeshHarness(3)
  harness.nodes[0]!.dropsFramesTo.add('node-1')
  assert.deepEqual(after(harness, begin(harness, 0, `XREAD BLOCK 100 STREAMS ${B} $`)), ['*-1\r\n'])
})

test('streams in different slots cannot be read in one request', () => {
  const client = new MeshHarness(3).nodes[0]!.client()
  for (const start of ['XREAD', 'XREAD BLOCK 0', 'XREADGROUP GROUP g c'])
    assert.match(client.request(`${start} STREAMS ${A} ${B} 0 0`), /^-CROSSSLOT /)
})

test('creating the consumer of a blocked XREADGROUP does not make its outcome unknown', () => {
  const harness = new MeshHarness(3)
  const producer = harness.nodes[1]!.client()
  producer.request(`XGROUP CREATE ${B} g $ MKSTREAM`)
  const consumer = begin(harness, 0, `XREADGROUP GROUP g worker BLOCK 0 STREAMS ${B} >`)
  assert.match(producer.request(`XINFO CONSUMERS ${B} g`), /worker/)
  harness.relink(0, 1)
  harness.settle(() => harness.nodes[1]!.blockingRequests.served.count === 1)
  producer.request(`XADD ${B} 2 f v`)
  assert.match(after(harness, consumer)[0]!, FIRST_ENTRY)
})

test('each of 1,000 blocked consumers gets one entry, and only its request is rerun', (context) => {
  const harness = new MeshHarness(3)
  const producer = harness.nodes[1]!.client()
  producer.request(`XGROUP CREATE ${B} g $ MKSTREAM`)
  const consumers = Array.from({ length: 1000 }, (_, i) =>
    begin(harness, i % 3, `XREADGROUP GROUP g c${i} BLOCK 0 STREAMS ${B} >`),
  )
  const execute = context.mock.method(harness.nodes[1]!.node.executor, 'execute')
  producer.request(...consumers.map((_, i) => `XADD ${B} * to c${i}`))
  for (const [i, reply] of after(harness, ...consumers).entries())
    assert.ok(reply.endsWith(`\nc${i}\r\n`), reply)
  assert.equal(execute.mock.callCount(), 2000)
})

test('a wait from a closed link pops nothing', () => {
  const harness = new MeshHarness(3)
  const waiting = begin(harness, 0, `BLPOP ${B} 0`)
  harness.relink(0, 1)
  harness.settle(() => harness.nodes[1]!.blockingRequests.served.count === 1)
  harness.nodes[1]!.client().request(`RPUSH ${B} x y`)
  assert.deepEqual(after(harness, waiting), [POPPED(B, 'x')])
  assert.equal(harness.nodes[2]!.client().request(`LLEN ${B}`), ':1\r\n')
})

test('a peer that missed a link closure is notified of which waits have ended', () => {
  const harness = new MeshHarness(3)
  const waiting = begin(harness, 0, `BLPOP ${B} 0`)
  harness.nodes[0]!.blockingRequests.onLinkDown('node-1')
  harness.nodes[0]!.blockingRequests.onLinkUp('node-1', 0)
  harness.settle(() => harness.nodes[0]!.blockingRequests.remote.counters.retries === 1)
  harness.settle(() => true)
  harness.nodes[1]!.client().request(`RPUSH ${B} x y`)
  assert.deepEqual(after(harness, waiting), [POPPED(B, 'x')])
  assert.equal(harness.nodes[2]!.client().request(`LLEN ${B}`), ':1\r\n')
})

test('waits on a node that dies without closing its link move to the next primary', () => {
  const harness = new MeshHarness(3)
  const startMs = harness.nowMs
  harness.nodes[0]!.dropsFramesTo.add('node-1')
  const waiting = begin(harness, 0, `BLPOP ${B} 0`)
  harness.settle(() => harness.nowMs > startMs + 3000)
  harness.alive.delete('node-1')
  harness.nodes[0]!.blockingRequests.undelivered.onRefused('node-1')
  // Only the shards learn of the failure.
  for (const number of [0, 2]) harness.nodes[number]!.replication.onLinkDown('node-1')
  harness.awaitPrimaries()
  harness.nodes[2]!.client().request(`RPUSH ${B} x`)
  assert.deepEqual(after(harness, waiting), [POPPED(B, 'x')])
})

test('a client waits beyond its timeout while the primary may still pop for it', () => {
  const harness = new MeshHarness(3)
  harness.nodes[0]!.dropsFramesTo.add('node-1')
  const brief = begin(harness, 0, `BLPOP ${B} 1`)
  assert.throws(() => after(harness, brief), /a client still waits/)
  harness.nodes[0]!.dropsFramesTo.clear()
  assert.deepEqual(after(harness, brief), ['*-1\r\n'])
})

test('when only the peer notices a link closure, it reports it and its waits are reissued', () => {
  const harness = new MeshHarness(3)
  const waiting = begin(harness, 0, `BLPOP ${B} 0`)
  harness.nodes[1]!.blockingRequests.onLinkDown('node-0')
  assert.equal(harness.nodes[1]!.node.state.waiters.count, 0)
  harness.nodes[1]!.blockingRequests.onLinkUp('node-0', 0)
  harness.settle(() => harness.nodes[1]!.blockingRequests.served.count === 1)
  harness.nodes[1]!.client().request(`RPUSH ${B} x`)
  assert.deepEqual(after(harness, waiting), [POPPED(B, 'x')])
})

test('a new primary that never serves does not block its clients forever', () => {
  const harness = new MeshHarness(3)
  const startMs = harness.nowMs
  const waiting = begin(harness, 0, `BLPOP ${B} 0`)
  harness.holdsAcks = true
  harness.nodes[1]!.standFor(slotOfKey(B))
  assert.match(after(harness, waiting)[0]!, /^-CLUSTERDOWN /)
  assert.ok(harness.nowMs - startMs >= 10_000, 'it is tried for a while')
})

test('when the link closes while a pop is committing, the outcome is unknown', () => {
  const harness = new MeshHarness(3)
  const waiting = harness.nodes[0]!.client()
  waiting.session.writeLevel = 'all'
  waiting.send(`BLPOP ${B} 0`)
  harness.settle(() => true)
  harness.nodes[1]!.dropsFramesTo.add('node-2')
  harness.nodes[1]!.client().send(`RPUSH ${B} x`)
  harness.settle(() => true)
  assert.equal(waiting.hasReply, false)
  harness.kill(1)
  assert.match(after(harness, waiting)[0]!, /^-TIMEOUT /)
})

test('a slot without a primary does not block its clients forever', () => {
  const harness = new MeshHarness(3)
  const waiting = begin(harness, 0, `BLPOP ${B} 0`)
  for (const number of [1, 2]) harness.kill(number)
  // Without a quorum the old primary cannot be fenced, so the outcome is unknown.
  assert.match(after(harness, waiting)[0]!, /^-TIMEOUT /)
})

test('requests pipelined after a blocking one run after it, in their order', () => {
  const harness = new MeshHarness(3)
  const waiting = begin(harness, 0, `RPUSH ${C} a`, `BLPOP ${B} 0`, `RPUSH ${C} b`, `LRANGE ${C} 0 -1`)
  assert.equal(harness.nodes[2]!.client().request(`LLEN ${C}`), ':1\r\n')
  harness.nodes[2]!.client().request(`RPUSH ${B} x`)
  assert.deepEqual(after(harness, waiting), [`:1\r\n${POPPED(B, 'x')}:2\r\n*2\r\n$1\r\na\r\n$1\r\nb\r\n`])
})

test('a blocking command sees what its client pushed before it', () => {
  const harness = new MeshHarness(3)
  const client = harness.nodes[0]!.client()
  assert.equal(client.request(`RPUSH ${B} x`, `BLPOP ${B} 0`), `:1\r\n${POPPED(B, 'x')}`)
})

test('an invalid request fails immediately, and no command blocks inside MULTI', () => {
  const harness = new MeshHarness(3)
  const client = harness.nodes[0]!.client()
  client.request(`SET ${C} text`)
  assert.match(client.request(`BLPOP ${B} -1`), /^-ERR timeout is negative/)
  assert.match(client.request(`BLPOP ${B} soon`), /^-ERR timeout is not a float/)
  assert.match(client.request(`BLPOP ${C} 0`), /^-WRONGTYPE /)
  assert.match(client.request(`BLPOP ${A} ${B} 0`), /^-CROSSSLOT /)
  assert.equal(client.request('MULTI', `BLPOP ${B} 0`, 'EXEC'), '+OK\r\n+QUEUED\r\n*1\r\n*-1\r\n')
})

test('with CLIENT REPLY OFF a blocking pop still removes its element, without a reply', () => {
  const harness = new MeshHarness(3)
  const waiting = begin(harness, 0, 'CLIENT REPLY OFF', `BLPOP ${B} 0`, 'CLIENT REPLY ON')
  harness.nodes[2]!.client().request(`RPUSH ${B} x`)
  assert.deepEqual(after(harness, waiting), ['+OK\r\n'])
  assert.equal(harness.nodes[2]!.client().request(`LLEN ${B}`), ':0\r\n')
})

test("blocking requests above the limits are refused, at the client's node and at the primary", () => {
  const harness = new MeshHarness(3)
  harness.nodes[0]!.blockingRequests.remote.limits.countMax = 1
  const waiting = begin(harness, 0, `BLPOP ${B} 0`)
  assert.match(harness.nodes[0]!.client().request(`BLPOP ${C} 0`), /^-TRYAGAIN too many clients/)
  harness.nodes[1]!.blockingRequests.served.limits.perPeerMax = 1
  harness.nodes[0]!.blockingRequests.remote.limits.countMax = 9
  assert.match(harness.nodes[0]!.client().request(`BLPOP ${B} 0`), /^-CLUSTERDOWN /)
  harness.nodes[0]!.router.unblock(waiting.session, false)
  assert.deepEqual(after(harness, waiting), ['*-1\r\n'])
})

test('INFO counts the keys that clients are blocked on, at their primary', () => {
  const harness = new MeshHarness(3)
  const client = harness.nodes[1]!.client()
  client.request(`XGROUP CREATE ${B} g $ MKSTREAM`)
  begin(harness, 0, `XREAD BLOCK 0 STREAMS ${B} $`)
  begin(harness, 1, `XREADGROUP GROUP g c BLOCK 0 STREAMS ${B} >`)
  assert.match(client.request('INFO clients'), /total_blocking_keys:1\r\ntotal_blocking_keys_on_nokey:1\r/)
  client.request(`DEL ${B}`)
  assert.match(client.request('INFO clients'), /total_blocking_keys:1\r\ntotal_blocking_keys_on_nokey:0\r/)
})

test('requests that block on many keys are refused when memory is short, and ordinary ones are not', () => {
  const harness = new MeshHarness(3)
  const { waiters } = harness.nodes[1]!.node.state
  waiters.limits.bytesMax = 240_000
  const wide = `BLPOP ${Array.from({ length: 100 }, (_, i) => `{${B}}${i}`).join(' ')} 0`
  const first = begin(harness, 0, wide)
  assert.ok(waiters.bytes > 100 * 400, 'each key is charged')
  for (const number of [0, 1]) assert.match(begin(harness, number, wide).read(), /^-TRYAGAIN blocked clients/)
  const ordinary = begin(harness, 0, `BLPOP ${B} 0`)
  harness.nodes[2]!.client().request(`RPUSH ${B} x`, `RPUSH {${B}}7 y`)
  assert.equal(after(harness, ordinary, first)[0], POPPED(B, 'x'))
  assert.equal(waiters.bytes, 0)
})
