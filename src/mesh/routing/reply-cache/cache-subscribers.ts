/**
 * The primary's side of the reply cache (docs/internals/reply-cache.md): tracks the keys of fills, sends invalidations,
 * and grants freshness proofs. Nothing here ever waits for a subscriber.
 *
 * Invalidations are sent in numbered batches. Before any other frame to a subscriber, a link sends the queued batch, or
 * else the number of the latest batch if that took another link. Whatever the subscriber learns from a frame, it has
 * therefore either applied all earlier invalidations or noticed a gap, on which it empties its cache. To invalidate all
 * keys, the primary simply skips a number.
 */

import { type Args, ERROR_PREFIX } from '../../../../resp/index.ts'
import type { Call } from '../../../redis/commands/call.ts'
import type { CommandSpec } from '../../../redis/commands/command-spec.ts'
import { commandTableOf } from '../../../redis/commands/command-table.ts'
import type { NodeState } from '../../../redis/session/node-state.ts'
import type { Session } from '../../../redis/session/session.ts'
import type { ChangedFields, ReplyCaches } from '../../../redis/session/tracking.ts'
import { maySeeDatabase, TRUSTED, type User } from '../../../redis/users/user.ts'
import { ByteWriter } from '../../../store/byte-writer.ts'
import { DATABASE_COUNT } from '../../../store/entry.ts'
import type { Eviction } from '../../../store/eviction/eviction.ts'
import { fieldExpiryOf, firstFieldExpiry } from '../../../store/hashes/field-expiry.ts'
import type { Keyspace } from '../../../store/keyspace.ts'
import type { FramePreamble, PreambleLink } from '../../../transport/link-context.ts'
import type { FrameOf, PeerChannel } from '../../../transport/link-ports.ts'
import type { Pool } from '../../../transport/pool.ts'
import type { Verbs } from '../../../transport/verb-handlers.ts'
import { type VerbFields, verbs } from '../../../transport/verbs.ts'
import { KeyNames } from '../../replication/peer-port.ts'
import { ELSEWHERE } from '../../replication/roles/slot-roles.ts'
import { isCacheableRead, keyCountOf, REPLY_BYTES_MAX, readsOnlyFields, readsTtl } from './cacheable-reads.ts'
import { endTrailer, LIFETIME_MS_MAX, NO_EXPIRY, NO_KEY, UNCACHEABLE, writeLifetime } from './fill-trailer.ts'
import { ProofRounds, type ProofRoundsDeps } from './proof-rounds.ts'
import { ONE_FIELD } from './scopes.ts'
import { NO_SUBSCRIPTION } from './subscription.ts'
import { type Invalidation, TrackedKeys } from './tracked-keys.ts'

export interface CacheSubscribersDeps extends ProofRoundsDeps {
  readonly handlers: Verbs
  readonly node: NodeState
  readonly space: Keyspace
  readonly call: Call
  readonly pool: Pool
  readonly evictionSettings: Eviction['settings']
}

/** How long invalidations wait for another frame to accompany. It limits the extra frames to 50 a second per node. */
const SEND_DELAY_MS = 20
const QUEUES_BYTES_MAX = 32 * 2 ** 20
/** Memory of a queued name besides its characters. It exceeds the overhead in a frame. */
const NAME_BYTES = 32

export interface Subscriber {
  readonly peerId: string
  /** Restricted only if the node has an edge key. Set by each fill, since a change of the users invalidates all keys. */
  user: User
  id: number
  /** The number of the last batch that was sent or skipped. */
  sequence: number
  invalidations: Invalidation[]
  queuedBytes: number
  /** The size of the batches that went to a blocked link, and may still be in its output buffer. */
  blockedBytes: number
  /** The serial number of a link that has been sent the current `id` and `sequence`, or 0. */
  currentLink: number
  /** Whether there has been a fill since all keys were last invalidated. */
  mayHaveKeys: boolean
  usedMs: number
  hasEnded: boolean
}

export class CacheSubscribers implements ReplyCaches, FramePreamble {
  readonly limits = {
    countMax: 4096,
    /** For the invalidations of one subscriber, and of all together. */
    queueBytes: verbs.invalidations.bodyBytesMax as number,
    queuesBytes: QUEUES_BYTES_MAX,
    /** A subscription outlives its link, so that a node that was frozen does not start with an empty cache. */
    keptMs: 300_000,
  }
  readonly counters = { overflows: 0, evicted: 0 }
  readonly keys: TrackedKeys<Subscriber>
  readonly proofs: ProofRounds
  queuedBytes = 0
  readonly #deps: CacheSubscribersDeps
  /** Ordered by last use. */
  readonly #byPeer = new Map<string, Subscriber>()
  /** The subscribers that the pending timer will send to. */
  readonly #due = new Set<Subscriber>()
  readonly #body = new ByteWriter()
  #isTimerSet = false

