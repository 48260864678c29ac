/**
 * Wire format for forwarded requests and their replies.
 *
 *   requests   u32 count | u32 frame | { u16 head | u32 client flags }*    | concatenated raw requests
 *   replies    u32 count | { u32 length }*                                 | concatenated raw replies
 *   early      u32 2^32 - 1 | f64 index | f64 number                       | replies
 *
 * `head` is a per-request header with the database index and flags. Requests and replies are sent as RESP bytes without
 * re-encoding. The client flags carry the session state that the primary needs: the protocol version, whether reads
 * update the access time or are tracked, the consistency levels, and a number identifying the client. A reply of length DEFERRED is
 * fetched later (reply-backlog.ts). Early replies are valid once the coordinator has applied the log up to the index; otherwise
 * it queries their outcome by number (early-replies.ts).
 */
import { copyBytes } from '../../../../resp/index.ts'
import { LEVELS, type Level } from '../../../redis/session/consistency-level.ts'
import { empty } from '../../../runtime/scheduling/reused-lists.ts'
import type { ByteWriter } from '../../../store/byte-writer.ts'

/** Request count and frame number. */
const PREFIX_BYTES = 8
const HEAD_BYTES = 6
/** Header flag: the request is read-only, so it can safely be rerun or skipped. */
const IS_READ = 128
/** Header flag: another primary stopped responding while it may have been running this request. */
const IS_FAILOVER = 64
/** Header flag: the first in a group of retries that one client sends to this node (client-order.ts). */
const IS_FIRST_RETRY = 32
/**
 * Header flag: the coordinator recognizes the receiver as the slot's elected primary, which counts as a ReadIndex
 * confirmation (read-rounds.ts).
 */
export const HAS_VOTE = 256
/** Header flag: the coordinator wants to cache the reply (reply-cache/fill-trailer.ts). */
export const IS_FILL = 512
const DEFERRED = 0xffffffff

const PROTOCOL_3 = 1
const NO_TOUCH = 2
const WRITE_LEVEL_SHIFT = 2
const READ_LEVEL_SHIFT = 4
const IS_HTTP = 64
const TRACKS_READS = 128
const CLIENT_SHIFT = 8
/** Two clients may get the same number. Their requests are then ordered as if from one client, which is harmless. */
export const CLIENTS = 2 ** 23

export interface ClientFlags {
  readonly id: number
  protocol: 2 | 3
  isNoTouch: boolean
  isHttp: boolean
  writeLevel: Level
  readLevel: Level
  readonly tracker?: { readonly tracksReads: boolean } | null
}

export function clientFlagsOf(session: Readonly<ClientFlags>): number {
  return (
    ((session.id % CLIENTS) << CLIENT_SHIFT) |
    (session.protocol === 3 ? PROTOCOL_3 : 0) |
    (session.isNoTouch ? NO_TOUCH : 0) |
    (session.isHttp ? IS_HTTP : 0) |
    (session.tracker?.tracksReads === true ? TRACKS_READS : 0) |
    (levelIndex(session.writeLevel) << WRITE_LEVEL_SHIFT) |
    (levelIndex(session.readLevel) << READ_LEVEL_SHIFT)
  )
}

export function tracksReads(clientFlags: number): boolean {
  return (clientFlags & TRACKS_READS) !== 0
}

export function withQuorumRead(clientFlags: number): number {
  return (clientFlags & ~(3 << READ_LEVEL_SHIFT)) | (levelIndex('quorum') << READ_LEVEL_SHIFT)
}

/** Returns the level's index in LEVELS. */
function levelIndex(level: Level): number {
  return level === 'one' ? 0 : level === 'quorum' ? 1 : 2
}

/** Several times faster than `Buffer.readUInt32LE`. */
function u32At(bytes: Buffer, at: number): number {
  return (bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16) | (bytes[at + 3]! << 24)) >>> 0
}

/** Clears the client number, marking the request as internal. */
export function withoutClient(clientFlags: number): number {
  return clientFlags % 2 ** CLIENT_SHIFT
}

