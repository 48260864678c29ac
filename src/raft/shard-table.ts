/**
 * The entry point of Raft: all shards that a node knows, whether or not it is a member of them.
 *
 * The descriptors always cover every slot exactly once, and a node keeps the highest epoch for each slot. It never knows one
 * half of a split or merge without the other.
 *
 * Nodes exchange all descriptors when a link comes up, and before the first message about a new shard. Otherwise only the author
 * of a change sends it, without the others. If every node passed it on, one join would cost each link the changes of all shards.
 * A node that cannot apply a change has missed an earlier one, and asks for all descriptors. Only those show whether two nodes have
 * different histories (lineage.ts).
 *
 * The node calls `receive`, `onLinkUp` and `onLinkDown` as things happen, `tick` every few milliseconds, and `flush` at the end
 * of each event loop iteration.
 */

import { assertionFailed } from '../runtime/assertion.ts'
import { TIMINGS } from '../runtime/scheduling/timings.ts'
import type { ForcedElection } from './descriptor.ts'
import { type Configuration, type Descriptor, membersOf, type ShardId } from './descriptor.ts'
import {
  firstDescriptor,
  forcedElectionOf,
  inheritCopy,
  placeholderDescriptor,
  successorsOf,
} from './epochs.ts'
import { HeldMessages } from './held-messages.ts'
import type { Host } from './host.ts'
import {
  type Conflict,
  conflictWith,
  EMPTY_LINEAGE,
  historyIdOf,
  type Lineage,
  withDiscarded,
  withElections,
  yieldsTo,
} from './lineage.ts'
import { majorityOf } from './majority.ts'
import { type Member, type NodeId, nodeOf } from './member.ts'
import type { ChangedDescriptorsMessage, DescriptorsMessage, Message } from './messages.ts'
import { PausePacing } from './pause-pacing.ts'
import { Resharding } from './resharding.ts'
import { Shard } from './shard.ts'
import { ShardState, type TablePorts } from './shard-state.ts'
import { SlotSet } from './slot-set.ts'
import type { StoredShard } from './stored-shard.ts'
import { MovePacing } from './sync/move-pacing.ts'

export class ShardTable {
  /** The linked members whose descriptors belong to another history of the slots, and are ignored. */
  readonly conflicts = new Map<Member, Conflict>()
  /** Increases whenever shards are added or replaced. */
  version = 0
  /** Null without a disk. */
  readonly heldMessages: HeldMessages | null
  readonly moves: MovePacing
  readonly #host: Host
  readonly #shards = new Map<ShardId, Shard>()
  readonly #resharding: Resharding
  readonly #ports: TablePorts
  /** The `version` that added each shard. */
  readonly #addedIn = new Map<ShardId, number>()
  /** The linked members, and the `version` at which each was last sent all descriptors. */
  readonly #links = new Map<Member, { informedVersion: number }>()
  /** The configurations that each member has last reported. */
  readonly #reports = new Map<Member, Map<ShardId, Configuration>>()
  /** The descriptors that this node has broadcast. */
  readonly #announced = new WeakSet<Descriptor>()
  /** When a broadcast last asked for all replies that are outstanding. */
  #askedMs = 0
  #lineage = EMPTY_LINEAGE
  #historyId = historyIdOf([])

