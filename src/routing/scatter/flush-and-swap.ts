/**
 * Implements FLUSHDB, FLUSHALL and SWAPDB, which affect every node and every copy.
 *
 * A flush has three phases:
 * 1. Drain: every node waits until its earlier writes are committed. From then on, a write that an owner refuses
 *    because it has already flushed counts as acknowledged.
 * 2. Every node clears its copy and replies with the version up to which everything is deleted.
 * 3. The highest of these versions is sent to all nodes, so that no node can resurrect an older entry.
 *
 * Nodes run no requests between phases 1 and 3, which makes the flush atomic (flush-holds.ts).
 *
 * For a swap, the primary of slot 0 decides the new database order (the mapping from logical to physical databases) and
 * assigns it a version. The highest version wins.
 *
 * The versioned messages describe a state rather than an action, so they are idempotent. The client waits until every
 * reachable node has finished, and gets OK if those include enough owners of every slot. Unreachable nodes catch up on
 * flushes during slot recovery, and on the database order when their link comes up.
 */

import type { Args } from '../../../resp/index.ts'
import { readInteger } from '../../commands/arguments.ts'
import type { CommandSpec } from '../../commands/command-spec.ts'
import { isSelectable } from '../../commands/connection/connection.ts'
import { isFlushMode } from '../../commands/keys/databases.ts'
import { majorityOf } from '../../placement/majority.ts'
import type { OwnerLists } from '../../replication/ownership/owners-table.ts'
import { SERVING } from '../../replication/ownership/slot-roles.ts'
import { Barrier } from '../../replication/writes/reply-barrier.ts'
import type { Level } from '../../session/consistency-level.ts'
import { notifyAfterSwap, notifyBeforeFlush } from '../../session/database-changes.ts'
import type { NodeState } from '../../session/node-state.ts'
import { ReplyPlaceholder } from '../../session/reply-placeholder.ts'
import type { Session } from '../../session/session.ts'
import { ALL_DATABASES, DATABASE_COUNT } from '../../store/entry.ts'
import { isPossibleVersion } from '../../store/hybrid-logical-clock.ts'
import { verbs } from '../../transport/verbs.ts'
import { newItem } from '../forwarding/forward-frame.ts'
import { writePermitOf } from '../forwarding/forwarded-requests.ts'
import { NOTHING } from '../forwarding/merge-replies.ts'
import {
  errorReply,
  FENCED,
  FLUSH_LATE,
  isOutageReply,
  NOT_PRIMARY,
  TOO_FEW_OWNERS,
} from '../forwarding/refusals.ts'
import type { RoutingDeps } from '../forwarding/routing-deps.ts'
import { refuseOrSignal } from '../forwarding/signals.ts'
import { populateItem } from '../forwarding/turn-barriers.ts'
import { WritePermit } from '../forwarding/write-permit.ts'
import { FlushHolds } from './flush-holds.ts'

const DEADLINE_MS = 4000
/** How long a node expects the flush after a drain. Less than DEADLINE_MS, after which the flush may go on without this node. */
const EXPECTED_MS = 2000
/** An edge node abandons a flush that it could not send in this time: it may have been frozen for hours. */
const LATE_MS = DEADLINE_MS + 1000
/** The flush is resent to a node that stayed busy until the request's permit expired. */
const FLUSH_ATTEMPTS_MAX = 3
const DECIDING_SLOT = 0
const UNKNOWN_OUTCOME_ERROR =
  'TIMEOUT the request was run but not acknowledged by enough owners in time: its outcome is unknown'
const BAD_DISK_ERROR = 'TRYAGAIN nothing was flushed, because the disk of this node is slow: check the disk'

/** Sends a request to one peer. `callback` gets the version from its reply, or 0. */
type Send = (peerId: string, callback: (version: number) => void) => void

