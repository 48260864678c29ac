/**
 * The primary's side of atomic multi-key writes. Its scope is one slot, or all slots in single-primary mode. This class
 * detects commands that wrote multiple keys in one scope, marks their batches with the tail's version range, and
 * commits a tail once a quorum has acknowledged a marked batch.
 *
 * A replica acknowledges a marked batch only if it has the entire preceding tail, so committing one batch commits all
 * earlier ones. Batches are scanned only while a tail is open or after a command with multiple effects, so other writes
 * incur no overhead.
 */

import { assertionFailed } from '../../assertion.ts'
import { empty } from '../../scheduling/reused-lists.ts'
import { KeyState } from '../../store/key-state.ts'
import { SERVING } from '../ownership/slot-roles.ts'
import { keyNameOf } from '../peer-port.ts'
import type { Batch } from '../writes/batch.ts'
import type { BatchMarker } from '../writes/batches.ts'
import { EffectReader } from '../writes/effect-reader.ts'
import { copyIfSmall, type Tail } from './tail.ts'
import { writeMark } from './tail-codec.ts'
import type { TailDeps } from './tail-deps.ts'

/** An uncommitted tail is resent after this many ticks without a write. */
const RETRY_TICKS = 10

export class PrimaryTails implements BatchMarker {
  readonly #deps: TailDeps
  readonly #keyState: KeyState
  /** One pair per multi-effect command not yet scanned: the version before the command, and its last version. */
  readonly #commands: number[] = []
  readonly #ownTails = new Set<Tail>()
  /** The tails that each open batch extends. */
  readonly #tailsByBatch = new Map<Batch, Set<Tail>>()
  /** The last command that wrote to each scope, identified by the version preceding it. */
  readonly #writers = new Map<number, number>()

  constructor(deps: TailDeps) {
    this.#deps = deps
    this.#keyState = new KeyState(deps.space)
  }

