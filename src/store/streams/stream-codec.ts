/**
 * Decodes and applies stream edits (stream-edits.ts), for both replicated changes (EDIT effects) and whole streams. The
 * input comes from peers, so all edits are parsed before the first is applied, and each is validated against the
 * stream. No input can produce a stream that commands cannot read.
 */
import { Args } from '../../../resp/index.ts'
import { ByteReader, type ByteWriter } from '../byte-writer.ts'
import type { ValueType } from '../collections/value-type.ts'
import { TYPE_STREAM } from '../entry.ts'
import type { Keyspace } from '../keyspace.ts'
import { reusable } from '../reusable.ts'
import {
  byName,
  type Consumer,
  type ConsumerGroup,
  DELIVERED_MS,
  DELIVERY_COUNT,
  NAME_BYTES_MAX,
  NEVER_ACTIVE,
  UNKNOWN_COUNT,
} from './consumer-group.ts'
import { Stream, storeStream, streamOf } from './stream.ts'
import { EDIT, EditWriter } from './stream-edits.ts'
import { StreamId } from './stream-id.ts'

/** Operands of the current edit, plus the group and consumer selected by earlier edits. */
class Edit {
  readonly id = new StreamId()
  readonly otherId = new StreamId()
  number = 0
  otherNumber = 0
  readonly args = new Args()
  group: ConsumerGroup | null = null
  consumer: Consumer | null = null

  release(): void {
    this.args.clear()
    this.group = this.consumer = null
  }
}

const edit = reusable(new Edit())

interface EditKind {
  /** Reads the operands into `edit`; false if they are malformed. */
  read(input: ByteReader): boolean
  /** Returns false, without changing anything, if the edit is inconsistent with the stream. */
  apply(stream: Stream): boolean
}

const KINDS: Readonly<Record<number, EditKind>> = {
  [EDIT.append]: {
    read: (input) =>
      readId(input) &&
      readCounts(input.u32(), input.u32()) &&
      edit.otherNumber % 2 === 0 &&
      readArgs(input, edit.otherNumber),
    apply(stream) {
      if (edit.id.compare(stream.lastId) <= 0) return false
      stream.append(edit.id, edit.args, 0, edit.number !== 0)
      return true
    },
  },
  [EDIT.node]: {
    read: (input) => readId(input) && readCounts(input.u32()) && readArgs(input, 1),
    apply(stream) {
      const { bytes, ends, starts } = edit.args
      return stream.appendNode(edit.id, edit.number, bytes.subarray(starts[0], ends[0]))
    },
  },
  [EDIT.delete]: { read: readId, apply: (stream) => stream.delete(edit.id) },
  [EDIT.trim]: {
    read: (input) => readCounts(input.u32(), input.u32()),
    apply: (stream) => stream.trim(edit.number, edit.otherNumber),
  },
  [EDIT.counters]: {
    read: (input) => readId(input) && readId(input, edit.otherId) && readCounts(input.f64()),
    apply(stream) {
      if (edit.id.compare(stream.topId) < 0 || edit.number < stream.length) return false
      stream.setCounters(edit.id, edit.otherId, edit.number)
      return true
    },
  },
  [EDIT.group]: {
    read: (input) =>
      readId(input) && (readCounts(input.f64()) || edit.number === UNKNOWN_COUNT) && readName(input),
    apply: (stream) => select(stream.setGroup(edit.args.text(0), edit.id, edit.number), null),
  },
  [EDIT.removeGroup]: {
    read: () => true,
    apply(stream) {
      if (edit.group === null) return false
      stream.removeGroup(edit.group)
      return select(null, null)
    },
  },
  [EDIT.consumer]: {
    read: (input) => readCounts(input.f64()) && readName(input),
    apply: () =>
      edit.group !== null && select(edit.group, edit.group.touchConsumer(edit.args.text(0), edit.number)),
  },
  [EDIT.activeTime]: {
    read: (input) => readCounts(input.f64()) || edit.number === NEVER_ACTIVE,
    apply() {
      if (edit.consumer === null) return false
      edit.consumer.activeMs = edit.number
      return true
    },
  },
  [EDIT.removeConsumer]: {
    read: () => true,
    apply() {
      if (edit.consumer === null) return false
      edit.group!.removeConsumer(edit.consumer)
      return select(edit.group, null)
    },
  },
  [EDIT.assign]: {
    read: (input) => readId(input) && readCounts(input.f64(), input.f64()),
    apply() {
      if (edit.consumer === null) return false
      edit.group!.assign(edit.id, edit.consumer, edit.number, edit.otherNumber)
      return true
    },
  },
  [EDIT.acknowledge]: { read: readId, apply: () => edit.group?.acknowledge(edit.id) === true },
}

function select(group: ConsumerGroup | null, consumer: Consumer | null): true {
  edit.group = group
  edit.consumer = consumer
  return true
}

function readId(input: ByteReader, into = edit.id): boolean {
  return into.set(input.u16(), input.f64(), input.u16(), input.f64()).isValid
}

function readCounts(number: number, otherNumber = 0): boolean {
  edit.number = number
  edit.otherNumber = otherNumber
  return Number.isSafeInteger(number) && Number.isSafeInteger(otherNumber) && number >= 0 && otherNumber >= 0
}

