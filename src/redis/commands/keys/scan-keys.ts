/**
 * KEYS, SCAN and RANDOMKEY.
 *
 * A SCAN cursor is a position in (slot, hash) order: 14 bits of slot, then the top 17 bits of the next hash. Like Redis
 * cursors it fits in 31 bits, which clients rely on (Bottleneck computes `~~cursor`). Table growth preserves this
 * order, so any key that exists for the whole scan is returned. In a mesh, a node scans only the slots it serves, and
 * returns a cursor to the first slot it does not serve.
 */

import { matchesAll, matchesGlob } from '../../../config/glob.ts'
import { randomIndex } from '../../../store/collections/random-choice.ts'
import { TYPE_NAMES } from '../../../store/entry.ts'
import { SLOT_COUNT } from '../../../store/index/hash-slot.ts'
import type { Call } from '../call.ts'
import { type Command, READONLY } from '../command.ts'
import { ElementScan } from '../element-scan.ts'
import { areAllServed, countAll, eachServedEntry, isServed, servedKeyCount } from './served-slots.ts'

/** Number of low hash bits omitted from a cursor. */
const DROPPED_BITS = 15
export const CURSORS_PER_SLOT = 2 ** (32 - DROPPED_BITS)
/** One SCAN call may visit this many entries, or more with a large COUNT. Entries of other databases count too. */
const VISITS_MIN = 1000
const VISITS_PER_COUNT = 10
/** After this many failed samples, RANDOMKEY falls back to a search, since other databases may hold almost all keys. */
const SAMPLES_MAX = 64

const options = new ElementScan()
const batch: number[] = []
const chunk: number[] = []

export function slotOfCursor(cursor: number): number {
  return Math.floor(cursor / CURSORS_PER_SLOT)
}

function scan(call: Call): void {
  if (!options.readCursor(call, 1) || !options.readOptions(call, 2, true, 'WITHTYPE')) return
  const type = options.typeArgument === 0 ? ANY_TYPE : typeNamed(call, options.typeArgument)
  const next = gather(call, options.cursor, options.count)
  const { space, reply } = call
  const entries = space.entries
  options.begin(call, next)
  for (const ref of batch) {
    const buffer = entries.keyBuffer(ref)
    const start = entries.keyStart(ref)
    const end = start + entries.keyLength(ref)
    if (!options.matchesPattern(call, buffer, start, end)) continue
    if (type !== ANY_TYPE && entries.typeOf(ref) !== type) continue
    if (!isExpired(call, ref)) {
      reply.bulk(buffer, start, end)
      if (options.hasFlag) reply.bulkText(TYPE_NAMES[entries.typeOf(ref)]!)
      options.addCount(options.hasFlag ? 2 : 1)
    } else if (!space.keepsExpired) space.removeUnstamped(ref, 'expired')
  }
  options.end(call)
}

const ANY_TYPE = -1
const NO_TYPE = -2

function typeNamed(call: Call, i: number): number {
  for (let type = 0; type < TYPE_NAMES.length; type++) {
    if (call.args.is(i, TYPE_NAMES[type]!.toUpperCase())) return type
  }
  return NO_TYPE
}

/** Fills `batch` with about `count` entries of the current database, starting at `cursor`. Returns the next cursor. */
function gather(call: Call, cursor: number, count: number): number {
  const { index, entries } = call.space
  const { database, node } = call
  const { servedSlots } = node
  const maySkipSlots = areAllServed(node)
  let slot = slotOfCursor(cursor)
  let hash = (cursor % CURSORS_PER_SLOT) * 2 ** DROPPED_BITS
  let visitsLeft = Math.max(count * VISITS_PER_COUNT, VISITS_MIN)
  batch.length = 0
  while (slot < SLOT_COUNT) {
    const isLocal = isServed(servedSlots, slot)
    // A script cannot continue on another node, so it would loop forever on that cursor.
    if (!isLocal && call.session.caller === null) return slot * CURSORS_PER_SLOT + (hash >>> DROPPED_BITS)
    if (isLocal && index.countOf(slot) !== 0) {
      if (batch.length >= count || visitsLeft <= 0) return slot * CURSORS_PER_SLOT + (hash >>> DROPPED_BITS)
      chunk.length = 0
      hash = index.walk(slot, hash, Math.min(count - batch.length, visitsLeft), chunk)
      // A cursor cannot point between two hashes with the same top bits, so their keys are returned together.
      const top = hash >>> DROPPED_BITS
      while (hash % 2 ** DROPPED_BITS !== 0 && hash >>> DROPPED_BITS === top)
        hash = index.walk(slot, hash, 1, chunk)
      visitsLeft -= chunk.length
      for (const ref of chunk) if (entries.databaseOf(ref) === database) batch.push(ref)
      if (hash !== 0) continue
    }
    slot = maySkipSlots ? index.nextOccupied(slot + 1) : slot + 1
    hash = 0
  }
  return 0
}

