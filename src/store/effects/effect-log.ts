/**
 * Records a command's changes in the form that replicas apply: one effect per modified key, each with its base version
 * and its new version. Effects are encoded directly into a growable buffer.
 *
 *   header (effect-header.ts) | { u32 length | bytes }*
 *
 *   RUN     a request that is deterministic given the base version; the arguments are its argv
 *   PUT     the whole entry (key, then value and expiry in entry-codec format); needs no base version
 *   REMOVE  deletes the key
 *   EXPIRE  sets the key's absolute expiry (f64, 0 = never)
 *   TAKE    moves or copies the value of another key with the same owners (Origin)
 *   EDIT    changes to a stream (key, then edits in stream-edits.ts format)
 *   FLUSH   empties a physical database (one byte, -1 for all)
 *   DATABASE_ORDER   sets the physical database of each logical one (SWAPDB)
 *   SLICE   a part of a large value (slices/slice-effect.ts); no command records it
 *
 * While the log is off (no replicas and no disk), nothing is recorded. If a route is set, each effect goes to the
 * writer for its key's slot.
 */
import { type Args, copyBytes } from '../../../resp/index.ts'
import { ByteWriter } from '../byte-writer.ts'
import { HEADER_BYTES, KEY_INLINE_MAX, META_DATABASE_SHIFT, TYPE_STRING } from '../entry.ts'
import { writeEntry } from '../entry-codec.ts'
import type { Keyspace } from '../keyspace.ts'
import { type Arena, SEGMENT_MASK, SEGMENT_SHIFT } from '../memory/arena.ts'
import {
  EFFECT_DATABASE_ORDER,
  EFFECT_EDIT,
  EFFECT_EXPIRE,
  EFFECT_FLUSH,
  EFFECT_HEADER_BYTES,
  EFFECT_PUT,
  EFFECT_REMOVE,
  EFFECT_RUN,
  EFFECT_TAKE,
  EffectHeader,
} from './effect-header.ts'

/** A smaller string is sent as PUT instead of TAKE. */
export const TAKE_THRESHOLD_BYTES = 32_768
/** The same for other types, which a PUT encodes and rebuilds element by element. */
const COLLECTION_TAKE_THRESHOLD_BYTES = 4096

export interface EffectRoute {
  /** The writer for effects on this slot. */
  writerFor(slot: number): ByteWriter
  /** True if both slots have the same owners. */
  haveSameOwners(slot: number, other: number): boolean
}

/**
 * The source key of a TAKE, in its prior state. Encoded as f64 version | u32 term | u8 database | u8 (1 = copy, 0 =
 * move).
 */
export interface Origin {
  readonly database: number
  readonly key: Uint8Array
  readonly start: number
  readonly end: number
  readonly version: number
  readonly term: number
  readonly isCopy: boolean
}

export class EffectLog {
  isOn = false
  route: EffectRoute | null = null
  out = new ByteWriter()
  /** Effects recorded since start. Comparing it before and after a command shows whether the handler recorded any. */
  count = 0
  readonly #space: Keyspace
  readonly #head = new EffectHeader()
  /** `recordedBytes` minus the length of `out`. */
  #recordedOffset = 0

  constructor(space: Keyspace) {
    this.#space = space
  }

  /**
   * Grows with each effect. Readings are comparable only within one batch of requests, after which the writers are
   * emptied.
   */
  get recordedBytes(): number {
    return this.#recordedOffset + this.out.length
  }

  /** Records the request itself as the effect. */
  self(database: number, args: Args): void {
    if (!this.isOn) return
    this.#selectWriter(args.bytes, args.starts[1]!, args.ends[1]!)
    this.#header(EFFECT_RUN, database, args.count)
    for (let i = 0; i < args.count; i++) this.out.sized(args.bytes, args.starts[i]!, args.ends[i]!)
  }

  /**
   * Like `self`, but replaces argument `timeAt` with an absolute time in milliseconds, and argument `keywordAt` with
   * the matching keyword.
   */
  selfAt(
    database: number,
    args: Args,
    keywordAt: number,
    word: string,
    timeAt: number,
    timeMs: number,
  ): void {
    if (!this.isOn) return
    this.#selectWriter(args.bytes, args.starts[1]!, args.ends[1]!)
    this.#header(EFFECT_RUN, database, args.count)
    const { out } = this
    for (let i = 0; i < args.count; i++) {
      if (i === timeAt) out.sizedInteger(timeMs)
      // If the option is repeated, every occurrence must be rewritten.
      else if (
        i === keywordAt ||
        (i > 1 && i < keywordAt && args.equals(i, args.bytes, args.starts[keywordAt]!, args.ends[keywordAt]!))
      )
        out.sizedText(word)
      else out.sized(args.bytes, args.starts[i]!, args.ends[i]!)
    }
  }

