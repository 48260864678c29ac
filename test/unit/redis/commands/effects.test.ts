import assert from 'node:assert/strict'
import test from 'node:test'
import { EFFECT_HEADER_BYTES } from '../../../../src/store/effects/effect-header.ts'
import { Prng, seedOfRun } from '../../../support/prng.ts'
import type { Argument } from '../../../support/reply.ts'
import { settledBytesOf } from '../../../support/used-bytes.ts'
import { GENERATORS } from '../../../system/fuzz/generators.ts'
import { GRAMMAR, REDIS_8_GRAMMAR, VALKEY_GRAMMAR } from '../../../system/fuzz/grammar.ts'
import { compile, type Template } from '../../../system/fuzz/template.ts'
import { dump, EffectPair } from './effect-pair.ts'

const FLUSH_OR_SWAP = /^(flushall|flushdb|swapdb)$/i
const REQUESTS = 4000
/** Requests the fuzzer grammar omits: those that store random results or set short TTLs. */
const MORE = [
  'SPOP :set (1|2|3)',
  'SPOP :set',
  'PEXPIRE :key (3|10|40)',
  'SET :str :value PX (3|20)',
  'GETEX :str PX (5|30)',
  'HINCRBYFLOAT :hash :field :float',
  'MSETNX :strPairs',
  'GETDEL :key',
  'SORT :list ALPHA STORE :list',
  'RPUSH :list :manyMembers :manyMembers :manyMembers',
  'SADD :set :manyMembers :manyMembers',
  'HPEXPIRE :hash (3|10|40) FIELDS :countedFields',
  'HSETEX :hash PX (3|20) FIELDS :countedPairs',
  'JSON.SET :json :jsonPath :jsonValue',
  'JSON.SET :json $ :jsonValue',
  'JSON.MSET {:json :jsonPath :jsonValue}',
  '(JSON.MERGE|JSON.ARRAPPEND|JSON.STRAPPEND|JSON.NUMINCRBY|JSON.NUMPOWBY) :json :jsonPath :jsonValue',
  '(JSON.DEL|JSON.CLEAR|JSON.TOGGLE|JSON.ARRPOP) :json :jsonPath',
].map((text) =>
  compile(text, {
    ...GENERATORS,
    json: (random) => [random.pick(['j1', 'j2', 'j1', 's1'])],
    jsonPath: (random) => [random.pick(['$', '$.a', '.b', '$..*', '$.a[0]', '$.c.d'])],
    jsonValue: (random) => [
      random.pick(['{"a":[1,true],"b":"x"}', '{"c":{"d":2}}', '1.5', '"y"', 'null', '[']),
    ],
  }),
)
const NEWER = [...VALKEY_GRAMMAR, ...REDIS_8_GRAMMAR].map((row) => row.template)

const totalWeight = GRAMMAR.reduce((sum, row) => sum + row.weight, 0)

function draw(random: Prng): Argument[] {
  if (random.chance(0.3)) return random.pick(random.chance(0.5) ? MORE : NEWER).generate(random)
  let left = random.fraction() * totalWeight
  let template: Template = GRAMMAR[0]!.template
  for (const row of GRAMMAR) {
    template = row.template
    left -= row.weight
    if (left < 0) break
  }
  return template.generate(random)
}

function bytesOf(argv: readonly Argument[]): (string | Buffer)[] {
  return argv.map((word) => (typeof word === 'string' || Buffer.isBuffer(word) ? word : String(word)))
}

function shrinkLimits(pair: EffectPair): void {
  for (const { space } of [pair.a, pair.b]) {
    Object.assign(space.limits, {
      hashListpackEntries: 4,
      hashListpackValueBytes: 8,
      setIntsetEntries: 6,
      setListpackEntries: 6,
      setListpackValueBytes: 16,
      sortedSetListpackEntries: 4,
      sortedSetListpackValueBytes: 8,
      listListpackSize: 8,
    })
  }
}

