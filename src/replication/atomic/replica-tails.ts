/**
 * The replica's side of atomic multi-key writes. A batch of effects that extends a tail carries a mark with the tail's
 * version range. writes/effect-frames.ts passes marked batches here, along with any batch that arrives behind a queued
 * one. A marked batch is applied atomically, and only on top of the entire preceding tail:
 *
 * - If the tail is present and all effects are applicable, the batch is applied.
 * - If this node has accepted a later term, all its writes are refused.
 * - Otherwise this batch and later ones are queued, and the primary is queried. They are applied if the tail has since
 *   been committed or its snapshot arrives. Without a reply, they are treated as lost.
 */
import { assertionFailed } from '../../assertion.ts'
import { decide } from '../../store/conflict-rule.ts'
import { EFFECT_EXPIRE, EFFECT_PUT, EFFECT_REMOVE, EFFECT_TAKE } from '../../store/effects/effect-header.ts'
import { isPossibleVersion } from '../../store/hybrid-logical-clock.ts'
import { KeyState } from '../../store/key-state.ts'
import type { Keyspace } from '../../store/keyspace.ts'
import { hasCapacityFor } from '../../transport/frame.ts'
import type { ArrivedBatch } from '../writes/effect-frames.ts'
import { EffectReader } from '../writes/effect-reader.ts'
import { copyIfSmall } from './tail.ts'
import type { Mark } from './tail-codec.ts'
import type { TailDeps } from './tail-deps.ts'
import type { TailSnapshots } from './tail-snapshots.ts'

/** After this delay the tail has usually been committed through other replicas, so the primary need not send its values. */
const QUERY_AFTER_MS = 10

interface MarkedBatch {
  readonly batch: ArrivedBatch
  readonly marks: readonly Mark[]
}

interface Queue {
  readonly batches: MarkedBatch[]
  bytes: number
}

/** What a batch adds to one tail. */
interface Addition {
  readonly mark: Mark
  readonly effects: EffectPrecheck
  isRefused: boolean
}

export class ReplicaTails {
  /** Limit on queued bytes per primary. A single batch may exceed it. */
  readonly limits = { waitingBytesMax: 64 * 2 ** 20 }
  readonly counters = { waited: 0, lost: 0 }
  readonly #deps: TailDeps
  readonly #snapshots: TailSnapshots
  readonly #keyState: KeyState
  readonly #queues = new Map<string, Queue>()

  constructor(deps: TailDeps, snapshots: TailSnapshots) {
    this.#deps = deps
    this.#snapshots = snapshots
    this.#keyState = new KeyState(deps.space)
  }

