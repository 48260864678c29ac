/**
 * Implements periodic push/pull anti-entropy between member lists.
 *
 * A node streams its digest (one checksum per hash bucket of members) to a random member. If the digests differ, that
 * member replies with all records in the differing buckets, and the initiator sends back those that the member is
 * missing or has stale. Joining is the same exchange with a seed. A death learned this way is only a suspicion, because
 * the other list may be stale, and does not count as a confirmation. Large meshes sync less often, except that a node
 * that received updates syncs again on the next interval.
 */
import type { Message, Sender } from '../messages.ts'
import type { Address } from '../ports.ts'
import type { SwimContext } from './context.ts'
import { BUCKET_COUNT, bucketOf, hashOfId } from './digest.ts'
import { pushPullScale } from './lifeguard.ts'
import type { Member } from './members.ts'
import { type Entry, PUSH_PULL, type PushPull, SYNC, type Sync } from './messages.ts'
import { isDeadOrLeft, LIVENESS_BY_RANK, LIVENESS_RANK, supersedes } from './precedence.ts'
import type { Rumors } from './rumors.ts'

/** Whole buckets are added to a message until it has this many entries, so that no message blocks the receiver for long. */
const ENTRIES_PER_MESSAGE = 512

export const SEEDS_MAX = 64

const isAlive = (member: Member): boolean => member.liveness === 'alive'

export class PushPullExchange {
  /** A member has replied to us with its list. */
  hasJoined = false
  readonly #context: SwimContext
  readonly #rumors: Rumors
  #seeds: readonly Address[] = []
  #windowStartMs = Number.NEGATIVE_INFINITY
  #repliesInWindow = 0
  #hasUpdates = false
  #ticksWaited = 0

  constructor(context: SwimContext, rumors: Rumors) {
    this.#context = context
    this.#rumors = rumors
  }

  get hasSeeds(): boolean {
    return this.#seeds.length > 0
  }

  /** Later calls replace the seeds. */
  join(addresses: readonly Address[]): void {
    const own = this.#context.members.self.record.address
    this.#seeds = [...new Set(addresses)].filter((address) => address !== own).slice(0, SEEDS_MAX)
    this.syncWithSeeds()
  }