function digestsOf(pair: EffectPair): Int32Array[] {
  return [pair.a, pair.b].map(({ space }) => space.digest.sums)
}

for (const hasSmallLimits of [false, true]) {
  const limits = hasSmallLimits ? 'tiny' : 'default'
  test(`replaying the effects of any command yields an identical store (${limits} encoding limits)`, () => {
    const seed = seedOfRun()
    const random = new Prng(seed)
    const pair = new EffectPair(seed)
    if (hasSmallLimits) shrinkLimits(pair)
    const recent: string[] = []
    const context = (): string => `SEED=${seed}\n${recent.slice(-8).join('\n')}`
    for (let i = 0; i < REQUESTS; i++) {
      const argv = bytesOf(draw(random))
      const isFlushOrSwap = FLUSH_OR_SWAP.test(String(argv[0]))
      if (isFlushOrSwap && pair.session.transaction !== null) continue
      recent.push(argv.map((word) => JSON.stringify(word.toString('latin1' as never))).join(' '))
      pair.nowMs += random.below(4)
      pair.run(...argv)
      // The effect of a flush or swap is applied by the shard's store, and not by `Replay`.
      if (isFlushOrSwap) {
        pair.takeEffects()
        pair.runOnB(...argv)
      }
      const outcomes = pair.replay(pair.takeEffects())
      assert.ok(
        outcomes.every((outcome) => outcome === 'applied'),
        `${outcomes.join()} ${context()}`,
      )
      if (random.chance(0.02)) pair.b.expiry.run(pair.nowMs, 1e9)
      if (i % 50 !== 0) continue
      pair.expireAll()
      assert.deepEqual(dump(pair.b.space), dump(pair.a.space), context())
    }
    pair.expireAll()
    assert.deepEqual(dump(pair.b.space), dump(pair.a.space), context())
    const [ofA, ofB] = digestsOf(pair)
    assert.deepEqual(ofB, ofA, context())
    assert.deepEqual([...pair.b.space.keyCount], [...pair.a.space.keyCount])
    assert.deepEqual([...pair.b.space.expiries.perDatabase], [...pair.a.space.expiries.perDatabase])
  })
}

test('applying an effect twice changes nothing', () => {
  const pair = new EffectPair(1)
  pair.run('SET', 'k', 'v', 'EX', '100')
  pair.run('INCR', 'n')
  pair.run('RPUSH', 'l', 'a')
  const bytes = pair.takeEffects()
  assert.deepEqual(pair.replay(bytes), ['applied', 'applied', 'applied'])
  const before = dump(pair.b.space)
  assert.deepEqual(pair.replay(bytes), ['applied', 'applied', 'applied'])
  assert.deepEqual(dump(pair.b.space), before)
})

test('an effect that builds on a missing version is refused, until the full entry arrives', () => {
  const pair = new EffectPair(2)
  pair.run('RPUSH', 'l', 'a')
  pair.takeEffects()
  pair.run('RPUSH', 'l', 'b')
  assert.deepEqual(pair.replay(pair.takeEffects()), ['base-mismatch'])
  pair.run('EXPIRE', 'l', '100')
  assert.deepEqual(pair.replay(pair.takeEffects()), ['base-mismatch'])
  assert.deepEqual(dump(pair.b.space), [])
  pair.run('COPY', 'l', 'm')
  pair.run('RENAME', 'm', 'l')
  assert.deepEqual(pair.replay(pair.takeEffects()), ['applied', 'applied', 'applied'])
  assert.deepEqual(dump(pair.b.space), dump(pair.a.space))
})

test('an older effect neither replaces nor removes an entry', () => {
  const pair = new EffectPair(3)
  pair.run('SET', 'k', 'old')
  const put = pair.takeEffects()
  pair.run('DEL', 'k')
  const remove = pair.takeEffects()
  pair.run('SET', 'k', 'new')
  assert.deepEqual(pair.replay(pair.takeEffects()), ['applied'])
  assert.deepEqual(pair.replay(put), ['base-mismatch'])
  assert.deepEqual(pair.replay(remove), ['base-mismatch'])
  assert.deepEqual(dump(pair.b.space), dump(pair.a.space))
})

