/* Key groups: which part of a key decides its slot, for the presets and for generated patterns. */
import assert from 'node:assert/strict'
import test from 'node:test'
import { loadConfig } from '../../../src/config/index.ts'
import { GROUP_PATTERN, groupPatterns, PRESETS } from '../../../src/config/key-groups.ts'
import { slotOf } from '../../../src/store/index/hash-slot.ts'
import { KeyGroups } from '../../../src/store/index/key-groups.ts'
import { Prng } from '../../support/prng.ts'

function plainSlot(key: string): number {
  return slotOf(Buffer.from(key), 0, Buffer.byteLength(key))
}

/** Embeds the key between other bytes, as in a request. */
function slotUnder(patterns: readonly string[], key: string): number {
  const groups = new KeyGroups()
  groups.use(patterns)
  const bytes = Buffer.from(`{${key}a:}_`)
  return groups.slotOf(bytes, 1, bytes.length - 4)
}

const LARAVEL = ['', ':delayed', ':reserved', ':notify']
const LIBRARIES: readonly (readonly [prefix: string, suffixes: readonly string[]])[] = [
  ['bull:', [':', ':wait', ':17', ':17:lock', ':repeat:a:1700', ':waiting@token']],
  ['bq:', [':id', ':jobs', ':waiting', ':stallBlock']],
  ['b_', ['_settings', '_job_weights', '_client_last_registered']],
  ['@upstash/ratelimit:', ['', ':2901', ':2902']],
  ['queues:', LARAVEL],
  ['laravel_database_queues:', LARAVEL],
  ['laravel-database-queues:', LARAVEL],
]
const NAMES = [
  'mail',
  'x',
  'a b',
  'a:b',
  'a_b',
  '_a',
  '::1',
  '<no-id>',
  'grüße',
  '*',
  '{tag}',
  '{}',
  '{',
  '\0',
]

test('the presets keep the keys of any one queue or limiter in one slot, and separate different ones', () => {
  for (const [prefix, suffixes] of LIBRARIES) {
    const slotsOf = (name: string) =>
      new Set(suffixes.map((suffix) => slotUnder(PRESETS, prefix + name + suffix)))
    for (const name of NAMES) assert.equal(slotsOf(name).size, 1, prefix + name)
    assert.notDeepEqual(slotsOf('mail'), slotsOf('video'))
  }
})

test('a hash tag wins only in the matched part, and a key without a match keeps the slot of Redis Cluster', () => {
  for (const key of ['bull:mail:wait', 'bull:mail:{7}'])
    assert.equal(slotUnder(PRESETS, key), plainSlot('bull:mail'))
  for (const key of ['bull:{a:b}:7', '', 'b', 'bull:', 'bulls:a:b', 'b_a:b', 'my:bull:a:b'])
    assert.equal(slotUnder(PRESETS, key), plainSlot(key), key)
})

test('generated patterns match as regular expressions do, and the first match counts', () => {
  const random = new Prng(1)
  const word = (letters: string, lengths: number[]): string =>
    Array.from({ length: random.pick(lengths) }, () => random.pick([...letters])).join('')
  let matches = 0
  for (let round = 0; round < 10_000; round++) {
    const patterns = [0, 1, 2]
      .map(() => word('ab:_**', [1, 2, 3, 5]))
      .filter((one) => GROUP_PATTERN.test(one))
    const key = word('aabb::_{}', [0, 1, 2, 4, 8, 12])
    const match = patterns
      .map((one) => one.replace(/\*(.?)/g, (_, next) => `.[^${next || ':'}]*${next}`))
      .map((source) => new RegExp(`^${source}`).exec(key)?.[0])
      .find((part) => part !== undefined)
    if (match !== undefined) matches++
    const hashed = match?.includes('{') && /^[^{]*\{[^}]+\}/.test(key) ? key : (match ?? key)
    assert.equal(slotUnder(patterns, key), plainSlot(hashed), `${key} under ${patterns}`)
  }
  assert.ok(matches > 1000)
})

test('a prefix has a slot only if every key with that prefix maps to it', () => {
  const random = new Prng(2)
  const word = (letters: string, lengths: number[]): string =>
    Array.from({ length: random.pick(lengths) }, () => random.pick([...letters])).join('')
  const groups = new KeyGroups()
  let decided = 0
  for (let round = 0; round < 10_000; round++) {
    const patterns = [0, 1].map(() => word('ab:**', [1, 2, 3])).filter((one) => GROUP_PATTERN.test(one))
    groups.use(patterns)
    const prefix = word('aabb::{}', [1, 2, 4, 6])
    const slot = groups.slotOfPrefix(prefix)
    if (slot === -1) continue
    decided++
    const key = prefix + word('ab:{}', [0, 1, 3, 6])
    assert.equal(slotUnder(patterns, key), slot, `${key} after ${prefix} under ${patterns}`)
  }
  assert.ok(decided > 1000)
})

test('key-groups takes presets, patterns or nothing, refuses bad patterns, and cannot change at run time', () => {
  const load = (text: string) =>
    loadConfig({ argv: ['--key-groups', text], environment: {}, readFile: () => '' })
  assert.deepEqual(groupPatterns(load('cart:* presets').config.list('key-groups')), ['cart:*', ...PRESETS])
  assert.deepEqual(load('').config.list('key-groups'), [])
  for (const text of ['*:a', 'a**', '{a}*', 'é*', 'a'.repeat(65), 'a '.repeat(33)])
    assert.match(load(text).errors.join(), /key-groups/, text)
  assert.match(load('').config.set('key-groups', 'a:*')!, /immutable/)
  assert.match(load('').config.set('placement', 'single-primary')!, /immutable/)
})
