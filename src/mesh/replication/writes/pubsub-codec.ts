/**
 * The encoding of pub/sub messages, in the log and between nodes.
 *
 *   messages   { [u32 tag] | u32 length | channel | u32 length | payload }*
 *
 * A tag precedes the messages of shard channels, and keyspace events.
 */
import type { Args } from '../../../../resp/index.ts'
import { ByteReader, type ByteWriter } from '../../../store/byte-writer.ts'

export type MessageKind = 'message' | 'shard' | 'event'

export interface Message {
  readonly kind: MessageKind
  readonly channel: string
  /** Where the encoded message and its payload begin. Both end at `end`. */
  readonly start: number
  readonly payloadStart: number
  readonly end: number
}

/** A log entry with messages. */
export interface MessagePosition {
  readonly shardId: string
  readonly index: number
}

/** One of the frames into which every primary divides the messages of that entry. */
export interface FramePosition extends MessagePosition {
  readonly part: number
}

/** The messages of one event loop iteration, or a part of them. */
export interface MessageFrame {
  /** The term that the broadcaster knew when the messages were published (term-order.ts). */
  readonly term: number
  readonly messages: Buffer
  /** Set if the messages are in the log. */
  readonly position: FramePosition | undefined
}

/** Messages beyond this size are divided among several frames. */
export const FRAME_BYTES = 256 * 1024
/** No channel is this long, so the tags cannot be mistaken for a length. */
const [SHARD_TAG, EVENT_TAG] = [0xfffffffe, 0xffffffff]
const FRAMING_BYTES_MAX = 12
/** The memory of a frame besides its messages. */
const FRAME_OVERHEAD_BYTES = 256

/** What a frame counts against the limits of the queues that keep it. */
export function memoryBytesOf({ messages }: MessageFrame): number {
  return FRAME_OVERHEAD_BYTES + messages.length
}

/** An upper bound for the encoding of a PUBLISH or SPUBLISH request. */
export function messageBytesOf({ ends, starts }: Args): number {
  return FRAMING_BYTES_MAX + ends[1]! - starts[1]! + ends[2]! - starts[2]!
}

export function writeMessage(out: ByteWriter, { bytes, ends, starts }: Args, isShard: boolean): void {
  if (isShard) out.u32(SHARD_TAG)
  out.sized(bytes, starts[1]!, ends[1]!)
  out.sized(bytes, starts[2]!, ends[2]!)
}

export function writeEvent(
  out: ByteWriter,
  channel: string,
  payload: Uint8Array,
  start: number,
  end: number,
): void {
  out.u32(EVENT_TAG)
  out.sizedText(channel)
  out.sized(payload, start, end)
}

/** Stops at malformed input. */
export function readMessages(bytes: Buffer): Message[] {
  const messages: Message[] = []
  const input = new ByteReader(bytes, 0, bytes.length)
  while (!input.isAtEnd) {
    const start = input.position
    const tag = input.u32()
    const kind = tag === SHARD_TAG ? 'shard' : tag === EVENT_TAG ? 'event' : 'message'
    if (kind === 'message') input.position = start
    input.sized()
    const channel = bytes.toString('latin1', input.start, input.stop)
    input.sized()
    if (input.isBroken) break
    messages.push({ kind, channel, start, payloadStart: input.start, end: input.stop })
  }
  return messages
}