test('an expired key on the primary does not block effects on the replica', () => {
  const pair = new EffectPair(4)
  pair.run('SET', 'n', '5', 'PX', '10')
  pair.replay(pair.takeEffects())
  pair.nowMs += 20
  pair.run('INCR', 'n')
  assert.deepEqual(pair.replay(pair.takeEffects()), ['applied'])
  assert.deepEqual(dump(pair.b.space), dump(pair.a.space))
})

test('copying a sorted set preserves the encoding set by SORT, on the replica too', () => {
  const pair = new EffectPair(10)
  pair.run('ZADD', 'z', '1', 'a', '2', 'b')
  pair.run('SORT', 'z', 'ALPHA')
  pair.run('COPY', 'z', 'copy')
  pair.run('RENAME', 'z', 'renamed')
  assert.ok(pair.replay(pair.takeEffects()).every((outcome) => outcome === 'applied'))
  for (const key of ['copy', 'renamed']) {
    assert.equal(pair.run('OBJECT', 'ENCODING', key), '$8\r\nskiplist\r\n')
    assert.equal(pair.runOnB('OBJECT', 'ENCODING', key), '$8\r\nskiplist\r\n')
  }
  assert.deepEqual(dump(pair.b.space), dump(pair.a.space))
})

test('replaying an effect sends no replies and no events, and changes no statistics', () => {
  const pair = new EffectPair(5)
  const events: string[] = []
  pair.b.state.notifyFlags = -1
  pair.b.state.notifyKeyspace = (_class, event) => events.push(event)
  pair.run('RPUSH', 'l', 'a')
  pair.run('RPUSH', 'l', 'b')
  pair.run('DEL', 'l')
  const { hits, misses } = pair.b.space.stats
  assert.deepEqual(pair.replay(pair.takeEffects()), ['applied', 'applied', 'applied'])
  assert.deepEqual(events, [])
  assert.deepEqual([pair.b.space.stats.hits, pair.b.space.stats.misses], [hits, misses])
  assert.equal(pair.b.effects.out.length, 0)
  assert.equal(pair.b.state.notifyFlags, -1)
})

test('an effect that would write a second key is refused', () => {
  const pair = new EffectPair(7)
  pair.run('RPUSH', 'list', '2', '1')
  pair.replay(pair.takeEffects())
  const before = dump(pair.b.space)
  pair.run('RPUSH', 'list', 'STORE', 'other')
  const forged = Buffer.from(
    pair.takeEffects().toString('latin1').replace('\x05\0\0\0RPUSH', '\x04\0\0\0SORT'),
    'latin1',
  )
  assert.deepEqual(pair.replay(forged), ['broken'])
  assert.deepEqual(dump(pair.b.space), before)
})

test('safely rejects truncated or corrupted effects', () => {
  const pair = new EffectPair(6)
  const requests = [
    'SET s value EX 100',
    'APPEND s x',
    'RPUSH l a b',
    'LPOP l',
    'HSET h f v',
    'SADD t 1 2',
    'SADD t x',
    'SPOP t',
    'ZADD z 1 a',
    'EXPIRE z 100',
    'COPY t u',
    'DEL s',
    'SUNIONSTORE v u t',
  ]
  const random = new Prng(7)
  const victim = new EffectPair(8)
  for (const request of requests) {
    pair.run(...request.split(' '))
    const bytes = pair.takeEffects()
    const before = dump(pair.b.space)
    for (let length = 1; length < Math.min(bytes.length, 40); length++) {
      assert.equal(pair.replay(bytes.subarray(0, length)).at(-1), 'broken', `${request} cut at ${length}`)
      assert.deepEqual(dump(pair.b.space), before)
    }
    assert.ok(
      pair.replay(bytes).every((outcome) => outcome === 'applied'),
      request,
    )
    for (let round = 0; round < 200; round++) {
      const changed = Buffer.from(bytes)
      changed[random.below(changed.length)]! ^= 1 << random.below(8)
      victim.replay(changed)
      victim.replay(random.bytes(random.below(80)))
    }
  }
})

