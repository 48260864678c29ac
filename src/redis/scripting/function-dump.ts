/**
 * Encodes and decodes the FUNCTION DUMP and FUNCTION RESTORE payload. It uses the RDB format, so libraries can be moved
 * between Redis and a mesh.
 *
 *   { u8 245 | RDB string }* | u16 RDB version | u64 CRC-64 of the preceding bytes
 */

import { ByteWriter } from '../../store/byte-writer.ts'
import {
  attempt,
  FOOTER_BYTES,
  RdbError,
  RdbReader,
  versionOfPayload,
  writeFooter,
  writeString,
} from '../../store/rdb/rdb-bytes.ts'
import { OPCODE } from '../../store/rdb/rdb-types.ts'
import { CATALOG_FULL, memoryOf } from './catalog.ts'

/** The RDB version of Redis 7.0, which introduced functions. Older servers and Valkey would refuse that of 7.4. */
const RDB_VERSION = 10
export const WRONG_FOOTER = 'ERR DUMP payload version or checksum are wrong'
const UNREADABLE = 'ERR Failed loading library payload'

export function encodeFunctionDump(sources: readonly string[]): Buffer {
  const out = new ByteWriter()
  for (const source of sources) {
    out.u8(OPCODE.function)
    writeString(out, Buffer.from(source, 'latin1'))
  }
  writeFooter(out, RDB_VERSION)
  return out.copy()
}

/**
 * Returns the source texts, or an error reply. `bytesMax` limits their estimated memory in the replicated library store
 * (the catalog).
 */
export function decodeFunctionDump(payload: Buffer, bytesMax: number): string[] | string {
  const end = payload.length - FOOTER_BYTES
  if (end > bytesMax) return CATALOG_FULL
  if (versionOfPayload(payload, 0, payload.length) === -1) return WRONG_FOOTER
  const input = new RdbReader(payload, 0, end, bytesMax)
  const sources: string[] = []
  let remainingBytes = bytesMax
  while (input.position < end) {
    if (input.u8() !== OPCODE.function) return 'ERR given type is not a function'
    const source = attempt(() => input.buffer().toString('latin1'))
    if (source instanceof RdbError) return UNREADABLE
    remainingBytes -= memoryOf(source)
    if (remainingBytes < 0) return CATALOG_FULL
    sources.push(source)
  }
  return sources
}
