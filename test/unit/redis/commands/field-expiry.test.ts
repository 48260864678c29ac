/*
 * Tests hash field expiration, both lazy (on access) and active (in the background).
 */

import assert from 'node:assert/strict'
import test from 'node:test'
import { digestOfAll } from '../../../../src/redis/commands/server/debug.ts'
import { Prng, seedOfRun } from '../../../support/prng.ts'
import { NodeHarness } from './node-harness.ts'

function harnessWith(...lines: string[]): NodeHarness {
  const harness = new NodeHarness()
  for (const line of lines) assert.doesNotMatch(harness.run(...line.split(' ')), /^-/, line)
  return harness
}

test('no command sees an expired field', () => {
  const replies = {
    'HGET h a': '$-1',
    'HLEN h': ':1',
    'HKEYS h': '*1 $1 b',
    'HSCAN h 0 NOVALUES': '*2 $1 0 *1 $1 b',
    'HRANDFIELD h -2': '*2 $1 b $1 b',
    'HTTL h FIELDS 1 a': '*1 :-2',
    'HPERSIST h FIELDS 1 a': '*1 :-2',
    'HINCRBY h a 1': ':1',
    'HSETNX h a 1': ':1',
    'HDEL h a': ':0',
    'SORT l BY nosort GET *->a': '*1 $-1',
  }
  for (const [line, reply] of Object.entries(replies)) {
    const harness = harnessWith('HSET h a 5 b 6', 'HPEXPIRE h 100 FIELDS 1 a', 'RPUSH l h')
    harness.wallMs += 99
    assert.equal(harness.run('HEXISTS', 'h', 'a'), ':1\r\n')
    harness.wallMs += 2
    assert.equal(
      harness
        .run(...line.split(' '))
        .trim()
        .replaceAll('\r\n', ' '),
      reply,
      line,
    )
  }
})

test('a hash is deleted when its last field expires', () => {
  for (const [line, reply] of [
    ['EXISTS h', ':0'],
    ['TYPE h', '+none'],
    ['RPUSH h a', ':1'],
    ['DUMP h', '$-1'],
  ] as const) {
    const harness = harnessWith('HSETEX h PX 100 FIELDS 2 a 1 b 2')
    harness.wallMs += 101
    assert.equal(harness.run(...line.split(' ')).trim(), reply)
  }
})

test('the active expiry cycle removes unread fields and frees their memory', () => {
  const harness = harnessWith()
  const fields = Array.from({ length: 20_000 }, (_, i) => [`f${i}`, 'v']).flat()
  harness.run('HSETEX', 'large', 'PX', '100', 'FIELDS', '20000', ...fields)
  harness.run('HSETEX', 'large', 'PX', '900', 'FIELDS', '1', 'late', 'v')
  for (let i = 0; i < 500; i++) harness.run('HSETEX', `h${i}`, 'PX', String(100 + i), 'FIELDS', '1', 'a', '1')
  for (const [passedMs, count] of [
    [700, 20_500],
    [300, 20_501],
  ] as const) {
    harness.wallMs += passedMs
    for (let i = 0; i < 50; i++) harness.node.onCycle()
    assert.match(harness.run('INFO', 'stats'), new RegExp(`expired_(subkeys|fields):${count}\r`))
  }
  const { arena, entries } = harness.node.space
  assert.deepEqual([harness.run('DBSIZE'), arena.usedBytes, entries.outsideBytes], [':0\r\n', 0, 0])
})

test('DEBUG DIGEST shows whether a field expires', () => {
  const harness = harnessWith('HSET h a 1')
  const digest = (): string => digestOfAll(harness.node.space)
  const before = digest()
  harness.run('HEXPIRE', 'h', '100', 'FIELDS', '1', 'a')
  assert.notEqual(digest(), before)
  harness.run('HPERSIST', 'h', 'FIELDS', '1', 'a')
  assert.equal(digest(), before)
})

test('under random writes, a large hash contains exactly its unexpired fields', () => {
  const seed = seedOfRun()
  const random = new Prng(seed)
  const harness = harnessWith()
  const model = new Map<string, number>()
  for (let step = 0; step < 40_000; step++) {
    // The hash grows and shrinks so that its ranges split and merge.
    const [field, lifeMs] = [`f${random.below(5000)}`, random.between(1, step % 10_000 < 6000 ? 5000 : 20)]
    const kind = random.below(100)
    if (kind < 90) harness.run('HSETEX', 'h', 'PX', String(lifeMs), 'FIELDS', '1', field, 'v'.repeat(kind))
    else harness.run(...(kind === 90 ? ['HSET', 'h', field, 'v'] : ['HDEL', 'h', field]))
    model.set(field, kind < 90 ? harness.wallMs + lifeMs : kind === 90 ? Number.POSITIVE_INFINITY : 0)
    harness.wallMs += random.below(3)
    if (step % 7 === 0) harness.node.onCycle()
    if (step % 50 !== 0) continue
    const count = [...model.values()].filter((endMs) => endMs > harness.wallMs).length
    assert.equal(harness.run('HLEN', 'h'), `:${count}\r\n`, `SEED=${seed}, step ${step}`)
  }
})
