/**
 * Mesh anti-entropy [Machine]: connects the parts that compare copies with other owners: the schedule, the replies to
 * comparing peers, the check of possibly deleted keys, and the purge of tombstones that all owners have seen.
 */
import { MerkleReplies } from '../replication/anti-entropy/merkle-replies.ts'
import { AntiEntropy, RepairedSlots } from '../replication/anti-entropy/schedule.ts'
import { SlotScans } from '../replication/anti-entropy/slot-scan.ts'
import { ZombieCheck } from '../replication/anti-entropy/zombie-check.ts'
import type { OwnerParts } from '../replication/owner-queries/key-pull.ts'
import { RECOVERING, SERVING } from '../replication/ownership/slot-roles.ts'
import type { SlotRecovery } from '../replication/recovery/slot-recovery.ts'
import type { RepairState } from '../session/mesh-interface.ts'

export interface MeshAntiEntropyParts extends OwnerParts {
  readonly recovery: SlotRecovery
  /** `repair-interval` in milliseconds; 0: repair is off. */
  intervalMs(): number
  /** True if an owner is away, or has pending hints. */
  isAnyBehind(): boolean
  /** Has this replica all that the primary has written to the slot so far? If that is not known, the primary is asked. */
  followsPrimary(slot: number): boolean
}

const TOMBSTONE_BUDGET_US = 200

export class MeshAntiEntropy {
  readonly scans: SlotScans
  readonly repaired = new RepairedSlots()
  readonly zombieCheck: ZombieCheck
  readonly answers: MerkleReplies
  readonly antiEntropy: AntiEntropy
  readonly #parts: MeshAntiEntropyParts

  constructor(parts: MeshAntiEntropyParts) {
    const { recovery, roles, space } = parts
    this.#parts = parts
    this.scans = new SlotScans(space)
    this.zombieCheck = new ZombieCheck(parts)
    const mayCompare = (slot: number): boolean =>
      recovery.isComplete(slot) && roles.roles[slot] !== RECOVERING
    const comparing = { ...parts, scans: this.scans, mayCompare }
    this.answers = new MerkleReplies(comparing)
    this.antiEntropy = new AntiEntropy({
      ...comparing,
      repaired: this.repaired,
      onPossiblyDeleted: (keys) => this.zombieCheck.resolve(keys),
      mayStart: () => recovery.pendingCount === 0 && recovery.missingCount === 0,
    })
  }

  /** True while a comparison runs or is ordered: its next step needs a tick. */
  get isAtWork(): boolean {
    const { antiEntropy, scans } = this
    return antiEntropy.isRunning || antiEntropy.queuedCount > 0 || scans.waitingCount > 0
  }

  onTick(nowMs: number): void {
    this.antiEntropy.onTick(nowMs)
    this.#tendTombstones()
  }

  state(): RepairState {
    const { counters, durations, isRunning, queuedCount } = this.antiEntropy
    const figures = Object.entries({ running: isRunning ? 1 : 0, ordered: queuedCount, ...counters })
    return {
      figures: figures.map(([name, value]) => [wordsOf(name), value] as const),
      cycleTimes: durations.steps(),
      owners: this.antiEntropy.rows(),
    }
  }

  /**
   * Purges expired tombstones in small steps: those of deletes once every owner of the slot was compared since; those of
   * expired keys while no owner is behind, because each owner sees the expiry itself. Both only where a purge mark can
   * take their place.
   */
  #tendTombstones(): void {
    const { tombstones } = this.#parts.space
    if (tombstones === null) return
    const isAnyBehind = this.#parts.isAnyBehind()
    tombstones.collect(
      this.#parts.space.hlc.timeMs(this.#parts.clock.wallMs()),
      tombstones.limits.ageMsMin,
      TOMBSTONE_BUDGET_US,
      (slot, removedMs, hasExpired) =>
        (hasExpired ? !isAnyBehind : this.repaired.isSince(slot, removedMs, this.#parts.roles)) &&
        this.#hasCaughtUp(slot, removedMs),
    )
    tombstones.purgeMarks.advance(tombstones.isCrowded, this.#hasCaughtUp)
  }

  /** Does this copy include every write that was confirmed before that time? */
  readonly #hasCaughtUp = (slot: number, sinceMs: number): boolean => {
    const { followsPrimary, past, recovery, roles } = this.#parts
    if (roles.roles[slot] === SERVING) return true
    if (!recovery.isComplete(slot) || past.areNeeded(slot) || roles.roles[slot] === RECOVERING) return false
    return this.repaired.isSince(slot, sinceMs, roles) || followsPrimary(slot)
  }
}

function wordsOf(name: string): string {
  return name.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`)
}