  /**
   * Records a different request on the key at argument `key`, such as `SREM key member` or `LPOP key`. Arguments are
   * latin1 text or bytes.
   */
  run(database: number, name: string, args: Args, key: number, ...words: (string | Uint8Array)[]): void {
    if (!this.isOn) return
    const { bytes, ends, starts } = args
    this.#selectWriter(bytes, starts[key]!, ends[key]!)
    this.#header(EFFECT_RUN, database, 2 + words.length)
    this.out.sizedText(name)
    this.out.sized(bytes, starts[key]!, ends[key]!)
    for (let at = 0; at < words.length; at++) {
      const word = words[at]!
      if (typeof word === 'string') this.out.sizedText(word)
      else this.out.sized(word, 0, word.length)
    }
  }

  /** Records the whole entry as it is now. Call after `changed`. */
  put(ref: number): void {
    if (!this.isOn) return
    if (this.route !== null) this.#setWriter(this.route.writerFor(this.#space.newSlot))
    this.#fillVersions()
    if (writePlainPut(this.#space.arena, ref, this.#head, this.out)) {
      this.count++
      return
    }
    this.#headerAndKey(EFFECT_PUT, ref, 2)
    const mark = this.out.beginSized()
    writeEntry(this.#space, ref, this.out)
    this.out.endSized(mark)
  }

  /**
   * Records that the entry's value was moved or copied from another key, so owners of that key need not be sent the
   * value. Call after `changed`, and before recording any effect on the source key.
   */
  take(ref: number, origin: Origin): void {
    if (!this.isOn) return
    const { lookAhead, entries, newSlot } = this.#space
    const { database, end, key, start, isCopy, term, version } = origin
    lookAhead.hashKey(key, start, end)
    const isShared = this.route === null || this.route.haveSameOwners(newSlot, lookAhead.slot)
    const thresholdBytes =
      entries.typeOf(ref) === TYPE_STRING ? TAKE_THRESHOLD_BYTES : COLLECTION_TAKE_THRESHOLD_BYTES
    // Send small values in full, so that owners missing the source key do not have to fetch them.
    if (!isShared || entries.bytesOf(ref) < thresholdBytes) return this.put(ref)
    if (this.route !== null) this.#setWriter(this.route.writerFor(newSlot))
    this.#headerAndKey(EFFECT_TAKE, ref, 3)
    this.out.sized(key, start, end)
    const mark = this.out.beginSized()
    this.out.f64(version)
    this.out.u32(term)
    this.out.u8(database)
    this.out.u8(isCopy ? 1 : 0)
    this.out.endSized(mark)
    this.#space.journal?.onValueMoved(ref)
  }

  /** Records the edits of a stream. Call after `changed`. */
  edit(ref: number, edits: ByteWriter): void {
    if (!this.isOn) return
    if (this.route !== null) this.#setWriter(this.route.writerFor(this.#space.newSlot))
    this.#headerAndKey(EFFECT_EDIT, ref, 2)
    this.out.sized(edits.bytes, 0, edits.length)
  }

  /** Call after `space.remove`, with a copy of the key's bytes. */
  remove(database: number, key: Uint8Array, start: number, end: number): void {
    if (!this.isOn) return
    this.#selectWriter(key, start, end)
    this.#header(EFFECT_REMOVE, database, 1)
    this.out.sized(key, start, end)
  }

  /** Only the expiry changed. Call after `setExpiry`. */
  expire(ref: number): void {
    if (!this.isOn) return
    const { entries } = this.#space
    const start = entries.keyStart(ref)
    this.#selectWriter(entries.keyBuffer(ref), start, start + entries.keyLength(ref))
    this.#headerAndKey(EFFECT_EXPIRE, ref, 2)
    const mark = this.out.beginSized()
    this.out.f64(entries.expiryOf(ref))
    this.out.endSized(mark)
  }

  /** Call after `space.clear`. The effect applies to the shard that has this slot. */
  flush(database: number, slot: number): void {
    this.#recordDatabaseChange(EFFECT_FLUSH, Uint8Array.of(database), slot)
  }

  /** Call after `space.swapDatabases`. */
  databaseOrder(): void {
    this.#recordDatabaseChange(EFFECT_DATABASE_ORDER, this.#space.databaseMap, 0)
  }

  #recordDatabaseChange(verb: number, argument: Uint8Array, slot: number): void {
    if (!this.isOn) return
    const { hlc, nowMs, terms } = this.#space
    if (this.route !== null) this.#setWriter(this.route.writerFor(slot))
    this.count++
    writeDatabaseChange(verb, argument, hlc.next(nowMs, 0), terms[slot]!, this.out)
  }

  #setWriter(writer: ByteWriter): void {
    if (writer === this.out) return
    this.#recordedOffset += this.out.length - writer.length
    this.out = writer
  }

