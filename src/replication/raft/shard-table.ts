/**
 * The entry point of the consensus core: all shards that a node knows, whether or not it is a member of them.
 *
 * The descriptors always cover every slot exactly once, and a node keeps the highest epoch for each slot. It never knows one
 * half of a split or merge without the other.
 *
 * Nodes exchange all descriptors when a link comes up, and before the first message about a new shard. Otherwise only the author
 * of a change sends it, in a *partial* message. If every node passed it on, one join would cost each link the changes of all
 * shards. A node that cannot apply a partial message has missed an earlier change, and asks for all descriptors.
 *
 * The node calls `receive`, `onLinkUp` and `onLinkDown` as things happen, `tick` every few milliseconds, and `flush` at the end
 * of each event loop iteration.
 */

import { assertionFailed } from '../../assertion.ts'
import { majorityOf } from '../../placement/majority.ts'
import { TIMINGS } from '../../scheduling/timings.ts'
import { type Configuration, type Descriptor, membersOf, type ShardId } from './descriptor.ts'
import { firstDescriptor, inheritCopy, placeholderDescriptor, successorsOf } from './epochs.ts'
import { HeldMessages } from './held-messages.ts'
import type { Host } from './host.ts'
import { type Member, type NodeId, nodeOf } from './member.ts'
import type { DescriptorsMessage, Message } from './messages.ts'
import { PausePacing } from './pause-pacing.ts'
import { Resharding } from './resharding.ts'
import { Shard } from './shard.ts'
import { ShardState, type TablePorts } from './shard-state.ts'
import { SlotSet } from './slot-set.ts'
import type { StoredShard } from './stored-shard.ts'
import { MovePacing } from './sync/move-pacing.ts'

export class ShardTable {
  /** The linked members whose descriptors belong to another history of the slots, and are ignored. */
  readonly conflicting = new Set<Member>()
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

  shardWithId(id: ShardId): Shard | undefined {
    return this.#shards.get(id)
  }

  /** Creates the first shard. Only the node that draws a new mesh ID may call this. */
  bootstrap(slots: SlotSet, voters: readonly Member[]): void {
    if (this.#shards.size > 0) assertionFailed('A mesh must be bootstrapped only once.')
    this.#replaceShards([firstDescriptor(this.#host, slots, voters)])
    this.#broadcast(this.#descriptors, false)
  }

  /**
   * Continues with the shards from the node's disk, before any link is up. A new member keeps their logs too. `graceMs` is
   * the longest time for which the node may have promised a primary not to vote.
   */
  restore(shards: readonly StoredShard[], graceMs: number): void {
    const host = this.#host
    if (this.#shards.size > 0) assertionFailed('Only an empty table may be restored.')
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
    this.conflicting.delete(member)
    this.#onLinkChanged(member)
  }

  receive(from: Member, message: Message): void {
    if (this.#host.membership.isGone(from)) return
    if (message.type === 'descriptors') return this.#onDescriptors(from, message)
    const shard = this.#shards.get(message.header.shardId)
    // The sender would have sent a newer shard's descriptor first, so this shard has been retired.
    if (shard === undefined) return this.#inform(from)
    shard.step(from, message.header, message.body)
    this.#replaceIfFinished(shard)
  }

  tick(): void {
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

  get #descriptors(): Descriptor[] {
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

  #onDescriptors(from: Member, message: DescriptorsMessage): void {
    const { descriptors, isPartial, isReplyWanted } = message
    if (isPartial) return this.#onPartialDescriptors(from, message)
    if (!this.#replaceShards(descriptors)) return void this.conflicting.add(from)
    this.conflicting.delete(from)
    this.#reports.delete(from)
    this.#adoptConfigurations(from, descriptors)
    if (isReplyWanted) this.#sendDescriptors(from, false)
    else if (descriptors.some(({ id }) => !this.#shards.has(id))) this.#inform(from)
  }

  #onPartialDescriptors(from: Member, { descriptors, isReplyWanted }: DescriptorsMessage): void {
    // Only all descriptors together show whether two histories conflict.
    const mayApply = this.#shards.size > 0 && !this.conflicting.has(from)
    if (!mayApply || !this.#replaceShards(descriptors)) return this.#sendDescriptors(from, true)
    this.#adoptConfigurations(from, descriptors)
    if (!isReplyWanted) return
    const known = descriptors.flatMap(({ id }) => this.#shards.get(id)?.descriptor ?? [])
    if (known.length < descriptors.length) this.#sendDescriptors(from, false)
    else
      this.#host.send(from, {
        type: 'descriptors',
        descriptors: known,
        isReplyWanted: false,
        isPartial: true,
      })
  }

  #adoptConfigurations(from: Member, descriptors: readonly Descriptor[]): void {
    const report = this.#reports.get(from) ?? new Map<ShardId, Configuration>()
    this.#reports.set(from, report)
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
    if (!this.#replaceShards(successors)) assertionFailed('New shards must replace exactly their parents.')
    this.#broadcast(successors, false)
    // Its vote requests follow the descriptors, so no other voter stands, however slow the links are.
    if (primary !== null) for (const { id } of successors) this.#shards.get(id)!.takeOver()
  }

  /** Adopts the descriptors of higher epochs. Returns false, and changes nothing, if they contradict the known ones. */
  #replaceShards(offered: readonly Descriptor[]): boolean {
    const known = this.#descriptors
    const unknown = offered.filter(({ id }) => !this.#shards.has(id))
    const added = unknown.filter((descriptor) => !isSuperseded(descriptor, known))
    if (added.length === 0) return true
    const retired = [...this.shards].filter(({ descriptor }) => isSuperseded(descriptor, added))
    const replaced = retired.map(({ descriptor }) => descriptor)
    if (known.length > 0 && !coverSameSlots(added, replaced)) return false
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
      else this.#host.send(member, { type: 'descriptors', descriptors, isReplyWanted, isPartial: true })
    }
  }

  #sendDescriptors(member: Member, isReplyWanted: boolean): void {
    const link = this.#links.get(member)
    if (link === undefined || this.#shards.size === 0) return
    link.informedVersion = this.version
    this.#host.send(member, { type: 'descriptors', descriptors: this.#descriptors, isReplyWanted })
  }

  #isWidelyKnown(shardId: ShardId, nodeId: NodeId): boolean {
    const { membership, self } = this.#host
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
