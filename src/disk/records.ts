/**
 * On-disk record framing for snapshots and logs (docs/internals/disk-format.md).
 *
 *   u32 MAGIC | u32 length | f64 number | f64 synced | u32 hash of the body | u32 hash of these 28 bytes | body
 *
 * `synced` is the last record that had been synced when this one was written. It distinguishes corruption from a torn
 * tail. The header hash is seeded with the file's salt and the offset, so a record from another file, or one embedded
 * in a client's value, never validates.
 */

import { withView } from '../../resp/index.ts'
import { assertionFailed } from '../runtime/assertion.ts'
import type { ByteWriter } from '../store/byte-writer.ts'
import { hashBytes, hashText } from '../store/xxhash.ts'
import type { DiskFile } from './data-directory.ts'

export const HEADER_BYTES = 32
const MAGIC = Buffer.from('HCR1', 'latin1')
const CHUNK_BYTES = 2 ** 20
let zeros = Buffer.alloc(0)

function saltOf(diskSalt: number, fileName: string): number {
  return hashText(fileName, diskSalt)
}

function headerHash(bytes: Buffer, at: number, salt: number, position: number): number {
  return hashBytes(bytes.subarray(at, at + HEADER_BYTES - 4), (salt ^ position) >>> 0)
}

/** Clears the writer and reserves space for the header. */
export function beginRecord(out: ByteWriter): void {
  out.clear()
  out.length = HEADER_BYTES
}

/** Appends records to one file. */
export class RecordWriter {
  readonly file: DiskFile
  readonly name: string
  /** Offset of the end of the last record. */
  size: number
  #zerosUntil = 0
  readonly #salt: number

  constructor(file: DiskFile, name: string, diskSalt: number) {
    this.file = file
    this.name = name
    this.size = file.size
    this.#salt = saltOf(diskSalt, name)
  }

  /**
   * Appends a record started with `beginRecord`. Returns false if the disk is full; the next append then reuses the
   * offset.
   */
  append({ bytes, length, view }: ByteWriter, number: number, synced: number): boolean {
    if (length < HEADER_BYTES) assertionFailed('A record must have space for its header.', { length })
    if (synced >= number)
      assertionFailed('A record may report only earlier records as synced.', { number, synced })
    MAGIC.copy(bytes)
    view.setUint32(4, length - HEADER_BYTES, true)
    view.setFloat64(8, number, true)
    view.setFloat64(16, synced, true)
    view.setUint32(24, hashBytes(bytes.subarray(HEADER_BYTES, length), this.#salt), true)
    view.setUint32(28, headerHash(bytes, 0, this.#salt, this.size), true)
    if (!this.file.write(bytes, length, this.size)) return false
    this.size += length
    return true
  }

  /**
   * Syncing a file that has grown also persists its size, which takes about 50% longer. So short records overwrite
   * preallocated zeros, as in PostgreSQL. For long records that would only double the bytes written. Failure to
   * preallocate is harmless.
   */
  preallocate(recordBytes: number, zeroBytes: number): void {
    if (this.size < this.#zerosUntil || 16 * recordBytes > zeroBytes) return
    if (zeros.length < zeroBytes) zeros = Buffer.alloc(zeroBytes)
    this.file.write(zeros, zeroBytes, this.size)
    this.#zerosUntil = this.size + zeroBytes
  }
}

/** Reads the records of one file in order. The body of the current record is bytes[start, end). */
export class RecordReader {
  /** Where the next record begins. */
  position = 0
  number = 0
  synced = 0
  bytes = Buffer.alloc(0)
  start = 0
  end = 0
  readonly size: number
  readonly #file: DiskFile
  readonly #salt: number
  /** The part of the file that is in `bytes`. */
  #from = 0
  #to = 0

  constructor(file: DiskFile, name: string, diskSalt: number) {
    this.#file = file
    this.#salt = saltOf(diskSalt, name)
    this.size = file.size
  }

  get isAtEnd(): boolean {
    return this.position >= this.size
  }

  /** Whether the rest of the file is zeros written by `preallocate`. */
  get isAtZeros(): boolean {
    const count = this.size - this.position
    if (count > CHUNK_BYTES || !this.#readAhead(count)) return false
    const at = this.position - this.#from
    return this.bytes.subarray(at, at + count).equals(Buffer.alloc(count))
  }

  /** Returns false, leaving `position` unchanged, if no intact record starts there. */
  next(): boolean {
    if (!this.#readHeader()) return false
    const length = this.bytes.readUInt32LE(this.position - this.#from + 4)
    if (!this.#readAhead(HEADER_BYTES + length)) return false
    this.start = this.position - this.#from + HEADER_BYTES
    this.end = this.start + length
    const hash = hashBytes(this.bytes.subarray(this.start, this.end), this.#salt)
    if (hash !== this.bytes.readUInt32LE(this.start - 8)) return false
    this.position += HEADER_BYTES + length
    return true
  }

  /** Scans the rest of the file for valid headers. Returns the highest `synced` among them, or 0. */
  findSynced(): number {
    let highest = 0
    while (this.position + HEADER_BYTES <= this.size) {
      if (this.#readHeader()) highest = Math.max(highest, this.synced)
      const rest = this.bytes.subarray(0, this.#to - this.#from)
      const at = this.#to > this.position ? rest.indexOf(MAGIC, this.position - this.#from + 1) : -1
      if (at !== -1) this.position = this.#from + at
      else if (this.#to > this.position) this.position = Math.max(this.position + 1, this.#to - MAGIC.length)
      else this.position += CHUNK_BYTES
    }
    return highest
  }

  #readHeader(): boolean {
    if (!this.#readAhead(HEADER_BYTES)) return false
    const { bytes, position } = this
    const at = position - this.#from
    if (bytes.readUInt32LE(at) !== MAGIC.readUInt32LE(0)) return false
    if (bytes.readUInt32LE(at + 28) !== headerHash(bytes, at, this.#salt, position)) return false
    this.number = bytes.readDoubleLE(at + 8)
    this.synced = bytes.readDoubleLE(at + 16)
    return true
  }

  /** Buffers `count` bytes starting at `position`. Returns false if the file is too short or unreadable. */
  #readAhead(count: number): boolean {
    const { position, size } = this
    if (position >= this.#from && position + count <= this.#to) return true
    if (position + count > size) return false
    const length = Math.min(size - position, Math.max(count, CHUNK_BYTES))
    if (this.bytes.length < length) this.bytes = withView(Buffer.allocUnsafeSlow(length))
    this.#from = position
    this.#to = this.#file.read(this.bytes, length, position) ? position + length : position
    return this.#to > position
  }
}
