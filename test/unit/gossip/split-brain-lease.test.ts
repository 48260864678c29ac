/*
 * Tests the lease-majority strategy: the in-memory lease service, the lease holder, and resolvers that request the
 * lease.
 *
 * The simulation consists of a fake clock and an event queue. Replies can be delayed or lost.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import type { LeaseResult } from '../../../gossip/split-brain/lease.ts'
import { SplitBrainResolver } from '../../../gossip/split-brain/resolver.ts'
import type { SplitBrainSettings } from '../../../gossip/split-brain/settings.ts'
import { MemoryLease, NO_LEASE_FAULTS } from '../../support/memory-lease.ts'
import { atomr, formatDecision, pekko, viewOfText } from './split-brain-scenarios.ts'

class World {
  nowMs = 0
  private later: { atMs: number; run: () => void }[] = []

  monotonicMs(): number {
    return this.nowMs
  }

  after(delayMs: number, run: () => void): void {
    this.later.push({ atMs: this.nowMs + delayMs, run })
  }

  runTo(nowMs: number): void {
    for (;;) {
      const next = this.later.sort((a, b) => a.atMs - b.atMs)[0]
      if (next === undefined || next.atMs > nowMs) break
      this.later.shift()
      this.nowMs = next.atMs
      next.run()
    }
    this.nowMs = nowMs
  }
}

class Node {
  readonly resolver: SplitBrainResolver
  private readonly world: World

  constructor(world: World, lease: MemoryLease, settings: Partial<SplitBrainSettings> = {}) {
    this.world = world
    this.resolver = new SplitBrainResolver(pekko({ strategy: 'lease-majority', ...settings }), { lease })
  }

  /** The decision at `atMs`; late replies due before that have arrived. */
  tick(atMs: number, sides: string, shouldAct = true): string {
    this.world.runTo(atMs)
    return formatDecision(this.resolver.onTick(viewOfText(sides), atMs, shouldAct))
  }
}

/** Fault settings (lost messages, reply delay) that a test can change as it runs. */
function createLeaseFaults(): { delayMs: number; isRequestLost: boolean; isReplyLost: boolean } {
  return { delayMs: 0, isRequestLost: false, isReplyLost: false }
}

function leaseIn(world: World, storm = createLeaseFaults()): MemoryLease {
  return new MemoryLease(world, {
    replyDelayMs: () => storm.delayMs,
    isRequestLost: () => storm.isRequestLost,
    isReplyLost: () => storm.isReplyLost,
  })
}

test('the lease service grants the lease to one holder at a time, each time with a higher epoch', () => {
  const world = new World()
  const lease = new MemoryLease(world, NO_LEASE_FAULTS)
  const replies: LeaseResult[] = []
  const keep = (reply: LeaseResult) => replies.push(reply)
  lease.acquire('a', 1000, keep)
  assert.equal(replies.length, 0, 'an answer never comes inside the call')
  lease.acquire('b', 1000, keep)
  lease.acquire('a', 1000, keep)
  world.runTo(999)
  lease.renew(1, keep)
  world.runTo(1998)
  assert.equal(lease.currentHolder(), 'a')
  lease.release(7)
  assert.equal(lease.currentHolder(), 'a')
  world.runTo(1999)
  lease.acquire('b', 1000, keep)
  lease.renew(1, keep)
  lease.release(2)
  lease.acquire('a', 1000, keep)
  world.runTo(2000)
  assert.deepEqual(
    replies.map(({ isHeld, epoch }) => `${isHeld ? 'held' : 'no'} ${epoch}`),
    ['held 1', 'no 1', 'held 1', 'held 1', 'held 2', 'no 2', 'held 3'],
  )
  assert.deepEqual(lease.counters, { granted: 4, denied: 1, renewed: 1, released: 1, expired: 1 })
})

