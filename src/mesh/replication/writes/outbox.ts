/**
 * Decides when appends and acks leave the node. A system call costs more than a small batch does, so a message that nobody
 * waits for shares the next one on its link, or leaves a few milliseconds later.
 *
 *   append   urgent for the fastest majority, if a reply waits for it, and for lease holders
 *   ack      urgent if its append was awaited. It replaces the shard's earlier ack if that has not left, because acks are cumulative.
 *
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
import type { Envelope, LinkedMember, MemberLinks } from '../members/member-links.ts'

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
  wake(): void
  shardWithId(id: ShardId): Shard
  leaseHolders(): LeaseHolders | null
  /** Called before entries are sent to a node. */
  beforeAppend(nodeId: string, shard: Shard, append: Append): void
}

/** Who must acknowledge the entries that are being sent before a reply can leave. */
export type Demand = 'nobody' | 'majority' | 'all'

interface HeldAck {
  readonly peer: LinkedMember
  message: ShardMessage
  isUrgent: boolean
}

const DELAY_MS = 5
const RERANK_INTERVAL_MS = 1000
const PLAIN: Envelope = { isAwaited: true, visibleIndex: 0 }

export class Outbox {
  demand: Demand = 'majority'
  /** Set while an append is processed whose ack is awaited. */
  isAckAwaited = true
  readonly #deps: OutboxDeps
  readonly #acks: HeldAck[] = []
  /** The nodes whose links have delayed appends. */
  readonly #unsent: string[] = []
  /** For each shard, the member whose ack has last advanced the commit index. */
  readonly fastest = new Map<ShardId, Member>()
  readonly #envelope: Envelope = { isAwaited: false, visibleIndex: 0 }
  #hasTimer = false
  #rerankedMs = 0

  constructor(deps: OutboxDeps) {
    this.#deps = deps
  }

  send(to: Member, message: Message): void {
    const { links, wake } = this.#deps
    const peer = links.get(to)
    if (peer === undefined) return
    if (message.type === 'shard' && message.body.type === 'ack') return this.#holdAck(peer, message)
    if (this.#acks.length > 0) this.sendAck(peer.nodeId)
    if (message.type === 'shard' && message.body.type === 'append')
      this.#sendAppend(peer, message, message.body)
    else {
      links.send(peer, message, PLAIN)
      wake()
    }
  }

  /** Sends the held acks for this node. */
  sendAck(nodeId: string): void {
    const acks = this.#acks
    for (let at = acks.length - 1; at >= 0; at--) {
      const { message, peer } = acks[at]!
      if (peer.nodeId !== nodeId) continue
      acks[at] = acks.at(-1)!
      acks.pop()
      if (this.#deps.links.get(peer.member) === peer) this.#deps.links.send(peer, message, PLAIN)
    }
  }

  /** Called at the end of each event loop iteration, after everything else that may write to the same links. */
  flush(): void {
    for (let at = this.#acks.length - 1; at >= 0; at = Math.min(at, this.#acks.length) - 1) {
      const { isUrgent, peer } = this.#acks[at]!
      if (isUrgent || (this.#deps.pool.upLink(peer.nodeId)?.queuedBytes ?? 0) > 0) this.sendAck(peer.nodeId)
    }
  }

  /** Sends the delayed appends now. */
  #expedite(): void {
    const { pool } = this.#deps
    for (const nodeId of this.#unsent) {
      const link = pool.upLink(nodeId)
      if (link !== undefined && link.queuedBytes > 0) pool.context.onOutput(link)
    }
    empty(this.#unsent)
  }

  #holdAck(peer: LinkedMember, message: ShardMessage): void {
    const isUrgent = this.isAckAwaited || !isAcceptance(message)
    let held: HeldAck | undefined
    for (const other of this.#acks)
      if (other.peer.nodeId === peer.nodeId && other.message.header.shardId === message.header.shardId)
        held = other
    if (held?.peer === peer && isAcceptance(held.message) && isAcceptance(message)) {
      held.message = message
      held.isUrgent ||= isUrgent
    } else {
      if (held !== undefined) this.sendAck(peer.nodeId)
      this.#acks.push({ peer, message, isUrgent })
    }
    if (isUrgent) this.#deps.wake()
    else this.#startTimer()
  }

  #sendAppend(peer: LinkedMember, message: ShardMessage, append: Append): void {
    const { beforeAppend, links, pool } = this.#deps
    const { entries, previous } = append
    const { nodeId } = peer
    const shard = this.#deps.shardWithId(message.header.shardId)
    const leaseHolders = this.#deps.leaseHolders()
    const holdsLease = leaseHolders?.awaits(nodeId, previous.index + entries.length) === true
    // Without a new batch, it is a probe, a read round or a member that is catching up.
    const isRoutine =
      entries.length > 0 &&
      entries.at(-1)!.kind === 'batch' &&
      shard.state.log.lastIndex === previous.index + entries.length
    const isUrgent = !isRoutine || holdsLease || this.#isNeeded(shard, peer.member)
    this.#envelope.isAwaited = isUrgent || this.demand !== 'nobody'
    this.#envelope.visibleIndex = leaseHolders?.visibleIndexFor(nodeId) ?? 0
    pool.context.isFlushDelayed = !isUrgent
    beforeAppend(nodeId, shard, append)
    links.send(peer, message, this.#envelope)
    pool.context.isFlushDelayed = false
    if (isUrgent) return
    if (!this.#unsent.includes(nodeId)) this.#unsent.push(nodeId)
    this.#startTimer()
  }

  /** A member that has stopped responding loses its rank as soon as a delayed one commits an entry in its place. */
  #isNeeded({ descriptor }: Shard, member: Member): boolean {
    if (this.demand !== 'majority') return this.demand === 'all'
    const { voters } = descriptor.configuration
    const fastest = this.fastest.get(descriptor.id)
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

  #startTimer(): void {
    if (this.#hasTimer) return
    this.#hasTimer = true
    this.#deps.clock.after(DELAY_MS, () => {
      this.#hasTimer = false
      while (this.#acks.length > 0) this.sendAck(this.#acks[0]!.peer.nodeId)
      this.#expedite()
    })
  }
}

function isAcceptance({ body }: ShardMessage): boolean {
  return body.type === 'ack' && body.isAccepted
}
