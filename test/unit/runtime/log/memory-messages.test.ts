// Tests the messages logged when a node runs out of memory for writes and when it recovers.

import assert from 'node:assert/strict'
import test from 'node:test'
import { MemoryMessages } from '../../../../src/runtime/log/memory-messages.ts'

test('memory exhaustion and recovery are each logged once, and short spikes are not logged', () => {
  const lines: string[] = []
  const story = new MemoryMessages({
    report: (level, _event, message) => lines.push(`${level}: ${message}`),
  })
  const settings = { maxmemoryBytes: 100 * 2 ** 20, policy: 'noeviction' }
  const pass = (isFull: boolean, fromMs: number, toMs: number): void => {
    for (let nowMs = fromMs; nowMs < toMs; nowMs += 100) story.poll(isFull, settings, nowMs)
  }
  pass(false, 0, 5000)
  pass(true, 5000, 6000)
  pass(false, 6000, 10_000)
  assert.deepEqual(lines, [])
  pass(true, 10_000, 22_000)
  pass(false, 22_000, 23_000)
  pass(true, 23_000, 30_000)
  pass(false, 30_000, 40_000)
  assert.deepEqual(lines, [
    'warning: memory is full (maxmemory 100 MB, noeviction): writes that need memory are refused',
    'warning: memory is below the limit again after 20 s: writes are accepted',
  ])
})

test('at 80% usage, a node without eviction warns once and suggests allkeys-lru', () => {
  const warnings = (maxmemoryBytes: number, policy: string): string[] => {
    const lines: string[] = []
    const messages = new MemoryMessages({ report: (_level, _event, message) => lines.push(message) })
    for (const used of [10, 79, 80, 85, 75, 81, 69, 90]) messages.checkUsage(used, { maxmemoryBytes, policy })
    return lines.map((line) => line.replace(/^memory is (\d+) % full.*allkeys-lru.*/, '$1'))
  }
  assert.deepEqual(warnings(100, 'noeviction'), ['80', '90'])
  assert.deepEqual(warnings(100, 'allkeys-lru'), [])
  assert.deepEqual(warnings(0, 'noeviction'), [])
})
