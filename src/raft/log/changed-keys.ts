/**
 * Lists the keys that a part of a log has changed, each once. It does so in steps, because decoding a full log takes about a
 * second. Later changes to the log do not affect it.
 */
import type { Key, Payload, Store } from '../store.ts'

/** Bounds a step that finds few new keys, because the writes went to the same ones. */
const CHANGES_PER_STEP = 1024

export class ChangedKeys {
  isDone = false
  readonly #changes: Iterator<Key | null>
  readonly #listed = new Set<Key>()

  constructor(store: Pick<Store, 'effectsOf'>, hintedKeys: readonly Key[], batches: readonly Payload[]) {
    this.#changes = changesIn(store, hintedKeys, batches)
  }

  /** The next keys, which may be none. Null if there was a flush, which does not name the keys that it removes. */
  take(countMax: number): Key[] | null {
    const keys: Key[] = []
    for (let count = 0; count < CHANGES_PER_STEP && keys.length < countMax && !this.isDone; count++) {
      const { done, value: key } = this.#changes.next()
      if (key === null) return null
      if (done) this.isDone = true
      else if (!this.#listed.has(key)) {
        this.#listed.add(key)
        keys.push(key)
      }
    }
    return keys
  }

  takeAll(): ReadonlySet<Key> | null {
    while (!this.isDone) if (this.take(CHANGES_PER_STEP) === null) return null
    return this.#listed
  }
}

function* changesIn(
  store: Pick<Store, 'effectsOf'>,
  hintedKeys: readonly Key[],
  batches: readonly Payload[],
): Generator<Key | null> {
  yield* hintedKeys
  for (const bytes of batches)
    for (const effect of store.effectsOf(bytes)) yield effect.kind === 'flush' ? null : effect.key
}
