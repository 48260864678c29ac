// Tests the majority rule on hand-written histories, and the limits of a history. Each letter is a node.

import assert from 'node:assert/strict'
import test from 'node:test'
import { findWitnesses } from '../../../src/disk/majority-rule.ts'
import {
  type Configuration,
  configurationOf,
  hasMajorities,
  OWNER_SETS_MAX,
} from '../../../src/disk/owner-configuration.ts'
import {
  coversGeneration,
  ENTRIES_MAX,
  GENERATIONS_MAX,
  type History,
  type HistoryEntry,
  isHistoryOrNull,
  OwnerHistory,
} from '../../../src/disk/owner-history.ts'
import { Placement } from '../../../src/placement/placement.ts'
import { SLOT_COUNT } from '../../../src/store/index/hash-slot.ts'

/** `text` lists the owner sets, separated by spaces. All generations are 1 unless given. */
function owners(text: string, generations: Record<string, number> = {}): Configuration {
  const letters = [...text.replaceAll(' ', '')]
  const ids = [...new Set(letters)].sort()
  const copies = text.split(' ')[0]!.length
  const table = Uint16Array.from({ length: SLOT_COUNT * copies }, (_, at) =>
    ids.indexOf(letters[at % letters.length]!),
  )
  return configurationOf(new Placement(ids, copies, table), (id) => generations[id] ?? 1)
}

function history(checkpoint: Configuration | null, ...entries: HistoryEntry[]): History {
  return {
    checkpoint: checkpoint && { configuration: checkpoint, generation: 1 },
    entries,
    generations: [1, ...entries.map(({ generation }) => generation)],
  }
}

const used = (configuration: Configuration, generation = 1): HistoryEntry => ({
  configuration,
  generation,
  isUsed: true,
  queriedBy: [],
})
const tried = (configuration: Configuration, ...queriedBy: string[]): HistoryEntry => ({
  configuration,
  generation: 1,
  isUsed: false,
  queriedBy,
})
const witnessesOf = (present: Record<string, History | null>) =>
  findWitnesses(new Map(Object.entries(present)))
    ?.sort()
    .join('')

const [ABC, BCD, CDE] = [owners('ABC'), owners('BCD'), owners('CDE')]

test('two of three intact disks are enough, if one has a checkpoint', () => {
  assert.equal(witnessesOf({ A: history(ABC), B: history(null) }), 'AB')
  assert.equal(witnessesOf({ A: history(ABC), B: null }), undefined)
  assert.equal(witnessesOf({ A: history(null, used(ABC)), B: history(null, used(ABC)) }), undefined)
})

test('owners that were replaced one after the other lead to the latest ones', () => {
  const [A, B, C, D] = [history(ABC), history(BCD), history(CDE), history(CDE)]
  assert.equal(witnessesOf({ A, B }), undefined)
  assert.equal(witnessesOf({ A, B, C }), undefined)
  assert.equal(witnessesOf({ C, D }), 'CD')
  assert.match(witnessesOf({ A, C, D })!, /CD/)
})

test('during a change, both the old and the new owners need a majority', () => {
  const [A, B, D] = [history(ABC), history(ABC, used(BCD)), history(null, used(BCD))]
  assert.equal(witnessesOf({ A, B }), undefined)
  assert.equal(witnessesOf({ B, D }), undefined)
  assert.equal(witnessesOf({ A, B, D }), 'ABD')
})

test('a configuration is ignored only if every owner that tried it has recorded that it failed', () => {
  const AC = owners('AC')
  const B = history(ABC, tried(AC, 'A'))
  assert.equal(witnessesOf({ A: history(ABC, tried(AC)), B }), 'AB')
  assert.equal(witnessesOf({ A: history(ABC, used(AC)), B }), undefined)
  assert.equal(witnessesOf({ A: history(ABC, tried(AC, 'C')), B }), undefined)
})