  constructor(deps: CacheSubscribersDeps) {
    const { handlers, space } = deps
    this.#deps = deps
    this.keys = new TrackedKeys(space.secret, (subscriber, invalidation) =>
      this.#queue(subscriber, invalidation),
    )
    this.proofs = new ProofRounds(deps)
    handlers.bind('freshness-proof', (from, frame) => this.#onProofRequest(from, frame))
  }

  get count(): number {
    return this.#byPeer.size
  }

  peerIds(): Iterable<string> {
    return this.#byPeer.keys()
  }

  isTracking(peerId: string, key: Buffer): boolean {
    const subscriber = this.#byPeer.get(peerId)
    return subscriber !== undefined && this.keys.has(subscriber, key, 0, key.length)
  }

  // Fills and proofs

  /** The read has passed the ACL check, so a subscriber only ever receives the names of keys that it may read. */
  onFill(session: Session, spec: CommandSpec, args: Args, replyStart: number): void {
    const { space } = this.#deps
    const { connection, writer } = session
    if (!isCacheableRead(spec, args) || writer.bytes[replyStart] === ERROR_PREFIX) return
    if (writer.length - replyStart > REPLY_BYTES_MAX) return
    const subscriber = this.#subscribe(connection.remoteAddress)
    subscriber.user = session.user
    const keyCount = keyCountOf(spec, args)
    for (let at = 1; at <= keyCount; at++) {
      subscriber.mayHaveKeys = true
      if (readsOnlyFields(spec, args)) this.keys.addFields(subscriber, args)
      else this.keys.add(subscriber, args.bytes, args.starts[at]!, args.ends[at]!)
      this.proofs.slots.add(space.lookAhead.slotOf(args.bytes, args.starts[at]!, args.ends[at]!))
      writeLifetime(this.lifetimeOf(session, spec, args, at), writer)
    }
    endTrailer(keyCount, writer)
  }

  /**
   * Returns the time until the key or a field that the reply depends on expires. An invalidation follows only when expired data is
   * removed, which may be much later.
   */
  lifetimeOf(session: Session, spec: CommandSpec, args: Args, at: number): number {
    const { space } = this.#deps
    const ref = this.#peek(session.database, args.bytes, args.starts[at]!, args.ends[at]!)
    if (ref === 0) return NO_KEY
    const keyExpiryMs = space.entries.expiryOf(ref) || Number.POSITIVE_INFINITY
    const expiryMs = Math.min(keyExpiryMs, this.#fieldExpiryOf(ref, spec, args))
    if (expiryMs === Number.POSITIVE_INFINITY) return NO_EXPIRY
    // The clock's current millisecond may be almost over.
    const lifetimeMs = Math.max(UNCACHEABLE, Math.floor(expiryMs - space.nowMs) - 1)
    // A cache derives the TTL from the lifetime.
    const isTtl = expiryMs === keyExpiryMs && lifetimeMs <= LIFETIME_MS_MAX
    return readsTtl(spec) && !isTtl ? UNCACHEABLE : Math.min(lifetimeMs, LIFETIME_MS_MAX)
  }

  #fieldExpiryOf(ref: number, spec: CommandSpec, args: Args): number {
    const { space } = this.#deps
    let earliestMs = Number.POSITIVE_INFINITY
    if (!readsOnlyFields(spec, args)) return firstFieldExpiry(space, ref) || earliestMs
    for (let at = 2; at < args.count; at++) {
      const expiryMs = fieldExpiryOf(space, ref, args.bytes, args.starts[at]!, args.ends[at]!)
      if (expiryMs !== 0) earliestMs = Math.min(earliestMs, expiryMs)
    }
    return earliestMs
  }

  /** Also finds an expired entry, and leaves it in place. */
  #peek(database: number, key: Buffer, start: number, end: number): number {
    const { space } = this.#deps
    space.ignoresExpiry = true
    const ref = space.peek(space.databaseMap[database]!, key, start, end)
    space.ignoresExpiry = false
    return ref
  }

