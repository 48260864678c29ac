/**
 * Converts RESP2 replies to MessagePack, with the same structure as json-replies.ts. Keys and values are always `bin`,
 * so their type does not depend on their content. Status replies and errors are `str`.
 */
import type { Buffer } from 'node:buffer'
import { ReplyToken, replyEnd } from '../../../resp/index.ts'
import { MessagePackWriter } from '../protocol/message-pack.ts'

const token = new ReplyToken()

/** The next reply, or an array of all remaining replies. */
export function packReplies(replies: Buffer, isList: boolean): Buffer {
  const writer = new MessagePackWriter()
  if (!isList) packReply(replies, 0, writer)
  else {
    let count = 0
    for (let at = 0; at < replies.length; count++) at = replyEnd(replies, at)
    writer.array(count)
    for (let at = 0; at < replies.length;) at = packReply(replies, at, writer)
  }
  return writer.bytes
}

/** Returns the end offset of the reply. */
function packReply(bytes: Buffer, first: number, writer: MessagePackWriter): number {
  if (token.read(bytes, first).type !== 'error') {
    writer.map(1)
    writer.text('result')
  }
  const last = replyEnd(bytes, first)
  for (let at = first; at < last; at = token.next) {
    const { type, start, end, childCount } = token.read(bytes, at)
    if (type === 'nil') writer.value(null)
    else if (type === 'aggregate') writer.array(childCount)
    else if (type === 'bulk') writer.binary(bytes, start, end)
    else if (type === 'integer') writer.number(BigInt(bytes.toString('latin1', start, end)))
    else if (type === 'error') writer.value({ error: bytes.toString('utf8', start, end) })
    else writer.text(bytes.toString('utf8', start, end))
  }
  return last
}
