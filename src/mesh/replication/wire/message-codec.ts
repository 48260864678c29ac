/**
 * Encodes the Raft messages.
 *
 *   u8 0 | all descriptors (descriptor-deltas.ts)
 *   u8 1 | shard ID | u32 term | commit position | u32 configuration term | u32 version | u8 0                 | body
 *                                                                                       | u8 1 | configuration | body
 *   u8 2 | changed descriptors | u8 reply wanted | history ID
 *
 * A body is an append or an ack (append-codec.ts), or `u8 2` and one of the rare bodies (layouts.ts).
 *
 * Every message carries its sender's configuration, but only the stamp is sent if the receiver is known to be as up to date.
 * That knowledge comes from the receiver's own messages, so losing or repeating a frame does no harm.
 */

import {
  type Configuration,
  type ConfigurationStamp,
  compareStamps,
  firstConfiguration,
  type ShardId,
} from '../../../raft/descriptor.ts'
import type { Entry } from '../../../raft/log/entry.ts'
import type { Position } from '../../../raft/log/position.ts'
import type { Body, Header, Message, Reused, ShardMessage } from '../../../raft/messages.ts'
import { ByteReader, type ByteWriter } from '../../../store/byte-writer.ts'
import { effectsEndOf } from '../store/batch-layout.ts'
import { type PayloadSpan, spanOf } from '../store/payload-span.ts'
import { ACK, APPEND, AppendReader, writeAck, writeAppend } from './append-codec.ts'
import { countAt, reject } from './codec.ts'
import type { DescriptorDeltas } from './descriptor-deltas.ts'
import * as layouts from './layouts.ts'

const [DESCRIPTORS, SHARD, CHANGED_DESCRIPTORS] = [0, 1, 2]
const RARE_BODY = 2
const SHARD_ID_BYTES = 16
const NO_BODY: Body = { type: 'outdated' }

/** The offsets in the header of a shard's message. */
const [ID_AT, TERM_AT, COMMIT_AT, STAMP_AT, HAS_CONFIGURATION_AT] = [1, 17, 21, 33, 41]
/** Without a configuration. */
export const HEADER_BYTES = 42

/** `known` is the stamp in the receiver's last message about the same shard. */
export function encodeMessage(
  message: Message,
  known: ConfigurationStamp | undefined,
  deltas: DescriptorDeltas,
  out: ByteWriter,
): void {
  if (message.type === 'descriptors') {
    out.u8(DESCRIPTORS)
    return deltas.write(out, message)
  }
  if (message.type === 'changed-descriptors') {
    out.u8(CHANGED_DESCRIPTORS)
    return layouts.changedDescriptors.write(out, message)
  }
  const { body, header } = message
  writeHeader(out, header, known === undefined || compareStamps(known, header.configuration) < 0)
  if (body.type === 'append') writeAppend(out, body)
  else if (body.type === 'ack') writeAck(out, body)
  else {
    out.u8(RARE_BODY)
    layouts.rareBody.write(out, body)
  }
}

function writeHeader(out: ByteWriter, header: Header, hasConfiguration: boolean): void {
  const { commit, configuration, shardId, term } = header
  const at = out.extend(HEADER_BYTES)
  const { view } = out
  view.setUint8(at, SHARD)
  for (let offset = 0; offset < SHARD_ID_BYTES; offset++)
    view.setUint8(at + ID_AT + offset, shardId.charCodeAt(offset))
  view.setUint32(at + TERM_AT, term, true)
  view.setUint32(at + COMMIT_AT, commit.term, true)
  view.setFloat64(at + COMMIT_AT + 4, commit.index, true)
  view.setUint32(at + STAMP_AT, configuration.term, true)
  view.setUint32(at + STAMP_AT + 4, configuration.version, true)
  view.setUint8(at + HAS_CONFIGURATION_AT, hasConfiguration ? 1 : 0)
  if (hasConfiguration) layouts.configuration.write(out, configuration)
}