  #onProofRequest(from: PeerChannel, frame: FrameOf<'freshness-proof'>): void {
    const { bytes, correlation, end, fields, start } = frame
    const subscriber = this.#subscribe(from.peer.id)
    this.touch(subscriber, new KeyNames(bytes, start, end))
    this.#countHits(subscriber, from.peer.isEdge, fields)
    this.proofs.request((isConfirmed) => {
      if (!isConfirmed || subscriber.hasEnded)
        return from.fail(correlation, 'no quorum confirmed this primary')
      const { maxmemoryBytes, policy } = this.#deps.evictionSettings
      const wantsTouches = maxmemoryBytes > 0 && (policy.endsWith('lru') || policy.endsWith('lfu'))
      // Repeat the subscription's ID, in case the end of its predecessor arrived later, on another link.
      subscriber.currentLink = 0
      from.reply(correlation, [wantsTouches, this.#deps.node.hotKeys.isOn])
    })
  }

  /** A member counts its hits as operations itself. A subscriber can name only keys that it has read. */
  #countHits(subscriber: Subscriber, isEdge: boolean, fields: VerbFields<'freshness-proof'>): void {
    const { call, node } = this.#deps
    const [reads, keyHits, keyMisses, samples] = fields
    const { corrections } = node.statistics
    if (isEdge) corrections.operations += reads
    corrections.hits += keyHits
    corrections.misses += keyMisses
    if (!node.hotKeys.isOn) return
    for (const [database, key, commandNumber] of samples) {
      const command = commandTableOf(call).byNumber[commandNumber]?.fullName
      if (command === undefined || database >= DATABASE_COUNT) continue
      if (!maySeeDatabase(subscriber.user, database)) continue
      if (!this.isTracking(subscriber.peerId, Buffer.from(key, 'latin1'))) continue
      node.hotKeys.addSample({ database, key, keyBytes: key.length, command }, reads / samples.length)
    }
  }

  /** Records hits as accesses. Otherwise the hottest keys would look idle, and be evicted first. */
  touch(subscriber: Subscriber, names: KeyNames): void {
    const { space } = this.#deps
    space.touchesAccess = true
    while (names.next()) {
      const { bytes, database, end, start } = names
      if (!maySeeDatabase(subscriber.user, database)) continue
      const ref = this.keys.has(subscriber, bytes, start, end) ? this.#peek(database, bytes, start, end) : 0
      if (ref !== 0) space.touch(ref)
    }
  }

  // Invalidations

  onChanged(database: number, key: Buffer, start: number, end: number, fields: ChangedFields | null): void {
    this.keys.onChanged(database, key, start, end, fields)
  }

  onGap(): void {
    this.#invalidateEverywhere()
  }

  /**
   * Another primary does not report its writes. While this node merely lacks a quorum, is pending or knows of no
   * primary, it shows no such write and grants no proof, and the caches keep their entries.
   */
  onPrimariesChanged(): void {
    const { roles } = this.#deps.roles
    for (const slot of this.proofs.slots) if (roles[slot] === ELSEWHERE) return this.onGap()
  }

  /** Another primary may have written to these slots meanwhile. */
  beforeServing(slots: readonly number[]): void {
    const tracked = this.proofs.slots
    if (tracked.size > 0 && slots.some((slot) => tracked.has(slot))) this.onGap()
  }

  /** A user may have lost the right to read a cached key, or to learn that it has changed. */
  onUsersChanged(): void {
    this.#invalidateEverywhere()
  }

  onOverflow(subscriber: Subscriber): void {
    this.counters.overflows++
    this.#invalidateAll(subscriber)
  }

  #invalidateEverywhere(): void {
    this.keys.clear()
    this.proofs.slots.clear()
    for (const subscriber of this.#byPeer.values())
      if (subscriber.mayHaveKeys) this.#invalidateAll(subscriber)
    // A delayed gap would also discard the fills that are sent in the meantime.
    this.#sendDue()
  }