test('a corrupted value does not replace the existing entry', () => {
  for (const request of ['RPUSH k a b', 'HSET k f v', 'SADD k 1 2', 'ZADD k 1 a', 'SET k v']) {
    const pair = new EffectPair(9)
    pair.run('SET', 'other', 'x')
    pair.run('RENAME', 'other', 'k')
    pair.replay(pair.takeEffects())
    pair.run('DEL', 'k')
    pair.takeEffects()
    pair.run(...request.split(' '))
    pair.run('RENAME', 'k', 'j')
    pair.run('RENAME', 'j', 'k')
    const effects = pair.takeEffects()
    const before = dump(pair.b.space)
    const put = lastPut(effects)
    for (const spoilt of corruptedVariants(put)) {
      assert.deepEqual(pair.replay(spoilt), ['broken'], request)
      assert.deepEqual(dump(pair.b.space), before)
    }
    assert.deepEqual(pair.replay(put), ['applied'])
    assert.deepEqual(dump(pair.b.space), dump(pair.a.space))
  }
})

/** A PUT of key `k`: header, the key with its length, the body with its length. */
function lastPut(effects: Buffer): Buffer {
  const at = effects.lastIndexOf(Buffer.from([1, 0, 0, 0, 0x6b]))
  return effects.subarray(at - EFFECT_HEADER_BYTES, at + 9 + effects.readUInt32LE(at + 5))
}

/** Returns corrupted variants of the effect: wrong type code, one byte too long, or one byte too short. */
function corruptedVariants(put: Buffer): Buffer[] {
  const bodyAt = EFFECT_HEADER_BYTES + 5 + 4
  const wrongType = Buffer.from(put)
  wrongType[bodyAt] = 9
  const longer = Buffer.concat([put, Buffer.from([0])])
  longer.writeUInt32LE(put.length - bodyAt + 1, bodyAt - 4)
  const shorter = Buffer.from(put.subarray(0, -1))
  shorter.writeUInt32LE(put.length - bodyAt - 1, bodyAt - 4)
  return [wrongType, longer, shorter]
}

/** Creates one value of each type, each too large to be replicated in full on every write. */
function fillLong(pair: EffectPair): string[] {
  const args = (count: number) => Array.from({ length: count }, (_, i) => `member ${i}`)
  pair.run('SADD', 'set', ...args(4000))
  pair.run('HSET', 'hash', ...args(4000))
  pair.run('RPUSH', 'list', ...args(4000))
  pair.run('ZADD', 'sorted', ...args(4000).flatMap((word, i) => [String(i % 7), word]))
  pair.run('SET', 'string', 'x'.repeat(100_000))
  pair.run('PEXPIREAT', 'hash', '1900000000000')
  return ['set', 'hash', 'list', 'sorted', 'string']
}

test('renaming, moving or copying a long value does not send it again', () => {
  const pair = new EffectPair(4)
  const keys = fillLong(pair)
  pair.replay(pair.takeEffects())
  for (const key of keys) {
    pair.run('SET', `${key} target`, 'replaced')
    pair.run('RENAME', key, `${key} target`)
    pair.run('COPY', `${key} target`, `${key} copy`)
    pair.run('COPY', `${key} target`, `${key} copy`, 'DB', '3')
    pair.run('MOVE', `${key} target`, '2')
  }
  const effects = pair.takeEffects()
  assert.ok(effects.length < 5000, `${effects.length} bytes`)
  assert.ok(pair.replay(effects).every((outcome) => outcome === 'applied'))
  assert.deepEqual(dump(pair.b.space), dump(pair.a.space))
  assert.equal(pair.b.space.usedBytes(), pair.a.space.usedBytes())
})

