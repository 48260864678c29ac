/**
 * Unconfirmed writes [Machine]: writes of this primary that too few owners confirmed, because a link broke or another
 * node claimed the slot just then. Before a client is told that the outcome is open, the primary writes them again:
 *
 *   batch refused or missed -> this node serves the slot (again) -> what is stored under the key still includes the write
 *                           -> it gets a new version under the present term, and that batch is confirmed like any other
 *
 * Counting owners confirms only writes of the present term: another primary may have served the slot in between without
 * knowing the write, and its version would win (Raft 5.4.2). The outcome stays open when time is up, or when another
 * node has replaced the write.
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

export interface UnconfirmedWritesParts extends MeshContext {
  readonly batches: Pick<Batches, 'forgetTouched' | 'joinTouched'>
}

/** The last write of a batch to one key; it includes the earlier ones. */
interface UnconfirmedWrite extends SlottedKey {
  readonly version: number
  readonly name: string
  term: number
}

interface Unconfirmed {
  readonly writes: readonly UnconfirmedWrite[]
  readonly barriers: readonly Barrier[]
  readonly deadlineMs: number
}

export class UnconfirmedWrites {
  /** Keys with unconfirmed writes; beyond, the outcome is reported as open at once. */
  limits = { keysMax: 8192 }
  readonly counters = { opened: 0, renewed: 0, leftOpen: 0, overwritten: 0, dropped: 0 }
  /** Keys with unconfirmed writes. */
  size = 0
  readonly #parts: UnconfirmedWritesParts
  readonly #keyState: KeyState
  readonly #unconfirmed = new Set<Unconfirmed>()

  constructor(parts: UnconfirmedWritesParts) {
    this.#parts = parts
    this.#keyState = new KeyState(parts.space)
  }

  /** No quorum will confirm these effects of ours as they are. The barriers wait here, until `deadlineMs` at most. */
  open(barriers: readonly Barrier[], bytes: Buffer, length: number, deadlineMs: number): void {
    this.counters.opened++
    const writes = writesIn(this.#parts.space, bytes, length)
    // A barrier that has waited for another unconfirmed write does not wait longer for this one.
    const deadlinesMs = barriers.map((barrier) => barrier.deadlineMs ?? deadlineMs)
    const pending = { writes, barriers, deadlineMs: Math.min(deadlineMs, ...deadlinesMs) }
    for (const barrier of barriers) barrier.deadlineMs = pending.deadlineMs
    this.#unconfirmed.add(pending)
    this.size += writes.length
    if (this.size > this.limits.keysMax) this.#fail(pending, 'dropped')
  }

  /** Also called when this node serves some slots again, before any client reads there. */
  onTick(nowMs: number): void {
    const { roles } = this.#parts
    for (const pending of this.#unconfirmed) {
      if (nowMs >= pending.deadlineMs) this.#fail(pending, 'leftOpen')
      else if (pending.writes.every(({ slot }) => roles.roles[slot] === SERVING && !roles.isLapsed(slot)))
        this.#renew(pending)
    }
  }

  /** This primary is about to write these keys again under its new term: the writes that they include stay included. */
  onRewriting(names: ReadonlySet<string>, term: number): void {
    for (const { writes } of this.#unconfirmed)
      for (const write of writes) if (names.has(write.name) && this.#isInWhatStands(write)) write.term = term
  }

  #renew(pending: Unconfirmed): void {
    const { batches, effects } = this.#parts
    if (!pending.writes.every((write) => this.#isInWhatStands(write)))
      return this.#fail(pending, 'overwritten')
    this.#end(pending)
    this.counters.renewed++
    batches.forgetTouched()
    for (const write of pending.writes) {
      this.#isInWhatStands(write)
      const { database, key } = write
      if (this.#keyState.here === 'entry') effects.renew(this.#keyState.ref)
      else if (this.#keyState.here === 'tombstone') effects.renewRemoval(database, key, 0, key.length)
    }
    for (const barrier of pending.barriers) {
      batches.joinTouched(barrier, false)
      barrier.onBatchConfirmed()
    }
    batches.forgetTouched()
  }

  /** Is the write still part of what is stored under its key (same term, so no other writer), or deleted by a flush? */
  #isInWhatStands({ database, key, term, version }: UnconfirmedWrite): boolean {
    const keyState = this.#keyState
    keyState.look(database, key, 0, key.length)
    return version <= keyState.flushed || (keyState.term === term && keyState.version >= version)
  }

  #fail(pending: Unconfirmed, reason: 'leftOpen' | 'overwritten' | 'dropped'): void {
    this.#end(pending)
    this.counters[reason]++
    for (const barrier of pending.barriers) barrier.onBatchFailed()
  }

  #end(pending: Unconfirmed): void {
    if (!this.#unconfirmed.delete(pending)) assertionFailed('An uncommitted write must complete only once.')
    this.size -= pending.writes.length
  }
}

function writesIn(space: Keyspace, bytes: Buffer, length: number): UnconfirmedWrite[] {
  const writes = new Map<string, UnconfirmedWrite>()
  const effects = new EffectReader(bytes, length)
  while (effects.next()) {
    const { database, keyEnd, keyStart, name, term, version } = effects
    const key = Buffer.from(bytes.subarray(keyStart, keyEnd))
    const slot = space.groups.slotOf(bytes, keyStart, keyEnd)
    writes.set(name, { name, database, key, slot, term, version })
  }
  return [...writes.values()]
}
