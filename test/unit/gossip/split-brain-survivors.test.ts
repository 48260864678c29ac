/*
 * Checks that at most one side of a partition survives, over 100,000 random meshes, for every strategy that guarantees
 * it and under both rule sets.
 *
 * Each side decides from its own view only. Cases without the guarantee are excluded:
 * - `none`.
 * - atomr's static-quorum and role-weighted-quorum at sizes above 2 * quorum - 1, which atomr does not check. Pekko
 *   does, so it is tested at any size.
 * - atomr's keep-oldest with equal up-numbers, where both sides survive. Generated up-numbers are all distinct.
 *
 * SEED=n reproduces a run.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import type { StateMember } from '../../../gossip/agreement/mesh-state.ts'
import { SplitBrainResolver } from '../../../gossip/split-brain/resolver.ts'
import type { SplitBrainSettings } from '../../../gossip/split-brain/settings.ts'
import { weightOf } from '../../../gossip/split-brain/strategies.ts'
import type { PartitionView, ViewedMember } from '../../../gossip/split-brain/view.ts'
import { MemoryLease } from '../../support/memory-lease.ts'
import { Prng, seedOf, seedOfRun } from '../../support/prng.ts'
import { sized } from '../../support/thorough.ts'
import {
  afterLeaderActions,
  leadingSide,
  type PartitionedMesh,
  randomPartitionedMesh,
  type SideView,
  sideViewsOf,
  survivorsOf,
} from './split-brain-generator.ts'
import { atomr, pekko } from './split-brain-scenarios.ts'

const SEED = seedOfRun()
const WORLDS = sized(10_000, 100_000)
const WEIGHTS = new Map([
  ['core', 5],
  ['worker', 2],
  ['data', 1],
])

/** Chooses settings for a generated mesh, deriving the sizes and weights that an operator would configure. */
type Choice = (world: PartitionedMesh, prng: Prng) => SplitBrainSettings

const role = (prng: Prng) => (prng.chance(0.3) ? 'data' : undefined)
const referee = (world: PartitionedMesh, prng: Prng) => prng.pick(world.members).address

/** The smallest quorum that two sides cannot both have, or a larger one. */
function quorumOf(members: readonly StateMember[], prng: Prng): number {
  const counted = members.filter((member) => member.status !== 'down').length
  return Math.max(1, Math.floor(counted / 2) + 1 + prng.below(2))
}

function minWeightOf(members: readonly StateMember[], prng: Prng): number {
  let total = 0
  for (const member of members) if (member.status === 'up') total += weightOf(member, WEIGHTS)
  return Math.floor(total / 2) + 1 + prng.below(2)
}

const CHOICES: Readonly<Record<string, Choice>> = {
  'keep-majority': (_, prng) => pekko({ strategy: 'keep-majority', role: role(prng) }),
  'keep-oldest': (_, prng) =>
    pekko({ strategy: 'keep-oldest', role: role(prng), downIfAlone: prng.chance(0.5) }),
  'keep-referee': (world, prng) =>
    pekko({ strategy: 'keep-referee', referee: referee(world, prng), downAllIfLessThan: prng.between(1, 3) }),
  'static-quorum': (_, prng) =>
    pekko({ strategy: 'static-quorum', role: role(prng), quorumSize: prng.between(1, 6) }),
  'role-weighted-quorum': (_, prng) =>
    pekko({ strategy: 'role-weighted-quorum', roleWeights: WEIGHTS, minWeight: prng.between(1, 25) }),
  'lease-majority': (_, prng) => pekko({ strategy: 'lease-majority', role: role(prng) }),
  'down-all': () => pekko({ strategy: 'down-all' }),
  'atomr keep-majority': () => atomr({ strategy: 'keep-majority' }),
  'atomr keep-oldest': (_, prng) => atomr({ strategy: 'keep-oldest', downIfAlone: prng.chance(0.5) }),
  'atomr keep-referee': (world, prng) =>
    atomr({ strategy: 'keep-referee', referee: referee(world, prng), downAllIfLessThan: prng.between(1, 3) }),
  'atomr static-quorum': (world, prng) =>
    atomr({ strategy: 'static-quorum', quorumSize: quorumOf(world.members, prng) }),
  'atomr role-weighted-quorum': (world, prng) =>
    atomr({
      strategy: 'role-weighted-quorum',
      roleWeights: WEIGHTS,
      minWeight: minWeightOf(world.members, prng),
    }),
  'atomr lease-majority': () => atomr({ strategy: 'lease-majority' }),
}

