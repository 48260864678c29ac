/**
 * Conflict rule [Rule]: decides whether an effect is applied, given the state of its key on this node. The higher term
 * wins; within one term the higher version wins. The same rule holds for writes, hints, repair and slot hand-off: the
 * order of arrival never counts. A term is the number of the claim (claims.ts) under which a primary made the version. So
 * an unconfirmed write of a deposed primary never beats a write of its successor, whatever the clocks say.
 *
 * A node has an entry for the key, a tombstone, or nothing. An effect is older than that state, the same, or newer. A
 * newer effect `fits` if it builds on exactly the version that is here; otherwise it is `astray`. The table below gives
 * the decision. An expiry makes no version of its own: it ends the version that the entry had, on every node. This file
 * imports nothing, so every layer can use it.
 */

/** The state of a key on this node. */
export type Here = 'nothing' | 'entry' | 'tombstone'

/** `put` and `remove` set the whole key; `run` and `expire` change the version that they name. */
export type Incoming = 'put' | 'remove' | 'run' | 'expire'

/**
 *   apply   apply the effect
 *   done    this version is here, or was here and has ended: nothing to do
 *   ahead   this node has something newer, which the sender does not know
 *   gap     the version that the effect builds on is not here: only the whole entry helps
 */
export type Decision = 'apply' | 'done' | 'ahead' | 'gap'

export function supersedes(version: number, term: number, overVersion: number, overTerm: number): boolean {
  return term > overTerm || (term === overTerm && version > overVersion)
}

export type Decisions = readonly [older: Decision, same: Decision, fits: Decision, mismatch: Decision]

/** Any version is newer than `nothing`, so the first two columns of `nothing` are never used. */
export const RECONCILIATION: Readonly<Record<Incoming, Readonly<Record<Here, Decisions>>>> = {
  put: {
    nothing: ['ahead', 'done', 'apply', 'apply'],
    entry: ['ahead', 'done', 'apply', 'apply'],
    tombstone: ['ahead', 'done', 'apply', 'apply'],
  },
  // Same version, but removed elsewhere: the entry has expired at another owner. The removal wins and stays.
  remove: {
    nothing: ['ahead', 'done', 'apply', 'apply'],
    entry: ['ahead', 'apply', 'apply', 'apply'],
    tombstone: ['ahead', 'done', 'apply', 'apply'],
  },
  run: {
    nothing: ['ahead', 'done', 'apply', 'gap'],
    entry: ['ahead', 'done', 'apply', 'gap'],
    tombstone: ['ahead', 'done', 'apply', 'gap'],
  },
  expire: {
    nothing: ['ahead', 'done', 'gap', 'gap'],
    entry: ['ahead', 'done', 'apply', 'gap'],
    tombstone: ['ahead', 'done', 'gap', 'gap'],
  },
}

/**
 * `base` and `baseTerm` are the version that the effect builds on, 0 if there was no key. The term is compared as well:
 * two nodes may make the same version at the same instant, and an effect on one does not fit the other. `hereVersion` and
 * `hereTerm` are those of the entry or tombstone, 0 for `nothing`.
 */
export function decide(
  incoming: Incoming,
  base: number,
  baseTerm: number,
  version: number,
  term: number,
  here: Here,
  hereVersion: number,
  hereTerm: number,
): Decision {
  const decisions = RECONCILIATION[incoming][here]
  if (supersedes(hereVersion, hereTerm, version, term)) return decisions[0]
  if (!supersedes(version, term, hereVersion, hereTerm)) return decisions[1]
  if (here !== 'entry') return base === 0 ? decisions[2] : decisions[3]
  return base === hereVersion && baseTerm === hereTerm ? decisions[2] : decisions[3]
}
