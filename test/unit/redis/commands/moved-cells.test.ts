/*
 * Repeatedly defragments a node's data while commands run, and compares its replies with those of a control node.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { digestOfAll } from '../../../../src/redis/commands/server/debug.ts'
import { dropIdleSegments } from '../../../../src/store/memory/held-memory.ts'
import { Prng, seedOfRun } from '../../../support/prng.ts'
import { sized } from '../../../support/thorough.ts'
import { NodeHarness } from './node-harness.ts'

const SETTINGS = {
  'hash-max-listpack-entries': '8',
  'list-max-listpack-size': '-1',
  'active-defrag-ignore-bytes': '1',
  'active-defrag-threshold-lower': '1',
  'active-defrag-cycle-min': '20',
}

type Say = (random: Prng) => string[]
const key = (random: Prng, type: string): string => `${type}${random.below(4)}`
const member = (random: Prng): string => `member:${random.below(3000)}`
const many = (random: Prng, one: Say): string[] =>
  Array.from({ length: random.between(1, 40) }, () => one(random)).flat()
const place = (random: Prng): string => String(random.between(-2000, 2000))
const long = (random: Prng): string => member(random).repeat(random.chance(0.002) ? 5000 : 2)

const COMMANDS: readonly Say[] = [
  (random) => ['HSET', key(random, 'h'), ...many(random, () => [member(random), long(random)])],
  (random) => ['HDEL', key(random, 'h'), ...many(random, () => [member(random)])],
  (random) => ['HGET', key(random, 'h'), member(random)],
  (random) => ['SADD', key(random, 's'), ...many(random, () => [member(random)])],
  (random) => ['SREM', key(random, 's'), ...many(random, () => [member(random)])],
  (random) => ['SINTERCARD', '2', key(random, 's'), key(random, 's')],
  (random) => ['ZADD', key(random, 'z'), ...many(random, () => [String(random.below(500)), member(random)])],
  (random) => ['ZREM', key(random, 'z'), ...many(random, () => [member(random)])],
  (random) => ['ZRANK', key(random, 'z'), member(random)],
  (random) => ['ZREVRANGE', key(random, 'z'), place(random), place(random), 'WITHSCORES'],
  (random) => ['RPUSH', key(random, 'l'), ...many(random, () => [long(random)])],
  (random) => ['LPUSH', key(random, 'l'), ...many(random, () => [member(random)])],
  (random) => ['LPOP', key(random, 'l'), String(random.below(40))],
  (random) => ['LINSERT', key(random, 'l'), 'BEFORE', member(random), 'x'],
  (random) => ['LREM', key(random, 'l'), '1', member(random)],
  (random) => ['LRANGE', key(random, 'l'), place(random), place(random)],
  (random) => [
    'XADD',
    key(random, 'x'),
    'MAXLEN',
    '60',
    '1-*',
    ...many(random, () => ['field', long(random)]),
  ],
  (random) => ['XGROUP', 'CREATE', key(random, 'x'), key(random, 'g'), '0'],
  (random) => [
    'XREADGROUP',
    'GROUP',
    key(random, 'g'),
    key(random, 'c'),
    'STREAMS',
    key(random, 'x'),
    random.pick(['>', '0']),
  ],
  (random) => ['SET', key(random, 'k'), long(random)],
  (random) => ['GET', key(random, 'k')],
]

const KEYS = ['h', 's', 'z', 'l', 'x', 'k'].flatMap((type) =>
  [0, 1, 2, 3].map((number) => `${type}${number}`),
)
/** Temporary keys added and removed between commands, to fragment pages and segments. */
const CHURN_KEY_COUNT = 900
const SIZES = [30_000, ...Array.from({ length: 30 }, (_, i) => 4 * i)]
const passersBy = (number: number, value: (size: number) => string[]): string[] =>
  SIZES.flatMap((size) => [`passer-by:${number}:${size}`, ...value(size)])

test('defragmentation does not change replies', () => {
  const seed = seedOfRun()
  const random = new Prng(seed)
  const moving = new NodeHarness({ ...SETTINGS })
  const resting = new NodeHarness({ ...SETTINGS, activedefrag: 'no' })
  const both = (...args: string[]): void =>
    assert.equal(moving.run(...args), resting.run(...args), `seed ${seed}: ${args.slice(0, 3).join(' ')}`)
  const { defragmentation, space } = moving.node
  for (let round = 0; round < sized(3, 6); round++) {
    for (let i = 0; i < CHURN_KEY_COUNT; i++) {
      both(...random.pick(COMMANDS)(random))
      moving.run('MSET', ...passersBy(i, (size) => ['x'.repeat(size)]))
    }
    for (let i = 0; i < CHURN_KEY_COUNT; i++) moving.run('DEL', ...passersBy(i, () => []))
    for (let look = 0; look < 2; look++) dropIdleSegments(space)
    moving.monotonicUs += 60_000_000
    for (let runs = 0; runs === 0 || defragmentation.effortPercent !== 0; runs++) {
      moving.monotonicUs += 500
      defragmentation.run()
      if (runs % 20 === 0) both(...random.pick(COMMANDS)(random))
    }
    assert.equal(digestOfAll(space), digestOfAll(resting.node.space), `seed ${seed}`)
  }
  // How much a round moves depends on the layout: collections are only moved if that is worth it.
  assert.ok(defragmentation.stats.moved > 1000, `${defragmentation.stats.moved} cells have moved`)
  assert.ok(space.arena.pages.touchedCount < CHURN_KEY_COUNT / 4, 'what was passed by has gone')
  for (const one of KEYS) both('DEL', one)
  while (space.entries.large.lazyFree.step());
  assert.deepEqual([space.arena.usedBytes, space.index.arena.usedBytes], [0, 0])
})
