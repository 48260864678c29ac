/**
 * Draft [Rule]: a small collection that arrives whole is packed outside the store, and then gets a cell of its final size. Element by
 * element, it would move to a larger cell several times. Imports, hand-offs and the loading of a disk make millions of them.
 */
import { copyBytes, withView } from '../../../resp/index.ts'
import type { ByteReader } from '../byte-writer.ts'
import type { Keyspace } from '../keyspace.ts'
import { packedFind, packedPut, packedSize } from './packed.ts'

/** A longer collection is built element by element. */
export const draft: Buffer = withView(Buffer.allocUnsafeSlow(4096))

/** Creates the entry of a key that has none, with the first `length` bytes of the draft as its value. */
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
 * Packs `count` members (`stride` 1) or fields with their values (2), and returns the length of the draft.
 * 0: they stay unread, because one is longer than `bytesMax`, a name comes twice, or the draft is too short.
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
