/**
 * Wires up anti-entropy: the repair schedule, replies to peers' Merkle requests, the check for possibly deleted keys,
 * and the purge of tombstones that all owners have seen.
 */
import { MerkleReplies } from '../replication/anti-entropy/merkle-replies.ts'
import { AntiEntropy, RepairedSlots } from '../replication/anti-entropy/schedule.ts'
import { SlotScans } from '../replication/anti-entropy/slot-scan.ts'
import { ZombieCheck } from '../replication/anti-entropy/zombie-check.ts'
import type { OwnerDeps } from '../replication/owner-queries/key-pull.ts'
import { RECOVERING, SERVING } from '../replication/ownership/slot-roles.ts'
import type { SlotRecovery } from '../replication/recovery/slot-recovery.ts'
import type { RepairState } from '../session/mesh-interface.ts'

export interface MeshAntiEntropyDeps extends OwnerDeps {
  readonly recovery: SlotRecovery
  /** `repair-interval` in milliseconds; 0: repair is off. */
  intervalMs(): number
  /** True if any owner is unreachable or has pending hints. */
  isAnyBehind(): boolean
  /** Whether this replica has all of the primary's writes to the slot so far. Queries the primary if that is unknown. */
  followsPrimary(slot: number): boolean
}

const TOMBSTONE_BUDGET_US = 200

export class MeshAntiEntropy {
  readonly scans: SlotScans
  readonly repaired = new RepairedSlots()
  readonly zombieCheck: ZombieCheck
  readonly replies: MerkleReplies
  readonly antiEntropy: AntiEntropy
  readonly #deps: MeshAntiEntropyDeps

  constructor(deps: MeshAntiEntropyDeps) {
    const { recovery, roles, space } = deps
    this.#deps = deps
    this.scans = new SlotScans(space)
    this.zombieCheck = new ZombieCheck(deps)
    const mayCompare = (slot: number): boolean =>
      recovery.isComplete(slot) && roles.roles[slot] !== RECOVERING
    const compareDeps = { ...deps, scans: this.scans, mayCompare }
    this.replies = new MerkleReplies(compareDeps)
    this.antiEntropy = new AntiEntropy({
      ...compareDeps,
      repaired: this.repaired,
      onPossiblyDeleted: (keys) => this.zombieCheck.resolve(keys),
      mayStart: () => recovery.pendingCount === 0 && recovery.missingCount === 0,
    })
  }

  /** True while a comparison is running or queued, and so needs ticks. */
  get isActive(): boolean {
    const { antiEntropy, scans } = this
    return antiEntropy.isRunning || antiEntropy.queuedCount > 0 || scans.waitingCount > 0
  }

  onTick(nowMs: number): void {
    this.antiEntropy.onTick(nowMs)
    this.#purgeTombstones()
  }

  state(): RepairState {
    const { counters, durations, isRunning, queuedCount } = this.antiEntropy
    const stats = Object.entries({ running: isRunning ? 1 : 0, queued: queuedCount, ...counters })
    return {
      stats: stats.map(([name, value]) => [toKebabCase(name), value] as const),
      cycleTimes: durations.steps(),
      owners: this.antiEntropy.statuses(),
    }
  }

  /**
   * Purges old tombstones incrementally. A deleted key's tombstone is purged once all owners of the slot have been
   * compared since the delete. An expired key's tombstone is purged when no owner is behind, because each owner sees
   * the expiry itself. In both cases this copy must have caught up, so that the slot's GC watermark (`purgeMarks`) can
   * replace the tombstone.
   */
  #purgeTombstones(): void {
    const { tombstones } = this.#deps.space
    if (tombstones === null) return
    const isAnyBehind = this.#deps.isAnyBehind()
    tombstones.collect(
      this.#deps.space.hlc.timeMs(this.#deps.clock.wallMs()),
      tombstones.limits.ageMsMin,
      TOMBSTONE_BUDGET_US,
      (slot, removedMs, hasExpired) =>
        (hasExpired ? !isAnyBehind : this.repaired.isRepairedSince(slot, removedMs, this.#deps.roles)) &&
        this.#hasCaughtUp(slot, removedMs),
    )
    tombstones.purgeMarks.advance(tombstones.isNearCapacity, this.#hasCaughtUp)
  }

  /** Whether this copy includes every write committed before `sinceMs`. */
  readonly #hasCaughtUp = (slot: number, sinceMs: number): boolean => {
    const { followsPrimary, past, recovery, roles } = this.#deps
    if (roles.roles[slot] === SERVING) return true
    if (!recovery.isComplete(slot) || past.areNeeded(slot) || roles.roles[slot] === RECOVERING) return false
    return this.repaired.isRepairedSince(slot, sinceMs, roles) || followsPrimary(slot)
  }
}

function toKebabCase(name: string): string {
  return name.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`)
}