test('a collection of a few hundred elements is not sent again when it is renamed', () => {
  const pair = new EffectPair(4)
  pair.run('SADD', 'set', ...Array.from({ length: 300 }, (_, i) => `member:${i}`))
  pair.replay(pair.takeEffects())
  pair.run('RENAME', 'set', 'target')
  const effects = pair.takeEffects()
  assert.ok(effects.length < 200, `${effects.length} bytes`)
  assert.deepEqual(pair.replay(effects), ['applied', 'applied'])
  assert.deepEqual(dump(pair.b.space), dump(pair.a.space))
})

test('a string that has grown in its cell beyond the inline limit survives RENAME, MOVE and COPY', () => {
  for (const [database, target, ...request] of [
    ['0', 'b', 'RENAME', 'a', 'b'],
    ['1', 'a', 'MOVE', 'a', '1'],
    ['0', 'b', 'COPY', 'a', 'b'],
  ]) {
    const pair = new EffectPair(4)
    const [head, tail] = ['h'.repeat(24_544), 't'.repeat(1000)]
    pair.run('SET', 'a', head)
    pair.run('APPEND', 'a', tail)
    pair.run(...request)
    pair.run('SELECT', database!)
    assert.ok(pair.run('GET', target!).includes(head + tail), request[0])
    pair.replay(pair.takeEffects())
    assert.deepEqual(dump(pair.b.space), dump(pair.a.space))
  }
})

test('the copy of a large hash outlives its source, and frees all of its memory', () => {
  const pair = new EffectPair(4)
  const emptyBytes = pair.a.space.usedBytes()
  const fields = Array.from({ length: 4000 }, (_, i) => `field:${i}`)
  pair.run('HSET', 'hash', 'long', 'v'.repeat(40_000), ...fields.flatMap((field, i) => [field, i]))
  pair.run('EXPIRE', 'hash', 100)
  const describe = (key: string): string[] => [
    pair.run('HMGET', key, 'long', ...fields),
    pair.run('MEMORY', 'USAGE', key),
    pair.run('TTL', key),
  ]
  const expected = describe('hash')
  pair.run('COPY', 'hash', 'copy')
  pair.run('HSET', 'hash', 'long', 'w'.repeat(40_000), 'field:1', 'x')
  pair.run('DEL', 'hash')
  assert.deepEqual(describe('copy'), expected)
  pair.run('DEL', 'copy')
  assert.equal(settledBytesOf(pair.a.space), emptyBytes)
})

test('an owner without the source key, or with another version of it, requests the full value and changes nothing', () => {
  for (const mishap of ['missing', 'other']) {
    const pair = new EffectPair(4)
    fillLong(pair)
    const effects = pair.takeEffects()
    if (mishap === 'other') {
      pair.replay(effects)
      pair.run('SADD', 'set', 'one more')
      pair.takeEffects()
    }
    const before = dump(pair.b.space)
    pair.run('COPY', 'set', 'target')
    assert.deepEqual(pair.replay(pair.takeEffects()), ['base-mismatch'], mishap)
    assert.deepEqual(dump(pair.b.space), before)
  }
})

test('a JSON.MERGE with nested matches changes all of them on the replica', () => {
  const pair = new EffectPair(1)
  const onReplica = (): string => {
    pair.replay(pair.takeEffects())
    return pair.runOnB('JSON.GET', 'j').split('\r\n')[1]!
  }
  pair.run('JSON.SET', 'j', '$', '{"a":{"a":{}}}')
  pair.replay(pair.takeEffects())
  pair.run('JSON.MERGE', 'j', '$..a', '{"y":2}')
  assert.equal(onReplica(), '{"a":{"a":{"y":2},"y":2}}')
})
