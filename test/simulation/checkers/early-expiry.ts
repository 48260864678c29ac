/*
 * Checks that a key expires only by the clock of an acting primary. The keys `t...` (strings) and `x...` (one hash
 * field) always have a TTL longer than a run and are never deleted. A QUORUM read may therefore miss an acknowledged
 * value only if the wall clocks of the key's primaries have spanned that TTL since the write.
 */
import { slotOf } from '../../../src/store/index/hash-slot.ts'
import type { DataMesh } from '../harness/data-mesh.ts'
import { formatOperation, type Operation } from './history.ts'

export const LONG_TTL_MS = 1_800_000
const SAMPLE_MS = 20
/** A partitioned replica keeps using its primary's last clock report until the link times out. */
const REPORT_TTL_MS = 5000

interface Sample {
  readonly atMs: number
  readonly wallMs: number
}

export class EarlyExpiry {
  /** Wall-clock samples from each key's primaries. */
  readonly #samples: Map<string, Sample[]>

  constructor(keys: readonly string[]) {
    this.#samples = new Map(keys.map((key) => [key, []]))
  }

  watch(mesh: DataMesh): void {
    for (const [key, samples] of this.#samples) {
      const slot = slotOf(Buffer.from(key), 0, key.length)
      for (const { mesh: node } of mesh.up) {
        // Include nodes that are still recovering the slot: they may start and stop serving it between two samples.
        const isPrimary = node.roles.primaryId(slot) === node.settings.id && !node.roles.isQuorumLost(slot)
        if (isPrimary) samples.push({ atMs: mesh.world.nowMs, wallMs: node.clock.wallMs() })
      }
    }
    mesh.world.at(mesh.world.nowMs + SAMPLE_MS, () => this.watch(mesh))
  }

  violationsIn(history: readonly Operation[]): string[] {
    return [...this.#samples].flatMap(([key, samples]) => {
      const acknowledged = history.filter(
        (operation) => operation.key === key && operation.outcome === 'done',
      )
      const miss = acknowledged.find((read) => {
        if (read.isWrite || !read.isOrdered || !['nil', 'null'].includes(read.reply!.type)) return false
        const write = acknowledged.findLast(
          ({ isWrite, returnedMs }) => isWrite && returnedMs < read.invokedMs,
        )
        if (write === undefined) return false
        return (
          clockSpanMs(samples, write.invokedMs - REPORT_TTL_MS, read.returnedMs + SAMPLE_MS) < LONG_TTL_MS
        )
      })
      return miss === undefined ? [] : `${key}: expired by no clock of a primary: ${formatOperation(miss)}`
    })
  }
}

/** Returns the difference between the highest and lowest wall-clock time sampled in the interval. */
function clockSpanMs(samples: readonly Sample[], fromMs: number, untilMs: number): number {
  let [earliestMs, latestMs] = [Number.POSITIVE_INFINITY, Number.NEGATIVE_INFINITY]
  for (const { atMs, wallMs } of samples) {
    if (atMs < fromMs || atMs > untilMs) continue
    earliestMs = Math.min(earliestMs, wallMs)
    latestMs = Math.max(latestMs, wallMs)
  }
  return latestMs - earliestMs
}
