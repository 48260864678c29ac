/** Iterates over encoded effects (effect-log.ts), reading each key and version without applying the effect. */
import { assertionFailed } from '../../assertion.ts'
import { ByteReader } from '../../store/byte-writer.ts'
import {
  EFFECT_EDIT,
  EFFECT_HEADER_BYTES,
  EFFECT_RUN,
  EffectHeader,
  keyArgumentOf,
} from '../../store/effects/effect-header.ts'
import type { Origin } from '../../store/effects/effect-log.ts'
import { DATABASE_COUNT } from '../../store/entry.ts'
import { nameOf } from '../peer-port.ts'

export class EffectReader {
  readonly bytes: Buffer
  readonly head = new EffectHeader()
  database = 0
  version = 0
  term = 0
  /** Byte ranges of the current effect and its key. */
  start = 0
  end = 0
  keyStart = 0
  keyEnd = 0
  isBroken = false
  readonly #input: ByteReader
  #name = ''

  constructor(bytes: Buffer, length: number, from = 0) {
    this.bytes = bytes
    this.#input = new ByteReader(bytes, from, length)
  }

  /** Database and key as one string. */
  get name(): string {
    if (this.#name === '') this.#name = nameOf(this.database, this.bytes, this.keyStart, this.keyEnd)
    return this.#name
  }

  /** The source key of a TAKE effect, which moves or copies another key's value. */
  get origin(): Origin {
    const input = new ByteReader(this.bytes, this.keyEnd, this.end)
    input.sized()
    input.u32()
    const [version, term, database, stays] = [
      input.f64(),
      input.u32(),
      input.u8() % DATABASE_COUNT,
      input.u8() === 1,
    ]
    return { database, key: this.bytes, start: input.start, end: input.stop, version, term, isCopy: stays }
  }

  hasKeyOf({ bytes, database, keyEnd, keyStart }: EffectReader): boolean {
    const length = keyEnd - keyStart
    if (database !== this.database || length !== this.keyEnd - this.keyStart) return false
    for (let at = length - 1; at >= 0; at--)
      if (bytes[keyStart + at] !== this.bytes[this.keyStart + at]) return false
    return true
  }

  /** Like `read`, but throws on malformed input. Use it for locally recorded effects, where that indicates a bug. */
  next(): boolean {
    if (this.read()) return true
    if (this.isBroken) assertionFailed('The effects of this node are well-formed.', { start: this.start })
    return false
  }

  readAt(start: number): void {
    this.#input.position = start
    this.next()
  }

  /** Advances to the next effect. Returns false at the end or on malformed input, which also sets `isBroken`. */
  read(): boolean {
    const input = this.#input
    if (input.isAtEnd) return false
    this.start = input.position
    this.#name = ''
    if (input.skip(EFFECT_HEADER_BYTES)) this.head.read(input.view, this.start)
    const { argumentCount, database, term, verb, version } = this.head
    this.database = database
    this.version = version
    this.term = term
    const keyAt = keyArgumentOf(verb)
    for (let at = 0; at < argumentCount && !input.isBroken; at++) {
      input.sized()
      if (at !== keyAt) continue
      this.keyStart = input.start
      this.keyEnd = input.stop
    }
    this.end = input.position
    const isKnown = verb >= EFFECT_RUN && verb <= EFFECT_EDIT && database < DATABASE_COUNT
    this.isBroken = input.isBroken || argumentCount <= keyAt || !isKnown
    return !this.isBroken
  }
}
