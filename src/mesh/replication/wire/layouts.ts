/**
 * The wire layouts of descriptors and of the consensus messages (src/raft/messages.ts), with the checks that Raft relies on.
 */

import type {
  Configuration,
  Descriptor,
  ForcedElection,
  Origin,
  Replacement,
} from '../../../raft/descriptor.ts'
import { ELECTIONS_MAX } from '../../../raft/lineage.ts'
import type { Entry, Seal } from '../../../raft/log/entry.ts'
import type { History } from '../../../raft/log/history.ts'
import type { Position } from '../../../raft/log/position.ts'
import type { LogBase } from '../../../raft/log/raft-log.ts'
import type { Member } from '../../../raft/member.ts'
import type {
  Ack,
  Append,
  Body,
  ChangedDescriptorsMessage,
  Credentials,
  Needs,
  RangeDigest,
  SyncFrame,
  SyncReply,
} from '../../../raft/messages.ts'
import { type Range, SlotSet } from '../../../raft/slot-set.ts'
import {
  type Chunk,
  type Image,
  type KeyVersion,
  type Payload,
  POINTS_PER_SLOT,
  type Version,
} from '../../../raft/store.ts'
import { ByteReader } from '../../../store/byte-writer.ts'
import { DATABASE_COUNT } from '../../../store/entry.ts'
import { SLOT_COUNT } from '../../../store/index/hash-slot.ts'
import { PARTIAL_TERM } from '../../../store/slices/slice-effect.ts'
import { isBatch } from '../store/batch-layout.ts'
import { ORDER_COUNT, ORDER_KEY } from '../store/database-order.ts'
import { readEffect } from '../store/encoded-effect.ts'
import { NO_BYTES, PayloadSpan, spanOf } from '../store/payload-span.ts'
import {
  type Codec,
  checked,
  count,
  countAt,
  flag,
  list,
  mapped,
  nullable,
  oneOf,
  record,
  reject,
  text,
  u32,
  union,
} from './codec.ts'

export const MEMBERS_MAX = 1024
/** Far more than any mesh reaches, and small enough that the next term still fits its field. */
export const TERM_MAX = PARTIAL_TERM

export const member = checked<string, Member>(text, (name) => /^[!-~]{1,128}\/[0-9a-f]{1,16}$/.test(name))
export const members = checked(
  list(member),
  (all) => all.length <= MEMBERS_MAX && new Set(all).size === all.length,
)
export const shardId = checked(text, (id) => /^[0-9a-f]{16}$/.test(id))
const position = record<Position>({ term: u32, index: count })
const key = checked(text, (name) => name === ORDER_KEY || name.charCodeAt(0) < DATABASE_COUNT)

function rangeBelow(limit: number): Codec<Range> {
  return checked(record<Range>({ start: count, end: count }), ({ start, end }) => start < end && end <= limit)
}

const points = rangeBelow(SLOT_COUNT * POINTS_PER_SLOT)
export const slots = mapped(
  checked(list(rangeBelow(SLOT_COUNT)), ({ length }) => length > 0 && length <= SLOT_COUNT),
  (ranges) => SlotSet.of(...ranges),
  (set) => set.ranges,
)

export const configuration = checked(
  record<Configuration>({
    term: u32,
    version: u32,
    voters: members,
    replacement: nullable(record<Replacement>({ outgoing: member, incoming: member })),
    learners: members,
    primary: nullable(member),
    isCommitted: flag,
    committedTerm: u32,
    awaitsSecondCopy: flag,
    allowsUnconfirmedWrites: flag,
  }),
  (value) => !value.learners.some((learner) => value.voters.includes(learner)) && hasValidReplacement(value),
)

function hasValidReplacement({ replacement, voters }: Configuration): boolean {
  if (replacement === null) return true
  const { incoming, outgoing } = replacement
  return incoming !== outgoing && voters.includes(incoming) && voters.includes(outgoing)
}

