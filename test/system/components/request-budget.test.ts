/*
 * Tests the per-request memory budget in process, with 1 MB limits. This measures buffers, replies, effects and the
 * store. test/long/memory/memory-attacks.test.ts runs the same attacks against real nodes and also measures the heap.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { emptyLargePool } from '../../../resp/index.ts'
import { Config } from '../../../src/config/index.ts'
import { ByteReader } from '../../../src/store/byte-writer.ts'
import { EFFECT_PUT, EFFECT_RUN } from '../../../src/store/effects/effect-header.ts'
import { recordAllocations } from '../../support/buffer-allocations.ts'
import * as attacks from '../../unit/redis/commands/memory-attacks.ts'
import { NodeHarness } from '../../unit/redis/commands/node-harness.ts'

const MB = 2 ** 20
const LIMITS = ['proto-max-bulk-len', 'proto-max-reply-len', 'collection-size-limit', 'request-memory-limit']
const SMALL = Object.fromEntries(LIMITS.map((name) => [name, '1mb']))
const SIZES: attacks.Sizes = { hugeBytes: 100_000, tinyCount: 100, repeats: 50, manyRepeats: 50 }
const GREEDY_SCRIPT = "for i = 1, 100 do redis.call('setrange', 'k' .. i, 400000, 'x') end"
const OVER_BUDGET = /-ERR the request needs more memory than request-memory-limit/

/** A primary that records its effects, and a replica that applies them. */
class Pair {
  readonly primary: NodeHarness
  readonly replica: NodeHarness

  constructor(primarySettings: Record<string, string>, replicaSettings = primarySettings) {
    this.primary = new NodeHarness(primarySettings)
    this.replica = new NodeHarness(replicaSettings)
    this.primary.node.effects.isOn = true
  }

  /** Runs the requests at the primary, and returns the last reply. */
  run(requests: Iterable<attacks.Request>): string {
    let reply = ''
    for (const request of requests) reply = this.primary.runList(request)
    return reply
  }

  /** Returns the verbs of the effects. */
  replicate(): number[] {
    const { out } = this.primary.node.effects
    const { replay } = this.replica.node
    const verbs: number[] = []
    for (const input = new ByteReader(out.bytes, 0, out.length); !input.isAtEnd; verbs.push(replay.verb))
      assert.equal(replay.apply(input, this.replica.wallMs), 'applied')
    out.clear()
    return verbs
  }
}

function dumpOf(harness: NodeHarness, key: string): string {
  return harness
    .run('DUMP', key)
    .replace(/^\$\d+\r\n/, '')
    .slice(0, -2)
}

/** Returns the reply. */
function attack(pair: Pair, requests: readonly attacks.Request[], targetName: string): string {
  const { effects, space } = pair.primary.node
  const [usedBytes, changes] = [space.usedBytes(), space.changes]
  const name = `${attacks.describe(requests)} against ${targetName}`
  let reply = ''
  emptyLargePool()
  const buffers = recordAllocations(() => {
    reply = pair.run(requests)
  })
  const sizes = { reply: reply.length, growth: space.usedBytes() - usedBytes, effects: effects.out.length }
  for (const [what, bytes] of Object.entries(sizes))
    assert.ok(bytes < 3 * MB, `${name}: ${what} of ${bytes} bytes`)
  if (reply.startsWith('-') && requests[0]![0] !== 'EVAL')
    assert.equal(space.changes, changes, `${name}: ${reply}`)
  if (space.changes === changes)
    assert.ok(sizes.growth < SIZES.hugeBytes, `${name}: leaks ${sizes.growth} bytes`)
  buffers.push(...recordAllocations(() => pair.replicate()))
  for (const bytes of buffers) assert.ok(bytes <= 4 * MB, `${name}: a buffer of ${bytes} bytes`)
  return reply
}

test('no command exceeds the limits with huge offsets and counts or repeated arguments, alone or repeated', () => {
  const pair = new Pair(SMALL)
  const { space } = pair.primary.node
  const rows = attacks.attackedCommands()
  const neverAccepted = new Set(rows.filter(attacks.hasValidRequests).map(({ fullName }) => fullName))
  for (const target of attacks.targets(SIZES)) {
    let changesOfTarget = -1
    const attackTarget = (requests: readonly attacks.Request[]): string => {
      if (space.changes !== changesOfTarget)
        pair.run([...attacks.cleanUp(SIZES), ...target.create(attacks.KEY)])
      pair.replicate()
      changesOfTarget = space.changes
      const reply = attack(pair, requests, target.name)
      pair.primary.wallMs += 1
      pair.primary.node.state.waiters.onTick((pair.primary.monotonicUs += 1000) / 1000)
      return reply
    }
    for (const row of rows.filter((one) => attacks.isAttackedWith(one, target))) {
      for (const request of attacks.attacksOn(row, target, SIZES)) {
        const reply = attackTarget([request])
        if (reply.startsWith('-')) continue
        neverAccepted.delete(row.fullName)
        if (attacks.isWorthRepeating(request, target, reply.length, SIZES))
          for (const requests of attacks.repetitionsOf(row, request, SIZES)) attackTarget(requests)
      }
    }
  }
  assert.deepEqual([...neverAccepted], [], 'teach memory-attacks.ts valid arguments for these commands')
})

