/**
 * Serves repeated reads without a round trip to the primary (`max-staleness`). docs/internals/reply-cache.md explains
 * the protocol, and cache-subscribers.ts is the primary's side.
 *
 *   miss   placeholder -> forwarded at QUORUM -> the primary tracks the key -> the reply fills the placeholder
 *   write  the primary queues an invalidation, which precedes its next frame to this node
 *   hit    needs an unexpired entry, a freshness proof within the bound, and no open request of the same client
 *
 * Removing entries is always safe, so every event whose effect on the keys is unknown empties the cache.
 */
import type { Args } from '../../../resp/index.ts'
import type { CommandSpec } from '../../commands/command-spec.ts'
import { commandTableOf } from '../../commands/command-table.ts'
import { ELSEWHERE, SERVING } from '../../replication/ownership/slot-roles.ts'
import { empty } from '../../scheduling/reused-lists.ts'
import { ReplyPlaceholder } from '../../session/reply-placeholder.ts'
import type { Session, SessionConnection } from '../../session/session.ts'
import { ANY_PROOF } from '../../session/sync-tokens.ts'
import { ByteReader } from '../../store/byte-writer.ts'
import type { FrameOf, PeerChannel } from '../../transport/link-ports.ts'
import type { Pool } from '../../transport/pool.ts'
import { CLIENTS, clientFlagsOf, withQuorumRead } from '../forwarding/forward-codec.ts'
import type { ForwardItem } from '../forwarding/forward-frame.ts'
import { checkReplySize } from '../forwarding/merge-replies.ts'
import { SplitRequest } from '../forwarding/split-request.ts'
import type { SubRequestDeps } from '../forwarding/sub-request-sender.ts'
import { split } from '../scatter/split-by-node.ts'
import { CacheableReads, REPLY_BYTES_MAX } from './cacheable-reads.ts'
import { Fill } from './fill.ts'
import { Hedges } from './hedges.ts'
import { elapsedMs, type Instant, instantOf, isWithin } from './instant.ts'
import { hasOnlyRefusals } from './refused-frames.ts'
import { type Entry, ReplyTable } from './reply-table.ts'
import { NO_SUBSCRIPTION, Subscription } from './subscription.ts'
import { databaseOf, describeEntry, type EntryDescription, variantOf } from './variant.ts'

export interface ReplyCacheDeps extends SubRequestDeps {
  readonly pool: Pool
  /** The number of replicated writes that this node has applied. */
  appliedCount(): number
}

/** A slot with entries has been assigned to another primary, which may never get a quorum. */
interface PrimaryMove {
  readonly slot: number
  readonly atMs: number
}

export interface ReplyCacheStats {
  readonly hits: number
  readonly misses: number
  readonly invalidations: number
  readonly evictions: number
  /** Since `reply-cache-size` last changed. */
  readonly sinceResize: { readonly reads: number; readonly evictions: number }
  readonly entries: number
  readonly bytes: number
  /** Whether there were recent reads, so that proofs are being renewed. */
  readonly isActive: boolean
  /** The age of the oldest proof that is in use. Undefined if one is missing, or none is needed. */
  readonly proofAgeMs: number | undefined
}

export class ReplyCache {
  isOn = false
  maxStalenessMs = 0
  readonly table: ReplyTable
  readonly hedges: Hedges
  readonly #deps: ReplyCacheDeps
  readonly #cacheable: CacheableReads
  readonly #counters = { hits: 0, misses: 0 }
  readonly #subscriptions = new Map<string, Subscription>()
  /** For each slot with entries, the primary that they came from. */
  readonly #origins = new Map<number, string>()
  #move: PrimaryMove | undefined = undefined
  /** Set after a move or a new link, until something shows that a primary serves (`onData`). */
  #pendingChange: { readonly appliedCount: number } | undefined = undefined
  #atResize = { reads: 0, evictions: 0 }
  /** The start of the current turn, which is after its requests arrived. */
  readonly #now: Instant
  readonly #found: Entry[] = []
  #areHedgesDue = false

