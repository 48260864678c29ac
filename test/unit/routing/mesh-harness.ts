/*
 * Test harness for a mesh whose nodes run the production `MeshRouting` and `MeshReplication`. The test controls which
 * nodes are alive, which own each slot and when frames arrive. Frames share one FIFO queue, and time advances only when
 * that queue is empty.
 */

import type { Args } from '../../../resp/index.ts'
import { MeshRouting, type MeshRoutingDeps } from '../../../src/mesh/routing.ts'
import { singlePrimaryPlacement } from '../../../src/placement/single-primary.ts'
import { ReadLease } from '../../../src/replication/leases/read-lease.ts'
import { LEASE_MS } from '../../../src/replication/ownership/failover-timing.ts'
import type { OwnersTable } from '../../../src/replication/ownership/owners-table.ts'
import { writeLiveEntry } from '../../../src/replication/writes/entry-transfer.ts'
import { MeshEviction } from '../../../src/replication/writes/remote-eviction.ts'
import { PubsubRelay } from '../../../src/routing/pubsub/pubsub-relay.ts'
import { SubscriberCounts } from '../../../src/routing/pubsub/subscriber-counts.ts'
import type { Session } from '../../../src/session/session.ts'
import { ByteWriter } from '../../../src/store/byte-writer.ts'
import { slotOf } from '../../../src/store/index/hash-slot.ts'
import { type VerbSpec, verbs } from '../../../src/transport/verbs.ts'
import type { MessagePool } from '../../support/message-pool.ts'
import { type ProtocolEnvironment, ProtocolNode } from '../../support/protocol-node.ts'
import { roundRobinOwners } from '../../support/round-robin-owners.ts'
import { HarnessClient } from './harness-client.ts'

const SETTLE_TIMEOUT_MS = 30_000
const STEPS_MAX = 100_000
const TICK_MS = 100

export class MeshHarness implements ProtocolEnvironment {
  readonly epochMs = 0
  readonly isSinglePrimary: boolean
  fingerprint = 0
  nowMs = 1_750_000_000_000
  readonly count: number
  /** The number of publish frames that nodes have sent. */
  messageFrames = 0
  readonly nodes: HarnessNode[] = []
  readonly alive = new Set<string>()
  /** Slots with a new primary stay in recovery until the test releases them. */
  isRecoveryHeld = false
  table: OwnersTable
  #nextTickMs = 0
  readonly #queue: (() => void)[] = []
  readonly #timers: { readonly atMs: number; readonly run: () => void }[] = []

  constructor(count: number, copies = count, { isSinglePrimary = false } = {}) {
    this.isSinglePrimary = isSinglePrimary
    this.count = count
    const ids = Array.from({ length: count }, (_, i) => `node-${i}`)
    for (const id of ids) this.alive.add(id)
    this.table = isSinglePrimary
      ? singlePrimaryPlacement(
          ids.map((id) => ({ id, weight: 1, zone: '', dc: '' })),
          copies,
        )
      : roundRobinOwners(ids, copies)
    for (const [i, id] of ids.entries()) this.nodes.push(new HarnessNode(this, id, i + 1))
    for (const node of this.nodes) for (const id of ids) if (id !== node.id) node.counts.onLinkUp(id, false)
    for (const node of this.nodes) for (const id of ids) if (id !== node.id) node.eviction.onLinkUp(id)
    this.update()
    this.awaitRecovery()
    // A new primary holds its replies until the leases of any predecessor have expired.
    const readyMs = this.nowMs + 2 * LEASE_MS
    this.settle(() => this.nowMs >= readyMs)
  }

  /** Refreshes every live node's view of membership and slot ownership. */
  update(): void {
    const running = this.nodes.filter((node) => node.isAlive)
    if (running.every((node) => node.roles.table !== this.table)) this.fingerprint++
    for (const node of running) node.onMembers(this.table)
  }

  awaitRecovery(): void {
    this.settle(() => this.nodes.every((node) => !node.isAlive || node.replication.hasRecovered))
  }

  kill(number: number): void {
    const { id } = this.nodes[number]!
    this.alive.delete(id)
    for (const node of this.nodes) {
      if (!node.isAlive) continue
      node.onLinkDown(id)
      node.waits.undelivered.onRefused(id)
      node.routing.requests.inDoubt.onRefused(id)
    }
    this.update()
  }

  /** Closes the link between two nodes and opens a new one. */
  relink(firstIndex: number, secondIndex: number): void {
    const [first, second] = [this.nodes[firstIndex]!, this.nodes[secondIndex]!]
    first.onLinkDown(second.id)
    second.onLinkDown(first.id)
    first.onLinkUp(second.id)
    second.onLinkUp(first.id)
  }

  poolOf(id: string): MessagePool | undefined {
    return this.alive.has(id) ? this.node(id).pool : undefined
  }

  transmit(from: string, to: string, verb: VerbSpec | undefined, arrive: () => void): void {
    const { dropsEffectsTo, dropsFramesTo } = this.node(from)
    const isReply = verb === undefined || verb === verbs.acknowledge
    if (!isReply && dropsFramesTo.has(to)) return
    if (verb !== verbs.effects || !dropsEffectsTo.has(to)) this.deliver(arrive)
  }

