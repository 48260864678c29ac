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
  batchKeys: number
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
  batchKeys: 1024,
  bytesPerTick: 4 * 2 ** 20,
  keysPerTick: 16_384,
}

/** Memory per hint in addition to the key's characters: the string header and the Set entry. */
export const HINT_OVERHEAD_BYTES = 64

export interface HintPorts extends MeshContext {
  /** Compares the owner's slots after replay if some hints were dropped. `done(false)` causes a later retry. */
  repair(peerId: string, done: (isDone: boolean) => void): void
}

export interface HintStatus {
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
interface HintQueue {
  readonly peerId: string
  readonly names: Set<string>
  readonly counters: HintCounters
  bytes: number
  /** When the queue last became non-empty. */
  sinceMs: number
  isUp: boolean
  /** Key names sent but not yet acknowledged. They still count toward the limits. */
  inFlight: string[]
  keysLeft: number
  bytesLeft: number
  needsRepair: boolean
  isRepairing: boolean
}

function zeroCounters(): HintCounters {
  return { hintedQueued: 0, hintedReplayed: 0, hintedExpired: 0, hintedDropped: 0 }
}

export class Hints {
  limits: HintLimits
  readonly counters = zeroCounters()
  count = 0
  bytes = 0
  readonly #transfers: Transfers
  readonly #ports: HintPorts
  readonly #queues = new Map<string, HintQueue>()

  constructor(transfers: Transfers, ports: HintPorts, limits: HintLimits = { ...HINT_LIMITS }) {
    this.#transfers = transfers
    this.#ports = ports
    this.limits = limits
  }

  /** Records hints for effects that did not, or may not have, reached the owner. */
  remember(peerId: string, bytes: Buffer, length: number): void {
    const queue = this.#queueOf(peerId)
    const effects = new EffectReader(bytes, length)
    while (effects.next()) {
      this.#add(queue, nameOf(effects.database, bytes, effects.keyStart, effects.keyEnd))
    }
    this.#replay(queue)
  }

  /** Records a hint for a single key. */
  rememberKey(peerId: string, database: number, key: Buffer): void {
    const queue = this.#queueOf(peerId)
    this.#add(queue, nameOf(database, key, 0, key.length))
    this.#replay(queue)
  }

  onPeerUp(peerId: string): void {
    const queue = this.#queueOf(peerId)
    queue.isUp = true
    this.#replay(queue)
  }

  onPeerDown(peerId: string): void {
    this.#queueOf(peerId).isUp = false
  }

  /** Drops the hints of an owner that is no longer a member. */
  forget(peerId: string): void {
    const queue = this.#queues.get(peerId)
    if (queue === undefined) return
    this.#clear(queue)
    this.#queues.delete(peerId)
  }

  needsRepair(peerId: string): boolean {
    return this.#queues.get(peerId)?.needsRepair ?? false
  }

  /** Whether the owner still has hints or a repair outstanding. */
  isBehind(peerId: string): boolean {
    const queue = this.#queues.get(peerId)
    return queue !== undefined && (countOf(queue) > 0 || queue.needsRepair || queue.isRepairing)
  }

  countersOf(peerId: string): HintCounters | undefined {
    return this.#queues.get(peerId)?.counters
  }

  statuses(): HintStatus[] {
    const nowMs = this.#ports.clock.monotonicMs()
    const statuses: HintStatus[] = []
    for (const queue of this.#queues.values()) {
      const count = countOf(queue)
      if (count === 0 && !queue.needsRepair) continue
      const oldestMs = count === 0 ? 0 : Math.round(nowMs - queue.sinceMs)
      statuses.push({ nodeId: queue.peerId, count, bytes: queue.bytes, oldestMs })
    }
    return statuses
  }

  /** `share` is the usable fraction of the per-tick limits. It is lower while this node is busy. */
  onTick(nowMs: number, share = 1): void {
    for (const queue of this.#queues.values()) {
      queue.keysLeft = Math.ceil(this.limits.keysPerTick * share)
      queue.bytesLeft = Math.ceil(this.limits.bytesPerTick * share)
      if (countOf(queue) > 0 && nowMs - queue.sinceMs > this.limits.ttlMs) this.#expire(queue)
      this.#replay(queue)
    }
  }

  #queueOf(peerId: string): HintQueue {
    let queue = this.#queues.get(peerId)
    if (queue === undefined) {
      queue = {
        peerId,
        names: new Set(),
        counters: zeroCounters(),
        bytes: 0,
        sinceMs: 0,
        isUp: false,
        inFlight: [],
        keysLeft: this.limits.keysPerTick,
        bytesLeft: this.limits.bytesPerTick,
        needsRepair: false,
        isRepairing: false,
      }
      this.#queues.set(peerId, queue)
    }
    return queue
  }

