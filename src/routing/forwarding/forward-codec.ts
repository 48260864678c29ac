/**
 * Forward codec [Rule]: requests on their way to the primary of their keys, and the replies on their way back.
 *
 *   requests   u32 count | u32 frame | { u16 head | u32 client flags }*    | raw requests, one behind the other
 *   replies    u32 count | { u32 length }*                                 | raw replies, one behind the other
 *   early      u32 2^32 - 1 | f64 batch | f64 number                       | replies
 *
 * A head is the database and some flags. Requests and replies travel as protocol bytes and are not encoded anew. The client flags tell the primary what it must
 * know of the client: its protocol, whether its reads refresh the access clock, its consistency levels, and a number that
 * tells it from other clients. A reply of length DEFERRED comes later (reply-backlog.ts). Early replies are valid once the
 * coordinator has applied a batch; else it asks for their outcome by number (early-replies.ts).
 */
import { copyBytes } from '../../../resp/index.ts'
import { empty } from '../../scheduling/reused-lists.ts'
import { LEVELS, type Level } from '../../session/consistency-level.ts'
import type { ByteWriter } from '../../store/byte-writer.ts'

/** Count of requests, and number of the frame. */
const PREFIX_BYTES = 8
const HEAD_BYTES = 6
/** Flag in the head: the request changes nothing, so it may run again or not at all. */
const IS_READ = 128
/** Flag in the head: another primary fell silent while it may have run this request. */
const IS_FAILOVER = 64
/** Flag in the head: the first of the requests of one client that have come back, and leave again for this node (client-order.ts). */
const IS_FIRST_RETRY = 32
/** Flag in the head: the write goes to the next primary if it leaves no trace (in-doubt-frames.ts). */
export const IS_REPEATABLE = 16
/** Flag in the head: the coordinator has promised the slot of the request to the receiver (read-index.ts). */
export const HAS_VOTE = 256
const DEFERRED = 0xffffffff

const PROTOCOL_3 = 1
const NO_TOUCH = 2
const WRITE_LEVEL_SHIFT = 2
const READ_LEVEL_SHIFT = 4
const IS_HTTP = 64
const CLIENT_SHIFT = 7
/** Two clients may get the same number: their requests then run in one common order, which is harmless. */
export const CLIENTS = 2 ** 24

export interface ClientFlags {
  readonly id: number
  protocol: 2 | 3
  isNoTouch: boolean
  isHttp: boolean
  writeLevel: Level
  readLevel: Level
}

export function clientFlagsOf(session: Readonly<ClientFlags>): number {
  return (
    ((session.id % CLIENTS) << CLIENT_SHIFT) |
    (session.protocol === 3 ? PROTOCOL_3 : 0) |
    (session.isNoTouch ? NO_TOUCH : 0) |
    (session.isHttp ? IS_HTTP : 0) |
    (numberOf(session.writeLevel) << WRITE_LEVEL_SHIFT) |
    (numberOf(session.readLevel) << READ_LEVEL_SHIFT)
  )
}

/** The place in LEVELS. */
function numberOf(level: Level): number {
  return level === 'one' ? 0 : level === 'quorum' ? 1 : 2
}

/** Several times as fast as the method of Buffer. */
function u32At(bytes: Buffer, at: number): number {
  return (bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16) | (bytes[at + 3]! << 24)) >>> 0
}

/** The same flags for a request that the node itself makes. */
export function withoutClient(clientFlags: number): number {
  return clientFlags % 2 ** CLIENT_SHIFT
}

/** The client's number; 0: the request was made by the node itself. */
export function clientOf(clientFlags: number): number {
  return clientFlags >>> CLIENT_SHIFT
}

/** The latest id with this client number that `isKnown`; undefined: the client has left. */
export function idOfClient(
  client: number,
  latestId: number,
  isKnown: (id: number) => boolean,
): number | undefined {
  const rest = latestId % CLIENTS
  for (let id = latestId - rest + client - (client > rest ? CLIENTS : 0); id > 0; id -= CLIENTS) {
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

/** The head of request `i` of a frame. */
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

export function isRepeatable(head: number): boolean {
  return (head & IS_REPEATABLE) !== 0
}

/** Is any request of this well-formed frame repeatable? */
export function hasRepeatable(body: Buffer, start: number, end: number): boolean {
  for (let at = rawsAt(body, start, end) - HEAD_BYTES; at >= start + PREFIX_BYTES; at -= HEAD_BYTES)
    if (isRepeatable(body[at]!)) return true
  return false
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

/** A body of one request. */
export function requestBody(head: number, clientFlags: number, raw: Buffer): Buffer {
  const body = Buffer.allocUnsafe(PREFIX_BYTES + HEAD_BYTES + raw.length)
  body.writeUInt32LE(1, 0)
  body.writeUInt32LE(0, 4)
  body.writeUInt16LE(head & 0xffff, PREFIX_BYTES)
  body.writeUInt32LE(clientFlags, PREFIX_BYTES + 2)
  raw.copy(body, PREFIX_BYTES + HEAD_BYTES)
  return body
}

/** Where the raw requests begin; -1: the body is malformed. */
export function rawsAt(body: Buffer, start = 0, end = body.length): number {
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

/** Copies the heads of a well-formed frame: into `spare`, if they fit. */
export function copyHeads(body: Buffer, start: number, spare: Buffer): Buffer {
  const length = countOf(body, start) * HEAD_BYTES
  const heads = length <= spare.length ? spare : Buffer.allocUnsafe(2 * length)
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

/** In place of the count: a frame before this one is missing, so this one was not run. The last frame taken follows. */
const OUT_OF_ORDER = 0xfffffffe
const OUT_OF_ORDER_BYTES = 8

export function writeOutOfOrder(lastTaken: number, body: ByteWriter): void {
  body.u32(OUT_OF_ORDER)
  body.u32(lastTaken)
}

/** Number of the last frame that the peer has taken; undefined: no frame is missing. */
export function lastTakenOf(bytes: Buffer, start: number, end: number): number | undefined {
  if (end - start !== OUT_OF_ORDER_BYTES || u32At(bytes, start) !== OUT_OF_ORDER) return undefined
  return u32At(bytes, start + 4)
}

/** In place of the count: early replies follow. */
const EARLY = 0xffffffff
export const EARLY_BYTES = 4 + 8 + 8

export function writeEarly(batch: number, number: number, body: ByteWriter): void {
  body.u32(EARLY)
  body.f64(batch)
  body.f64(number)
}

/** Undefined: these replies are final. */
export function earlyOf(
  bytes: Buffer,
  start: number,
  end: number,
): { readonly batch: number; readonly number: number } | undefined {
  if (end - start < EARLY_BYTES || u32At(bytes, start) !== EARLY) return undefined
  return { batch: bytes.readDoubleLE(start + 4), number: bytes.readDoubleLE(start + 12) }
}

/** Where the first reply begins, then where each reply ends; undefined: these bytes are not `count` replies. */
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

/** A copy of the only reply; undefined: these bytes are not one reply. */
export function replyOf(bytes: Buffer, end: number): Buffer | undefined {
  const ends = replyEndsOf(bytes, 0, end, 1)
  return ends === undefined ? undefined : Buffer.from(bytes.subarray(ends[0]!, ends[1]!))
}

/** Is reply `i` of the reply frame that begins at `start` deferred? */
export function isDeferred(bytes: Buffer, start: number, i: number): boolean {
  return u32At(bytes, start + 4 + i * 4) === DEFERRED
}
