/**
 * Serves SUBSCRIBE, PSUBSCRIBE and MONITOR as server-sent events in the Upstash format: one line of comma-separated
 * parts per message.
 */

import { Buffer } from 'node:buffer'
import { Args, type Endpoints, InputBuffer, longReplyBytesMin, ReplyToken } from '../../../resp/index.ts'
import { arityError } from '../../redis/commands/arguments.ts'
import type { User } from '../../redis/users/user.ts'
import type { InProcessClient } from '../in-process-client.ts'
import { type EventStream, jsonOf, type Requester } from '../route.ts'
import { checkCommandAccess } from './command-batch.ts'

export const STREAM_PATH = /^\/(?:p?subscribe|monitor)(?:\/|$)/i
/** A longer message ends the stream before the message is turned into text. */
const MESSAGE_BYTES_MAX = 16 * 2 ** 20
const LINE_BREAK = /[\r\n]/g
const TOO_LARGE = 'ERR a message is too large for an event stream'

const token = new ReplyToken()

/**
 * Returns an error reply, or undefined if allowed. PSUBSCRIBE and MONITOR need write access because, like KEYS, they
 * reveal names.
 */
export function checkStreamRequest(args: readonly string[], requester: Requester): string | undefined {
  const name = args[0]!.toLowerCase()
  if ((name === 'monitor') !== (args.length === 1)) return arityError(name)
  return checkCommandAccess(name, name === 'subscribe' ? 'read' : 'write', requester)
}

/** Returns the function that ends the subscription. */
export function openStream(
  client: InProcessClient,
  texts: SharedTexts,
  endpoints: Endpoints,
  user: User,
  args: readonly string[],
  stream: EventStream,
): () => void {
  const writer = new EventWriter(stream, texts)
  const connection = client.connect(endpoints, {
    onBytes: (bytes) => writer.add(bytes),
    onClosed: () => stream.end(),
  })
  connection.session.user = user
  connection.send(Args.fromList(args).bytes)
  return () => connection.close()
}

/** Turns the RESP2 messages of one subscription into events. */
class EventWriter {
  readonly #stream: EventStream
  readonly #texts: SharedTexts
  readonly #input = new InputBuffer()
  /** The values of the current message so far, with the commas between them. */
  #parts: (string | Buffer)[] = []
  #messageBytes = 0
  /** Number of values that the current message still lacks, including the elements of open arrays. */
  #remaining = 1
  #hasFailed = false

  constructor(stream: EventStream, texts: SharedTexts) {
    this.#stream = stream
    this.#texts = texts
  }

  /** `chunk` is valid only during this call. */
  add(chunk: Buffer): void {
    if (this.#hasFailed) return
    const input = this.#input
    input.append(chunk, 0)
    while (token.tryRead(input.bytes, input.start, input.end)) {
      const messageBytes = this.#messageBytes + token.next - input.start
      if (messageBytes > MESSAGE_BYTES_MAX) return this.#fail(TOO_LARGE)
      if (token.next > input.end) break
      if (token.type === 'error') return this.#fail(input.bytes.toString('utf8', token.start, token.end))
      this.#messageBytes = messageBytes
      input.start = token.next
      this.#onToken(input.bytes)
    }
    input.settle()
  }

  #onToken(bytes: Buffer): void {
    this.#remaining += token.childCount - 1
    if (token.childCount > 0) return
    this.#parts.push(this.#tokenText(bytes))
    if (this.#remaining > 0) return void this.#parts.push(',')
    const parts = this.#parts
    this.#parts = []
    this.#messageBytes = 0
    this.#remaining = 1
    this.#stream.sendLine(parts)
  }

  #tokenText(bytes: Buffer): string | Buffer {
    const { end, start, type } = token
    if (type === 'nil') return 'null'
    if (type === 'aggregate') return ''
    if (end - start >= longReplyBytesMin) return this.#texts.of(bytes.subarray(start, end))
    const text = bytes.toString('utf8', start, end)
    return type === 'simple' && text === 'OK' ? '"OK"' : toEventData(text)
  }

  #fail(error: string): void {
    this.#hasFailed = true
    this.#stream.send(JSON.stringify({ error }), 'error')
    this.#stream.end()
  }
}

/** Converts a long value to text once for all streams that receive it in the same event loop iteration. */
export class SharedTexts {
  readonly #soon: (run: () => void) => void
  /**
   * Subscribers get a long message in the same buffer, which makes it quick to find. The value is still compared, because a
   * pooled buffer may have been reused.
   */
  readonly #byBuffer = new Map<ArrayBufferLike, { readonly value: Buffer; readonly text: Buffer }[]>()

  constructor(soon: (run: () => void) => void) {
    this.#soon = soon
  }

  of(value: Buffer): Buffer {
    const entries = this.#byBuffer.get(value.buffer) ?? []
    const known = entries.find((entry) => entry.value.equals(value))
    if (known !== undefined) return known.text
    if (this.#byBuffer.size === 0) this.#soon(() => this.#byBuffer.clear())
    const text = Buffer.from(toEventData(value.toString()))
    // A message has two values that the publisher chooses: the channel and the payload.
    const entry = { value: text.equals(value) ? text : Buffer.from(value), text }
    this.#byBuffer.set(value.buffer, [...entries.slice(-1), entry])
    return text
  }
}

/**
 * The Upstash SDK treats each line as a message and parses payloads as JSON if possible, so both forms decode to the
 * original value.
 */
function toEventData(text: string): string {
  if (text.search(LINE_BREAK) === -1) return text
  return jsonOf(Buffer.from(text)) === undefined ? JSON.stringify(text) : text.replace(LINE_BREAK, ' ')
}
