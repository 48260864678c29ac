/*
 * Tests that the explanation of a split-brain decision matches the decision.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { explain, NAMES_SHOWN_MAX } from '../../../gossip/split-brain/explain.ts'
import type { SplitBrainSettings } from '../../../gossip/split-brain/settings.ts'
import { atomr, pekko, viewOfLinks, viewOfText } from './split-brain-scenarios.ts'

test('an explanation lists the members that count, those that do not and why, the decision and its time', () => {
  const view = viewOfText('n1 n2 n3 n6/joining | n4 n5 n7/down n8/dc-west')
  const text = explain(view, pekko({}), 21_000, { decidesAtMs: 25_500, downsAllAtMs: 40_500 })
  assert.equal(
    text,
    [
      "Strategy keep-majority, Pekko's rules: The side with more members survives; a tie goes to the side of the lowest address.",
      'Seen by n1, which counts 5 members of data center default.',
      'Reachable (3): n1, n2, n3',
      'Unreachable (2): n4, n5',
      'Not counted (3): n6 (joining), n7 (down, unreachable), n8 (data center west)',
      'Indirectly connected: none',
      'Decision: down-unreachable, 2 go down: n4, n5.',
      'Why: the majority is on this side: 3 reachable against 2.',
      'Time: the decision is due in 4.5 s, unless something changes first.',
      'Instability limit: all members go down if the partition is still undecided in 19.5 s.',
    ].join('\n'),
  )
})

test('an explanation covers ties, edge cases, indirect connections, the lease and roles', () => {
  const why = (sides: string, settings: SplitBrainSettings) => explain(viewOfText(sides), settings, 0)
  assert.match(
    why('a d | b c', pekko({})),
    /Why: a tie, and a:7000, the lowest address, is on this side: 2 reachable/,
  )
  assert.match(
    why('b c | d a/joining e/joining', pekko({})),
    /the majority is on this side: 2 reachable against 1, but if members join .* the majority is on the other side: 2 reachable against 3/,
  )
  assert.match(
    why('a#1 | b#2 c#3', pekko({ strategy: 'keep-oldest' })),
    /Reachable \(1\): a #1[\s\S]*alone on this side/,
  )
  assert.match(why('a/data b | c/data', pekko({ role: 'data' })), /b \(without role data\)/)
  const lease = why('d e | a b c', pekko({ strategy: 'lease-majority' }))
  assert.match(lease, /request the lease after 2.0 s; if granted down-unreachable, 3 go down: a, b, c/)
  assert.match(lease, /If denied: down-reachable, 2 go down: e, d/)
  const half = explain(viewOfLinks('a b c d', 'c>d d>c', 'a b'), pekko({}), 0)
  assert.match(half, /Indirectly connected: [cd], [cd]\nDecision: down-indirectly-connected, 2 go down/)
})

test("an explanation under atomr's rules shows both sides", () => {
  const text = explain(viewOfText('a b/leaving c/down | d'), atomr({ strategy: 'keep-majority' }), 0, {
    decidesAtMs: 0,
    downsAllAtMs: undefined,
  })
  assert.match(
    text,
    /atomr's rules[\s\S]*Reachable \(2\): a, b \(leaving\)\nUnreachable \(1\): d\nNot counted \(1\): c/,
  )
  assert.match(
    text,
    /Decision: down-all, 4 go down: b, c, d, a\.\nWhy: a tie: 1 up[\s\S]*Time: the decision is due\./,
  )
})

test('the explanation is short for an unpartitioned mesh, an unknown member and a large mesh', () => {
  assert.match(explain(viewOfText('a b'), pekko({}), 0), /Decision: nothing to decide/)
  assert.match(explain({ ...viewOfText('a b'), selfId: 'z' }, pekko({}), 0), /^z is not a member/)
  const names = Array.from({ length: 1000 }, (_, index) => `n${index}`)
  const text = explain(viewOfText(`${names.slice(0, 600).join(' ')} | n600 n601`), pekko({}), 0)
  assert.match(text, new RegExp(`and ${600 - NAMES_SHOWN_MAX} more`))
  assert.ok(text.length < 2000)
})
