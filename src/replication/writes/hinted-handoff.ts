/**
 * Implements hinted handoff for writes that unreachable owners have missed. A hint records the key, not the effect.
 * When the owner returns, it is sent the key's current entry or tombstone. A hint therefore never resurrects old data,
 * and a key that changes a thousand times needs only one.
 *
 *   undelivered effects -> deduplicated keys -> owner returns -> replayed one batch at a time
 *
 * Hints that exceed the limits or their TTL are dropped. The owner then needs a repair (a comparison of its slots)
 * after it has returned and received the remaining hints.
 */
import { assertionFailed } from '../../assertion.ts'
import type { MeshContext } from '../ownership/context.ts'
import { type KeyName, keyNameOf, nameOf } from '../peer-port.ts'
import { EffectReader } from './effect-reader.ts'
import type { TransferResult, Transfers } from './transfers.ts'

export interface HintLimits {
  /** If false, no hints are kept for an unreachable owner, and its slots are compared when it returns. */
  isOn: boolean
  /** At full load, a node misses about a million keys during the longest expected outage. */
  countPerPeerMax: number
  bytesPerPeerMax: number
  /** Totals across all owners. Hint memory does not count toward maxmemory. */
  countMax: number
  bytesMax: number
  /**
   * Measured from the owner's first hint. Must be less than the tombstone TTL, because a removal cannot be sent once
   * its tombstone is purged.
   */
  ttlMs: number
  /** Keys per replay batch. */
  portionKeys: number
  /** Replay rate limit per owner, so that its return does not slow down client requests. */
  bytesPerTick: number
  keysPerTick: number
}

const HINT_LIMITS: HintLimits = {
  isOn: true,
  countPerPeerMax: 1_000_000,
  bytesPerPeerMax: 128 * 2 ** 20,
  countMax: 3_000_000,
  bytesMax: 256 * 2 ** 20,
  ttlMs: 3 * 3_600_000,
  portionKeys: 1024,
  bytesPerTick: 4 * 2 ** 20,
  keysPerTick: 16_384,
}

/** Memory per hint in addition to the key's characters: the string header and the Set entry. */
export const HINT_OVERHEAD_BYTES = 64

export interface HintPorts extends MeshContext {
  /** Compares the owner's slots after replay if some hints were dropped. `done(false)` causes a later retry. */
  repair(peerId: string, done: (isDone: boolean) => void): void
}

export interface HintRow {
  readonly nodeId: string
  readonly count: number
  readonly bytes: number
  /** How long the oldest hint has waited. */
  readonly oldestMs: number
}

export interface HintCounters {
  hintedQueued: number
  hintedReplayed: number
  hintedExpired: number
  hintedDropped: number
}

/** The hints for one owner. */
interface Absence {
  readonly peerId: string
  readonly names: Set<string>
  readonly counters: HintCounters
  bytes: number
  /** When the queue last became non-empty. */
  sinceMs: number
  isUp: boolean
  /** Key names sent but not yet acknowledged. They still count toward the limits. */
  portion: string[]
  keysLeft: number
  bytesLeft: number
  needsRepair: boolean
  isRepairing: boolean
}

function freshCounters(): HintCounters {
  return { hintedQueued: 0, hintedReplayed: 0, hintedExpired: 0, hintedDropped: 0 }
}

export class Hints {
  limits: HintLimits
  readonly counters = freshCounters()
  count = 0
  bytes = 0
  readonly #transfers: Transfers
  readonly #ports: HintPorts
  readonly #absences = new Map<string, Absence>()

  constructor(transfers: Transfers, ports: HintPorts, limits: HintLimits = { ...HINT_LIMITS }) {
    this.#transfers = transfers
    this.#ports = ports
    this.limits = limits
  }

  /** Records hints for effects that did not, or may not have, reached the owner. */
  remember(peerId: string, bytes: Buffer, length: number): void {
    const absence = this.#absenceOf(peerId)
    const effects = new EffectReader(bytes, length)
    while (effects.next()) {
      this.#add(absence, nameOf(effects.database, bytes, effects.keyStart, effects.keyEnd))
    }
    this.#replay(absence)
  }

  /** Records a hint for a single key. */
  rememberKey(peerId: string, database: number, key: Buffer): void {
    const absence = this.#absenceOf(peerId)
    this.#add(absence, nameOf(database, key, 0, key.length))
    this.#replay(absence)
  }

  onPeerUp(peerId: string): void {
    const absence = this.#absenceOf(peerId)
    absence.isUp = true
    this.#replay(absence)
  }

  onPeerDown(peerId: string): void {
    this.#absenceOf(peerId).isUp = false
  }

  /** Drops the hints of an owner that is no longer a member. */
  forget(peerId: string): void {
    const absence = this.#absences.get(peerId)
    if (absence === undefined) return
    this.#clear(absence)
    this.#absences.delete(peerId)
  }

  needsRepair(peerId: string): boolean {
    return this.#absences.get(peerId)?.needsRepair ?? false
  }

  /** Whether the owner still has hints or a repair outstanding. */
  isBehind(peerId: string): boolean {
    const absence = this.#absences.get(peerId)
    return absence !== undefined && (countOf(absence) > 0 || absence.needsRepair || absence.isRepairing)
  }

  countersOf(peerId: string): HintCounters | undefined {
    return this.#absences.get(peerId)?.counters
  }

  rows(): HintRow[] {
    const nowMs = this.#ports.clock.monotonicMs()
    const rows: HintRow[] = []
    for (const absence of this.#absences.values()) {
      const count = countOf(absence)
      if (count === 0 && !absence.needsRepair) continue
      const oldestMs = count === 0 ? 0 : Math.round(nowMs - absence.sinceMs)
      rows.push({ nodeId: absence.peerId, count, bytes: absence.bytes, oldestMs })
    }
    return rows
  }

