/** Stream replies [Rule]: writes ids, entries and ranges of entries, as all stream commands reply with them. */
import type { ReplyWriter } from '../../../resp/index.ts'
import { reusable } from '../../store/reusable.ts'
import type { Stream } from '../../store/streams/stream.ts'
import { StreamCursor } from '../../store/streams/stream-cursor.ts'
import { ID_TEXT_BYTES_MAX, StreamId } from '../../store/streams/stream-id.ts'

/** The cursor of the running command. */
export const cursor = reusable(new StreamCursor())

// The id written last. The next one often has the same milliseconds, whose digits are the costly part.
const text = Buffer.alloc(ID_TEXT_BYTES_MAX)
const printed = new StreamId()
let sequenceAt = printed.printMs(text)

export function writeId(reply: ReplyWriter, id: StreamId): void {
  if (!id.hasSameMs(printed)) sequenceAt = printed.copy(id).printMs(text)
  reply.bulk(text, 0, id.printSequence(text, sequenceAt))
}

/** Writes the entry at the cursor. */
export function writeEntry(reply: ReplyWriter): void {
  reply.array(2)
  writeId(reply, cursor.id)
  const pairs = cursor.openPairs()
  reply.array(pairs * 2)
  for (let i = 0; i < pairs; i++) {
    const field = cursor.field()
    reply.bulk(field.bytes, field.start, field.end)
    const value = cursor.value()
    reply.bulk(value.bytes, value.start, value.end)
  }
}

/** Writes an array of the entries from one id to another, upwards (1) or downwards (-1). `countMax` 0: all. */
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
  let has = direction === 1 ? cursor.seekUp(nodes, from) : cursor.seekDown(nodes, from)
  while (has && cursor.id.compare(to) !== direction) {
    writeEntry(reply)
    if (++count === countMax) break
    has = direction === 1 ? cursor.next(nodes) : cursor.previous(nodes)
  }
  reply.insertArray(mark, count)
}
