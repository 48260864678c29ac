/**
 * Counts the hits of a reply cache for the primary, which adds them to the totals and hot keys of the mesh. The counts accompany the
 * requests for freshness proofs, so an edge node that is usually frozen need not be asked for them.
 */
import { HIT_SAMPLES_MAX, type HitSample, SAMPLED_KEY_BYTES_MAX } from '../../../transport/verbs/routing.ts'
import type { VerbFields } from '../../../transport/verbs.ts'

export interface SampledEntry {
  readonly isKeyMissing: boolean
  readonly keyLength: number
  toSample(): HitSample
}

export class HitReport {
  /** Set while an operator looks at the hot keys. */
  isSampling = false
  #reads = 0
  #keyHits = 0
  #keyMisses = 0
  #samples: HitSample[] = []
  readonly #random32: () => number

  constructor(random32: () => number) {
    this.#random32 = random32
  }

  /** An MGET is one read, but has several entries. */
  onRead(): void {
    this.#reads++
  }

  /** As in Redis, the read of a missing key counts as a miss. */
  onEntry(entry: SampledEntry): void {
    if (entry.isKeyMissing) this.#keyMisses++
    else this.#keyHits++
    if (!this.isSampling || entry.keyLength > SAMPLED_KEY_BYTES_MAX) return
    // Reservoir sampling.
    const isFull = this.#samples.length === HIT_SAMPLES_MAX
    const at = isFull ? (this.#random32() >>> 0) % (this.#keyHits + this.#keyMisses) : this.#samples.length
    if (at < HIT_SAMPLES_MAX) this.#samples[at] = entry.toSample()
  }

  take(): VerbFields<'freshness-proof'> {
    const fields = [this.#reads >>> 0, this.#keyHits >>> 0, this.#keyMisses >>> 0, this.#samples] as const
    this.#reads = this.#keyHits = this.#keyMisses = 0
    this.#samples = []
    return fields
  }
}
