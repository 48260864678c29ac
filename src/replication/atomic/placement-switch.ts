/**
 * Switches a running mesh between single-primary mode and sharded mode.
 *
 * Problem: ownership changes are routine, but the two modes keep multi-key writes atomic in different ways
 * (atomic/tails.ts). A new primary adopts or rolls back the tail as a unit. In single-primary mode, all slots share one
 * tail and are recovered together. In sharded mode, each slot has its own tail and its own recovery. If a tail spanning
 * all slots were recovered slot by slot, half a transaction could survive. The mesh therefore switches only when no
 * adoptable tail is open, and every node can determine whether a tail it still holds predates the switch.
 *
 * Protocol: the state is the epoch, a counter of mode changes (placement/epoch.ts). A link announces a new epoch before
 * any further frame, and a node adopts any higher epoch immediately. The epoch is part of the placement hash
 * (`fingerprint`), so only owners in the same epoch grant a claim (vote for a new primary, promising to refuse lower
 * terms).
 * 1. Seal. The primary of all slots increments the epoch. While sealed, no node runs requests: the slots stay
 *    `recovering`.
 * 2. Claim. The primary recovers all slots under one new term T. A quorum is now sealed, so any later primary learns of
 *    the seal before it can serve. A seal is irreversible: if this primary dies or stalls, its successor continues from
 *    here.
 * 3. Drain. The primary waits until the tails it adopted are committed.
 * 4. Vote. A quorum records that a primary has served in T, so no later primary adopts a tail older than T.
 * 5. Switch. The primary increments the epoch again and attaches T. On receiving it, each node rolls back tails older
 *    than T, which are invalid, and closes all others, which hold only committed values. The rest is an ordinary
 *    ownership change.
 *
 * Switching back has an extra first step: all slots move to the same owners while the mesh keeps serving
 * (control/placement-controller.ts).
 *
 * Example: A, B and C are in single-primary mode. A is partitioned away with a term 7 transaction that no other owner
 * has.
 *   B         becomes primary, is instructed to shard, and seals: epoch 1. C grants its claim under term 9.
 *   B -> C    seal(9). C records term 9 as served. B and C form a quorum.
 *   B         enters epoch 2 with term 9 and computes the ring. C does the same before reading B's next frame.
 *   A         reconnects and receives epoch 2 first. Its tail is from term 7, so it drops and refetches the keys.
 */
import { assertionFailed } from '../../assertion.ts'
import type { PlacementMode } from '../../config/placement-mode.ts'
import {
  type Epoch,
  FIRST_EPOCH,
  FIRST_SHARDED_EPOCH,
  hasAllSlotsTail,
  isSealed,
  phaseOf,
  switchCountOf,
} from '../../placement/epoch.ts'
import { SLOT_COUNT } from '../../store/index/hash-slot.ts'
import { EMPTY_BODY, type FrameOf, type PeerChannel } from '../../transport/link-ports.ts'
import type { Pool } from '../../transport/pool.ts'
import { verbs } from '../../transport/verbs.ts'
import type { OwnerDeps } from '../owner-queries/key-pull.ts'
import { PEER_TERM_MAX } from '../ownership/claims.ts'
import { RECOVERING, SERVING } from '../ownership/slot-roles.ts'
import type { SlotRecovery } from '../recovery/slot-recovery.ts'
import type { Batches } from '../writes/batches.ts'
import type { AtomicWrites } from './atomic-writes.ts'

export interface SwitchDeps extends OwnerDeps {
  readonly pool: Pick<Pool, 'announceEpoch'>
  readonly atomic: AtomicWrites
  readonly batches: Batches
  readonly recovery: SlotRecovery
  /** Must recompute the owners synchronously. */
  onEpoch(): void
}

/** State of the drain and vote steps under one term. */
interface Attempt {
  readonly term: number
  readonly untilMs: number
  /** Undefined until the tails are committed. */
  votes: number | undefined
}

const ATTEMPT_MS = 1000

export class PlacementSwitch {
  epoch = FIRST_EPOCH
  readonly growsRingInSteps = true
  readonly #deps: SwitchDeps
  #attempt: Attempt | undefined

