/**
 * The entry point of the consensus core: all shards that a node knows, whether or not it is a member of them.
 *
 * The descriptors always cover every slot exactly once. Nodes exchange them as a whole, and keep the highest epoch for each
 * slot, so a node never knows one half of a split or merge without the other.
 *
 * The node calls `receive`, `onLinkUp` and `onLinkDown` as things happen, `tick` every few milliseconds, and `flush` at the end
 * of each event loop iteration.
 */

import { assertionFailed } from '../../assertion.ts'
import { majorityOf } from '../../placement/majority.ts'
import { TIMINGS } from '../../scheduling/timings.ts'
import { type Descriptor, membersOf, type ShardId } from './descriptor.ts'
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
  /** The linked members, and whether each has been sent the current set of shards. */
  readonly #links = new Map<Member, { isInformed: boolean }>()
  /** The descriptors that each member has last reported. */
  readonly #reports = new Map<Member, readonly Descriptor[]>()
  /** The descriptors as of this node's last broadcast. */
  #announced = new Set<Descriptor>()
  #announcedMs = 0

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
        this.#inform(to)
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
    this.#broadcast()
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
      if (stored.isDamaged) state.markDamaged(null)
      this.#shards.set(stored.descriptor.id, new Shard(state))
    }
  }

  /** Call if this node is in a mesh, but has received no descriptors for a while. */
  suspectLostDescriptors(slots: SlotSet): void {
    if (this.#shards.size === 0) this.#replaceShards([placeholderDescriptor(slots)])
  }

  onLinkUp(member: Member): void {
    this.#links.set(member, { isInformed: false })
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
    if ([...this.shards].some((shard) => this.#needsBroadcast(shard, nowMs))) this.#broadcast()
    for (const member of this.#reports.keys())
      if (this.#host.membership.isGone(member)) this.#reports.delete(member)
  }

  flush(): void {
    this.heldMessages?.release()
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

  #needsBroadcast({ descriptor, primary, state }: Shard, nowMs: number): boolean {
    if (primary === null) return false
    if (!this.#announced.has(descriptor)) return true
    if (nowMs - this.#announcedMs < TIMINGS.retryMs) return false
    // A frozen shard waits for news of its target, whose primary it may not reach. The replies bring what others know.
    // A learner is promoted only once enough of them show that it is known.
    const isUnknown = (learner: Member): boolean => !this.#isWidelyKnown(descriptor.id, nodeOf(learner))
    return state.seal?.kind === 'freeze' || state.configuration.learners.some(isUnknown)
  }

  #onDescriptors(from: Member, { descriptors, isReplyWanted }: DescriptorsMessage): void {
    if (!this.#replaceShards(descriptors)) return void this.conflicting.add(from)
    this.conflicting.delete(from)
    for (const { configuration, id } of descriptors) this.#shards.get(id)?.adoptConfiguration(configuration)
    this.#reports.set(from, descriptors)
    if (isReplyWanted) this.#sendDescriptors(from, false)
    else if (descriptors.some(({ id }) => !this.#shards.has(id))) this.#inform(from)
  }

  #replaceIfFinished(shard: Shard): void {
    const successors = successorsOf(shard)
    if (successors === null) return
    // Members that receive the seal before the descriptors enter the new shards with whole copies.
    const { primary } = shard
    primary?.flush()
    if (!this.#replaceShards(successors)) assertionFailed('New shards must replace exactly their parents.')
    this.#broadcast()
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
    for (const { id } of replaced) this.#shards.delete(id)
    for (const descriptor of added) {
      const copy = inheritCopy(this.#host, descriptor, retired)
      this.#shards.set(descriptor.id, new Shard(new ShardState(this.#host, this.#ports, descriptor, copy)))
    }
    this.version++
    for (const link of this.#links.values()) link.isInformed = false
    for (const shard of retired) shard.retire()
    return true
  }

  #inform(member: Member): void {
    if (this.#links.get(member)?.isInformed === false) this.#sendDescriptors(member, false)
  }

  /** Only the author of a change broadcasts it, and the replies go only to the author. */
  #broadcast(): void {
    this.#announced = new Set(this.#descriptors)
    this.#announcedMs = this.#host.monotonicMs()
    for (const member of this.#links.keys()) this.#sendDescriptors(member, true)
  }

  #sendDescriptors(member: Member, isReplyWanted: boolean): void {
    const link = this.#links.get(member)
    if (link === undefined || this.#shards.size === 0) return
    link.isInformed = true
    this.#host.send(member, { type: 'descriptors', descriptors: this.#descriptors, isReplyWanted })
  }

  #isWidelyKnown(shardId: ShardId, nodeId: NodeId): boolean {
    const { membership, self } = this.#host
    const namesNode = ({ configuration, id }: Descriptor): boolean =>
      id === shardId && membersOf(configuration).some((member) => nodeOf(member) === nodeId)
    const reporters = [...this.#reports]
      .filter(([, report]) => report.some(namesNode))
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
