/**
 * Decides when appends and acks leave the node. A system call costs more than a small batch does, so a message that nobody
 * waits for shares the next one on its link, or leaves a few milliseconds later.
 *
 *   append   urgent for the fastest majority, if a reply waits for it, and for lease holders
 *   ack      urgent if its append was awaited, or is refused
 *
 * Either waits in the queue of its link, where later ones are merged into it (wire/open-frame.ts). One that a reply waits
 * for is written at once.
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
  beforeAppend(nodeId: string, shard: Shard, append: Append): void
}

/** Who must acknowledge the appends that are being sent before a reply can leave. */
export type Demand = 'nobody' | 'majority' | 'all'

const DELAY_MS = 5
const RERANK_INTERVAL_MS = 1000
const PLAIN: Envelope = { isAwaited: true, visibleIndex: 0 }

export class Outbox {
  demand: Demand = 'majority'
  /** Set while an append is processed whose ack is awaited. */
  isAckAwaited = true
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

  send(to: Member, message: Message): void {
    const { links, wake } = this.#deps
    const peer = links.get(to)
    if (peer === undefined) return
    const body = message.type === 'shard' ? message.body : undefined
    if (body?.type === 'append') this.#sendAppend(peer, message as ShardMessage, body)
    else if (body?.type === 'ack') {
      this.#queue(peer, message, PLAIN, this.isAckAwaited || !body.isAccepted)
      if (this.isAckAwaited) this.#writeNow(peer)
    } else {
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
    beforeAppend(nodeId, shard, append)
    this.#queue(peer, message, this.#envelope, isUrgent)
    if (isUrgent && this.demand === 'majority') this.#writeNow(peer)
  }

  /** The peer then works while this node finishes its step. The messages of several shards rather share one write. */
  #writeNow({ nodeId }: LinkedMember): void {
    const { pool, shards } = this.#deps
    if (shards.sole !== undefined) pool.upLink(nodeId)?.writeNow()
  }

  /** Whether the append is a new batch or a read round. Probes, for example, and the entries of a member that lags are not. */
  #isRoutine({ primary, state }: Shard, member: Member, { entries, previous }: Append): boolean {
    if (entries.length === 0) return this.demand === 'majority' && primary?.isReplicating(member) === true
    return (
      entries[entries.length - 1]!.kind === 'batch' && state.log.lastIndex === previous.index + entries.length
    )
  }

  #queue(peer: LinkedMember, message: Message, envelope: Envelope, isUrgent: boolean): void {
    const { clock, links, pool } = this.#deps
    pool.context.isFlushDelayed = !isUrgent
    links.send(peer, message, envelope)
    pool.context.isFlushDelayed = false
    if (isUrgent || this.#unsent.includes(peer.nodeId)) return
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
    // With more than three voters, several acks make a majority, and only the last of them is known.
    if (peersForMajority(voters.length - 1) !== 1 || fastest === undefined) return voters.includes(member)
    return fastest === member
  }

  /** The head start of the fastest member would keep it in front, so now and then all members get the same chance. */
  onTick(nowMs: number): void {
    if (nowMs - this.#rerankedMs < RERANK_INTERVAL_MS) return
    this.#rerankedMs = nowMs
    this.fastest.clear()
  }
}