test('limits scale with node memory, and match Redis when memory is plentiful', () => {
  const names = [
    'proto-max-bulk-len',
    'client-query-buffer-limit',
    'collection-size-limit',
    'request-memory-limit',
  ] as const
  const limitsOf = (config: Config): number[] => names.map((name) => config.number(name) / MB)
  const config = new Config()
  assert.deepEqual(limitsOf(config), [512, 1024, 600, 0])
  config.set('maxmemory', '128mb')
  assert.deepEqual(limitsOf(config), [16, 24, 64, 32])
  config.set('proto-max-bulk-len', '100mb')
  config.set('maxmemory', '0')
  assert.deepEqual(limitsOf(config), [100, 1024, 600, 0])
  assert.deepEqual(limitsOf(new Config(32_768 * MB)), [512, 1024, 600, 2048])
})

test('without replicas, a transaction or script that exceeds its budget keeps its first writes and makes no more', () => {
  const harness = new NodeHarness(SMALL)
  harness.run('SETRANGE', 'big', '400000', 'x')
  harness.run('MULTI')
  for (const copy of ['a', 'b', 'c']) harness.run('COPY', 'big', copy)
  harness.run('SET', 'd', 'small')
  assert.match(harness.run('EXEC'), /^\*4\r\n:1\r\n:1\r\n(?:-ERR the request needs more memory.*\r\n){2}$/)
  assert.equal(harness.run('EXISTS', 'c', 'd'), ':0\r\n')
  assert.equal(harness.run('COPY', 'big', 'c'), ':1\r\n', 'the next request has a budget of its own')
  assert.match(harness.run('EVAL', GREEDY_SCRIPT, '0'), OVER_BUDGET)
  assert.equal(harness.run('EXISTS', 'k1', 'k4'), ':1\r\n')
})

test('the messages that a script publishes count towards its budget', () => {
  const { primary } = new Pair(SMALL)
  const script =
    "for i = 1, tonumber(ARGV[2]) do redis.call(ARGV[1], 'channel', string.rep('x', 100000)) end return 1"
  for (const command of ['PUBLISH', 'SPUBLISH']) {
    assert.equal(primary.runList(['EVAL', script, '0', command, '5']), ':1\r\n')
    assert.match(primary.runList(['EVAL', script, '0', command, '50']), OVER_BUDGET)
  }
})

test('RESTORE is charged for the expanded size of a small payload', () => {
  const source = new NodeHarness()
  source.runList(['SADD', 'set', ...Array.from({ length: 50_000 }, (_, i) => String(i))])
  source.run('JSON.SET', 'object', '$', `{${Array.from({ length: 50_000 }, (_, i) => `"${i}":0`)}}`)
  for (const key of ['set', 'object']) {
    const payload = dumpOf(source, key)
    assert.match(
      new NodeHarness({ 'request-memory-limit': '1mb' }).run('RESTORE', key, '0', payload),
      OVER_BUDGET,
    )
    assert.equal(new NodeHarness().run('RESTORE', key, '0', payload), '+OK\r\n')
  }
})

test('all paths of a JSON command share one budget, even without a memory limit', () => {
  const paths = new Array<string>(60).fill(`$${'.a'.repeat(32_000)}`)
  assert.match(new NodeHarness({ maxmemory: '128mb' }).run('JSON.GET', 'missing', ...paths), OVER_BUDGET)
  assert.match(new NodeHarness().run('JSON.GET', 'missing', ...paths), /^-ERR the JSON path/)
})

test('a replica with lower limits applies what its primary has accepted, and builds no reply', () => {
  const pair = new Pair({}, SMALL)
  const element = 'x'.repeat(2 * MB)
  pair.run([
    ['SETRANGE', 'string', String(2 * MB), 'x'],
    ['SETBIT', 'bits', String(16 * MB), '1'],
    ['RPUSH', 'list', element, element],
    ['JSON.SET', 'json', '$', `[[${'0,'.repeat(50_000)}0]]`],
  ])
  pair.replicate()
  pair.run([
    ['LPOP', 'list', '2'],
    ['JSON.ARRPOP', 'json', '$[0]'],
  ])
  emptyLargePool()
  assert.deepEqual(
    recordAllocations(() => pair.replicate()).filter((bytes) => bytes > MB),
    [],
  )
  assert.equal(pair.replica.run('STRLEN', 'bits'), `:${2 * MB + 1}\r\n`)
})

