/**
 * Tokenizes encoded RESP2 and RESP3 replies in place, for code that splits, merges or converts replies without decoding them.
 * Traversal is iterative, because a script can nest its reply deeper than the stack allows.
 */
import type { Buffer } from 'node:buffer'

/** The first byte of an error reply, `-`. */
export const ERROR_PREFIX = 45

const CR = 13
const MINUS = 45
const NOT_A_REPLY = 'malformed RESP reply'

/** A scalar, or the header of an aggregate. An instance is reused, so reading allocates nothing. */
export class ReplyToken {
  /** `simple` is any other one-line value, such as a status or a double. */
  type: 'bulk' | 'aggregate' | 'nil' | 'integer' | 'error' | 'simple' = 'nil'
  /** The byte range of the content, without marker, length prefix and CRLF. */
  start = 0
  end = 0
  /** The number of values nested directly in this one. */
  childCount = 0

  /** The offset of the next token. It is beyond the input if this token is incomplete. */
  get next(): number {
    return this.end + 2
  }

  /** Reads the token at `at`, and throws if there is none. */
  read(bytes: Uint8Array, at: number): this {
    if (!this.tryRead(bytes, at, bytes.length)) throw new Error(NOT_A_REPLY)
    return this
  }

  /** Returns false if the token's first line does not end before `limit`. Throws if its length is invalid. */
  tryRead(bytes: Uint8Array, at: number, limit: number): boolean {
    let lineEnd = at
    while (lineEnd < limit && bytes[lineEnd] !== CR) lineEnd++
    if (lineEnd >= limit) return false
    this.start = at + 1
    this.end = lineEnd
    this.childCount = 0
    switch (bytes[at]) {
      case 36: // $ bulk string
      case 61: // = verbatim string
      case 33: // ! bulk error
        this.type = bytes[at + 1] === MINUS ? 'nil' : 'bulk'
        if (this.type === 'nil') break
        this.start = lineEnd + 2
        this.end = this.start + lengthAt(bytes, at + 1)
        break
      case 42: // * array
      case 126: // ~ set
      case 62: // > push
        this.type = bytes[at + 1] === MINUS ? 'nil' : 'aggregate'
        if (this.type !== 'nil') this.childCount = lengthAt(bytes, at + 1)
        break
      case 37: // % map
      case 124: // | attributes, which precede a reply
        this.type = 'aggregate'
        this.childCount = lengthAt(bytes, at + 1) * 2 + (bytes[at] === 124 ? 1 : 0)
        break
      case 58: // :
        this.type = 'integer'
        break
      default:
        this.type = bytes[at] === MINUS ? 'error' : 'simple'
    }
    return true
  }
}

function lengthAt(bytes: Uint8Array, at: number): number {
  let value = 0
  for (let byte = bytes[at]!; byte !== CR; byte = bytes[++at]!) {
    // A negative length would jump backward and loop forever.
    if (!(byte >= 48 && byte <= 57)) throw new Error(NOT_A_REPLY)
    value = value * 10 + byte - 48
  }
  return value
}

const token = new ReplyToken()

/** Returns the offset just past the reply that begins at `start`. Throws if the reply is malformed. */
export function replyEnd(bytes: Uint8Array, start: number): number {
  let at = start
  for (let remaining = 1; remaining > 0; remaining--) {
    at = token.read(bytes, at).next
    remaining += token.childCount
  }
  return at
}

/** Splits concatenated replies. Returns undefined if they are malformed or truncated. */
export function splitReplies(bytes: Buffer): Buffer[] | undefined {
  const replies: Buffer[] = []
  let at = 0
  try {
    while (at < bytes.length) replies.push(bytes.subarray(at, (at = replyEnd(bytes, at))))
  } catch {
    return undefined
  }
  return at === bytes.length ? replies : undefined
}

/** Returns the encoded elements of an array reply, or undefined if they are malformed. */
export function splitArray(reply: Buffer): Buffer[] | undefined {
  return splitReplies(reply.subarray(reply.indexOf('\n') + 1))
}
