/**
 * Converts RESP2 replies to MessagePack, with the same structure as json-replies.ts. Keys and values are always `bin`,
 * so their type does not depend on their content. Status replies and errors are `str`.
 */
import type { Buffer } from 'node:buffer'
import { MessagePackWriter } from '../protocol/message-pack.ts'
import { ARRAY, BULK, ERROR, INTEGER, lengthOf, lineEndOf } from './reply-collector.ts'

/** The next reply, or an array of all remaining replies. */
export function packReplies(replies: Buffer, isList: boolean): Buffer {
  const writer = new MessagePackWriter()
  if (!isList) packReply(replies, 0, writer)
  else {
    let count = 0
    for (let at = 0; at < replies.length; count++) at = packReply(replies, at)
    writer.array(count)
    for (let at = 0; at < replies.length; ) at = packReply(replies, at, writer)
  }
  return writer.bytes
}

/** Returns the end offset of the reply. Iterative, because a script can nest its reply deeper than the stack allows. */
function packReply(bytes: Buffer, first: number, writer?: MessagePackWriter): number {
  if (bytes[first] !== ERROR) {
    writer?.map(1)
    writer?.text('result')
  }
  let at = first
  for (let remaining = 1; remaining > 0; remaining--) {
    const marker = bytes[at]
    const start = at + 1
    const end = lineEndOf(bytes, start, bytes.length)
    at = end + 2
    if (marker === INTEGER) writer?.number(BigInt(bytes.toString('latin1', start, end)))
    else if (marker === ERROR) writer?.value({ error: bytes.toString('utf8', start, end) })
    else if (marker !== BULK && marker !== ARRAY) writer?.text(bytes.toString('utf8', start, end))
    else {
      const length = lengthOf(bytes, start, end)
      if (length === -1) writer?.value(null)
      else if (marker === ARRAY) {
        writer?.array(length)
        remaining += length
      } else {
        writer?.binary(bytes, at, at + length)
        at += length + 2
      }
    }
  }
  return at
}
