/**
 * The operations that every value type implements, so that COPY, replication, repair, OBJECT and conversions can treat
 * all types alike. Each type's main file (list.ts, hash.ts ...) ends with its implementation.
 */
import type { ByteReader, ByteWriter } from '../byte-writer.ts'
import type { Keyspace } from '../keyspace.ts'

export interface ValueType {
  readonly type: number
  /** Serializes the value so that `read` produces an equal one, regardless of the encoding on either node. */
  write(space: Keyspace, ref: number, out: ByteWriter): void
  /**
   * Creates an entry from the output of `write`. The key must not exist. Returns 0 and creates nothing if the bytes are
   * not a valid value of this type. Does not call `changed`.
   */
  read(
    space: Keyspace,
    database: number,
    key: Uint8Array,
    start: number,
    end: number,
    input: ByteReader,
  ): number
  /** Number of elements (bytes for strings). */
  length(space: Keyspace, ref: number): number
  /** The encoding as OBJECT ENCODING shows it. */
  encoding(space: Keyspace, ref: number): string
}
