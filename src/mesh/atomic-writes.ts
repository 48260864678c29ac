/**
 * Mesh atomic writes [Machine]: connects the parts that keep the keys of a transaction or script together (replication/atomic/)
 * with batches, the replica, repair and slot recovery. Batches of other primaries arrive here.
 */

import type { Node } from '../node/node.ts'
import { ConsistentCopies } from '../replication/atomic/consistent-copies.ts'
import { PrimaryTails } from '../replication/atomic/primary-tails.ts'
import { type MarkedBatch, ReplicaTails } from '../replication/atomic/replica-tails.ts'
import { type Mark, readMarks } from '../replication/atomic/tail-codec.ts'
import { TailRecovery } from '../replication/atomic/tail-recovery.ts'
import { TailSnapshots } from '../replication/atomic/tail-snapshots.ts'
import { Tails } from '../replication/atomic/tails.ts'
import { pullKeys } from '../replication/owner-queries/key-pull.ts'
import { pushTo } from '../replication/owner-queries/key-versions.ts'
import { ELSEWHERE, type SlotRoles } from '../replication/ownership/slot-roles.ts'
import type { KeyName } from '../replication/peer-port.ts'
import type { TailHooks } from '../replication/writes/tail-hooks.ts'
import type { Clock } from '../scheduling/clock.ts'
import type { Arrival } from '../transport/link-ports.ts'
import type { Pool } from '../transport/pool.ts'
import type { Verbs } from '../transport/verb-handlers.ts'
import type { MeshReplication } from './replication.ts'
import type { MeshWrites } from './writes.ts'

export interface AtomicWritesParts {
  readonly node: Node
  readonly roles: SlotRoles
  readonly pool: Pool
  readonly clock: Clock
  readonly writes: MeshWrites
  readonly replication: MeshReplication
}

/** Tails keep the bytes of a batch for at most so many ticks. */
const COMPACT_TICKS = 4
const NO_MARKS: readonly Mark[] = []

export class MeshAtomicWrites {
  readonly tails: Tails
  readonly incoming: ReplicaTails
  readonly copies: ConsistentCopies
  readonly #mesh: AtomicWritesParts
  readonly #primary: PrimaryTails
  readonly #snapshots: TailSnapshots
  readonly #recovery: TailRecovery
  /** Primaries that are being asked whether tails are committed. */
  readonly #asked = new Set<string>()
  #ticks = 0

  constructor(mesh: AtomicWritesParts) {
    const { clock, node, pool, replication, roles, writes } = mesh
    const { effects, space } = node
    const { batches, replica } = writes
    const { claims, recovery, unconfirmed } = replication
    this.#mesh = mesh
    this.tails = new Tails(space, roles.isTogether, {
      onNewTerm: (scope) => {
        primary.update()
        this.copies.forget(scope)
      },
      onRolledBack: (scope, keys) => this.#fetchAgain(scope, keys),
    })
    const parts = {
      space,
      effects,
      roles,
      claims,
      batches,
      replica,
      tails: this.tails,
      peers: pool,
      clock,
    }
    const primary = new PrimaryTails(parts)
    const snapshots = new TailSnapshots(parts, primary, {
      isImporting: (slot, term) => recovery.isImporting(slot, term),
      noteTerm: (slot, term) => replication.noteTerm(slot, term),
    })
    this.#primary = primary
    this.#snapshots = snapshots
    this.#recovery = new TailRecovery({ ...parts, primary, snapshots, unconfirmed })
    this.copies = new ConsistentCopies(parts)
    this.incoming = new ReplicaTails(parts, snapshots, {
      apply: (batch, refused) => this.#apply(batch, refused),
      lose: (batch) => {
        this.copies.forget()
        replica.onLost(batch)
        writes.oweAcknowledgement(batch.sender, true)
      },
      isFull: () => node.eviction.isOverCeiling(),
    })
    effects.onSeveral = (before) => primary.onCommand(before)
    batches.marker = primary
    recovery.tails = this.#recovery
    replica.tails = replication.contents.tails = this.#hooks()
  }