/** Returns the client number, or 0 for an internal request. */
export function clientOf(clientFlags: number): number {
  return clientFlags >>> CLIENT_SHIFT
}

/** Returns the last id that was given out with this client number. Earlier ones are multiples of CLIENTS lower. */
export function newestIdOfClient(client: number, latestId: number): number {
  const remainder = latestId % CLIENTS
  return latestId - remainder + client - (client > remainder ? CLIENTS : 0)
}

/** Returns the latest id with this client number that satisfies `isKnown`, or undefined if the client has disconnected. */
export function idOfClient(
  client: number,
  latestId: number,
  isKnown: (id: number) => boolean,
): number | undefined {
  for (let id = newestIdOfClient(client, latestId); id > 0; id -= CLIENTS) {
    if (isKnown(id)) return id
  }
  return undefined
}

export function headOf(
  database: number,
  isWrite: boolean,
  isFailover: boolean,
  isFirstRetry = false,
): number {
  return (
    database | (isWrite ? 0 : IS_READ) | (isFailover ? IS_FAILOVER : 0) | (isFirstRetry ? IS_FIRST_RETRY : 0)
  )
}

export function writeHead(head: number, clientFlags: number, heads: ByteWriter): void {
  heads.u16(head)
  heads.u32(clientFlags)
}

/** Returns the header of request `i` in a frame. */
export function headAt(heads: Buffer, i: number): number {
  return heads[i * HEAD_BYTES]! | (heads[i * HEAD_BYTES + 1]! << 8)
}

export function clientFlagsAt(heads: Buffer, i: number): number {
  return u32At(heads, i * HEAD_BYTES + 2)
}

export function databaseOf(head: number): number {
  return head & 15
}

export function isRead(head: number): boolean {
  return (head & IS_READ) !== 0
}

export function hasFailedOver(head: number): boolean {
  return (head & IS_FAILOVER) !== 0
}

export function isFirstRetry(head: number): boolean {
  return (head & IS_FIRST_RETRY) !== 0
}

export function protocolOf(clientFlags: number): 2 | 3 {
  return (clientFlags & PROTOCOL_3) !== 0 ? 3 : 2
}

export function isNoTouch(clientFlags: number): boolean {
  return (clientFlags & NO_TOUCH) !== 0
}

export function isHttp(clientFlags: number): boolean {
  return (clientFlags & IS_HTTP) !== 0
}

export function writeLevelOf(clientFlags: number): Level {
  return LEVELS[(clientFlags >>> WRITE_LEVEL_SHIFT) & 3] ?? 'quorum'
}

export function readLevelOf(clientFlags: number): Level {
  return LEVELS[(clientFlags >>> READ_LEVEL_SHIFT) & 3] ?? 'one'
}

export function writeRequests(
  count: number,
  frame: number,
  heads: ByteWriter,
  raws: ByteWriter,
  body: ByteWriter,
): void {
  body.reserve(PREFIX_BYTES + heads.length + raws.length)
  body.u32(count)
  body.u32(frame)
  body.raw(heads.bytes, 0, heads.length)
  body.raw(raws.bytes, 0, raws.length)
}

/** Builds a frame body containing a single request. */
export function requestBody(head: number, clientFlags: number, raw: Buffer): Buffer {
  const body = Buffer.allocUnsafe(PREFIX_BYTES + HEAD_BYTES + raw.length)
  body.writeUInt32LE(1, 0)
  body.writeUInt32LE(0, 4)
  body.writeUInt16LE(head & 0xffff, PREFIX_BYTES)
  body.writeUInt32LE(clientFlags, PREFIX_BYTES + 2)
  raw.copy(body, PREFIX_BYTES + HEAD_BYTES)
  return body
}

/** Returns the offset of the raw requests, or -1 if the body is malformed. */
export function rawRequestsOffset(body: Buffer, start = 0, end = body.length): number {
  if (end - start < PREFIX_BYTES) return -1
  const at = start + PREFIX_BYTES + countOf(body, start) * HEAD_BYTES
  return at <= end ? at : -1
}

export function countOf(body: Buffer, start: number): number {
  return u32At(body, start)
}

