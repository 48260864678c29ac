/*
 * Tests stream behavior that cannot be compared with redis-server: effects, peer input, memory and limits.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { EFFECT_HEADER_BYTES } from '../../../../src/store/effects/effect-header.ts'
import { NAME_BYTES_MAX } from '../../../../src/store/streams/consumer-group.ts'
import { Prng, seedOfRun } from '../../../support/prng.ts'
import { ReplyParser } from '../../../support/reply.ts'
import { seeded } from '../../../support/seeded.ts'
import { streamSequence } from '../../../system/fuzz/differential.ts'
import { STREAM_KEYS } from '../../../system/fuzz/stream-grammar.ts'
import { dump, EffectPair } from './effect-pair.ts'
import { NodeHarness } from './node-harness.ts'

const ROUNDS = Number(process.env.ROUNDS ?? 150)
const everything = (key: string): string[] => ['XINFO', 'STREAM', key, 'FULL', 'COUNT', '0']

function runAll(pair: EffectPair, ...lines: string[]): Buffer {
  for (const line of lines) assert.doesNotMatch(pair.run(...line.split(' ')), /^-/)
  return pair.takeEffects()
}

seeded(
  'a replica with a different clock and configuration gets the same streams, groups and timestamps',
  [seedOfRun()],
  (seed) => {
    const random = new Prng(seed)
    const pair = new EffectPair(seed)
    pair.a.space.limits.streamNodeEntries = 4
    pair.b.space.limits.streamNodeBytes = 1
    for (let round = 0; round < ROUNDS; round++) {
      for (const argv of [...streamSequence(random).map((one) => one.argv), ['XADD', 'x1', '*', 'f', 'v']]) {
        pair.run(...argv)
        pair.nowMs += random.below(100_000)
        for (const outcome of pair.replay(pair.takeEffects()))
          assert.equal(outcome, 'applied', argv.join(' '))
      }
      for (const key of STREAM_KEYS)
        assert.equal(pair.runOnB(...everything(key)), pair.run(...everything(key)))
      assert.deepEqual(dump(pair.b.space), dump(pair.a.space))
      // A corrupted request may have created any key.
      pair.run('DEL', 'x1', ...pair.run('KEYS', '*').split('\r\n'))
      pair.replay(pair.takeEffects())
      for (const { space } of [pair.a, pair.b])
        assert.deepEqual([space.arena.usedBytes, space.entries.outsideBytes], [0, 0])
    }
  },
)

test('the effects of a long stream are small', () => {
  const pair = new EffectPair(1)
  for (let i = 1; i <= 5000; i++) pair.run('XADD', 's', i, 'f', 'v')
  runAll(pair, 'XGROUP CREATE s g 0', 'XREADGROUP GROUP g c STREAMS s >')
  for (const line of [
    'XREADGROUP GROUP g c STREAMS s >',
    'XADD s MAXLEN ~ 4000 * f v',
    'XREADGROUP GROUP g c STREAMS s >',
    'XCLAIM s g d 0 4000',
    'XACK s g 7',
    'XGROUP DELCONSUMER s g c',
    'XTRIM s MINID 3333',
  ]) {
    const { length } = runAll(pair, line)
    assert.ok(length > 0 && length < 200, `${line}: ${length} bytes`)
  }
})

test('a new primary with a lagging clock still generates increasing ids', () => {
  const pair = new EffectPair(1)
  pair.replay(runAll(pair, 'XADD s * f v'))
  const expected = `$15\r\n${pair.nowMs}-1\r\n`
  pair.nowMs -= 5000
  assert.equal(pair.runOnB('XADD', 's', '*', 'f', 'v'), expected)
})

test('an empty read resets the idle time but not the inactive time, on replicas and in dumps too', () => {
  const pair = new EffectPair(1)
  const read = 'XREADGROUP GROUP g c STREAMS s >'
  pair.replay(runAll(pair, 'XADD s 1 f v', 'XGROUP CREATE s g 0', read))
  pair.nowMs += 5000
  pair.replay(runAll(pair, read))
  pair.nowMs += 7
  const dumped = pair.run('DUMP', 's')
  pair.run('RESTORE', 'restored', 0, Buffer.from(dumped.slice(dumped.indexOf('\n') + 1, -2), 'latin1'))
  pair.replay(pair.takeEffects())
  for (const key of ['s', 'restored'])
    assert.match(pair.runOnB('XINFO', 'CONSUMERS', key, 'g'), /idle\r\n:7\r\n\$8\r\ninactive\r\n:5007\r\n/)
})

test('a replica that has missed an edit refuses the next one', () => {
  const pair = new EffectPair(1)
  pair.replay(runAll(pair, 'XADD s 1 f v'))
  runAll(pair, 'XADD s 2 f v')
  assert.deepEqual(pair.replay(runAll(pair, 'XADD s 3 f v')), ['base-mismatch'])
  assert.equal(pair.runOnB('XLEN', 's'), ':1\r\n')
})

seeded(
  'corrupted edits and values from a peer are rejected or yield a usable stream',
  [seedOfRun()],
  (seed) => {
    const random = new Prng(seed)
    const pair = new EffectPair(seed)
    pair.a.space.limits.streamNodeEntries = 3
    const adds = ['1 f 12', '2 f v', '3 g v 10 w', '4 f v', '5-9999999999999999 f v', 'MAXLEN 5 600 f v'].map(
      (rest) => `XADD s ${rest}`,
    )
    const groups = ['XGROUP CREATE s g 0', 'XREADGROUP GROUP g c COUNT 2 STREAMS s >', 'XACK s g 2']
    const effects = [...adds, ...groups, 'XDEL s 4', 'XSETID s 700', 'COPY s t'].map((line) =>
      runAll(pair, line),
    )
    /** The header, the key and the length of the last argument stay intact. */
    const intactBytes = EFFECT_HEADER_BYTES + 9
    const outcomes = new Set<string>()
    for (let round = 0; round < ROUNDS * 20; round++) {
      const at = random.chance(0.6) ? effects.length - 1 : random.below(effects.length)
      const damaged = Buffer.from(effects[at]!)
      for (let left = random.between(1, 2); left > 0; left--)
        damaged[random.between(intactBytes, damaged.length - 1)] = random.below(random.pick([12, 256]))
      outcomes.add(pair.replay(Buffer.concat([...effects.slice(0, at), damaged])).at(-1)!)
      const key = at === effects.length - 1 ? 't' : 's'
      for (const line of [
        'XREVRANGE ? + -',
        'XADD ? MAXLEN 3 * f v',
        'XAUTOCLAIM ? g d 0 0',
        'COPY ? u',
        'XINFO STREAM u FULL',
        'DEL s t u',
      ]) {
        const parser = new ReplyParser()
        parser.feed(Buffer.from(pair.runOnB(...line.replace('?', key).split(' ')), 'latin1'))
        assert.ok(parser.next() !== undefined && parser.bytesLeft === 0, line)
      }
      assert.equal(pair.b.space.arena.usedBytes, 0)
    }
    assert.deepEqual([...outcomes].sort(), ['applied', 'base-mismatch', 'broken'])
  },
)

