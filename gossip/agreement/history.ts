/**
 * History [Machine]: the state this node holds, and the parts that its latest steps touched.
 *
 * A state only grows. A peer that holds an earlier version of this node therefore lacks exactly the parts touched since,
 * and only newcomers need the complete state.
 */
import { EMPTY_STATE, type Touched } from './merge.ts'
import type { MeshState, VectorClock } from './mesh-state.ts'
import type { MembersPool } from './roster.ts'
import { SeenSet } from './seen-set.ts'
import { EMPTY_DIGEST, stateDigest } from './state-digest.ts'
import { relation } from './vector-clock.ts'

/** A peer further behind than this gets the complete state. */
export const STEPS_COUNT_MAX = 64

interface Step {
  /** Digest and clock of the state before this step. */
  readonly digest: number
  readonly version: VectorClock
  readonly touched: Touched
}

/** The parts that a peer lacks, and the clock of the version it is known to have. */
export interface Lack {
  readonly touched: Touched
  readonly known: VectorClock
}

export class History {
  state: MeshState
  /** Digest of the current state. */
  digest: number
  readonly #pool: MembersPool | undefined
  /** Oldest first. */
  #steps: Step[]

  constructor(pool: MembersPool | undefined) {
    this.state = EMPTY_STATE
    this.digest = EMPTY_DIGEST
    this.#pool = pool
    this.#steps = []
  }

  get seen(): SeenSet {
    return this.state.seen as SeenSet
  }

  set seen(seen: SeenSet) {
    if (seen !== this.state.seen) this.state = { ...this.state, seen }
  }

  /** Sets the next state; the seen set is kept only if the version is the same. True if the version changed. */
  advance(next: MeshState, touched: Touched): boolean {
    const digest = stateDigest(next)
    if (digest === this.digest) {
      if (next.removals !== this.state.removals) {
        this.state = { ...this.state, removals: next.removals }
      }
      return false
    }
    // A peer with an empty state gets the complete state, so the step from the empty state is not kept.
    if (this.digest !== EMPTY_DIGEST) {
      this.#steps.push({ digest: this.digest, version: this.state.version, touched })
    }
    if (this.#steps.length > STEPS_COUNT_MAX) this.#steps.shift()
    const members = this.#pool === undefined ? next.members : this.#pool.intern(next.members)
    this.state = { ...next, members, seen: SeenSet.of(members) }
    this.digest = digest
    return true
  }

  /** Every node has held the empty state. */
  hasHeld(digest: number): boolean {
    return digest === EMPTY_DIGEST || digest === this.digest || this.#stepOf(digest) >= 0
  }

  /** What a peer lacks that holds this earlier version of this node; undefined if this node never held that version. */
  lackSince(digest: number): Lack | undefined {
    const at = this.#stepOf(digest)
    return at < 0 ? undefined : { touched: this.#touchedFrom(at), known: this.#steps[at]!.version }
  }

  /** What a peer lacks whose clock covers some earlier version of this node. */
  lackBehind(clock: VectorClock): Lack | undefined {
    for (let at = this.#steps.length - 1; at >= 0; at--) {
      const related = relation(this.#steps[at]!.version, clock)
      if (related !== 'same' && related !== 'before') continue
      return { touched: this.#touchedFrom(at), known: clock }
    }
    return undefined
  }

  #stepOf(digest: number): number {
    for (let at = this.#steps.length - 1; at >= 0; at--) if (this.#steps[at]!.digest === digest) return at
    return -1
  }

  #touchedFrom(at: number): Touched {
    if (at === this.#steps.length - 1) return this.#steps[at]!.touched
    const members = new Set<string>()
    const removals = new Set<string>()
    const observers = new Set<string>()
    for (let step = at; step < this.#steps.length; step++) {
      const { touched } = this.#steps[step]!
      for (const id of touched.members) members.add(id)
      for (const id of touched.removals) removals.add(id)
      for (const id of touched.observers) observers.add(id)
    }
    return { members: [...members], removals: [...removals], observers: [...observers] }
  }
}
