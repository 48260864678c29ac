/**
 * Pub/sub relay [Machine]: messages for subscribers at other nodes. All messages of one round of the event loop leave in one
 * frame to each linked node. That node delivers them to its own subscribers and relays nothing, so a message arrives once.
 * Frames keep their order, and so do the messages of a publisher.
 *
 *   frame    { u32 | channel | u32 | message }*
 *   reply    { u32 receivers }*, for shard channels only; empty: no subscribers
 *
 * PUBLISH replies with the number of subscribers at this node, as in Redis Cluster. There, a shard channel has all its
 * subscribers at one node, so SPUBLISH here counts those of all nodes. A message arrives at most once: if a node does not
 * reply and has no room, its messages are counted as dropped. For the other nodes, publishers wait (message-queues.ts).
 */
import type { Args } from '../../../resp/index.ts'
import type { Channels, MessageRelay } from '../../session/channels.ts'
import type { Session } from '../../session/session.ts'
import { ByteReader, ByteWriter } from '../../store/byte-writer.ts'
import { ReplyPlaceholder } from '../forwarding/reply-placeholder.ts'
import { MessageFrame, type MessageQueuePorts, MessageQueues } from './message-queues.ts'

export interface RelayPorts extends MessageQueuePorts {
  /** Other nodes that are alive, reachable or not. */
  peers(): Iterable<string>
  /** Sends the frame to edge nodes as well, without flow control. */
  toEdges?(frame: MessageFrame): void
  wake(): void
}

/** If one round has more bytes than this, they leave in several frames. */
export const FRAME_BYTES = 256 * 1024
const LENGTHS_BYTES = 8
const COUNT_BYTES = 4

export class PubsubRelay implements MessageRelay {
  /** Messages, once for each node they were sent to, came from, or could not be sent to. */
  readonly counters = { sent: 0, shardSent: 0, received: 0, shardReceived: 0, dropped: 0 }
  readonly queues: MessageQueues
  readonly #channels: Channels
  readonly #ports: RelayPorts
  readonly #messages = new ByteWriter()
  readonly #shardMessages = new ByteWriter()
  #count = 0
  #counts: ShardCounts | null = null

  constructor(channels: Channels, ports: RelayPorts) {
    this.#channels = channels
    this.#ports = ports
    this.queues = new MessageQueues(ports, (frame, isTaken) => this.#onSent(frame, isTaken))
  }

  publish(session: Session, args: Args): void {
    const messages = this.#messages
    const bytes = bytesOf(args)
    if (messages.length > 0 && messages.length + bytes > FRAME_BYTES) this.#send()
    if (this.#count === 0) this.#ports.wake()
    writeMessage(messages, args)
    this.#count++
    this.queues.onPublished(session, bytes)
  }

  publishToShard(session: Session, args: Args, receivers: number): void {
    this.#addToShard(session, args).add(new ReplyPlaceholder(session), receivers)
  }

  publishToShardUncounted(session: Session, args: Args): void {
    this.#addToShard(session, args).add(null, 0)
  }

  onTick(nowMs: number): void {
    this.queues.onTick(nowMs, this.#ports.peers())
  }

  /** Called at the end of each round. */
  flush(): void {
    if (this.#count > 0) this.#send()
    if (this.#counts !== null) this.#request(this.#counts)
  }

  /** Delivers another node's frame. If the frame is malformed, the messages before the error are delivered. */
  onMessages(count: number, bytes: Buffer, start: number, end: number): void {
    this.counters.received += count
    if (!this.#channels.hasListeners) return
    const input = new ByteReader(bytes, start, end)
    while (!input.isAtEnd) {
      const channel = readChannel(input)
      input.sized()
      if (!input.isBroken) this.#channels.publish(channel, bytes, input.start, input.stop)
    }
  }

  /** The reply to another node's frame; undefined: the frame is malformed. */
  onShardMessages(count: number, bytes: Buffer, start: number, end: number): ByteWriter | undefined {
    this.counters.shardReceived += count
    const answer = new ByteWriter()
    if (this.#channels.shardChannelCount === 0) return answer
    const input = new ByteReader(bytes, start, end)
    while (!input.isAtEnd) {
      const channel = readChannel(input)
      input.sized()
      if (input.isBroken) return undefined
      answer.u32(this.#channels.publishToShard(channel, bytes, input.start, input.stop))
    }
    return answer
  }

  #addToShard(session: Session, args: Args): ShardCounts {
    const messages = this.#shardMessages
    const bytes = bytesOf(args)
    if (this.#counts !== null && messages.length + bytes > FRAME_BYTES) this.#request(this.#counts)
    if (this.#counts === null) {
      this.#counts = new ShardCounts()
      this.#ports.wake()
    }
    writeMessage(messages, args)
    this.queues.onPublished(session, bytes)
    return this.#counts
  }

  #send(): void {
    const { bytes, length } = this.#messages
    const frame = new MessageFrame(this.#count, bytes, length, null)
    this.#count = 0
    this.queues.offer(this.#ports.peers(), frame)
    this.#ports.toEdges?.(frame)
    this.#messages.clear()
  }

  #request(counts: ShardCounts): void {
    const { bytes, length } = this.#shardMessages
    const { count } = counts
    this.#counts = null
    const peerIds = [...this.#ports.peers()]
    counts.awaitedCount = peerIds.length
    const frame = new MessageFrame(count, bytes, length, (answer, start, end) => {
      if (answer === undefined) this.counters.dropped += count
      counts.onAnswer(answer, start, end)
    })
    this.queues.offer(peerIds, frame)
    this.#ports.toEdges?.(frame)
    this.#shardMessages.clear()
    if (peerIds.length === 0) counts.fillIfDone()
  }

  #onSent({ count, counted }: MessageFrame, isTaken: boolean): void {
    if (!isTaken && counted !== null) counted(undefined, 0, 0)
    else if (!isTaken) this.counters.dropped += count
    else if (counted === null) this.counters.sent += count
    else this.counters.shardSent += count
  }
}

/** For one frame of shard channels: how many subscribers each message has reached, and the place of its reply. */
class ShardCounts {
  awaitedCount = 0
  readonly #places: (ReplyPlaceholder | null)[] = []
  readonly #receivers: number[] = []

  get count(): number {
    return this.#places.length
  }

  add(place: ReplyPlaceholder | null, receivers: number): void {
    this.#places.push(place)
    this.#receivers.push(receivers)
  }

  onAnswer(bytes: Buffer | undefined, start: number, end: number): void {
    this.awaitedCount--
    if (bytes !== undefined && end - start === this.count * COUNT_BYTES) {
      for (let i = 0; i < this.count; i++) this.#receivers[i]! += bytes.readUInt32LE(start + i * COUNT_BYTES)
    }
    this.fillIfDone()
  }

  fillIfDone(): void {
    if (this.awaitedCount > 0) return
    for (const [i, place] of this.#places.entries()) {
      place?.fill(Buffer.from(`:${this.#receivers[i]!}\r\n`, 'latin1'))
    }
  }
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
