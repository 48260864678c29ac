/**
 * Decodes a frame header into a flat list, for tests.
 */
import { viewOf } from '../../resp/index.ts'
import { HeaderCodec } from '../../src/transport/frame.ts'

const codec = new HeaderCodec()

/** Returns the verb, correlation ID and fields, or undefined if the bytes are not a valid header. */
export function headerIn(bytes: Uint8Array, start: number, end: number): unknown[] | undefined {
  const fields = codec.decode(bytes, viewOf(bytes), start, end)
  return fields && [codec.verb, codec.correlation, ...fields]
}