function readArgs(input: ByteReader, count: number): boolean {
  const { args } = edit
  args.reuse()
  args.bytes = input.bytes
  for (let i = 0; i < count && !input.isBroken; i++) {
    input.sized()
    args.push(input.start, input.stop)
  }
  return count > 0
}

function readName(input: ByteReader): boolean {
  return readArgs(input, 1) && edit.args.length(0) <= NAME_BYTES_MAX
}

/** Parses all edits and applies them unless `stream` is null. Returns false at the first failure. */
export function runEdits(stream: Stream | null, bytes: Buffer, start: number, end: number): boolean {
  const input = new ByteReader(bytes, start, end)
  select(null, null)
  while (!input.isAtEnd) {
    const kind = KINDS[input.u8()]
    if (kind === undefined || !kind.read(input) || input.isBroken) return false
    if (stream !== null && !kind.apply(stream)) return false
  }
  return true
}

/** Builds a new stream from the edits. Returns null if any of them fails. */
function build(space: Keyspace, bytes: Buffer, start: number, end: number): Stream | null {
  const stream = new Stream(space.arena)
  if (runEdits(stream, bytes, start, end)) return stream
  stream.release()
  return null
}

/** True if the arguments of an EDIT effect (key and edits) are well-formed. */
export function areValidEdits({ bytes, count, ends, starts }: Args): boolean {
  return count === 2 && runEdits(null, bytes, starts[1]!, ends[1]!)
}

/**
 * Applies an EDIT effect to the key's entry (`ref` is 0 if there is none) and stamps the change. Returns false if the
 * local value differs from the primary's. It then keeps its old version, so a full copy will replace it.
 */
export function applyEdits(
  space: Keyspace,
  database: number,
  ref: number,
  { bytes, ends, starts }: Args,
): boolean {
  if (ref === 0) {
    const stream = build(space, bytes, starts[1]!, ends[1]!)
    if (stream !== null) space.changed(storeStream(space, database, bytes, starts[0]!, ends[0]!, stream))
    return stream !== null
  }
  if (space.entries.typeOf(ref) !== TYPE_STREAM) return false
  const isApplied = runEdits(streamOf(space, ref), bytes, starts[1]!, ends[1]!)
  if (isApplied) space.changed(ref)
  else space.entries.account(ref)
  return isApplied
}

function writeGroup(edits: EditWriter, group: ConsumerGroup): void {
  edits.group(group)
  for (const consumer of byName(group.consumers))
    writeConsumer(edits, group, consumer, new StreamId(), Number.POSITIVE_INFINITY)
}

/** Includes up to `countMax` pending entries from `id` on. Returns true if there are more, and leaves `id` at the next. */
function writeConsumer(
  edits: EditWriter,
  group: ConsumerGroup,
  consumer: Consumer,
  id: StreamId,
  countMax: number,
): boolean {
  edits.consumer(consumer)
  edits.activeTime(consumer.activeMs)
  let count = 0
  for (let has = consumer.pending.seek(id); has; has = consumer.pending.next()) {
    consumer.pending.readId(id)
    if (count++ === countMax) return true
    group.pending.seek(id)
    edits.assign(id, group.pending.get(DELIVERED_MS), group.pending.get(DELIVERY_COUNT))
  }
  return false
}

/** Pending entries in one step of `writeInSteps`. */
const PENDING_PER_STEP = 64

/**
 * Writes the edits that build the stream, and yields the number of entries after each few. Every step selects its own group and
 * consumer, so the steps can be applied separately. The stream may be read in between, but not changed.
 */
export function* writeInSteps(stream: Stream, out: ByteWriter): Generator<number> {
  const edits = new EditWriter(out)
  for (let index = 0; index < stream.nodes.count; index++) {
    const node = stream.nodes.at(index)
    edits.node(node)
    yield node.liveCount + node.deletedCount
  }
  edits.counters(stream)
  for (const group of stream.groups.values()) {
    edits.group(group)
    yield 1
    for (const consumer of group.consumers.values()) {
      const from = new StreamId()
      for (let hasMore = true; hasMore;) {
        edits.group(group)
        hasMore = writeConsumer(edits, group, consumer, from, PENDING_PER_STEP)
        yield Math.min(consumer.pending.size + 1, PENDING_PER_STEP)
      }
    }
  }
}

export const streamValueType: ValueType = {
  type: TYPE_STREAM,
  /** u32 length | edits. Nodes are sent verbatim, because later trim edits depend on the node boundaries. */
  write(space, ref, out): void {
    const stream = streamOf(space, ref)
    const edits = new EditWriter(out)
    const mark = out.beginSized()
    for (let index = 0; index < stream.nodes.count; index++) edits.node(stream.nodes.at(index))
    edits.counters(stream)
    for (const group of byName(stream.groups)) writeGroup(edits, group)
    out.endSized(mark)
  },
  read(space, database, key, start, end, input): number {
    input.sized()
    const stream = input.isBroken ? null : build(space, input.bytes, input.start, input.stop)
    return stream === null ? 0 : storeStream(space, database, key, start, end, stream)
  },
  length: (space, ref) => streamOf(space, ref).length,
  encoding: () => 'stream',
}
