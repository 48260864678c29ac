/**
 * Compresses the large values in a frame, for links between data centers.
 *
 *   { u32 length | plain bytes | u32 value length | u32 length | deflated value }* | u32 length | plain bytes
 *
 * Concatenating the expanded chunks restores the frame, without its length prefix. Encryption does not hide lengths,
 * and compressed length reveals similarity within the input (CRIME). Each value is therefore compressed in isolation,
 * without its key, other values or a dictionary.
 */
import { Buffer } from 'node:buffer'
import { headerLengthBytes } from './frame.ts'
import type { VerbSpec } from './verbs.ts'

/** Calls `onValue` for the values in a body, in order. May skip values, but must never report two as one. */
export type FindValues = (body: Buffer, onValue: (start: number, end: number) => void) => void

/** The functions of node:zlib that are needed. */
export interface Zlib {
  deflateRawSync(bytes: Uint8Array, options: { level: number }): Buffer
  inflateRawSync(bytes: Uint8Array, options: { maxOutputLength: number }): Buffer
}

export interface Compression {
  readonly zlib: Zlib
  /** If false, only links to other data centers are compressed. */
  readonly isForAllLinks: boolean
  readonly dataCenter: string
  readonly inFrames: ReadonlyMap<VerbSpec, FindValues>
  /** Keyed by the request's verb. */
  readonly inReplies: ReadonlyMap<VerbSpec, FindValues>
}

/** For shorter values, calling zlib costs more than it saves on the network. */
export const VALUE_BYTES_MIN = 1024
/**
 * Limit on the total uncompressed size of a frame's compressed values. Bounds decompression bombs and the time one
 * frame blocks the node.
 */
export const VALUES_BYTES_MAX = 8 * 2 ** 20

/** The compression offer sent in the handshake. Empty means no compression. */
export function offerOf(compression: Compression | undefined): string {
  if (compression === undefined) return ''
  return `${compression.isForAllLinks ? 'all' : 'dc'} ${compression.dataCenter}`
}

/** A link is compressed only if both nodes' offers cover it. */
export function isAgreed(offer: string, otherOffer: string): boolean {
  const [[links, dataCenter], [otherLinks, otherDataCenter]] = [offer.split(' '), otherOffer.split(' ')]
  if (offer === '' || otherOffer === '') return false
  return dataCenter !== otherDataCenter || (links === 'all' && otherLinks === 'all')
}

/** Returns undefined if no value was worth compressing. */
export function compressFrame(
  header: Uint8Array,
  body: Buffer,
  findValues: FindValues,
  zlib: Zlib,
): Buffer | undefined {
  const chunks: Uint8Array[] = []
  let plainAt = 0
  let remainingBytes = VALUES_BYTES_MAX
  const addPlain = (end: number): void => {
    const isFirst = chunks.length === 0
    chunks.push(u32(end - plainAt + (isFirst ? headerLengthBytes + header.length : 0)))
    if (isFirst) chunks.push(u32(header.length).subarray(-headerLengthBytes), header)
    chunks.push(body.subarray(plainAt, end))
  }
  const onValue = (start: number, end: number): void => {
    const length = end - start
    if (length < VALUE_BYTES_MIN || length > remainingBytes) return
    remainingBytes -= length
    const compressed = zlib.deflateRawSync(body.subarray(start, end), { level: 1 })
    if (compressed.length > 0.9 * length) return
    addPlain(start)
    chunks.push(u32(length), u32(compressed.length), compressed)
    plainAt = end
  }
  findValues(body, onValue)
  if (chunks.length === 0) return undefined
  addPlain(body.length)
  return Buffer.concat(chunks)
}

/** Returns undefined if the input is malformed, or expands beyond its declared length or the limit. */
export function expandFrame(bytes: Buffer, zlib: Zlib): Buffer | undefined {
  const chunks: Buffer[] = []
  let at = 0
  let remainingBytes = VALUES_BYTES_MAX
  const next = (): Buffer => {
    const start = at + 4
    at = start + bytes.readUInt32BE(at)
    return bytes.subarray(start, at)
  }
  try {
    for (chunks.push(next()); at < bytes.length; chunks.push(next())) {
      const length = bytes.readUInt32BE(at)
      at += 4
      remainingBytes -= length
      if (length < VALUE_BYTES_MIN || remainingBytes < 0) return undefined
      const value = zlib.inflateRawSync(next(), { maxOutputLength: length })
      if (value.length !== length) return undefined
      chunks.push(value)
    }
  } catch {
    return undefined
  }
  return at === bytes.length && chunks[0]!.length >= headerLengthBytes ? Buffer.concat(chunks) : undefined
}

function u32(value: number): Buffer {
  const bytes = Buffer.allocUnsafe(4)
  bytes.writeUInt32BE(value)
  return bytes
}
