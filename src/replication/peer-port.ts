/**
 * Peer port [Data]: how the parts of replication send requests to other owners, and how requests name keys. The pool of
 * links implements this port; tests bring their own.
 *
 *   { u8 database | u32 length | key }*
 */
import { ByteReader, type ByteWriter } from '../store/byte-writer.ts'
import { DATABASE_COUNT } from '../store/entry.ts'
import type { Callback } from '../transport/link-ports.ts'
import type { VerbRow } from '../transport/verbs.ts'

export interface PeerPort {
  /** The body is used during the call only; `callback` follows exactly once, and not within it. */
  request(
    peerId: string,
    verb: VerbRow,
    fields: readonly unknown[],
    body: Buffer,
    deadlineMs: number,
    callback: Callback,
    start?: number,
    end?: number,
  ): void
}

/** Flags of the verb `read`. */
export const READ_VERSIONS = 0
export const READ_ENTRIES = 1
/** Only from a complete copy: no entry in the reply then means that there is no such key. */
export const READ_AUTHORITATIVE = 2
/** The reader has collected the uncommitted tail with its claim (atomic/tail-recovery.ts). */
export const READ_AS_CLAIMANT = 4

/** A key in a physical database; `key` holds its own copy of the bytes. */
export interface KeyName {
  readonly database: number
  readonly key: Buffer
}

export interface SlottedKey extends KeyName {
  readonly slot: number
}

/** Database and key as one string: the key of maps and sets. */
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

/** Reads names of keys; malformed ones end the list early, with `isBroken` set. */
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
