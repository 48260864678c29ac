/**
 * Records [Rule]: the frames in which snapshots and logs lie on the disk (docs/inside/disk.md).
 *
 *   u32 MAGIC | u32 length | f64 number | f64 synced | u32 hash of the body | u32 hash of these 28 bytes | body
 *
 * `synced`: the last record that was synced when this one was written. It tells damage from a torn end. The hash of the header is
 * seeded with the salt of the file and the position, so neither a record of another file nor one inside a client's value fits.
 */
import { withView } from '../../resp/index.ts'
import type { ByteWriter } from '../store/byte-writer.ts'
import { hashBytes, hashText } from '../store/xxhash.ts'
import type { DiskFile } from './folder.ts'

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

/** Empties the writer, and leaves room for the header. */
export function beginRecord(out: ByteWriter): void {
  out.clear()
  out.length = HEADER_BYTES
}

/** Appends records to one file. */
export class RecordWriter {
  readonly file: DiskFile
  readonly name: string
  /** Where the records end. */
  size: number
  #zerosUntil = 0
  readonly #salt: number

  constructor(file: DiskFile, name: string, diskSalt: number) {
    this.file = file
    this.name = name
    this.size = file.size
    this.#salt = saltOf(diskSalt, name)
  }

  /** `record`: from `beginRecord`. False: there is no room, and the next record takes the same place. */
  append({ bytes, length, view }: ByteWriter, number: number, synced: number): boolean {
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
   * A sync of a file that has grown stores its new size too, which takes half as long again. So short records are written over zeros,
   * as in PostgreSQL. For long ones that would only double the bytes. Zeros that find no room are not missed.
   */
  fillAhead(recordBytes: number, zeroBytes: number): void {
    if (this.size < this.#zerosUntil || 16 * recordBytes > zeroBytes) return
    if (zeros.length < zeroBytes) zeros = Buffer.alloc(zeroBytes)
    this.file.write(zeros, zeroBytes, this.size)
    this.#zerosUntil = this.size + zeroBytes
  }
}

/** Reads the records of one file in order. The body of the last one is bytes[start, end). */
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

  /** Is the rest of the file what `fillAhead` has written? */
  get isAtZeros(): boolean {
    const count = this.size - this.position
    if (count > CHUNK_BYTES || !this.#readAhead(count)) return false
    const at = this.position - this.#from
    return this.bytes.subarray(at, at + count).equals(Buffer.alloc(count))
  }

  /** False: no whole record begins at `position`, which stays as it is. */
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

  /** Looks through the rest of the file for sound headers. Returns the highest `synced` among them, or 0. */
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

  /** Brings so many bytes from `position` on into `bytes`. False: the file is shorter, or cannot be read. */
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
