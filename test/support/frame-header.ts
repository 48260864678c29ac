/**
 * Frame header [Rule]: the header of a frame as one list, for tests.
 */
import { viewOf } from '../../resp/index.ts'
import { HeaderCodec } from '../../src/transport/frame.ts'

const codec = new HeaderCodec()

/** The verb, the correlation, then the fields; undefined: the bytes are no header. */
export function headerIn(bytes: Uint8Array, start: number, end: number): unknown[] | undefined {
  const fields = codec.decode(bytes, viewOf(bytes), start, end)
  return fields && [codec.verb, codec.correlation, ...fields]
}