  /** Size of the largest per-primary queue. */
  get waitingBytes(): number {
    return Math.max(0, ...[...this.#queues.values()].map(({ bytes }) => bytes))
  }

  isWaiting(sender: string): boolean {
    return this.#queues.has(sender)
  }

  /** Does not retain the batch's buffer after returning. */
  onBatch(batch: ArrivedBatch, marks: readonly Mark[]): void {
    const { end, sender, start } = batch
    let queue = this.#queues.get(sender)
    if (
      queue !== undefined &&
      (batch.previous === 0 || !hasCapacityFor(end - start, queue.bytes, this.limits.waitingBytesMax))
    ) {
      this.#dropQueue(sender, queue)
      queue = undefined
    }
    if (queue === undefined) {
      if (this.#apply({ batch, marks })) return
      this.#queues.set(sender, (queue = { batches: [], bytes: 0 }))
      this.#scheduleQuery(sender, queue)
    }
    const bytes = Buffer.from(batch.bytes.subarray(start, end))
    queue.batches.push({ batch: { ...batch, bytes, start: 0, end: bytes.length }, marks })
    queue.bytes += bytes.length
  }

  /** Drops the queue when the link closes. The primary keeps hints for the queued batches. */
  onPeerGone(sender: string): void {
    this.#queues.delete(sender)
  }

  dropAll(): void {
    for (const [sender, queue] of this.#queues) this.#dropQueue(sender, queue)
  }

  #scheduleQuery(sender: string, queue: Queue): void {
    this.counters.waited++
    this.#deps.clock.after(QUERY_AFTER_MS, () => {
      if (this.#queues.get(sender) !== queue) return
      // Under load the latest batch is always still uncommitted, so query the first batch of each tail.
      const marks = queue.batches.flatMap((batch) => batch.marks).reverse()
      this.#snapshots.request(sender, bySlot(marks).values(), true, (accepted) => {
        if (this.#queues.get(sender) === queue) this.#drainQueue(sender, queue, bySlot(accepted))
      })
    })
  }

  #drainQueue(sender: string, queue: Queue, accepted: ReadonlyMap<number, Mark>): void {
    const { batches } = queue
    for (const mark of batches.flatMap(({ marks }) => marks)) {
      const update = accepted.get(mark.slot)
      if (update?.term === mark.term) mark.committed = Math.max(mark.committed, update.committed)
    }
    let count = 0
    while (count < batches.length && this.#apply(batches[count]!)) queue.bytes -= batches[count++]!.batch.end
    batches.splice(0, count)
    if (batches.length === 0 && queue.bytes !== 0) assertionFailed('An empty queue has no bytes.', { sender })
    if (count === 0) this.#dropQueue(sender, queue)
    else if (batches.length > 0) this.#scheduleQuery(sender, queue)
    else this.#queues.delete(sender)
  }

  #dropQueue(sender: string, { batches }: Queue): void {
    this.#queues.delete(sender)
    this.counters.lost += batches.length
    for (const { batch } of batches) this.#deps.writes.reportLost(batch)
  }

  /** Returns false, without changing anything, if the batch has to wait. */
  #apply({ batch, marks }: MarkedBatch): boolean {
    const { tails, writes } = this.#deps
    if (marks.length === 0) {
      writes.apply(batch, null)
      return true
    }
    const refused: number[] = []
    const additions = this.#additionsOf(batch, marks, refused)
    if (additions === undefined) return false
    for (const addition of additions) if (!this.#mayAdd(addition)) return false
    const bytes = copyIfSmall(batch.bytes.subarray(batch.start, batch.end))
    for (const { effects, mark } of additions) {
      const tail = tails.open(mark.slot, mark.term, 0)
      tails.add(tail, { bytes, starts: effects.starts, last: mark.last })
      tails.commit(tail, mark.committed)
    }
    const scopes = refused.length === 0 ? null : new Set(refused)
    writes.apply(batch, scopes && ((slot) => scopes.has(tails.scopeOf(slot))))
    return true
  }

