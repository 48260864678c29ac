// Tests the read index, which decides when a command that changed nothing (a quorum read or a no-op write) may reply.
// Many of the tests are counterexamples that motivated the rule in read-index.ts. Random seeds rarely find most of
// them.

import assert from 'node:assert/strict'
import test, { mock } from 'node:test'
import { ELSEWHERE } from '../../../src/replication/ownership/slot-roles.ts'
import { slotOf } from '../../../src/store/index/hash-slot.ts'
import { roundRobinOwners } from '../../support/round-robin-owners.ts'
import type { HarnessClient } from './harness-client.ts'
import { type HarnessNode, keyOf, MeshHarness } from './mesh-harness.ts'

const KEY = keyOf(0, 'key')
const SLOT = slotOf(Buffer.from(KEY), 0, KEY.length)
const OTHER = keyOf(0, 'other')

interface Scenario {
  readonly harness: MeshHarness
  /** The primary of KEY, and the two other owners. */
  readonly primary: HarnessNode
  readonly second: HarnessNode
  readonly third: HarnessNode
  /** A client at the primary with both levels at QUORUM. */
  readonly client: HarnessClient
}

function scenario(...requests: string[]): Scenario {
  const harness = new MeshHarness(3)
  const [primary, second, third] = harness.nodes as [HarnessNode, HarnessNode, HarnessNode]
  const client = primary.client()
  client.session.readLevel = 'quorum'
  for (const request of requests) assert.doesNotMatch(client.request(request), /^-/)
  return { harness, primary, second, third, client }
}

/** Delivers all frames in flight, and lets a little time pass. */
function advance(harness: MeshHarness, ms = 700): void {
  const untilMs = harness.nowMs + ms
  harness.settle(() => harness.nowMs >= untilMs)
}

function silence(by: HarnessNode, ...others: readonly HarnessNode[]): void {
  for (const other of others) by.dropsFramesTo.add(other.id)
}

/** This node's local value of the key. */
function valueAt({ node }: HarnessNode): string | undefined {
  const ref = node.space.peek(0, Buffer.from(KEY), 0, KEY.length)
  return ref === 0
    ? undefined
    : node.space.entries.valueBuffer(ref).toString('latin1', ...bounds(node.space, ref))
}

function bounds({ entries }: HarnessNode['node']['space'], ref: number): [number, number] {
  const start = entries.valueStart(ref)
  return [start, start + entries.valueLength(ref)]
}

/** The primary has claimed the slot again, without another primary in between: its entries are of a former term. */
function reclaim({ primary, harness }: Scenario, term: number): void {
  primary.node.space.terms[SLOT] = term
  for (const { claims } of harness.nodes) claims.promise(SLOT, primary.id, term)
}

/** Makes the owner act as if it had not recovered its promises, until the returned function is called. */
function forgetPromises({ claims }: HarnessNode): () => void {
  const isInformed = mock.method(claims, 'isInformed', () => false)
  return () => isInformed.mock.restore()
}

/** Intercepts the checks for possibly deleted keys, and returns their callbacks. */
function holdZombieChecks({ replication }: HarnessNode): ((isAlive: boolean) => void)[] {
  const callbacks: ((isAlive: boolean) => void)[] = []
  // Keys need no check in a slot that recovery found equal on a quorum.
  replication.recovery.completeSlots.isShared = () => false
  replication.repair.zombieCheck.resolve = (_keys, done) => void callbacks.push(done!)
  return callbacks
}

test('the reply to a command that changed nothing waits until a quorum has confirmed the primary', () => {
  const { client, primary, second, harness, third } = scenario(`SADD ${KEY} m`)
  silence(primary, second, third)
  client.send(`SREM ${KEY} other`, `SET ${OTHER} v XX`, `SISMEMBER ${KEY} m`)
  advance(harness)
  assert.equal(client.read(), '')
  primary.dropsFramesTo.delete(second.id)
  advance(harness)
  assert.equal(client.read(), ':0\r\n$-1\r\n:1\r\n')
})

