/**
 * Splits and merges the shards of which this node is the primary, toward the desired division of the slots. No data moves.
 *
 * PROBLEM. At most one shard may commit writes to a slot, although members learn of a change at different times, and any
 * primary may be replaced in the middle. A merge is harder than a split, because two logs must agree on it.
 *
 * RULES.
 *   1. A `split`, `freeze` or `merge` entry *seals* its log: the shard serves no request and keeps its voters. The entry takes
 *      effect only when it is committed. A majority then has exactly the data that the new shards begin with (epochs.ts).
 *   2. A seal needs a committed configuration, so the shard has also committed an entry in its own epoch. It must not be
 *      joint, because the new shards would begin with both voters of the replacement as ordinary ones.
 *   3. To merge, one node must be the primary of both shards, and their voters must be the same. The source appends `freeze`,
 *      which names the target and its current term. The target keeps its voters from then on.
 *   4. Once *every* voter has the freeze, the target appends `merge`, and only in that term. A voter with the merge thus has the
 *      data of both shards. A learner need not: a primary can inherit the merge from one term and a learner from another.
 *   5. The target's primary gives up by stepping down.
 *   6. The source appends `cancel`, and resumes, once the target has been retired or has committed a configuration in a later
 *      term. The merge can then never commit: a primary that had it in its log would have retired the source instead.
 *   7. The primary that commits a `split` or `merge` stands in the new shards at once, and transfers them later if necessary.
 *
 * EXAMPLE. A leads S and T, the latter in term 4, and freezes S. Voter C is down, so A steps down in T after a second. A is
 * elected again in term 5, and commits its configuration there. S sees that, and cancels the freeze.
 */
import { TIMINGS } from '../runtime/scheduling/timings.ts'
import { Backoff } from './backoff.ts'
import type { Configuration, ShardId } from './descriptor.ts'
import { newShardId } from './epochs.ts'
import type { Host } from './host.ts'
import type { Position } from './log/position.ts'
import type { Primary } from './primary/primary.ts'
import type { Shard } from './shard.ts'
import type { SlotSet } from './slot-set.ts'

interface PendingMerge {
  readonly source: Shard
  readonly target: Shard
  /** Each lives for one term. */
  readonly sourcePrimary: Primary
  readonly targetPrimary: Primary
  readonly freeze: Position
  readonly deadlineMs: number
}

export class Resharding {
  readonly #host: Host
  readonly #shards: ReadonlyMap<ShardId, Shard>
  #pendingMerge: PendingMerge | null = null
  readonly #mergeBackoff = new Backoff(TIMINGS.voluntaryBackoffMs, TIMINGS.voluntaryBackoffMsMax)
  /** For each shard, the desired shards that it overlaps. Comparing slot sets in every tick would be too slow. */
  readonly #overlaps = new WeakMap<Shard, { desired: readonly SlotSet[]; parts: SlotSet[] }>()

  constructor(host: Host, shards: ReadonlyMap<ShardId, Shard>) {
    this.#host = host
    this.#shards = shards
  }

