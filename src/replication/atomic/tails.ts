/**
 * Tracks the uncommitted tail of each slot on this node: the keys of writes that a quorum may not hold yet and that
 * must survive or be lost as a unit. See docs/internals/atomic-writes.md for the full protocol.
 *
 * Owners merge their copies key by key. That is correct for committed writes, because a new primary finds all their
 * keys in any quorum, but an uncommitted multi-key write could survive partially. Such a write therefore opens a tail,
 * and all later writes to the slot join the tail until it commits. A tail moves between nodes only as a whole, and
 * closes in one of three ways:
 *
 *   committed     a quorum holds it, and its keys become ordinary keys again
 *   adopted       the next primary finds it and rewrites it under its own term (tail-recovery.ts)
 *   rolled back   a later primary has served without it, so this node drops and refetches the keys
 *
 * The scope of a tail is one slot. With `placement single-primary`, all slots form a single scope, numbered 0.
 */
import { assertionFailed } from '../../assertion.ts'
import { SLOT_COUNT } from '../../store/index/hash-slot.ts'
import { KeyState } from '../../store/key-state.ts'
import type { Keyspace } from '../../store/keyspace.ts'
import { payloadBytesMax } from '../../transport/frame.ts'
import { TERM_MAX } from '../ownership/claims.ts'
import { type KeyName, keyNameOf } from '../peer-port.ts'
import { LateTails } from './late-tails.ts'
import { Tail, type Writes } from './tail.ts'

export interface TailEvents {
  /** A later primary has served the scope. Called before the former primary's tail is closed. */
  onNewTerm(scope: number): void
  /** Called after a rollback has dropped these keys. */
  onRolledBack(scope: number, keys: readonly KeyName[]): void
}

export class Tails {
  /**
   * Limits on total keys across tails and on tail bytes per frame. A tail over a limit is abandoned, and its keys are
   * transferred individually.
   */
  readonly limits = { keysMax: 1_000_000, bytesMax: payloadBytesMax }
  readonly counters = { adopted: 0, rolledBack: 0, givenUp: 0 }
  keyCount = 0
  readonly byScope = new Map<number, Tail>()
  readonly late: LateTails
  /** By scope: the highest term under which a primary is known to have served. An election alone does not count. */
  readonly servedTerms = new Uint32Array(SLOT_COUNT)
  isSinglePrimary: boolean
  /** Scopes whose tail or served term has changed since last persisted. Null without persistence. */
  changedScopes: Set<number> | null = null
  readonly #space: Keyspace
  readonly #events: TailEvents
  readonly #keyState: KeyState
  readonly #superseded: Tail[] = []

  constructor(space: Keyspace, isSinglePrimary: boolean, events: TailEvents) {
    this.#space = space
    this.late = new LateTails(space)
    this.isSinglePrimary = isSinglePrimary
    this.#events = events
    this.#keyState = new KeyState(space)
  }

  scopeOf(slot: number): number {
    return this.isSinglePrimary ? 0 : slot
  }

  scopeOfKey(bytes: Buffer, start: number, end: number): number {
    return this.isSinglePrimary ? 0 : this.#space.groups.slotOf(bytes, start, end)
  }

  /** Whether the scope has an open tail, or one that was buffered because it arrived after a newer election. */
  has(scope: number): boolean {
    return this.byScope.has(scope) || this.late.byScope.has(scope)
  }

  /** Gets or creates the scope's tail for `term`, which must be at least the served term. */
  open(scope: number, term: number, committed: number): Tail {
    if (scope !== this.scopeOf(scope))
      assertionFailed('In single-primary mode, all slots share one tail.', { scope })
    this.noteServed(scope, term)
    let tail = this.byScope.get(scope)
    if (tail === undefined) this.byScope.set(scope, (tail = new Tail(scope, term, committed)))
    return tail
  }

  add(tail: Tail, writes: Writes): void {
    if (this.byScope.get(tail.scope) !== tail) assertionFailed('Only an open tail accepts writes.')
    tail.add(writes)
    this.#count(tail, tail.size)
    if (this.keyCount > this.limits.keysMax) this.#compact(tail)
    if (this.keyCount > this.limits.keysMax) this.abandon(tail)
  }