  /** Records that a single command produced all versions after `before`. */
  onCommand(before: number): void {
    const commands = this.#commands
    // A transaction or script includes its inner commands.
    while (commands.length > 0 && commands[commands.length - 2]! >= before) {
      commands.pop()
      commands.pop()
    }
    commands.push(before, this.#deps.space.hlc.last)
  }

  /** Whether `update` might open or extend a tail. */
  get hasUnread(): boolean {
    return this.#commands.length > 0 || (this.#ownTails.size > 0 && this.#deps.batches.open.some(isUnread))
  }

  /** Adds the latest effects to the tails. Must be called before inspecting any tail. */
  update(): void {
    if (this.#commands.length === 0 && this.#ownTails.size === 0) return
    for (const batch of this.#deps.batches.open) {
      if (batch === null || batch.readBytes === batch.writer.length) continue
      if (this.#commands.length > 0) this.#openTails(batch)
      if (this.#ownTails.size > 0) this.#addKeys(batch)
      batch.readBytes = batch.writer.length
    }
    empty(this.#commands)
    if (this.#writers.size > 0) this.#writers.clear()
  }

  mark(batch: Batch): void {
    const batchTails = this.#tailsByBatch.size === 0 ? undefined : this.#tailsByBatch.get(batch)
    if (batchTails === undefined) return
    this.#tailsByBatch.delete(batch)
    const marked = [...batchTails].filter((tail) => tail.lastAtomic > tail.committed)
    const versions = marked.map(({ last }) => last)
    for (const tail of marked) {
      const { committed, last, lastSent, scope, term } = tail
      if (last < lastSent) assertionFailed("A tail's marks must never decrease.", { scope, last, lastSent })
      writeMark({ slot: scope, term, committed, previous: lastSent, last }, this.#deps.tails, batch.writer)
      tail.lastSent = last
    }
    batch.onCommitted = () => {
      this.update()
      for (let at = 0; at < marked.length; at++) this.#commit(marked[at]!, versions[at]!)
    }
  }

  /** Atomically rewrites the keys under this new primary's term. */
  rewrite(scope: number, names: Iterable<string>): void {
    const { space, tails } = this.#deps
    const tail = tails.open(scope, space.terms[scope]!, space.hlc.last)
    for (const name of names) this.#renew(name)
    tail.lastAtomic = space.hlc.last
    if (tail.lastAtomic === tail.committed) tails.forget(tail)
    else this.#ownTails.add(tail)
  }

  onTick(): void {
    const { roles, tails } = this.#deps
    this.update()
    for (const tail of this.#ownTails) {
      if (tails.byScope.get(tail.scope) !== tail) this.#ownTails.delete(tail)
      else if (
        tail.idleTicks >= RETRY_TICKS &&
        roles.roles[tail.scope] === SERVING &&
        !roles.isQuorumLost(tail.scope)
      )
        this.#retry(tail)
    }
  }

  /** Rewriting one key is enough: replicas that lack the preceding tail will fetch it. */
  #retry(tail: Tail): void {
    for (const name of tail.keys.keys()) if (this.#renew(name)) return
    this.#commit(tail, tail.last)
  }

  /** Rewrites the key with a new version. Returns false if the key was flushed and has no state left. */
  #renew(name: string): boolean {
    const { batches, clock, effects, space } = this.#deps
    const { database, key } = keyNameOf(name)
    const keyState = this.#keyState
    space.nowMs = clock.wallMs()
    keyState.load(database, key, 0, key.length)
    if (keyState.presence === 'nothing') return false
    if (keyState.presence === 'entry') effects.renew(keyState.ref)
    else effects.renewRemoval(database, key, 0, key.length)
    batches.forgetTouched()
    return true
  }

  #commit(tail: Tail, upTo: number): void {
    if (upTo > tail.last) assertionFailed('A primary commits only writes that it has made.', { upTo })
    // Writes after the last multi-key write need no tail.
    const isFullyCommitted = upTo >= tail.lastAtomic
    this.#deps.tails.commit(tail, isFullyCommitted ? tail.last : upTo)
    if (isFullyCommitted) this.#ownTails.delete(tail)
  }

  #openTails({ readBytes, writer }: Batch): void {
    const { tails } = this.#deps
    const commands = this.#commands
    const effects = new EffectReader(writer.bytes, writer.length, readBytes)
    const first = new EffectReader(writer.bytes, writer.length)
    let at = 0
    let isFirst = true
    let hasSeveralKeys = false
    /** In single-primary mode, the shared tail once it is open. */
    let sharedTail: Tail | undefined
    while (effects.next()) {
      for (; at < commands.length && effects.version > commands[at + 1]!; at += 2) isFirst = true
      if (at === commands.length) return
      if (effects.version <= commands[at]!) continue
      if (isFirst) {
        first.readAt(effects.start)
        isFirst = hasSeveralKeys = false
        continue
      }
      // Many scripts write one key twice, as INCR and PEXPIRE do. They need no tail.
      if (!hasSeveralKeys && effects.hasKeyOf(first)) continue
      if (!hasSeveralKeys && !tails.isSinglePrimary)
        this.#writers.set(tails.scopeOfKey(writer.bytes, first.keyStart, first.keyEnd), commands[at]!)
      hasSeveralKeys = true
      const scope = tails.scopeOfKey(writer.bytes, effects.keyStart, effects.keyEnd)
      if (effects.term !== tails.servedTerms[scope]) continue
      const tail = sharedTail ?? this.#tailOf(scope, effects.term, commands[at]!)
      if (tail !== undefined && effects.version > tail.lastAtomic) tail.lastAtomic = effects.version
      if (tails.isSinglePrimary) sharedTail = tail
    }
  }

  /** Opens a tail on a command's second write to the same scope. `before` is the last version preceding the command. */
  #tailOf(scope: number, term: number, before: number): Tail | undefined {
    const { tails } = this.#deps
    if (!tails.isSinglePrimary && this.#writers.get(scope) !== before)
      return void this.#writers.set(scope, before)
    const tail = tails.open(scope, term, before)
    this.#ownTails.add(tail)
    return tail
  }

  #addKeys(batch: Batch): void {
    const { tails } = this.#deps
    const { readBytes, writer } = batch
    const effects = new EffectReader(writer.bytes, writer.length, readBytes)
    const startsOf = new Map<Tail, number[]>()
    let scope = -1
    let tail: Tail | undefined
    let starts: number[] | undefined
    while (effects.next()) {
      const next = tails.scopeOfKey(writer.bytes, effects.keyStart, effects.keyEnd)
      if (next !== scope) {
        scope = next
        tail = tails.byScope.get(scope)
        starts = tail && startsOf.get(tail)
      }
      if (tail?.term !== effects.term) continue
      if (effects.version > tail.last) tail.last = effects.version
      if (starts === undefined) startsOf.set(tail, (starts = []))
      starts.push(effects.start - readBytes)
    }
    if (startsOf.size === 0) return
    const kept = copyIfSmall(writer.bytes.subarray(readBytes, writer.length))
    const batchTails = this.#tailsByBatch.get(batch) ?? new Set()
    this.#tailsByBatch.set(batch, batchTails)
    for (const [tail, starts] of startsOf) {
      tails.add(tail, { bytes: kept, starts, last: tail.last })
      batchTails.add(tail)
    }
  }
}

function isUnread(batch: Batch | null): boolean {
  return batch !== null && batch.readBytes !== batch.writer.length
}
