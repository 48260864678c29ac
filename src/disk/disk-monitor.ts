/**
 * Classifies the condition of this node's disk from the progress of its write-ahead log.
 *
 * A sync is timed by the polls that find it still running, rather than from its start to its callback. Otherwise a
 * paused process or a blocked event loop would look like a slow disk. Calls that block the event loop itself are timed
 * by the data directory.
 */
import type { DiskCondition } from '../redis/session/disk.ts'
import type { Disk } from './disk.ts'

/** A write may wait for two syncs and times out after two seconds, so a slower disk causes errors. */
const SLOW_MS = 1000
/** A sync that takes this long misses every deadline of the replication protocol. */
const STALLED_MS = 2000
/** A slow disk is healthy again after this many consecutive syncs within `FAST_MS`. */
const FAST_SYNCS_MIN = 3
const FAST_MS = 500
/** A longer gap between polls means that the process was not running. */
const POLL_GAP_MS_MAX = 250
/** Extra time for large syncs, so that one huge value is not mistaken for a fault. */
const SYNC_BYTES_PER_MS = 50_000
/** A disk that stays slow and is still in use is probed only when idle, because a write would queue behind the probe. */
const PROBE_IDLE_MS = 2000
const SMOOTHING_WEIGHT = 1 / 8
const SAMPLE_TTL_MS = 5000

export class DiskMonitor {
  /** How long a commit waits for one sync, smoothed. Zero with `everysec`, and without recent writes. */
  syncMs = 0
  /** Whether the disk has blocked the event loop since it was last healthy. */
  hasBlocked = false
  readonly #disk: Disk
  #speed: 'ok' | 'slow' | 'stalled' = 'ok'
  /** Lengths of the current runs of fast and of slow syncs. */
  #fastSyncs = 0
  #slowSyncs = 0
  /** Observed duration of the running sync. */
  #runningMs = 0
  /** The log's counters at the last poll. */
  #syncs = 0
  #syncSeconds = 0
  #polledMs = 0
  #sampledMs = 0

  constructor(disk: Disk) {
    this.#disk = disk
  }

  get condition(): Exclude<DiskCondition, 'recovering'> {
    const { isFull, log, manifest } = this.#disk
    if (this.#speed === 'stalled' || log.isStuck || manifest.isStuck) return 'stalled'
    return isFull ? 'full' : this.#speed
  }

  poll(nowMs: number): void {
    const { directory, log } = this.#disk
    if (log.counters.syncs !== this.#syncs) this.#onSynced(nowMs)
    if (!log.syncsAlways || nowMs - this.#sampledMs > SAMPLE_TTL_MS) this.syncMs = 0
    this.#runningMs += Math.min(log.runningSyncMs, nowMs - this.#polledMs, POLL_GAP_MS_MAX)
    this.#polledMs = nowMs
    const blockedMs = directory.takeBlockedMs()
    this.hasBlocked ||= blockedMs >= SLOW_MS
    this.#onWaited(Math.max(blockedMs, this.#runningMs - log.syncingBytes / SYNC_BYTES_PER_MS))
    if (this.#speed !== 'ok') this.#probe(nowMs)
  }

  #onSynced(nowMs: number): void {
    const { syncs, syncSeconds } = this.#disk.log.counters
    const count = syncs - this.#syncs
    const meanMs = (1000 * (syncSeconds - this.#syncSeconds)) / count
    this.syncMs += (Math.min(meanMs, this.#runningMs + POLL_GAP_MS_MAX) - this.syncMs) * SMOOTHING_WEIGHT
    this.#sampledMs = nowMs
    this.#fastSyncs += this.#runningMs < FAST_MS ? count : count - 1
    this.#slowSyncs = this.#fastSyncs > 0 ? 0 : this.#slowSyncs + 1
    if (this.#fastSyncs >= FAST_SYNCS_MIN) {
      this.#speed = 'ok'
      this.hasBlocked = false
    } else if (this.#speed === 'stalled' && this.#runningMs < STALLED_MS) this.#speed = 'slow'
    this.#syncs = syncs
    this.#syncSeconds = syncSeconds
    this.#runningMs = 0
  }

  #onWaited(waitedMs: number): void {
    if (waitedMs >= FAST_MS) this.#fastSyncs = 0
    if (waitedMs >= STALLED_MS) this.#speed = 'stalled'
    else if (waitedMs >= SLOW_MS && this.#speed === 'ok') this.#speed = 'slow'
  }

  /** Syncs an empty record, because a node that gets no writes would never notice that its disk has recovered. */
  #probe(nowMs: number): void {
    const { isWithdrawn, log } = this.#disk
    const mayDelayWrites = !isWithdrawn && this.#slowSyncs > 1
    if (log.stalledMs > 0 || (mayDelayWrites && nowMs - this.#sampledMs < PROBE_IDLE_MS)) return
    log.onChanged()
    log.requestSync()
  }
}