test('the larger side requests the lease immediately and downs the other; the smaller requests it later and downs itself', () => {
  const world = new World()
  const lease = leaseIn(world)
  const large = new Node(world, lease)
  const small = new Node(world, lease)
  large.tick(0, 'a b c | d e')
  small.tick(0, 'd e | a b c')
  assert.equal(large.tick(20_000, 'a b c | d e'), 'nothing')
  assert.equal(small.tick(20_000, 'd e | a b c'), 'nothing')
  world.runTo(21_000)
  const decision = large.resolver.onTick(viewOfText('a b c | d e'), 21_000, true)
  assert.equal(formatDecision(decision), 'down-unreachable d e')
  assert.equal(decision!.epoch, 1)
  assert.equal(small.tick(21_000, 'd e | a b c'), 'nothing')
  assert.equal(small.tick(22_000, 'd e | a b c'), 'nothing')
  assert.equal(small.tick(23_000, 'd e | a b c'), 'down-reachable e d')
  assert.equal(small.resolver.counters.leasesDenied, 1)
  assert.equal(lease.currentHolder(), 'a/1')
})

test('if the larger side is gone, the smaller one gets the lease and survives', () => {
  const world = new World()
  const small = new Node(world, leaseIn(world))
  small.tick(0, 'd e | a b c')
  small.tick(20_000, 'd e | a b c')
  small.tick(22_000, 'd e | a b c')
  assert.equal(small.tick(23_000, 'd e | a b c'), 'down-unreachable a b c')
})

test('the lease is renewed until 40 s after the downed members were removed, and then released', () => {
  const world = new World()
  const lease = leaseIn(world)
  const node = new Node(world, lease)
  node.tick(0, 'a b | c')
  node.tick(20_000, 'a b | c')
  assert.equal(node.tick(21_000, 'a b | c'), 'down-unreachable c')
  for (let second = 22; second < 300; second++) node.tick(second * 1000, 'a b | c/down')
  assert.equal(lease.currentHolder(), 'a/1')
  assert.ok(lease.counters.renewed >= 6)
  node.tick(300_000, 'a b')
  node.tick(339_999, 'a b')
  assert.equal(lease.currentHolder(), 'a/1')
  node.tick(340_000, 'a b')
  assert.equal(lease.currentHolder(), undefined)
  assert.equal(node.resolver.counters.leasesReleased, 1)
})

test('a downed member that has restarted counts as removed', () => {
  const world = new World()
  const lease = leaseIn(world)
  const node = new Node(world, lease, { releaseAfterMs: 5000 })
  node.tick(0, 'a b | c')
  node.tick(20_000, 'a b | c')
  node.tick(21_000, 'a b | c')
  const view = viewOfText('a b c')
  const members = view.members.map((member) => (member.id === 'c' ? { ...member, generation: 2 } : member))
  node.resolver.onTick({ ...view, members }, 22_000, true)
  node.resolver.onTick({ ...view, members }, 27_000, true)
  assert.equal(lease.currentHolder(), undefined)
})

test('a second partition while the lease is held is resolved with the same epoch, without another request', () => {
  const world = new World()
  const lease = leaseIn(world)
  const node = new Node(world, lease)
  node.tick(0, 'a b c d | e')
  node.tick(20_000, 'a b c d | e')
  node.tick(21_000, 'a b c d | e')
  node.tick(22_000, 'a b c | d')
  world.runTo(42_000)
  const decision = node.resolver.onTick(viewOfText('a b c | d'), 42_000, true)
  assert.equal(formatDecision(decision), 'down-unreachable d')
  assert.equal(decision!.epoch, 1)
  assert.equal(node.resolver.counters.leaseRequests, 1)
})

test('a late reply counts as a denial; if it is a grant, the lease is released', () => {
  const world = new World()
  const storm = createLeaseFaults()
  const lease = leaseIn(world, storm)
  const node = new Node(world, lease)
  storm.delayMs = 7000
  node.tick(0, 'a b | c')
  assert.equal(node.tick(20_000, 'a b | c'), 'nothing')
  assert.equal(node.tick(24_999, 'a b | c'), 'nothing')
  assert.equal(node.tick(25_000, 'a b | c'), 'down-reachable b a')
  assert.equal(lease.currentHolder(), 'a/1')
  world.runTo(27_000)
  assert.equal(lease.currentHolder(), undefined)
  assert.equal(node.resolver.counters.leaseTimeouts, 1)
  assert.equal(node.resolver.counters.leasesLate, 1)
})