  node(id: string): HarnessNode {
    return this.nodes.find((node) => node.id === id)!
  }

  deliver(run: () => void): void {
    this.#queue.push(run)
  }

  after(delayMs: number, run: () => void): void {
    if (delayMs === 0) return this.deliver(run)
    const atMs = this.nowMs + delayMs
    this.#timers.splice(this.#timers.findLastIndex((timer) => timer.atMs <= atMs) + 1, 0, { atMs, run })
  }

  /** Delivers all queued frames and advances time until `isDone` returns true or the timeout expires. */
  settle(isDone: () => boolean = () => false): void {
    const endMs = this.nowMs + SETTLE_TIMEOUT_MS
    for (let steps = 0; ; steps++) {
      if (steps > STEPS_MAX) throw new Error('the nodes never become idle')
      for (const node of this.nodes) if (node.isAlive) node.flush()
      const next = this.#queue.shift()
      if (next !== undefined) next()
      else if (this.nodes.some((node) => node.isAlive && node.needsFlush)) continue
      else if (isDone() || this.nowMs >= endMs) return
      else this.#advanceTime()
    }
  }

  #advanceTime(): void {
    const next = this.#timers[0]
    this.nowMs = Math.max(this.nowMs, Math.min(next?.atMs ?? this.#nextTickMs, this.#nextTickMs))
    if (next !== undefined && next.atMs <= this.nowMs) return this.#timers.shift()!.run()
    this.#nextTickMs = this.nowMs + TICK_MS
    for (const node of this.nodes) if (node.isAlive) node.tick()
  }
}

export class HarnessNode extends ProtocolNode {
  readonly batches = this.replication.writes.batches
  readonly replica = this.replication.writes.replica
  readonly claims = this.replication.claims
  readonly readIndex = this.replication.readIndex
  readonly uncommitted = this.replication.uncommitted
  readonly eviction = new MeshEviction(this.node.eviction, this.context, {
    sharesEvictions: () => true,
    acceptsAllWrites: () => false,
  })
  readonly routing = this.#makeRouting()
  readonly backlog = this.routing.requests.backlog
  readonly forwards = this.routing.requests.forwards
  readonly parking = this.routing.parking
  readonly scatterGather = this.routing.scatterGather
  readonly waits = this.routing.waits
  readonly router = this.routing.router
  readonly relay: PubsubRelay
  readonly counts: SubscriberCounts
  /** Simulates a background thread that sends busy notices while the node is paused. */
  sendsBusyNotices = false
  needsFlush = false
  /** Frames sent to these nodes are dropped, so requests to them time out. Replies still arrive. */
  readonly dropsFramesTo = new Set<string>()
  /** Effect frames sent to these nodes are dropped; other frames still arrive. */
  readonly dropsEffectsTo = new Set<string>()
  readonly #harness: MeshHarness
  /** Slots that finished their recovery while `isRecoveryHeld` was set. */
  readonly #heldSlots = new Set<number>()

  constructor(harness: MeshHarness, id: string, seed: number) {
    super(harness, id, seed)
    this.#harness = harness
    this.relay = this.#makeRelay()
    this.counts = new SubscriberCounts({ ...this.context, after: this.clock.after, relayId: () => undefined })
    const { effects, eviction, state } = this.node
    this.tombstones.keepsExpired = true
    effects.route = this.batches
    effects.onMultipleEffects = (before) => this.replication.atomic.marker.onCommand(before)
    eviction.remote = this.eviction
    state.relay = harness.count === 1 ? null : this.relay
    state.router = this.router
    state.servedSlots = this.roles.roles
  }

  get isAlive(): boolean {
    return this.isPeerAlive(this.id)
  }

