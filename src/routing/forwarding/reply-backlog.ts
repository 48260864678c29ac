/**
 * Reply backlog [Machine]: flow control for clients of other nodes that request much. What such a client has requested
 * beyond a limit is kept here, in order, and runs when the client's node fetches it (reply-fetcher.ts):
 *
 *   frame      GET big  GET big  GET big | GET small (of another client)
 *   replies    reply    deferred deferred| reply
 *   fetch      -> pieces of the next replies, as many bytes as the client's node has asked for
 *
 * So the replies of other clients never queue behind many long ones, and a reply that no client reads is not even built.
 */
import { assertionFailed } from '../../assertion.ts'
import type { Clock } from '../../scheduling/clock.ts'
import { ByteWriter } from '../../store/byte-writer.ts'
import { clientOf, isRead, writeHead, writeRequests } from './forward-codec.ts'
import type { ReplyFlowControl } from './forwarded-requests.ts'
import {
  Backlog,
  type BacklogLimits,
  BatchFlowControl,
  type DeferredReply,
  type DeferredRequest,
  FrameFlowControl,
} from './reply-flow-control.ts'

export interface BacklogPorts {
  readonly clock: Clock
  /** Bytes queued for a peer that the network has not taken yet; undefined: there is no link. */
  queuedBytesTo(peerId: string): number | undefined
  /** Runs requests of a peer's client as a frame of their own; `done` may come within the call. */
  run(peerId: string, body: Buffer, flow: ReplyFlowControl, done: () => void): void
  /** This buffer is no longer read and may be reused. */
  give(buffer: Buffer): void
}

type Backlogs = Map<number, Backlog>

/** Limits for the requests that run in one go. */
const RUN_COUNT_MAX = 256
const RUN_BYTES_MAX = 1024 * 1024

const heads = new ByteWriter()
const raws = new ByteWriter()
const body = new ByteWriter()

export class ReplyBacklog {
  limits: BacklogLimits = {
    replyBytes: 256 * 1024,
    answerBytes: 2 * 2 ** 20,
    longBytes: 64 * 1024,
    runMs: 5,
    queuedBytes: 4 * 2 ** 20,
    heldBytes: 64 * 2 ** 20,
    restMs: 300_000,
  }
  readonly counters = { deferred: 0, takenBack: 0, cancelled: 0 }
  /** Requests that wait. */
  count = 0
  /** Bytes of the replies that wait. */
  heldBytes = 0
  readonly clock: Clock
  readonly #ports: BacklogPorts
  readonly #byPeer = new Map<string, Backlogs>()

  constructor(ports: BacklogPorts) {
    this.clock = ports.clock
    this.#ports = ports
  }

  /** Decides what of a frame of this peer is deferred. */
  flowOf(peerId: string, frame: number): ReplyFlowControl {
    return new FrameFlowControl(this, peerId, frame)
  }

  isBehind(peerId: string): boolean {
    return this.#byPeer.has(peerId)
  }

  isFull(peerId: string): boolean {
    return (this.#ports.queuedBytesTo(peerId) ?? 0) > this.limits.queuedBytes
  }

  /** Without a link, deferred replies cannot be fetched. */
  isReachable(peerId: string): boolean {
    return this.#ports.queuedBytesTo(peerId) !== undefined
  }

  of(peerId: string, client: number): Backlog | undefined {
    return this.#byPeer.get(peerId)?.get(client)
  }

  keepRequest(peerId: string, request: DeferredRequest): void {
    this.#open(peerId, clientOf(request.clientFlags)).requests.push(request)
    this.count++
    this.counters.deferred++
  }

  keepReply(peerId: string, client: number, reply: DeferredReply): void {
    this.hold(this.#open(peerId, client), reply)
  }

  hold(backlog: Backlog, reply: DeferredReply): void {
    reply.source.repliesCount++
    backlog.replies.push(reply)
    this.heldBytes += reply.length
  }

  /**
   * Replies with `bytes` of a client's next replies; 0: the client has left. `callback` gets an empty body if nothing is
   * known of the client. It may be called within the call.
   */
  serve(
    peerId: string,
    client: number,
    bytes: number,
    callback: (body: Buffer, length: number) => void,
  ): void {
    const backlog = this.of(peerId, client)
    if (backlog === undefined || bytes === 0) {
      if (backlog !== undefined) this.#cancel(peerId, client, backlog)
      return callback(body.bytes, 0)
    }
    backlog.usedMs = this.clock.monotonicMs()
    const answer = (): void => {
      body.clear()
      this.#takePieces(backlog, bytes)
      this.#closeEmpty(peerId, client, backlog)
      callback(body.bytes, body.length)
    }
    if (backlog.replies.length > 0 || backlog.isRunning) answer()
    else this.#run(peerId, client, backlog, bytes, answer)
  }

  /** Cancels what is never fetched: the client's node got the reply to the frame too late, or the client had left. */
  onTick(nowMs: number): void {
    for (const [peerId, backlogs] of this.#byPeer) {
      for (const [client, backlog] of backlogs) {
        if (nowMs - backlog.usedMs < this.limits.restMs) continue
        backlog.usedMs = nowMs
        this.#cancel(peerId, client, backlog)
      }
    }
  }

  /** The link to a peer is down: its clients will fetch nothing more. */
  forget(peerId: string): void {
    for (const backlog of this.#byPeer.get(peerId)?.values() ?? []) {
      backlog.isForgotten = true
      this.count -= backlog.requests.splice(0).length
      this.#dropReplies(backlog)
    }
    this.#byPeer.delete(peerId)
  }

  #open(peerId: string, client: number): Backlog {
    let backlogs = this.#byPeer.get(peerId)
    if (backlogs === undefined) this.#byPeer.set(peerId, (backlogs = new Map()))
    let backlog = backlogs.get(client)
    if (backlog === undefined) backlogs.set(client, (backlog = new Backlog()))
    backlog.usedMs = this.clock.monotonicMs()
    return backlog
  }

  #closeEmpty(peerId: string, client: number, backlog: Backlog): void {
    if (backlog.requests.length > 0 || backlog.replies.length > 0 || backlog.isRunning) return
    const backlogs = this.#byPeer.get(peerId)
    if (backlogs?.get(client) !== backlog) return
    backlogs.delete(client)
    if (backlogs.size === 0) this.#byPeer.delete(peerId)
  }

