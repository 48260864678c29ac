/**
 * The interface that replication components use to send requests to other owners. It is implemented by the link pool
 * and by test doubles. Also defines the encoding of key names in requests:
 *
 *   { u8 database | u32 length | key }*
 */
import { ByteReader, type ByteWriter } from '../../store/byte-writer.ts'
import { DATABASE_COUNT } from '../../store/entry.ts'
import type { CallbackOf } from '../../transport/link-ports.ts'
import type { FieldsOf } from '../../transport/verb-spec.ts'
import type { VerbSpec } from '../../transport/verbs.ts'

export interface PeerPort {
  /** Does not retain `body`. Calls `callback` exactly once, asynchronously. */
  request<Spec extends VerbSpec>(
    peerId: string,
    verb: Spec,
    fields: FieldsOf<Spec>,
    body: Buffer,
    deadlineMs: number,
    callback: CallbackOf<Spec>,
    start?: number,
    end?: number,
  ): void
}

/** A key in a physical database; `key` holds its own copy of the bytes. */
export interface KeyName {
  readonly database: number
  readonly key: Buffer
}

export interface SlottedKey extends KeyName {
  readonly slot: number
}

/** Combines database and key into one string, for use in maps and sets. */
export function nameOf(database: number, key: Buffer, start: number, end: number): string {
  return String.fromCharCode(database) + key.toString('latin1', start, end)
}

export function keyNameOf(name: string): KeyName {
  return { database: name.charCodeAt(0), key: Buffer.from(name.slice(1), 'latin1') }
}

export function writeKeyName(name: KeyName, out: ByteWriter): void {
  out.u8(name.database)
  out.sized(name.key, 0, name.key.length)
}

/** Iterates over encoded key names. Stops early and sets `isBroken` on malformed input. */
export class KeyNames {
  database = 0
  /** Position of the key in `bytes`. */
  start = 0
  end = 0
  isBroken = false
  readonly bytes: Buffer
  readonly #input: ByteReader

  constructor(bytes: Buffer, start: number, end: number) {
    this.bytes = bytes
    this.#input = new ByteReader(bytes, start, end)
  }

  next(): boolean {
    const input = this.#input
    if (this.isBroken || input.isAtEnd) return false
    this.database = input.u8()
    input.sized()
    this.start = input.start
    this.end = input.stop
    this.isBroken = input.isBroken || this.database >= DATABASE_COUNT
    return !this.isBroken
  }
}
