/*
 * A node of the mesh harness. It wires up routing and replication as src/node/wiring/mesh-node.ts does, with a fixed list of members in place
 * of gossip.
 */

import assert from 'node:assert/strict'
import { Args } from '../../../../resp/index.ts'
import { Config } from '../../../../src/config/index.ts'
import type { MeshMembers } from '../../../../src/mesh/membership/members.ts'
import type { Fitness } from '../../../../src/mesh/membership/primary-ranking.ts'
import { FIRST_EPOCH, FIRST_SHARDED_EPOCH } from '../../../../src/mesh/placement/epoch.ts'
import type { MeshContext } from '../../../../src/mesh/replication/context.ts'
import { MeshReplication } from '../../../../src/mesh/replication/mesh-replication.ts'
import { SlotRoles } from '../../../../src/mesh/replication/roles/slot-roles.ts'
import { MeshEviction } from '../../../../src/mesh/replication/writes/remote-eviction.ts'
import { PubsubRelay } from '../../../../src/mesh/routing/pubsub/pubsub-broadcaster.ts'
import { SubscriberCounts } from '../../../../src/mesh/routing/pubsub/subscriber-counts.ts'
import { Node } from '../../../../src/node/standalone/node.ts'
import { DATA_NODE } from '../../../../src/node/wiring/profiles.ts'
import {
  ReplicationEvents,
  type ReplicationObservers,
} from '../../../../src/node/wiring/replication-events.ts'
import { MeshRouting } from '../../../../src/node/wiring/routing.ts'
import { loadEngine } from '../../../../src/process/lua.ts'
import type { Message } from '../../../../src/raft/messages.ts'
import type { Shard } from '../../../../src/raft/shard.ts'
import { createInternalSession } from '../../../../src/redis/session/internal-session.ts'
import type { NodePorts } from '../../../../src/redis/session/node-state.ts'
import type { Session } from '../../../../src/redis/session/session.ts'
import { Log } from '../../../../src/runtime/log/log.ts'
import type { MeshClock } from '../../../../src/runtime/scheduling/clock.ts'
import { PauseDetector } from '../../../../src/runtime/scheduling/pause-detector.ts'
import { Tombstones } from '../../../../src/store/tombstones.ts'
import { Announcements } from '../../../../src/transport/announcements.ts'
import { Verbs } from '../../../../src/transport/verb-handlers.ts'
import { MessagePool } from '../../../support/message-pool.ts'
import { Prng } from '../../../support/prng.ts'
import { identityOf, openPoolOptions } from '../../transport/transport-harness.ts'
import { HarnessClient } from './harness-client.ts'
import type { MeshHarness } from './mesh-harness.ts'

export class HarnessNode {
  readonly id: string
  readonly node: Node
  readonly clock: MeshClock
  readonly roles: SlotRoles
  readonly pool: MessagePool
  readonly eviction: MeshEviction
  readonly replication: MeshReplication
  readonly routing: MeshRouting
  readonly relay: PubsubRelay
  readonly counts: SubscriberCounts
  /** The offset of this node's wall clock. */
  skewMs = 0
  /** Simulates a background thread that sends busy notices while the node is paused. */
  sendsBusyNotices = false
  needsFlush = false
  /** Frames sent to these nodes are dropped, so requests to them time out. Replies and acks still arrive. */
  readonly dropsFramesTo = new Set<string>()
  /** Log entries sent to these nodes are dropped; other frames still arrive. */
  readonly dropsEntriesTo = new Set<string>()
  readonly #announcements: Announcements
  readonly #harness: MeshHarness
  /** The acks that were sent to this node while `holdsAcks` was set, for each shard that it has yet to serve. */
  readonly #heldAcks = new Map<Shard, (() => void)[]>()
  #onMembershipEvent: (event: { type: string }) => void = () => {}

