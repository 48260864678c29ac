/**
 * Confirms with a quorum that this node is still the primary of the keys that it tracks, before it grants freshness
 * proofs. A primary that has been replaced sees no writes, so the absence of invalidations would prove nothing.
 *
 * One round is in flight at a time, and all requests that arrive meanwhile share the next one.
 */
import type { MeshClock } from '../../../runtime/scheduling/clock.ts'
import type { ReadRounds } from '../../replication/reads/read-rounds.ts'
import type { SlotRoles } from '../../replication/roles/slot-roles.ts'
import { SERVING } from '../../replication/roles/slot-roles.ts'

/** In sharded mode, a round costs CPU time for each slot. A pause in proportion limits its share. */
const SLOTS_PER_PAUSE_MS = 100

export interface ProofRoundsDeps {
  readonly clock: MeshClock
  readonly roles: SlotRoles
  readonly readRounds: Pick<ReadRounds, 'confirm'>
}

type Callback = (isConfirmed: boolean) => void

export class ProofRounds {
  /** Includes the slot of every tracked key. A key that is tracked after a round begins is confirmed by its own fill. */
  readonly slots = new Set<number>()
  readonly #deps: ProofRoundsDeps
  /** Bounded by the number of requests that each link admits. */
  readonly #waiting: Callback[] = []
  #isBusy = false

  constructor(deps: ProofRoundsDeps) {
    this.#deps = deps
  }

  /** `done` may be called synchronously. */
  request(done: Callback): void {
    this.#waiting.push(done)
    if (!this.#isBusy) this.#beginRound()
  }

  confirm(slots: readonly number[], done: Callback): void {
    const { readRounds, roles } = this.#deps
    if (slots.some((slot) => roles.roles[slot] !== SERVING)) return done(false)
    // Such a proof would cover no entry, but caches also take it as a sign that this node serves.
    if (slots.length === 0)
      return done(!roles.hasQuorumLoss && roles.pendingSlot === -1 && roles.roles.includes(SERVING))
    const replicated = slots.filter((slot) => roles.peersOf(slot).length > 0)
    readRounds.confirm(replicated, done)
  }

  #beginRound(): void {
    const { clock, roles } = this.#deps
    const callbacks = this.#waiting.splice(0)
    this.#isBusy = callbacks.length > 0
    if (!this.#isBusy) return
    // In single-primary mode, one election covers all slots.
    const slots = roles.isSinglePrimary ? [0] : [...this.slots]
    this.confirm(slots, (isConfirmed) => {
      for (const done of callbacks) done(isConfirmed)
      clock.after(Math.floor(slots.length / SLOTS_PER_PAUSE_MS), () => this.#beginRound())
    })
  }
}
