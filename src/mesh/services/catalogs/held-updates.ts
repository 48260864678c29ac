/**
 * Keeps the users and functions of two histories apart (src/raft/lineage.ts).
 *
 * A peer sends its ordered catalogs as soon as a link is up, before the shards have compared their histories. An update from a node
 * with another history ID is therefore held, with all that follow it on the link. Usually one of the two nodes is merely behind, and
 * the updates are applied a moment later, still ahead of any log entry. In a conflict they never are, because a node that discards
 * its history closes its links.
 */
import type { PeerChannel } from '../../../transport/link-ports.ts'

export interface HeldUpdatesDeps {
  /** Whether this node has that history, or none at all. */
  hasHistory(historyId: string): boolean
  closeLink(peerId: string): void
}

interface Queue {
  readonly updates: (() => void)[]
  /** As of the last update. */
  historyId: string
}

/** Beyond this, the link is closed. The next one begins with the whole catalogs. */
export const HELD_UPDATES_MAX = 64

export class HeldUpdates {
  readonly #deps: HeldUpdatesDeps
  readonly #queues = new Map<PeerChannel, Queue>()

  constructor(deps: HeldUpdatesDeps) {
    this.#deps = deps
  }

  /** Calls `apply` now, later or never. `body` is borrowed. */
  add(from: PeerChannel, historyId: string, body: Buffer, apply: (body: Buffer) => void): void {
    if (this.#deps.hasHistory(historyId)) {
      this.#release(from)
      return apply(body)
    }
    const queue = this.#queues.getOrInsert(from, { updates: [], historyId })
    const copy = Buffer.from(body)
    queue.historyId = historyId
    queue.updates.push(() => apply(copy))
    if (queue.updates.length > HELD_UPDATES_MAX) this.#deps.closeLink(from.peer.id)
  }

  /** This node has accepted the descriptors of that peer, and may have a new history ID. */
  onCompatible(peerId: string): void {
    for (const [from, queue] of this.#queues)
      if (from.peer.id === peerId || this.#deps.hasHistory(queue.historyId)) this.#release(from)
  }

  onLinkDown(peerId: string): void {
    for (const from of this.#queues.keys()) if (from.peer.id === peerId) this.#queues.delete(from)
  }

  #release(from: PeerChannel): void {
    const updates = this.#queues.get(from)?.updates ?? []
    this.#queues.delete(from)
    for (const apply of updates) apply()
  }
}