test('all replies in one event loop iteration share one vote request of six bytes per slot, however many keys they read', () => {
  const { client, primary } = scenario(`SADD ${KEY} m`)
  const { counters } = primary.readIndex
  const { rounds } = counters
  const reads = Array.from({ length: 50 }, (_, i) => `SISMEMBER ${KEY} ${i}`)
  assert.equal(client.request(...reads), ':0\r\n'.repeat(50))
  assert.deepEqual([counters.rounds - rounds, counters.replies, primary.readIndex.waiting], [1, 50, 0])
})

test('errors and reads at ONE reply immediately', () => {
  const { client, primary, second, third } = scenario(`SADD ${KEY} m`)
  silence(primary, second, third)
  assert.match(
    client.request(`SET ${KEY} v SOMEHOW`, `INCR ${KEY}`),
    /^-ERR syntax error\r\n-WRONGTYPE .*\r\n$/,
  )
  client.session.readLevel = 'one'
  client.session.writeLevel = 'one'
  assert.equal(client.request(`SISMEMBER ${KEY} m`, `SREM ${KEY} other`), ':1\r\n:0\r\n')
})

test('reads in a transaction also wait for a quorum to confirm the primary', () => {
  const { client, primary, second, harness, third } = scenario(`SET ${KEY} v`)
  silence(primary, second, third)
  client.send('MULTI', `GET ${KEY}`, 'EXEC')
  advance(harness)
  assert.equal(client.read(), '+OK\r\n+QUEUED\r\n')
  primary.dropsFramesTo.clear()
  advance(harness)
  assert.equal(client.read(), '*1\r\n$1\r\nv\r\n')
})

test('a read at ALL waits for every owner, and is refused while one is unreachable', () => {
  const { client, primary, harness, third } = scenario(`SET ${KEY} v`)
  client.session.readLevel = 'all'
  silence(primary, third)
  client.send(`GET ${KEY}`)
  advance(harness)
  assert.equal(client.read(), '')
  primary.dropsFramesTo.clear()
  advance(harness)
  assert.equal(client.read(), '$1\r\nv\r\n')
  harness.kill(2)
  assert.match(client.request(`GET ${KEY}`), /^-CLUSTERDOWN /)
})

test('a read without a quorum of votes in time is refused, with nothing changed', () => {
  const { client, primary, second, harness, third } = scenario(`SET ${KEY} v`)
  silence(primary, second, third)
  client.send(`GET ${KEY}`, `GET ${OTHER}`)
  advance(harness, 1500)
  assert.equal(client.read(), '')
  advance(harness, 1500)
  assert.match(
    client.read(),
    /^-TRYAGAIN the slot moved to another primary: nothing was changed\r\n$/,
    'the other one runs again',
  )
  harness.settle(() => client.hasReply)
  assert.match(client.read(), /^-CLUSTERDOWN /)
  assert.equal(primary.readIndex.waiting, 0)
})

test('a vote request that no reply waits for does not delay the next one', () => {
  const { client, primary, second, harness, third } = scenario(`SET ${KEY} v1`)
  const writer = primary.client()
  writer.session.writeLevel = 'one'
  primary.uncommitted.limits.keysMax = 0
  silence(primary, second, third)
  writer.request(`SET ${KEY} v2`)
  client.send(`GET ${KEY}`)
  primary.flush()
  // The effects that the reply waits for are lost before any owner has voted, and before the last owner got the vote
  // request.
  for (const owner of [second, third]) primary.batches.onPeerGone(owner.id)
  primary.dropsFramesTo.clear()
  advance(harness)
  assert.equal(client.read(), '$2\r\nv2\r\n', 'it has run again')
})

