/**
 * Sends one large value in a sync, in slices that alternate with the entries.
 *
 * PROBLEM. Encoding or decoding an image of 100 MB stops a node for seconds, and takes several times its size in memory. But
 * slices take many steps, during which the key may be written. The member cannot apply those entries to a part of the value.
 *
 * RULES.
 *   1. The slices describe one version of the value. Each is an effect that is based on the one before (../store.ts).
 *   2. The member treats the entries meanwhile as always: their effects on the key lack their base, and are dropped.
 *   3. The primary keeps copies of those effects, the *backlog*, and sends them again after the last slice. The transfer ends when
 *      the backlog is empty. From then on, the effects in the entries find their base.
 *   4. Any other change ends the transfer. If the key was deleted or overwritten, the member has that from the entry. Otherwise
 *      the key is sent again.
 *
 * The backlog is here and not at the member, because the window then paces it too. And safety needs no new rule: whatever is
 * sent, an effect applies only to exactly its base version.
 *
 * EXAMPLE. A list is at version 7, and gets two more elements.
 *     slice 1          The member replaces its list by a partial one.
 *     entry: 7 -> 8    Dropped.
 *     slice 2          The last one, so the list is at version 7.
 *     entry: 8 -> 9    Dropped.
 *     backlog          7 -> 8, 8 -> 9
 */
import type { Limits } from '../limits.ts'
import type { Entry } from '../log/entry.ts'
import type { SyncFrame } from '../messages.ts'
import {
  ABSENT,
  type Effect,
  isSameVersion,
  type Key,
  type Payload,
  type Slices,
  type Store,
  type Version,
} from '../store.ts'

/** Approximate memory of one batch of the backlog, without its bytes. */
const BATCH_OVERHEAD_BYTES = 96

export class LargeTransfer {
  readonly key: Key
  /** `replaced` and `interrupted` are the two cases of rule 4. */
  state: 'sending' | 'sent' | 'replaced' | 'interrupted' = 'sending'
  backlogBytes = 0
  readonly #store: Store
  readonly #slices: Slices
  readonly #backlog: { readonly batch: Payload; readonly effectCount: number }[] = []
  /** The version that the receiver will have once it has applied the backlog. The next effect must be based on it. */
  #version: Version

  /** The stream must have all entries of the log. */
  constructor(store: Store, key: Key, slices: Slices) {
    this.key = key
    this.#store = store
    this.#slices = slices
    this.#version = store.versionOf(key)
  }

  get heldBytes(): number {
    return this.#slices.heldBytes + this.backlogBytes
  }

  /** Must see every entry that is added to the stream. */
  onEntry(entry: Entry): void {
    if (entry.kind !== 'batch' || this.state !== 'sending') return
    const effects: Effect[] = []
    for (const effect of this.#store.effectsOf(entry.bytes)) {
      if (effect.kind === 'flush' ? !effect.removes(this.key) : effect.key !== this.key) continue
      if (effect.kind === 'flush' || effect.base === null || isSameVersion(effect.version, ABSENT))
        this.state = 'replaced'
      else if (effect.base.key !== this.key || !isSameVersion(effect.base.version, this.#version))
        this.state = 'interrupted'
      else {
        effects.push(effect)
        this.#version = effect.version
        continue
      }
      return
    }
    if (effects.length === 0) return
    const batch = this.#store.encodeBatch(effects)
    this.#backlog.push({ batch, effectCount: effects.length })
    this.backlogBytes += BATCH_OVERHEAD_BYTES + batch.length
  }

  /** Returns null if the transfer has been interrupted. */
  nextFrame(limits: Limits): Extract<SyncFrame, { kind: 'slices' }> | null {
    const batches = this.#slices.isDone ? this.#takeBacklog(limits) : this.#takeSlice()
    if (batches === null) {
      this.state = 'interrupted'
      return null
    }
    const isLast = this.#slices.isDone && this.#backlog.length === 0
    if (isLast) this.state = 'sent'
    return { kind: 'slices', key: this.key, batches, isLast }
  }

  close(): void {
    this.#slices.close()
  }

  #takeSlice(): Payload[] | null {
    const slice = this.#slices.take()
    return slice === null ? null : [slice]
  }

  #takeBacklog({ keysPerMessage, messageBytes }: Limits): Payload[] {
    const batches: Payload[] = []
    let [bytes, count] = [0, 0]
    for (const { batch, effectCount } of this.#backlog) {
      batches.push(batch)
      bytes += batch.length
      count += effectCount
      if (bytes >= messageBytes || count >= keysPerMessage) break
    }
    this.#backlog.splice(0, batches.length)
    this.backlogBytes -= bytes + BATCH_OVERHEAD_BYTES * batches.length
    return batches
  }
}
