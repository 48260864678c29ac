/**
 * Tells the nodes that are not voters of a shard where to send its requests. Voters learn that from the primary's appends, but
 * other data nodes and edge nodes get none. Edge nodes also learn from the notices which shards there are.
 *
 * Only a primary sends notices, and a notice ends with its link. A node therefore never routes to a primary that it cannot reach.
 * A notice also has a recent commit index, from which the log must be searched for a request whose reply was lost
 * (routing/forwarding/resolver.ts).
 *
 * Each frame lists all shards of its sender. It leaves out their slots and voters if the previous frame on the link had the same.
 * In sharded mode, only a new claim is sent more often than once per tick, because a join changes voters hundreds of times.
 */

import type { ShardId } from '../../../raft/descriptor.ts'
import { nodeOf } from '../../../raft/member.ts'
import type { Shard } from '../../../raft/shard.ts'
import type { SlotSet } from '../../../raft/slot-set.ts'
import type { MeshClock } from '../../../runtime/scheduling/clock.ts'
import { TICK_MS } from '../../../runtime/scheduling/timings.ts'
import { ByteReader, ByteWriter } from '../../../store/byte-writer.ts'
import type { Link } from '../../../transport/link.ts'
import type { PeerChannel } from '../../../transport/link-ports.ts'
import type { Verbs } from '../../../transport/verb-handlers.ts'
import { verbs } from '../../../transport/verbs.ts'
import type { ShardMap } from '../shard-map.ts'
import { checked, count, list, nullable, record, text, u32 } from '../wire/codec.ts'
import * as layouts from '../wire/layouts.ts'

interface NoticeContent {
  readonly shardId: ShardId
  readonly slots: SlotSet
  readonly epoch: number
  readonly term: number
  readonly commitIndex: number
  readonly voterIds: readonly string[]
}

export interface PrimaryNotice extends NoticeContent {
  readonly primaryId: string
}

export interface PrimaryNoticesDeps {
  readonly clock: MeshClock
  readonly handlers: Verbs
  readonly shards: ShardMap
  wake(): void
  /** Whether a successor may soon lack the entries after this index. */
  isOutdated(shardId: ShardId, index: number): boolean
  onNotice(): void
}

interface EncodedNotice extends Omit<NoticeContent, 'slots' | 'voterIds'> {
  readonly slots: SlotSet | null
  readonly voterIds: readonly string[] | null
}

interface Recipient {
  readonly link: Link
  /** What it was last told, or null if nothing has been sent on this link. */
  notices: readonly NoticeContent[] | null
  sentMs: number
}

const noticesLayout = list(
  record<EncodedNotice>({
    shardId: layouts.shardId,
    slots: nullable(layouts.slots),
    epoch: count,
    term: u32,
    commitIndex: count,
    voterIds: nullable(checked(list(text), ({ length }) => length > 0 && length <= layouts.MEMBERS_MAX)),
  }),
)

const COMMIT_INTERVAL_MS = 1000
/** In sharded mode, every node tells every other. A log keeps its entries for ten seconds, which leaves seven for a failover. */
const SHARDED_COMMIT_INTERVAL_MS = 3000

export class PrimaryNotices {
  readonly #deps: PrimaryNoticesDeps
  readonly #recipients = new Map<string, Recipient>()
  readonly #byPrimary = new Map<string, readonly PrimaryNotice[]>()
  /** Ordered by term. */
  readonly #byShard = new Map<ShardId, readonly PrimaryNotice[]>()
  /** The last frame of each link. Two links to a node overlap while one replaces the other. */
  readonly #lastByLink = new WeakMap<PeerChannel, readonly PrimaryNotice[]>()

  constructor(deps: PrimaryNoticesDeps) {
    this.#deps = deps
    deps.handlers.bind('shard-primary', (from, { bytes, end, start }) => {
      if (from.fencing.isClosed) return
      const notices = this.#decode(from, new ByteReader(bytes, start, end))
      if (notices === undefined) return
      this.#replace(from.peer.id, notices)
      deps.onNotice()
    })
  }

