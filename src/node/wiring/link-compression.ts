/**
 * Locates the values within frames, so that each is compressed separately (transport/compression.ts). A value is one
 * request argument, one reply string, or a full string entry. Full collections are not compressed, because their
 * elements may come from different users. Neither are the chunks of a long reply or the fragments of a long
 * consensus message, which start at arbitrary offsets.
 */

import type { Buffer } from 'node:buffer'
import { viewOf } from '../../../resp/index.ts'
import { dcOf, type MeshSettings } from '../../mesh/membership/settings.ts'
import { ENVELOPE_BYTES } from '../../mesh/replication/wire/envelope.ts'
import { findEffects } from '../../mesh/replication/wire/message-codec.ts'
import {
  EARLY_BYTES,
  headsOffset,
  parseEarlyPrefix,
  REQUESTS_OFFSET,
} from '../../mesh/routing/forwarding/forward-codec.ts'
import {
  argumentCountAt,
  EFFECT_EDIT,
  EFFECT_HEADER_BYTES,
  EFFECT_PUT,
  EFFECT_RUN,
} from '../../store/effects/effect-header.ts'
import { STRING_HEAD_BYTES } from '../../store/effects/effect-log.ts'
import { TYPE_STRING } from '../../store/entry.ts'
import type { Compression, FindValues, Zlib } from '../../transport/compression.ts'
import { type VerbSpec, verbs } from '../../transport/verbs.ts'

type OnValue = Parameters<FindValues>[1]

const LINE_FEED = 0x0a
const BULK_STRING = 0x24
const VERBATIM_STRING = 0x3d

/** Returns undefined if compression is off. */
export function linkCompression(
  { compression, roles }: MeshSettings,
  zlib: Zlib | undefined,
): Compression | undefined {
  if (compression === 'no' || zlib === undefined) return undefined
  return {
    zlib,
    isForAllLinks: compression === 'all',
    dataCenter: dcOf(roles),
    inFrames: new Map<VerbSpec, FindValues>([
      [verbs.forward, findValuesInRequests],
      [verbs.shard, findValuesInShardMessage],
    ]),
    inReplies: new Map<VerbSpec, FindValues>([[verbs.forward, findValuesInReplies]]),
  }
}

function findValuesInShardMessage(body: Buffer, onValue: OnValue): void {
  findEffects(body, ENVELOPE_BYTES, (offset, end) =>
    findValuesInEffects(body.subarray(offset, end), (start, stop) => onValue(offset + start, offset + stop)),
  )
}

function findValuesInRequests(body: Buffer, onValue: OnValue): void {
  findValuesInResp(body.subarray(0, headsOffset(body)), REQUESTS_OFFSET, onValue)
}

function findValuesInReplies(body: Buffer, onValue: OnValue): void {
  const at = parseEarlyPrefix(body, 0, body.length) === undefined ? 0 : EARLY_BYTES
  findValuesInResp(body, at + 4 + 4 * body.readUInt32LE(at), onValue)
}

/** RESP consists of lines, except for length-prefixed strings. */
function findValuesInResp(body: Buffer, from: number, onValue: OnValue): void {
  for (let at = from; at >= 0 && at < body.length;) {
    const start = body.indexOf(LINE_FEED, at) + 1
    if (start === 0) return
    const isString = body[at] === BULK_STRING || body[at] === VERBATIM_STRING
    const length = isString ? Number(body.toString('latin1', at + 1, start - 2)) : -1
    if (!Number.isInteger(length) || start + length > body.length) return
    if (length >= 0 && body[at] === BULK_STRING) onValue(start, start + length)
    at = length < 0 ? start : start + length + 2
  }
}

/**
 * Scans a sequence of effects. Stops at the first bytes that are something else.
 */
function findValuesInEffects(body: Buffer, onValue: OnValue): void {
  for (let at = 0; at + EFFECT_HEADER_BYTES <= body.length;) {
    const [verb, count] = [body[at]!, argumentCountAt(viewOf(body), at)]
    if (verb < EFFECT_RUN || verb > EFFECT_EDIT) return
    at += EFFECT_HEADER_BYTES
    for (let argument = 0; argument < count; argument++) {
      if (at + 4 > body.length) return
      const start = at + 4
      at = start + body.readUInt32LE(at)
      if (at > body.length) return
      if (verb === EFFECT_RUN) onValue(start, at)
      else if (verb === EFFECT_PUT && argument === 1 && body[start] === TYPE_STRING)
        onValue(start + STRING_HEAD_BYTES, at)
    }
  }
}
