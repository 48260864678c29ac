/**
 * A staging buffer (the draft) for small collections that arrive whole. They are packed here and then copied into an
 * arena allocation (cell) of the final size, which avoids the repeated reallocation of adding elements one by one.
 * Imports, handoffs and loading from disk create millions of such collections.
 */
import { copyBytes, withView } from '../../../resp/index.ts'
import type { ByteReader } from '../byte-writer.ts'
import type { Keyspace } from '../keyspace.ts'
import { packedFind, packedPut, packedSize } from './packed.ts'

/** Collections that do not fit are built element by element. */
export const draft: Buffer = withView(Buffer.allocUnsafeSlow(4096))

/** Creates an entry whose value is the first `length` bytes of the draft. The key must not exist. */
export function createFromDraft(
  space: Keyspace,
  database: number,
  type: number,
  key: Uint8Array,
  start: number,
  end: number,
  length: number,
): number {
  const ref = space.create(database, type, key, start, end, length)
  copyBytes(draft, 0, length, space.entries.valueBuffer(ref), space.entries.valueStart(ref))
  return ref
}

/**
 * Packs `count` members (`stride` 1) or field-value pairs (`stride` 2) and returns the packed length. Returns 0 without
 * consuming input if an element exceeds `bytesMax`, a name is duplicated, or the draft is too small.
 */
export function draftElements(input: ByteReader, count: number, stride: number, bytesMax: number): number {
  const { bytes, position } = input
  let length = 0
  for (let i = 0; i < count * stride; i++) {
    input.sized()
    const { start, stop } = input
    const fits = stop - start <= bytesMax && length + packedSize(stop - start) <= draft.length
    if (!fits || (i % stride === 0 && packedFind(draft, 0, length, stride, bytes, start, stop) !== -1)) {
      input.position = position
      return 0
    }
    length = packedPut(draft, length, bytes, start, stop)
  }
  return length
}
