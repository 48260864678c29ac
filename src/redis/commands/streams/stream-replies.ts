/**
 * Serializes stream ids, entries and ranges for replies. An entry consists of many short parts that are identical in
 * RESP2 and RESP3, so they are written directly into the output buffer.
 */
import { decimalWidth, type ReplyWriter, writeDecimal } from '../../../../resp/index.ts'
import { reusable } from '../../../store/reusable.ts'
import { type Stream, StreamCursor } from '../../../store/streams/stream.ts'
import { ID_TEXT_BYTES_MAX, StreamId } from '../../../store/streams/stream-id.ts'

/** The cursor of the running command. */
export const cursor = reusable(new StreamCursor())

const ARRAY = 42
const BULK = 36
/** Upper bound on the RESP framing of one value: the header line plus a bulk string's trailing CRLF. */
const FRAME_BYTES_MAX = 16
const STEP_MS_MAX = 1_000_000

// Caches the last id written. The next id is usually slightly later, so only its last digits differ.
const textWords = new Int32Array(Math.ceil(ID_TEXT_BYTES_MAX / 4))
const text = Buffer.from(textWords.buffer)
const printed = new StreamId()
let sequenceAt = printed.printMs(text)

export function writeId(reply: ReplyWriter, id: StreamId): void {
  reply.length = putId(reply.reserve(FRAME_BYTES_MAX + ID_TEXT_BYTES_MAX), reply.length, id)
}

/** Writes the entry at the cursor. */
export function writeEntry(reply: ReplyWriter): void {
  const count = cursor.openPairs() * 2
  const head = reply.reserve(3 * FRAME_BYTES_MAX + ID_TEXT_BYTES_MAX)
  reply.length = putLine(head, putId(head, putLine(head, reply.length, ARRAY, 2), cursor.id), ARRAY, count)
  for (let i = 0; i < count; i++) {
    const reader = cursor.readerAt(i)
    const length = reader.openString()
    const to = reply.reserve(FRAME_BYTES_MAX + length)
    const at = putLine(to, reply.length, BULK, length)
    reader.copyString(to, at)
    reply.length = endLine(to, at + length)
  }
}

function putId(to: Buffer, at: number, id: StreamId): number {
  if (!id.hasSameMs(printed)) printMs(id)
  const length = id.printSequence(text, sequenceAt)
  at = putLine(to, at, BULK, length)
  // Copy four bytes per step (little endian). This may overrun by up to three bytes, into reserved space.
  for (let i = 0; i < length; i += 4) {
    const word = textWords[i >> 2]!
    to[at + i] = word
    to[at + i + 1] = word >> 8
    to[at + i + 2] = word >> 16
    to[at + i + 3] = word >> 24
  }
  return endLine(to, at + length)
}

/** Adds a small delta to the cached digits, which is much cheaper than formatting a 13-digit timestamp by division. */
function printMs(id: StreamId): void {
  const step = id.msLow - printed.msLow
  let carry = id.msHigh === printed.msHigh && step > 0 && step < STEP_MS_MAX ? step | 0 : -1
  for (let at = sequenceAt - 2; carry > 0 && at >= 0; at--) {
    const sum = text[at]! - 48 + carry
    carry = (sum / 10) | 0
    text[at] = 48 + sum - carry * 10
  }
  if (carry !== 0) sequenceAt = id.printMs(text)
  printed.copy(id)
}

function putLine(to: Buffer, at: number, marker: number, count: number): number {
  to[at++] = marker
  if (count >= 100) {
    at += decimalWidth(count)
    writeDecimal(to, at, count)
  } else {
    if (count >= 10) to[at++] = 48 + ((count / 10) | 0)
    to[at++] = 48 + (count % 10)
  }
  return endLine(to, at)
}

function endLine(to: Buffer, at: number): number {
  to[at] = 13
  to[at + 1] = 10
  return at + 2
}

/** Writes the entries between two ids as an array, ascending (1) or descending (-1). A `countMax` of 0 means no limit. */
export function writeRange(
  reply: ReplyWriter,
  { nodes }: Stream,
  from: StreamId,
  to: StreamId,
  direction: 1 | -1,
  countMax: number,
): void {
  const mark = reply.mark()
  let count = 0
  let hasEntry = direction === 1 ? cursor.seekUp(nodes, from) : cursor.seekDown(nodes, from)
  while (hasEntry && cursor.id.compare(to) !== direction) {
    writeEntry(reply)
    if (++count === countMax) break
    hasEntry = direction === 1 ? cursor.next(nodes) : cursor.previous(nodes)
  }
  reply.insertArray(mark, count)
}
