/**
 * Encodes full entries and removals for owners that missed effects. Used by pulls, hints, slot recovery and repair.
 * Each is a PUT or REMOVE effect without a base version (effect-log.ts), so replicas apply it under the usual conflict
 * rule. An empty encoding means that the key is unknown.
 *
 * Before transferring entries, owners compare version lists, which are paged in the sender's index order:
 *
 *   { u8 1 = entry, 0 = removal | u8 database | f64 version | u32 term | u32 length | key }*
 *
 * An expired entry that has not been removed yet is sent and listed as a tombstone.
 */
import type { ByteReader, ByteWriter } from '../../store/byte-writer.ts'
import { EFFECT_PUT, EFFECT_REMOVE, EffectHeader } from '../../store/effects/effect-header.ts'
import { writePlainPut } from '../../store/effects/effect-log.ts'
import type { Entries } from '../../store/entries.ts'
import { DATABASE_COUNT, TYPE_STRING } from '../../store/entry.ts'
import { writeEntry } from '../../store/entry-codec.ts'
import type { KeyState } from '../../store/key-state.ts'
import type { Keyspace } from '../../store/keyspace.ts'

/**
 * Writes the entry or removal for the key looked up in `keyState`. Returns false, writing nothing, if the key is
 * unknown.
 */
export function writeKeyState(
  space: Keyspace,
  keyState: KeyState,
  database: number,
  key: Uint8Array,
  start: number,
  end: number,
  out: ByteWriter,
): boolean {
  const { version, term } = keyState
  if (keyState.presence === 'nothing') return false
  if (keyState.presence === 'entry') writeLiveEntry(space, keyState.ref, out)
  else {
    const tombstones = space.tombstones!
    const expiredMs = tombstones.expiredMsOf(tombstones.find(database, key, start, end))
    writeRemoval(database, key, start, end, version, term, out, expiredMs)
  }
  return true
}

export function writeLiveEntry(space: Keyspace, ref: number, out: ByteWriter): void {
  const entries = space.entries
  // The base stays 0, because a full entry has no base version.
  header.version = entries.versionOf(ref)
  header.term = entries.termOf(ref)
  if (writePlainPut(space.arena, ref, header, out)) return
  const start = entries.keyStart(ref)
  writeHeader(EFFECT_PUT, entries.databaseOf(ref), 2, entries.versionOf(ref), entries.termOf(ref), out)
  out.sized(entries.keyBuffer(ref), start, start + entries.keyLength(ref))
  const lengthOffset = out.beginSized()
  writeEntry(space, ref, out)
  out.endSized(lengthOffset)
}

/** Writes a removal for an entry's or tombstone's key, at its current version. */
export function writeRemovalOf(entries: Entries, ref: number, expiredMs: number, out: ByteWriter): void {
  const start = entries.keyStart(ref)
  const end = start + entries.keyLength(ref)
  const [version, term] = [entries.versionOf(ref), entries.termOf(ref)]
  writeRemoval(entries.databaseOf(ref), entries.keyBuffer(ref), start, end, version, term, out, expiredMs)
}

/** Truncates and counts the entry written at `start` if it is too large for a frame. Returns true if it was dropped. */
export function dropIfOversized(
  out: ByteWriter,
  start: number,
  limits: { readonly entryBytesMax: number },
  counters: { oversized: number },
): boolean {
  if (out.length - start <= limits.entryBytesMax) return false
  out.length = start
  counters.oversized++
  return true
}

/** Encodes a string entry that is not stored on this node, with the version and term assigned by another node. */
export function writeStringEntry(
  database: number,
  key: Uint8Array,
  value: Uint8Array,
  expiryMs: number,
  version: number,
  term: number,
  out: ByteWriter,
): void {
  writeHeader(EFFECT_PUT, database, 2, version, term, out)
  out.sized(key, 0, key.length)
  const lengthOffset = out.beginSized()
  out.u8(TYPE_STRING)
  out.f64(expiryMs)
  out.u8(0)
  out.sized(value, 0, value.length)
  out.endSized(lengthOffset)
}

/**
 * A nonzero `expiredMs` means that the key expired at that time rather than being deleted, so its tombstone is
 * short-lived.
 */