export class FlushAndSwap {
  readonly #deps: RoutingDeps
  readonly #holds: FlushHolds
  readonly order: DatabaseOrder
  /** The value is false if CLIENT REPLY has turned the reply off. */
  readonly #waiting = new Map<Session, boolean>()
  /** Peers that may have missed the order of the databases, because its request failed. */
  readonly #unconfirmed = new Set<string>()

  constructor(deps: RoutingDeps) {
    this.#deps = deps
    this.#holds = new FlushHolds(deps)
    this.order = new DatabaseOrder(deps.node, deps.onDatabasesSwapped)
    // With a log, both commands are ordinary writes. Only edge nodes still need to be told the order.
    if (!deps.effects.recordsDatabaseChanges) this.#bindHandlers(deps)
  }

  #bindHandlers(deps: RoutingDeps): void {
    deps.handlers.bind('flush', (from, { correlation, fields }) => {
      const [number, version, permitGeneration, permitDeadlineMs] = fields
      if (number > DATABASE_COUNT) return from.fail(correlation, 'no such database')
      const permit = new WritePermit().set(from.fencing, permitGeneration, permitDeadlineMs)
      // Version 0 means "delete everything present now". That is not idempotent: run late, it would remove writes that
      // followed the flush.
      if (version === 0 && !permit.isValidAt(deps.clock.monotonicMs())) return from.fail(correlation, FENCED)
      const flushVersion = this.#flushLocal(number - 1, version)
      if (version === 0) this.#holds.hold(from.peer.id)
      else this.#holds.release(from.peer.id)
      deps.leases.whenStable(() => from.reply(correlation, [flushVersion]))
    })
    deps.handlers.bind('drain', (from, { correlation, fields }) => {
      const [holds] = fields
      this.#holds.afterReleased(() => {
        const { long } = deps.node.scripting
        if (holds === 1 && long === null && from.peer.edgeUser === undefined) this.#holds.hold(from.peer.id)
        else this.#holds.release(from.peer.id)
        if (long !== null) from.fail(correlation, long.busyError)
        else this.#drainLocal(() => from.reply(correlation, []))
      })
    })
    deps.handlers.bind('database-order', (from, { body, correlation, fields }) => {
      const [version] = fields
      const isAccepted = isPossibleVersion(version) && this.order.offer(body, version)
      if (isAccepted) deps.leases.whenStable(() => from.reply(correlation, []))
      else from.fail(correlation, 'malformed database order')
      this.#deps.space.hlc.observe(isAccepted ? version : 0)
    })
  }

  /** The peer is reachable again, and may have missed the latest order of the databases. */
  onLinkUp(peerId: string): void {
    this.onTick()
    if (this.order.version > 0 && !this.#deps.effects.recordsDatabaseChanges)
      this.#sendOrder(peerId, () => {})
  }

  /**
   * A standalone node runs SWAPDB without the router. This propagates the resulting order to members that hold no data
   * yet or join later. It also repeats an order that was lost, since `onLinkUp` does not follow every loss.
   */
  onTick(): void {
    const hasChanged = this.order.adoptLocalChange(this.#deps.clock.wallMs)
    if (this.#deps.effects.recordsDatabaseChanges || (!hasChanged && this.#unconfirmed.size === 0)) return
    const peers = this.#deps.reachablePeers().filter((id) => hasChanged || this.#unconfirmed.has(id))
    this.#unconfirmed.clear()
    for (const peerId of peers) this.#sendOrder(peerId, () => {})
  }

  forget(session: Session): void {
    this.#waiting.delete(session)
  }

  /** Returns true if the arguments are invalid, so that the command handler writes the error. */
  flush(session: Session, spec: CommandSpec, args: Args): boolean {
    if (!isFlushMode(args)) return true
    const isWithdrawn = this.#deps.node.disk?.isWithdrawn === true
    if (isWithdrawn && session.isProxied) return refuseOrSignal(session, NOT_PRIMARY)
    if (this.#deps.isEdge || isWithdrawn) return this.#delegateFlush(session, args)
    const logical = session.database
    const peers = this.#begin(session)
    if (peers === undefined) return false
    this.#holds.hold(this.#deps.selfId)
    let busyError: string | undefined
    const drained = new Set<string>()
    requestAll(
      [this.#deps.selfId, ...peers],
      (id, callback) => this.#sendDrain(id, true, callback, (error) => (busyError = error)),
      (id) => drained.add(id),
      () => {
        if (busyError !== undefined) return this.#abortFlush(session, peers, busyError)
        // A minority that cleared its copies would later spread the flush underneath the majority's writes.
        if (
          !hasEnoughOwners(this.#deps.roles.lists, drained, session.writeLevel === 'one' ? 'one' : 'quorum')
        )
          return this.#abortFlush(session, peers, TOO_FEW_OWNERS)
        this.#awaitDisk(peers, (isSynced) => {
          const { clock, space } = this.#deps
          if (!isSynced) return this.#abortFlush(session, peers, BAD_DISK_ERROR)
          // The edge node that forwarded this flush may have abandoned it during the drain.
          if (writePermitOf(session)?.isValidAt(clock.monotonicMs()) === false)
            return this.#abortFlush(session, peers, FENCED)
          // Read the database map only now, because a peer with a newer database order has sent it ahead of its reply.
          const database = spec.name === 'flushall' ? ALL_DATABASES : space.databaseMap[logical]!
          this.#flushAllNodes(session, database, peers)
        })
      },
    )
    return false
  }

  swap(session: Session, args: Args): boolean {
    const first = indexAt(args, 1)
    const second = indexAt(args, 2)
    const isKnown = (index: number): boolean => isSelectable(index, this.#deps.node.config)
    if (!isKnown(first) || !isKnown(second) || first === second) return true
    const { roles, selfId } = this.#deps
    const decider = roles.primaryId(DECIDING_SLOT)
    if (decider !== undefined && decider !== selfId) return this.#forwardSwap(session, args, decider)
    if (roles.roles[DECIDING_SLOT] !== SERVING) return refuseOrSignal(session, TOO_FEW_OWNERS)
    const peers = this.#begin(session)
    if (peers === undefined) return false
    this.order.swap(first, second, this.#deps.clock.wallMs())
    const reached = new Set([selfId])
    requestAll(
      peers,
      (peerId, callback) => this.#sendOrder(peerId, callback),
      (peerId) => reached.add(peerId),
      () => this.#end(session, reached),
    )
    return false
  }

  /** An edge node could freeze between the phases, and a withdrawn node cannot log them, so both delegate the flush. */
  #delegateFlush(session: Session, args: Args): false {
    const { clock, roles } = this.#deps
    const raw = Buffer.from(args.bytes.subarray(args.requestStart, args.requestEnd))
    const placeholder = new ReplyPlaceholder(session)
    // Check both clocks: a machine suspend shows only on the wall clock, and setting the wall clock back would hide a
    // freeze.
    const [lateWallMs, lateMs] = [clock.wallMs() + LATE_MS, clock.monotonicMs() + LATE_MS]
    placeholder.hold()
    const send = (): void => {
      const decider = roles.primaryId(DECIDING_SLOT)
      if (decider === undefined || decider === this.#deps.selfId) placeholder.fill(errorReply(TOO_FEW_OWNERS))
      else if (clock.wallMs() > lateWallMs || clock.monotonicMs() > lateMs) placeholder.fill(FLUSH_LATE)
      else this.#forward(session, raw, decider, placeholder)
    }
    requestAll(
      this.#deps.reachablePeers(),
      (id, callback) => this.#sendDrain(id, false, callback),
      () => {},
      send,
    )
    return false
  }

  /**
   * Blocks the session and returns the reachable peers. If too few owners are reachable, refuses the request and
   * returns undefined.
   */
  #begin(session: Session): readonly string[] | undefined {
    const { roles, selfId } = this.#deps
    const peers = this.#deps.reachablePeers()
    const writable = peers.filter((id) => !roles.isWithdrawn(id))
    if (!hasEnoughOwners(roles.lists, new Set([selfId, ...writable]), session.writeLevel)) {
      refuseOrSignal(session, TOO_FEW_OWNERS)
      return undefined
    }
    this.#waiting.set(session, session.replyMode === 'on')
    session.isBlocked = true
    session.connection.block()
    return peers
  }

  #abortFlush(session: Session, peers: readonly string[], error: string): void {
    this.#holds.release(this.#deps.selfId)
    for (const peerId of peers) this.#sendDrain(peerId, false, () => {})
    this.#reply(session, error)
  }

  /**
   * Flush requests wait for this node's unsynced changes. If its disk hangs, only this node would clear its copy, and a
   * later recovery would spread that flush underneath the writes that the others have run since.
   */
  #awaitDisk(peers: readonly string[], done: (isSynced: boolean) => void): void {
    const { clock, node } = this.#deps
    const { disk } = node
    if (disk === null || peers.length === 0) return done(true)
    let isPending = true
    const finish = (isSynced: boolean): void => {
      if (!isPending) return
      isPending = false
      done(isSynced)
    }
    disk.whenSynced(() => finish(!disk.isWithdrawn))
    if (isPending) clock.after(DEADLINE_MS, () => finish(false))
  }

  #flushAllNodes(session: Session, database: number, peers: readonly string[]): void {
    const { batches, selfId } = this.#deps
    const flushVersions = new Map([[selfId, 0]])
    batches.flush()
    this.#holds.hold(selfId)
    requestAll(
      // This node comes last, so that the requests do not wait for the sync of its own flush.
      [...peers, selfId],
      (id, callback) =>
        id === selfId ? callback(this.#flushLocal(database, 0)) : this.#sendFlush(id, database, 0, callback),
      (id, version) => flushVersions.set(id, version),
      () => this.#broadcastFlushVersion(session, database, flushVersions),
    )
  }

  #broadcastFlushVersion(
    session: Session,
    database: number,
    flushVersions: ReadonlyMap<string, number>,
  ): void {
    const version = Math.max(...flushVersions.values())
    this.#flushLocal(database, version)
    const { selfId } = this.#deps
    const reached = new Set([selfId])
    requestAll(
      [...flushVersions.keys()].filter((id) => id !== selfId),
      (peerId, callback) => this.#sendFlush(peerId, database, version, callback),
      (peerId, flushVersion) => flushVersion >= version && reached.add(peerId),
      () => this.#end(session, reached),
    )
    this.#holds.release(selfId)
  }

  #end(session: Session, reached: ReadonlySet<string>): void {
    const { leases, node, roles } = this.#deps
    const reply = (): void =>
      this.#reply(
        session,
        hasEnoughOwners(roles.lists, reached, session.writeLevel) ? undefined : UNKNOWN_OUTCOME_ERROR,
      )
    // A replica with a read lease may be among the nodes that were not reached.
    if (node.disk === null) leases.whenStable(reply)
    else if (node.disk.isWithdrawn) this.#reply(session, UNKNOWN_OUTCOME_ERROR)
    else node.disk.whenSynced(() => leases.whenStable(reply))
  }

  #reply(session: Session, error: string | undefined): void {
    const wantsReply = this.#waiting.get(session)
    if (!this.#waiting.delete(session)) return
    session.isBlocked = false
    session.connection.unblock()
    if (wantsReply && error === undefined) session.writer.ok()
    else if (wantsReply) refuseOrSignal(session, error!)
    session.connection.markDirty()
  }

  /** Flushes up to `version`, or up to a new local version if it is 0. Returns the resulting flush version. */
  #flushLocal(database: number, version: number): number {
    const { batches, node, replica, space } = this.#deps
    const nowMs = this.#deps.clock.wallMs()
    if (version === 0 || version > this.#flushVersionOf(database)) {
      notifyBeforeFlush(node, database)
      space.nowMs = nowMs
      batches.flush()
      if (version === 0) space.clear(database)
      else replica.onFlush!(database, version, nowMs)
    }
    return this.#flushVersionOf(database)
  }

  /** The version up to which everything is gone, in one database or in all of them. */
  #flushVersionOf(database: number): number {
    const { hlc, tombstones } = this.#deps.space
    if (tombstones === null) return hlc.last
    const flushVersions = tombstones.flushVersion
    return database === ALL_DATABASES ? Math.min(...flushVersions) : flushVersions[database]!
  }

  #drainLocal(drained: () => void): void {
    const { batches } = this.#deps
    batches.expectFlush!(EXPECTED_MS)
    const barrier = new Barrier(false, { onConfirmed: drained, onUnconfirmed: drained })
    batches.flush()
    batches.joinWaiting(barrier)
    barrier.seal()
  }

  /** `callback` gets 1 if the node has drained, or else 0. `onBusy` is called if it is running a long script. */
  #sendDrain(
    id: string,
    holds: boolean,
    callback: (version: number) => void,
    onBusy?: (error: string) => void,
  ): void {
    if (id === this.#deps.selfId) return this.#drainLocal(() => callback(1))
    this.#deps.peers.request(id, verbs.drain, [holds ? 1 : 0], NOTHING, DEADLINE_MS, (outcome) => {
      if (outcome.kind === 'failed' && outcome.detail.startsWith('BUSY ')) onBusy?.(outcome.detail)
      callback(outcome.kind === 'reply' ? 1 : 0)
    })
  }

  #sendFlush(
    peerId: string,
    database: number,
    version: number,
    callback: (flushVersion: number) => void,
    attempt = 1,
  ): void {
    const { clock, fences, peers } = this.#deps
    const { deadlineMs, expiresMs, generation } = fences.issue(peerId)
    const fields = [database + 1, version, generation, deadlineMs] as const
    peers.request(peerId, verbs.flush, fields, NOTHING, DEADLINE_MS, (outcome) => {
      if (outcome.kind === 'reply') callback(outcome.fields[0])
      else if (outcome.detail === FENCED && attempt < FLUSH_ATTEMPTS_MAX)
        this.#sendFlush(peerId, database, version, callback, attempt + 1)
      else if (version !== 0 || outcome.reason === 'refused' || outcome.reason === 'overload') callback(0)
      // The request may still arrive. A flush belongs to no term, so only the deadline of its permit fences it.
      else clock.after(Math.max(0, expiresMs - clock.monotonicMs()), () => callback(0))
    })
  }

  #sendOrder(peerId: string, callback: (version: number) => void): void {
    const { version } = this.order
    this.#deps.peers.request(
      peerId,
      verbs.databaseOrder,
      [version],
      this.order.bytes(),
      DEADLINE_MS,
      (outcome) => {
        if (outcome.kind === 'failed' && outcome.reason !== 'refused') this.#unconfirmed.add(peerId)
        callback(outcome.kind === 'reply' ? version : 0)
      },
    )
  }

  #forwardSwap(session: Session, args: Args, decider: string): false {
    if (session.isProxied) return refuseOrSignal(session, NOT_PRIMARY)
    const placeholder = new ReplyPlaceholder(session)
    // The client's next requests must see the new order.
    placeholder.hold()
    this.#forward(session, args.bytes.subarray(args.requestStart, args.requestEnd), decider, placeholder)
    return false
  }

  #forward(session: Session, raw: Buffer, decider: string, placeholder: ReplyPlaceholder): void {
    const item = populateItem(newItem(), session, DECIDING_SLOT, true)
    item.receiver = {
      fillReply: (_placeholder, reply) => {
        if (!isOutageReply(reply)) this.#deps.onDatabasesChanged()
        placeholder.fill(reply)
      },
    }
    item.origin = null
    this.#deps.forwards.forwardRaw(decider, raw, item)
    // End the frame here. The request blocks on the other node, so the next frame would overtake anything behind it in
    // this one.
    this.#deps.forwards.flush()
  }
}

