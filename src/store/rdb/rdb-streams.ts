/**
 * Reads the five RDB stream encodings as a sequence of edits that rebuild the stream (store/streams/stream-edits.ts),
 * and writes the three oldest encodings.
 *
 *   stream   nodes | length | last id | first id, highest deleted id, entries added | groups | producers
 *   node     id | listpack: live count, deleted count, field count, fields, 0, entries
 *   entry    flags, id as a delta from the node's id, values or { pair count, pairs }, item count
 *   group    name | last id | entries read | pending: id, time, count | consumers: name, times, ids | NACKed ids
 */
import { Args, compareBytes } from '../../../resp/index.ts'
import { ByteWriter } from '../byte-writer.ts'
import { TYPE_STREAM } from '../entry.ts'
import {
  byName,
  type ConsumerGroup,
  DELIVERED_MS,
  DELIVERY_COUNT,
  NAME_BYTES_MAX,
  NEVER_ACTIVE,
  UNKNOWN_COUNT,
} from '../streams/consumer-group.ts'
import type { Stream } from '../streams/stream.ts'
import { EditWriter } from '../streams/stream-edits.ts'
import { LOW_DIGITS, LOWEST_ID, StreamId } from '../streams/stream-id.ts'
import { EntryReader, type StreamNode } from '../streams/stream-node.ts'
import { ListpackWriter, PackedReader } from './packed-encodings.ts'
import { corrupt, type RdbReader, writeLength, writeString, writeTime } from './rdb-bytes.ts'
import { RDB } from './rdb-types.ts'

const DELETED = 1
const SAME_FIELDS = 2
const ID_BYTES = 16
/** Estimated memory per pending entry during parsing. */
const PENDING_BYTES = 128
const LOW_LIMIT = 10n ** BigInt(LOW_DIGITS)

type Id = readonly [ms: bigint, sequence: bigint]

interface Consumer {
  readonly name: string
  readonly seenMs: number
  readonly activeMs: number
  /** Input offsets of the ids of the consumer's pending entries. */
  readonly ids: readonly number[]
}

/** The fields and values of one entry, or one listpack. */
const scratch = new ByteWriter()

/**
 * `isForDigest` omits node boundaries, timestamps and counters, which can differ even between a Redis primary and its
 * replica.
 */
export function readStream(input: RdbReader, type: number, out: ByteWriter, isForDigest: boolean): void {
  out.u8(TYPE_STREAM)
  out.f64(0)
  const lengthOffset = out.beginSized()
  const edits = new EditWriter(out)
  for (let left = input.length(); left > 0; left--) readNode(input, edits, isForDigest)
  const counters = { entriesAdded: input.length(), lastId: readId(input), maxDeletedId: LOWEST_ID }
  if (type >= RDB.streamWithCounters) {
    readId(input)
    counters.maxDeletedId = readId(input)
    counters.entriesAdded = Math.min(input.length(), Number.MAX_SAFE_INTEGER)
  }
  edits.counters(isForDigest ? { ...counters, entriesAdded: 0, maxDeletedId: LOWEST_ID } : counters)
  for (let left = input.length(); left > 0; left--) readGroup(input, type, edits, isForDigest)
  if (type >= RDB.streamWithProducers) skipProducers(input)
  out.endSized(lengthOffset)
}

function readNode(input: RdbReader, edits: EditWriter, isForDigest: boolean): void {
  const first = input.buffer()
  if (first.length !== ID_BYTES) corrupt('a stream')
  const [ms, sequence] = idAt(first, 0)
  input.string()
  const packed = new PackedReader('listpack', input.text, input.start, input.stop).expect().expect().expect()
  const args = new Args()
  scratch.clear()
  const fieldEnds = [0]
  for (let left = packed.number; left > 0; left--) {
    packed.expect().writeSized(scratch)
    input.assertFits(PENDING_BYTES * fieldEnds.push(scratch.length))
  }
  packed.expect()
  for (let opensNode = !isForDigest; packed.next(); packed.expect()) {
    const flags = packed.number
    const id = streamIdOf([ms + nextDelta(packed), sequence + nextDelta(packed)])
    const sharesFields = (flags & SAME_FIELDS) !== 0
    const count = sharesFields ? fieldEnds.length - 1 : 2 * packed.expect().number
    args.reuse()
    scratch.length = fieldEnds.at(-1)!
    for (let i = 0; i < count; i++) {
      if (sharesFields) args.push(fieldEnds[i]! + 4, fieldEnds[i + 1]!)
      const start = scratch.length + 4
      packed.expect().writeSized(scratch)
      args.push(start, scratch.length)
    }
    if ((flags & DELETED) !== 0) continue
    input.assertFits(edits.out.length + scratch.length)
    args.bytes = scratch.bytes
    edits.append(id, args, 0, opensNode)
    opensNode = false
  }
}

