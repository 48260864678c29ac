/**
 * Effect fit [Rule]: tells beforehand whether replay.ts will find the version that an effect builds on. A replica applies a
 * write of several keys only if all of its effects fit.
 */
import { decide } from '../../store/conflict-rule.ts'
import { EFFECT_EXPIRE, EFFECT_PUT, EFFECT_REMOVE, EFFECT_TAKE } from '../../store/effects/effect-header.ts'
import { wallMsOf } from '../../store/hybrid-logical-clock.ts'
import type { KeyState } from '../../store/key-state.ts'
import type { Keyspace } from '../../store/keyspace.ts'
import { nameOf } from '../peer-port.ts'
import type { EffectReader } from '../writes/effect-reader.ts'

/** `written`: the names of the keys of earlier effects, which will be applied first. Set `space.ignoresExpiry`, as replay does. */
export function fits(
  space: Keyspace,
  standing: KeyState,
  effect: EffectReader,
  written: ReadonlyMap<string, unknown>,
): boolean {
  const { base, baseTerm, database, term, verb, version } = effect.head
  if (verb === EFFECT_TAKE) return hasOrigin(standing, effect, written)
  if (verb === EFFECT_PUT || verb === EFFECT_REMOVE || written.has(effect.name)) return true
  standing.look(database, effect.bytes, effect.keyStart, effect.keyEnd)
  const expiryMs = standing.ref === 0 ? 0 : space.entries.expiryOf(standing.ref)
  const hadExpired =
    base === 0 && expiryMs !== 0 && expiryMs <= wallMsOf(version) && standing.version < version
  if (hadExpired || version <= standing.flushed) return true
  const incoming = verb === EFFECT_EXPIRE ? 'expire' : 'run'
  return (
    decide(incoming, base, baseTerm, version, term, standing.here, standing.version, standing.term) !== 'gap'
  )
}

function hasOrigin(standing: KeyState, effect: EffectReader, written: ReadonlyMap<string, unknown>): boolean {
  const { database, end, start, term, version } = effect.origin
  if (written.has(nameOf(database, effect.bytes, start, end))) return true
  standing.look(database, effect.bytes, start, end)
  return standing.here === 'entry' && standing.version === version && standing.term === term
}
