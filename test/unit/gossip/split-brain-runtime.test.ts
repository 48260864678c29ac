/*
 * Tests the timing of split-brain decisions: deadlines, unstable partitions, the responsible node, and runtime settings
 * changes. Time is passed as an argument, so every test is a sequence of ticks.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { explain } from '../../../gossip/split-brain/explain.ts'
import { SplitBrainResolver } from '../../../gossip/split-brain/resolver.ts'
import { PEKKO_DEFAULTS } from '../../../gossip/split-brain/settings.ts'
import { stableAfterFor, unstableLimitFor } from '../../../gossip/split-brain/stability.ts'
import { formatDecision, pekko, viewOfLinks, viewOfText } from './split-brain-scenarios.ts'

const settings = pekko({ strategy: 'keep-majority' })

/** Runs a tick with `sides` at each time; returns the result of the last one. */
function ticks(
  resolver: SplitBrainResolver,
  shouldAct: boolean,
  ...steps: readonly (readonly [atMs: number, sides: string])[]
): string {
  let last = 'nothing'
  for (const [atMs, sides] of steps)
    last = formatDecision(resolver.onTick(viewOfText(sides), atMs, shouldAct))
  return last
}

test('a partition is resolved once it has been stable for stable-after', () => {
  const resolver = new SplitBrainResolver(settings)
  assert.equal(ticks(resolver, true, [0, 'a b c'], [5000, 'a b | c'], [24_999, 'a b | c']), 'nothing')
  assert.ok(!resolver.isStable(24_999))
  assert.ok(resolver.isStable(25_000))
  assert.equal(ticks(resolver, true, [25_000, 'a b | c']), 'down-unreachable c')
  assert.equal(resolver.counters.decisions, 1)
  assert.equal(resolver.counters.membersDowned, 1)
})

test('a decision waits for the views of reachable members that could change it', () => {
  const patient = pekko({ strategy: 'keep-majority', stableAfterMs: 10_000, downAllWhenUnstableMs: 0 })
  const view = viewOfText('a b c | d e')
  const unheard = { ...view, seen: new Set(['a', 'b']) }
  const resolver = new SplitBrainResolver(patient)
  for (const atMs of [0, 10_000, 20_000, 39_999]) {
    assert.equal(resolver.onTick(unheard, atMs, true), undefined)
  }
  assert.equal(resolver.counters.waitsForLagging, 3)
  assert.match(explain(unheard, patient, 0), /^Waiting for: c, reachable, whose view has not arrived yet\.$/m)
  assert.doesNotMatch(explain(view, patient, 0), /Waiting for/)
  assert.equal(formatDecision(resolver.onTick(unheard, 40_000, true)), 'down-unreachable d e', 'not for ever')
  const other = new SplitBrainResolver(patient)
  assert.equal(other.onTick(unheard, 0, true), undefined)
  assert.equal(other.onTick(unheard, 10_000, true), undefined)
  assert.equal(formatDecision(other.onTick(view, 11_000, true)), 'down-unreachable d e')
})

test('old reports among a majority that is now cut off do not let a minority survive', () => {
  const impatient = pekko({ strategy: 'keep-majority', stableAfterMs: 10_000, downAllWhenUnstableMs: 0 })
  const answerTo = (links: string, seen: string): string => {
    const resolver = new SplitBrainResolver(impatient)
    const view = viewOfLinks('a b c d e', links, seen)
    assert.equal(resolver.onTick(view, 0, true), undefined)
    return formatDecision(resolver.onTick(view, 10_000, true))
  }
  const cut = 'a>c a>d a>e b>c b>d b>e'
  assert.equal(answerTo(cut, 'a b'), 'down-reachable b a')
  // Stale reports from an earlier partition, which c, d and e have since withdrawn on the other side.
  assert.equal(answerTo(`${cut} c>d d>c d>e e>d`, 'a b'), 'down-reachable b a')
  // They really are indirectly connected: they have seen the current version.
  assert.equal(answerTo(`${cut} c>d d>c d>e e>d`, 'a b c d e'), 'down-indirectly-connected b c d e a')
  // Conflicting reports among reachable members are handled as before.
  assert.equal(answerTo('c>d d>c', 'a b c d e'), 'down-indirectly-connected c d')
  assert.equal(answerTo('c>d d>c', 'a b e'), 'down-indirectly-connected c d')
})

