// Runs a look-aside cache that holds a fifth of its keys, and checks the hit ratio of each policy.

import assert from 'node:assert/strict'
import test from 'node:test'
import { EffectLog } from '../../../src/store/effects/effect-log.ts'
import { Eviction } from '../../../src/store/eviction/eviction.ts'
import { hashSecret } from '../../../src/store/index/hash-slot.ts'
import { Keyspace } from '../../../src/store/keyspace.ts'
import { Prng } from '../../support/prng.ts'

const START_MS = 1_800_000_000_000
const VALUE = Buffer.alloc(100, 'v')
const KEY_COUNT = 20_000
const CACHED_COUNT = KEY_COUNT / 5
const WARM_UP_REQUESTS = 2 * KEY_COUNT
const MEASURED_REQUESTS = 4 * KEY_COUNT
const REQUESTS_PER_SECOND = KEY_COUNT / 100

interface Workload {
  /** The name of the key with this rank of popularity. */
  nameOf(rank: number): string
  /** The share of the requests that read a new key once. */
  readonly scanShare: number
}

/** All follow Zipf's law. */
const WORKLOADS = {
  'evenly spread keys': { nameOf: (rank) => `key:${rank}`, scanShare: 0 },
  'a concurrent scan': { nameOf: (rank) => `key:${rank}`, scanShare: 0.3 },
  'equally popular keys in each slot': { nameOf: (rank) => `{${rank >> 6}}:${rank}`, scanShare: 0 },
  'the popular keys in one slot': {
    nameOf: (rank) => (rank < CACHED_COUNT / 2 ? `{popular}:${rank}` : `key:${rank}`),
    scanShare: 0,
  },
} satisfies Record<string, Workload>

/** Measured with Redis's algorithm, which draws each sample independently. Random eviction is 3.5 to 6 points lower. */
const REFERENCES: readonly [policy: string, workload: keyof typeof WORKLOADS, hitPercent: number][] = [
  ['allkeys-lru', 'evenly spread keys', 76.99],
  ['allkeys-lru', 'a concurrent scan', 47.34],
  ['allkeys-lru', 'equally popular keys in each slot', 77],
  ['allkeys-lru', 'the popular keys in one slot', 77.03],
  ['allkeys-lfu', 'evenly spread keys', 78.39],
  ['allkeys-lfu', 'a concurrent scan', 49.76],
  ['allkeys-lfu', 'equally popular keys in each slot', 78.43],
  ['allkeys-lfu', 'the popular keys in one slot', 78.37],
  ['volatile-lru', 'evenly spread keys', 76.3],
  ['volatile-lru', 'a concurrent scan', 47.3],
  ['volatile-lfu', 'evenly spread keys', 77.9],
  ['volatile-lfu', 'a concurrent scan', 49.86],
]
/** How much a result varies with the seed of the sampler. */
const TOLERANCE_PERCENT = 0.2

function hitPercentOf(policy: string, { nameOf, scanShare }: Workload): number {
  const [random, requests] = [new Prng(1), new Prng(101)]
  const space = new Keyspace(hashSecret(() => random.bits()))
  const eviction = new Eviction(space, new EffectLog(space), () => random.bits())
  eviction.settings.policy = policy
  // Counts keys instead of bytes, so that the result does not depend on the size of an entry.
  space.usedBytes = () => space.keyCount[0]!
  eviction.settings.maxmemoryBytes = CACHED_COUNT
  const key = Buffer.alloc(32)
  for (let request = 0; request < WARM_UP_REQUESTS + MEASURED_REQUESTS; request++) {
    if (request === WARM_UP_REQUESTS) space.stats.hits = 0
    space.nowMs = START_MS + Math.floor((1000 * request) / REQUESTS_PER_SECOND)
    eviction.refresh(space.nowMs)
    const rank = Math.floor(KEY_COUNT ** requests.fraction())
    const isScan = requests.chance(scanShare)
    const length = key.write(isScan ? `scan:${request}` : nameOf(rank))
    if (space.lookupRead(0, key, 0, length) !== 0) continue
    assert.ok(eviction.makeRoom())
    const ref = space.setString(0, key, 0, length, VALUE, 0, VALUE.length, false)
    const isPersistent = !isScan && rank % 20 === 19
    if (!isPersistent) space.setExpiry(ref, space.nowMs + 86_400_000)
  }
  return (100 * space.stats.hits) / MEASURED_REQUESTS
}

for (const [policy, workload, referencePercent] of REFERENCES) {
  test(`${policy} has the hit ratio of independent samples with ${workload}`, (context) => {
    const hitPercent = hitPercentOf(policy, WORKLOADS[workload])
    context.diagnostic(`${hitPercent} %`)
    assert.ok(
      hitPercent > referencePercent - TOLERANCE_PERCENT,
      `${hitPercent} % instead of ${referencePercent} %`,
    )
  })
}
