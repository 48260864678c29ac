/**
 * Mesh anti-entropy [Machine]: connects the parts that compare copies with other owners: the schedule, the replies to
 * comparing peers, the check of possibly deleted keys, and the purge of tombstones that all owners have seen.
 */
import { MerkleReplies } from '../replication/anti-entropy/merkle-replies.ts'
import { RepairedSlots } from '../replication/anti-entropy/repaired-slots.ts'
import { AntiEntropy } from '../replication/anti-entropy/schedule.ts'
import { SlotScans } from '../replication/anti-entropy/slot-scan.ts'
import { ZombieCheck } from '../replication/anti-entropy/zombie-check.ts'
import type { ExchangeParts } from '../replication/owner-queries/key-pull.ts'
import { RECOVERING, type SlotRoles } from '../replication/ownership/slot-roles.ts'
import type { SlotRecovery } from '../replication/recovery/slot-recovery.ts'
import type { Transfers } from '../replication/writes/transfers.ts'
import type { Clock } from '../scheduling/clock.ts'
import type { RepairState } from '../session/mesh-interface.ts'
import type { Verbs } from '../transport/verb-handlers.ts'

export interface MeshAntiEntropyParts {
  readonly exchange: ExchangeParts
  readonly roles: SlotRoles
  readonly recovery: SlotRecovery
  readonly transfers: Transfers
}

export interface MeshAntiEntropyPorts {
  readonly clock: Clock
  random32(): number
  fingerprint(): number
  /** `repair-interval` in milliseconds; 0: repair is off. */
  intervalMs(): number
  mayAnswer(peerId: string): boolean
  /** True if an owner is away, was evicted and may return, or has pending hints. */
  isAnyBehind(): boolean
}

const TOMBSTONE_BUDGET_US = 200

export class MeshAntiEntropy {
  readonly scans: SlotScans
  readonly repaired = new RepairedSlots()
  readonly zombieCheck: ZombieCheck
  readonly answers: MerkleReplies
  readonly antiEntropy: AntiEntropy
  readonly #parts: MeshAntiEntropyParts
  readonly #ports: MeshAntiEntropyPorts

  constructor(parts: MeshAntiEntropyParts, ports: MeshAntiEntropyPorts) {
    this.#parts = parts
    this.#ports = ports
    const { exchange, roles, recovery, transfers } = parts
    const { replica, space } = exchange
    const { clock } = ports
    const { repaired } = this
    const scans = new SlotScans(space)
    const fingerprint = (): number => ports.fingerprint()
    const mayCompare = (slot: number): boolean =>
      recovery.isComplete(slot) && roles.roles[slot] !== RECOVERING
    this.scans = scans
    this.zombieCheck = new ZombieCheck({ exchange, roles, transfers })
    this.answers = new MerkleReplies(
      { space, roles, replica, scans },
      { wallMs: clock.wallMs, fingerprint, mayCompare },
    )
    this.antiEntropy = new AntiEntropy(
      {
        ...{ exchange, roles, transfers, scans, repaired, fingerprint, mayCompare },
        onPossiblyDeleted: (keys) => this.zombieCheck.resolve(keys),
      },
      {
        monotonicMs: clock.monotonicMs,
        random32: () => ports.random32(),
        intervalMs: () => ports.intervalMs(),
        mayStart: () => recovery.pendingCount === 0 && recovery.missingCount === 0,
        mayAsk: (peerId) => ports.mayAnswer(peerId),
      },
    )
  }

  bind(table: Verbs): void {
    this.answers.bind(table)
  }

  /** True while a comparison runs or is ordered: its next step needs a tick. */
  get isAtWork(): boolean {
    const { antiEntropy, scans } = this
    return antiEntropy.isRunning || antiEntropy.orderCount > 0 || scans.waitingCount > 0
  }

  onTick(nowMs: number): void {
    this.antiEntropy.onTick(nowMs)
    this.#tendTombstones()
  }

  state(): RepairState {
    const { counters, durations, isRunning, orderCount } = this.antiEntropy
    const figures = Object.entries({ running: isRunning ? 1 : 0, ordered: orderCount, ...counters })
    return {
      figures: figures.map(([name, value]) => [wordsOf(name), value] as const),
      cycleTimes: durations.steps(),
      owners: this.antiEntropy.rows(),
    }
  }

  /** For INFO and MESH INFO. */
  figures(): (readonly [name: string, value: number])[] {
    const { counters } = this.antiEntropy
    const { tombstones } = this.#parts.exchange.space
    return [
      ['mesh_repair_cycles', counters.cycles],
      ['mesh_repair_cycles_clean', counters.clean],
      ['mesh_repair_cycles_moving', counters.moving],
      ['mesh_repair_cycles_dirty', counters.dirty],
      ['mesh_repair_cycles_failed', counters.failed],
      ['mesh_repair_slots_compared', counters.slotsCompared],
      ['mesh_repair_slots_differing', counters.slotsDiffering],
      ['mesh_repair_keys_listed', counters.keysListed],
      ['mesh_repair_keys_pulled', counters.keysPulled],
      ['mesh_repair_keys_pushed', counters.keysPushed],
      ['mesh_repair_bytes', counters.bytes],
      ['mesh_repair_last_ms', counters.lastMs],
      ['mesh_late_asked', this.zombieCheck.counters.asked],
      ['mesh_late_confirmed', this.zombieCheck.counters.confirmed],
      ['mesh_late_removed', this.zombieCheck.counters.removed],
      ['mesh_late_undecided', this.zombieCheck.counters.undecided],
      ['mesh_tombstones', tombstones?.count ?? 0],
      ['mesh_tombstones_collected', tombstones?.counters.collected ?? 0],
      ['mesh_tombstones_dropped', tombstones?.counters.dropped ?? 0],
    ]
  }

  /**
   * Purges expired tombstones in small steps: those of deletes once every owner of the slot was compared since; those of
   * expired keys while no owner is behind, because each owner sees the expiry itself.
   */
  #tendTombstones(): void {
    const { tombstones } = this.#parts.exchange.space
    if (tombstones === null) return
    const isAnyBehind = this.#ports.isAnyBehind()
    tombstones.collect(
      this.#ports.clock.wallMs(),
      tombstones.limits.ageMsMin,
      TOMBSTONE_BUDGET_US,
      (slot, removedMs, hasExpired) =>
        hasExpired ? !isAnyBehind : this.repaired.isSince(slot, removedMs, this.#parts.roles),
    )
  }
}

function wordsOf(name: string): string {
  return name.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`)
}
