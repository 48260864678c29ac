/**
 * Encodes the Raft messages.
 *
 *   u8 0 | all descriptors (descriptor-deltas.ts)
 *   u8 1 | shard ID | u32 term | commit position | u32 configuration term | u32 version | u8 0                 | body
 *                                                                                       | u8 1 | configuration | body
 *   u8 2 | changed descriptors | u8 reply wanted | history ID
 *
 * Every message carries its sender's configuration, but only the stamp is sent if the receiver is known to be as up to date.
 * That knowledge comes from the receiver's own messages, so losing or repeating a frame does no harm.
 */

import { type Configuration, compareStamps, type ShardId } from '../../../raft/descriptor.ts'
import type { Entry } from '../../../raft/log/entry.ts'
import type { Body, Header, Message } from '../../../raft/messages.ts'
import { ByteReader, type ByteWriter } from '../../../store/byte-writer.ts'
import { effectsEndOf } from '../store/batch-layout.ts'
import { type PayloadSpan, spanOf } from '../store/payload-span.ts'
import { count, flag, reject } from './codec.ts'
import type { DescriptorDeltas } from './descriptor-deltas.ts'
import * as layouts from './layouts.ts'

const [DESCRIPTORS, SHARD, CHANGED_DESCRIPTORS] = [0, 1, 2]
const SHARD_ID_BYTES = 16
const TERM_AND_COMMIT_BYTES = 4 + 4 + 8
const STAMP_BYTES = 4 + 4

/** `received` is the header of the receiver's last message about the same shard. */
export function encodeMessage(
  message: Message,
  received: Header | undefined,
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
  const { commit, configuration, shardId, term } = message.header
  const isKnown = received?.shardId === shardId && compareStamps(received.configuration, configuration) >= 0
  out.u8(SHARD)
  for (let at = 0; at < SHARD_ID_BYTES; at++) out.u8(shardId.charCodeAt(at))
  out.u32(term)
  out.u32(commit.term)
  out.f64(commit.index)
  out.u32(configuration.term)
  out.u32(configuration.version)
  flag.write(out, !isKnown)
  if (!isKnown) layouts.configuration.write(out, configuration)
  layouts.body.write(out, message.body)
}

/**
 * The result refers to the input's buffer. It is undefined if the input is malformed, which sets `isBroken`, or if it needs a
 * configuration that this node does not have. `lastId` is a likely shard ID, which saves making a string.
 */
export function decodeMessage(
  input: ByteReader,
  lastId: ShardId,
  deltas: DescriptorDeltas,
  configurationOf: (id: ShardId) => Configuration | undefined,
): Message | undefined {
  const kind = input.u8()
  if (kind === DESCRIPTORS) return deltas.read(input)
  if (kind === CHANGED_DESCRIPTORS) {
    const content = layouts.changedDescriptors.read(input)
    return isComplete(input) ? { type: 'changed-descriptors', ...content } : undefined
  }
  const shardId = readShardId(input, lastId)
  const term = input.u32()
  const commit = { term: input.u32(), index: count.read(input) }
  const configuration = readConfiguration(input, configurationOf(shardId))
  const body = layouts.body.read(input)
  if (!isComplete(input) || configuration === undefined) return undefined
  // A member enters a term before it learns anything from that term.
  if (Math.max(configuration.term, lastTermIn(body)) > term || term >= layouts.TERM_MAX) reject(input)
  return input.isBroken
    ? undefined
    : { type: 'shard', header: { shardId, term, configuration, commit }, body }
}

/** Looks at an encoded message without validating it. Returns false if it has a configuration. */
export function isAppendOrAck(bytes: Buffer, start: number, end: number): boolean {
  const flagAt = start + 1 + SHARD_ID_BYTES + TERM_AND_COMMIT_BYTES + STAMP_BYTES
  if (flagAt + 1 >= end || bytes[start] !== SHARD || bytes[flagAt] !== 0) return false
  return bytes[flagAt + 1] === layouts.APPEND || bytes[flagAt + 1] === layouts.ACK
}

/** Calls `onEffects` for each sequence of effects in a message that this node has encoded, in order. */
export function findEffects(message: Buffer, onEffects: (start: number, end: number) => void): void {
  const input = new ByteReader(message, 0, message.length)
  if (input.u8() !== SHARD) return
  input.skip(SHARD_ID_BYTES + TERM_AND_COMMIT_BYTES)
  readConfiguration(input, undefined)
  const body = layouts.body.read(input)
  const content = body.type === 'sync' ? body.frame : body
  const onBatch = (batch: PayloadSpan): void => onEffects(batch.start, effectsEndOf(batch))
  if ('chunk' in content) onBatch(spanOf(content.chunk.bytes))
  else if ('entries' in content) {
    for (const entry of content.entries) if (entry.kind === 'batch') onBatch(spanOf(entry.bytes))
  } else if ('images' in content) {
    for (const { bytes } of content.images) onEffects(spanOf(bytes).start, spanOf(bytes).end)
  }
}

function isComplete(input: ByteReader): boolean {
  if (!input.isAtEnd) reject(input)
  return !input.isBroken
}

function readShardId(input: ByteReader, lastId: ShardId): ShardId {
  const { bytes, position } = input
  if (!input.skip(SHARD_ID_BYTES)) return ''
  for (let at = 0; at < SHARD_ID_BYTES; at++)
    if (bytes[position + at] !== lastId.charCodeAt(at))
      return bytes.toString('latin1', position, position + SHARD_ID_BYTES)
  return lastId
}

function readConfiguration(input: ByteReader, own: Configuration | undefined): Configuration | undefined {
  const term = input.u32()
  const version = input.u32()
  if (flag.read(input)) return layouts.configuration.read(input)
  if (own === undefined) return undefined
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