const databaseOrder = checked(count, (rank) => rank < ORDER_COUNT)
const resharded = { parentId: shardId, seal: position, term: u32 }

const anyDescriptor = record<Descriptor>({
  id: shardId,
  slots,
  epoch: count,
  origin: union<Origin, 'kind'>('kind', {
    bootstrap: {},
    split: resharded,
    merge: resharded,
    forced: { parentId: shardId, winner: member, term: u32 },
  }),
  databaseOrder,
  configuration,
})

export const descriptor = checked(anyDescriptor, hasValidTerm)

/** A shard elects only in terms above that of its origin, in which its inherited log ends. */
export function hasValidTerm({ configuration: { term }, origin }: Descriptor): boolean {
  return term < TERM_MAX && (origin.kind === 'bootstrap' || origin.term <= term)
}

export const forcedElections = checked(
  list(record<ForcedElection>({ id: shardId, slots, epoch: count, position, hasForgotten: flag })),
  ({ length }) => length <= ELECTIONS_MAX,
)

export const changedDescriptors = record<Omit<ChangedDescriptorsMessage, 'type'>>({
  descriptors: checked(list(descriptor), (all) => all.length > 0 && areDisjoint(all)),
  isReplyWanted: flag,
  historyId: shardId,
})

function areDisjoint(all: readonly Descriptor[]): boolean {
  const ranges = sortedRangesOf(all)
  return ranges.every(({ start }, at) => start >= (ranges[at - 1]?.end ?? 0))
}

function sortedRangesOf(all: readonly Descriptor[]): Range[] {
  return all.flatMap((each) => each.slots.ranges).sort((a, b) => a.start - b.start)
}

export function coverEachSlotOnce(all: readonly Descriptor[]): boolean {
  const ranges = sortedRangesOf(all)
  return (
    ranges.at(-1)?.end === SLOT_COUNT && ranges.every(({ start }, at) => start === (ranges[at - 1]?.end ?? 0))
  )
}

/** The result refers to the input, which must therefore stay unchanged. */
const batch: Codec<Payload> = {
  write(out, payload) {
    const { bytes, end, start } = spanOf(payload)
    out.sized(bytes, start, end)
  },
  read(input) {
    input.sized()
    const span = new PayloadSpan(input.bytes, input.start, input.stop - input.start)
    if (!isBatch(span)) reject(input)
    return span
  },
}

/** An image is an effect, which has its key and version. */
const image: Codec<Image> = {
  write: (out, { bytes }) => batch.write(out, bytes),
  read(input) {
    input.sized()
    const effect = readEffect(new ByteReader(input.bytes, input.start, input.stop))
    if (effect?.kind !== 'key' || effect.base !== null || effect.version.term === PARTIAL_TERM) reject(input)
    return effect as Image
  },
}

const at = { term: u32, index: count }

const anyEntry = union<Entry, 'kind'>('kind', {
  batch: { ...at, bytes: batch },
  start: at,
  split: { ...at, shardId, children: list(record({ id: shardId, slots })), databaseOrder },
  freeze: { ...at, shardId, targetId: shardId, targetTerm: u32 },
  merge: { ...at, shardId, mergedId: shardId, source: record({ slots, epoch: count, term: u32 }) },
  cancel: at,
})

/** The number of the variant `batch`. */
const BATCH = 0

/** Its number, term, index and length. */
const BATCH_HEAD_BYTES = 1 + 4 + 8 + 4

export interface BatchEntry {
  readonly kind: 'batch'
  readonly bytes: PayloadSpan
  term: number
  index: number
}

export function createBatchEntry(): BatchEntry {
  return { kind: 'batch', bytes: new PayloadSpan(NO_BYTES, 0, 0), term: 0, index: 0 }
}

