import assert from 'node:assert/strict'
import test from 'node:test'
import { faultsOf, type PlannedFault, TRACKS, type Track } from './schedule.ts'

const SHAPE = { seed: 1, nodeCount: 3, placement: 'single-primary', isPersistent: false } as const
type Shape = Parameters<typeof faultsOf>[1]

function first(count: number, track: Track, shape: Shape = SHAPE): PlannedFault[] {
  const faults: PlannedFault[] = []
  for (const fault of faultsOf(track, shape)) if (faults.push(fault) === count) break
  return faults
}

function kindsIn(shape: Shape): string[] {
  return [...new Set(TRACKS.flatMap((track) => first(4, track, shape)).map(({ kind }) => kind))].sort()
}

test('the seed determines the faults', () => {
  assert.deepEqual(first(20, 'crash'), first(20, 'crash'))
  assert.notDeepEqual(first(20, 'crash'), first(20, 'crash', { ...SHAPE, seed: 2 }))
})

test('every kind of fault is among the first four of its track', () => {
  const all = ['cut-link', 'failover', 'halves', 'isolate', 'kill', 'kill-all', 'latency', 'pause', 'restart']
  for (let seed = 0; seed < 20; seed++) assert.deepEqual(kindsIn({ ...SHAPE, seed, isPersistent: true }), all)
})

test('all nodes are never killed without persistence', () => {
  assert.ok(first(100, 'crash').every(({ kind }) => kind !== 'kill-all'))
})

test('a sharded mesh gets no manual failovers', () => {
  assert.deepEqual(first(1, 'failover', { ...SHAPE, placement: 'sharded' }), [])
})

test('every track begins within four seconds, so that a short run has combined faults', () => {
  for (let seed = 0; seed < 50; seed++)
    for (const track of TRACKS) assert.ok(first(1, track, { ...SHAPE, seed })[0]!.gapMs <= 4000)
})
