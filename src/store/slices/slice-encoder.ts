/**
 * Encodes one version of a large value as SLICE effects (slice-effect.ts), while other keys keep being served.
 *
 * PROBLEM. Encoding takes up to seconds, and the value must not change meanwhile. Keeping its old state would need copy-on-write
 * in every collection type. Making writers wait until the slices have been sent would tie them to the slowest member.
 *
 * RULES.
 *   1. A slice is encoded when it is asked for, so a value that nobody writes needs no second copy.
 *   2. Whoever wants to change the value asks slice-encoders.ts first: the router for the keys that a request declares, and the expiry
 *      cycle for fields. The rest is then encoded ahead, in short steps, and kept until it is asked for.
 *   3. Nothing else is prevented. Undeclared keys of scripts, expiry, eviction and flushes show in the version, which is checked
 *      before each slice. The encoder then fails, and the sync decides how to go on.
 *
 * So correctness rests on rule 3 alone, and while no value is being encoded, a request pays for one comparison.
 */
import { ByteWriter } from '../byte-writer.ts'
import type { LargeValue } from '../collections/large-value.ts'
import { EFFECT_SLICE, EffectHeader } from '../effects/effect-header.ts'
import type { Keyspace } from '../keyspace.ts'
import { SLICE_CODECS, type WriteSlice } from './slice-codec.ts'
import { PARTIAL_TERM } from './slice-effect.ts'
import type { OpenEncoder } from './slice-encoders.ts'

export class SliceEncoder<Kept extends { readonly length: number }> implements OpenEncoder {
  readonly key: Buffer
  isAwaited = false
  /** Of the slices that were encoded ahead. */
  heldBytes = 0
  readonly #space: Keyspace
  readonly #database: number
  readonly #version: number
  readonly #term: number
  readonly #object: LargeValue | null
  readonly #bytesMax: number
  readonly #keep: (effect: ByteWriter) => Kept
  readonly #out = new ByteWriter()
  readonly #writeSlice: WriteSlice
  readonly #encoded: Kept[] = []
  #count = 0
  #state: 'open' | 'complete' | 'failed' = 'open'

  /** `canSlice` must hold for the entry. `keep` copies an effect out of the buffer, which is used again. */
  constructor(space: Keyspace, ref: number, bytesMax: number, keep: (effect: ByteWriter) => Kept) {
    const { entries } = space
    const start = entries.keyStart(ref)
    this.key = Buffer.from(entries.keyBuffer(ref).subarray(start, start + entries.keyLength(ref)))
    this.#space = space
    this.#database = entries.databaseOf(ref)
    this.#version = entries.versionOf(ref)
    this.#term = entries.termOf(ref)
    this.#object = this.#objectOf(ref)
    this.#bytesMax = bytesMax
    this.#keep = keep
    this.#writeSlice = SLICE_CODECS[entries.typeOf(ref)]!.createWriter(space, this.#out)
    space.encoders.open.add(this)
  }

  /** Whether the last slice has been taken. */
  get isDone(): boolean {
    return this.#state === 'complete' && this.#encoded.length === 0
  }

  get hasExpiredFields(): boolean {
    const ref = this.#findUnchanged()
    return ref !== 0 && this.#space.isPast(this.#space.fieldExpiryBoundOf(ref))
  }

  /** Returns null if the value changed before it was encoded completely. */
  take(): Kept | null {
    if (this.#encoded.length === 0) this.encodeAhead(1)
    const slice = this.#encoded.shift() ?? null
    this.heldBytes -= slice?.length ?? 0
    return slice
  }

  encodeAhead(sliceCount: number): void {
    if (this.#state !== 'open') return
    const ref = this.#findUnchanged()
    if (ref === 0) return this.close()
    for (let left = sliceCount; left > 0 && this.#state === 'open'; left--) this.#encode(ref)
  }

  close(): void {
    this.#encoded.length = this.heldBytes = 0
    this.#end('failed')
  }

  /** A rollback restores the version, but with another object than the one that the cursor may refer to. */
  #findUnchanged(): number {
    const { entries } = this.#space
    const ref = this.#space.findStored(this.#database, this.key, 0, this.key.length)
    const hasVersion =
      ref !== 0 && entries.versionOf(ref) === this.#version && entries.termOf(ref) === this.#term
    return hasVersion && this.#objectOf(ref) === this.#object ? ref : 0
  }

  #objectOf(ref: number): LargeValue | null {
    const { entries } = this.#space
    return entries.isLarge(ref) ? entries.objectOf(ref) : null
  }

  #encode(ref: number): void {
    const { entries } = this.#space
    const out = this.#out
    const header = Object.assign(new EffectHeader(), {
      verb: EFFECT_SLICE,
      database: this.#database,
      argumentCount: 2,
      base: this.#count,
      baseTerm: this.#count === 0 ? 0 : PARTIAL_TERM,
      version: ++this.#count,
      term: PARTIAL_TERM,
    })
    out.length = 0
    header.write(out)
    out.sized(this.key, 0, this.key.length)
    const mark = out.beginSized()
    out.u8(entries.typeOf(ref))
    out.f64(entries.expiryOf(ref))
    const isLast = this.#writeSlice(ref, out.length + this.#bytesMax)
    out.endSized(mark)
    if (isLast) {
      const { length } = out
      out.length = 0
      Object.assign(header, { version: this.#version, term: this.#term }).write(out)
      out.length = length
    }
    const slice = this.#keep(out)
    this.#encoded.push(slice)
    this.heldBytes += slice.length
    if (isLast) this.#end('complete')
  }

  #end(state: 'complete' | 'failed'): void {
    this.#state = state
    this.#out.release()
    this.#space.encoders.open.delete(this)
  }
}