  #run(peerId: string, client: number, backlog: Backlog, bytes: number, done: () => void): void {
    if (backlog.isRunning) assertionFailed('The deferred requests of a client run in order.', { client })
    const batch = takeBatch(backlog.requests)
    this.count -= batch.length
    if (this.count < 0) assertionFailed('Each deferred request is counted.', { count: this.count })
    backlog.isRunning = true
    const flow = new BatchFlowControl(this, backlog, batch, bytes)
    this.#ports.run(peerId, writeBatch(batch), flow, () => {
      backlog.isRunning = false
      if (backlog.isForgotten) return this.#dropReplies(backlog)
      const left = batch.slice(flow.runCount)
      backlog.requests = [...left, ...backlog.requests]
      this.count += left.length
      done()
      if (backlog.isGone && !backlog.isRunning) this.#cancel(peerId, client, backlog)
    })
  }

  /** Cancels the client's reads; its writes still run. */
  #cancel(peerId: string, client: number, backlog: Backlog): void {
    backlog.isGone = true
    this.#dropReplies(backlog)
    if (backlog.isRunning) return
    const writes = backlog.requests.filter(({ head }) => !isRead(head))
    this.counters.cancelled += backlog.requests.length - writes.length
    this.count -= backlog.requests.length - writes.length
    backlog.requests = writes
    if (writes.length === 0) this.#closeEmpty(peerId, client, backlog)
    else this.#run(peerId, client, backlog, this.limits.replyBytes, () => {})
  }

  #dropReplies(backlog: Backlog): void {
    for (const reply of backlog.replies.splice(0)) this.#release(reply)
  }

  #takePieces(backlog: Backlog, bytes: number): void {
    const { replies } = backlog
    let left = bytes
    let takenCount = 0
    body.reserve(Math.min(bytes, replies[0]?.length ?? 0))
    while (takenCount < replies.length && left > 0) {
      const reply = replies[takenCount]!
      const { end, frame, length, place, source, start } = reply
      const pieceEnd = Math.min(end, start + left)
      body.u32(frame)
      body.u32(place)
      body.u32(length)
      body.u32(start - (end - length))
      body.sized(source.buffer, start, pieceEnd)
      left -= pieceEnd - start
      reply.start = pieceEnd
      if (pieceEnd < end) break
      this.#release(reply)
      takenCount++
    }
    replies.splice(0, takenCount)
  }

  #release({ length, source }: DeferredReply): void {
    this.heldBytes -= length
    if (--source.repliesCount < 0 || this.heldBytes < 0) assertionFailed('A reply is released only once.')
    if (source.repliesCount === 0) this.#ports.give(source.buffer)
  }
}

/** Takes as many requests as may run in one go. */
function takeBatch(requests: DeferredRequest[]): readonly DeferredRequest[] {
  let bytes = 0
  let count = 0
  while (count < requests.length && count < RUN_COUNT_MAX && bytes < RUN_BYTES_MAX) {
    bytes += requests[count]!.raw.length
    count++
  }
  return requests.splice(0, count)
}

function writeBatch(batch: readonly DeferredRequest[]): Buffer {
  for (const writer of [heads, raws, body]) writer.clear()
  for (const { head, clientFlags, raw } of batch) {
    writeHead(head, clientFlags, heads)
    raws.raw(raw, 0, raw.length)
  }
  writeRequests(batch.length, 0, heads, raws, body)
  return body.copy()
}
