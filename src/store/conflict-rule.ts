/**
 * Conflict resolution: decides whether to apply an effect, given the local state of its key. The higher term wins, and
 * within a term the higher version wins. The same rule applies to writes, hints, repair and slot handoff, so arrival
 * order never matters. As in Raft, the term identifies the election (claims.ts) of the primary that created the
 * version. An uncommitted write from a deposed primary therefore never beats a write from its successor, regardless of
 * clocks.
 *
 * Locally, a key has an entry, a tombstone, or nothing. An effect is older than that state, the same, or newer. A newer
 * effect `fits` if it is based on exactly the local version, and is otherwise a `mismatch`. The table below gives the
 * decision. Expiration does not create a new version: it deletes the entry at its existing version on every node. This
 * file has no imports, so every layer can use it.
 */

/** The state of a key on this node. */
export type LocalState = 'nothing' | 'entry' | 'tombstone'

/** `put` and `remove` replace the whole key. `run` (replay a command) and `expire` modify a specific base version. */
export type Incoming = 'put' | 'remove' | 'run' | 'expire'

/**
 * What to do with an effect:
 * - `apply`: apply it.
 * - `done`: nothing, because this version is already present or has since expired.
 * - `ahead`: this node has a newer version that the sender does not know about.
 * - `gap`: the base version is missing, so the whole entry is needed.
 */
export type Decision = 'apply' | 'done' | 'ahead' | 'gap'

export function supersedes(version: number, term: number, otherVersion: number, otherTerm: number): boolean {
  return term > otherTerm || (term === otherTerm && version > otherVersion)
}

export type Decisions = readonly [older: Decision, same: Decision, fits: Decision, mismatch: Decision]

/** Any version is newer than `nothing`, so the first two columns of `nothing` are never used. */
export const RECONCILIATION: Readonly<Record<Incoming, Readonly<Record<LocalState, Decisions>>>> = {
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
 * `base` and `baseTerm` identify the version that the effect is based on, or are 0 if the key did not exist. The term
 * must match too, because two nodes can create the same version at the same instant. `localVersion` and `localTerm` are
 * those of the entry or tombstone, or 0 for `nothing`.
 */
export function decide(
  incoming: Incoming,
  base: number,
  baseTerm: number,
  version: number,
  term: number,
  local: LocalState,
  localVersion: number,
  localTerm: number,
): Decision {
  const decisions = RECONCILIATION[incoming][local]
  if (supersedes(localVersion, localTerm, version, term)) return decisions[0]
  if (!supersedes(version, term, localVersion, localTerm)) return decisions[1]
  if (local !== 'entry') return base === 0 ? decisions[2] : decisions[3]
  return base === localVersion && baseTerm === localTerm ? decisions[2] : decisions[3]
}
