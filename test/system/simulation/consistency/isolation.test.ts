/*
 * Tests the isolation workload itself, which must be quiet without faults, and runs the features and faults with which it
 * has found defects.
 */
// runner: slots 32

import assert from 'node:assert/strict'
import test from 'node:test'
import type { DataNode } from '../../../simulation/harness/data-node.ts'
import { formatFailure } from '../../../simulation/runner/data-report.ts'
import type { RunOptions } from '../../../simulation/workloads/data.ts'
import { LIMITS } from '../../../simulation/workloads/isolation/limits.ts'
import {
  drawSwarm,
  FEATURES,
  type Feature,
  formatSwarm,
  parseSwarm,
  type Swarm,
} from '../../../simulation/workloads/isolation/swarm.ts'
import { type IsolationReport, runIsolation } from '../../../simulation/workloads/isolation/workload.ts'
import { show } from '../../../support/reply.ts'
import { firstSeeds } from '../../../support/seeded.ts'

const THREE_NODES = { size: 3, placement: 'single-primary', isPersistent: false } as const

function runWithoutFaults(features: readonly Feature[], options: Partial<RunOptions> = {}): IsolationReport {
  const swarm = { features, faults: [], limits: LIMITS, edgeCount: 1, chaosMs: 20_000 }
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

function assertNoViolation(swarm: Partial<Swarm>): void {
  const fixed: Partial<Swarm> = { faults: ['alone'], pacing: 'spaced', limits: [], edgeCount: 0, ...swarm }
  for (const seed of firstSeeds(2)) {
    const report = runIsolation({ seed, ...THREE_NODES }, fixed)
    if (report.violations.length > 0) assert.fail(formatFailure(report))
  }
}

test('without faults, no feature causes a violation', () => {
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
  const flushing = runWithoutFaults(FEATURES)
  assertHasReplies(flushing, /FLUSH(DB|ALL).* -> \[?\+OK/, /SWAPDB.* -> \[?\+OK/)
})

test('without faults, a sharded mesh has no violation', () => {
  runWithoutFaults(FEATURES, { placement: 'sharded', size: 4 })
})

test('a guarded script that timed out takes no effect once its guard is false', () => {
  assertNoViolation({ features: ['scripts'] })
})

test('a SWAPDB that timed out moves no write that was acknowledged later', () => {
  assertNoViolation({ features: ['swap'] })
})

// A regression test for src/mesh/routing/admission/turn-barriers.ts.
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

test('repair ends at the tombstone limit', () => {
  assertNoViolation({ features: ['delete'], limits: ['tombstones'] })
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