test('replies over the limit are refused immediately, and their commands are rerun when capacity is available', () => {
  const { client, primary } = scenario(`SET ${KEY} v`)
  primary.readIndex.limits.waitingMax = 2
  const read = (count: number): string => client.request(...new Array<string>(count).fill(`GET ${KEY}`))
  assert.equal(read(4), '$1\r\nv\r\n'.repeat(4), 'nothing had come behind those refused: they run again')
  assert.equal(primary.readIndex.counters.overflowed, 1, 'the next request waits for the one that runs again')
  assert.equal(primary.readIndex.waiting, 0)
})

test('a primary that does not know it was deposed serves no reads', () => {
  const { client, primary, second, harness, third } = scenario(`SET ${KEY} old`)
  harness.isRecoveryHeld = true
  for (const owner of [second, third]) owner.claims.learn(SLOT, 99)
  client.send(`GET ${KEY}`, 'PING')
  advance(harness, 3000)
  assert.match(client.read(), /^-TRYAGAIN .*\r\n\+PONG\r\n$/)
  assert.ok(primary.claims.termOf(SLOT) >= 99, 'the primary has learned the higher term')
})

test('an acknowledgment sent before the command ran does not count as a vote', () => {
  const { client, second, harness, third } = scenario(`SET ${KEY} old`)
  client.send(`SET ${KEY} own`)
  harness.settle(() => client.hasReply)
  harness.isRecoveryHeld = true
  for (const owner of [second, third]) owner.claims.learn(SLOT, 99)
  client.send(`SADD ${KEY}`, `SET ${KEY} other NX`)
  advance(harness, 3000)
  assert.doesNotMatch(client.read(), /\$-1/)
})

test('a quorum read returns a value written at level ONE only after a quorum has stored it', () => {
  const { client, primary, second, harness, third } = scenario(`SET ${KEY} v1`)
  const writer = primary.client()
  writer.session.writeLevel = 'one'
  for (const owner of [second, third]) primary.dropsEffectsTo.add(owner.id)
  assert.equal(writer.request(`SET ${KEY} v2`), '+OK\r\n')
  client.send(`GET ${KEY}`)
  advance(harness)
  assert.equal(client.read(), '', 'v2 is nowhere else')
})

test('a write whose batch was lost is sent again before a read returns it', () => {
  const { client, primary, second, third } = scenario(`SET ${KEY} v1`)
  const writer = primary.client()
  writer.session.writeLevel = 'one'
  for (const owner of [second, third]) primary.dropsEffectsTo.add(owner.id)
  writer.request(`SET ${KEY} v2`)
  for (const owner of [second, third]) primary.batches.onPeerGone(owner.id)
  primary.dropsEffectsTo.clear()
  assert.equal(client.request(`GET ${KEY}`), '$2\r\nv2\r\n')
  assert.equal([second, third].filter((owner) => valueAt(owner) === 'v2').length >= 1, true)
})

test('a read that is waiting for its round does not return a write whose batch is lost meanwhile', () => {
  const { client, harness, primary, second, third } = scenario(`SET ${KEY} v1`)
  const [earlier, writer] = [primary.client(), primary.client()]
  earlier.session.readLevel = 'quorum'
  writer.session.writeLevel = 'one'
  silence(primary, second, third)
  earlier.send(`GET ${KEY}`)
  advance(harness, 50)
  writer.request(`SET ${KEY} v2`)
  client.send(`GET ${KEY}`)
  advance(harness, 50)
  // Hints would deliver the write too, but the read does not wait for them.
  mock.method(primary.replication.hints, 'remember', () => {})
  for (const owner of [second, third]) primary.batches.onPeerGone(owner.id)
  primary.dropsFramesTo.clear()
  advance(harness, 1500)
  assert.equal(client.read(), '$2\r\nv2\r\n')
  assert.ok([second, third].some((owner) => valueAt(owner) === 'v2'))
})