  /** `share` is the usable fraction of the per-tick limits. It is lower while this node is busy. */
  onTick(nowMs: number, share = 1): void {
    for (const absence of this.#absences.values()) {
      absence.keysLeft = Math.ceil(this.limits.keysPerTick * share)
      absence.bytesLeft = Math.ceil(this.limits.bytesPerTick * share)
      if (countOf(absence) > 0 && nowMs - absence.sinceMs > this.limits.ttlMs) this.#expire(absence)
      this.#replay(absence)
    }
  }

  #absenceOf(peerId: string): Absence {
    let absence = this.#absences.get(peerId)
    if (absence === undefined) {
      absence = {
        peerId,
        names: new Set(),
        counters: freshCounters(),
        bytes: 0,
        sinceMs: 0,
        isUp: false,
        portion: [],
        keysLeft: this.limits.keysPerTick,
        bytesLeft: this.limits.bytesPerTick,
        needsRepair: false,
        isRepairing: false,
      }
      this.#absences.set(peerId, absence)
    }
    return absence
  }

  #add(absence: Absence, name: string): void {
    if (absence.names.has(name)) return
    if (!this.limits.isOn && !absence.isUp) {
      absence.needsRepair = true
      return
    }
    const bytes = name.length + HINT_OVERHEAD_BYTES
    const { bytesMax, bytesPerPeerMax, countMax, countPerPeerMax } = this.limits
    const isFull = countOf(absence) >= countPerPeerMax || absence.bytes + bytes > bytesPerPeerMax
    if (isFull || this.count >= countMax || this.bytes + bytes > bytesMax) {
      this.#note(absence, 'hintedDropped', 1)
      absence.needsRepair = true
      return
    }
    if (countOf(absence) === 0) absence.sinceMs = this.#ports.clock.monotonicMs()
    absence.names.add(name)
    absence.bytes += bytes
    this.bytes += bytes
    this.count++
    this.#note(absence, 'hintedQueued', 1)
  }

  #note(absence: Absence, counter: keyof HintCounters, count: number): void {
    this.counters[counter] += count
    absence.counters[counter] += count
  }

  #expire(absence: Absence): void {
    this.#note(absence, 'hintedExpired', countOf(absence))
    this.#clear(absence)
    absence.needsRepair = true
  }

  /** Drops all of the owner's hints. The outcome of an in-flight batch is ignored. */
  #clear(absence: Absence): void {
    this.count -= countOf(absence)
    this.bytes -= absence.bytes
    absence.bytes = 0
    absence.names.clear()
    absence.portion = []
    if (this.count < 0 || this.bytes < 0) assertionFailed('The totals include the hints of each owner.')
  }

  #replay(absence: Absence): void {
    if (!absence.isUp || absence.portion.length > 0) return
    if (absence.names.size === 0) return this.#repair(absence)
    if (absence.keysLeft <= 0 || absence.bytesLeft <= 0) return
    const portion: string[] = []
    const keys: KeyName[] = []
    const countMax = Math.min(this.limits.portionKeys, absence.keysLeft)
    for (const name of absence.names) {
      portion.push(name)
      keys.push(keyNameOf(name))
      absence.names.delete(name)
      if (portion.length >= countMax) break
    }
    absence.portion = portion
    absence.keysLeft -= portion.length
    const span = this.#ports.node.spans?.startWith(absence.peerId, 'HintReplay', 'client')
    this.#transfers.send(absence.peerId, keys, (result) => {
      span?.end(result.isDone ? undefined : 'no_reply', {
        'mesh.keys': keys.length,
        'mesh.keys_refused': result.refused,
        'mesh.bytes': result.bytes,
      })
      this.#onSent(absence, portion, result)
    })
  }

  #onSent(absence: Absence, portion: readonly string[], result: TransferResult): void {
    if (absence.portion !== portion) return
    absence.portion = []
    absence.bytesLeft -= result.bytes
    if (result.isDone) this.#onReplayed(absence, portion, result.refused)
    else this.#keep(absence, portion)
    if (absence.names.size === 0 ? absence.bytes !== 0 : absence.bytes <= 0)
      assertionFailed("An owner's byte count must match its hints.", { bytes: absence.bytes })
    if (result.isDone) this.#replay(absence)
  }

  #onReplayed(absence: Absence, portion: readonly string[], refused: number): void {
    let bytes = 0
    for (const name of portion) bytes += name.length + HINT_OVERHEAD_BYTES
    absence.bytes -= bytes
    this.bytes -= bytes
    this.count -= portion.length
    this.#note(absence, 'hintedReplayed', portion.length - refused)
    if (refused === 0) return
    this.#note(absence, 'hintedDropped', refused)
    absence.needsRepair = true
  }

  /**
   * Requeues a failed batch for the next tick or the owner's return. A key that was hinted again in the meantime counts
   * once.
   */
  #keep(absence: Absence, portion: readonly string[]): void {
    for (const name of portion) {
      if (!absence.names.has(name)) {
        absence.names.add(name)
        continue
      }
      const bytes = name.length + HINT_OVERHEAD_BYTES
      absence.bytes -= bytes
      this.bytes -= bytes
      this.count--
    }
  }

  #repair(absence: Absence): void {
    if (!absence.needsRepair || absence.isRepairing) return
    absence.isRepairing = true
    absence.needsRepair = false
    this.#ports.repair(absence.peerId, (isDone) => {
      absence.isRepairing = false
      if (!isDone) absence.needsRepair = true
    })
  }
}

function countOf(absence: Absence): number {
  return absence.names.size + absence.portion.length
}