  constructor(deps: SwitchDeps) {
    this.#deps = deps
    deps.handlers.bind('seal', (from, frame) => this.#onSeal(from, frame))
    deps.handlers.bind('epoch', (from, { fields }) => {
      const [number, term] = fields
      // An edge (forwarding-only) node takes its epoch from the member list instead, which also works after the mesh is
      // bootstrapped again.
      if (!from.peer.isEdge && !deps.isEdge && term <= PEER_TERM_MAX) this.learn({ number, term })
    })
  }

  get isSealed(): boolean {
    return isSealed(this.epoch)
  }

  /** Starts a switch (step 1 in the file header). */
  begin(): void {
    if (this.isSealed || this.#deps.roles.roles.some((role) => role !== SERVING))
      assertionFailed('Only a primary that serves all slots seals the mesh.')
    this.learn({ number: this.epoch.number + 1, term: this.epoch.term })
  }

  onSettings(bootstrapMode: PlacementMode | undefined): void {
    if (bootstrapMode === 'sharded') this.learn(FIRST_SHARDED_EPOCH)
  }

  learn(epoch: Epoch): void {
    if (epoch.number <= this.epoch.number) return
    const { atomic, batches, claims, pool } = this.#deps
    // Open batches must be sent with the tail metadata of the old epoch.
    batches.flush()
    const hasSwitched = switchCountOf(epoch) !== switchCountOf(this.epoch)
    pool.announceEpoch(epoch)
    this.follow(epoch)
    if (hasSwitched) {
      const term = atomic.switchScopes(hasAllSlotsTail(epoch), epoch.term)
      if (term > 0) for (let slot = 0; slot < SLOT_COUNT; slot++) claims.learn(slot, term)
    }
    this.#deps.onEpoch()
  }

  /** Sets the epoch unconditionally. Does not update tails. */
  follow(epoch: Epoch): void {
    this.epoch = epoch
    this.#attempt = undefined
    this.#deps.roles.isSinglePrimary = phaseOf(epoch) !== 'sharded'
  }

  forgetMesh(): void {
    this.follow(FIRST_EPOCH)
    this.#deps.pool.announceEpoch(FIRST_EPOCH)
    this.#deps.atomic.switchScopes(true, 0)
  }

  /** Called when the claim (step 2) has completed. */
  onRecovered(): void {
    const { clock, space, wake } = this.#deps
    this.#attempt = { term: space.terms[0]!, untilMs: clock.monotonicMs() + ATTEMPT_MS, votes: undefined }
    wake()
  }

  /** Called at the end of each event loop iteration. */
  flush(): void {
    const attempt = this.#attempt
    if (attempt === undefined) return
    const { atomic, clock, recovery, roles, selfId } = this.#deps
    // Another claim has started, on this node or another.
    if (roles.roles[0] !== RECOVERING || recovery.pendingCount > 0) return void (this.#attempt = undefined)
    if (clock.monotonicMs() > attempt.untilMs || !this.#isPromised(selfId, attempt.term)) {
      this.#attempt = undefined
      return recovery.onRecovering([...roles.roles.keys()])
    }
    atomic.marker.update()
    if (atomic.tails.byScope.size > 0) return
    const { acksForQuorum, peerIds } = roles.groups[roles.groupOf[0]!]!
    if (attempt.votes === undefined) this.#requestVotes(attempt, peerIds)
    if (attempt.votes! >= acksForQuorum) this.learn({ number: this.epoch.number + 1, term: attempt.term })
  }

  #requestVotes(attempt: Attempt, peerIds: readonly string[]): void {
    const { fingerprint, peers, wake } = this.#deps
    attempt.votes = 0
    for (const id of peerIds) {
      peers.request(id, verbs.seal, [fingerprint(), attempt.term], EMPTY_BODY, ATTEMPT_MS, (outcome) => {
        if (outcome.kind === 'reply') attempt.votes!++
        wake()
      })
    }
  }

  #onSeal(from: PeerChannel, { correlation, fields }: FrameOf<'seal'>): void {
    const { atomic, fingerprint } = this.#deps
    const [peerFingerprint, term] = fields
    if (!this.isSealed || peerFingerprint !== fingerprint() || !this.#isPromised(from.peer.id, term))
      return from.fail(correlation, 'the slots are not promised under this term')
    atomic.tails.noteAllServed(term)
    atomic.tails.rollBack()
    from.reply(correlation, [])
  }

  #isPromised(id: string, term: number): boolean {
    const { claims } = this.#deps
    for (let slot = 0; slot < SLOT_COUNT; slot++)
      if (claims.termOf(slot) !== term || claims.holderOf(slot) !== id || !claims.isInformed(slot))
        return false
    return true
  }
}
