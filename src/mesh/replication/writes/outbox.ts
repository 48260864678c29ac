/**
 * Decides when appends and acks leave the node. A system call costs more than a small batch does, so a message that nobody
 * waits for shares the next one on its link, or leaves a few milliseconds later.
 *
 *   append   urgent for the fastest majority, if a reply waits for it, and for lease holders
 *   ack      urgent if its append was awaited, or is refused
 *
 * The others wait in the queue of their link, where later ones are merged into them (wire/open-frame.ts).
 * With an early reply nothing is awaited: the append rides with the reply, and the ack with the coordinator's next request.
 */

import type { ShardId } from '../../../raft/descriptor.ts'
import { peersForMajority } from '../../../raft/majority.ts'
import type { Member } from '../../../raft/member.ts'
import type { Append, Message, ShardMessage } from '../../../raft/messages.ts'
import type { Shard } from '../../../raft/shard.ts'
import type { MeshClock } from '../../../runtime/scheduling/clock.ts'
import { empty } from '../../../runtime/scheduling/reused-lists.ts'
import type { Pool } from '../../../transport/pool.ts'
import type { LinkedMember, MemberLinks } from '../members/member-links.ts'
import type { ShardMap } from '../shard-map.ts'
import type { Envelope } from '../wire/envelope.ts'

/** The calls from the log to leases/granted-leases.ts, while replicas serve reads under a lease. */
export interface LeaseHolders {
  /** For each slot, the index of the last entry that changed it. */
  readonly lastChangeIndexes: Float64Array
  /** Called before a frame is sent. Returns true if the peer holds a lease and a reply is waiting for its ack. */
  awaits(peerId: string, index: number): boolean
  /** Returns the index up to which all other holders have the log. */
  visibleIndexFor(peerId: string): number
}

export interface OutboxDeps {
  readonly clock: MeshClock
  readonly pool: Pool
  readonly links: MemberLinks
  readonly shards: ShardMap
  wake(): void
  shardWithId(id: ShardId): Shard
  readonly writer: { readonly leaseHolders: LeaseHolders | null }
  /** Called before entries are sent to a node. */
  readonly beforeAppend: ((nodeId: string, shard: Shard, append: Append) => void) | undefined
}

/** Who must acknowledge the appends that are being sent before a reply can leave. */
export type Demand = 'nobody' | 'majority' | 'all'

/** When a message leaves: at once, so that the peer works while this node finishes its step; with the next flush; or after a delay. */
type Departure = 'now' | 'flush' | 'delayed'

const DELAY_MS = 5
const RERANK_INTERVAL_MS = 1000
const PLAIN: Envelope = { isAwaited: true, visibleIndex: 0 }

export class Outbox {
  demand: Demand = 'majority'
  /** Set for each append that is processed, and for the acks that have waited for the disk. */
  ackDeparture: Departure = 'flush'
  readonly #deps: OutboxDeps
  /** The nodes whose links have delayed messages. */
  readonly #unsent: string[] = []
  /** For each shard, the member whose ack has last advanced the commit index or confirmed a read. */
  readonly fastest = new Map<ShardId, Member>()
  readonly #envelope: Envelope = { isAwaited: false, visibleIndex: 0 }
  #rerankedMs = 0

  constructor(deps: OutboxDeps) {
    this.#deps = deps
  }

  readonly send = (to: Member, message: Message): void => {
    const { links, wake } = this.#deps
    const peer = links.get(to)
    if (peer === undefined) return
    const body = message.type === 'shard' ? message.body : undefined
    if (body?.type === 'append') this.#sendAppend(peer, message as ShardMessage, body)
    else if (body?.type === 'ack')
      this.#queue(peer, message, PLAIN, body.isAccepted ? this.ackDeparture : 'flush')
    else {
      links.send(peer, message, PLAIN)
      wake()
    }
  }

  /** Ends the delay of the messages for this node. */
  expedite(nodeId: string): void {
    const link = this.#deps.pool.upLink(nodeId)
    if (link !== undefined && link.queuedBytes > 0) link.scheduleFlush()
  }

  #sendAppend(peer: LinkedMember, message: ShardMessage, append: Append): void {
    const { beforeAppend, pool } = this.#deps
    const { entries, previous } = append
    const { nodeId } = peer
    const shard = this.#deps.shardWithId(message.header.shardId)
    const { leaseHolders } = this.#deps.writer
    const holdsLease = leaseHolders?.awaits(nodeId, previous.index + entries.length) === true
    const isUrgent =
      !this.#isRoutine(shard, peer.member, append) || holdsLease || this.#isNeeded(shard, peer.member)
    this.#envelope.isAwaited = isUrgent || this.demand !== 'nobody'
    this.#envelope.visibleIndex = leaseHolders?.visibleIndexFor(nodeId) ?? 0
    pool.context.isFlushDelayed = !isUrgent
    beforeAppend?.(nodeId, shard, append)
    this.#queue(
      peer,
      message,
      this.#envelope,
      !isUrgent ? 'delayed' : this.demand === 'majority' ? 'now' : 'flush',
    )
  }

  /** Whether the append is a new batch or a read round. Probes, for example, and the entries of a member that lags are not. */
  #isRoutine({ primary, state }: Shard, member: Member, { entries, previous }: Append): boolean {
    if (entries.length === 0) return this.demand === 'majority' && primary?.isReplicating(member) === true
    return (
      entries[entries.length - 1]!.kind === 'batch' && state.log.lastIndex === previous.index + entries.length
    )
  }

  #queue(peer: LinkedMember, message: Message, envelope: Envelope, departure: Departure): void {
    const { clock, links, pool, shards } = this.#deps
    // The messages of several shards rather share one write.
    const isWrittenNow = departure === 'now' && shards.sole !== undefined
    pool.context.isFlushDelayed = isWrittenNow || departure === 'delayed'
    const link = links.send(peer, message, envelope)
    pool.context.isFlushDelayed = false
    if (isWrittenNow) link?.writeNow()
    if (departure !== 'delayed' || this.#unsent.includes(peer.nodeId)) return
    if (this.#unsent.push(peer.nodeId) === 1) clock.after(DELAY_MS, this.#onDelayOver)
  }

  readonly #onDelayOver = (): void => {
    for (const nodeId of this.#unsent) this.expedite(nodeId)
    empty(this.#unsent)
  }

  /** A member that has stopped responding loses its rank as soon as a delayed one commits an entry in its place. */
  #isNeeded({ state }: Shard, member: Member): boolean {
    if (this.demand !== 'majority') return this.demand === 'all'
    const { voters } = state.configuration
    const fastest = this.fastest.get(state.descriptor.id)
    if (fastest === member) return true
    // With more than three voters, several acks make a majority, and only the last of them is known.
    return (fastest === undefined || peersForMajority(voters.length - 1) !== 1) && voters.includes(member)
  }

  /** The head start of the fastest member would keep it in front, so now and then all members get the same chance. */
  onTick(nowMs: number): void {
    if (nowMs - this.#rerankedMs < RERANK_INTERVAL_MS) return
    this.#rerankedMs = nowMs
    this.fastest.clear()
  }
}