/** The side with the shortest delay gets the lease; the delays come from the decisions. */
function fastest(prng: Prng) {
  return (contenders: readonly { readonly lease?: { readonly delayMs: number } }[]): number => {
    let first = 0
    let firstMs = Number.POSITIVE_INFINITY
    for (const [index, { lease }] of contenders.entries()) {
      const arrivesMs = lease!.delayMs + prng.below(3000)
      if (arrivesMs < firstMs) [first, firstMs] = [index, arrivesMs]
    }
    return first
  }
}

interface Score {
  /** The number of partitioned data centers, or partitioned meshes with atomr. */
  cuts: number
  survived: number
}

function check(
  name: string,
  score: Score,
  alive: ReadonlyMap<string, number[]>,
  world: PartitionedMesh,
  index: number,
): void {
  for (const [dc, sides] of alive) {
    score.cuts++
    if (sides.length === 1) score.survived++
    if (sides.length > 1) {
      const members = world.members.map(
        (member, place) => `${JSON.stringify(member)} on side ${world.sides[place]}`,
      )
      assert.fail(
        `${name}: sides ${sides} of '${dc}' survive, SEED=${SEED} world ${index}\n${members.join('\n')}`,
      )
    }
  }
}

test(`at most one side survives in ${WORLDS} partitioned meshes, for every strategy (SEED=${SEED})`, (context) => {
  const scores = new Map(Object.keys(CHOICES).map((name) => [name, { cuts: 0, survived: 0 }]))
  for (let index = 0; index < WORLDS; index++) {
    const prng = new Prng(seedOf(SEED, index))
    const world = randomPartitionedMesh(prng)
    const byDc = sideViewsOf(world, false, prng)
    const whole = sideViewsOf(world, true, prng)
    for (const [name, choice] of Object.entries(CHOICES)) {
      const settings = choice(world, prng)
      const outlooks = settings.compat === 'atomr' ? whole : byDc
      check(
        name,
        scores.get(name)!,
        survivorsOf(outlooks, () => settings, fastest(prng)),
        world,
        index,
      )
    }
  }
  for (const [name, { cuts, survived }] of scores) {
    context.diagnostic(
      `${name}: one side of ${cuts} survived ${((survived / cuts) * 100).toFixed(1)} % of the time`,
    )
    assert.ok(name === 'down-all' || survived > cuts / 10, `${name} hardly ever lets anybody survive`)
  }
})

/*
 * The property must also hold if only some sides, including the leader's, have seen the leader's last change. That is
 * what the edge checks are for. It is guaranteed for keep-majority, keep-oldest and the referee, and with a lease for
 * arbitrary views. Static quorum has a known flaw here, in both Pekko and Akka: members leaving on one side and joining
 * on the other can produce two quorums.
 */
test(`at most one side survives if only some sides know the leader's last change (SEED=${SEED})`, () => {
  const scores = new Map(
    ['keep-majority', 'keep-oldest', 'keep-referee', 'lease-majority'].map((name) => [
      name,
      { cuts: 0, survived: 0 },
    ]),
  )
  for (let index = 0; index < WORLDS / 2; index++) {
    const prng = new Prng(seedOf(SEED ^ 0x5eed, index))
    const drawn = randomPartitionedMesh(prng)
    const before: PartitionedMesh = { ...drawn, members: drawn.members.map(withoutDc) }
    const leading = leadingSide(before)
    if (leading === undefined) continue
    const after = worldAfter(before)
    const knows = (outlook: SideView) => outlook.side === leading || (outlook.side * 7 + index) % 3 === 0
    const outlooks = [
      ...sideViewsOf(before, true, prng).filter((outlook) => !knows(outlook)),
      ...sideViewsOf(after, true, prng).filter(knows),
    ]
    for (const [name, score] of scores) {
      const settings = CHOICES[name]!(before, prng)
      check(
        name,
        score,
        survivorsOf(outlooks, () => settings, fastest(prng)),
        before,
        index,
      )
    }
  }
  for (const { cuts, survived } of scores.values()) assert.ok(survived > cuts / 10)
})

function withoutDc(member: StateMember): StateMember {
  return { ...member, roles: member.roles.filter((one) => !one.startsWith('dc-')) }
}

function worldAfter(world: PartitionedMesh): PartitionedMesh {
  const members = afterLeaderActions(world.members)
  const sides = members.map((member) => world.sides[world.members.findIndex((one) => one.id === member.id)]!)
  return { members, sides, sideCount: world.sideCount }
}