test('a disk that lacks a generation of its node does not count', () => {
  const A = history(owners('ABC', { B: 2 }))
  assert.equal(witnessesOf({ A, B: { ...history(ABC), generations: [3] } }), undefined)
  assert.equal(witnessesOf({ A, B: { ...history(ABC), generations: [2, 3] } }), 'AB')
})

test('a node that has just rejoined does not require the owners from before its absence', () => {
  const ADE = owners('ADE', { A: 2 })
  const D = history(CDE, used(ADE))
  assert.equal(witnessesOf({ A: history(ABC, used(ADE, 2)), D, E: D }), 'ADE')
})

test('owners that were all leaving count only if one names a successor without them', () => {
  const leaving = (successor?: Configuration): History => ({
    ...history(ABC, ...(successor ? [used(successor)] : [])),
    departure: { generation: 1, successorIds: successor?.owners.map(({ id }) => id) ?? null },
  })
  const [D, E] = [history(null), history(null)]
  assert.equal(witnessesOf({ A: leaving(), B: history(ABC) }), 'AB')
  assert.equal(witnessesOf({ A: leaving(), B: leaving() }), undefined)
  assert.equal(witnessesOf({ A: leaving(BCD), B: leaving(owners('ACD')), D }), undefined)
  assert.equal(witnessesOf({ A: leaving(), B: leaving(CDE), D }), undefined)
  assert.equal(witnessesOf({ A: leaving(), B: leaving(CDE), D, E }), 'ABDE')
})

test('a departure survives checkpoints until the node has rejoined', () => {
  let generation = 1
  const own = new OwnerHistory({
    configuration: () => ABC,
    generation: () => generation,
    syncsAlways: () => true,
  })
  own.onDataDropped()
  own.beginDeparture()
  own.checkpoint(ABC)
  assert.deepEqual(own.current?.departure, { generation: 1, successorIds: null })
  generation++
  own.checkpoint(ABC)
  assert.equal(own.current?.departure, undefined)
})

test('a whole zone may be missing, but not two owners of one slot', () => {
  const zoned = owners('ACE BDF ADE BCF')
  assert.ok(hasMajorities(zoned, (id) => !'AB'.includes(id)))
  assert.ok(!hasMajorities(zoned, (id) => !'AC'.includes(id)))
})

test('with too many owner sets, any two nodes are assumed to share a slot', () => {
  const sets = [...'ABCDEFGHIJK'].flatMap((a) =>
    [...'LMNOPQRSTU'].flatMap((b) => [...'0123456789'].map((c) => a + b + c)),
  )
  const isPresent = (id: string): boolean => !'AB'.includes(id)
  assert.ok(hasMajorities(owners(sets.slice(0, OWNER_SETS_MAX).join(' ')), isPresent))
  const large = owners(sets.join(' '))
  assert.ok(!hasMajorities(large, isPresent))
  assert.ok(hasMajorities(large, (id) => id !== 'A'))
})

test('a history that overflows or loses data does not count until the next checkpoint', () => {
  let configuration = ABC
  const own = new OwnerHistory({
    configuration: () => configuration,
    generation: () => 1,
    syncsAlways: () => true,
  })
  for (let hash = 0; hash <= ENTRIES_MAX; hash++) {
    assert.ok(own.current !== null && isHistoryOrNull(own.current))
    configuration = { ...ABC, hash }
    own.onUsed()
  }
  assert.deepEqual([own.current, own.needsCheckpoint], [null, true])
  own.checkpoint(configuration)
  assert.equal(own.needsCheckpoint, false)
  own.onDataDropped()
  assert.deepEqual([own.current, own.needsCheckpoint], [null, true])
})

test('a history keeps a limited number of generations', () => {
  let generation = 0
  const own = new OwnerHistory({
    configuration: () => ABC,
    generation: () => generation,
    syncsAlways: () => true,
  })
  for (; generation <= GENERATIONS_MAX; generation++) own.noteGeneration()
  assert.deepEqual(
    [0, 1, GENERATIONS_MAX].map((each) => coversGeneration(own.current!, each)),
    [false, true, true],
  )
})
