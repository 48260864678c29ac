/**
 * Relays pub/sub messages to subscribers on other nodes. All messages from one event loop iteration are sent in one
 * frame to each linked node. That node delivers them to its own subscribers without relaying them further, so there are
 * no duplicates. Frames stay in order, and so do each publisher's messages.
 *
 *   frame    u32 shard message count | { [u32 tag] | u32 | channel | u32 | message }*
 *
 * A tag precedes shard channel messages, keyspace events and MONITOR lines. Delivery is at most once: messages for an
 * unresponsive node with a full link are counted as dropped. Responsive nodes apply backpressure to publishers
 * (message-queues.ts).
 *
 * Messages from the log may arrive twice (replication/host/writes/pending-messages.ts). Their frames begin with a position,
 * which has the form of a message: its channel is the shard ID, and its payload is f64 index | u32 number of the frame in that entry.
 */

import type { Args } from '../../../resp/index.ts'
import type { StableWrites } from '../../replication/ownership/context.ts'
import { setBounded } from '../../scheduling/bounded-map.ts'
import type { MessageRelay } from '../../session/channels.ts'
import type { NodeState } from '../../session/node-state.ts'
import type { Session } from '../../session/session.ts'
import { ByteReader, ByteWriter } from '../../store/byte-writer.ts'
import { type MessageCounts, MessageFrame, type MessageQueuePorts, MessageQueues } from './message-queues.ts'

/** A log entry with messages. */
export interface MessagePosition {
  readonly shardId: string
  readonly index: number
}

/** Delays messages until the log is committed. */
export interface MessageLog {
  /** For each shard that this node serves, the last entry whose messages were released. */
  readonly positions: readonly MessagePosition[]
  /** Gets encoded messages that are due, and their position if they are in the log. */
  onReady: (messages: Buffer, position: MessagePosition | undefined) => void
  /** Whether the open batch can take a message of this size. */
  hasRoomFor(bytes: number): boolean
  /** Returns where to encode a message of this size, or null if it is due now. `isLogged` means that it belongs in the log. */
  writerFor(isLogged: boolean, bytes: number): ByteWriter | null
  /** Drops the logged messages of the running request. */
  discardRequest(): void
}

export interface RelayPorts extends MessageQueuePorts {
  /** Other nodes that are alive, reachable or not. */
  peers(): Iterable<string>
  /** Sends the frame to edge nodes as well, without flow control. */
  toEdges(frame: MessageFrame): void
  readonly leases: StableWrites
  readonly log?: MessageLog | undefined
  wake(): void
}

/** Frame size limit. Messages from one event loop iteration that exceed it are split across several frames. */
export const FRAME_BYTES = 256 * 1024
const HEADER_BYTES = 4
const LENGTHS_BYTES = 8
/** Tags. No channel is this long, so they cannot be mistaken for a length. */
const [POSITION, SHARD, EVENT, LINE] = [0xfffffffc, 0xfffffffd, 0xfffffffe, 0xffffffff]
const TAG_BYTES = 4
const POSITION_BYTES = 12
/** In a position: all frames of the entry. */
const LAST_PART = 0xffffffff
/** Positions are kept for this many shards, most of which would be retired. */
const SHARDS_MAX = 4096

type Listeners = Pick<NodeState, 'channels' | 'monitors'>

export class PubsubRelay implements MessageRelay {
  /** Message counts. A message counts once for each peer. */
  readonly counters = { sent: 0, shardSent: 0, received: 0, shardReceived: 0, dropped: 0 }
  readonly queues: MessageQueues
  readonly #node: Listeners
  readonly #ports: RelayPorts
  readonly #messages = new Outbox()
  readonly #lines = new Outbox()
  /** By shard, the last frame of logged messages that this node has delivered. The least recent shard comes first. */
  readonly #delivered = new Map<string, { readonly index: number; readonly part: number }>()

  constructor(node: Listeners, ports: RelayPorts) {
    this.#node = node
    this.#ports = ports
    this.queues = new MessageQueues(ports, (frame, isAccepted) => this.onSent(frame, isAccepted))
    if (ports.log !== undefined)
      ports.log.onReady = (messages, position) => this.#broadcast(messages, position)
  }

  hasRoomInLog(args: Args): boolean {
    return this.#ports.log?.hasRoomFor(bytesOf(args)) !== false
  }

  tryDefer(session: Session, args: Args, isShard: boolean, isLogged: boolean): boolean {
    const out = this.#ports.log?.writerFor(isLogged, bytesOf(args) + (isShard ? TAG_BYTES : 0))
    if (!out) return false
    if (isShard) out.u32(SHARD)
    writeMessage(out, args)
    this.queues.onPublished(session, bytesOf(args))
    return true
  }