/** One side of the partition, with its own resolver and detection time. */
class Side {
  readonly outlook: SideView
  readonly resolver: SplitBrainResolver
  readonly splitAtMs: number
  private view: PartitionView

  constructor(outlook: SideView, resolver: SplitBrainResolver, splitAtMs: number) {
    this.outlook = outlook
    this.resolver = resolver
    this.splitAtMs = splitAtMs
    this.view = {
      ...outlook.view,
      records: [],
      members: outlook.view.members.map((member) => ({ ...member, isReachable: true })),
    }
  }

  /** In production a downed member is removed a few seconds later. Here it is removed on the next step. */
  step(nowMs: number): void {
    if (nowMs === this.splitAtMs) this.view = this.outlook.view
    const ids = this.resolver.onTick(this.view, nowMs, true)?.ids ?? []
    if (this.view.members.some((member) => member.status === 'down' && member.id !== this.view.selfId)) {
      const members = this.view.members.filter(
        ({ status, id }) => status !== 'down' || id === this.view.selfId,
      )
      this.view = { ...this.view, members }
    }
    if (ids.length === 0) return
    const members = this.view.members.map((member) => (ids.includes(member.id) ? down(member) : member))
    this.view = { ...this.view, members }
  }

  /** True if a member on this side survives or has not yet detected the partition. */
  get isAlive(): boolean {
    const here = new Set(this.outlook.view.members.filter((one) => one.isReachable).map((one) => one.id))
    return this.view.members.some(
      ({ id, status }) => here.has(id) && status !== 'down' && status !== 'exiting',
    )
  }
}

const down = (member: ViewedMember): ViewedMember => ({ ...member, status: 'down' })

test(`at most one side survives with staggered partition detection and a slow lease (SEED=${SEED})`, () => {
  const scores = new Map(['keep-majority', 'lease-majority'].map((name) => [name, { cuts: 0, survived: 0 }]))
  for (let index = 0; index < 400; index++) {
    const prng = new Prng(seedOf(SEED ^ 0x1ea5e, index))
    const drawn = randomPartitionedMesh(prng)
    const world: PartitionedMesh = { ...drawn, members: drawn.members.map(withoutDc) }
    const outlooks = sideViewsOf(world, true, prng)
    for (const [name, score] of scores) {
      const clock = new Clock()
      const weather = { replyDelayMs: () => prng.below(7000), isRequestLost: () => prng.chance(0.1) }
      const lease = new MemoryLease(clock, { ...weather, isReplyLost: () => prng.chance(0.1) })
      const settings = { ...CHOICES[name]!(world, prng), stableAfterMs: 7000 }
      const sides = outlooks.map(
        (outlook) =>
          new Side(outlook, new SplitBrainResolver(settings, { lease }), 1000 * prng.between(1, 30)),
      )
      for (let nowMs = 0; nowMs <= 90_000; nowMs += 1000) {
        clock.runTo(nowMs)
        for (const side of sides) side.step(nowMs)
      }
      const alive = sides.filter((side) => side.isAlive).map((side) => side.outlook.side)
      check(name, score, new Map([['', alive]]), world, index)
    }
  }
  for (const { cuts, survived } of scores.values()) assert.ok(survived > cuts / 10)
})

class Clock {
  private nowMs = 0
  private readonly later: { atMs: number; run: () => void }[] = []

  monotonicMs(): number {
    return this.nowMs
  }

  after(delayMs: number, run: () => void): void {
    this.later.push({ atMs: this.nowMs + delayMs, run })
    this.later.sort((a, b) => a.atMs - b.atMs)
  }

  runTo(nowMs: number): void {
    while (this.later.length > 0 && this.later[0]!.atMs <= nowMs) {
      const next = this.later.shift()!
      this.nowMs = next.atMs
      next.run()
    }
    this.nowMs = nowMs
  }
}

test('known atomr bug: with equal up-numbers, both sides survive under keep-oldest', () => {
  const prng = new Prng(1)
  const members = ['a', 'b'].map(
    (id): StateMember => ({ id, generation: 1, address: `${id}:1`, roles: [], status: 'up', upNumber: 0 }),
  )
  const outlooks = sideViewsOf({ members, sides: [0, 1], sideCount: 2 }, true, prng)
  const alive = survivorsOf(
    outlooks,
    () => atomr({ strategy: 'keep-oldest' }),
    () => 0,
  )
  assert.deepEqual([...alive.values()], [[0, 1]])
  const ours = survivorsOf(
    outlooks,
    () => pekko({ strategy: 'keep-oldest' }),
    () => 0,
  )
  assert.deepEqual([...ours.values()], [[0]])
})
