/**
 * Decides whether an effect can be applied to the local state of its key.
 *
 * A replica with a whole copy always can. But snapshots and syncs copy the keys while they are being written, so the log that is
 * replayed afterward has effects that a key already reflects. Their versions tell: the higher term is newer, and within a term the
 * higher version. A newer effect that modifies a value must be based on exactly the local version.
 */

/** `put` and `remove` replace the whole key. `run` (replay a command) and `expire` modify a specific base version. */
export type Incoming = 'put' | 'remove' | 'run' | 'expire'

/**
 * What to do with an effect:
 * - `apply`: apply it.
 * - `done`: nothing, because this version is already present.
 * - `ahead`: nothing, because the key has a newer version.
 * - `gap`: the base version is missing, so the whole entry is needed.
 */
export type Decision = 'apply' | 'done' | 'ahead' | 'gap'

export function supersedes(version: number, term: number, otherVersion: number, otherTerm: number): boolean {
  return term > otherTerm || (term === otherTerm && version > otherVersion)
}

/**
 * `base` and `baseTerm` identify the version that the effect is based on, and `localVersion` and `localTerm` that of the local
 * entry. Each pair is 0 for a key that does not exist.
 */
export function decide(
  incoming: Incoming,
  base: number,
  baseTerm: number,
  version: number,
  term: number,
  localVersion: number,
  localTerm: number,
): Decision {
  if (supersedes(localVersion, localTerm, version, term)) return 'ahead'
  // The versions are equal. An expiration gets no version of its own, but is logged as a removal with that of the expired entry.
  // Such a removal must still be applied. Any other effect is already reflected.
  if (!supersedes(version, term, localVersion, localTerm)) return incoming === 'remove' ? 'apply' : 'done'
  if (incoming === 'put' || incoming === 'remove') return 'apply'
  if (localVersion === 0) return incoming === 'run' && base === 0 ? 'apply' : 'gap'
  return base === localVersion && baseTerm === localTerm ? 'apply' : 'gap'
}
