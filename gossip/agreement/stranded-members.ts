/**
 * Finds members that reply to probes, but cannot receive the agreed state because no stream reaches them.
 *
 * A firewall that blocks only TCP leaves a member alive for SWIM. It cannot request a version that it missed, so the
 * state would never converge, and no node could join or rejoin. Such a member is reported as unreachable, which leaves its fate to
 * the split-brain resolver. A member that gets the state from any other node is not affected.
 *
 * A leader without streams can have the current version, because it wrote that version, and yet never learn that the
 * others have seen it. It is therefore also reported if it fails to act on a state that has converged.
 */
import type { MeshState } from './mesh-state.ts'

/** Much longer than a version takes to spread, or a stream to reconnect. */
const STRANDED_AFTER_MS_MIN = 5000
/** Longer than the leader takes to admit a candidate that it can reach. */
const ADMISSION_OVERDUE_MS = 3000

export class StrandedMembers {
  readonly #hasStream: (id: string) => boolean
  /** Since when each member has had neither a stream to this node nor the current version. */
  readonly #sinceMs = new Map<string, number>()
  /** Since when each candidate has had a stream to this node, and no earlier generation among the members. */
  readonly #admissibleSinceMs = new Map<string, number>()
  #cutoffMs = 0

  constructor(hasStream: (id: string) => boolean) {
    this.#hasStream = hasStream
  }

  has(id: string): boolean {
    return (this.#sinceMs.get(id) ?? Number.POSITIVE_INFINITY) <= this.#cutoffMs
  }

  /**
   * A candidate without a stream would be admitted and removed in a loop. If this node lacks streams to most members,
   * however, the fault is probably its own.
   *
   * The leader may also be the only member without a stream to the candidate: its old streams can survive a latency at
   * which no handshake completes. Any member with a stream therefore admits a candidate that is overdue.
   */
  shouldAdmit(candidateId: string, isLeader: boolean, { members }: MeshState, nowMs: number): boolean {
    if (!isLeader) return nowMs - (this.#admissibleSinceMs.get(candidateId) ?? nowMs) >= ADMISSION_OVERDUE_MS
    if (this.#hasStream(candidateId)) return true
    const streamCount = [...members.keys()].filter(this.#hasStream).length
    return streamCount < Math.floor(members.size / 2)
  }

  onCandidates(candidates: ReadonlyMap<string, unknown>, { members }: MeshState, nowMs: number): void {
    for (const id of this.#admissibleSinceMs.keys())
      if (!candidates.has(id)) this.#admissibleSinceMs.delete(id)
    for (const id of candidates.keys()) {
      if (members.has(id) || !this.#hasStream(id)) this.#admissibleSinceMs.delete(id)
      else if (!this.#admissibleSinceMs.has(id)) this.#admissibleSinceMs.set(id, nowMs)
    }
  }

  /**
   * A crashed member has no stream either, and must not be reported before `deadAfterMs`. `awaitedLeaderId` is the
   * leader, if it is due to act on this state.
   */
  onTick({ members, seen }: MeshState, nowMs: number, deadAfterMs = 0, awaitedLeaderId?: string): void {
    this.#cutoffMs = nowMs - Math.max(STRANDED_AFTER_MS_MIN, deadAfterMs)
    if (seen.size === members.size && awaitedLeaderId === undefined) return this.#sinceMs.clear()
    for (const id of this.#sinceMs.keys()) if (!members.has(id)) this.#sinceMs.delete(id)
    for (const id of members.keys()) {
      if ((seen.has(id) && id !== awaitedLeaderId) || this.#hasStream(id)) this.#sinceMs.delete(id)
      else if (!this.#sinceMs.has(id)) this.#sinceMs.set(id, nowMs)
    }
  }
}