/** Decodes the messages of all links into the same objects. */
export class MessageDecoder {
  readonly #configurationOf: (id: ShardId) => Configuration | undefined
  readonly #appends = new AppendReader()
  readonly #commit: Reused<Position> = { term: 0, index: 0 }
  readonly #header: Reused<Header> = {
    shardId: '',
    term: 0,
    configuration: firstConfiguration(0, []),
    commit: this.#commit,
  }
  readonly #message: Reused<ShardMessage> = { type: 'shard', header: this.#header, body: NO_BODY }

  constructor(configurationOf: (id: ShardId) => Configuration | undefined) {
    this.#configurationOf = configurationOf
  }

  /**
   * The result refers to the input's buffer, and is valid until `release`, which must precede the next call. It is undefined if the
   * input is malformed, which sets `isBroken`, or if it needs a configuration that this node does not have.
   */
  decode(input: ByteReader, deltas: DescriptorDeltas): Message | undefined {
    if (input.bytes[input.position] === SHARD) return this.#decodeShardMessage(input)
    const kind = input.u8()
    if (kind === DESCRIPTORS) return deltas.read(input)
    if (kind !== CHANGED_DESCRIPTORS) reject(input)
    const content = layouts.changedDescriptors.read(input)
    return isComplete(input) ? { type: 'changed-descriptors', ...content } : undefined
  }

  release(): void {
    this.#message.body = NO_BODY
    this.#appends.release()
  }

  #decodeShardMessage(input: ByteReader): ShardMessage | undefined {
    const header = this.#header
    const { bytes, position: at, view } = input
    if (!input.skip(HEADER_BYTES)) return undefined
    header.shardId = shardIdAt(bytes, at + ID_AT, header.shardId)
    header.term = view.getUint32(at + TERM_AT, true)
    this.#commit.term = view.getUint32(at + COMMIT_AT, true)
    this.#commit.index = countAt(input, at + COMMIT_AT + 4)
    const configuration =
      bytes[at + HAS_CONFIGURATION_AT] === 1
        ? layouts.configuration.read(input)
        : withStampAt(view, at + STAMP_AT, this.#configurationOf(header.shardId))
    const body = readBody(input, this.#appends)
    if (!isComplete(input) || configuration === undefined) return undefined
    // A member enters a term before it learns anything from that term.
    if (Math.max(configuration.term, lastTermIn(body)) > header.term || header.term >= layouts.TERM_MAX)
      return void reject(input)
    header.configuration = configuration
    this.#message.body = body
    return this.#message
  }
}

/** Looks at an encoded message without validating it. Returns false if it has a configuration. */
export function isAppendOrAck(bytes: Buffer, start: number, end: number): boolean {
  if (start + HEADER_BYTES >= end || bytes[start] !== SHARD || bytes[start + HAS_CONFIGURATION_AT] !== 0)
    return false
  return bytes[start + HEADER_BYTES] === APPEND || bytes[start + HEADER_BYTES] === ACK
}

/** Calls `onEffects` for each sequence of effects in a message that this node has encoded, in order. */
export function findEffects(
  bytes: Buffer,
  at: number,
  onEffects: (start: number, end: number) => void,
): void {
  if (bytes[at] !== SHARD) return
  const input = new ByteReader(bytes, at + HEADER_BYTES, bytes.length)
  if (bytes[at + HAS_CONFIGURATION_AT] === 1) layouts.configuration.read(input)
  const body = readBody(input, new AppendReader())
  const content = body.type === 'sync' ? body.frame : body
  const onBatch = (batch: PayloadSpan): void => onEffects(batch.start, effectsEndOf(batch))
  if ('chunk' in content) onBatch(spanOf(content.chunk.bytes))
  else if ('entries' in content) {
    for (const entry of content.entries) if (entry.kind === 'batch') onBatch(spanOf(entry.bytes))
  } else if ('images' in content) {
    for (const image of content.images) onEffects(spanOf(image.bytes).start, spanOf(image.bytes).end)
  }
}

function isComplete(input: ByteReader): boolean {
  if (input.position < input.end) reject(input)
  return !input.isBroken
}

function readBody(input: ByteReader, appends: AppendReader): Body {
  const tag = input.bytes[input.position]
  if (tag === APPEND) return appends.readAppend(input)
  if (tag === ACK) return appends.readAck(input)
  if (input.u8() !== RARE_BODY) reject(input)
  return layouts.rareBody.read(input)
}

/** Makes no new string if it is the ID of the previous message. */
function shardIdAt(bytes: Buffer, at: number, lastId: ShardId): ShardId {
  for (let offset = 0; offset < SHARD_ID_BYTES; offset++)
    if (bytes[at + offset] !== lastId.charCodeAt(offset))
      return bytes.toString('latin1', at, at + SHARD_ID_BYTES)
  return lastId
}

/** The sender's configuration, given its stamp. Undefined if it is newer than this node's. */
function withStampAt(view: DataView, at: number, own: Configuration | undefined): Configuration | undefined {
  if (own === undefined) return undefined
  const term = view.getUint32(at, true)
  const version = view.getUint32(at + 4, true)
  const age = own.term - term || own.version - version
  if (age < 0) return undefined
  // Nothing but the stamp is ever read of an older configuration.
  return age === 0 ? own : { ...own, term, version }
}

function lastTermIn(body: Body): number {
  if (body.type === 'append' || body.type === 'catch-up') return lastTermOf(body.entries)
  if (body.type !== 'sync') return 0
  const { frame } = body
  if (frame.kind === 'begin') return frame.base.history.terms.at(-1)?.term ?? 0
  return frame.kind === 'entries' ? lastTermOf(frame.entries) : 0
}

function lastTermOf(entries: readonly Entry[]): number {
  return entries.at(-1)?.term ?? 0
}