test('a decision does not wait for members that cannot change it, need not see the version, or are in another data center', () => {
  for (const [sides, seen, reply] of [
    ['a b c d | e', 'a b c', 'down-unreachable e'],
    ['a | b c d e', 'a', 'down-reachable a'],
    ['a b c/joining d/exiting f/dc-far | e', 'a b', 'down-unreachable e'],
  ] as const) {
    const resolver = new SplitBrainResolver(settings)
    const view = { ...viewOfText(sides), seen: new Set(seen.split(' ')) }
    assert.equal(resolver.onTick(view, 0, true), undefined)
    assert.equal(formatDecision(resolver.onTick(view, 20_000, true)), reply, sides)
  }
})

test('each change of reachability restarts the deadline', () => {
  const resolver = new SplitBrainResolver(pekko({ downAllWhenUnstableMs: 0 }))
  assert.equal(
    ticks(
      resolver,
      true,
      [0, 'a b c d e'],
      [1000, 'a b c d | e'],
      [15_000, 'a b c | d e'],
      [34_999, 'a b c | d e'],
    ),
    'nothing',
  )
  assert.equal(ticks(resolver, true, [35_000, 'a b c | d e']), 'down-unreachable d e')
})

test('members that become up, exiting or down restart the deadline; joining, leaving and removed ones do not', () => {
  const restarts = (before: string, after: string) => {
    const resolver = new SplitBrainResolver(settings)
    ticks(resolver, true, [0, before], [1000, after])
    return resolver.counters.deadlineRestarts - 1
  }
  assert.equal(restarts('a b d/joining | c', 'a b d | c'), 1)
  assert.equal(restarts('a b d/leaving | c', 'a b d/exiting | c'), 1)
  assert.equal(restarts('a b d | c', 'a b d/down | c'), 1)
  assert.equal(restarts('a b d | c', 'a b d/leaving | c'), 0)
  assert.equal(restarts('a b d/joining | c', 'a b d/weakly-up | c'), 0)
  assert.equal(restarts('a b | c', 'a b d/joining | c'), 0)
  assert.equal(restarts('a b d/down | c', 'a b | c'), 0)
})

test('a restarted member that becomes up restarts the deadline', () => {
  const resolver = new SplitBrainResolver(settings)
  const view = viewOfText('a b | c')
  resolver.onTick(view, 0, true)
  const restarted = view.members.map((member) => (member.id === 'b' ? { ...member, generation: 2 } : member))
  resolver.onTick({ ...view, members: restarted }, 1000, true)
  assert.equal(resolver.counters.deadlineRestarts, 2)
})

test('a change in another data center does not restart the deadline', () => {
  const resolver = new SplitBrainResolver(settings)
  ticks(resolver, true, [0, 'a b c x/dc-west'], [1000, 'a b x/dc-west | c'], [9000, 'a b | x/dc-west c'])
  assert.equal(resolver.counters.deadlineRestarts, 2)
  assert.equal(ticks(resolver, true, [21_000, 'a b | x/dc-west c']), 'down-unreachable c')
})

test('a view with the same members is not examined again', () => {
  const resolver = new SplitBrainResolver(settings)
  const view = viewOfText('a b | c')
  resolver.onTick(view, 0, true)
  resolver.onTick({ ...view, seen: new Set() }, 1000, true)
  assert.equal(resolver.counters.deadlineRestarts, 1)
  assert.equal(formatDecision(resolver.onTick(view, 20_000, true)), 'down-unreachable c')
})