  /** Compacts each tail that still holds a batch it had at the previous call. */
  compactOld(): void {
    for (const tail of this.byScope.values()) {
      if (tail.hasOldBatch) this.#compact(tail)
      tail.age()
    }
  }

  #compact(tail: Tail): void {
    tail.compact()
    this.#count(tail, tail.size)
  }

  commit(tail: Tail, upTo: number): void {
    if (upTo < tail.committed || this.byScope.get(tail.scope) !== tail) return
    tail.commit(upTo)
    if (upTo >= tail.last) this.forget(tail)
    else this.#count(tail, tail.size)
  }

  #count(tail: Tail, count: number): void {
    this.changedScopes?.add(tail.scope)
    this.keyCount += count - tail.counted
    tail.counted = count
  }

  abandon(tail: Tail): void {
    this.counters.givenUp++
    this.commit(tail, Number.MAX_SAFE_INTEGER)
  }

  /** Closes the tail without modifying its keys. */
  forget(tail: Tail): void {
    if (this.byScope.get(tail.scope) !== tail)
      assertionFailed('A tail must complete only once.', { scope: tail.scope })
    this.byScope.delete(tail.scope)
    this.#count(tail, 0)
    if (this.byScope.size === 0 && this.keyCount !== 0) assertionFailed('Only open tails have keys.')
  }

  #forgetAll(): void {
    for (const tail of this.byScope.values()) this.forget(tail)
    for (const scope of this.late.byScope.keys()) this.late.forget(scope)
  }

  forgetMesh(): void {
    this.#forgetAll()
    this.#superseded.length = 0
    this.#setAllServed(0)
  }

  /**
   * Raises the served term. Call `rollBack` only after applying the writes that arrived with the new term, since they
   * may depend on keys in the old tail.
   */
  noteServed(scope: number, term: number): void {
    if (term <= this.servedTerms[scope]!) return
    if (term > TERM_MAX) assertionFailed('A term must be validated before it is served.', { scope, term })
    this.#events.onNewTerm(scope)
    this.servedTerms[scope] = term
    this.changedScopes?.add(scope)
    this.late.forget(scope)
    const tail = this.byScope.get(scope)
    if (tail === undefined) return
    this.forget(tail)
    this.#superseded.push(tail)
  }

  noteAllServed(term: number): void {
    for (let scope = 0; scope < (this.isSinglePrimary ? 1 : SLOT_COUNT); scope++) this.noteServed(scope, term)
  }

  /** Rolls back tails older than `term` and treats the rest as committed. Returns the served term of all new scopes. */
  switchScopes(isSinglePrimary: boolean, term: number): number {
    this.noteAllServed(term)
    this.rollBack()
    this.#forgetAll()
    const served = this.servedTerms.reduce((highest, each) => Math.max(highest, each))
    this.#setAllServed(served)
    this.isSinglePrimary = isSinglePrimary
    return served
  }

  #setAllServed(term: number): void {
    this.servedTerms.fill(term)
    if (this.changedScopes !== null)
      for (let scope = 0; scope < SLOT_COUNT; scope++) this.changedScopes.add(scope)
  }

  /**
   * Rolls back superseded tails. No committed write is lost: before serving, the later primary replicated its own state
   * of these keys to a quorum.
   */
  rollBack(): void {
    while (this.#superseded.length > 0) {
      const tail = this.#superseded.pop()!
      const keys = this.discardKeys(tail)
      if (keys.length > 0) this.#events.onRolledBack(tail.scope, keys)
    }
  }

  /** Removes the tail's keys without leaving tombstones, except those written by a later primary. */
  discardKeys(tail: Tail): KeyName[] {
    if (this.byScope.get(tail.scope) === tail) assertionFailed('Only a tail that has ended is rolled back.')
    const keyState = this.#keyState
    const { groups, hlc, nowMs, tombstones } = this.#space
    const discarded = [...tail.keys.keys()].map(keyNameOf).filter(({ database, key }) => {
      keyState.load(database, key, 0, key.length)
      if (keyState.term > tail.term) return false
      this.#space.forget(database, key, 0, key.length)
      tombstones?.purgeMarks.suspend(groups.slotOf(key, 0, key.length), hlc.timeMs(nowMs))
      return true
    })
    if (discarded.length > 0) this.counters.rolledBack++
    return discarded
  }
}
