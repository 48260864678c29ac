/*
 * Checks that no command can grow a collection beyond what fits in a frame. Uses a standalone node with a lowered
 * limit.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { defaultRequestLimits } from '../../../../src/redis/session/request-limits.ts'
import { ByteWriter } from '../../../../src/store/byte-writer.ts'
import { writeEntry } from '../../../../src/store/entry-codec.ts'
import { payloadBytesMax } from '../../../../src/transport/frame.ts'
import { NodeHarness } from './node-harness.ts'

const LIMIT_BYTES = 32_768
const TOO_LARGE = /-ERR the collection would be larger than collection-size-limit/
const LONG = 'x'.repeat(500)

/**
 * Each entry lists setup requests followed by one request that grows key `k`. That request is repeated, with an
 * increasing number for `#`, until it is refused. `$` stands for a long string.
 */
const GROWTH: readonly (readonly string[])[] = [
  ...['HSET k # $', 'HMSET k # $', 'HSETNX k # $', 'HINCRBY k #$ 1', 'HINCRBYFLOAT k # 1e300'].map(alone),
  ...['RPUSH k ', 'LPUSH k $', 'SADD k #$', 'SADD k -90000000000000#', 'ZADD k 1 #', 'ZINCRBY k 1 #$'].map(
    alone,
  ),
  ['XADD k * a $'],
  ["EVAL return(redis.call('rpush',KEYS[1],ARGV[1])) 1 k $"],
  ['MULTI', 'RPUSH k $', 'EXEC'],
  ['RPUSH k a', 'RPUSHX k $'],
  ['RPUSH k a', 'LINSERT k AFTER a $'],
  ['RPUSH k a', 'LSET k -1 $'],
  ...['LMOVE from k LEFT LEFT', 'BRPOPLPUSH from k 0'].map((move) => ['RPUSH from $$$$$$$$', move]),
  ['SADD from #$', 'SMOVE from k #$'],
  ['DEL from', 'SADD from #$', 'SUNIONSTORE k k from'],
  ['DEL from', 'ZADD from 1 #$', 'ZUNIONSTORE k 2 k from'],
  ['RPUSH from $', 'SORT from BY nosort GET hash GET hash GET hash STORE k'],
  ['XGROUP CREATE k #$ 0 MKSTREAM'],
  ...['XGROUP CREATECONSUMER k g #$', 'XREADGROUP GROUP g #$ STREAMS k 0', 'XCLAIM k g #$ 0 1-1 FORCE'].map(
    withGroup,
  ),
  ['XADD k 1-1 a a', 'XGROUP CREATE k g 0', 'XREADGROUP GROUP g c STREAMS k >', 'XAUTOCLAIM k g #$ 0 0'],
]

function alone(request: string): string[] {
  return [request]
}

function withGroup(request: string): string[] {
  return ['XADD k 1-1 a a', 'XGROUP CREATE k g 0', request]
}

function smallHarness(): NodeHarness {
  const harness = new NodeHarness({ 'set-max-intset-entries': '100000' })
  harness.node.state.requestLimits.collectionBytesMax = LIMIT_BYTES
  return harness
}

function say(harness: NodeHarness, request: string, number = 0): string {
  const args = request.replaceAll('#', String(number)).replaceAll('$', LONG).replaceAll('hash', '#')
  return harness.run(...args.split(' '))
}

function encodedBytesOf({ node: { space } }: NodeHarness): number {
  const out = new ByteWriter()
  writeEntry(space, space.peek(0, Buffer.from('k'), 0, 1), out)
  return out.length
}

test('every way to grow a collection is refused before its encoding is too long for a frame', () => {
  for (const requests of GROWTH) {
    const harness = smallHarness()
    const { space } = harness.node
    const last = requests.at(-1)!
    for (let number = 0, isRefused = false; !isRefused; number++) {
      assert.ok(number < LIMIT_BYTES / 4, `never refused: ${last}`)
      for (const request of requests.slice(0, -1)) say(harness, request, number)
      const { changes } = space
      isRefused = TOO_LARGE.test(say(harness, last, number))
      if (isRefused) assert.equal(space.changes, changes, last)
    }
    const bytes = encodedBytesOf(harness)
    assert.ok(
      bytes > 1000 && bytes <= (LIMIT_BYTES * payloadBytesMax) / defaultRequestLimits().collectionBytesMax,
      `${last}: ${bytes}`,
    )
  }
})

test('pending entries in all consumer groups count toward the stream size limit', () => {
  const harness = smallHarness()
  for (let i = 0; i < 300; i++) say(harness, 'XADD k * a a')
  for (let group = 0; group < 5; group++) say(harness, 'XGROUP CREATE k # 0', group)
  const replies = [0, 1, 2, 3, 4].map((group) => say(harness, 'XREADGROUP GROUP # c STREAMS k >', group))
  assert.match(replies[0]!, /^\*1/)
  assert.match(replies[4]!, TOO_LARGE)
  assert.ok(encodedBytesOf(harness) <= LIMIT_BYTES)
})

test('a full list or stream can be emptied, and then grows again', () => {
  const harness = smallHarness()
  harness.node.state.requestLimits.collectionBytesMax = 8 * LIMIT_BYTES
  say(harness, 'XGROUP CREATE stream g 0 MKSTREAM')
  for (const request of ['RPUSH list $', 'XADD stream * a $']) while (!TOO_LARGE.test(say(harness, request)));
  assert.doesNotMatch(say(harness, 'LMOVE list list LEFT RIGHT'), TOO_LARGE)
  assert.match(say(harness, 'XREADGROUP GROUP g c COUNT 1 STREAMS stream >'), /^\*1/)
  for (const request of ['LTRIM list 0 9', 'XTRIM stream MAXLEN 9', 'RPUSH list $', 'XADD stream * a $'])
    assert.doesNotMatch(say(harness, request), /^-/)
})

test('a standalone node rejects a string too large to send to a peer', () => {
  const harness = new NodeHarness({ 'proto-max-bulk-len': '2gb' })
  assert.match(harness.run('SETRANGE', 'k', String(payloadBytesMax), 'x'), /^-ERR string exceeds/)
})
