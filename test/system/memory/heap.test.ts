/*
 * The heap of a node stays close to the size of its live data.
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import test from 'node:test'
import { fileURLToPath } from 'node:url'
import { systemPorts } from '../../../src/process/system.ts'
import { startOurNode } from '../../support/our-node.ts'

/**
 * Maximum ratio of heap size to live data. Allows for 50% growth, the young generation, and temporary objects that are
 * still live. By default V8 grows to four times the live data or more.
 */
const TIMES_MAX = 3.2
/** The capacity is about 2 MiB, and varies a little from one collection to the next. By default V8 grows it to 32 MiB. */
const YOUNG_MIB_MAX = 16
/** Channels per client. The subscription records become garbage once the client unsubscribes. */
const CHANNELS = 50_000

function printed(child: string): unknown {
  const path = fileURLToPath(new URL(child, import.meta.url))
  // These programs test the tuning itself, so it stays on even if the test run has turned it off.
  const env = { ...process.env, HYPERCACHE_TUNING: 'yes' }
  return JSON.parse(execFileSync(process.execPath, ['--import', 'tsx', path], { encoding: 'utf8', env }))
}

test('longer-lived garbage is collected before the heap is three times as large as its live data', () => {
  const times = Number(printed('heap-under-garbage.ts'))
  assert.ok(times > 1 && times < TIMES_MAX, `${times} times`)
})

test('the young generation stays small after a worker thread has started', () => {
  const mebibytes = Number(printed('heap-beside-thread.ts'))
  assert.ok(mebibytes < YOUNG_MIB_MAX, `${mebibytes} MiB`)
})

test('concurrent garbage collection requests share one collection', async () => {
  const { collectGarbage } = systemPorts(() => {})
  let count = 0
  const done = (): number => count++
  for (let i = 0; i < 100_000; i++) collectGarbage(done)
  await new Promise<void>((resolve) => collectGarbage(resolve))
  assert.equal(count, 1)
})

test('MEMORY PURGE shrinks the heap to its live data', async () => {
  const node = await startOurNode()
  try {
    const client = await node.connect()
    const stat = async (name: string): Promise<number> => {
      const { value } = await client.call('INFO', 'memory')
      return Number(new RegExp(`^${name}:(\\d+)`, 'm').exec(String(value))?.[1])
    }
    const listener = await node.connect()
    const channels = Array.from({ length: CHANNELS }, (_, i) => `channel:${i}`)
    listener.command('SUBSCRIBE', ...channels)
    for (let i = 0; i < CHANNELS; i++) await listener.next()
    const [used, total] = [await stat('mem_heap_used'), await stat('mem_heap_total')]
    listener.command('UNSUBSCRIBE')
    for (let i = 0; i < CHANNELS; i++) await listener.next()
    for (let i = 0; i < 2; i++) assert.equal((await client.call('MEMORY', 'PURGE')).value, 'OK')
    assert.ok((await stat('mem_heap_used')) < used, 'used')
    assert.ok((await stat('mem_heap_total')) < total, 'total')
    client.destroy()
    listener.destroy()
  } finally {
    await node.stop()
  }
})