  #invalidateAll(subscriber: Subscriber): void {
    this.#dropQueue(subscriber)
    subscriber.sequence++
    subscriber.mayHaveKeys = false
    this.#scheduleSend(subscriber)
  }

  #queue(subscriber: Subscriber, invalidation: Invalidation): void {
    if (!subscriber.mayHaveKeys) return
    const { queueBytes, queuesBytes } = this.limits
    const bytes = NAME_BYTES + invalidation.name.length + invalidation.field.length
    // Beyond the total, only queues above their fair share overflow, so frozen nodes cannot empty the other caches.
    const bytesMax = this.queuedBytes < queuesBytes / 2 ? queueBytes : queuesBytes / 2 / this.count
    if (subscriber.queuedBytes + bytes > Math.min(queueBytes, bytesMax)) return this.onOverflow(subscriber)
    subscriber.invalidations.push(invalidation)
    subscriber.queuedBytes += bytes
    this.queuedBytes += bytes
    this.#scheduleSend(subscriber)
  }

  #dropQueue(subscriber: Subscriber): void {
    this.queuedBytes -= subscriber.queuedBytes
    subscriber.queuedBytes = 0
    subscriber.invalidations = []
  }

  #scheduleSend(subscriber: Subscriber): void {
    subscriber.currentLink = 0
    this.#due.add(subscriber)
    if (this.#isTimerSet) return
    this.#isTimerSet = true
    this.#deps.clock.after(SEND_DELAY_MS, () => {
      this.#isTimerSet = false
      this.#sendDue()
    })
  }

  #sendDue(): void {
    const due = [...this.#due]
    this.#due.clear()
    for (const subscriber of due) {
      const link = this.#deps.pool.upLink(subscriber.peerId)
      if (link === undefined || subscriber.hasEnded) continue
      // If the peer is not reading, the names stay in their queue, which has a limit.
      if (link.isOutputBlocked) this.#scheduleSend(subscriber)
      else this.#send(subscriber, link)
    }
  }

  beforeFrame(link: PreambleLink): void {
    const subscriber = this.#byPeer.get(link.peer.id)
    if (subscriber !== undefined && link.isUp) this.#send(subscriber, link)
  }

  #send(subscriber: Subscriber, link: PreambleLink): void {
    if (!link.isOutputBlocked) subscriber.blockedBytes = 0
    if (subscriber.currentLink === link.serial) return
    if (link.isOutputBlocked && subscriber.invalidations.length > 0) this.#chargeBlocked(subscriber)
    subscriber.currentLink = link.serial
    const body = this.#body
    body.clear()
    if (subscriber.invalidations.length > 0) {
      for (const { field, name, scope } of subscriber.invalidations) {
        body.u8(scope)
        body.sizedText(name)
        if (scope === ONE_FIELD) body.sizedText(field)
      }
      subscriber.sequence++
      this.#dropQueue(subscriber)
    }
    link.forceSend(verbs.invalidations, [subscriber.id, subscriber.sequence], body.bytes, body.length)
  }

  /** Batches are exempt from a link's limits, so a peer that causes frames but never reads them needs one here. */
  #chargeBlocked(subscriber: Subscriber): void {
    const { queueBytes, queuesBytes } = this.limits
    subscriber.blockedBytes += subscriber.queuedBytes
    if (subscriber.blockedBytes > Math.min(queueBytes, queuesBytes / this.count)) this.onOverflow(subscriber)
  }

  // Subscriptions

  onTick(nowMs: number): void {
    if (this.count === 0) return
    for (const subscriber of this.#byPeer.values()) {
      if (nowMs - subscriber.usedMs < this.limits.keptMs) return
      this.#end(subscriber)
    }
  }

  #subscribe(peerId: string): Subscriber {
    const subscriber = this.#byPeer.get(peerId) ?? this.#begin(peerId)
    subscriber.usedMs = this.#deps.clock.monotonicMs()
    this.#byPeer.delete(peerId)
    this.#byPeer.set(peerId, subscriber)
    return subscriber
  }

  #begin(peerId: string): Subscriber {
    if (this.count >= this.limits.countMax) {
      this.counters.evicted++
      this.#end(this.#byPeer.values().next().value!)
    }
    this.#setHooks(true)
    return {
      peerId,
      user: TRUSTED,
      // 0 is reserved for NO_SUBSCRIPTION.
      id: this.#deps.node.ports.secret32() >>> 0 || 1,
      sequence: 0,
      invalidations: [],
      queuedBytes: 0,
      blockedBytes: 0,
      currentLink: 0,
      mayHaveKeys: false,
      usedMs: 0,
      hasEnded: false,
    }
  }

  /** A peer without a link finds out through the proof that it needs after reconnecting. */
  #end(subscriber: Subscriber): void {
    this.#byPeer.delete(subscriber.peerId)
    this.#dropQueue(subscriber)
    subscriber.hasEnded = true
    subscriber.id = NO_SUBSCRIPTION
    subscriber.sequence = subscriber.currentLink = 0
    // A retiring link still carries replies, which could overtake this notification on its successor.
    for (const link of this.#deps.pool.linksTo(subscriber.peerId)) this.#send(subscriber, link)
    if (this.count > 0) return
    this.#invalidateEverywhere()
    this.#setHooks(false)
  }

  /** Without subscribers, neither writes nor frames pass through this class. */
  #setHooks(isOn: boolean): void {
    this.#deps.node.tracking.setCached(isOn)
    this.#deps.pool.context.preamble = isOn ? this : null
  }
}