test('a grant that has already expired on arrival counts as a denial', () => {
  const world = new World()
  const node = new Node(world, leaseIn(world), { leaseTtlMs: 3000, leaseReplyMsMax: 60_000 })
  node.tick(0, 'a b | c')
  node.tick(20_000, 'a b | c')
  assert.equal(node.tick(23_000, 'a b | c'), 'down-reachable b a')
})

test('a lost request and a lost reply count as denials, and the lease expires in time', () => {
  for (const kind of ['isRequestLost', 'isReplyLost'] as const) {
    const world = new World()
    const storm = createLeaseFaults()
    const lease = leaseIn(world, storm)
    const node = new Node(world, lease)
    storm[kind] = true
    node.tick(0, 'a b | c')
    node.tick(20_000, 'a b | c')
    assert.equal(node.tick(25_000, 'a b | c'), 'down-reachable b a')
    world.runTo(140_000)
    assert.equal(lease.currentHolder(), undefined)
  }
})

test('a lease that cannot be renewed is lost when it expires', () => {
  const world = new World()
  const storm = createLeaseFaults()
  const node = new Node(world, leaseIn(world, storm))
  node.tick(0, 'a b | c')
  node.tick(20_000, 'a b | c')
  node.tick(21_000, 'a b | c')
  storm.isReplyLost = true
  for (let second = 22; second < 141; second++) node.tick(second * 1000, 'a b | c/down')
  assert.equal(node.resolver.counters.leasesLost, 1)
})

test("no lease is requested if the partition changes or heals during the smaller side's delay", () => {
  for (const sides of ['d e a b c', 'd e | a b c x']) {
    const world = new World()
    const node = new Node(world, leaseIn(world))
    node.tick(0, 'd e | a b c')
    node.tick(20_000, 'd e | a b c')
    node.tick(21_000, sides)
    assert.equal(node.tick(23_000, sides), 'nothing')
    assert.equal(node.resolver.counters.leaseRequests, 0)
    assert.equal(node.resolver.counters.leaseWaitsDropped, 1)
  }
})

test('a node that is no longer responsible, is downed or has new settings does not request the lease', () => {
  const world = new World()
  const node = new Node(world, leaseIn(world))
  node.tick(0, 'd e | a b c')
  node.tick(20_000, 'd e | a b c')
  assert.equal(node.tick(22_000, 'd e | a b c', false), 'nothing')
  node.tick(23_000, 'd e | a b c')
  node.tick(24_000, 'd/down e | a b c')
  node.tick(44_000, 'd e | a b c')
  node.tick(45_000, 'd e | a b c')
  node.resolver.configure(pekko({ strategy: 'none' }))
  assert.equal(node.tick(50_000, 'd e | a b c'), 'nothing')
  assert.equal(node.resolver.counters.leaseRequests, 0)
  assert.ok(node.resolver.counters.leaseWaitsDropped >= 2)
})

test('a grant for a request that new settings have cancelled is released', () => {
  const world = new World()
  const storm = createLeaseFaults()
  const lease = leaseIn(world, storm)
  const node = new Node(world, lease)
  storm.delayMs = 1000
  node.tick(0, 'a b | c')
  node.tick(20_000, 'a b | c')
  node.resolver.configure(pekko({ strategy: 'none' }))
  world.runTo(21_000)
  assert.equal(lease.currentHolder(), undefined)
})

