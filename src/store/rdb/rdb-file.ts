/**
 * Streaming reader and writer for RDB file records. Neither needs to hold more than one value in memory.
 *
 *   file   REDIS0009 or VALKEY080 | records | 255 | u64 CRC-64 of the preceding bytes, or 0
 *   key    { expiry, idle time, frequency, metadata }* | type | name | value
 */
import type { ByteRange } from '../../../resp/index.ts'
import { ByteWriter } from '../byte-writer.ts'
import {
  attempt,
  CHECKSUM_BYTES,
  Checksum,
  corrupt,
  FOOTER_BYTES,
  OLDEST_VERSION,
  RdbError,
  type RdbReader,
  VALKEY_VERSION,
  writeFooter,
  writeLength,
  writeString,
  writeTime,
} from './rdb-bytes.ts'
import { OPCODE, RDB } from './rdb-types.ts'
import { readValue, skipModuleItems, skipValue } from './read-value.ts'

const HEADER_BYTES = 9
const FIRST_VERSION_WITH_CHECKSUM = 5
/** Begins a file that Valkey 9.2 has compressed as a whole. */
const COMPRESSED_FILE_MAGIC = 'VCS'
const COMPRESSED_FILE =
  'the file is compressed as a whole, as with `rdbcompression lz4`: save it again with `rdbcompression yes`'
const BLESSED_KEY =
  'a key is protected with BLESS, which the mesh does not support: find such keys with BLESS SCAN, ' +
  'run BLESS CLEAR on them, and protect them in the mesh with maxmemory-protected-keys'

/** Auxiliary field in our exports that gives their `Consistency`. */
export const CONSISTENCY_FIELD = 'hypercache-consistency'
/** The scope of a point-in-time snapshot, or `stale` for the copy of one node, which no quorum has confirmed. */
export type Consistency = 'all-keys' | 'per-slot' | 'stale'
/** Prefix of the error that a node sends instead of the file, or instead of its remainder. */
export const SNAPSHOT_FAILED = 'ERR the snapshot has failed: '

const scratch = new ByteWriter()

/** A key with its DUMP payload. */
export interface DumpedKey {
  readonly database: number
  readonly name: Buffer
  /** 0 if the key does not expire. */
  readonly expiryMs: number
  readonly payload: Buffer
}

/**
 * A view of a key within a file's bytes. An import forwards those bytes directly, so Buffers are only created on
 * demand.
 */
export class FileKey implements DumpedKey {
  readonly kind = 'key'
  database = 0
  expiryMs = 0
  /** The value, if it is a short string that is not encoded. */
  plain: ByteRange | undefined
  readonly nameRange: ByteRange
  /** The value as encoded in the file. */
  readonly body: ByteRange
  readonly type: number
  readonly #version: number
  #payload: Buffer | undefined

  constructor(nameRange: ByteRange, type: number, body: ByteRange, version: number) {
    this.nameRange = nameRange
    this.type = type
    this.body = body
    this.#version = version
  }

  get name(): Buffer {
    return bufferOf(this.nameRange)
  }

  get payload(): Buffer {
    if (this.#payload === undefined) {
      this.writePayload(scratch)
      this.#payload = scratch.copy()
      scratch.clear()
    }
    return this.#payload
  }

  writePayload(out: ByteWriter): void {
    const { bytes, end, start } = this.body
    const { length } = out
    out.reserve(1 + end - start + FOOTER_BYTES)
    out.u8(this.type)
    out.raw(bytes, start, end)
    writeFooter(out, this.#version, length)
  }
}

function bufferOf({ bytes, end, start }: ByteRange): Buffer {
  return bytes.subarray(start, end)
}

export type RdbRecord =
  | FileKey
  /** A value of an unsupported module type. */
  | { readonly kind: 'foreign'; readonly name: Buffer; readonly what: string }
  | { readonly kind: 'library'; readonly source: Buffer }
  | { readonly kind: 'auxiliary'; readonly name: string; readonly value: Buffer }
  | { readonly kind: 'other' | 'end' }

const OTHER: RdbRecord = { kind: 'other' }

export class RdbFileReader {
  #version = 0
  #database = 0
  #expiryMs = 0
  /** Name of the key being read, for error messages. */
  #name: ByteRange | undefined
  /** Redis can be configured to write 0 instead of the checksum. An export of a mesh always has one. */
  #mayOmitChecksum = true
  readonly #checksum = new Checksum()
  readonly #entry = new ByteWriter()
  readonly #checksValues: boolean