  constructor(deps: ReplyCacheDeps) {
    const { call, clock, handlers, node, space } = deps
    this.#deps = deps
    this.#now = instantOf(clock)
    this.#cacheable = new CacheableReads(commandTableOf(call).byNumber)
    this.table = new ReplyTable(space.secret)
    this.hedges = new Hedges({
      isValid: ({ fill, proofAfterMs }) =>
        fill.entries.every((entry) => this.table.has(entry) && this.#isServable(entry, proofAfterMs)),
      onEnded: (isHit) => {
        if (isHit) this.#counters.hits++
        else this.#counters.misses++
      },
    })
    handlers.bind('invalidations', (from, frame) => this.#onInvalidations(from, frame))
    this.#applyConfig()
    for (const name of ['max-staleness', 'reply-cache-size', 'maxmemory'] as const)
      node.config.onChange(name, () => this.#applyConfig())
  }

  #applyConfig(): void {
    const { config } = this.#deps.node
    this.maxStalenessMs = config.number('max-staleness')
    this.isOn = this.maxStalenessMs > 0
    const bytesMax = config.number('reply-cache-size')
    if (bytesMax !== this.table.limits.bytesMax)
      this.#atResize = { reads: this.#readCount, evictions: this.table.counters.evictions }
    this.table.limits.bytesMax = bytesMax
    // The cache may be turned on in the middle of a turn.
    this.onTurnStart()
    if (this.isOn && this.table.bytes <= this.table.limits.bytesMax) return
    this.#clear()
    this.table.release()
  }

  get #readCount(): number {
    return this.#counters.hits + this.#counters.misses
  }

  stats(): ReplyCacheStats {
    const { bytes, counters, filledCount } = this.table
    const now = instantOf(this.#deps.clock)
    const withEntries = [...this.#subscriptions.values()].filter(({ mayHaveEntries }) => mayHaveEntries)
    const active = withEntries.filter(({ isActive }) => isActive)
    const agesMs = (active.length > 0 ? active : withEntries).map(({ proof }) =>
      proof === null ? Number.POSITIVE_INFINITY : elapsedMs(proof, now),
    )
    // A successor that does not serve yet has only placeholders, so no hit depends on its proof.
    const oldestMs = Math.max(...(this.#move === undefined ? agesMs : agesMs.filter(Number.isFinite)))
    return {
      ...this.#counters,
      ...counters,
      sinceResize: {
        reads: this.#readCount - this.#atResize.reads,
        evictions: counters.evictions - this.#atResize.evictions,
      },
      entries: filledCount,
      bytes,
      isActive: active.length > 0,
      proofAgeMs: Number.isFinite(oldestMs) ? oldestMs : undefined,
    }
  }

  /** Lists the replies that a fresh proof would allow this node to serve. */
  describe(): EntryDescription[] {
    this.onTurnStart()
    const specs = commandTableOf(this.#deps.call).byNumber
    const entries = [...this.table.entries()].filter((entry) => entry.isFilled && !this.#hasExpired(entry))
    return entries.map((entry) => describeEntry(entry, specs))
  }

  // Reads

  onTurnStart(): void {
    const { clock } = this.#deps
    this.#now.monotonicMs = clock.monotonicMs()
    this.#now.wallMs = clock.wallMs()
    // Clients can read a replica's own copy, with READONLY or under a lease.
    if (this.#pendingChange !== undefined && this.#pendingChange.appliedCount !== this.#deps.appliedCount())
      this.onData()
  }

  /** Whether the request goes through the cache. The session's consistency levels must have been determined. */
  admits(session: Session, spec: CommandSpec, args: Args): boolean {
    const { isSinglePrimary, roles } = this.#deps.roles
    if (isSinglePrimary && roles[0] === SERVING) return false
    return this.#cacheable.includes(spec, args) && !this.isBypassed(session)
  }

  /** A stale reply must not decide a transaction, or stay in a client's own cache. */
  isBypassed(session: Session): boolean {
    if (session.isProxied || session.readLevel !== 'one' || session.replyMode !== 'on') return true
    if (this.#deps.settings.redirects && !session.isHttp) return true
    return session.watches !== null || session.tracker !== null
  }

  hasOpenRequests(session: Session): boolean {
    return session.connection.firstOpenReply !== -1 || this.#hasMutedRequests(session)
  }

  /** Requests that were sent under CLIENT REPLY OFF or SKIP have no placeholder in the connection. */
  #hasMutedRequests(session: Session): boolean {
    if (!session.hasMutedForwards) return false
    session.hasMutedForwards = this.#deps.forwards.mayHavePending(session.id % CLIENTS)
    return session.hasMutedForwards
  }

  variantOf(session: Session, spec: CommandSpec): number {
    return variantOf(spec.number, session.database, session.protocol)
  }

  /** Writes the reply to an admitted read and returns true, or else does nothing. */
  tryHit(session: Session, spec: CommandSpec, args: Args): boolean {
    if (this.hasOpenRequests(session)) return false
    const variant = this.variantOf(session, spec)
    if (this.#cacheable.isPerKey(spec)) {
      if (!this.#tryHitEach(session, variant, args)) return false
    } else {
      const entry = this.table.find(variant, args, 1, args.count - 1)
      if (entry === undefined || !this.#isServable(entry, session.proofAfterMs)) return false
      this.#serve(session, entry)
    }
    this.#counters.hits++
    this.#deps.node.statistics.commandsProcessed++
    return true
  }

  /** All keys must hit, because cached and newer values together could show part of a transaction. */
  #tryHitEach(session: Session, variant: number, args: Args): boolean {
    const found = this.#found
    for (let at = 1; at < args.count; at++) {
      const entry = this.table.find(variant, args, at, at)
      if (entry === undefined || !this.#isServable(entry, session.proofAfterMs)) break
      found.push(entry)
    }
    const isHit = found.length === args.count - 1 && isWithinReplyLimit(found)
    if (isHit) {
      session.writer.array(found.length)
      for (let at = 0; at < found.length; at++) this.#serve(session, found[at]!)
    }
    empty(found)
    return isHit
  }

  #isServable(entry: Entry, proofAfterMs: number): boolean {
    return entry.isFilled && !this.#hasExpired(entry) && entry.subscription.isFresh(this.#now, proofAfterMs)
  }

  #hasExpired({ expiry }: Entry): boolean {
    return expiry !== null && !isWithin(expiry.lifetimeMs, expiry.since, this.#now)
  }

  #serve(session: Session, entry: Entry): void {
    const { bytes, start, subscription } = entry
    session.writer.raw(bytes, entry.replyStart, entry.end)
    entry.wasHit = true
    subscription.onRead()
    if (entry.touchPeriod === subscription.touchPeriod || session.isNoTouch) return
    if (subscription.tryTouch(databaseOf(entry.variant), bytes, start, start + entry.keyLength))
      entry.touchPeriod = subscription.touchPeriod
  }

  // Misses

  /** At level ONE, a fill could show a write that is later lost, or come from a primary that has been replaced. */
  fillFlags(clientFlags: number): number {
    return withQuorumRead(clientFlags)
  }

  /** Turns an admitted read that is about to be forwarded into a fill. */
  onForward(session: Session, spec: CommandSpec, args: Args, item: ForwardItem): void {
    item.receiver = this.#beginFill(session, spec, args, item.placeholder)
    item.clientFlags = this.fillFlags(item.clientFlags)
    item.isFill = true
  }

  /** Forwards an admitted MGET whose `slots` have different primaries. */
  forwardSplit(session: Session, spec: CommandSpec, args: Args, slots: readonly number[]): void {
    const deps = this.#deps
    const caller = { database: session.database, clientFlags: this.fillFlags(clientFlagsOf(session)) }
    // This node's own keys are never cached, so the request could never hit.
    if (slots.some((slot) => deps.roles.roles[slot] !== ELSEWHERE)) {
      const reply = new ReplyPlaceholder(session)
      this.#counters.misses++
      if (split(deps, caller, spec, args, (merged) => reply.fill(merged)).isWaiting) reply.hold()
      return
    }
    const placeholder = session.connection.reserveReply()
    const fill = this.#beginFill(session, spec, args, placeholder)
    const options = { ...caller, name: spec.name, step: 1, isWrite: false, isFill: true }
    new SplitRequest(deps, options, args, (error, request) => {
      if (fill.hasReplied) return
      if (error !== undefined) return fill.fillReply(placeholder, error)
      fill.hasReplied = true
      fill.storeSplit(request)
      const reply = checkReplySize(request.replies, deps.settings.replyBytesMax) ?? request.joined()
      if (Buffer.isBuffer(reply)) session.connection.fillReply(placeholder, reply)
      else session.connection.fillChunks(placeholder, reply)
    })
  }

  #beginFill(session: Session, spec: CommandSpec, args: Args, placeholder: number): Fill {
    const { connection, proofAfterMs } = session
    const isPerKey = this.#cacheable.isPerKey(spec)
    const variant = this.variantOf(session, spec)
    const entries: Entry[] = []
    for (let at = 1; at <= this.#cacheable.keyCountOf(spec, args); at++) {
      const entry = this.#findOrReserve(variant, args, at, isPerKey ? at : args.count - 1)
      const { subscription } = entry
      subscription.onRead()
      if (!subscription.isFresh(this.#now, proofAfterMs)) subscription.demandProof(proofAfterMs)
      entries.push(entry)
    }
    const fill = new Fill(this.table, connection, entries, isPerKey, { ...this.#now })
    const isCached = entries.every(({ isFilled }) => isFilled) && isWithinReplyLimit(entries)
    if (isCached && connection.firstOpenReply !== placeholder && !this.#hasMutedRequests(session)) {
      fill.beforeError = this.#resolveHedgesOf
      this.hedges.add({ fill, placeholder, proofAfterMs })
    } else this.#counters.misses++
    return fill
  }

  readonly #resolveHedgesOf = (connection: SessionConnection): void => {
    this.onTurnStart()
    this.hedges.resolveFor(connection)
  }

  #findOrReserve(variant: number, args: Args, keyAt: number, lastAt: number): Entry {
    const { roles, space } = this.#deps
    const slot = space.lookAhead.slotOf(args.bytes, args.starts[keyAt]!, args.ends[keyAt]!)
    const primaryId = roles.primaryId(slot)!
    const subscription = this.#subscriptionTo(primaryId)
    const existing = this.table.find(variant, args, keyAt, lastAt)
    if (existing?.subscription === subscription && !this.#hasExpired(existing)) {
      existing.wasHit = true
      return existing
    }
    // A request that is going to be refused must not displace an entry of the former primary.
    if (this.#move !== undefined && existing !== undefined && this.#isServable(existing, ANY_PROOF))
      return existing
    if (!this.#origins.has(slot)) this.#origins.set(slot, primaryId)
    subscription.mayHaveEntries = true
    const entry = this.table.reserve(subscription, variant, args, keyAt, lastAt)
    entry.touchPeriod = subscription.touchPeriod
    return entry
  }

  #subscriptionTo(primaryId: string): Subscription {
    let subscription = this.#subscriptions.get(primaryId)
    if (subscription === undefined) {
      const { clock, pool } = this.#deps
      subscription = new Subscription(primaryId, { cache: this, clock, pool })
      this.#subscriptions.set(primaryId, subscription)
    }
    return subscription
  }

  /**
   * A proof counts from its request, because its reply may have waited in a buffer for any length of time.
   * This is a method so that the simulator can break the rule, and check that the violation is detected.
   */
  proofStart(requested: Instant): Instant {
    return requested
  }

  /** Called at the end of each event loop iteration. */
  flush(): void {
    if (!this.#areHedgesDue) return
    this.#areHedgesDue = false
    this.onTurnStart()
    this.hedges.resolve()
  }

  onTick(): void {
    // This covers the hedges whose earlier requests ended without a reply frame.
    this.#areHedgesDue = !this.hedges.isEmpty
    if (this.#move !== undefined) this.#probeSuccessor(this.#move)
  }

  /** Otherwise, a node that has only hits would use up its whole bound after each failover. */
  #probeSuccessor({ atMs, slot }: PrimaryMove): void {
    const { pool, roles } = this.#deps
    const primaryId = roles.primaryId(slot)
    if (primaryId === undefined || !pool.isUp(primaryId)) return
    const successor = this.#subscriptionTo(primaryId)
    if (successor.proof !== null && successor.proof.monotonicMs > atMs) this.#clear()
    else successor.demandProof(atMs)
  }

  /** Called before the replies of a forwarded frame are delivered. */
  onReplies(peerId: string, bytes: Buffer, start: number, end: number): void {
    if (!this.isOn) return
    if (this.#pendingChange === undefined || !hasOnlyRefusals(bytes, start, end)) this.onDataFrom(peerId)
    if (this.hedges.isEmpty) return
    this.#areHedgesDue = true
    this.#deps.wake()
  }

  // Events that invalidate entries or proofs

  #onInvalidations({ peer }: PeerChannel, { bytes, end, fields, start }: FrameOf<'invalidations'>): void {
    if (peer.isEdge) return
    const [id, sequence] = fields
    const subscription = this.#subscriptionTo(peer.id)
    // The first frame about a subscription may report its end, while its fills are still waiting for a quorum.
    const hasEnded = id === NO_SUBSCRIPTION
    if (hasEnded || id !== subscription.id) {
      if (hasEnded || subscription.id !== NO_SUBSCRIPTION) this.onInvalidationsLost(subscription)
      subscription.id = id
      subscription.sequence = 0
    }
    if (sequence <= subscription.sequence) return
    const isComplete = sequence === subscription.sequence + 1 && end > start
    subscription.sequence = sequence
    const keys = new ByteReader(bytes, start, end)
    while (!keys.isAtEnd && !keys.isBroken) {
      keys.sized()
      if (!keys.isBroken) this.table.invalidate(bytes, keys.start, keys.stop)
    }
    if (!isComplete || keys.isBroken) this.onInvalidationsLost(subscription)
  }

  onInvalidationsLost(subscription: Subscription): void {
    if (subscription.mayHaveEntries) this.#clear()
  }

  /** The peer may have restarted or dropped the subscription, and would then acknowledge writes without invalidations. */
  onLinkUp(peerId: string): void {
    const subscription = this.#subscriptions.get(peerId)
    if (subscription !== undefined) {
      subscription.onLinkUp()
      this.#notePendingChange()
    }
    for (const [id, { mayHaveEntries }] of this.#subscriptions)
      if (!mayHaveEntries && !this.#deps.pool.isUp(id)) this.#subscriptions.delete(id)
  }

  /** A message or reply from another node than the primary may reveal a write whose invalidation is still in transit. */
  onDataFrom(peerId: string): void {
    this.onData()
    if (!this.isOn || !this.#deps.roles.isSinglePrimary) return
    for (const subscription of this.#subscriptions.values())
      if (subscription.primaryId !== peerId) subscription.suspend()
  }

  #notePendingChange(): void {
    this.#pendingChange ??= { appliedCount: this.#deps.appliedCount() }
  }

  /** Something has arrived that may show a client a write of a primary that does not track the cached keys. */
  onData(): void {
    if (this.#pendingChange === undefined) return
    this.#pendingChange = undefined
    for (const subscription of this.#subscriptions.values()) subscription.discardProofOfFormerLink()
    if (this.#move !== undefined) this.#clear()
  }

  /**
   * Another primary does not track the cached keys. Without a quorum it cannot change them either, so the entries are
   * kept until there is a sign that it serves.
   */
  onPrimariesChanged(): void {
    const { clock, roles } = this.#deps
    for (const [slot, originId] of this.#origins) {
      if ((roles.primaryId(slot) ?? originId) === originId) continue
      this.#move ??= { slot, atMs: clock.monotonicMs() }
      this.#notePendingChange()
      return
    }
    // The primary is the origin of the entries again: a node that reconnects may briefly expect another one. Keeping them is
    // safe even if the role did move in between, because the origin then ends the subscription, and any data from the other
    // primary suspends hits (`onDataFrom`). That check exists only in single-primary mode.
    if (roles.isSinglePrimary && roles.primaryId(0) !== undefined) this.#move = undefined
  }

  /** This node is about to serve slots itself. */
  onRecovered(): void {
    this.#clear()
  }

  /** This node has seen a flush or a swap, possibly before the invalidations of some primary. */
  onDatabasesChanged(): void {
    this.#clear()
  }

  /** After a freeze, client requests may be read before the invalidations that have piled up in a socket. */
  onThaw(): void {
    for (const subscription of this.#subscriptions.values()) subscription.suspend()
  }

  /** The proofs stay valid, because later fills are more recent than any of them. */
  #clear(): void {
    if (this.#origins.size === 0) return
    this.table.clear()
    this.#origins.clear()
    this.#move = undefined
    for (const subscription of this.#subscriptions.values()) subscription.mayHaveEntries = false
  }
}

/** An MGET may repeat a large value, and only the primary enforces `proto-max-reply-len`. */
function isWithinReplyLimit(entries: readonly Entry[]): boolean {
  let bytes = 0
  for (let at = 0; at < entries.length; at++) bytes += entries[at]!.end - entries[at]!.replyStart
  return bytes <= REPLY_BYTES_MAX
}