  bind(table: Verbs): void {
    table.bind('effects', (from, arrival) => this.#onBatch(from.peer.id, arrival))
    table.bind('tails', (from, arrival) => this.#snapshots.onAsked(from, arrival))
    table.bind('collect-tails', (from, arrival) => this.#recovery.onAsked(from, arrival))
    table.bind('scope-digest', (from, arrival) => this.copies.onAsked(from, arrival))
  }

  /** For INFO and MESH INFO. */
  figures(): (readonly [name: string, value: number])[] {
    return [
      ['mesh_batches_waited', this.incoming.counters.waited],
      ['mesh_tails_adopted', this.tails.counters.adopted],
      ['mesh_tails_rolled_back', this.tails.counters.rolledBack],
    ]
  }

  onTick(): void {
    this.#primary.onTick()
    this.copies.onTick()
    if (this.tails.byScope.size === 0) return
    if (++this.#ticks % COMPACT_TICKS === 0)
      for (const tail of this.tails.byScope.values()) this.tails.compact(tail)
    this.#askAboutIdleTails()
  }

  /** No batch follows the last write of a slot to tell that it is committed. */
  #askAboutIdleTails(): void {
    const { replication, roles } = this.#mesh
    const byPrimary = new Map<string, Mark[]>()
    for (const tail of this.tails.byScope.values()) {
      const { committed, last, scope, term } = tail
      const { droppingCount, pendingCount } = replication.migrating
      const hasMigrated =
        !roles.owns(scope) && roles.ownersOf(scope).length > 0 && pendingCount + droppingCount === 0
      if (hasMigrated) this.tails.forget(tail)
      else if (tail.idleTicks++ > 0 && roles.roles[scope] === ELSEWHERE)
        pushTo(byPrimary, roles.primaryId(scope)!, { slot: scope, term, committed, previous: 0, last })
    }
    for (const [primaryId, marks] of byPrimary) {
      if (this.#asked.has(primaryId)) continue
      this.#asked.add(primaryId)
      this.#snapshots.ask(primaryId, marks, false, () => this.#asked.delete(primaryId))
    }
  }

  #onBatch(sender: string, { bytes: frame, end, fields, start }: Arrival): void {
    const [number, previous, floor, isAwaited, length] = fields as [number, number, number, boolean, number]
    if (length > end - start) return
    const marks = start + length === end ? NO_MARKS : readMarks(frame.subarray(start + length, end))
    // A malformed batch is left out: the next one reveals it as lost.
    if (marks === undefined) return
    const bytes = frame.subarray(start, start + length)
    this.incoming.onBatch({ sender, number, previous, floor, bytes, marks, isAwaited })
  }

  #apply(batch: MarkedBatch, refused: ReadonlySet<number>): void {
    const { clock, replication, roles, writes } = this.#mesh
    const { tails } = this
    const admit = (slot: number, term: number): boolean => {
      const scope = tails.scopeOf(slot)
      if (refused.size > 0 && refused.has(scope)) return false
      if (!roles.owns(slot) || !replication.admitEffects(slot, batch.sender, term)) return false
      tails.noteServed(scope, term)
      return true
    }
    const { counters } = writes.replica
    const { lostBatches } = counters
    const spans = writes.tracer?.beforeApply(batch.sender, batch.number)
    const { refusals, waiting } = writes.replica.onEffects(batch, admit, clock.wallMs())
    if (spans !== undefined) for (const span of spans) span.end(refusals[0]?.reason)
    const isInOrder = batch.previous !== 0 && counters.lostBatches === lostBatches
    if (!isInOrder || waiting > 0 || refusals.length > 0) this.copies.forget()
    tails.rollBack()
    writes.oweAcknowledgement(batch.sender, batch.isAwaited)
  }

  /** If the pull fails, anti-entropy finds the keys. */
  #fetchAgain(scope: number, keys: readonly KeyName[]): void {
    const { replication, roles } = this.#mesh
    replication.recovery.onRolledBack(scope)
    if (roles.owns(scope) && roles.roles[scope] === ELSEWHERE)
      pullKeys(replication.exchange, roles.primaryId(scope)!, keys, () => {})
  }

  #hooks(): TailHooks {
    const { tails } = this
    return {
      attach: (frame) => this.#snapshots.attach(frame),
      admit: (frame) => this.#snapshots.admit(frame),
      onEntry: (slot, term) => {
        this.copies.forget(tails.scopeOf(slot))
        tails.noteServed(tails.scopeOf(slot), term)
      },
      onApplied: () => tails.rollBack(),
      stateOf: (slot) => {
        const scope = tails.scopeOf(slot)
        this.#primary.update()
        return 2 * tails.servedTerms[scope]! + (tails.byScope.has(scope) ? 1 : 0)
      },
    }
  }
}
