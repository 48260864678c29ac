/*
 * Replies as comparable values: every RESP2 and RESP3 type keeps its tag, so that a map differs from an array and a
 * nil bulk from a nil array.
 *
 * Bytes are kept as latin1 text, aggregates as lists of replies (a map is its flat list of keys and values). This
 * parser shares no code with the server, because it checks the server.
 */
export type ReplyType =
  | 'status'
  | 'error'
  | 'integer'
  | 'bulk'
  | 'nil'
  | 'nil-array'
  | 'array'
  | 'null'
  | 'double'
  | 'boolean'
  | 'big-number'
  | 'blob-error'
  | 'verbatim'
  | 'map'
  | 'set'
  | 'push'
  | 'attribute'
  | 'closed'
  | 'silence'

export interface Reply {
  readonly type: ReplyType
  readonly value: string | readonly Reply[]
}

/** Pseudo-replies that represent a closed connection and a timeout. */
export const CLOSED: Reply = { type: 'closed', value: '' }
export const SILENCE: Reply = { type: 'silence', value: '' }

const LINES: Record<string, ReplyType> = {
  '+': 'status',
  '-': 'error',
  ':': 'integer',
  ',': 'double',
  '#': 'boolean',
  '(': 'big-number',
  _: 'null',
}
const BULKS: Record<string, ReplyType> = { $: 'bulk', '=': 'verbatim', '!': 'blob-error' }
const AGGREGATES: Record<string, ReplyType> = {
  '*': 'array',
  '%': 'map',
  '~': 'set',
  '>': 'push',
  '|': 'attribute',
}

export class ReplyParser {
  private pending: Buffer = Buffer.alloc(0)
  private at = 0
  /** The chunks of a long string are joined once, when its last byte has arrived. */
  private chunks: Buffer[] = []
  private missingBytes = 0

  feed(chunk: Buffer): void {
    this.chunks.push(chunk)
    this.missingBytes -= chunk.length
    if (this.missingBytes > 0) return
    this.pending = Buffer.concat([this.pending.subarray(this.at), ...this.chunks])
    this.chunks = []
    this.at = 0
  }

  /** The next complete reply, or undefined if more bytes are needed. Throws if the bytes are not RESP. */
  next(): Reply | undefined {
    if (this.missingBytes > 0) return undefined
    const start = this.at
    const reply = this.read()
    if (reply === undefined) this.at = start
    return reply
  }

  get bytesLeft(): number {
    return this.chunks.reduce((sum, chunk) => sum + chunk.length, this.pending.length - this.at)
  }

  private read(): Reply | undefined {
    const lineEnd = this.pending.indexOf('\r\n', this.at, 'latin1')
    if (lineEnd < 0) return undefined
    const tag = String.fromCharCode(this.pending[this.at]!)
    const text = this.pending.toString('latin1', this.at + 1, lineEnd)
    const line = LINES[tag]
    if (line !== undefined) {
      this.at = lineEnd + 2
      return { type: line, value: text }
    }
    const bulk = BULKS[tag]
    if (bulk !== undefined) return this.readBulk(bulk, lineEnd + 2, Number(text))
    const aggregate = AGGREGATES[tag]
    if (aggregate !== undefined) return this.readAggregate(aggregate, lineEnd + 2, Number(text))
    throw new Error(`not RESP: ${JSON.stringify(this.pending.toString('latin1', this.at, this.at + 60))}`)
  }

  private readBulk(type: ReplyType, start: number, length: number): Reply | undefined {
    if (!Number.isInteger(length)) throw new Error(`not RESP: bulk length ${length}`)
    if (length < 0) {
      this.at = start
      return { type: 'nil', value: '' }
    }
    const end = start + length
    this.missingBytes = end + 2 - this.pending.length
    if (this.missingBytes > 0) return undefined
    if (this.pending[end] !== 13 || this.pending[end + 1] !== 10)
      throw new Error('not RESP: bulk without CRLF')
    this.at = end + 2
    return { type, value: this.pending.toString('latin1', start, end) }
  }

  private readAggregate(type: ReplyType, start: number, count: number): Reply | undefined {
    if (!Number.isInteger(count)) throw new Error(`not RESP: aggregate length ${count}`)
    this.at = start
    if (count < 0) return { type: 'nil-array', value: '' }
    const members: Reply[] = []
    const total = type === 'map' || type === 'attribute' ? count * 2 : count
    for (let index = 0; index < total; index++) {
      const member = this.read()
      if (member === undefined) return undefined
      members.push(member)
    }
    return { type, value: members }
  }
}

export type Argument = string | Buffer

/** A request as clients send it. Strings are latin1, so that '\xff' is one byte. */
export function encodeRequest(argv: readonly Argument[]): Buffer {
  const parts: Buffer[] = []
  let text = `*${argv.length}\r\n`
  for (const argument of argv) {
    text += `$${argument.length}\r\n`
    if (typeof argument === 'string') text += `${argument}\r\n`
    else {
      parts.push(Buffer.from(text, 'latin1'), argument)
      text = '\r\n'
    }
  }
  const tail = Buffer.from(text, 'latin1')
  return parts.length === 0 ? tail : Buffer.concat([...parts, tail])
}

/** Formats the reply as one short line, including its type where that is not obvious. */
export function show(reply: Reply | undefined, limit = 300): string {
  const text = reply === undefined ? '(nothing)' : render(reply)
  return text.length > limit ? `${text.slice(0, limit)}... (${text.length} characters)` : text
}

function render(reply: Reply): string {
  const { type, value } = reply
  if (typeof value !== 'string') return `${type === 'array' ? '' : type}[${value.map(render).join(', ')}]`
  if (type === 'bulk') return quote(value)
  if (type === 'integer') return `:${value}`
  if (type === 'status') return `+${value}`
  if (type === 'error') return `-${value}`
  return value === '' ? `(${type})` : `(${type} ${quote(value)})`
}

export function quote(text: string): string {
  let quoted = '"'
  for (const char of text) {
    const code = char.charCodeAt(0)
    if (char === '"' || char === '\\') quoted += `\\${char}`
    else if (code < 32 || code > 126) quoted += `\\x${code.toString(16).padStart(2, '0')}`
    else quoted += char
  }
  return `${quoted}"`
}

/** A command in the syntax of redis-cli. */
export function showCommand(argv: readonly Argument[], limit = 400): string {
  const tokens = argv.map((argument) => {
    const text = typeof argument === 'string' ? argument : argument.toString('latin1')
    return /^[!#-&(-[\]-~]+$/.test(text) ? text : quote(text)
  })
  const line = tokens.join(' ')
  return line.length > limit ? `${line.slice(0, limit)}...` : line
}