test('an entry from an earlier term is rewritten in the current term before a read returns it', () => {
  const all = scenario(`SET ${KEY} v`)
  const { client, primary, second, third } = all
  reclaim(all, 99)
  const { renewed } = primary.readIndex.counters
  assert.equal(client.request(`GET ${KEY}`, `GET ${KEY}`), '$1\r\nv\r\n'.repeat(2))
  assert.equal(primary.readIndex.counters.renewed - renewed, 1, 'once is enough')
  for (const { node } of [primary, second, third]) {
    const ref = node.space.peek(0, Buffer.from(KEY), 0, KEY.length)
    assert.equal(node.space.entries.termOf(ref), 99)
  }
})

test('a tombstone from an earlier term is rewritten in the current term', () => {
  const all = scenario(`SET ${KEY} v`, `DEL ${KEY}`)
  reclaim(all, 99)
  assert.equal(all.client.request(`GET ${KEY}`), '$-1\r\n')
  for (const { node } of all.harness.nodes) {
    assert.equal(node.space.tombstones!.lookup(0, Buffer.from(KEY), 0, KEY.length), true)
    assert.equal(node.space.tombstones!.term, 99)
  }
})

test("an entry that arrives late as a hint gets the primary's term at the first read", () => {
  const all = scenario()
  const { client, primary, second, third } = all
  const { space } = second.node
  space.terms[SLOT] = 50
  space.nowMs = second.wallMs()
  space.setString(0, Buffer.from(KEY), 0, KEY.length, Buffer.from('late'), 0, 4, false)
  reclaim(all, 99)
  assert.deepEqual(
    primary.replica.onTransfer(second.entryOf(0, Buffer.from(KEY)), primary.wallMs(), 'sent').refusals,
    [],
  )
  assert.equal(client.request(`GET ${KEY}`), '$4\r\nlate\r\n')
  assert.equal(valueAt(third), 'late')
})

test('a possibly deleted value is returned only after querying the other owners', () => {
  const all = scenario(`SET ${KEY} v`)
  const { client, primary, harness } = all
  reclaim(all, 99)
  const zombieChecks = holdZombieChecks(primary)
  for (const node of harness.nodes) node.skewMs = 5 * 3600 * 1000
  client.send(`GET ${KEY}`)
  advance(harness, 100)
  assert.deepEqual([client.read(), zombieChecks.length], ['', 1])
  zombieChecks[0]!(true)
  harness.settle(() => client.hasReply)
  assert.equal(client.read(), '$1\r\nv\r\n')
})

test('a primary that loses the slot while checking a possibly deleted value neither writes nor returns it', () => {
  const all = scenario(`SET ${KEY} v`)
  const { client, primary, harness } = all
  reclaim(all, 99)
  const zombieChecks = holdZombieChecks(primary)
  for (const node of harness.nodes) node.skewMs = 5 * 3600 * 1000
  client.send(`GET ${KEY}`)
  advance(harness, 100)
  primary.roles.roles[SLOT] = ELSEWHERE
  zombieChecks[0]!(true)
  assert.equal(primary.batches.hasTouched, false)
  advance(harness, 100)
  assert.doesNotMatch(client.read(), /^\$/)
})

test('an owner that does not know its promises does not vote', () => {
  const { client, primary, second, harness, third } = scenario(`SET ${KEY} v`)
  const restorePromises = forgetPromises(second)
  silence(primary, third)
  client.send(`GET ${KEY}`)
  advance(harness)
  assert.equal(client.read(), '')
  restorePromises()
  advance(harness, 1200)
  assert.equal(client.read(), '$1\r\nv\r\n')
})

test('8: a read reports a key as expired only once a quorum has its expiry', () => {
  const { client, primary, second, third } = scenario(`SET ${KEY} v PX 5000`)
  primary.skewMs = 60_000
  assert.equal(client.request(`GET ${KEY}`), '$-1\r\n')
  assert.deepEqual([valueAt(second), valueAt(third)], [undefined, undefined])
  const { renewed } = primary.readIndex.counters
  assert.equal(client.request(`GET ${KEY}`), '$-1\r\n')
  assert.equal(primary.readIndex.counters.renewed, renewed, 'once is enough')
})