  constructor(host: Host) {
    this.#host = host
    this.heldMessages = host.disk && new HeldMessages(host, host.disk)
    this.#resharding = new Resharding(host, this.#shards)
    this.moves = new MovePacing(host, () => this.#countMoves())
    const sender = this.heldMessages ?? host
    this.#ports = {
      moves: this.moves,
      pauses: new PausePacing(this.#shards),
      send: (to, message) => {
        this.#inform(to, this.#addedIn.get(message.header.shardId))
        sender.send(to, message)
      },
      isWidelyKnown: (shardId, nodeId) => this.#isWidelyKnown(shardId, nodeId),
    }
  }

  get shards(): Iterable<Shard> {
    return this.#shards.values()
  }

  get lineage(): Lineage {
    return this.#lineage
  }

  get historyId(): string {
    return this.#historyId
  }

  /** An overruled node takes part in no shard. */
  get isOverruled(): boolean {
    return this.#lineage.overruledBy !== null
  }

  shardWithId(id: ShardId): Shard | undefined {
    return this.#shards.get(id)
  }

  /** Creates the first shard. Only the node that draws a new mesh ID may call this. */
  bootstrap(slots: SlotSet, voters: readonly Member[]): void {
    if (this.#shards.size > 0) assertionFailed('A mesh must be bootstrapped only once.')
    this.#replaceShards([firstDescriptor(this.#host, slots, voters)])
    this.#broadcast(this.#descriptors(), false)
  }

  /**
   * Continues with the shards from the node's disk, before any link is up. A new member keeps their logs too. `graceMs` is
   * the longest time for which the node may have promised a primary not to vote.
   */
  restore(shards: readonly StoredShard[], lineage: Lineage, graceMs: number): void {
    const host = this.#host
    if (this.#shards.size > 0) assertionFailed('Only an empty table may be restored.')
    this.#setLineage(lineage)
    for (const stored of shards) {
      const state = new ShardState(host, this.#ports, stored.descriptor, stored)
      state.term = stored.term
      state.votedFor = stored.votedFor
      state.provisionalUntilMs = host.monotonicMs() + graceMs
      this.#shards.set(stored.descriptor.id, new Shard(state))
    }
  }

  /** Call if this node is in a mesh, but has received no descriptors for a while. */
  suspectLostDescriptors(slots: SlotSet): void {
    if (this.#shards.size === 0) this.#replaceShards([placeholderDescriptor(slots)])
  }

  onLinkUp(member: Member): void {
    this.#links.set(member, { informedVersion: -1 })
    // The member may have missed a broadcast, and with it the request to report what it knows.
    this.#sendDescriptors(member, true)
    this.#onLinkChanged(member)
  }

  onLinkDown(member: Member): void {
    this.#links.delete(member)
    this.conflicts.delete(member)
    this.#onLinkChanged(member)
  }

  receive(from: Member, message: Message): void {
    if (message.type === 'descriptors') return this.#onDescriptors(from, message)
    if (this.#host.membership.isGone(from) || this.isOverruled) return
    if (message.type === 'changed-descriptors') return this.#onChangedDescriptors(from, message)
    if (this.conflicts.size > 0 && this.conflicts.has(from)) return
    const shard = this.#shards.get(message.header.shardId)
    // The sender would have sent a newer shard's descriptor first, so this shard has been retired.
    if (shard === undefined) return this.#inform(from)
    shard.step(from, message.header, message.body)
    this.#replaceIfFinished(shard)
  }

  /** Rule 6 of lineage.ts: whether the node should discard its history for that of this member. */
  mustYieldTo(member: Member): boolean {
    const conflict = this.conflicts.get(member)
    if (conflict === undefined || !this.#host.membership.mayDiscardHistory()) return false
    return yieldsTo(this.#lineage, conflict.message.elections)
  }

  /** Rule 5 of lineage.ts: the operator has discarded the history with these elections in favor of this node's. */
  discardRival(elections: readonly ForcedElection[]): void {
    this.#setLineage(withDiscarded(this.#lineage, elections, this.#lineage.elections))
  }

  tick(): void {
    // The operator has left the choice to the fixed order since.
    if (this.isOverruled && this.#host.membership.mayDiscardHistory())
      this.#setLineage({ ...this.#lineage, overruledBy: null })
    if (this.isOverruled) return
    const nowMs = this.#host.monotonicMs()
    for (const shard of [...this.shards]) {
      shard.tick(nowMs)
      this.#replaceIfFinished(shard)
    }
    this.#resharding.tick(nowMs)
    this.#announceChanges(nowMs)
    for (const member of this.#reports.keys())
      if (this.#host.membership.isGone(member)) this.#reports.delete(member)
  }

  flush(): void {
    this.heldMessages?.release()
    this.moves.beforeFlush()
    for (const shard of this.shards) {
      shard.flush()
      this.#replaceIfFinished(shard)
    }
  }

  #onLinkChanged(member: Member): void {
    this.heldMessages?.onLinkChanged(member)
    for (const shard of this.shards) shard.onLinkChanged(member)
  }

  #countMoves(): number {
    const followers = [...this.shards].flatMap(({ primary }) => [...(primary?.followers ?? [])])
    return followers.filter(({ advancingSync, isMove }) => advancingSync !== null && isMove).length
  }

  #descriptors(): Descriptor[] {
    return Array.from(this.shards, ({ descriptor }) => descriptor)
  }

  #announceChanges(nowMs: number): void {
    const led = [...this.shards].filter(({ primary }) => primary !== null)
    const changed = led.filter(({ descriptor }) => !this.#announced.has(descriptor))
    for (const { descriptor } of changed) this.#forgetOutdatedReports(descriptor)
    const isRetryDue = nowMs - this.#askedMs >= TIMINGS.retryMs
    const asking = isRetryDue ? led : changed.filter(({ state }) => state.configuration.learners.length > 0)
    const awaited = asking.flatMap((shard) => this.#awaitedBy(shard))
    if (isRetryDue && awaited.length > 0) this.#askedMs = nowMs
    const descriptors = new Set([...changed.map(({ descriptor }) => descriptor), ...awaited])
    if (descriptors.size > 0) this.#broadcast([...descriptors], awaited.length > 0)
  }

  /** A removal asks for no replies. If the node is added again, the reports from before must not count toward its promotion. */
  #forgetOutdatedReports({ configuration, id }: Descriptor): void {
    const members = membersOf(configuration)
    for (const report of this.#reports.values()) {
      const reported = report.get(id) ?? configuration
      const isCurrent =
        reported.term === configuration.term &&
        membersOf(reported).every((member) => members.includes(member))
      if (!isCurrent) report.delete(id)
    }
  }

  /** The descriptors about which a primary needs to hear what the other nodes know. */
  #awaitedBy({ descriptor, state: { configuration, seal } }: Shard): Descriptor[] {
    // A frozen shard waits for news of its target, whose primary it may not reach.
    if (seal?.kind === 'freeze')
      return [descriptor, this.#shards.get(seal.targetId)?.descriptor ?? descriptor]
    // A learner is promoted only once enough replies show that it is known.
    const isUnknown = (learner: Member): boolean => !this.#isWidelyKnown(descriptor.id, nodeOf(learner))
    return configuration.learners.some(isUnknown) ? [descriptor] : []
  }

  /** A forgotten member is heard only about conflicts, because each side may have forgotten the other. */
  #onDescriptors(from: Member, message: DescriptorsMessage): void {
    const { descriptors, elections, forgotten, isReplyWanted } = message
    const { membership } = this.#host
    if (membership.isGone(from) && !membership.isForgotten(from)) return
    const states = Array.from(this.shards, ({ state }) => state)
    const conflict = conflictWith(this.#lineage, states, message)
    if (conflict !== null) return this.#onConflict(from, conflict)
    if (membership.isForgotten(from) || this.isOverruled) return void this.conflicts.delete(from)
    if (!this.#replaceShards(descriptors, elections))
      return this.#onConflict(from, { message, isFoundHere: true, isOverruling: false })
    const hasConflicted = this.conflicts.delete(from)
    for (const member of forgotten) membership.markForgotten(member)
    this.#reports.delete(from)
    this.#adoptConfigurations(from, descriptors)
    if (isReplyWanted || hasConflicted) this.#sendDescriptors(from, false)
    else if (descriptors.some(({ id }) => !this.#shards.has(id))) this.#inform(from)
  }

  /** Both ends must know of a conflict, and judge it by the other's latest elections. */
  #onConflict(from: Member, conflict: Conflict): void {
    const { isFoundHere, isOverruling, message } = conflict
    const isNews = this.conflicts.get(from)?.isFoundHere !== isFoundHere
    this.conflicts.set(from, conflict)
    // Otherwise the fixed order decides, and may keep this side.
    if (isOverruling && !this.#host.membership.mayDiscardHistory()) this.#stop(message.elections)
    if (isNews || message.isReplyWanted) this.#sendDescriptors(from, false)
  }

  #stop(overruledBy: readonly ForcedElection[]): void {
    this.#setLineage({ ...this.#lineage, overruledBy })
    for (const shard of this.shards) {
      shard.stepDown()
      for (const member of this.#links.keys()) shard.onLinkChanged(member)
    }
  }

  #setLineage(lineage: Lineage): void {
    if (lineage.elections !== this.#lineage.elections) this.#historyId = historyIdOf(lineage.elections)
    this.#lineage = lineage
  }

  #onChangedDescriptors(from: Member, message: ChangedDescriptorsMessage): void {
    const { descriptors, historyId, isReplyWanted } = message
    const mayApply = this.#shards.size > 0 && historyId === this.#historyId && !this.conflicts.has(from)
    if (!mayApply || !this.#replaceShards(descriptors)) return this.#sendDescriptors(from, true)
    this.#adoptConfigurations(from, descriptors)
    if (!isReplyWanted) return
    const known = descriptors.flatMap(({ id }) => this.#shards.get(id)?.descriptor ?? [])
    if (known.length < descriptors.length) this.#sendDescriptors(from, false)
    else this.#sendChanged(from, known, false)
  }

  #adoptConfigurations(from: Member, descriptors: readonly Descriptor[]): void {
    const report = this.#reports.getOrInsert(from, new Map())
    for (const { configuration, id } of descriptors) {
      const shard = this.#shards.get(id)
      if (shard === undefined) continue
      shard.adoptConfiguration(configuration)
      report.set(id, configuration)
    }
  }

  #replaceIfFinished(shard: Shard): void {
    const successors = successorsOf(shard)
    if (successors === null) return
    // Members that receive the seal before the descriptors enter the new shards with whole copies.
    const { primary } = shard
    primary?.flush()
    const elections = shard.hasWonForcedElection ? [forcedElectionOf(shard.state, successors[0]!)] : []
    if (!this.#replaceShards(successors, elections))
      assertionFailed('New shards must replace exactly their parents.')
    this.#broadcast(shard.hasWonForcedElection ? this.#descriptors() : successors, false)
    // Its vote requests follow the descriptors, so no other voter stands, however slow the links are.
    if (primary !== null) for (const { id } of successors) this.#shards.get(id)!.takeOver()
  }

  /** Adopts the descriptors of higher epochs. Returns false, and changes nothing, if they contradict the known ones. */
  #replaceShards(offered: readonly Descriptor[], elections: readonly ForcedElection[] = []): boolean {
    const known = this.#descriptors()
    const unknown = offered.filter(({ id }) => !this.#shards.has(id))
    const added = unknown.filter((descriptor) => !isSuperseded(descriptor, known))
    const retired = [...this.shards].filter(({ descriptor }) => isSuperseded(descriptor, added))
    const replaced = retired.map(({ descriptor }) => descriptor)
    if (known.length > 0 && added.length > 0 && !coverSameSlots(added, replaced)) return false
    // A primary that retires sends messages, and with them the new descriptors.
    this.#setLineage(withElections(this.#lineage, elections))
    if (added.length === 0) return true
    this.version++
    for (const { id } of replaced) this.#forget(id)
    for (const descriptor of added) {
      const copy = inheritCopy(this.#host, descriptor, retired)
      this.#shards.set(descriptor.id, new Shard(new ShardState(this.#host, this.#ports, descriptor, copy)))
      this.#addedIn.set(descriptor.id, this.version)
    }
    for (const shard of retired) shard.retire()
    return true
  }

  #forget(id: ShardId): void {
    this.#shards.delete(id)
    this.#addedIn.delete(id)
    for (const report of this.#reports.values()) report.delete(id)
  }

  /** Sends all descriptors, unless the member has had those of this version. */
  #inform(member: Member, version = this.version): void {
    const link = this.#links.get(member)
    if (link !== undefined && link.informedVersion < version) this.#sendDescriptors(member, false)
  }

  /** Only the author of a change broadcasts it, and the replies go only to the author. */
  #broadcast(descriptors: readonly Descriptor[], isReplyWanted: boolean): void {
    for (const descriptor of descriptors) this.#announced.add(descriptor)
    for (const member of this.#links.keys()) {
      if (descriptors.length === this.#shards.size) this.#sendDescriptors(member, true)
      else this.#sendChanged(member, descriptors, isReplyWanted)
    }
  }

  #sendChanged(member: Member, descriptors: readonly Descriptor[], isReplyWanted: boolean): void {
    const historyId = this.#historyId
    this.#host.send(member, { type: 'changed-descriptors', descriptors, isReplyWanted, historyId })
  }

  #sendDescriptors(member: Member, isReplyWanted: boolean): void {
    const link = this.#links.get(member)
    if (link === undefined || this.#shards.size === 0) return
    link.informedVersion = this.version
    const descriptors = this.#descriptors()
    const conflict = this.conflicts.get(member)
    const named = [...descriptors, ...(conflict?.message.descriptors ?? [])]
    const members = new Set(named.flatMap(({ configuration }) => membersOf(configuration)))
    this.#host.send(member, {
      type: 'descriptors',
      descriptors,
      isReplyWanted,
      elections: this.#lineage.elections,
      isConflicting: conflict?.isFoundHere === true,
      forgotten: [...members].filter((each) => this.#host.membership.isForgotten(each)),
    })
  }

  #isWidelyKnown(shardId: ShardId, nodeId: NodeId): boolean {
    const { membership, self } = this.#host
    // A node with another history would be a voter that never acknowledges anything.
    if (this.conflicts.keys().some((member) => nodeOf(member) === nodeId)) return false
    const namesNode = (configuration: Configuration | undefined): boolean =>
      configuration !== undefined && membersOf(configuration).some((member) => nodeOf(member) === nodeId)
    const reporters = [...this.#reports]
      .filter(([, report]) => namesNode(report.get(shardId)))
      .map(([member]) => member)
    const informed = new Set([self, ...reporters].map(nodeOf))
    const dataNodes = membership.dataNodes()
    const knowing = dataNodes.filter((id) => informed.has(id))
    return knowing.length >= majorityOf(dataNodes.length)
  }
}

function isSuperseded({ epoch, slots }: Descriptor, others: readonly Descriptor[]): boolean {
  return others.some((other) => other.epoch > epoch && other.slots.overlaps(slots))
}

function coverSameSlots(a: readonly Descriptor[], b: readonly Descriptor[]): boolean {
  const [slotsOfA, slotsOfB] = [a, b].map((all) => SlotSet.of(...all.flatMap(({ slots }) => slots.ranges)))
  return slotsOfA!.isSubsetOf(slotsOfB!) && slotsOfB!.isSubsetOf(slotsOfA!)
}
