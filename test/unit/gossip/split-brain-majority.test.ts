/*
 * Tests `protectsMajority`: neither contradictory reports nor an unstable partition down a connected majority.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { decideConservatively } from '../../../gossip/split-brain/lost-observers.ts'
import { SplitBrainResolver } from '../../../gossip/split-brain/resolver.ts'
import type { PartitionView } from '../../../gossip/split-brain/view.ts'
import { decisionText, formatDecision, pekko, viewOfLinks, viewOfText } from './split-brain-scenarios.ts'

const settings = pekko({ protectsMajority: true, stableAfterMs: 7000 })

/** Alternates between the views every three seconds. Returns the first decision within a minute. */
function decisionWhileFlapping(views: readonly PartitionView[], isLeader = true): string {
  const resolver = new SplitBrainResolver(settings)
  for (let second = 0; second < 60; second++) {
    const decision = resolver.onTick(views[Math.floor(second / 3) % views.length]!, second * 1000, isLeader)
    if (decision !== undefined) return formatDecision(decision)
  }
  return 'nothing'
}

test('a member that accuses healthy members is downed alone', () => {
  for (const seen of ['a b', 'a b c']) {
    const view = viewOfLinks('a b c', 'a>c b>c c>a c>b', seen)
    assert.equal(decisionText(view, settings), 'down-unreachable c')
    assert.equal(decisionText(view, pekko({})), 'down-indirectly-connected b c a')
  }
})

test('all members choose the same end of a broken link', () => {
  for (const members of ['a b c', 'b c a', 'c a b'])
    assert.equal(decisionText(viewOfLinks(members, 'a>b b>a', 'a b c'), settings), 'down-unreachable b')
})

test('stale reports from the majority do not keep a minority up', () => {
  const view = viewOfLinks('a b c', 'a>b a>c b>c c>b', 'a')
  assert.ok(decideConservatively(view, settings).ids.includes('a'))
})

test('in an unstable partition, the leader downs only the members that stay absent', () => {
  const views = ['a b c d | e', 'a b c | d e'].map(viewOfText)
  assert.equal(decisionWhileFlapping(views), 'down-unreachable e')
  assert.equal(decisionWhileFlapping(views, false), 'nothing')
  assert.equal(decisionWhileFlapping(['a b c d | e', 'a b c e | d'].map(viewOfText)), 'nothing')
})

test('in an unstable partition, a side without a confirmed majority downs no other side', () => {
  const views = ['a b c | d e', 'a b | c d e'].map((text) => ({ ...viewOfText(text), seen: new Set('ab') }))
  assert.equal(decisionWhileFlapping(views), 'nothing')
  const minority = ['a b | c d e', 'a | b c d e'].map(viewOfText)
  assert.equal(decisionWhileFlapping(minority, false), 'down-reachable b a')
})
