/**
 * Keeps the writes of a transaction or script atomic across replicas and failovers. This facade creates the components
 * in this directory and implements the hooks called by batches, the replica and entry transfers
 * (docs/internals/atomic-writes.md).
 *
 * Its scope is one slot, or all slots in single-primary mode. Marks describe a tail's version range, and late tails are
 * those that arrived after a newer election.
 */
import type { ByteWriter } from '../../store/byte-writer.ts'
import { pullKeys } from '../owner-queries/key-pull.ts'
import { pushTo } from '../owner-queries/key-versions.ts'
import { ELSEWHERE, NO_PRIMARY, RECOVERING } from '../ownership/slot-roles.ts'
import type { KeyName } from '../peer-port.ts'
import type { MigratingSlots } from '../rebalance/migrating-slots.ts'
import type { ArrivedBatch, BatchHooks } from '../writes/effect-frames.ts'
import type { TailHooks } from '../writes/tail-hooks.ts'
import type { UncommittedWrites } from '../writes/uncommitted-writes.ts'
import { ConsistentCopies } from './consistent-copies.ts'
import { PrimaryTails } from './primary-tails.ts'
import { ReplicaTails } from './replica-tails.ts'
import { type Mark, readMarks } from './tail-codec.ts'
import type { TailDeps } from './tail-deps.ts'
import { TailRecovery } from './tail-recovery.ts'
import { TailSnapshots } from './tail-snapshots.ts'
import { Tails } from './tails.ts'

export interface AtomicWritesDeps extends Omit<TailDeps, 'tails'> {
  readonly uncommitted: UncommittedWrites
  readonly migrating: MigratingSlots
  /** Called after this node has rolled back keys in the scope. */
  onRolledBack(scope: number): void
}

/** Tails retain a batch's bytes for at most twice this many ticks. */
const COMPACT_TICKS = 2

export class AtomicWrites implements TailHooks, BatchHooks {
  readonly tails: Tails
  readonly marker: PrimaryTails
  readonly incoming: ReplicaTails
  readonly recovery: TailRecovery
  readonly copies: ConsistentCopies
  readonly #deps: AtomicWritesDeps
  readonly #snapshots: TailSnapshots
  /** Primaries with an in-flight query about whether tails are committed. */
  readonly #pending = new Set<string>()
  /** Rolled-back keys that still have to be refetched. Any beyond the tail key limit are left to anti-entropy. */
  #unfetched: KeyName[] = []
  #ticks = 0