export function frameNumberOf(body: Buffer, start = 0): number {
  return u32At(body, start + 4)
}

/** Copies the request headers of a well-formed frame, reusing `scratch` if they fit. */
export function copyHeads(body: Buffer, start: number, scratch: Buffer): Buffer {
  const length = countOf(body, start) * HEAD_BYTES
  const heads = length <= scratch.length ? scratch : Buffer.allocUnsafe(2 * length)
  copyBytes(body, start + PREFIX_BYTES, start + PREFIX_BYTES + length, heads, 0)
  return heads
}

/** `deferred`: indexes of the replies to leave out, ascending. They are fetched later. */
export function writeReplies(
  bytes: Uint8Array,
  ends: readonly number[],
  deferred: readonly number[],
  body: ByteWriter,
): void {
  body.u32(ends.length)
  let start = 0
  let next = 0
  for (let at = 0; at < ends.length; at++) {
    const isDeferred = next < deferred.length && deferred[next] === at
    if (isDeferred) next++
    body.u32(isDeferred ? DEFERRED : ends[at]! - start)
    start = ends[at]!
  }
  let from = 0
  for (const at of deferred) {
    body.raw(bytes, from, at === 0 ? 0 : ends[at - 1]!)
    from = ends[at]!
  }
  body.raw(bytes, from, start)
}

/** Sentinel count: this frame was not run because an earlier one is missing. Followed by the last accepted frame number. */
const OUT_OF_ORDER = 0xfffffffe
const OUT_OF_ORDER_BYTES = 8

export function writeOutOfOrder(lastAccepted: number, body: ByteWriter): void {
  body.u32(OUT_OF_ORDER)
  body.u32(lastAccepted)
}

/** Returns the last frame number that the peer accepted, or undefined if this is not an out-of-order response. */
export function lastAcceptedOf(bytes: Buffer, start: number, end: number): number | undefined {
  if (end - start !== OUT_OF_ORDER_BYTES || u32At(bytes, start) !== OUT_OF_ORDER) return undefined
  return u32At(bytes, start + 4)
}

/** Sentinel count: early replies follow. */
const EARLY = 0xffffffff
export const EARLY_BYTES = 4 + 8 + 8

export function writeEarlyPrefix(index: number, number: number, body: ByteWriter): void {
  body.u32(EARLY)
  body.f64(index)
  body.f64(number)
}

/** Parses the early-reply prefix. Returns undefined if the replies are final. */
export function parseEarlyPrefix(
  bytes: Buffer,
  start: number,
  end: number,
): { readonly index: number; readonly number: number } | undefined {
  if (end - start < EARLY_BYTES || u32At(bytes, start) !== EARLY) return undefined
  return { index: bytes.readDoubleLE(start + 4), number: bytes.readDoubleLE(start + 12) }
}

/**
 * Returns the start offset of the first reply followed by the end offset of each reply, or undefined unless the bytes
 * hold exactly `count` replies.
 */
export function replyEndsOf(
  bytes: Buffer,
  start: number,
  end: number,
  count: number,
  ends: number[] = [],
): readonly number[] | undefined {
  let at = start + 4 + count * 4
  if (at > end || u32At(bytes, start) !== count) return undefined
  empty(ends)
  ends.push(at)
  for (let i = 0; i < count; i++) {
    const length = u32At(bytes, start + 4 + i * 4)
    if (length !== DEFERRED) at += length
    if (at > end) return undefined
    ends.push(at)
  }
  return at === end ? ends : undefined
}

/** Returns a copy of the reply, or undefined unless the bytes hold exactly one. */
export function replyOf(bytes: Buffer, end: number): Buffer | undefined {
  const ends = replyEndsOf(bytes, 0, end, 1)
  return ends === undefined ? undefined : Buffer.from(bytes.subarray(ends[0]!, ends[1]!))
}

/** Is reply `i` of the reply frame that begins at `start` deferred? */
export function isDeferred(bytes: Buffer, start: number, i: number): boolean {
  return u32At(bytes, start + 4 + i * 4) === DEFERRED
}