test('a late grant does not disturb a later request of the same node', () => {
  const world = new World()
  const storm = createLeaseFaults()
  const lease = leaseIn(world, storm)
  const node = new Node(world, lease)
  storm.delayMs = 3000
  node.tick(0, 'a b | c')
  node.tick(20_000, 'a b | c')
  node.resolver.configure(pekko({ strategy: 'lease-majority' }))
  assert.equal(node.tick(21_000, 'a b | c'), 'nothing')
  assert.equal(node.tick(23_500, 'a b | c'), 'nothing')
  assert.equal(node.tick(24_000, 'a b | c'), 'down-unreachable c')
  assert.equal(lease.currentHolder(), 'a/1')
  assert.equal(node.resolver.counters.leasesLate, 1)
})

test('members that were downed or restarted during the request are not downed with the lease', () => {
  const world = new World()
  const node = new Node(world, leaseIn(world))
  node.tick(0, 'a b x y | c d')
  node.tick(20_000, 'a b x y | c d')
  assert.equal(node.tick(21_000, 'a b x y | c/down d'), 'down-unreachable d')
})

test('an unstable partition downs no member while the lease request is in flight', () => {
  const world = new World()
  const storm = createLeaseFaults()
  const node = new Node(world, leaseIn(world, storm), { stableAfterMs: 2000, leaseReplyMsMax: 60_000 })
  storm.delayMs = 30_000
  node.tick(0, 'a b c')
  node.tick(1000, 'a b | c')
  node.tick(3000, 'a b | c')
  for (let second = 4; second < 33; second++) assert.equal(node.tick(second * 1000, 'a b | c'), 'nothing')
  assert.equal(node.tick(33_000, 'a b | c'), 'down-unreachable c')
})

test('lease-majority without a lease throws', () => {
  assert.throws(() => new SplitBrainResolver(pekko({ strategy: 'lease-majority' })), /needs a lease/)
  const resolver = new SplitBrainResolver(pekko({}))
  assert.throws(() => resolver.configure(pekko({ strategy: 'lease-majority' })), /needs a lease/)
  new SplitBrainResolver(atomr({ strategy: 'lease-majority', isLeaseAcquired: true }))
})

test("under atomr's rules, the lease breaks a tie", () => {
  const world = new World()
  const lease = leaseIn(world)
  const sides = ['a b | c d', 'c d | a b'] as const
  const nodes = sides.map(() => new Node(world, lease, atomr({ strategy: 'lease-majority' })))
  const said2 = (atMs: number, shouldAct: boolean) =>
    nodes.map((node, index) => node.tick(atMs, sides[index]!, shouldAct))
  said2(0, true)
  assert.deepEqual(said2(20_000, false), ['nothing', 'nothing'])
  assert.deepEqual(said2(20_001, true), ['nothing', 'nothing'])
  assert.deepEqual(said2(20_002, true), ['down-unreachable c d', 'down-all d a b c'])
})

test('a grant that arrived just before its request was canceled is released', () => {
  const world = new World()
  const lease = leaseIn(world)
  const node = new Node(world, lease)
  node.tick(0, 'a b | c')
  node.tick(20_000, 'a b | c')
  world.runTo(20_500)
  assert.equal(lease.currentHolder(), 'a/1')
  node.tick(21_000, 'a/down b | c')
  assert.equal(lease.currentHolder(), undefined)
})

test('a renewal is retried after a network error, but not after a refusal', (t) => {
  for (const isUnknown of [true, false]) {
    const world = new World()
    const lease = leaseIn(world)
    const node = new Node(world, lease)
    const fail: MemoryLease['renew'] = (_epoch, callback) =>
      world.after(0, () => callback({ isHeld: false, epoch: 0, isUnknown }))
    t.mock.method(lease, 'renew', fail, { times: 1 })
    for (const second of [0, 20, 21]) node.tick(second * 1000, 'a b | c')
    for (let second = 22; second < 300; second++) node.tick(second * 1000, 'a b | c/down')
    assert.equal(lease.currentHolder(), isUnknown ? 'a/1' : undefined)
    assert.equal(node.resolver.counters.leasesLost, isUnknown ? 0 : 1)
  }
})