test('an expensive write is replicated as its result, unless the result is more expensive', () => {
  const pair = new Pair({})
  const verbsOf = (tookUs: number, ...request: string[]): number[] => {
    pair.primary.stepUs = tookUs
    pair.run([request])
    return pair.replicate()
  }
  assert.deepEqual(verbsOf(1, 'JSON.SET', 'small', '$', '{"abc":1}'), [EFFECT_RUN])
  assert.deepEqual(verbsOf(1, 'JSON.SET', 'large', '$', `[1,"${'x'.repeat(MB)}"]`), [EFFECT_RUN])
  assert.deepEqual(verbsOf(20_000, 'JSON.SET', 'small', '$.abc', '2'), [EFFECT_PUT])
  assert.deepEqual(verbsOf(20_000, 'JSON.SET', 'large', '$[0]', '2'), [EFFECT_RUN])
  assert.equal(pair.replica.run('JSON.GET', 'small'), '$9\r\n{"abc":2}\r\n')
  verbsOf(1, 'JSON.SET', 'wide', '$', `{${Array.from({ length: 900 }, (_, i) => `"${100 + i}":0`)}}`)
  assert.deepEqual(verbsOf(1, 'JSON.MSET', 'wide', `$["100"${',"zzz"'.repeat(5000)}]`, '1'), [EFFECT_PUT])
})

test('the budget error says whether earlier writes were applied', () => {
  const harness = new NodeHarness(SMALL)
  assert.match(harness.run('EVAL', GREEDY_SCRIPT, '0'), /earlier writes .* were applied/)
  assert.match(harness.run('JSON.GET', 'missing', `$${'.a'.repeat(32_000)}`), /split it\r\n$/)
})

test('a fast command does not inherit the used budget of the previous request', () => {
  const harness = new NodeHarness(SMALL)
  harness.run('SADD', 'set', 'a', 'b', 'c')
  assert.match(harness.run('EVAL', GREEDY_SCRIPT, '0'), OVER_BUDGET)
  assert.match(harness.run('SPOP', 'set', '2'), /^\*2/)
})

test('BITOP does not reread a repeated source, and is replicated as its result', (context) => {
  const pair = new Pair({})
  pair.run([['MSET', 'a', '\x03', 'b', '\x06']])
  pair.replicate()
  const reads = context.mock.method(pair.primary.node.space.entries, 'valueBuffer').mock
  const cases = [
    ['AND', 100, 2],
    ['OR', 100, 7],
    ['XOR', 100, 3],
    ['XOR', 101, 5],
    ['ONE', 101, 1],
  ] as const
  for (const [operation, count, result] of cases) {
    reads.resetCalls()
    pair.run([['BITOP', operation, 'result', 'a', ...new Array<string>(count).fill('b')]])
    assert.ok(reads.callCount() < 10, operation)
    assert.deepEqual(pair.replicate(), [EFFECT_PUT])
    assert.equal(pair.replica.run('GET', 'result'), `$1\r\n${String.fromCharCode(result)}\r\n`)
  }
})

test('neither RESTORE, a script nor a JSON command stores a value that is too long to be imported again', () => {
  const source = new NodeHarness()
  source.run('SETRANGE', 'k', String(MB), 'x')
  const harness = new NodeHarness({ 'proto-max-bulk-len': '1mb' })
  const half = `"${'x'.repeat(MB / 2)}"`
  harness.run('JSON.SET', 'json', '$', half)
  const replies = [
    harness.run('RESTORE', 'k', '0', dumpOf(source, 'k')),
    harness.run('EVAL', "return redis.call('set', 'k', ('x'):rep(2^20 + 1))", '0'),
    harness.run('JSON.STRAPPEND', 'json', '$', half),
  ]
  assert.deepEqual(
    replies.filter((reply) => !reply.includes('proto-max-bulk-len')),
    [],
  )
})

test('DUMP of a large collection needs one buffer, even if each element is larger in RDB format', () => {
  const harness = new NodeHarness()
  for (let i = 0; i < 150; i++) {
    const word = String(i).padEnd(16_384, '.')
    harness.run('RPUSH', 'list', word, word)
    harness.run('HSETEX', 'hash', 'PX', String(1000 + i * 2 ** 33), 'FIELDS', '1', word, word)
  }
  for (const key of ['list', 'hash']) {
    let payload = ''
    emptyLargePool()
    const buffers = recordAllocations(() => (payload = dumpOf(harness, key)))
    assert.equal(buffers.filter((bytes) => bytes > MB).length, 1)
    assert.equal(harness.run('RESTORE', 'copy', '0', payload, 'REPLACE'), '+OK\r\n')
    const valuesOf = (name: string) =>
      harness
        .runList(key === 'list' ? ['LRANGE', name, '0', '-1'] : ['HVALS', name])
        .split('\r\n')
        .sort()
        .join()
    assert.ok(valuesOf('copy') === valuesOf(key))
  }
})