  constructor(harness: MeshHarness, id: string, seed: number) {
    this.#harness = harness
    this.id = id
    const random = new Prng(seed)
    const monotonicMs = () => harness.nowMs
    const clock: MeshClock = (this.clock = {
      monotonicMs,
      pausableMs: monotonicMs,
      wallMs: () => harness.nowMs + this.skewMs,
      after: (delayMs, run) => harness.after(delayMs, run),
    })
    const node = (this.node = makeNode(clock, random))
    const isAlive = (peerId: string): boolean => harness.alive.has(peerId)
    const roles = (this.roles = new SlotRoles(id, { mayBePrimary: isAlive, mayHold: isAlive }))
    const pool = (this.pool = this.#makePool(random))
    const members = this.#makeMembers()
    const pauses = new PauseDetector(clock)
    pauses.busyMs = () => (this.sendsBusyNotices ? Number.POSITIVE_INFINITY : 0)
    const handlers = pool.context.verbs
    this.#announcements = new Announcements({
      handlers,
      linkTo: (peerId) => pool.upLink(peerId),
      wake: this.wake,
    })
    const context: MeshContext = {
      selfId: id,
      node: node.state,
      space: node.space,
      effects: node.effects,
      roles,
      peers: pool,
      handlers,
      announcements: this.#announcements,
      clock,
      pauses,
      fingerprint: () => harness.placement.fingerprint,
      isPeerAlive: isAlive,
      isServing: () => false,
      wake: this.wake,
    }
    const deps = { ...context, ...DATA_NODE, members, pool }
    this.eviction = new MeshEviction(
      node.eviction,
      context,
      () => this.replication.localCopies.sharesEvictions,
    )
    const events = new ReplicationEvents(this.#makeObservers(members))
    const replication = (this.replication = new MeshReplication(
      {
        ...deps,
        busAddress: id,
        eviction: node.eviction,
        replay: node.replay,
        tombstones: new Tombstones(node.space, () => monotonicMs() * 1000),
      },
      // A single node keeps its log and its router, so that tests can compare it with a mesh.
      { ...events.listeners(), needsLog: () => true },
    ))
    const {
      logWriter,
      heldLeases,
      primaryLease,
      grantedLeases,
      readRounds,
      receipts,
      replicaView,
      watchHistory,
    } = replication
    this.routing = new MeshRouting({
      ...deps,
      ...{ logWriter, heldLeases, primaryLease, grantedLeases, readRounds, receipts, replicaView },
      dispatch: node.dispatch,
      executor: node.executor,
      eviction: this.eviction,
      evictionSettings: node.eviction.settings,
      watchHistory,
      soon: (run) => harness.deliver(run),
    })
    this.counts = new SubscriberCounts({
      ...context,
      ...clock,
      roundTripMs: () => 0,
      relayId: () => undefined,
    })
    this.relay = this.#makeRelay(context)
    replication.attach()
    events.updateRouting()
    node.eviction.remote = this.eviction
    node.state.relay = harness.ids.length === 1 ? null : this.relay
    this.#filterShardMessages()
  }

  get backlog() {
    return this.routing.forwardProtocol.backlog
  }

  get forwards() {
    return this.routing.forwardProtocol.forwards
  }

  get parking() {
    return this.routing.parking
  }

  get scatterGather() {
    return this.routing.scatterGather
  }

  get blockingRequests() {
    return this.routing.blockingRequests
  }

  get router() {
    return this.routing.router
  }

  get isAlive(): boolean {
    return this.#harness.alive.has(this.id)
  }

  /** Number of keys stored on this node, as primary or replica. */
  get keyCount(): number {
    return this.node.space.keyCount.reduce((sum, count) => sum + count, 0)
  }

