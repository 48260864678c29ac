/**
 * Maintains the replication offsets of INFO, ROLE and CLUSTER SHARDS. They are only for monitoring: no protocol depends
 * on them.
 *
 * A node's offset counts the bytes of effects that it has sent as a primary or received as a replica. Nodes report their
 * offsets to each other when they change, but rarely unless they share a shard. In single-primary mode there is one stream of
 * effects, and two rules make the offsets positions in it, so that their difference is a replica's lag, as in Redis:
 *
 * - A replica gets the writes that it missed from a sync, not from the stream. Once it has them all, it skips
 *   ahead by the bytes that it missed. It knows their number because a report travels in order with the effects.
 * - A new primary continues from the highest offset of the owners.
 */
import type { Announcements, Topic } from '../../../transport/announcements.ts'
import type { SlotRoles } from '../roles/slot-roles.ts'
import { SERVING } from '../roles/slot-roles.ts'

export interface OffsetsDeps {
  readonly announcements: Announcements
  readonly roles: SlotRoles
  readonly selfId: string
  /** The bytes of effects that this process has sent or received. */
  streamedBytes(): number
  /** True if the peer still lacks writes that this primary could not deliver. */
  isBehind(peerId: string): boolean
  isSettled(): boolean
  isMember(id: string): boolean
}

const REPORT_INTERVAL_MS = 250
/** For the nodes of other shards, which only show the offset in CLUSTER SHARDS. */
const BROADCAST_INTERVAL_MS = 10_000

export class ReplicationOffsets {
  readonly #deps: OffsetsDeps
  /** The last report from each node, and by how much it exceeded the bytes streamed here when it arrived. */
  readonly #received = new Map<string, { readonly offset: number; readonly missedBytes: number }>()
  readonly #topic: Topic<'offset'>
  #skippedBytes = 0
  #dueMs = 0
  #broadcastDueMs = 0

  constructor(deps: OffsetsDeps) {
    this.#deps = deps
    this.#topic = deps.announcements.register('offset', {
      describe: (peerId) => [this.of(deps.selfId), deps.isBehind(peerId)],
      onChange: (peerId, report) => {
        // The last offset of a failed member stays visible until it is removed.
        if (report !== undefined) {
          const [offset, isBehind] = report
          this.#received.set(peerId, { offset, missedBytes: isBehind ? 0 : offset - deps.streamedBytes() })
        } else if (!deps.isMember(peerId)) this.forget(peerId)
      },
    })
  }

  /** This node's offset, or the one that another node last reported. */
  of(id: string): number {
    if (id !== this.#deps.selfId) return this.#received.get(id)?.offset ?? 0
    return Math.min(this.#skippedBytes + this.#deps.streamedBytes(), Number.MAX_SAFE_INTEGER)
  }

  forget(peerId: string): void {
    this.#received.delete(peerId)
  }

  onTick(nowMs: number): void {
    if (nowMs < this.#dueMs) return
    this.#dueMs = nowMs + REPORT_INTERVAL_MS
    this.#skipAhead()
    const { roles } = this.#deps
    if (roles.isSinglePrimary || nowMs >= this.#broadcastDueMs) {
      this.#broadcastDueMs = nowMs + BROADCAST_INTERVAL_MS
      this.#topic.announce()
    } else for (const peerId of roles.peerIds) this.#topic.announceTo(peerId)
  }

  #skipAhead(): void {
    const { isSettled, roles } = this.#deps
    if (!roles.isSinglePrimary || !roles.ownsAll || !isSettled()) return
    for (const id of roles.table.members) {
      if (roles.roles[0] !== SERVING && id !== roles.primaryId(0)) continue
      this.#skippedBytes = Math.max(this.#skippedBytes, this.#received.get(id)?.missedBytes ?? 0)
    }
  }
}