  constructor(baseDeps: AtomicWritesDeps) {
    this.#deps = baseDeps
    this.tails = new Tails(baseDeps.space, baseDeps.roles.isSinglePrimary, {
      onNewTerm: (scope) => {
        this.marker.update()
        this.copies.forget(this.tails.isSinglePrimary ? undefined : scope)
      },
      onRolledBack: (scope, keys) => this.#onRolledBack(scope, keys),
    })
    const deps = { ...baseDeps, tails: this.tails }
    this.marker = new PrimaryTails(deps)
    this.#snapshots = new TailSnapshots(deps, this.marker)
    this.recovery = new TailRecovery({ ...deps, primary: this.marker, snapshots: this.#snapshots })
    this.copies = new ConsistentCopies(deps)
    this.incoming = new ReplicaTails(deps, this.#snapshots)
  }

  isWaiting(sender: string): boolean {
    return this.incoming.isWaiting(sender)
  }

  onBatch(batch: ArrivedBatch, marksEnd: number): void {
    const marks = readMarks(batch.bytes, this.tails, batch.end, marksEnd)
    // A malformed batch is dropped. The next batch then reveals the gap.
    if (marks !== undefined) this.incoming.onBatch(batch, marks)
  }

  hasServed(term: number): boolean {
    return term <= this.tails.servedTerms[0]!
  }

  onEffect(slot: number, term: number): void {
    this.tails.noteServed(this.tails.scopeOf(slot), term)
  }

  onGap(): void {
    this.copies.forget()
  }

  isClaimingAllSlots(): boolean {
    return this.tails.isSinglePrimary && this.#deps.roles.roles[0] === RECOVERING
  }

  attach(frame: ByteWriter, omitSuperseded = false): void {
    this.#snapshots.attach(frame, omitSuperseded)
  }

  admit(frame: Buffer): Buffer {
    return this.#snapshots.admit(frame)
  }

  onEntry(slot: number, term: number): void {
    this.onEffect(slot, term)
  }

  onApplied(): void {
    this.tails.rollBack()
  }

  stateOf(slot: number): number {
    const scope = this.tails.scopeOf(slot)
    this.marker.update()
    return 2 * this.tails.servedTerms[scope]! + (this.tails.has(scope) ? 1 : 0)
  }

  hasLate(slot: number): boolean {
    return this.tails.late.byScope.has(this.tails.scopeOf(slot))
  }

  /**
   * Called when the placement mode has switched in this term (placement-switch.ts). Returns the highest term in which a
   * primary is known to have served.
   */
  switchScopes(isSinglePrimary: boolean, term: number): number {
    this.marker.update()
    this.incoming.dropAll()
    this.copies.forget()
    return this.tails.switchScopes(isSinglePrimary, term)
  }

  onTick(): void {
    this.#fetchRolledBack()
    this.marker.onTick()
    this.copies.onTick()
    if (this.tails.byScope.size + this.tails.late.byScope.size === 0) return
    if (++this.#ticks % COMPACT_TICKS === 0) this.tails.compactOld()
    this.#queryIdleTails()
  }

  /**
   * Asks the primaries about idle tails, because no later batch arrives to report that a slot's last write was
   * committed.
   */
  #queryIdleTails(): void {
    const { roles } = this.#deps
    const { late, servedTerms } = this.tails
    const byPrimary = new Map<string, Mark[]>()
    for (const tail of this.tails.byScope.values()) {
      const { committed, last, scope, term } = tail
      if (this.#hasMigrated(scope)) this.tails.forget(tail)
      else if (tail.idleTicks++ > 0 && roles.roles[scope] === ELSEWHERE)
        pushTo(byPrimary, roles.primaryId(scope)!, { slot: scope, term, committed, previous: 0, last })
    }
    for (const slot of late.byScope.keys()) {
      const mark = { slot, term: servedTerms[slot]!, committed: 0, previous: 0, last: 0 }
      if (this.#hasMigrated(slot)) late.forget(slot)
      else if (roles.roles[slot] === ELSEWHERE) pushTo(byPrimary, roles.primaryId(slot)!, mark)
    }
    for (const [primaryId, marks] of byPrimary) {
      if (this.#pending.has(primaryId)) continue
      this.#pending.add(primaryId)
      this.#snapshots.request(primaryId, marks, false, () => this.#pending.delete(primaryId))
    }
  }

  #hasMigrated(scope: number): boolean {
    const { migrating, roles } = this.#deps
    const isIdle = migrating.pendingCount + migrating.droppingCount === 0
    return isIdle && !roles.owns(scope) && roles.ownersOf(scope).length > 0
  }

  #onRolledBack(scope: number, keys: readonly KeyName[]): void {
    this.#deps.onRolledBack(scope)
    if (this.#unfetched.length < this.tails.limits.keysMax) this.#unfetched = this.#unfetched.concat(keys)
    this.#deps.clock.after(0, () => this.#fetchRolledBack())
  }

  /**
   * Refetches rolled-back keys from their primaries, retrying until that succeeds. A primary restores its own keys
   * through slot recovery.
   */
  #fetchRolledBack(): void {
    if (this.#unfetched.length === 0) return
    const { exchange, roles, space } = this.#deps
    const byPrimary = new Map<string, KeyName[]>()
    for (const name of this.#unfetched.splice(0)) {
      const slot = space.groups.slotOf(name.key, 0, name.key.length)
      if (!roles.owns(slot)) continue
      if (roles.roles[slot] === NO_PRIMARY) this.#unfetched.push(name)
      else if (roles.roles[slot] === ELSEWHERE) pushTo(byPrimary, roles.primaryId(slot)!, name)
    }
    for (const [primaryId, keys] of byPrimary) {
      pullKeys(exchange, primaryId, keys, ({ isDone }) => {
        if (!isDone) this.#unfetched = this.#unfetched.concat(keys)
      })
    }
  }
}