test('a partition that heals before the deadline is ignored', () => {
  const resolver = new SplitBrainResolver(settings)
  const steps = [
    [0, 'a b c'],
    [1000, 'a b | c'],
    [19_000, 'a b c'],
    [21_000, 'a b c'],
    [60_000, 'a b c'],
  ] as const
  assert.equal(ticks(resolver, true, ...steps), 'nothing')
  assert.deepEqual(resolver.deadlines(), { decidesAtMs: undefined, downsAllAtMs: undefined })
})

test('a node that is not responsible emits nothing, and decides as soon as it is', () => {
  const resolver = new SplitBrainResolver(pekko({ downAllWhenUnstableMs: 0 }))
  assert.equal(ticks(resolver, false, [0, 'a b | c'], [30_000, 'a b | c']), 'nothing')
  assert.equal(ticks(resolver, true, [31_000, 'a b | c']), 'down-unreachable c')
})

test('the deadline restarts after a decision, so the decision is not immediately repeated', () => {
  const resolver = new SplitBrainResolver(settings)
  assert.equal(ticks(resolver, true, [0, 'a b | c'], [20_000, 'a b | c']), 'down-unreachable c')
  assert.equal(ticks(resolver, true, [21_000, 'a b | c'], [39_999, 'a b | c']), 'nothing')
  assert.equal(ticks(resolver, true, [40_000, 'a b | c']), 'down-unreachable c')
})

test('a node that is not a member, or is down, decides nothing', () => {
  const resolver = new SplitBrainResolver(settings)
  assert.equal(ticks(resolver, true, [0, 'a/down b | c'], [60_000, 'a/down b | c']), 'nothing')
  const unknownPeer = { ...viewOfText('a b | c'), selfId: 'z' }
  assert.equal(resolver.onTick(unknownPeer, 120_000, true), undefined)
})

test('an unstable partition downs all members after 1.75 times stable-after, even on non-responsible nodes', () => {
  const resolver = new SplitBrainResolver(settings)
  const sides = ['a b | c d', 'a b d | c'] as const
  let said35 = ''
  for (let second = 1; second <= 36; second++) {
    said35 = ticks(resolver, false, [second * 1000, sides[second % 2]!])
    if (second < 36) assert.equal(said35, 'nothing', `second ${second}`)
  }
  // The first change was at 1 s, so the instability timeout fires at 1 + 20 + 15 s.
  assert.equal(said35, 'nothing')
  assert.equal(ticks(resolver, false, [36_001, sides[1]]), 'down-all b d c a')
  assert.equal(resolver.counters.unstableDecisions, 1)
})

test('the instability timeout starts with the first change after a stable state', () => {
  const resolver = new SplitBrainResolver(settings)
  ticks(resolver, false, [0, 'a b c'], [1000, 'a b | c'], [10_000, 'a b c'])
  ticks(resolver, false, [30_000, 'a b | c'], [40_000, 'a | b c'], [50_000, 'a b | c'])
  assert.deepEqual(resolver.deadlines(), { decidesAtMs: 70_000, downsAllAtMs: 65_000 })
  assert.equal(ticks(resolver, false, [65_000, 'a b | c']), 'nothing')
  assert.equal(ticks(resolver, false, [65_001, 'a b | c']), 'down-all b c a')
})

test('the instability timeout restarts when all unreachable members are down or exiting', () => {
  const resolver = new SplitBrainResolver(settings)
  ticks(
    resolver,
    false,
    [0, 'a b c'],
    [1000, 'a b | c'],
    [20_000, 'a b | c/down'],
    [30_000, 'a b/exiting | c/down'],
  )
  assert.equal(resolver.deadlines().downsAllAtMs, undefined)
  assert.equal(ticks(resolver, false, [90_000, 'a b/exiting | c/down']), 'nothing')
})

test('the instability timeout restarts after twice stable-after without changes', () => {
  const resolver = new SplitBrainResolver(pekko({ stableAfterMs: 5000, downAllWhenUnstableMs: 60_000 }))
  ticks(resolver, false, [0, 'a b c'], [1000, 'a b | c'], [11_000, 'a b | c'])
  assert.notEqual(resolver.deadlines().downsAllAtMs, undefined)
  ticks(resolver, false, [11_001, 'a b | c'])
  assert.equal(resolver.deadlines().downsAllAtMs, undefined)
  assert.equal(ticks(resolver, false, [70_000, 'a b | c']), 'nothing')
})

