/**
 * Encodes and decodes the fixed-size header of an effect (effect-log.ts). `verb` is one of the EFFECT_* types. The
 * offsets are private to this file.
 *
 *   u8 verb | u8 database | u32 argument count | f64 base | u32 base term | f64 version | u32 term
 */
import type { ByteWriter } from '../byte-writer.ts'

export const EFFECT_RUN = 1
export const EFFECT_PUT = 2
export const EFFECT_REMOVE = 3
export const EFFECT_EXPIRE = 4
export const EFFECT_TAKE = 5
export const EFFECT_EDIT = 6
/** These two change whole databases. Replay does not apply them. */
export const EFFECT_FLUSH = 7
export const EFFECT_DATABASE_ORDER = 8
/** Only syncs and the write-ahead log have this one (slices/slice-effect.ts). */
export const EFFECT_SLICE = 9
export const EFFECT_HEADER_BYTES = 30

const COUNT_AT = 2
const BASE_AT = 6
const BASE_TERM_AT = 14
const VERSION_AT = 18
const TERM_AT = 26

/** Returns the index of the key argument. In a RUN effect, argument 0 is the command name. */
export function keyArgumentOf(verb: number): number {
  return verb === EFFECT_RUN ? 1 : 0
}

/** Reads the argument count from the header at offset `at`. */
export function argumentCountAt(view: DataView, at: number): number {
  return view.getUint32(at + COUNT_AT, true)
}

export class EffectHeader {
  verb = 0
  database = 0
  argumentCount = 0
  /** The version and term that the effect is based on. Both are 0 if there is none. */
  base = 0
  baseTerm = 0
  version = 0
  term = 0

  /** The caller must ensure that EFFECT_HEADER_BYTES are available at `at`. */
  read(view: DataView, at: number): void {
    this.verb = view.getUint8(at)
    this.database = view.getUint8(at + 1)
    this.argumentCount = view.getUint32(at + COUNT_AT, true)
    this.base = view.getFloat64(at + BASE_AT, true)
    this.baseTerm = view.getUint32(at + BASE_TERM_AT, true)
    this.version = view.getFloat64(at + VERSION_AT, true)
    this.term = view.getUint32(at + TERM_AT, true)
  }

  write(out: ByteWriter): void {
    out.reserve(EFFECT_HEADER_BYTES)
    const { length: at, view } = out
    view.setUint8(at, this.verb)
    view.setUint8(at + 1, this.database)
    view.setUint32(at + COUNT_AT, this.argumentCount, true)
    view.setFloat64(at + BASE_AT, this.base, true)
    view.setUint32(at + BASE_TERM_AT, this.baseTerm, true)
    view.setFloat64(at + VERSION_AT, this.version, true)
    view.setUint32(at + TERM_AT, this.term, true)
    out.length = at + EFFECT_HEADER_BYTES
  }
}
