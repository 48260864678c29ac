/**
 * Iterates over the elements of an entry that this process encoded (store/entry-codec.ts). A string, stream or JSON
 * document counts as a single element.
 */
import { ByteReader } from '../byte-writer.ts'
import { TYPE_HASH, TYPE_JSON, TYPE_LIST, TYPE_SORTED_SET, TYPE_STREAM, TYPE_STRING } from '../entry.ts'
import { HASH_ENCODING } from '../hashes/hash.ts'

/** The entry occupies bytes[start, length). `start` defaults to 0, so a ByteWriter can be passed directly. */
export interface EncodedEntry {
  readonly bytes: Buffer
  readonly start?: number
  readonly length: number
}

export class EntryElements {
  readonly type: number
  readonly count: number
  /** A hash whose fields may have an expiry. */
  readonly isExpiring: boolean
  readonly bytes: Buffer
  /** The current element's score, or the current hash field's expiry. */
  number = 0
  start = 0
  stop = 0
  /** Only set for hash fields. */
  valueStart = 0
  valueStop = 0
  readonly #input: ByteReader

  constructor(entry: EncodedEntry) {
    const input = new ByteReader(entry.bytes, entry.start ?? 0, entry.length)
    const type = input.u8()
    input.f64()
    const isOpaque = type === TYPE_STREAM || type === TYPE_JSON
    const form = isOpaque || type === TYPE_LIST ? 0 : input.u8()
    this.type = type
    this.count = isOpaque || type === TYPE_STRING ? 1 : input.u32()
    this.isExpiring = type === TYPE_HASH && form === HASH_ENCODING.expiring
    this.bytes = entry.bytes
    this.#input = input
  }

  next(): boolean {
    const input = this.#input
    if (input.isAtEnd) return false
    if (this.isExpiring || this.type === TYPE_SORTED_SET) this.number = input.f64()
    input.sized()
    this.start = input.start
    this.stop = input.stop
    if (this.type !== TYPE_HASH) return true
    input.sized()
    this.valueStart = input.start
    this.valueStop = input.stop
    return true
  }
}