export function writeRemoval(
  database: number,
  key: Uint8Array,
  start: number,
  end: number,
  version: number,
  term: number,
  out: ByteWriter,
  expiredMs = 0,
): void {
  writeHeader(EFFECT_REMOVE, database, expiredMs === 0 ? 1 : 2, version, term, out)
  out.sized(key, start, end)
  if (expiredMs === 0) return
  const lengthOffset = out.beginSized()
  out.f64(expiredMs)
  out.endSized(lengthOffset)
}

const header = new EffectHeader()

function writeHeader(
  verb: number,
  database: number,
  count: number,
  version: number,
  term: number,
  out: ByteWriter,
): void {
  // The base stays 0, because this effect has no base version.
  header.verb = verb
  header.database = database
  header.argumentCount = count
  header.version = version
  header.term = term
  header.write(out)
}

/** Lists about `countMax` entries of a slot, starting at `fromHash`. Returns the next hash, or 0 at the end. */
export function listEntries(
  space: Keyspace,
  slot: number,
  fromHash: number,
  countMax: number,
  nowMs: number,
  out: ByteWriter,
): number {
  const entries = space.entries
  const refs: number[] = []
  const next = space.index.walk(slot, fromHash, countMax, refs)
  space.nowMs = nowMs
  for (const ref of refs) listOne(entries, ref, !space.hasExpired(slot, entries.expiryOf(ref)), out)
  return next
}

/** Like `listEntries`, for tombstones. */
export function listRemovals(
  space: Keyspace,
  slot: number,
  fromHash: number,
  countMax: number,
  out: ByteWriter,
): number {
  if (space.tombstones === null) return 0
  const { entries } = space.tombstones
  const refs: number[] = []
  const next = space.tombstones.walk(slot, fromHash, countMax, refs)
  for (const ref of refs) listOne(entries, ref, false, out)
  return next
}

/** Appends one entry or removal to a version list. */
export function listOne(entries: Entries, ref: number, isEntry: boolean, out: ByteWriter): void {
  const start = entries.keyStart(ref)
  out.u8(isEntry ? 1 : 0)
  out.u8(entries.databaseOf(ref))
  out.f64(entries.versionOf(ref))
  out.u32(entries.termOf(ref))
  out.sized(entries.keyBuffer(ref), start, start + entries.keyLength(ref))
}

/** Reads a list of versions; a malformed list ends early, with `isBroken` set. */
export class VersionList {
  isEntry = false
  database = 0
  version = 0
  term = 0
  /** Position of the key in `bytes`. */
  start = 0
  end = 0
  readonly bytes: Buffer
  readonly #input: ByteReader
  #isBroken = false

  constructor(input: ByteReader) {
    this.#input = input
    this.bytes = input.bytes
  }

  get isBroken(): boolean {
    return this.#isBroken
  }

  next(): boolean {
    const input = this.#input
    if (this.#isBroken || input.isAtEnd) return false
    const kind = input.u8()
    this.isEntry = kind === 1
    this.database = input.u8()
    this.version = input.f64()
    this.term = input.u32()
    input.sized()
    this.start = input.start
    this.end = input.stop
    const isValid = kind <= 1 && this.database < DATABASE_COUNT && Number.isSafeInteger(this.version)
    this.#isBroken = input.isBroken || !isValid || this.version <= 0
    return !this.#isBroken
  }

  /** Whether the listed version is newer than the local one and must be pulled. */
  isNewerThanLocal(keyState: KeyState): boolean {
    keyState.load(this.database, this.bytes, this.start, this.end)
    const { term, version } = this
    return keyState.isOlderThan(version, term) || (!this.isEntry && keyState.isExpiredBy(version, term))
  }

  /**
   * Whether the listed version is older than the local one or has expired locally, so that the local state must be
   * pushed.
   */
  isOlderThanLocal(keyState: KeyState): boolean {
    keyState.load(this.database, this.bytes, this.start, this.end)
    if (keyState.isNewerThan(this.version, this.term)) return true
    const isSame = keyState.version === this.version && keyState.term === this.term
    return (
      isSame && this.isEntry && keyState.isExpiredTombstone(this.database, this.bytes, this.start, this.end)
    )
  }
}