  /** Without `checksValues`, corruption inside a value may only be detected by RESTORE or by the file checksum. */
  constructor(checksValues = true) {
    this.#checksValues = checksValues
  }

  /**
   * Reads the next record, which shares memory with the input. On a `short` error (truncated input) nothing is
   * consumed, so the call can be repeated with more bytes.
   */
  next(input: RdbReader): RdbRecord | RdbError {
    const start = input.position
    this.#name = undefined
    const record = attempt(() => (this.#version === 0 ? this.#readHeader(input) : this.#readRecord(input)))
    if (!(record instanceof RdbError)) {
      this.#checksum.add(input.bytes, start, input.position)
      return record
    }
    input.position = start
    if (this.#name !== undefined) record.message += ` (key ${formatKeyName(bufferOf(this.#name))})`
    return record
  }

  #readHeader(input: RdbReader): RdbRecord {
    const header = input.bytes.toString('latin1', input.take(HEADER_BYTES), input.position)
    if (header.startsWith(COMPRESSED_FILE_MAGIC)) throw new RdbError('foreign', COMPRESSED_FILE)
    this.#version = Number(/^(?:REDIS\d|VALKEY)(\d{3})$/.exec(header)?.[1] ?? 0)
    if (this.#version === 0)
      throw new RdbError('corrupt', 'this is not an RDB file: it does not begin with REDIS or VALKEY')
    // Reject it as unsupported ('foreign'). Otherwise a single corrupt version byte would disable the checksum.
    if (this.#version < FIRST_VERSION_WITH_CHECKSUM)
      throw new RdbError(
        'foreign',
        'the file is from before Redis 2.6, and has no checksum: save it again with a newer Redis',
      )
    return OTHER
  }

  #readRecord(input: RdbReader): RdbRecord {
    const type = input.u8()
    if (type === OPCODE.function) return { kind: 'library', source: input.buffer() }
    if (type === OPCODE.auxiliary) return this.#readAuxiliary(input)
    if (type === OPCODE.end) return this.#readEnd(input)
    if (type === OPCODE.blessed && this.#version < VALKEY_VERSION) throw new RdbError('foreign', BLESSED_KEY)
    if (type === OPCODE.database) this.#database = input.length()
    else if (type === OPCODE.expiryMs) this.#expiryMs = Math.max(1, input.timeMs())
    else if (type === OPCODE.expirySeconds)
      this.#expiryMs = Math.max(1, 1000 * input.bytes.readInt32LE(input.take(4)))
    else if (!this.#trySkip(input, type)) return this.#readKey(input, type)
    return OTHER
  }

  #readAuxiliary(input: RdbReader): RdbRecord {
    const name = input.buffer().toString('latin1', 0, 64)
    if (name === CONSISTENCY_FIELD) this.#mayOmitChecksum = false
    return { kind: 'auxiliary', name, value: input.buffer() }
  }

  /** Skips an ignorable record. Returns false if the opcode is not one. */
  #trySkip(input: RdbReader, opcode: number): boolean {
    const skipLengths = (count: number): void => {
      for (let left = count; left > 0; left--) input.length()
    }
    if (opcode === OPCODE.frequency) input.u8()
    else if (opcode === OPCODE.idleTime) skipLengths(1)
    else if (opcode === OPCODE.databaseSizes) skipLengths(2)
    else if (opcode === OPCODE.slotSizes) skipLengths(3)
    else if (opcode === OPCODE.moduleData) {
      skipLengths(1)
      skipModuleItems(input)
    } else if (opcode === OPCODE.keyMetadata && this.#version < VALKEY_VERSION) {
      for (let left = input.length(); left > 0; left--) {
        input.take(4)
        skipModuleItems(input)
      }
    } else if (opcode === OPCODE.keyMetadata)
      throw new RdbError(
        'foreign',
        'the server was importing slots: save the file again when it has finished',
      )
    else return false
    return true
  }

  #readKey(input: RdbReader, type: number): RdbRecord {
    const name = (this.#name = input.range())
    const start = input.position
    const out = this.#entry
    // Values have no length prefix, so finding the end requires parsing.
    out.clear()
    const plain = type === RDB.string && input.isAtPlainString ? input.range() : undefined
    const isRead = plain !== undefined || (!this.#checksValues && skipValue(input, type))
    const what = isRead ? undefined : readValue(input, type, this.#version, out)
    const expiryMs = this.#expiryMs
    this.#expiryMs = 0
    if (what !== undefined) return { kind: 'foreign', name: bufferOf(name), what }
    const key = new FileKey(name, type, { bytes: input.bytes, start, end: input.position }, this.#version)
    key.database = this.#database
    key.expiryMs = expiryMs
    key.plain = plain
    return key
  }

  #readEnd(input: RdbReader): RdbRecord {
    const at = input.take(CHECKSUM_BYTES)
    const isOmitted = this.#mayOmitChecksum && input.bytes.readBigUInt64LE(at) === 0n
    if (isOmitted || this.#checksum.add(input.bytes, at - 1, at).matchesAt(input.bytes, at))
      return { kind: 'end' }
    return corrupt('the checksum is wrong, so the data')
  }
}

/** Formats a key name for display, truncating it if necessary. */
export function formatKeyName(name: Buffer): string {
  return JSON.stringify(name.toString('utf8', 0, 100)) + (name.length > 100 ? '...' : '')
}

/**
 * The header is written before any key is known, so it declares the oldest version. Servers decode each value by its
 * own type, and reject the file if they do not know one.
 */
export class RdbFileWriter {
  readonly #out = new ByteWriter()
  readonly #checksum = new Checksum()
  #database = -1

  constructor(isForValkey: boolean) {
    const header = Buffer.from(isForValkey ? `VALKEY0${VALKEY_VERSION}` : `REDIS000${OLDEST_VERSION}`)
    this.#out.raw(header, 0, header.length)
  }

  addAuxiliary(name: string, value: string): void {
    this.#out.u8(OPCODE.auxiliary)
    for (const text of [name, value]) writeString(this.#out, Buffer.from(text, 'latin1'))
  }

  addLibrary(source: Buffer): void {
    this.#out.u8(OPCODE.function)
    writeString(this.#out, source)
  }

  /** Appends already encoded records, which must select their own databases. */
  addRecords(bytes: Buffer): void {
    this.#out.raw(bytes, 0, bytes.length)
    this.#database = -1
  }

  add({ database, expiryMs, name, payload }: DumpedKey): void {
    const out = this.#out
    if (database !== this.#database) {
      out.u8(OPCODE.database)
      writeLength(out, database)
      this.#database = database
    }
    if (expiryMs !== 0) {
      out.u8(OPCODE.expiryMs)
      writeTime(out, expiryMs)
    }
    out.u8(payload[0]!)
    writeString(out, name)
    out.raw(payload, 1, payload.length - FOOTER_BYTES)
  }

  /** Returns the bytes written since the last call. */
  take(isLast = false): Buffer {
    const out = this.#out
    if (isLast) out.u8(OPCODE.end)
    this.#checksum.add(out.bytes, 0, out.length)
    if (isLast) this.#checksum.write(out)
    const bytes = out.copy()
    out.clear()
    return bytes
  }
}
