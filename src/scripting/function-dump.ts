/**
 * Function dump [Rule]: the payload of FUNCTION DUMP and FUNCTION RESTORE, in the RDB format of Redis 7.0. So libraries can move
 * between Redis and a mesh. The packages for LZF and CRC-64 are native add-ons or have no limit on their output.
 *
 *   { u8 245 | RDB string }* | u16 RDB version | u64 CRC-64 of all before
 */
import { ByteReader } from '../store/byte-writer.ts'
import { CATALOG_FULL, memoryOf } from './catalog.ts'

const FUNCTION_OPCODE = 245
const RDB_VERSION = 10
const CHECKSUM_BYTES = 8
const FOOTER_BYTES = 2 + CHECKSUM_BYTES
const LENGTH_14_BITS = 0x40
const LENGTH_32_BITS = 0x80
const LZF_STRING = 0xc3
const WRONG_FOOTER = 'ERR DUMP payload version or checksum are wrong'
const UNREADABLE = 'ERR Failed loading library payload'

export function encodeFunctionDump(sources: readonly string[]): Buffer {
  const parts = sources.flatMap((source) => [
    Buffer.of(FUNCTION_OPCODE, ...lengthBytes(source.length)),
    Buffer.from(source, 'latin1'),
  ])
  const body = Buffer.concat([...parts, Buffer.of(RDB_VERSION, 0)])
  return Buffer.concat([body, crc64(body)])
}

/** The source texts, or an error reply. `bytesMax` limits their memory, as the catalog counts it. */
export function decodeFunctionDump(payload: Buffer, bytesMax: number): string[] | string {
  const end = payload.length - FOOTER_BYTES
  if (end < 0 || payload.readUInt16LE(end) > RDB_VERSION) return WRONG_FOOTER
  if (end > bytesMax) return CATALOG_FULL
  if (!crc64(payload.subarray(0, -CHECKSUM_BYTES)).equals(payload.subarray(-CHECKSUM_BYTES)))
    return WRONG_FOOTER
  const input = new ByteReader(payload, 0, end)
  const sources: string[] = []
  let roomBytes = bytesMax
  while (!input.isAtEnd) {
    if (input.u8() !== FUNCTION_OPCODE) return 'ERR given type is not a function'
    const source = readString(input, roomBytes)?.toString('latin1')
    if (source === undefined) return UNREADABLE
    roomBytes -= memoryOf(source)
    if (roomBytes < 0) return CATALOG_FULL
    sources.push(source)
  }
  return sources
}

function lengthBytes(length: number): number[] {
  if (length < 1 << 6) return [length]
  if (length < 1 << 14) return [LENGTH_14_BITS | (length >> 8), length]
  return [LENGTH_32_BITS, length >>> 24, length >> 16, length >> 8, length]
}

/** Infinity: an encoding that no library has. */
function readLength(input: ByteReader): number {
  const first = input.u8()
  if (first < LENGTH_14_BITS) return first
  if (first < LENGTH_32_BITS) return ((first - LENGTH_14_BITS) << 8) | input.u8()
  const isReadable = first === LENGTH_32_BITS && input.skip(4)
  return isReadable ? input.bytes.readUInt32BE(input.position - 4) : Number.POSITIVE_INFINITY
}

function readString(input: ByteReader, lengthMax: number): Buffer | undefined {
  const isCompressed = input.bytes[input.position] === LZF_STRING && input.skip(1)
  const storedLength = readLength(input)
  const length = isCompressed ? readLength(input) : storedLength
  if (length > lengthMax || !input.skip(storedLength) || input.isBroken) return undefined
  const stored = input.bytes.subarray(input.position - storedLength, input.position)
  return isCompressed ? expandLzf(stored, length) : stored
}

/** LZF has two kinds of items: up to 32 literal bytes, and a copy of earlier output. */
function expandLzf(compressed: Buffer, length: number): Buffer | undefined {
  const input = new ByteReader(compressed, 0, compressed.length)
  const out = Buffer.alloc(length)
  let at = 0
  while (!input.isAtEnd && at < length) {
    const control = input.u8()
    if (control < 32) {
      for (let left = control + 1; left > 0; left--) out[at++] = input.u8()
      continue
    }
    const count = 2 + (control >> 5) + (control >> 5 === 7 ? input.u8() : 0)
    let from = at - 1 - (((control & 31) << 8) | input.u8())
    if (from < 0) return undefined
    for (let left = count; left > 0; left--) out[at++] = out[from++]!
  }
  return at === length && input.isAtEnd && !input.isBroken ? out : undefined
}

/** CRC-64/Jones, reflected, in two halves of 32 bits. */
function crc64(bytes: Buffer): Buffer {
  let high = 0
  let low = 0
  for (let at = 0; at < bytes.length; at++) {
    low ^= bytes[at]!
    for (let bit = 0; bit < 8; bit++) {
      const mask = -(low & 1)
      low = ((low >>> 1) | (high << 31)) ^ (0xac4bc9b5 & mask)
      high = (high >>> 1) ^ (0x95ac9329 & mask)
    }
  }
  return Buffer.from(Int32Array.of(low, high).buffer)
}
