/*
 * Tests that in sharded mode every multi-key command is either right or refused. The commands come from the command table,
 * so a new one fails here until it has an example.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { PUBSUB, WRITE } from '../../../../src/redis/commands/command.ts'
import type { CommandSpec } from '../../../../src/redis/commands/command-spec.ts'
import { commandTableOf } from '../../../../src/redis/commands/command-table.ts'
import type { HarnessClient } from './harness-client.ts'
import { keyOf, MeshHarness } from './mesh-harness.ts'

const A = keyOf(0, 'key')
const B = keyOf(1, 'key')
const SAME_SLOT = `{${A}}other`
const SAME_PRIMARY = keyOf(0, 'other')

/** Requests that create the keys `<a>` and `<b>`. */
const STRINGS = ['SET <a> abc', 'SET <b> abd']
const LISTS = ['RPUSH <a> 2 1', 'RPUSH <b> 3']
const SETS = ['SADD <a> 1 2', 'SADD <b> 2 3']
const SORTED_SETS = ['ZADD <a> 1 x 2 y', 'ZADD <b> 3 y 4 z']
const PLACES = ['GEOADD <a> 0 0 x']
const COUNTERS = ['PFADD <a> x', 'PFADD <b> y']
const DOCUMENTS = ['JSON.SET <a> $ 1', 'JSON.SET <b> $ 2']
const STREAMS = ['<a>', '<b>'].flatMap((key) => [`XADD ${key} 1-1 f v`, `XGROUP CREATE ${key} g 0`])

type Example = readonly [request: string, setup: readonly string[]]

const SPLIT_WRITES: readonly Example[] = [
  ['MSET <a> 1 <b> 2', STRINGS],
  ['DEL <a> <b>', STRINGS],
  ['UNLINK <a> <b>', STRINGS],
]

const REFUSED_WRITES: readonly Example[] = [
  ['MSETNX <a> 1 <b> 2', []],
  ['MSETEX 2 <a> 1 <b> 2', STRINGS],
  ['BITOP AND <b> <a> <b>', STRINGS],
  ['RENAME <a> <b>', STRINGS],
  ['RENAMENX <a> <b>', LISTS.slice(0, 1)],
  ['COPY <a> <b> REPLACE', STRINGS],
  ['SORT <a> STORE <b>', LISTS],
  ['LMOVE <a> <b> LEFT RIGHT', LISTS],
  ['BLMOVE <a> <b> LEFT RIGHT 0', LISTS],
  ['RPOPLPUSH <a> <b>', LISTS],
  ['BRPOPLPUSH <a> <b> 0', LISTS],
  ['LMPOP 2 <a> <b> LEFT', LISTS],
  ['BLMPOP 0 2 <a> <b> LEFT', LISTS],
  ['BLPOP <a> <b> 0', LISTS],
  ['BRPOP <a> <b> 0', LISTS],
  ['SMOVE <a> <b> 1', SETS],
  ['SINTERSTORE <b> <a> <b>', SETS],
  ['SUNIONSTORE <b> <a>', SETS],
  ['SDIFFSTORE <b> <a> <b>', SETS],
  ['ZINTERSTORE <b> 2 <a> <b>', SORTED_SETS],
  ['ZUNIONSTORE <b> 1 <a>', SORTED_SETS],
  ['ZDIFFSTORE <b> 2 <a> <b>', SORTED_SETS],
  ['ZRANGESTORE <b> <a> 0 -1', SORTED_SETS],
  ['ZMPOP 2 <a> <b> MIN', SORTED_SETS],
  ['BZMPOP 0 2 <a> <b> MIN', SORTED_SETS],
  ['BZPOPMIN <a> <b> 0', SORTED_SETS],
  ['BZPOPMAX <a> <b> 0', SORTED_SETS],
  ['GEOSEARCHSTORE <b> <a> FROMLONLAT 0 0 BYRADIUS 1 km', PLACES],
  ['GEORADIUS <a> 0 0 1 km STORE <b>', PLACES],
  ['GEORADIUSBYMEMBER <a> x 1 km STOREDIST <b>', PLACES],
  ['PFMERGE <b> <a>', COUNTERS],
  ['JSON.MSET <a> $ 3 <b> $ 4', DOCUMENTS],
  ['XREADGROUP GROUP g c STREAMS <a> <b> > >', STREAMS],
]

const READS: readonly Example[] = [
  ['MGET <a> <b>', STRINGS],
  ['EXISTS <a> <b>', STRINGS],
  ['TOUCH <a> <b>', STRINGS],
  ['LCS <a> <b>', STRINGS],
  ['SINTER <a> <b>', SETS],
  ['SINTERCARD 2 <a> <b>', SETS],
  ['SUNION <a> <b>', SETS],
  ['SDIFF <a> <b>', SETS],
  ['ZINTER 2 <a> <b>', SORTED_SETS],
  ['ZINTERCARD 2 <a> <b>', SORTED_SETS],
  ['ZUNION 2 <a> <b>', SORTED_SETS],
  ['ZDIFF 2 <a> <b>', SORTED_SETS],
  ['PFCOUNT <a> <b>', COUNTERS],
  ['JSON.MGET <a> <b> $', DOCUMENTS],
]

/** Their own tests cover them: scripts, transactions, blocking reads, MIGRATE and the patterns of SORT. */
const TESTED_ELSEWHERE = ['xread', 'watch', 'migrate', 'sort_ro']

function takesSeveralKeys({ findKeys, flags, keys, script }: CommandSpec): boolean {
  return (
    script === undefined && (flags & PUBSUB) === 0 && (keys.first !== keys.last || findKeys !== undefined)
  )
}