/** Batches are written out by hand, because the generic code is several times slower. */
export const entry: Codec<Entry> = {
  write(out, value) {
    if (value.kind !== 'batch') return anyEntry.write(out, value)
    const { bytes, end, length, start } = spanOf(value.bytes)
    const at = out.extend(BATCH_HEAD_BYTES)
    const { view } = out
    view.setUint8(at, BATCH)
    view.setUint32(at + 1, value.term, true)
    view.setFloat64(at + 5, value.index, true)
    view.setUint32(at + 13, length, true)
    out.raw(bytes, start, end)
  },
  read: (input) => readEntry(input, createBatchEntry()),
}

/** Reads a batch into `target`, which then refers to the input. Other entries are new objects. */
export function readEntry(input: ByteReader, target: BatchEntry): Entry {
  const { bytes, position: at, view } = input
  if (bytes[at] !== BATCH) return anyEntry.read(input)
  if (!input.skip(BATCH_HEAD_BYTES)) return target
  target.term = view.getUint32(at + 1, true)
  target.index = countAt(input, at + 5)
  const length = view.getUint32(at + 13, true)
  if (!input.skip(length)) return target
  target.bytes.set(bytes, at + BATCH_HEAD_BYTES, length)
  if (!isBatch(target.bytes)) reject(input)
  return target
}

/** No primary has term 0. */
const entries = checked(list(entry), (all) => all.every(({ term }) => term > 0))
const seal = checked<Entry, Seal>(anyEntry, (value) => 'shardId' in value)

const history = checked(
  record<History>({ terms: list(position), lastIndex: count }),
  ({ lastIndex, terms }) => {
    const ascends = (start: Position, i: number): boolean =>
      start.term > (terms[i - 1]?.term ?? -1) && start.index > (terms[i - 1]?.index ?? 0)
    return terms.length === 0 ? lastIndex === 0 : terms.every(ascends) && terms.at(-1)!.index <= lastIndex
  },
)

export const logBase = record<LogBase>({ history, seal: nullable(seal) })

const digests = list(record<RangeDigest>({ range: points, digest: count }))
const version = record<Version>({ term: u32, timestamp: count })

const syncFrame = union<SyncFrame, 'kind'>('kind', {
  begin: { base: logBase, history },
  entries: { entries: checked(entries, ({ length }) => length > 0) },
  digests: { digests },
  versions: { versions: list(record<KeyVersion>({ key, version })), range: nullable(points) },
  images: { images: list(image) },
  chunk: { chunk: record<Chunk>({ bytes: batch, keyCount: u32 }) },
  end: { digests },
  slices: { key, batches: list(batch), isLast: flag },
})

const needs = record<Needs>({
  missingKeys: list(key),
  differingRanges: list(points),
  emptyRanges: list(points),
  commonIndex: nullable(count),
})
const syncEnd = oneOf('whole', 'aborted')

const syncResult: Codec<SyncReply['result']> = {
  write(out, result) {
    flag.write(out, typeof result === 'string')
    if (typeof result === 'string') syncEnd.write(out, result)
    else needs.write(out, result)
  },
  read: (input) => (flag.read(input) ? syncEnd.read(input) : needs.read(input)),
}

/** Appends and acks are in append-codec.ts. */
export const rareBody = union<Exclude<Body, Append | Ack>, 'type'>('type', {
  withdraw: {},
  'take-over': {},
  outdated: {},
  'vote-request': {
    kind: oneOf('ordinary', 'transfer', 'forced'),
    isPreVote: flag,
    round: count,
    credentials: record<Credentials>({ position, keyCount: count }),
    electorate: members,
    gone: members,
  },
  'vote-reply': {
    round: count,
    isGranted: flag,
    isProvisional: flag,
    copy: oneOf('whole', 'syncing', 'empty'),
    position,
  },
  'catch-up': { previous: position, entries },
  sync: { session: count, number: count, answered: count, frame: syncFrame },
  'sync-reply': { session: count, number: count, result: syncResult },
  check: { round: count, position, keys: nullable(list(key)) },
  'check-reply': { round: count, checksum: nullable(count) },
})