test('with down-all-when-unstable off or no strategy, an unstable partition downs no member', () => {
  for (const one of [pekko({ downAllWhenUnstableMs: 0 }), pekko({ strategy: 'none' })]) {
    const resolver = new SplitBrainResolver(one)
    for (let second = 1; second < 100; second++) {
      const sides = second % 2 === 0 ? 'a b | c d' : 'a b c | d'
      assert.equal(ticks(resolver, true, [second * 1000, sides]), 'nothing')
    }
  }
})

test('the default instability timeout is three quarters of stable-after, and at least four seconds', () => {
  assert.equal(unstableLimitFor(20_000, settings), 15_000)
  assert.equal(unstableLimitFor(3000, settings), 4000)
  assert.equal(unstableLimitFor(20_000, pekko({ downAllWhenUnstableMs: 60_000 })), 60_000)
  assert.equal(unstableLimitFor(20_000, pekko({ downAllWhenUnstableMs: 0 })), 0)
})

test('the default stable-after depends on mesh size', () => {
  const sizes = [1, 5, 6, 10, 20, 21, 50, 100, 101, 1000, 5000]
  assert.deepEqual(
    sizes.map((size) => stableAfterFor(size, PEKKO_DEFAULTS)),
    [7000, 7000, 10_000, 10_000, 13_000, 17_000, 17_000, 20_000, 30_000, 30_000, 30_000],
  )
  assert.equal(stableAfterFor(5, pekko({ stableAfterMs: 1 })), 1)
  const resolver = new SplitBrainResolver(PEKKO_DEFAULTS)
  assert.equal(ticks(resolver, true, [0, 'a b c | d e'], [6999, 'a b c | d e']), 'nothing')
  assert.equal(ticks(resolver, true, [7000, 'a b c | d e']), 'down-unreachable d e')
})

test('runtime settings changes apply to the current partition without resetting its start time', () => {
  const resolver = new SplitBrainResolver(settings)
  assert.equal(ticks(resolver, true, [0, 'a b | c'], [10_000, 'a b | c']), 'nothing')
  resolver.configure(pekko({ strategy: 'static-quorum', quorumSize: 3, stableAfterMs: 11_000 }))
  assert.equal(ticks(resolver, true, [10_999, 'a b | c']), 'nothing')
  assert.equal(ticks(resolver, true, [11_000, 'a b | c']), 'down-reachable b a')
})

test('quorum loss and recovery are each reported once if this node is among the downed members', () => {
  const reported: string[] = []
  const ports = {
    onQuorumLost: () => reported.push('lost'),
    onQuorumRegained: () => reported.push('regained'),
  }
  const resolver = new SplitBrainResolver(settings, ports)
  assert.equal(ticks(resolver, true, [0, 'c | a b'], [20_000, 'c | a b']), 'down-reachable c')
  ticks(resolver, true, [40_000, 'c | a b'])
  assert.deepEqual(reported, ['lost'])
  ticks(resolver, true, [41_000, 'c a b'], [42_000, 'c a b'])
  assert.deepEqual(reported, ['lost', 'regained'])
  const winner = new SplitBrainResolver(settings, ports)
  ticks(winner, true, [0, 'a b | c'], [20_000, 'a b | c'], [21_000, 'a b c'])
  assert.equal(reported.length, 2)
})

test('a decision without members to down is ignored, and does not restart the deadline', () => {
  const resolver = new SplitBrainResolver(settings)
  assert.equal(ticks(resolver, true, [0, 'a b | c/exiting'], [20_000, 'a b | c/exiting']), 'nothing')
  assert.equal(resolver.deadlines().decidesAtMs, 20_000)
  assert.equal(resolver.counters.decisions, 0)
})