interface Outcome {
  readonly reply: string
  /** The values of both keys, as DUMP returns them. */
  readonly before: string
  readonly after: string
}

/** Runs the example with the keys A and `b`. */
function run(client: HarnessClient, [request, setup]: Example, b: string): Outcome {
  const send = (...lines: string[]): string =>
    client.request(...lines.map((line) => line.replaceAll('<a>', A).replaceAll('<b>', b)))
  send('DEL <a> <b>', ...setup)
  const before = send('DUMP <a>', 'DUMP <b>')
  return { before, reply: send(request), after: send('DUMP <a>', 'DUMP <b>') }
}

function clientsOfShardedMesh(): HarnessClient[] {
  return new MeshHarness(3).nodes.map((node) => node.client())
}

test('every command that takes several keys has an example', () => {
  const { specs } = commandTableOf(new MeshHarness(1).nodes[0]!.node.executor.call)
  const commands = specs.filter((spec) => takesSeveralKeys(spec) && !TESTED_ELSEWHERE.includes(spec.name))
  const namesOf = (examples: readonly Example[]): string[] =>
    examples.map(([request]) => request.split(' ')[0]!.toLowerCase()).sort()
  const namesWith = (writeFlag: number): string[] =>
    commands
      .filter(({ flags }) => (flags & WRITE) === writeFlag)
      .map(({ name }) => name)
      .sort()
  assert.deepEqual(namesOf([...SPLIT_WRITES, ...REFUSED_WRITES]), namesWith(WRITE))
  assert.deepEqual(namesOf(READS), namesWith(0))
})

test('in sharded mode, every write across slots is split by key or refused without a change', () => {
  for (const client of clientsOfShardedMesh()) {
    for (const example of [...SPLIT_WRITES, ...REFUSED_WRITES]) {
      const [request] = example
      const inOneSlot = run(client, example, SAME_SLOT)
      assert.notEqual(inOneSlot.after, inOneSlot.before, `${request} in one slot: ${inOneSlot.reply}`)
      for (const b of [SAME_PRIMARY, B]) {
        const outcome = run(client, example, b)
        if (SPLIT_WRITES.includes(example)) {
          assert.deepEqual(outcome, inOneSlot, request)
        } else {
          assert.match(outcome.reply, /^-CROSSSLOT Keys in request don't hash to the same slot/, request)
          assert.equal(outcome.after, outcome.before, request)
        }
      }
    }
  }
})

test('in sharded mode, every read across slots replies as it does in one slot', () => {
  for (const client of clientsOfShardedMesh()) {
    for (const example of READS) {
      const inOneSlot = run(client, example, SAME_SLOT)
      assert.doesNotMatch(inOneSlot.reply, /^-/, example[0])
      for (const b of [SAME_PRIMARY, B]) assert.deepEqual(run(client, example, b), inOneSlot, example[0])
    }
  }
})

test('in single-primary mode, every write runs across slots', () => {
  const client = new MeshHarness(4, 3, { isSinglePrimary: true }).nodes[3]!.client()
  for (const example of REFUSED_WRITES)
    assert.equal(run(client, example, B).after, run(client, example, SAME_SLOT).after, example[0])
})

/** Writes the SORT data for 1, 2 and 3, with weights and names on different nodes. */
function setSortWeights(client: { request(...requests: string[]): string }): void {
  client.request(`RPUSH ${A} 1 2 3`, 'MSET w:1 30 w:2 10 w:3 20', 'MSET n:1 one n:2 two n:3 three')
}

test('SORT reads the keys of its patterns from any node, but does not store such a result', () => {
  const harness = new MeshHarness(3)
  setSortWeights(harness.nodes[0]!.client())
  for (const node of harness.nodes) {
    const client = node.client()
    const ordered = '*3\r\n$3\r\ntwo\r\n$5\r\nthree\r\n$3\r\none\r\n'
    assert.equal(client.request(`SORT ${A} BY w:* GET n:*`), ordered)
    assert.equal(client.request(`SORT_RO ${A} BY w:* GET n:*`), ordered)
    assert.match(client.request(`SORT ${A} BY w:* STORE ${SAME_SLOT}`), /^-CROSSSLOT .* and 'w:\*'\)/)
    assert.match(client.request(`SORT ${A} BY n:*`), /^-ERR One or more scores/)
  }
})

test('SORT with patterns in the hash tag of its key runs at their primary, also in a transaction', () => {
  const harness = new MeshHarness(3)
  const client = harness.nodes[0]!.client()
  client.request('RPUSH {t}l 1 2', 'MSET {t}w1 2 {t}w2 1')
  const splitCounts = harness.nodes.map(({ scatterGather }) => scatterGather.counters.bySlot)
  const sorted = '*2\r\n$1\r\n2\r\n$1\r\n1\r\n'
  assert.equal(client.request('SORT {t}l BY {t}w*'), sorted)
  assert.ok(client.request('MULTI', 'SORT {t}l BY {t}w*', 'EXEC').endsWith(`*1\r\n${sorted}`))
  assert.deepEqual(
    harness.nodes.map(({ scatterGather }) => scatterGather.counters.bySlot),
    splitCounts,
  )
})

test('in a transaction SORT cannot read keys of several nodes', () => {
  const harness = new MeshHarness(3)
  const client = harness.nodes[0]!.client()
  setSortWeights(client)
  assert.match(client.request('MULTI', `SORT ${A} BY w:*`, 'EXEC'), /^\+OK\r\n-CROSSSLOT .*\r\n-EXECABORT /s)
})