  #selectWriter(key: Uint8Array, start: number, end: number): void {
    if (this.route !== null)
      this.#setWriter(this.route.writerFor(this.#space.lookAhead.slotOf(key, start, end)))
  }

  #headerAndKey(verb: number, ref: number, argumentCount: number): void {
    const { entries } = this.#space
    const start = entries.keyStart(ref)
    this.#header(verb, entries.databaseOf(ref), argumentCount)
    this.out.sized(entries.keyBuffer(ref), start, start + entries.keyLength(ref))
  }

  #header(verb: number, database: number, argumentCount: number): void {
    this.count++
    this.#fillVersions()
    const head = this.#head
    head.verb = verb
    head.database = database
    head.argumentCount = argumentCount
    head.write(this.out)
  }

  /** Fills the header with the versions of the last change. */
  #fillVersions(): void {
    const head = this.#head
    const space = this.#space
    head.base = space.baseVersion
    head.baseTerm = space.baseTerm
    head.version = space.newVersion
    head.term = space.newTerm
  }
}

export function writeDatabaseChange(
  verb: number,
  argument: Uint8Array,
  version: number,
  term: number,
  out: ByteWriter,
): void {
  Object.assign(new EffectHeader(), { verb, argumentCount: 1, version, term }).write(out)
  out.sized(argument, 0, argument.length)
}

/** The bits that a plain string's entry may set in its meta word: key length and database. */
const PLAIN_META = 0xffff | (15 << META_DATABASE_SHIFT)
/** The head of a string's body: u8 type | f64 expiry | u8 flags | u32 length (entry-codec.ts, string.ts). */
export const STRING_HEAD_BYTES = 14

/**
 * Fast path that writes the PUT effect of a plain string (inline, without flags) directly from the arena. Most effects,
 * and most entries transferred between nodes, are of this kind. `head` must hold the base and new versions and their
 * terms. For any other entry, this writes nothing and returns false, and the caller falls back to entry-codec.ts.
 */
export function writePlainPut(arena: Arena, ref: number, head: EffectHeader, out: ByteWriter): boolean {
  const segment = ref >>> SEGMENT_SHIFT
  const words = arena.u32[segment]!
  const word = (ref & SEGMENT_MASK) << 2
  const meta = words[word + 7]!
  const keyLength = meta & 0xffff
  const length = words[word + 6]!
  // Type string, storage inline and flags are all zero bits.
  if ((meta & ~PLAIN_META) !== 0 || keyLength > KEY_INLINE_MAX) return false
  out.reserve(EFFECT_HEADER_BYTES + 8 + keyLength + STRING_HEAD_BYTES + length)
  head.verb = EFFECT_PUT
  head.database = meta >>> META_DATABASE_SHIFT
  head.argumentCount = 2
  head.write(out)
  const from = arena.bytes[segment]!
  const keyAt = (word << 2) + HEADER_BYTES
  out.sized(from, keyAt, keyAt + keyLength)
  const { length: at, view } = out
  view.setUint32(at, STRING_HEAD_BYTES + length, true)
  view.setUint8(at + 4, TYPE_STRING)
  view.setFloat64(at + 5, arena.f64[segment]![(word >> 1) + 1]!, true)
  view.setUint8(at + 13, 0)
  view.setUint32(at + 14, length, true)
  out.length = at + 4 + STRING_HEAD_BYTES + length
  copyBytes(from, keyAt + keyLength, keyAt + keyLength + length, out.bytes, out.length - length)
  return true
}
