/*
 * Tests the reuse of the memory of logs.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import {
  LogSlabPool,
  LogStorage,
  SHORT_BATCH_BYTES_MAX,
} from '../../../../src/mesh/replication/store/log-storage.ts'
import {
  borrowBatch,
  COPIED_BYTES_MAX,
  PayloadSpan,
  spanOf,
} from '../../../../src/mesh/replication/store/payload-span.ts'
import type { Payload } from '../../../../src/raft/store.ts'

function keepFilled(storage: LogStorage, length: number, byte: number): Payload {
  const source = Buffer.alloc(length, byte)
  const kept = storage.keep(borrowBatch(source, 0, length))
  source.fill(0)
  return kept
}

function assertFilled(payload: Payload, byte: number): void {
  const { bytes, end, length, start } = spanOf(payload)
  assert.ok(bytes.subarray(start, end).equals(Buffer.alloc(length, byte)))
}

test('a log that turns over keeps its batches intact, and stops needing new memory', () => {
  const storage = new LogStorage(new LogSlabPool())
  const kept: Payload[] = []
  const buffers = new Set<Buffer>()
  for (let index = 0; index < 5000; index++) {
    kept.push(keepFilled(storage, 900 + (index % 200), index % 256))
    buffers.add(spanOf(kept[index]!).bytes)
    if (index < 100) continue
    assertFilled(kept[index - 100]!, (index - 100) % 256)
    storage.release(kept[index - 100]!)
  }
  assert.ok(buffers.size < 50, `${buffers.size} slabs`)
})

test('a full log needs no new memory when the length of its batches changes', () => {
  const storage = new LogStorage(new LogSlabPool())
  const source = Buffer.alloc(2 ** 20)
  const kept: Payload[] = []
  const buffers = new Set<Buffer>()
  let logBytes = 0
  const write = (totalBytes: number, length: number): void => {
    for (let written = 0; written < totalBytes; written += length) {
      kept.push(storage.keep(new PayloadSpan(source, 0, length)))
      buffers.add(spanOf(kept.at(-1)!).bytes)
      for (logBytes += length; logBytes > 40e6; storage.release(kept.shift()!)) logBytes -= kept[0]!.length
    }
  }
  write(100e6, 1_000_000)
  const count = buffers.size
  for (const length of [300_000, 20_000, 700_000]) write(20e6, length)
  assert.ok(buffers.size <= count + 2, `${buffers.size - count} new slabs`)
})

test('in a small log, long batches of similar lengths reuse their slabs, and fill at least four fifths of them', () => {
  const storage = new LogStorage(new LogSlabPool())
  const buffers = new Set<Buffer>()
  let previous = keepFilled(storage, 1_000_000, 0)
  for (let index = 1; index < 20; index++) {
    const kept = keepFilled(storage, 1_000_000 + 10_000 * index, index)
    const { bytes, length } = spanOf(kept)
    buffers.add(bytes)
    assert.ok(length >= 0.8 * bytes.length)
    assertFilled(previous, index - 1)
    storage.release(previous)
    previous = kept
  }
  assert.equal(buffers.size, 4)
})

for (const length of [
  1000,
  SHORT_BATCH_BYTES_MAX,
  SHORT_BATCH_BYTES_MAX + 1,
  COPIED_BYTES_MAX,
  COPIED_BYTES_MAX + 1,
]) {
  test(`a batch of ${length} bytes must not be read after its release, unless it was shared`, () => {
    const storage = new LogStorage(new LogSlabPool())
    const kept = keepFilled(storage, length, 1)
    const shared = storage.share(kept)
    storage.release(kept)
    keepFilled(storage, length, 2)
    assertFilled(shared, 1)
    assert.throws(() => spanOf(kept), /trimmed/)
  })
}

test('a growing log takes its memory in a few large steps, within its limit', () => {
  const [limitBytes, pool] = [64 * 2 ** 20, new LogSlabPool()]
  const storage = new LogStorage(pool)
  const batch = borrowBatch(Buffer.alloc(4096), 0, 4096)
  let stepCount = 0
  for (let logBytes = 0; logBytes < limitBytes - 2 ** 21; logBytes += batch.length) {
    pool.onTick(0, limitBytes - logBytes)
    const freeBytes = pool.bytes
    storage.keep(batch)
    if (pool.bytes > freeBytes) stepCount++
    assert.ok(logBytes + pool.bytes <= limitBytes)
  }
  assert.equal(stepCount, 2)
})

test('a full pool gives up the sizes that a log has outgrown, not the one that it needs', () => {
  const pool = new LogSlabPool()
  const [needed, outgrown] = [Buffer.alloc(8192), Buffer.alloc(4096)]
  for (const slab of [needed, outgrown]) pool.add(slab)
  pool.add(pool.take(needed.length))
  pool.onTick(0, needed.length)
  assert.equal(pool.take(needed.length), needed)
})

test('the pool keeps to its limit, and empties once the writes have stopped', () => {
  const pool = new LogSlabPool()
  const storage = new LogStorage(pool)
  for (const kept of Array.from({ length: 1000 }, () => keepFilled(storage, 1000, 1))) storage.release(kept)
  assert.ok(pool.bytes >= 1_000_000)
  pool.onTick(0, 200_000)
  assert.ok(pool.bytes > 0 && pool.bytes <= 200_000)
  pool.onTick(60_000, 200_000)
  assert.equal(pool.bytes, 0)
})