  client(): HarnessClient {
    return new HarnessClient(this.#harness, this)
  }

  override onMembers(table: OwnersTable): void {
    const { changes } = this.roles.counters
    super.onMembers(table)
    if (this.roles.counters.changes !== changes) this.forwards.order.onPrimariesChanged()
  }

  onLinkUp(peerId: string): void {
    this.routing.requests.inDoubt.onLinkUp(peerId)
    this.replication.hints.onPeerUp(peerId)
    this.eviction.onLinkUp(peerId)
    this.scatterGather.databases.onLinkUp(peerId)
    this.waits.onLinkUp(peerId, this.pool.to(peerId)!.peer.generation)
  }

  onLinkDown(peerId: string): void {
    this.pool.disconnect(peerId)
    this.replication.leases.onLinkDown(peerId)
    this.replication.held.end(peerId)
    this.batches.onPeerGone(peerId)
    this.replication.atomic.incoming.onPeerGone(peerId)
    this.replication.hints.onPeerDown(peerId)
    this.eviction.onPeerGone(peerId)
    this.backlog.forget(peerId)
    this.waits.onLinkDown(peerId)
  }

  flush(): void {
    this.needsFlush = false
    this.counts.flush()
    this.forwards.flush()
    this.eviction.flush()
    this.replication.writes.flush()
    this.replication.leases.flush()
    this.routing.requests.flush()
    this.waits.served.flush()
    this.replication.flush()
    this.relay.flush()
    this.replication.leases.flushDeferred()
    this.pool.flush()
  }

  tick(): void {
    this.routing.onTick(this.#harness.nowMs)
    this.replication.onTick(this.#harness.nowMs, 1)
  }

  turn(session: Session, args: Args): void {
    const { host } = this.routing.requests
    host.onTurnStart()
    session.maySuspend = true
    this.node.dispatch.onRequest(session, args)
    session.maySuspend = false
    host.onTurnEnd(session)
    this.router.onTurnEnd(session)
  }

  /** Releases held slots once they have recovered, which runs the requests parked on them. */
  recoverSlots(slots: readonly number[]): void {
    if (!this.replication.hasRecovered) this.#harness.awaitRecovery()
    this.#startServing(slots.filter((slot) => this.#heldSlots.delete(slot)))
  }

  /** Number of keys stored on this node, as primary or replica. */
  get keyCount(): number {
    return this.node.space.keyCount.reduce((sum, count) => sum + count, 0)
  }

  entryOf(database: number, key: Buffer): Buffer {
    const { space } = this.node
    const out = new ByteWriter()
    const ref = space.peek(database, key, 0, key.length)
    if (ref !== 0) writeLiveEntry(space, ref, out)
    return out.copy()
  }

  protected fingerprint(): number {
    return this.#harness.fingerprint
  }

  protected isPeerMember(): boolean {
    return true
  }

  protected isPeerAlive(id: string): boolean {
    return this.#harness.alive.has(id)
  }

  protected isPeerReady(): boolean {
    return true
  }

  protected announceReady(): boolean {
    return true
  }

  protected waitingSlots(): Iterable<number> {
    return this.routing.awaitedSlots
  }

  protected mayBeReplaced(): boolean {
    return !this.routing.lease.outlastsReplicaLease()
  }

  protected wake(): void {
    this.needsFlush = true
  }

  protected override onRecovering(slots: readonly number[]): void {
    super.onRecovering(slots)
    this.waits.onSlots(slots)
  }

  protected override onLost(slots: readonly number[]): void {
    super.onLost(slots)
    this.routing.release(slots)
    this.waits.onSlots(slots)
  }

  protected override onRecovered(slots: readonly number[]): void {
    if (this.#harness.isRecoveryHeld) for (const slot of slots) this.#heldSlots.add(slot)
    else this.#startServing(slots)
  }

  #startServing(slots: readonly number[]): void {
    this.routing.requests.fencing.onRecovered(slots)
    super.onRecovered(slots)
    this.routing.release(slots)
  }

  #makeRouting(): MeshRouting {
    const { batches, claims, eviction, node, pool, readIndex, replica, replication } = this
    const reachableIds = () => [...this.#harness.alive].filter((id) => id !== this.id)
    const members = {
      get reachableIds() {
        return reachableIds()
      },
      clientAddressOf: (id: string) => `${id}:6379`,
      lastHeartbeatMs: () => 0,
      membership: { heartbeats: { periodOf: () => 1000 } },
    }
    return new MeshRouting({
      ...this.context,
      batches,
      claims,
      eviction,
      pool,
      readIndex,
      replica,
      members: members as unknown as MeshRoutingDeps['members'],
      memberIds: () => this.roles.table.members,
      dispatch: node.dispatch,
      executor: node.executor,
      evictionSettings: node.eviction.settings,
      copies: replication.atomic.copies,
      leases: replication.leases,
      createLease: (ports) => new ReadLease({ ...this.context, ...ports, pool, readIndex }),
      held: replication.held,
      soon: (run) => this.#harness.deliver(run),
      wasReportedBusy: () => this.sendsBusyNotices,
      onDatabasesSwapped: () => {},
    })
  }

  #makeRelay(): PubsubRelay {
    const harness = this.#harness
    return new PubsubRelay(this.node.state, {
      leases: this.replication.leases,
      toEdges: () => {},
      requestAck: (peer, callback) => {
        if (!this.dropsFramesTo.has(peer)) harness.deliver(() => callback('heard'))
      },
      peers: () => [...harness.alive].filter((peer) => peer !== this.id),
      send: (peer, { bytes: body, count, length }) => {
        if (this.dropsFramesTo.has(peer)) return false
        const copy = Buffer.from(body.subarray(0, length))
        harness.messageFrames++
        harness.deliver(() => harness.node(peer).relay.onMessages(count, copy, 0, length))
        return true
      },
      wake: () => {},
    })
  }
}

/** Returns the first of `name0`, `name1`, ... that hashes to a slot of the given member. */
export function keyOf(number: number, name: string, count = 3): string {
  for (let i = 0; ; i++) {
    const key = `${name}${i}`
    if (slotOf(Buffer.from(key), 0, key.length) % count === number) return key
  }
}
