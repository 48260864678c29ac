/*
 * Tests that individually valid but conflicting directives are rejected at startup and by CONFIG SET.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { loadConfig } from '../../../src/config/index.ts'
import { membershipSettings } from '../../../src/membership/settings.ts'

function load(...argv: string[]) {
  return loadConfig({ argv, environment: {}, readFile: () => '' })
}

const REFUSED: readonly (readonly [flags: string, error: RegExp])[] = [
  ['--suspect-timeout 6000', /dead-timeout \(5000 ms\) must be longer than suspect-timeout \(6000 ms\)/],
  [
    '--evict-timeout 4000',
    /evict-timeout \(4000 ms\) must be longer than dead-timeout \(5000 ms\) by at least/,
  ],
  ['--evict-timeout 6999', /by at least 2000 ms/],
  ['--cross-dc-heartbeat-interval 10000', /cross-dc-acceptable-pause \(10000 ms\) must be longer/],
  ['--hints-max-age 14400', /tombstones-min-age \(14400 s\) must be longer than hints-max-age \(14400 s\)/],
  [
    '--repair-interval 20000',
    /tombstones-min-age \(14400 s\) must be longer than repair-interval \(20000 s\)/,
  ],
  ['--split-brain-quorum-size 2', /split-brain-quorum-size: applies to static-quorum, not to keep-majority/],
  ['--split-brain-strategy static-quorum', /split-brain-quorum-size: required by static-quorum/],
  ['--split-brain-strategy keep-referee', /split-brain-referee: required by keep-referee/],
  ['--split-brain-strategy lease-majority', /split-brain-lease: required by lease-majority/],
  ['--split-brain-lease http://a:2379', /split-brain-lease: applies to lease-majority, not to keep-majority/],
  [
    '--split-brain-strategy role-weighted-quorum',
    /split-brain-role-weights: required by role-weighted-quorum/,
  ],
  [
    '--split-brain-strategy lease-majority --split-brain-lease http://a:2379 --split-brain-lease-ttl 6000',
    /split-brain-lease-ttl: 6000 ms must be longer than .*split-brain-lease-minority-delay and split-brain-lease-timeout/,
  ],
]

test('conflicting directives are refused at startup, with an error that names both', () => {
  for (const [flags, error] of REFUSED) {
    const { errors } = load(...flags.split(' '))
    assert.match(errors[0] ?? 'accepted', error, flags)
  }
})

test('CONFIG SET refuses a value that contradicts another directive, and changes nothing', () => {
  const { config } = load()
  const refusal = config.setMany(['hints-max-count', '5000', 'hints-max-age', '20000'])
  assert.match(
    refusal ?? 'accepted',
    /^CONFIG SET failed .*tombstones-min-age .* must be longer than hints-max-age/,
  )
  assert.equal(config.number('hints-max-age'), 10_800)
  assert.equal(config.number('hints-max-count'), 3_000_000)
  assert.equal(config.source('hints-max-count'), 'default')
  assert.equal(config.setMany(['hints-max-age', '7200']), undefined)
  assert.equal(config.number('hints-max-age'), 7200)
})

test('configured timeouts are passed to gossip', () => {
  const { config, errors } = load(
    ...'--heartbeat-interval 2000 --suspect-timeout 3000 --dead-timeout 9000 --evict-timeout 600000'.split(
      ' ',
    ),
    ...'--heartbeat-sample 4 --split-brain-strategy static-quorum --split-brain-quorum-size 3'.split(' '),
  )
  assert.deepEqual(errors, [])
  const { heartbeats, splitBrain, swim } = membershipSettings(config)
  assert.deepEqual(
    [
      swim.probeIntervalMs,
      swim.probeTimeoutMs,
      swim.suspicionMs,
      heartbeats.heartbeatMs,
      heartbeats.sampleCount,
    ],
    [2000, 3000, 6000, 2000, 4],
  )
  const { downAllWhenUnstableMs, quorumSize, stableAfterMs, strategy } = splitBrain
  assert.deepEqual(
    [strategy, quorumSize, stableAfterMs, downAllWhenUnstableMs],
    ['static-quorum', 3, 591_000, 0],
  )
})

test('directive defaults match the gossip library defaults', () => {
  const { splitBrain } = membershipSettings(load().config)
  const { downAllWhenUnstableMs, stableAfterMs, strategy } = splitBrain
  assert.deepEqual([strategy, stableAfterMs, downAllWhenUnstableMs], ['keep-majority', undefined, 'derived'])
})