function nextDelta(packed: PackedReader): bigint {
  return BigInt(packed.expect().integer ?? corrupt('a stream'))
}

function readGroup(input: RdbReader, type: number, edits: EditWriter, isForDigest: boolean): void {
  const { bytes } = input
  const [name, lastId] = [readName(input), readId(input)]
  const read = type >= RDB.streamWithCounters ? input.length() : UNKNOWN_COUNT
  edits.group({
    name,
    lastId,
    entriesRead: isForDigest || read > Number.MAX_SAFE_INTEGER ? UNKNOWN_COUNT : read,
  })
  const pending = new Map<string, readonly [at: number, deliveredMs: number, count: number]>()
  const nameAt = (at: number): string => bytes.toString('latin1', at, at + ID_BYTES)
  for (let left = input.length(); left > 0; left--) {
    const at = input.take(ID_BYTES)
    pending.set(nameAt(at), [at, input.timeMs(), input.length()])
    input.assertFits(edits.out.length + pending.size * PENDING_BYTES)
  }
  for (const consumer of readConsumers(input, type)) {
    edits.consumer(isForDigest ? { ...consumer, seenMs: 0 } : consumer)
    if (!isForDigest) edits.activeTime(consumer.activeMs)
    for (const at of consumer.ids) {
      const [, deliveredMs, count] = pending.get(nameAt(at)) ?? corrupt('a consumer group')
      edits.assign(streamIdOf(idAt(bytes, at)), isForDigest ? 0 : deliveredMs, count)
    }
    input.assertFits(edits.out.length)
  }
}

/**
 * A NACKed entry has no consumer. XPENDING in Redis shows an empty name for it, so it is assigned to the consumer with
 * that name.
 */
function readConsumers(input: RdbReader, type: number): Consumer[] {
  const consumers: Consumer[] = []
  for (let left = input.length(); left > 0; left--) {
    const [name, seenMs] = [readName(input), input.timeMs()]
    const activeMs = type >= RDB.streamWithActiveTimes ? input.timeMs() : seenMs
    input.assertFits(PENDING_BYTES * consumers.push({ name, seenMs, activeMs, ids: readIds(input) }))
  }
  const ids = type >= RDB.streamWithNacks ? readIds(input) : []
  if (ids.length === 0) return consumers
  const own = consumers[0]?.name === '' ? consumers.shift() : undefined
  const byId = (a: number, b: number): number =>
    compareBytes(input.bytes, a, a + ID_BYTES, input.bytes, b, b + ID_BYTES)
  return [
    { name: '', seenMs: 0, activeMs: NEVER_ACTIVE, ...own, ids: ids.concat(own?.ids ?? []).sort(byId) },
    ...consumers,
  ]
}

function readIds(input: RdbReader): number[] {
  const count = input.length()
  const first = input.take(count * ID_BYTES)
  return Array.from({ length: count }, (_, index) => first + index * ID_BYTES)
}

function readName(input: RdbReader): string {
  const name = input.buffer()
  return name.length <= NAME_BYTES_MAX ? name.toString('latin1') : corrupt('a consumer group')
}

/** Skips the idempotent-producer state, which is not needed because the mesh does not support XADD IDMP. */
function skipProducers(input: RdbReader): void {
  readId(input)
  for (let producers = input.length(); producers > 0; producers--) {
    input.string()
    for (let requests = input.length(); requests > 0; requests--) {
      input.string()
      readId(input)
    }
  }
  readId(input)
}

/** Reads an id encoded as two RDB lengths. */
function readId(input: RdbReader): StreamId {
  return streamIdOf([input.bigLength(), input.bigLength()])
}

function idAt(bytes: Buffer, at: number): Id {
  return [bytes.readBigUInt64BE(at), bytes.readBigUInt64BE(at + 8)]
}

function streamIdOf(id: Id): StreamId {
  const [ms, sequence] = [BigInt.asUintN(64, id[0]), BigInt.asUintN(64, id[1])]
  const [msHigh, sequenceHigh] = [Number(ms / LOW_LIMIT), Number(sequence / LOW_LIMIT)]
  return new StreamId().set(msHigh, Number(ms % LOW_LIMIT), sequenceHigh, Number(sequence % LOW_LIMIT))
}