  /**
   * Skips scopes (a slot, or all slots in single-primary mode) with a superseded term and appends them to `refused`.
   * Returns undefined if the batch is malformed.
   */
  #additionsOf(batch: ArrivedBatch, marks: readonly Mark[], refused: number[]): Addition[] | undefined {
    const { space, tails, writes } = this.#deps
    const { bytes, end, sender, start } = batch
    const additions: Addition[] = []
    for (const mark of marks.length === 1 ? marks : bySlot(marks).values()) {
      if (mark.slot !== tails.scopeOf(mark.slot)) return undefined
      if (this.#isSuperseded(mark.slot, mark.term)) refused.push(mark.slot)
      else
        additions.push({ mark, effects: new EffectPrecheck(space, this.#keyState, start), isRefused: false })
    }
    const byScope = tails.isSinglePrimary ? null : new Map(additions.map((item) => [item.mark.slot, item]))
    const admittedTerm = writes.admittedTermOf(sender)
    const effects = new EffectReader(bytes, end, start)
    space.ignoresExpiry = true
    while (effects.read()) {
      const isAdmitted = effects.term === admittedTerm && effects.term === tails.servedTerms[0]
      const slot =
        isAdmitted && byScope === null ? 0 : space.groups.slotOf(bytes, effects.keyStart, effects.keyEnd)
      const addition = byScope === null ? additions[0] : byScope.get(slot)
      if (addition === undefined) continue
      if (!addition.isRefused && this.#isSuperseded(slot, effects.term)) {
        addition.isRefused = true
        refused.push(addition.mark.slot)
      }
      addition.effects.add(effects)
    }
    space.ignoresExpiry = false
    if (effects.isBroken) return undefined
    return refused.length === 0 ? additions : additions.filter(({ isRefused }) => !isRefused)
  }

  #isSuperseded(slot: number, term: number): boolean {
    const { claims, roles, tails } = this.#deps
    if (term < claims.termOf(slot) || term < tails.servedTerms[tails.scopeOf(slot)]!) return true
    return !roles.owns(slot) || !claims.isPossible(slot, term)
  }

  #mayAdd({ effects, mark }: Addition): boolean {
    const { tails } = this.#deps
    const tail = tails.byScope.get(mark.slot)
    const heldUpTo = Math.max(mark.committed, tail?.term === mark.term ? tail.last : 0)
    if (mark.last <= heldUpTo) return true
    if (this.#deps.eviction.isOverCeiling() || !isPossibleVersion(mark.last)) return false
    return effects.canApply && mark.previous <= heldUpTo
  }
}

/** The last mark of each slot. */
function bySlot(marks: readonly Mark[]): Map<number, Mark> {
  return new Map(marks.map((mark) => [mark.slot, mark]))
}

/**
 * Checks in advance whether replay.ts will find the base versions for one batch's effects on one scope. A replica
 * applies a multi-key write only if all of its effects are applicable.
 */
class EffectPrecheck {
  /** Offset of each added effect from the start of the batch. */
  readonly starts: number[] = []
  canApply = true
  readonly #space: Keyspace
  readonly #keyState: KeyState
  readonly #batchStart: number
  #firstVersion = Number.POSITIVE_INFINITY
  /** Key names of the first `#namedCount` effects, built lazily. */
  #names: Set<string> | null = null
  #namedCount = 0

  constructor(space: Keyspace, keyState: KeyState, batchStart: number) {
    this.#batchStart = batchStart
    this.#space = space
    this.#keyState = keyState
  }

  /** The caller must set `space.ignoresExpiry` during this call, as replay does. */
  add(effect: EffectReader): void {
    this.canApply &&= this.#isApplicable(effect)
    this.starts.push(effect.start - this.#batchStart)
    this.#firstVersion = Math.min(this.#firstVersion, effect.version)
  }

  #isApplicable(effect: EffectReader): boolean {
    const { base, baseTerm, database, term, verb, version } = effect.head
    if (verb === EFFECT_PUT || verb === EFFECT_REMOVE) return true
    if (verb === EFFECT_TAKE) return this.#hasOrigin(effect)
    // An earlier effect in this batch produces the base version.
    if (baseTerm === term && base >= this.#firstVersion) return true
    const keyState = this.#keyState
    keyState.load(database, effect.bytes, effect.keyStart, effect.keyEnd)
    const incoming = verb === EFFECT_EXPIRE ? 'expire' : 'run'
    const decision = decide(
      incoming,
      base,
      baseTerm,
      version,
      term,
      keyState.presence,
      keyState.version,
      keyState.term,
    )
    if (decision !== 'gap' || version <= keyState.flushed) return true
    if (base !== 0 || keyState.ref === 0) return false
    // The effect creates a key that still exists here. That is valid if the key expired or an earlier effect deletes
    // it.
    return this.#space.entries.expiryOf(keyState.ref) !== 0 || this.#isWritten(effect)
  }

  #hasOrigin(effect: EffectReader): boolean {
    const { database, end, start, term, version } = effect.origin
    if (term === effect.term && version >= this.#firstVersion) return true
    const keyState = this.#keyState
    keyState.load(database, effect.bytes, start, end)
    return keyState.presence === 'entry' && keyState.version === version && keyState.term === term
  }

  #isWritten({ bytes, name }: EffectReader): boolean {
    const earlier = new EffectReader(bytes, bytes.length)
    this.#names ??= new Set()
    while (this.#namedCount < this.starts.length) {
      earlier.readAt(this.#batchStart + this.starts[this.#namedCount++]!)
      this.#names.add(earlier.name)
    }
    return this.#names.has(name)
  }
}