/**
 * Do these nodes include, for every slot, as many owners as the consistency level requires? Owners that are down count like
 * the others: a minority is never enough.
 */
function hasEnoughOwners(lists: OwnerLists, nodes: ReadonlySet<string>, level: Level): boolean {
  if (lists.table.copies === 0) return false
  return lists.all.every(
    (owners) => owners.filter((id) => nodes.has(id)).length >= requiredOwners(owners.length, level),
  )
}

function requiredOwners(total: number, level: Level): number {
  if (level === 'all') return total
  return level === 'one' ? Math.min(1, total) : majorityOf(total)
}

/** Calls `onVersion` for each nonzero version, then `done`, even if there are no peers. */
function requestAll(
  peerIds: readonly string[],
  send: Send,
  onVersion: (peerId: string, version: number) => void,
  done: () => void,
): void {
  let pendingCount = peerIds.length
  if (pendingCount === 0) return done()
  for (const peerId of peerIds) {
    send(peerId, (version) => {
      if (version > 0) onVersion(peerId, version)
      pendingCount--
      if (pendingCount === 0) done()
    })
  }
}

function indexAt(args: Args, i: number): number {
  return readInteger(args.bytes, args.starts[i]!, args.ends[i]!)
}

/**
 * The mesh-wide mapping from logical to physical databases. SWAPDB creates a new order with a higher version. A node
 * applies a newer order as a series of swaps, so that watches and blocked clients are notified as on a standalone node.
 */