  /** The notices of all linked primaries, ordered by epoch and term. Some may come from a primary that has been deposed. */
  get received(): PrimaryNotice[] {
    return [...this.#byPrimary.values()].flat().sort((a, b) => a.epoch - b.epoch || a.term - b.term)
  }

  /** The part of `received` that is about this shard. */
  of(shardId: ShardId): readonly PrimaryNotice[] | undefined {
    return this.#byShard.get(shardId)
  }

  onLinkUp(link: Link): void {
    this.#recipients.set(link.peer.id, { link, notices: null, sentMs: 0 })
    this.announce()
  }

  onLinkDown(nodeId: string): void {
    this.#recipients.delete(nodeId)
    this.#replace(nodeId, [])
  }

  /** Call at each tick, and when the role of this node may have changed. */
  announce(): void {
    const { clock, shards } = this.#deps
    const nowMs = clock.monotonicMs()
    const own = shards.led.filter(({ primary }) => primary!.isClaiming).map(noticeOf)
    for (const recipient of this.#recipients.values())
      if (this.#isDue(recipient, own, nowMs)) this.#send(recipient, own, nowMs)
  }

  #decode(from: PeerChannel, input: ByteReader): PrimaryNotice[] | undefined {
    const encoded = noticesLayout.read(input)
    if (input.isBroken || !input.isAtEnd) return undefined
    const notices: PrimaryNotice[] = []
    for (const notice of encoded) {
      const last = this.#lastByLink.get(from)?.find(({ shardId }) => shardId === notice.shardId)
      const slots = notice.slots ?? last?.slots
      const voterIds = notice.voterIds ?? last?.voterIds
      if (slots === undefined || voterIds === undefined) return undefined
      notices.push({ ...notice, slots, voterIds, primaryId: from.peer.id })
    }
    this.#lastByLink.set(from, notices)
    return notices
  }

  #replace(primaryId: string, notices: readonly PrimaryNotice[]): void {
    for (const { shardId } of this.#byPrimary.get(primaryId) ?? []) {
      const others = this.of(shardId)?.filter((notice) => notice.primaryId !== primaryId) ?? []
      if (others.length === 0) this.#byShard.delete(shardId)
      else this.#byShard.set(shardId, others)
    }
    for (const notice of notices) {
      const all = [...(this.of(notice.shardId) ?? []), notice].sort((a, b) => a.term - b.term)
      this.#byShard.set(notice.shardId, all)
    }
    if (notices.length === 0) this.#byPrimary.delete(primaryId)
    else this.#byPrimary.set(primaryId, notices)
  }

  #isDue({ link, notices: sent, sentMs }: Recipient, own: readonly NoticeContent[], nowMs: number): boolean {
    if (sent === null) return true
    const { isOutdated, shards } = this.#deps
    if (shards.sole === undefined && nowMs - sentMs < TICK_MS) return hasNewClaim(own, sent)
    if (sent.length !== own.length) return true
    const intervalMs = shards.sole === undefined ? SHARDED_COMMIT_INTERVAL_MS : COMMIT_INTERVAL_MS
    return own.some((notice, at) => {
      const last = sent[at]!
      if (notice.shardId !== last.shardId || notice.term !== last.term || !haveSameVoters(notice, last))
        return true
      // A voter needs no commit index. It gets the rest because it may have restarted, and not be a member yet.
      if (notice.commitIndex === last.commitIndex || notice.voterIds.includes(link.peer.id)) return false
      return nowMs - sentMs >= intervalMs || isOutdated(notice.shardId, last.commitIndex)
    })
  }

  /** A link loses nothing while it is up. If its queue is full, the next tick tries again. */
  #send(recipient: Recipient, own: readonly NoticeContent[], nowMs: number): void {
    const encode = (notice: NoticeContent): EncodedNotice => {
      const last = recipient.notices?.find(({ shardId }) => shardId === notice.shardId)
      if (last === undefined) return notice
      return { ...notice, slots: null, voterIds: haveSameVoters(notice, last) ? null : notice.voterIds }
    }
    const out = new ByteWriter()
    noticesLayout.write(out, own.map(encode))
    if (!recipient.link.send(verbs.shardPrimary, [], out.copy())) return
    recipient.notices = own
    recipient.sentMs = nowMs
    this.#deps.wake()
  }
}

function noticeOf({ state: { descriptor, log, term } }: Shard): NoticeContent {
  const { configuration, epoch, id, slots } = descriptor
  const voterIds = configuration.voters.map(nodeOf)
  return { shardId: id, slots, epoch, term, commitIndex: log.commitIndex, voterIds }
}

/** Both lists are in the order of the shards, so one pass finds every notice that was sent before. */
function hasNewClaim(own: readonly NoticeContent[], sent: readonly NoticeContent[]): boolean {
  let foundCount = 0
  for (const { shardId, term } of sent)
    if (own[foundCount]?.shardId === shardId && own[foundCount]!.term === term) foundCount++
  return foundCount < own.length
}

function haveSameVoters(a: NoticeContent, b: NoticeContent): boolean {
  return a.voterIds.length === b.voterIds.length && a.voterIds.every((id, at) => id === b.voterIds[at])
}