  syncWithSeeds(): void {
    for (const seed of this.#seeds) this.syncWith(seed)
  }

  /** Called once per interval. Unless the last sync brought updates, large meshes sync only on every nth call. */
  onTick(): void {
    this.#ticksWaited++
    if (!this.#hasUpdates && this.#ticksWaited < pushPullScale(this.#context.members.aliveCount)) return
    this.syncWithAny()
  }

  /**
   * Syncs with a random member, and with a random seed if it is not a known live member, as it may have been
   * partitioned off.
   */
  syncWithAny(): void {
    const { members, rng } = this.#context
    this.#ticksWaited = 0
    this.#hasUpdates = false
    const [partner] = members.pick(1, isAlive)
    if (partner !== undefined) this.syncWith(partner.record.address)
    if (this.#seeds.length === 0) return
    const seed = this.#seeds[Math.floor(rng.random() * this.#seeds.length)]!
    if (this.#isMissingSeed(seed)) this.syncWith(seed)
  }

  /** Syncs with every seed that is not a known live member. */
  syncWithMissingSeeds(): void {
    for (const seed of this.#seeds) if (this.#isMissingSeed(seed)) this.syncWith(seed)
  }

  #isMissingSeed(seed: Address): boolean {
    for (const member of this.#context.members.all()) {
      if (member.record.address === seed && !isDeadOrLeft(member.liveness)) return false
    }
    return true
  }

  onSync(sender: Sender, [, isJoin, sums]: Sync): void {
    const { members, counters } = this.#context
    const wanted = new Uint8Array(BUCKET_COUNT)
    let differing = 0
    for (let bucket = 0; bucket < BUCKET_COUNT; bucket++) {
      if (sums[bucket] === members.sums[bucket]) continue
      wanted[bucket] = 1
      differing++
    }
    if (differing === 0) {
      counters.syncsEqual++
    } else if (!this.#tryAcquireReplyQuota()) {
      counters.syncsRefused++
    } else {
      counters.syncsServed++
      this.#sendBuckets(sender.address, wanted, isJoin)
    }
  }

  onPushPull(sender: Sender, message: PushPull): void {
    const [, isReply, isJoin, buckets, entries] = message
    this.#context.counters.entriesReceived += entries.length
    if (!isReply) {
      this.hasJoined = true
      this.#sendMissing(sender.address, buckets, entries)
    }
    this.#rumors.suppressesBroadcasts = isJoin
    for (const entry of entries) this.#merge(entry, sender)
    this.#rumors.suppressesBroadcasts = false
  }

  /** Starts a push/pull with the node at `address`. */
  syncWith(address: Address): void {
    const { messenger, members, counters } = this.#context
    const isAlone = members.aliveCount <= 1
    if (isAlone) counters.joinsTried++
    messenger.sendReliably(address, [SYNC, isAlone, [...members.sums]])
  }

  /** Does not allocate for entries that are already known. */
  #merge(entry: Entry, sender: Sender): void {
    const [id, generation, incarnation, address, roles, meta, rank] = entry
    const liveness = LIVENESS_BY_RANK[rank]!
    const { members } = this.#context
    const known = members.get(id)
    const isUpdate =
      known === undefined
        ? !isDeadOrLeft(liveness)
        : known === members.self || supersedes(liveness, generation, incarnation, known)
    if (!isUpdate) return
    if (known !== members.self) this.#hasUpdates = true
    if (liveness === 'left') {
      this.#rumors.handleDead(id, generation, incarnation, id, undefined)
      return
    }
    if (liveness === 'dead' && known === members.self) {
      this.#rumors.handleDead(id, generation, incarnation, sender.id, undefined)
      return
    }
    if (liveness !== 'dead' && (liveness === 'alive' || known === undefined)) {
      this.#rumors.handleAlive(id, generation, incarnation, address, roles, meta, undefined)
    }
    if (liveness !== 'alive')
      this.#rumors.handleSuspect(id, generation, incarnation, sender.id, false, undefined)
  }

  #sendBuckets(to: Address, wanted: Uint8Array, isJoin: boolean): void {
    const grouped: Entry[][] = Array.from({ length: BUCKET_COUNT }, () => [])
    for (const member of this.#context.members.all()) {
      const bucket = bucketOf(hashOfId(member.record.id))
      if (wanted[bucket] === 1) grouped[bucket]!.push(entryOf(member))
    }
    let buckets: number[] = []
    let entries: Entry[] = []
    for (let bucket = 0; bucket < BUCKET_COUNT; bucket++) {
      if (wanted[bucket] !== 1) continue
      buckets.push(bucket)
      entries.push(...grouped[bucket]!)
      if (entries.length < ENTRIES_PER_MESSAGE) continue
      this.#send(to, [PUSH_PULL, false, isJoin, buckets, entries])
      buckets = []
      entries = []
    }
    if (buckets.length > 0) this.#send(to, [PUSH_PULL, false, isJoin, buckets, entries])
  }

  /** Sends what the other node lacks; called before its entries change our list. */
  #sendMissing(to: Address, buckets: readonly number[], entries: readonly Entry[]): void {
    const wanted = new Uint8Array(BUCKET_COUNT)
    for (const bucket of buckets) wanted[bucket] = 1
    const theirs = new Map<string, Entry>()
    for (const entry of entries) theirs.set(entry[0], entry)
    const missing: Entry[] = []
    for (const member of this.#context.members.all()) {
      if (wanted[bucketOf(hashOfId(member.record.id))] !== 1) continue
      if (isMissing(member, theirs.get(member.record.id))) missing.push(entryOf(member))
    }
    for (let at = 0; at < missing.length; at += ENTRIES_PER_MESSAGE) {
      this.#send(to, [PUSH_PULL, true, false, [], missing.slice(at, at + ENTRIES_PER_MESSAGE)])
    }
  }

  #send(to: Address, message: Message): void {
    this.#context.messenger.sendReliably(to, message)
  }

  /** Rate-limits replies. A node that gets no reply retries later. */
  #tryAcquireReplyQuota(): boolean {
    const { timers, config } = this.#context
    const nowMs = timers.nowMs()
    if (nowMs - this.#windowStartMs >= 1000) {
      this.#windowStartMs = nowMs
      this.#repliesInWindow = 0
    }
    return ++this.#repliesInWindow <= config.syncRepliesPerSecond
  }
}

function entryOf(member: Member): Entry {
  const { id, generation, incarnation, address, roles, meta } = member.record
  return [id, generation, incarnation, address, roles, meta, LIVENESS_RANK[member.liveness]]
}

/** A dead or left member is worth sending only if it corrects the other node's list. */
function isMissing(member: Member, theirs: Entry | undefined): boolean {
  if (theirs === undefined) return !isDeadOrLeft(member.liveness)
  const known = {
    record: { generation: theirs[1], incarnation: theirs[2] },
    liveness: LIVENESS_BY_RANK[theirs[6]]!,
  }
  return supersedes(member.liveness, member.record.generation, member.record.incarnation, known)
}