  discardDeferred(): void {
    this.#ports.log?.discardRequest()
  }

  publish(session: Session, args: Args): void {
    writeMessage(this.#add(this.#messages, bytesOf(args)), args)
    this.queues.onPublished(session, bytesOf(args))
  }

  onForwarded(session: Session, args: Args, primaryId: string): void {
    this.queues.onForwarded(session, bytesOf(args), primaryId)
  }

  publishToShard(session: Session, args: Args): void {
    const out = this.#add(this.#messages, bytesOf(args))
    this.#messages.shardCount++
    out.u32(SHARD)
    writeMessage(out, args)
    this.queues.onPublished(session, bytesOf(args))
  }

  publishEvent(channel: string, message: Uint8Array, start: number, end: number): void {
    const out = this.#add(this.#messages, LENGTHS_BYTES + channel.length + end - start)
    out.u32(EVENT)
    out.sizedText(channel)
    out.sized(message, start, end)
  }

  show(line: string): void {
    const out = this.#add(this.#lines, LENGTHS_BYTES + line.length)
    out.u32(LINE)
    out.sizedText('')
    out.sizedText(line)
  }

  onTick(nowMs: number): void {
    this.queues.onTick(nowMs, this.#ports.peers())
  }

  /** Called before forwarded requests are sent, so that monitors see a script before its commands. */
  flushLines(): void {
    if (this.#lines.count > 0) this.#send(this.#lines)
  }

  /** Called at the end of each event loop iteration. */
  flush(): void {
    this.flushLines()
    if (this.#messages.count > 0) this.#send(this.#messages)
  }

  /**
   * Delivers another node's frame, and returns whether a subscriber may have received a message. If the frame is
   * malformed, the messages before the error are delivered.
   */
  onMessages(count: number, bytes: Buffer, start: number, end: number): boolean {
    const input = new ByteReader(bytes, start, end)
    const { shardCount } = countsOf(count, input)
    this.counters.received += count - shardCount
    this.counters.shardReceived += shardCount
    return this.#deliver(input)
  }

  /** `input` is at the first message or position of a frame. */
  #deliver(input: ByteReader): boolean {
    const { channels, monitors } = this.#node
    const { bytes } = input
    if (this.#isDuplicate(input)) return false
    if (!channels.hasListeners && channels.shardChannelCount === 0 && monitors.count === 0) return false
    let hasMessage = false
    while (!input.isAtEnd) {
      const tag = input.u32()
      if (input.isBroken || tag === POSITION) break
      if (tag < POSITION) input.position -= TAG_BYTES
      const channel = readChannel(input)
      input.sized()
      if (input.isBroken) break
      hasMessage ||= tag !== LINE
      if (tag === SHARD) channels.publishToShard(channel, bytes, input.start, input.stop)
      else if (tag === EVENT) channels.publishRemoteEvent(channel, bytes, input.start, input.stop)
      else if (tag === LINE) monitors.showRemote(bytes.toString('latin1', input.start, input.stop))
      else channels.publish(channel, bytes, input.start, input.stop)
    }
    return hasMessage
  }

  /** Reads the frame's position, if it has one. A position without messages matters only to a node that has none of that shard. */
  #isDuplicate(input: ByteReader): boolean {
    const { bytes, end, position } = input
    if (end - position < TAG_BYTES || bytes.readUInt32LE(position) !== POSITION) return false
    input.skip(TAG_BYTES)
    const shardId = readChannel(input)
    const [length, index, part] = [input.u32(), input.f64(), input.u32()]
    if (input.isBroken || length !== POSITION_BYTES || !Number.isSafeInteger(index)) return true
    const last = this.#delivered.get(shardId)
    if (last !== undefined && (input.isAtEnd || (index - last.index || part - last.part) <= 0)) return true
    setBounded(this.#delivered, shardId, { index, part }, SHARDS_MAX)
    return false
  }

  /** Delivers deferred messages on all nodes. Every primary divides an entry into the same frames. */
  #broadcast(messages: Buffer, position: MessagePosition | undefined): void {
    const outbox = this.#messages
    const { out } = outbox
    let part = 0
    const begin = (): void => {
      out.u32(0)
      if (position !== undefined) writePosition(out, position, messages.length === 0 ? LAST_PART : part++)
    }
    const finish = (): void => {
      this.#deliver(new ByteReader(out.bytes, HEADER_BYTES, out.length))
      this.#send(outbox)
    }
    this.flush()
    begin()
    for (const { encoded, kind } of messagesIn(messages)) {
      if (outbox.count > 0 && out.length + encoded.length > FRAME_BYTES) {
        finish()
        begin()
      }
      outbox.count++
      if (kind === 'shard') outbox.shardCount++
      out.raw(encoded, 0, encoded.length)
    }
    finish()
    this.#ports.wake()
  }

  /** A frame was given to the link of one node, or dropped. */
  onSent({ count, shardCount }: MessageCounts, isAccepted: boolean): void {
    if (!isAccepted) this.counters.dropped += count
    else {
      this.counters.sent += count - shardCount
      this.counters.shardSent += shardCount
    }
  }

  /** Returns the writer for a message of roughly this size, first sending the current frame if it would overflow. */
  #add(outbox: Outbox, bytes: number): ByteWriter {
    if (outbox.count > 0 && outbox.out.length + bytes > FRAME_BYTES) this.#send(outbox)
    if (outbox.count++ > 0) return outbox.out
    outbox.out.u32(0)
    this.#ports.wake()
    return outbox.out
  }

  #send(outbox: Outbox): void {
    const { count, out, shardCount } = outbox
    out.bytes.writeUInt32LE(shardCount, 0)
    const frame = new MessageFrame(count, out.bytes, out.length, shardCount)
    outbox.count = outbox.shardCount = 0
    const { leases } = this.#ports
    // As for local subscribers, messages wait until all replicas with read leases have the preceding writes
    // (held-messages.ts).
    if (outbox === this.#messages && leases.isHolding) {
      frame.keep()
      leases.whenStable(() => this.#offer(frame))
    } else this.#offer(frame)
    out.clear()
  }

  #offer(frame: MessageFrame): void {
    this.queues.offer(this.#ports.peers(), frame)
    this.#ports.toEdges(frame)
  }
}

/** The messages of the next frame. */
class Outbox {
  readonly out = new ByteWriter()
  count = 0
  shardCount = 0
}

/** Reads the header of a frame with `count` messages. */
export function countsOf(count: number, input: ByteReader): MessageCounts {
  return { count, shardCount: Math.min(count, input.u32()) }
}

/** The frame that tells a node where its deliveries from the log start. */
export function startFrameOf(position: MessagePosition): Buffer {
  const out = new ByteWriter()
  out.u32(0)
  writePosition(out, position, LAST_PART)
  return out.copy()
}

function writePosition(out: ByteWriter, { index, shardId }: MessagePosition, part: number): void {
  out.u32(POSITION)
  out.sizedText(shardId)
  out.u32(POSITION_BYTES)
  out.f64(index)
  out.u32(part)
}

/** In the order of their tags. */
const TAGGED_KINDS = ['position', 'shard', 'event', 'line'] as const
type MessageKind = 'message' | (typeof TAGGED_KINDS)[number]

/** Stops at malformed input. */
function* messagesIn(bytes: Buffer): Generator<{ kind: MessageKind; channel: string; encoded: Buffer }> {
  const input = new ByteReader(bytes, 0, bytes.length)
  while (!input.isAtEnd) {
    const start = input.position
    const tag = input.u32()
    if (tag < POSITION) input.position = start
    const channel = readChannel(input)
    input.sized()
    if (input.isBroken) return
    yield {
      kind: TAGGED_KINDS[tag - POSITION] ?? 'message',
      channel,
      encoded: bytes.subarray(start, input.position),
    }
  }
}

/** Returns a copy of the frame with only the messages that match `predicate`. */
export function filterMessages(
  frame: Buffer,
  predicate: (kind: MessageKind, channel: string) => boolean,
): Buffer {
  const kept = [frame.subarray(0, HEADER_BYTES)]
  for (const { channel, encoded, kind } of messagesIn(frame.subarray(HEADER_BYTES)))
    if (predicate(kind, channel)) kept.push(encoded)
  return Buffer.concat(kept)
}

function bytesOf(args: Args): number {
  return LENGTHS_BYTES + args.ends[1]! - args.starts[1]! + args.ends[2]! - args.starts[2]!
}

function writeMessage(out: ByteWriter, args: Args): void {
  out.sized(args.bytes, args.starts[1]!, args.ends[1]!)
  out.sized(args.bytes, args.starts[2]!, args.ends[2]!)
}

function readChannel(input: ByteReader): string {
  input.sized()
  return input.bytes.toString('latin1', input.start, input.stop)
}