function isExpired(call: Call, ref: number): boolean {
  return call.space.isPast(call.space.entries.expiryOf(ref))
}

function keys(call: Call): void {
  const { args, space, reply, database } = call
  const { entries } = space
  const pattern = args.bytes
  const patternStart = args.starts[1]!
  const patternEnd = args.ends[1]!
  const isMatchAll = matchesAll(pattern, patternStart, patternEnd)
  const mark = reply.mark()
  let count = 0
  eachServedEntry(call, (ref) => {
    if (entries.databaseOf(ref) !== database) return
    const buffer = entries.keyBuffer(ref)
    const start = entries.keyStart(ref)
    const end = start + entries.keyLength(ref)
    if (!isMatchAll && !matchesGlob(pattern, patternStart, patternEnd, buffer, start, end, false)) return
    if (isExpired(call, ref)) return
    reply.bulk(buffer, start, end)
    count++
  })
  reply.insertArray(mark, count)
}

function randomKey(call: Call): void {
  const { space } = call
  const entries = space.entries
  while (servedKeyCount(call) !== 0) {
    const ref = randomEntry(call)
    if (isExpired(call, ref)) {
      space.removeUnstamped(ref, 'expired')
      continue
    }
    const start = entries.keyStart(ref)
    call.reply.bulk(entries.keyBuffer(ref), start, start + entries.keyLength(ref))
    return
  }
  call.reply.nil()
}

/** Picks a uniformly random entry of the database. The served slots must contain at least one. */
function randomEntry(call: Call): number {
  const { node, space, database } = call
  const { index, entries } = space
  const { servedSlots } = node
  const random = node.ports.random32
  const servesAll = areAllServed(node)
  const total = servesAll ? space.totalKeyCount() : countAll(space, servedSlots)
  for (let attempt = 0; attempt < SAMPLES_MAX; attempt++) {
    const rank = randomIndex(random, total)
    const slot = servesAll ? index.tableOfRank(rank) : slotOfRank(call, rank)
    const ref = index.sample(slot, random())
    if (entries.databaseOf(ref) === database) return ref
  }
  return searchFrom(call, randomIndex(random, SLOT_COUNT))
}

/** The slot of entry number `rank`, counting the entries of all served slots from 0. */
function slotOfRank({ node: { servedSlots }, space: { index } }: Call, rank: number): number {
  for (let slot = index.nextOccupied(0); ; slot = index.nextOccupied(slot + 1)) {
    if (isServed(servedSlots, slot)) rank -= index.countOf(slot)
    if (rank < 0) return slot
  }
}

/** A random entry from the first slot at or after `first` that has entries of the database. */
function searchFrom(call: Call, first: number): number {
  const { index, entries } = call.space
  const database = call.database
  batch.length = 0
  const visit = (_hash: number, ref: number): void => {
    if (entries.databaseOf(ref) === database) batch.push(ref)
  }
  const { servedSlots } = call.node
  for (let slot = first; batch.length === 0; slot = (slot + 1) % SLOT_COUNT) {
    if (index.countOf(slot) !== 0 && isServed(servedSlots, slot)) index.each(slot, visit)
  }
  return batch[randomIndex(call.node.ports.random32, batch.length)]!
}

const COMMON = { group: 'generic', flags: READONLY, crossNode: 'all-nodes' } as const

export const scanKeysCommands: readonly Command[] = [
  {
    ...COMMON,
    name: 'scan',
    arity: -2,
    gather: 'cursor',
    run: scan,
    restAccess: 'write',
    tips: ['nondeterministic_output', 'request_policy:special', 'response_policy:special'],
    since: '2.8.0',
    categories: ['keyspace'],
    summary: 'Iterates over the keys of the database incrementally',
    complexity: 'O(1) for every call, O(N) for a complete iteration over N keys',
    syntax: 'cursor [MATCH pattern] [COUNT count] [TYPE type] [WITHTYPE]',
  },
  {
    ...COMMON,
    name: 'keys',
    arity: 2,
    gather: 'concat',
    run: keys,
    restAccess: 'write',
    tips: ['request_policy:all_shards', 'nondeterministic_output_order'],
    since: '1.0.0',
    categories: ['keyspace', 'dangerous'],
    summary: 'Returns all keys that match a pattern',
    complexity: 'O(N) for N keys in the database',
    syntax: 'pattern',
  },
  {
    ...COMMON,
    name: 'randomkey',
    arity: 1,
    gather: 'any',
    run: randomKey,
    restAccess: 'write',
    tips: ['request_policy:all_shards', 'response_policy:special', 'nondeterministic_output'],
    since: '1.0.0',
    categories: ['keyspace'],
    summary: 'Returns a random key',
    complexity: 'O(1)',
    syntax: '',
  },
]
