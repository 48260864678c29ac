/**
 * Retries this primary's writes that too few owners acknowledged, because a link failed or another node started an
 * election for the slot. Before reporting an unknown outcome to the client, the primary:
 *
 * 1. waits until it is serving the slot (again)
 * 2. checks that the key's current state still includes the write
 * 3. gives the key a new version under the current term, and commits that batch like any other
 *
 * Only writes from the current term can be committed by counting acks: another primary may have served the slot in
 * between without seeing the write, and its version would win (Raft 5.4.2). The outcome remains unknown on timeout, or
 * if another node has overwritten the key.
 */
import { assertionFailed } from '../../assertion.ts'
import { KeyState } from '../../store/key-state.ts'
import type { Keyspace } from '../../store/keyspace.ts'
import type { MeshContext } from '../ownership/context.ts'
import { SERVING } from '../ownership/slot-roles.ts'
import type { SlottedKey } from '../peer-port.ts'
import type { Batches } from './batches.ts'
import { EffectReader } from './effect-reader.ts'
import type { Barrier } from './reply-barrier.ts'

export interface UncommittedWritesDeps extends MeshContext {
  readonly batches: Pick<Batches, 'forgetTouched' | 'joinTouched'>
}

/** A batch's last write to one key, which subsumes the earlier ones. */
interface UncommittedWrite extends SlottedKey {
  readonly version: number
  readonly name: string
  term: number
}

interface UncommittedBatch {
  readonly writes: readonly UncommittedWrite[]
  readonly barriers: readonly Barrier[]
  readonly deadlineMs: number
}

export class UncommittedWrites {
  /** Limit on keys with uncommitted writes. Beyond it, an unknown outcome is reported immediately. */
  limits = { keysMax: 8192 }
  readonly counters = { opened: 0, renewed: 0, leftOpen: 0, overwritten: 0, dropped: 0 }
  /** Number of keys with uncommitted writes. */
  size = 0
  readonly #deps: UncommittedWritesDeps
  readonly #keyState: KeyState
  readonly #uncommitted = new Set<UncommittedBatch>()

  constructor(deps: UncommittedWritesDeps) {
    this.#deps = deps
    this.#keyState = new KeyState(deps.space)
  }

  /**
   * Queues a batch of effects that cannot reach a quorum as sent. `barriers` hold back the clients' replies, until
   * `deadlineMs` at the latest.
   */
  open(barriers: readonly Barrier[], bytes: Buffer, length: number, deadlineMs: number): void {
    this.counters.opened++
    const writes = writesIn(this.#deps.space, bytes, length)
    // A barrier keeps the deadline from any earlier uncommitted write.
    const deadlinesMs = barriers.map((barrier) => barrier.deadlineMs ?? deadlineMs)
    const pending = { writes, barriers, deadlineMs: Math.min(deadlineMs, ...deadlinesMs) }
    for (const barrier of barriers) barrier.deadlineMs = pending.deadlineMs
    this.#uncommitted.add(pending)
    this.size += writes.length
    if (this.size > this.limits.keysMax) this.#fail(pending, 'dropped')
  }

  /** Also called when this node resumes serving slots, before any client reads them. */
  onTick(nowMs: number): void {
    const { roles } = this.#deps
    for (const pending of this.#uncommitted) {
      if (nowMs >= pending.deadlineMs) this.#fail(pending, 'leftOpen')
      else if (pending.writes.every(({ slot }) => roles.roles[slot] === SERVING && !roles.isQuorumLost(slot)))
        this.#renew(pending)
    }
  }

  /**
   * Called before this primary rewrites these keys under its new term, so that their pending writes are not mistaken
   * for overwritten.
   */
  onRewriting(names: ReadonlySet<string>, term: number): void {
    for (const { writes } of this.#uncommitted)
      for (const write of writes)
        if (names.has(write.name) && this.#isInCurrentState(write)) write.term = term
  }

  #renew(pending: UncommittedBatch): void {
    const { batches, effects } = this.#deps
    if (!pending.writes.every((write) => this.#isInCurrentState(write)))
      return this.#fail(pending, 'overwritten')
    this.#end(pending)
    this.counters.renewed++
    batches.forgetTouched()
    for (const write of pending.writes) {
      this.#isInCurrentState(write)
      const { database, key } = write
      if (this.#keyState.presence === 'entry') effects.renew(this.#keyState.ref)
      else if (this.#keyState.presence === 'tombstone') effects.renewRemoval(database, key, 0, key.length)
    }
    for (const barrier of pending.barriers) {
      batches.joinTouched(barrier, false)
      barrier.onBatchConfirmed()
    }
    batches.forgetTouched()
  }

  /** Whether the key's current state includes the write (same term, so no other writer), or a flush has deleted it. */
  #isInCurrentState({ database, key, term, version }: UncommittedWrite): boolean {
    const keyState = this.#keyState
    keyState.load(database, key, 0, key.length)
    return version <= keyState.flushed || (keyState.term === term && keyState.version >= version)
  }

  #fail(pending: UncommittedBatch, reason: 'leftOpen' | 'overwritten' | 'dropped'): void {
    this.#end(pending)
    this.counters[reason]++
    for (const barrier of pending.barriers) barrier.onBatchFailed()
  }

  #end(pending: UncommittedBatch): void {
    if (!this.#uncommitted.delete(pending)) assertionFailed('An uncommitted write must complete only once.')
    this.size -= pending.writes.length
  }
}

function writesIn(space: Keyspace, bytes: Buffer, length: number): UncommittedWrite[] {
  const writes = new Map<string, UncommittedWrite>()
  const effects = new EffectReader(bytes, length)
  while (effects.next()) {
    const { database, keyEnd, keyStart, name, term, version } = effects
    const key = Buffer.from(bytes.subarray(keyStart, keyEnd))
    const slot = space.groups.slotOf(bytes, keyStart, keyEnd)
    writes.set(name, { name, database, key, slot, term, version })
  }
  return [...writes.values()]
}