  client(): HarnessClient {
    return new HarnessClient(this.#harness, this)
  }

  configure(directive: string, value: string | number): void {
    const session = createInternalSession()
    this.node.dispatch.onRequest(session, Args.from('CONFIG', 'SET', directive, String(value)))
    assert.equal(session.writer.detach().toString('latin1'), '+OK\r\n')
  }

  /** Makes this node create the mesh's first shard. */
  found(): void {
    this.#onMembershipEvent({ type: 'mesh_changed' })
    this.replication.onMembers()
  }

  /** Makes this node stand for a new term in the shard of this slot, as the target of a transfer does. */
  standFor(slot: number): void {
    const { host } = this.replication
    host.writer.propose()
    host.shards.at(slot)!.takeOver()
    this.replication.onMembers()
    this.flush()
  }

  releaseAcks(): void {
    for (const send of [...this.#heldAcks.values()].flat()) send()
    this.#heldAcks.clear()
  }

  onLinkUp(peerId: string): void {
    const link = this.pool.to(peerId)!
    this.routing.replyCache.onLinkUp(peerId)
    this.relay.onDataLinkUp(link.peer)
    this.replication.onDataLinkUp(link)
    this.counts.onLinkUp(link.peer)
    this.replication.onMembers()
    this.routing.primaryLease.onReconnected()
    this.#announcements.onLinkUp(peerId)
    this.blockingRequests.onLinkUp(peerId, link.peer.generation)
  }

  onLinkDown(peerId: string): void {
    this.pool.disconnect(peerId)
    this.roles.onTopologyChange(this.#harness.nowMs)
    this.relay.onLinkDown(peerId)
    this.replication.onLinkDown(peerId)
    this.replication.grantedLeases.onLinkDown(peerId)
    this.replication.heldLeases.end(peerId)
    this.#announcements.onLinkDown(peerId)
    this.backlog.forget(peerId)
    this.blockingRequests.onLinkDown(peerId)
    this.replication.onMembers()
    this.routing.primaryLease.onDisconnected()
  }

  readonly wake = (): void => {
    this.needsFlush = true
  }

  flush(): void {
    const { replication, routing } = this
    this.needsFlush = false
    this.counts.flush()
    this.relay.monitorLines.flush()
    routing.replyCache.flush()
    this.forwards.flush()
    this.eviction.flush()
    replication.flush()
    replication.grantedLeases.flush()
    routing.forwardProtocol.flush()
    this.blockingRequests.served.flush()
    this.relay.flush()
    replication.grantedLeases.flushDeferred()
    replication.host.outbox.flush()
    this.pool.flush()
  }

  tick(): void {
    this.routing.onTick(this.#harness.nowMs)
    this.replication.onTick(this.#harness.nowMs, 1)
    this.relay.onTick(this.#harness.nowMs)
    this.flush()
  }

  turn(session: Session, args: Args): void {
    const { host } = this.routing.forwardProtocol
    host.onTurnStart()
    session.maySuspend = true
    this.node.dispatch.onRequest(session, args)
    session.maySuspend = false
    host.onTurnEnd(session)
    this.router.onTurnEnd(session)
    this.wake()
  }

  #filterShardMessages(): void {
    const { links } = this.replication.host
    const send = links.send.bind(links)
    links.send = (peer, message, envelope) => {
      const body = message.type === 'shard' ? message.body : undefined
      if (body?.type === 'ack') {
        const heldLeases = this.#harness.node(peer.nodeId).#heldAcksFor(message)
        const copy = { ...envelope }
        if (heldLeases !== undefined) return void heldLeases.push(() => send(peer, message, copy))
      } else if (this.dropsFramesTo.has(peer.nodeId)) return
      if (body?.type === 'append' && body.entries.length > 0 && this.dropsEntriesTo.has(peer.nodeId)) return
      send(peer, message, envelope)
    }
  }

  #heldAcksFor(message: Message): (() => void)[] | undefined {
    const shard =
      message.type === 'shard' ? this.replication.host.table.shardWithId(message.header.shardId) : undefined
    if (shard === undefined) return undefined
    const isNew = shard.primary !== null && shard.state.commit.term < shard.state.term
    if (this.#harness.holdsAcks && isNew && !this.#heldAcks.has(shard)) this.#heldAcks.set(shard, [])
    return this.#heldAcks.get(shard)
  }

  #makePool(random: Prng): MessagePool {
    const unused = () => assert.fail('a message pool opens no connections')
    const options = {
      ...openPoolOptions(this.clock.pausableMs),
      identity: { ...identityOf(this.id), generation: 0 },
      ports: { ...this.clock, random: () => random.bits() / 2 ** 32, randomBytes: unused },
      wires: { dial: unused },
      events: { onLinkUp: unused, onLinkDown: unused, onUnreachable: unused },
      verbs: new Verbs(),
      log: this.node.state.log,
      wake: this.wake,
      onFault: (error: unknown) => assert.fail(error as Error),
    }
    return new MessagePool(options, this.#harness)
  }

  /** Gossip admits every node at the start, and never removes one. */
  #makeMembers(): MeshMembers {
    const harness = this.#harness
    const agreed = new Map(harness.ids.map((id) => [id, { id, address: id, roles: [], status: 'up' }]))
    const isAlive = (id: string): boolean => harness.alive.has(id)
    const selfId = this.id
    const members = {
      agreed,
      isUp: true,
      isReady: true,
      hasOthers: agreed.size > 1,
      isLeaving: () => false,
      epoch: harness.isSinglePrimary ? FIRST_EPOCH : FIRST_SHARDED_EPOCH,
      replicationFactor: harness.copies,
      preferredId: '',
      get placement() {
        return harness.placement
      },
      get reachableIds() {
        return [...harness.alive].filter((id) => id !== selfId)
      },
      clientAddressOf: (id: string) => `${id}:6379`,
      lastHeartbeatMs: () => 0,
      notePossibleLoss() {},
      fitnessOf: (): Fitness => ({ isUnfit: false, isSlow: false, isPreferred: false, priority: 100 }),
      peerStatuses: {
        get: (id: string) => ({ isAlive: isAlive(id) }),
        mayBePrimary: isAlive,
        isSlow: () => false,
        isWithdrawn: () => false,
      },
      membership: {
        identity: { stage: 'member' },
        heartbeats: { periodOf: () => 1000 },
        events: { subscribe: (listener: () => void) => (this.#onMembershipEvent = listener) },
        generation: { agreement: { formerMembers: [], state: { members: agreed, removals: new Map() } } },
      },
    }
    return members as unknown as MeshMembers
  }

  /** The components that the harness leaves out ignore every event. */
  #makeObservers(members: MeshMembers): ReplicationObservers {
    const ignoring = new Proxy({}, { get: () => () => {} })
    const absent = ['catalogs', 'changedKeys', 'meshTime', 'readiness', 'replicaWaits'].map((name) => [
      name,
      ignoring,
    ])
    const eventLog = { names: { of: String }, onMembersChanged() {}, report() {} }
    return Object.assign(Object.create(this), Object.fromEntries(absent), { eventLog, members })
  }

  #makeRelay(context: MeshContext): PubsubRelay {
    const { replication, counts, pool, roles, routing } = this
    return new PubsubRelay({
      ...context,
      relaysMessages: true,
      counts,
      pool,
      grantedLeases: replication.grantedLeases,
      log: replication.logWriter.messages,
      monitors: context.node.monitors,
      self: pool.context.identity,
      term: () => replication.host.shards.at(0)?.descriptor.configuration.term ?? 0,
      accessOf: () => undefined,
      mayMonitor: () => true,
      nameOf: String,
      onDelivered() {},
      onLeaseAcquired: () => routing.parking.releaseWhere((slot) => roles.isServed(slot)),
      report() {},
    })
  }
}

function makeNode({ monotonicMs, wallMs }: MeshClock, random: Prng): Node {
  const ports = {
    wallMs,
    monotonicUs: () => monotonicMs() * 1000,
    readProcess: () => ({ externalBytes: 0 }),
    random32: () => random.bits(),
    secret32: () => random.bits(),
    every: () => {},
    lua: { engine: loadEngine, thread: null },
  }
  const log = new Log({ sink: () => {}, nowMs: wallMs })
  return new Node(new Config(), log, ports as unknown as NodePorts, '0'.repeat(40))
}