test('an owner that missed a flush learns of it with the vote request', () => {
  const { client, primary, second, third } = scenario(`SET ${KEY} v`)
  const { hlc } = primary.node.space
  assert.equal(primary.replica.onFlush(-1, hlc.last, primary.wallMs()), true)
  assert.equal(client.request(`GET ${KEY}`), '$-1\r\n')
  assert.equal([second, third].filter((owner) => valueAt(owner) === undefined).length >= 1, true)
})

test('votes are counted with the owners and the term at which the command ran', () => {
  const all = scenario(`SET ${KEY} v`)
  const { client, primary, second, harness, third } = all
  silence(primary, second, third)
  client.send(`GET ${KEY}`, 'PING')
  advance(harness, 100)
  reclaim(all, 99)
  primary.dropsFramesTo.clear()
  advance(harness, 3000)
  assert.match(client.read(), /^-TRYAGAIN .*\r\n\+PONG\r\n$/)
})

test('a retried reply from an old term does not displace a reply from the new term', () => {
  const all = scenario(`SET ${KEY} v`)
  const { primary, second, harness, third } = all
  const { readIndex } = primary
  const results: string[] = []
  const request = (name: string): void =>
    readIndex.confirm([SLOT], (isConfirmed) => results.push(`${name} ${isConfirmed}`))
  const restorers = [second, third].map(forgetPromises)
  request('old')
  harness.settle(() => true)
  for (const restore of restorers) restore()
  reclaim(all, 99)
  request('new')
  readIndex.onTick(harness.nowMs)
  advance(harness)
  assert.deepEqual(results, ['old false', 'new true'])
})

test('a command does not run again if its client has written after it', () => {
  const { client, second, harness, third } = scenario(`SET ${KEY} old`)
  harness.isRecoveryHeld = true
  for (const owner of [second, third]) owner.claims.learn(SLOT, 99)
  client.send(`GET ${KEY}`, `SET ${KEY} new`, `GET ${KEY}`)
  advance(harness, 5000)
  const [first] = client.read().split('\r\n')
  assert.match(first!, /^-TRYAGAIN /)
})

test('a command is rerun on the new primary if its client has sent nothing since, whichever node the client uses', () => {
  for (const entry of [0, 1]) {
    const { second, harness, third } = scenario(`SET ${KEY} old`)
    const client = harness.nodes[entry]!.client()
    client.session.readLevel = 'quorum'
    harness.isRecoveryHeld = true
    for (const owner of [second, third]) owner.claims.learn(SLOT, 99)
    client.send(`GET ${KEY}`)
    harness.settle(() => harness.nodes[0]!.claims.termOf(SLOT) >= 99)
    // The second node has claimed the slot and written to it.
    harness.isRecoveryHeld = false
    harness.table = roundRobinOwners(['node-1', 'node-2', 'node-0'], 3)
    harness.update()
    second.client().request(`SET ${KEY} new`)
    harness.settle(() => client.hasReply)
    assert.equal(client.read(), '$3\r\nnew\r\n', `from node ${entry}`)
  }
})

test('a read over the keys of several primaries waits for votes', () => {
  const remote = keyOf(1, 'set')
  const { client, primary, harness, third } = scenario(`SADD ${KEY} 1 2`, `SADD ${remote} 2 3`)
  assert.equal(client.request(`SINTERCARD 2 ${KEY} ${remote}`), ':1\r\n')
  client.session.readLevel = 'all'
  silence(primary, third)
  client.send(`SINTERCARD 2 ${KEY} ${remote}`)
  advance(harness)
  assert.equal(client.read(), '')
  primary.dropsFramesTo.clear()
  advance(harness)
  assert.equal(client.read(), ':1\r\n')
})