export class DatabaseOrder {
  /** 0 for the initial order. */
  version = 0
  /** The order as of `version`. */
  readonly #known = Uint8Array.from({ length: DATABASE_COUNT }, (_, physical) => physical)
  readonly #onChanged: () => void
  readonly #node: NodeState

  constructor(node: NodeState, onChanged: () => void) {
    this.#onChanged = onChanged
    this.#node = node
  }

  bytes(): Buffer {
    return Buffer.from(this.#node.space.databaseMap)
  }

  swap(first: number, second: number, nowMs: number): void {
    this.version = this.#node.space.hlc.next(nowMs, this.version)
    this.#swapLocal(first, second)
    this.#onChanged()
  }

  /** Assigns a new version if the keyspace's order was changed outside this class. Returns whether it was. */
  adoptLocalChange(wallMs: () => number): boolean {
    const { databaseMap, hlc } = this.#node.space
    if (Buffer.compare(this.#known, databaseMap) === 0) return false
    this.#known.set(databaseMap)
    this.version = hlc.next(wallMs(), this.version)
    this.#onChanged()
    return true
  }

  /** Applies the order if it is newer. Returns false if it is not a valid permutation. */
  offer(order: Uint8Array, version: number): boolean {
    const isOrder = order.length === DATABASE_COUNT && new Set(order).size === DATABASE_COUNT
    if (!isOrder || order.some((physical) => physical >= DATABASE_COUNT)) return false
    if (version <= this.version) return true
    this.version = version
    const { databaseMap } = this.#node.space
    for (let logical = 0; logical < DATABASE_COUNT; logical++) {
      const other = databaseMap.indexOf(order[logical]!)
      if (other !== logical) this.#swapLocal(logical, other)
    }
    this.#onChanged()
    return true
  }

  /**
   * Called after the keyspace has loaded its order from disk. An unversioned order dates from when this node was
   * standalone.
   */
  restore(version: number): void {
    this.version = version
    if (version > 0) this.#known.set(this.#node.space.databaseMap)
  }

  forgetMesh(): void {
    this.follow(Uint8Array.from({ length: DATABASE_COUNT }, (_, physical) => physical))
    this.version = 0
  }

  /** Applies the order regardless of version. Used by edge nodes, which may outlive their mesh. */
  follow(order: Uint8Array): void {
    this.offer(order, this.version + 1)
  }

  #swapLocal(first: number, second: number): void {
    const { space } = this.#node
    space.swapDatabases(first, second)
    this.#known.set(space.databaseMap)
    notifyAfterSwap(this.#node, first, second)
  }
}
