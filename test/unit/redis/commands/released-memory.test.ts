/*
 * Checks that freed store memory can be garbage collected: no object that outlives a command retains it.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { systemPorts } from '../../../../src/process/system.ts'
import { dropIdleSegments } from '../../../../src/store/memory/held-memory.ts'
import { NodeHarness } from './node-harness.ts'

const names = (count: number): string[] => Array.from({ length: count }, (_, i) => `element:${i}`)
const scored = (element: string, i: number): string[] => [String(i), element]
const LONG = 'x'.repeat(100_000)

/** Commands for every data type that read or write store memory. */
const COMMANDS: readonly (readonly string[])[] = [
  ['HSET', 'h', ...names(2000).flatMap((element) => [element, 'value'])],
  ['HGET', 'h', 'element:7'],
  ['HSET', 'counters', ...names(2000).flatMap((element) => [element, '1'])],
  ['HINCRBY', 'counters', 'element:7', '1'],
  ['SADD', 's', ...names(2000)],
  ['SRANDMEMBER', 's', '3'],
  ['ZADD', 'z', ...names(2000).flatMap(scored)],
  ['ZRANGE', 'z', '5', '90'],
  ['ZRANGEBYLEX', 'z', '[element:1', '[element:9'],
  ['ZRANK', 'z', 'element:3'],
  ['ZRANDMEMBER', 'z', '3'],
  ['ZSCAN', 'z', '0'],
  ['ZPOPMIN', 'z', '3'],
  ['ZUNIONSTORE', 'u', '2', 'z', 's'],
  ['RPUSH', 'l', ...names(20_000)],
  ['LRANGE', 'l', '100', '9000'],
  ['LINDEX', 'l', '700'],
  ['LPOP', 'l', '2'],
  ['LPOS', 'l', 'element:900'],
  ['LINSERT', 'l', 'AFTER', 'element:900', 'x'],
  ['SORT', 'l', 'ALPHA', 'LIMIT', '0', '2'],
  ['SORT', 'z', 'ALPHA', 'BY', 'h->*', 'GET', 'h->*', 'LIMIT', '0', '2'],
  ['SET', 'apart', LONG],
  ['APPEND', 'apart', LONG],
  ['RENAME', 'l', 'l2'],
  ['COPY', 'z', 'z2'],
]

test('nothing retains the memory of deleted keys', async () => {
  const harness = new NodeHarness()
  const { space } = harness.node
  const { arena } = space
  const runs: number[] = []
  // Each value goes into a different segment than the previous one, so any leaked reference would retain a segment.
  // Untouched memory costs nothing.
  for (const args of COMMANDS) {
    const { reservedBytes } = arena.pages
    while (arena.pages.reservedBytes === reservedBytes) runs.push(arena.allocateRun(1))
    assert.notEqual(harness.run(...args)[0], '-', args[0])
  }
  const all = [...arena.bytes, ...space.index.arena.bytes, ...space.entries.outOfLine.pages.bytes]
  const segments = all.filter((bytes) => bytes.length > 2 ** 20).map((bytes) => new WeakRef(bytes))
  assert.ok(segments.length > COMMANDS.length)
  all.length = 0
  assert.match(harness.run('DEL', 'h', 'counters', 's', 'z', 'u', 'l2', 'apart', 'z2'), /^:8/)
  for (const ref of runs) arena.freeRun(ref, 1)
  while (space.entries.large.lazyFree.step());
  for (let look = 0; look < 2; look++) dropIdleSegments(space)
  // A WeakRef keeps its target alive until the end of the current event loop turn.
  await new Promise((resolve) => setImmediate(resolve))
  await new Promise<void>((resolve) => systemPorts(() => {}).collectGarbage(resolve))
  const held = segments.flatMap((bytes, i) => (bytes.deref() === undefined ? [] : [i]))
  assert.deepEqual(held, [])
})