  tick(nowMs: number): void {
    const led = [...this.#shards.values()].filter(({ primary }) => primary !== null)
    for (const shard of led) {
      this.#cancelIfAbandoned(shard)
      this.#splitIfDesired(shard, nowMs)
    }
    if (this.#pendingMerge !== null) this.#continueMerge(this.#pendingMerge, nowMs)
    else if (this.#mergeBackoff.isDue(nowMs) && this.#host.membership.mayMerge())
      this.#beginMergeIfDesired(led, nowMs)
  }

  #desiredPartsOf(shard: Shard): SlotSet[] {
    const desired = this.#host.membership.desiredShards()
    const known = this.#overlaps.get(shard)
    if (known?.desired === desired) return known.parts
    const parts = desired.filter((slots) => slots.overlaps(shard.descriptor.slots))
    this.#overlaps.set(shard, { desired, parts })
    return parts
  }

  #splitIfDesired(shard: Shard, nowMs: number): void {
    const {
      descriptor: { id, slots },
      primary,
    } = shard
    const parts = this.#desiredPartsOf(shard)
    if (parts.length < 2 || !this.#host.membership.maySplit(shard.descriptor)) return
    if (!maySeal(shard) || !shard.state.table.pauses.admit(nowMs)) return
    const children = parts.map((part) => ({ id: newShardId(this.#host), slots: slots.intersection(part) }))
    primary!.append({ kind: 'split', shardId: id, children, databaseOrder: this.#host.store.databaseOrder })
  }

  #beginMergeIfDesired(led: readonly Shard[], nowMs: number): void {
    const unsplit = led.filter((shard) => this.#desiredPartsOf(shard).length === 1)
    for (const [at, target] of unsplit.entries()) {
      const [desired] = this.#desiredPartsOf(target)
      const source = unsplit
        .slice(at + 1)
        .find((other) => this.#desiredPartsOf(other)[0] === desired && mayFreeze(other, target))
      if (source !== undefined) return this.#freeze(source, target, nowMs)
    }
  }

  #freeze(source: Shard, target: Shard, nowMs: number): void {
    const [sourcePrimary, targetPrimary] = [source.primary!, target.primary!]
    const freeze = sourcePrimary.append({
      kind: 'freeze',
      shardId: source.descriptor.id,
      targetId: target.descriptor.id,
      targetTerm: target.state.term,
    })
    targetPrimary.isMergePending = true
    const deadlineMs = nowMs + TIMINGS.mergeTimeoutMs
    this.#pendingMerge = { source, target, sourcePrimary, targetPrimary, freeze, deadlineMs }
  }

  #continueMerge(merge: PendingMerge, nowMs: number): void {
    const { freeze, source, sourcePrimary, target, targetPrimary } = merge
    const { configuration, epoch, slots } = source.descriptor
    const isPossible =
      source.primary === sourcePrimary && target.primary === targetPrimary && nowMs < merge.deadlineMs
    if (!isPossible) {
      if (target.primary === targetPrimary) target.stepDown()
      this.#pendingMerge = null
      this.#mergeBackoff.pause(nowMs)
      return
    }
    const isFrozenEverywhere = configuration.voters.every(
      (voter) => sourcePrimary.matchIndexOf(voter) >= freeze.index,
    )
    if (!isFrozenEverywhere || !targetPrimary.isSteady) return
    targetPrimary.append({
      kind: 'merge',
      shardId: target.descriptor.id,
      mergedId: newShardId(this.#host),
      source: { slots, epoch, term: freeze.term },
    })
    this.#mergeBackoff.reset()
    this.#pendingMerge = null
  }

  #cancelIfAbandoned({ primary, state: { seal } }: Shard): void {
    if (seal?.kind !== 'freeze') return
    const configuration = this.#shards.get(seal.targetId)?.state.configuration
    if (configuration === undefined || configuration.committedTerm > seal.targetTerm)
      primary!.append({ kind: 'cancel' })
  }
}

/** Rule 2. */
function maySeal({ primary, state }: Shard): boolean {
  return primary!.isSteady && state.configuration.replacement === null
}

/** A freeze stops the source's slots, so it begins only if every voter is likely to acknowledge it at once. */
function mayFreeze(source: Shard, target: Shard): boolean {
  const { configuration } = source.state
  const isReady = (shard: Shard): boolean =>
    maySeal(shard) && configuration.voters.every((voter) => shard.primary!.isCaughtUp(voter))
  return haveSameMembers(configuration, target.state.configuration) && isReady(source) && isReady(target)
}

/** A learner would have to start its sync again in the merged shard, so the merge waits until there is none. */
function haveSameMembers(a: Configuration, b: Configuration): boolean {
  if (a.learners.length + b.learners.length > 0) return false
  return a.voters.length === b.voters.length && a.voters.every((voter) => b.voters.includes(voter))
}