test('entries can follow deleted entries with higher ids', () => {
  const pair = new EffectPair(1)
  const effects = runAll(
    pair,
    'XADD s 5 f v',
    'XADD s 7 f v',
    'XDEL s 7',
    'XTRIM s MINID 6',
    'XSETID s 7 MAXDELETEDID 1',
    'XSETID s 1',
    'XADD s 2 f v',
    'XADD s 9 f v',
    'XDEL s 9',
    'XSETID s 9 MAXDELETEDID 1',
    'XSETID s 2',
    'XADD s 3 f v',
    'COPY s t',
  )
  pair.replay(effects)
  assert.deepEqual(pair.runOnB('XRANGE', 't', '2', '3').match(/\d-0/g), ['2-0', '3-0'])
})

test('group and consumer names are length-limited, and counters saturate at 2^53 - 1', () => {
  const harness = new NodeHarness()
  const longest = 'n'.repeat(NAME_BYTES_MAX)
  const say = (line: string): string => harness.run(...line.replaceAll('?', longest).split(' '))
  assert.equal(say('XGROUP CREATE s ? 0 MKSTREAM'), '+OK\r\n')
  for (const line of [
    'XGROUP CREATE s ?n 0',
    'XGROUP CREATECONSUMER s ? ?n',
    'XREADGROUP GROUP ? ?n STREAMS s 0',
    'XCLAIM s ? ?n 0 1',
    'XAUTOCLAIM s ? ?n 0 0',
  ])
    assert.match(say(line), /^-ERR the name of a group or consumer/)
  assert.equal(say('XGROUP DESTROY s ?nn'), ':0\r\n')
  for (const line of ['XSETID s 1 ENTRIESADDED 9223372036854775807', 'XADD s * f v', 'COPY s t']) say(line)
  assert.match(say('XINFO STREAM t'), /entries-added\r\n:9007199254740991\r\n/)
})

test('streams count toward maxmemory: they are refused or evicted, and a capped stream does not grow', () => {
  const harness = new NodeHarness({ maxmemory: '3mb', 'maxmemory-policy': 'noeviction' })
  const add = (...args: string[]): string => harness.run('XADD', ...args, '*', 'f', 'x'.repeat(1000))
  for (let i = 0; i < 5000; i++) assert.match(add('s', 'MAXLEN', '~', '100'), /^\$/)
  const usage = Number(harness.run('MEMORY', 'USAGE', 's').slice(1))
  assert.ok(usage > 100_000 && usage < 120_000, `${usage} bytes`)
  for (let i = 0; i < 4000; i++) add('s')
  assert.match(add('s'), /^-OOM/)
  harness.run('CONFIG', 'SET', 'maxmemory-policy', 'allkeys-lru')
  assert.match(add('other'), /^\$/)
  assert.equal(harness.run('EXISTS', 's'), ':0\r\n')
})