function idOf({ msHigh, msLow, sequenceHigh, sequenceLow }: StreamId): Id {
  return [BigInt(msHigh) * LOW_LIMIT + BigInt(msLow), BigInt(sequenceHigh) * LOW_LIMIT + BigInt(sequenceLow)]
}

/** The oldest encoding that loses no information. */
function oldestTypeFor({ entriesAdded, groups, length, maxDeletedId }: Stream): number {
  for (const group of groups.values()) {
    for (const { activeMs, seenMs } of group.consumers.values())
      if (activeMs !== seenMs) return RDB.streamWithActiveTimes
  }
  const hasCounters = entriesAdded !== length || !maxDeletedId.isZero || groups.size > 0
  return hasCounters ? RDB.streamWithCounters : RDB.stream
}

/** Writes the type and the value. */
export function writeStream(stream: Stream, out: ByteWriter): void {
  const { entriesAdded, groups, lastId, length, maxDeletedId, nodes } = stream
  const type = oldestTypeFor(stream)
  out.u8(type)
  const live = Array.from({ length: nodes.count }, (_, at) => nodes.at(at)).filter(
    (node) => node.liveCount > 0,
  )
  writeLength(out, live.length)
  for (const node of live) writeNode(node, out)
  writeLength(out, length)
  writeId(out, lastId)
  if (type >= RDB.streamWithCounters) {
    writeId(out, stream.readFirstId(new StreamId()))
    writeId(out, maxDeletedId)
    writeLength(out, entriesAdded)
  }
  writeLength(out, groups.size)
  for (const group of byName(groups)) writeGroup(group, type, out)
}

function writeNode(node: StreamNode, out: ByteWriter): void {
  const reader = new EntryReader()
  scratch.clear()
  const listpack = new ListpackWriter(scratch)
  let first: { readonly id: Id; readonly args: readonly Buffer[] } | undefined
  for (let at = node.liveAt; at < node.length; at = reader.nextAt) {
    reader.read(node, at)
    if (reader.isDeleted) continue
    const id = idOf(reader.id)
    const args = Array.from({ length: 2 * reader.openPairs() }, (_, index) =>
      reader.readerAt(index).readString(),
    )
    const pairCount = args.length / 2
    if (first === undefined) {
      first = { id, args }
      writeLength(out, ID_BYTES)
      writeRawId(out, reader.id)
      for (const count of [node.liveCount, 0, pairCount]) listpack.integer(count)
      for (let i = 0; i < args.length; i += 2) listpack.text(args[i]!)
      listpack.integer(0)
    }
    const shared = first.args
    const sharesFields =
      shared.length === args.length && args.every((arg, i) => i % 2 === 1 || arg.equals(shared[i]!))
    for (const number of [sharesFields ? SAME_FIELDS : 0, id[0] - first.id[0], id[1] - first.id[1]])
      listpack.integer(number)
    if (!sharesFields) listpack.integer(pairCount)
    for (const [i, arg] of args.entries()) if (!sharesFields || i % 2 === 1) listpack.text(arg)
    listpack.integer(sharesFields ? pairCount + 3 : args.length + 4)
  }
  listpack.end()
  writeString(out, scratch.bytes, 0, scratch.length)
}

function writeGroup(
  { consumers, entriesRead, lastId, name, pending }: ConsumerGroup,
  type: number,
  out: ByteWriter,
): void {
  const id = new StreamId()
  writeString(out, Buffer.from(name, 'latin1'))
  writeId(out, lastId)
  writeLength(out, BigInt.asUintN(64, BigInt(entriesRead)))
  writeLength(out, pending.size)
  for (let has = pending.seek(LOWEST_ID); has; has = pending.next()) {
    writeRawId(out, pending.readId(id))
    writeTime(out, pending.get(DELIVERED_MS))
    writeLength(out, pending.get(DELIVERY_COUNT))
  }
  writeLength(out, consumers.size)
  for (const consumer of byName(consumers)) {
    writeString(out, Buffer.from(consumer.name, 'latin1'))
    writeTime(out, consumer.seenMs)
    if (type >= RDB.streamWithActiveTimes) writeTime(out, consumer.activeMs)
    const own = consumer.pending
    writeLength(out, own.size)
    for (let has = own.seek(LOWEST_ID); has; has = own.next()) writeRawId(out, own.readId(id))
  }
}

function writeId(out: ByteWriter, id: StreamId): void {
  for (const part of idOf(id)) writeLength(out, part)
}

function writeRawId(out: ByteWriter, id: StreamId): void {
  out.reserve(ID_BYTES)
  for (const part of idOf(id)) out.length = out.bytes.writeBigUInt64BE(part, out.length)
}