  #add(queue: HintQueue, name: string): void {
    if (queue.names.has(name)) return
    if (!this.limits.isOn && !queue.isUp) {
      queue.needsRepair = true
      return
    }
    const bytes = name.length + HINT_OVERHEAD_BYTES
    const { bytesMax, bytesPerPeerMax, countMax, countPerPeerMax } = this.limits
    const isFull = countOf(queue) >= countPerPeerMax || queue.bytes + bytes > bytesPerPeerMax
    if (isFull || this.count >= countMax || this.bytes + bytes > bytesMax) {
      this.#increment(queue, 'hintedDropped', 1)
      queue.needsRepair = true
      return
    }
    if (countOf(queue) === 0) queue.sinceMs = this.#ports.clock.monotonicMs()
    queue.names.add(name)
    queue.bytes += bytes
    this.bytes += bytes
    this.count++
    this.#increment(queue, 'hintedQueued', 1)
  }

  #increment(queue: HintQueue, counter: keyof HintCounters, count: number): void {
    this.counters[counter] += count
    queue.counters[counter] += count
  }

  #expire(queue: HintQueue): void {
    this.#increment(queue, 'hintedExpired', countOf(queue))
    this.#clear(queue)
    queue.needsRepair = true
  }

  /** Drops all of the owner's hints. The outcome of an in-flight batch is ignored. */
  #clear(queue: HintQueue): void {
    this.count -= countOf(queue)
    this.bytes -= queue.bytes
    queue.bytes = 0
    queue.names.clear()
    queue.inFlight = []
    if (this.count < 0 || this.bytes < 0) assertionFailed('The totals include the hints of each owner.')
  }

  #replay(queue: HintQueue): void {
    if (!queue.isUp || queue.inFlight.length > 0) return
    if (queue.names.size === 0) return this.#repair(queue)
    if (queue.keysLeft <= 0 || queue.bytesLeft <= 0) return
    const batch: string[] = []
    const keys: KeyName[] = []
    const countMax = Math.min(this.limits.batchKeys, queue.keysLeft)
    for (const name of queue.names) {
      batch.push(name)
      keys.push(keyNameOf(name))
      queue.names.delete(name)
      if (batch.length >= countMax) break
    }
    queue.inFlight = batch
    queue.keysLeft -= batch.length
    const span = this.#ports.node.spans?.startPeerSpan(queue.peerId, 'HintReplay', 'client')
    this.#transfers.send(queue.peerId, keys, (result) => {
      span?.end(result.isDone ? undefined : 'no_reply', {
        'mesh.keys': keys.length,
        'mesh.keys_refused': result.refused,
        'mesh.bytes': result.bytes,
      })
      this.#onSent(queue, batch, result)
    })
  }

  #onSent(queue: HintQueue, batch: readonly string[], result: TransferResult): void {
    if (queue.inFlight !== batch) return
    queue.inFlight = []
    queue.bytesLeft -= result.bytes
    if (result.isDone) this.#onReplayed(queue, batch, result.refused)
    else this.#requeue(queue, batch)
    if (queue.names.size === 0 ? queue.bytes !== 0 : queue.bytes <= 0)
      assertionFailed("An owner's byte count must match its hints.", { bytes: queue.bytes })
    if (result.isDone) this.#replay(queue)
  }

  #onReplayed(queue: HintQueue, batch: readonly string[], refused: number): void {
    let bytes = 0
    for (const name of batch) bytes += name.length + HINT_OVERHEAD_BYTES
    queue.bytes -= bytes
    this.bytes -= bytes
    this.count -= batch.length
    this.#increment(queue, 'hintedReplayed', batch.length - refused)
    if (refused === 0) return
    this.#increment(queue, 'hintedDropped', refused)
    queue.needsRepair = true
  }

  /**
   * Requeues a failed batch for the next tick or the owner's return. A key that was hinted again in the meantime counts
   * once.
   */
  #requeue(queue: HintQueue, batch: readonly string[]): void {
    for (const name of batch) {
      if (!queue.names.has(name)) {
        queue.names.add(name)
        continue
      }
      const bytes = name.length + HINT_OVERHEAD_BYTES
      queue.bytes -= bytes
      this.bytes -= bytes
      this.count--
    }
  }

  #repair(queue: HintQueue): void {
    if (!queue.needsRepair || queue.isRepairing) return
    queue.isRepairing = true
    queue.needsRepair = false
    this.#ports.repair(queue.peerId, (isDone) => {
      queue.isRepairing = false
      if (!isDone) queue.needsRepair = true
    })
  }
}

function countOf(queue: HintQueue): number {
  return queue.names.size + queue.inFlight.length
}
