/*
 * Tests the isolation workload itself: it must be quiet without faults, and find the known defects of replication.
 *
 * Each search fixes the features and faults that a defect needs, with which most seeds find it. Once a defect is fixed,
 * its search fails, and should become a test that those seeds have no violation.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { show } from '../support/reply.ts'
import { firstSeeds } from '../support/seeded.ts'
import type { RunOptions } from './data.ts'
import type { DataNode } from './data-node.ts'
import { formatFailure } from './data-report.ts'
import { LIMITS } from './isolation/limits.ts'
import { drawSwarm, FEATURES, type Feature, formatSwarm, parseSwarm, type Swarm } from './isolation/swarm.ts'
import type { Anomaly } from './isolation/transaction.ts'
import { type IsolationReport, runIsolation } from './isolation/workload.ts'

const THREE_NODES = { size: 3, placement: 'single-primary', isPersistent: false } as const
const SEARCHED_SEEDS = firstSeeds(16)

function runWithoutFaults(features: readonly Feature[], options: Partial<RunOptions> = {}): IsolationReport {
  // At the tombstone limit, repair does not end (docs/known-issues.md).
  const limits = LIMITS.filter((limit) => limit !== 'tombstones')
  const swarm = { features, faults: [], limits, edgeCount: 1, chaosMs: 20_000 }
  const report = runIsolation({ seed: Number(process.env.SEED ?? 1), ...THREE_NODES, ...options }, swarm)
  if (report.violations.length > 0) assert.fail(formatFailure(report))
  return report
}

function assertHasReplies({ history }: IsolationReport, ...patterns: RegExp[]): void {
  const lines = history.map(({ args, reply }) => `${args.join(' ')} -> ${show(reply)}`)
  for (const pattern of patterns)
    assert.ok(
      lines.some((line) => pattern.test(line)),
      `no request matches ${pattern}`,
    )
}

function search(swarm: Partial<Swarm>, isFound: (report: IsolationReport) => boolean): void {
  const fixed: Partial<Swarm> = { faults: ['alone'], pacing: 'spaced', limits: [], edgeCount: 0, ...swarm }
  const isAnyFound = SEARCHED_SEEDS.some((seed) => isFound(runIsolation({ seed, ...THREE_NODES }, fixed)))
  assert.ok(isAnyFound, `none of ${SEARCHED_SEEDS.length} seeds finds it`)
}

function involves({ transactions }: Anomaly, request: RegExp): boolean {
  return transactions.some(({ description }) => request.test(description))
}

// Through a replica, WATCH misses that a key is created and then flushed or swapped (docs/known-issues.md).
test('without faults, no feature causes a violation, as long as WATCH meets no flush or swap', () => {
  const nodes: DataNode[] = []
  const watching = runWithoutFaults(
    FEATURES.filter((feature) => feature !== 'flush' && feature !== 'swap'),
    { onNode: (node) => nodes.push(node) },
  )
  assertHasReplies(
    watching,
    /^WATCH/,
    /^BLPOP .* -> \[/,
    /-> -ERR no such key/,
    /-> -CONTENTS/,
    /1 large read/,
  )
  assert.ok(nodes.some(({ node }) => node.space.stats.evicted > 0))
  const flushing = runWithoutFaults(FEATURES.filter((feature) => feature !== 'watch'))
  assertHasReplies(flushing, /FLUSH(DB|ALL).* -> \[?\+OK/, /SWAPDB.* -> \[?\+OK/)
})

test('without faults, a sharded mesh has no violation', () => {
  runWithoutFaults(FEATURES, { placement: 'sharded', size: 4 })
})

test('it finds that a guarded script which timed out takes effect although its guard no longer holds', () => {
  search({ features: ['scripts'] }, ({ anomalies }) =>
    anomalies.some(
      (anomaly) => anomaly.kind === 'write skew' && involves(anomaly, /return unless .* -> -TIMEOUT/),
    ),
  )
})

test('it finds that a SWAPDB which timed out moves writes that were acknowledged later', () => {
  const kinds = ['lost write', 'unexplained element']
  search({ features: ['swap'] }, ({ anomalies }) =>
    anomalies.some((anomaly) => kinds.includes(anomaly.kind) && involves(anomaly, /SWAPDB 1 2 -> -TIMEOUT/)),
  )
})

// A regression test for routing/forwarding/turn-barriers.ts.
test('at level ONE, no refused script is applied, and none runs twice', () => {
  const swarm: Partial<Swarm> = {
    features: ['scripts', 'write-one'],
    faults: ['deaf'],
    limits: [],
    pacing: 'brief',
    edgeCount: 1,
  }
  for (const seed of firstSeeds(3)) {
    const { anomalies } = runIsolation({ seed, ...THREE_NODES }, swarm)
    assert.deepEqual(
      anomalies.filter(({ kind }) => kind === 'refused but applied' || kind === 'applied twice'),
      [],
    )
  }
})

test('it finds that repair does not end at the tombstone limit', () => {
  search({ features: ['delete'], limits: ['tombstones'] }, ({ violations }) =>
    violations.some((violation) => violation.startsWith('repair does not end')),
  )
})

test('the options that a report prints fix the same choices, and fixing one choice changes no other', () => {
  for (const seed of firstSeeds(50)) {
    const swarm = drawSwarm(seed, {})
    const options = formatSwarm(swarm)
      .slice('--'.length)
      .split(' --')
      .map((option) => option.split(' '))
    assert.deepEqual(parseSwarm(Object.fromEntries(options)), swarm)
    assert.deepEqual(drawSwarm(seed, { features: [] }), { ...swarm, features: [] })
  }
  assert.throws(() => parseSwarm({ features: 'swaps' }), /swaps is not one of/)
})
