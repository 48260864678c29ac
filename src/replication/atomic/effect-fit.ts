/**
 * Effect fit [Machine]: tells beforehand whether replay.ts will find the versions that the effects of one batch on one scope
 * build on. A replica applies a write of several keys only if all of its effects fit.
 */
import { decide } from '../../store/conflict-rule.ts'
import { EFFECT_EXPIRE, EFFECT_PUT, EFFECT_REMOVE, EFFECT_TAKE } from '../../store/effects/effect-header.ts'
import { wallMsOf } from '../../store/hybrid-logical-clock.ts'
import type { KeyState } from '../../store/key-state.ts'
import type { Keyspace } from '../../store/keyspace.ts'
import { EffectReader } from '../writes/effect-reader.ts'

export class EffectFit {
  /** Where each effect so far begins. */
  readonly starts: number[] = []
  isFitting = true
  readonly #space: Keyspace
  readonly #keyState: KeyState
  #firstVersion = Number.POSITIVE_INFINITY
  /** The keys of the first `#namedCount` effects; made on demand. */
  #names: Set<string> | null = null
  #namedCount = 0

  constructor(space: Keyspace, keyState: KeyState) {
    this.#space = space
    this.#keyState = keyState
  }

  /** Set `space.ignoresExpiry` meanwhile, as replay does. */
  add(effect: EffectReader): void {
    this.isFitting &&= this.#fits(effect)
    this.starts.push(effect.start)
    this.#firstVersion = Math.min(this.#firstVersion, effect.version)
  }

  #fits(effect: EffectReader): boolean {
    const { base, baseTerm, database, term, verb, version } = effect.head
    if (verb === EFFECT_PUT || verb === EFFECT_REMOVE) return true
    if (verb === EFFECT_TAKE) return this.#hasOrigin(effect)
    // An earlier effect of this batch makes the base.
    if (baseTerm === term && base >= this.#firstVersion) return true
    const keyState = this.#keyState
    keyState.look(database, effect.bytes, effect.keyStart, effect.keyEnd)
    const incoming = verb === EFFECT_EXPIRE ? 'expire' : 'run'
    const decision = decide(
      incoming,
      base,
      baseTerm,
      version,
      term,
      keyState.here,
      keyState.version,
      keyState.term,
    )
    if (decision !== 'gap' || version <= keyState.flushed) return true
    if (base !== 0 || keyState.ref === 0) return false
    // The effect creates a key that is still here: it has expired, or an earlier effect ends it.
    const expiryMs = this.#space.entries.expiryOf(keyState.ref)
    return (
      (expiryMs !== 0 && expiryMs <= wallMsOf(version) && keyState.version < version) ||
      this.#isWritten(effect)
    )
  }

  #hasOrigin(effect: EffectReader): boolean {
    const { database, end, start, term, version } = effect.origin
    if (term === effect.term && version >= this.#firstVersion) return true
    const keyState = this.#keyState
    keyState.look(database, effect.bytes, start, end)
    return keyState.here === 'entry' && keyState.version === version && keyState.term === term
  }

  #isWritten({ bytes, name }: EffectReader): boolean {
    const earlier = new EffectReader(bytes, bytes.length)
    this.#names ??= new Set()
    while (this.#namedCount < this.starts.length) {
      earlier.readAt(this.starts[this.#namedCount++]!)
      this.#names.add(earlier.name)
    }
    return this.#names.has(name)
  }
}
