/**
 * Entry point for every frame from a peer, as commands/dispatch.ts is for client requests. A frame passes through the
 * numbered steps below in order. No frame reaches a handler before its shape has been validated.
 */

import type { Buffer } from 'node:buffer'
import { areFields } from '../../gossip/index.ts'
import { viewOf } from '../../resp/index.ts'
import type { InputKind } from '../runtime/scheduling/pause.ts'
import { expandFrame } from './compression.ts'
import { headerLengthBytes } from './frame.ts'
import type { Exchange } from './frame-exchange.ts'
import type { LinkClose } from './link-close.ts'
import { EMPTY_BODY, type PeerChannel } from './link-ports.ts'
import type { Fields, FieldsOf } from './verb-spec.ts'
import {
  isOpenToEdgeKeys,
  linkVerbNumberMax,
  type ReplyFields,
  type VerbFields,
  type VerbSpec,
  verbs,
} from './verbs.ts'

/** The link on which a frame has arrived (link.ts). */
export interface ReceivingLink extends PeerChannel {
  readonly isUp: boolean
  readonly gracefulClose: LinkClose
  /** Defers a copy of the frame until its kind of input is no longer paused. */
  holdFrame(kind: InputKind, frame: Buffer): void
  onHandshakeFrame(number: number, fields: readonly unknown[], header: Buffer): void
  /** Returns the fields of the reply. */
  onPing(): ReplyFields<'ping'>
  onGoodbye(): void
  onMesh(fields: VerbFields<'mesh'>): void
}

/** Returns false if the frame cannot be decoded, in which case no further bytes may be read. */
export function dispatchFrame(
  link: ReceivingLink,
  exchange: Exchange,
  bytes: Buffer,
  start: number,
  end: number,
  isExpanded = false,
): boolean {
  const { counters, headers, pause, verbs: handlers } = exchange.context
  // 1. Decode the header: verb number, correlation ID (0 for one-way frames) and fields.
  const headerAt = start + headerLengthBytes
  const view = viewOf(bytes)
  const bodyAt = headerAt + view.getUint16(start)
  const fields = bodyAt <= end ? headers.decode(bytes, view, headerAt, bodyAt) : undefined
  if (fields === undefined) {
    link.onProtocolError('unreadable header')
    return false
  }
  const { correlation, verb: number } = headers
  if (number === verbs.compressed.number) {
    const zlib = isExpanded ? undefined : exchange.compression?.zlib
    const frame = zlib && expandFrame(bytes.subarray(bodyAt, end), zlib)
    if (frame !== undefined) return dispatchFrame(link, exchange, frame, 0, frame.length, true)
    link.onProtocolError('a compressed frame that is corrupt, too long or not negotiated')
    return false
  }
  // 2. A long script may have applied only some of its writes. Defer frames that could observe them (pause.ts).
  if (pause.isOn) {
    const kind = (link.isUp ? handlers.specOf(number)?.kind : undefined) ?? 'data'
    if (pause.holds(kind)) {
      link.holdFrame(kind, bytes.subarray(start, end))
      return true
    }
  }
  counters.framesIn++
  // 3. Until the peer is authenticated, every frame belongs to the handshake.
  if (!link.isUp) {
    link.onHandshakeFrame(number, fields, bytes.subarray(headerAt, bodyAt))
    return true
  }
  const error = dispatchVerb(link, exchange, number, correlation, fields, bytes, bodyAt, end)
  if (error !== '') link.onProtocolError(error)
  // This frame may have completed the last request keeping a gracefully closing link open. The next flush checks for
  // that.
  if (link.gracefulClose.isGoodbyeSent) exchange.scheduleFlush()
  return true
}

/** Returns an error message, or an empty string on success. */
function dispatchVerb(
  link: ReceivingLink,
  exchange: Exchange,
  number: number,
  correlation: number,
  fields: readonly unknown[],
  bytes: Buffer,
  bodyAt: number,
  end: number,
): string {
  const { arrival, counters, verbs: handlers } = exchange.context
  // 4. Validate a reply against its request's verb and pass it to the request's callback.
  if (number === verbs.reply.number) return exchange.onReply(correlation, fields, bytes, bodyAt, end)
  // 5. Refuse verbs that have no handler, but keep the link open.
  const spec = handlers.specOf(number)
  const handler = handlers.handlerOf(number)
  if (spec === undefined || (number > linkVerbNumberMax && handler === undefined)) {
    counters.unknownVerbs++
    if (correlation !== 0) exchange.putFailure(correlation, 'refused', 'unknown verb')
    return ''
  }
  // 6. Check the peer's permissions, the fields and the body length against the verb's definition (verbs.ts). An edge
  //    key is the restricted credential of an edge node, tied to one ACL user.
  if (link.peer.edgeUser !== undefined && !isOpenToEdgeKeys(spec))
    return `an edge key (user ${link.peer.edgeUser}) is not permitted to send ${spec.name}`
  if (link.peer.isEdge && spec.isForDataNodesOnly) return `an edge node is not permitted to send ${spec.name}`
  const isRequest = spec.reply !== undefined || number === verbs.failure.number
  if (
    !areFields(spec.fields, fields) ||
    end - bodyAt > spec.bodyBytesMax ||
    isRequest !== (correlation !== 0)
  )
    return `malformed ${spec.name} frame`
  // 7. Handle the link-level verbs: failure, mesh, fencing-token, ping and goodbye.
  if (handler === undefined) return handleLinkVerb(link, exchange, spec, correlation, fields)
  if (spec.isRoutine !== true) {
    counters.workFrames++
    exchange.context.onWork()
  }
  // 8. Refuse a request if the peer has too many in flight or is not reading its replies.
  if (correlation !== 0) {
    if (exchange.inboundRequests.has(correlation))
      return 'duplicate number of a request that is still pending'
    if (!exchange.admitRequest(correlation, spec)) return ''
  }
  // 9. Call the verb's handler, which validates the body and consumes any preceding trace contexts.
  arrival.set(correlation, fields, bytes, bodyAt, end)
  handler(link, arrival)
  arrival.clear()
  return ''
}

/** Returns an error message, or an empty string on success. `fields` must have been validated against `spec`. */
function handleLinkVerb(
  link: ReceivingLink,
  exchange: Exchange,
  spec: VerbSpec,
  correlation: number,
  fields: Fields,
): string {
  if (isVerb(verbs.failure, spec, fields)) exchange.onFailure(correlation, ...fields)
  else if (isVerb(verbs.mesh, spec, fields)) link.onMesh(fields)
  // An acceptor that refuses the dialer's mesh sends its welcome first, so the dialer may already consider the link up.
  else if (isVerb(verbs.refusal, spec, fields)) link.onHandshakeFrame(spec.number, fields, EMPTY_BODY)
  else if (isVerb(verbs.fencingToken, spec, fields)) {
    const [generation, peerMs] = fields
    link.fencing.onToken(generation, peerMs, exchange.context.ports.monotonicMs())
  } else if (spec.reply === undefined) return `${spec.name} frame after the handshake`
  else {
    const replyFields = isVerb(verbs.ping, spec, fields) ? link.onPing() : []
    exchange.put(verbs.reply, correlation, replyFields, EMPTY_BODY, 0, 0)
  }
  if (isVerb(verbs.goodbye, spec, fields)) link.onGoodbye()
  return ''
}

/** Narrows the type of fields that were validated against `actual`. */
function isVerb<Spec extends VerbSpec>(
  expected: Spec,
  actual: VerbSpec,
  _fields: Fields,
): _fields is FieldsOf<Spec> {
  return actual.number === expected.number
}
