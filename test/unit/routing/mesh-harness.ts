/*
 * Test harness for a mesh without a transport layer. Routing, replication and slot recovery are real; the test controls
 * which nodes are alive, which own each slot and when frames arrive. Frames share one FIFO queue, and time advances
 * only when that queue is empty.
 */

import { type Args, SlabPool } from '../../../resp/index.ts'
import { Config } from '../../../src/config/index.ts'
import { Log } from '../../../src/log/log.ts'
import { Node } from '../../../src/node/node.ts'
import { loadEngine } from '../../../src/process/lua.ts'
import { GrantedLeases } from '../../../src/replication/leases/granted-leases.ts'
import { ReadLease } from '../../../src/replication/leases/read-lease.ts'
import type { MeshContext } from '../../../src/replication/ownership/context.ts'
import type { OwnersTable } from '../../../src/replication/ownership/owners-table.ts'
import { SERVING, SlotRoles } from '../../../src/replication/ownership/slot-roles.ts'
import type { KeyName } from '../../../src/replication/peer-port.ts'
import { ReadIndex } from '../../../src/replication/reads/read-index.ts'
import { Batches } from '../../../src/replication/writes/batches.ts'
import { writeLiveEntry } from '../../../src/replication/writes/entry-transfer.ts'
import { MeshEviction } from '../../../src/replication/writes/remote-eviction.ts'
import { Replica } from '../../../src/replication/writes/replica.ts'
import { UncommittedWrites } from '../../../src/replication/writes/uncommitted-writes.ts'
import { BlockingRequests } from '../../../src/routing/blocking/blocking-requests.ts'
import { frameNumberOf } from '../../../src/routing/forwarding/forward-codec.ts'
import { withScript } from '../../../src/routing/forwarding/forward-protocol.ts'
import {
  Forwarded,
  type ForwardedHost,
  type RespondForwarded,
} from '../../../src/routing/forwarding/forwarded-requests.ts'
import { Parking, timeoutErrorFor } from '../../../src/routing/forwarding/parking.ts'
import { ReplyBacklog } from '../../../src/routing/forwarding/reply-backlog.ts'
import type { ForwardOutcome } from '../../../src/routing/forwarding/reply-fetcher.ts'
import type { RouterSettings } from '../../../src/routing/forwarding/router-settings.ts'
import { LOCAL_PERMIT } from '../../../src/routing/forwarding/write-permit.ts'
import { Forwards } from '../../../src/routing/forwarding.ts'
import { InternalCommands } from '../../../src/routing/internal-commands/internal-commands.ts'
import { PubsubRelay } from '../../../src/routing/pubsub/pubsub-relay.ts'
import { SubscriberCounts } from '../../../src/routing/pubsub/subscriber-counts.ts'
import { Router } from '../../../src/routing/router.ts'
import { ScatterGather } from '../../../src/routing/scatter-gather.ts'
import type { Clock } from '../../../src/scheduling/clock.ts'
import type { NodePorts } from '../../../src/session/node-state.ts'
import type { Session } from '../../../src/session/session.ts'
import { ByteWriter } from '../../../src/store/byte-writer.ts'
import { slotOf } from '../../../src/store/index/hash-slot.ts'
import { Tombstones } from '../../../src/store/tombstones.ts'
import { LinkFencing } from '../../../src/transport/link-fencing.ts'
import {
  type Callback,
  IncomingFrame,
  type PeerChannel,
  PeerReply,
} from '../../../src/transport/link-ports.ts'
import { Verbs } from '../../../src/transport/verb-handlers.ts'
import type { VerbSpec } from '../../../src/transport/verbs.ts'
import { TRUSTED } from '../../../src/users/user.ts'
import { NO_FENCING } from '../../support/no-fencing.ts'
import { NO_LEASES } from '../../support/no-leases.ts'
import { Prng } from '../../support/prng.ts'
import { roundRobinOwners } from '../../support/round-robin-owners.ts'
import { HarnessClient } from './harness-client.ts'

const SETTLE_TIMEOUT_MS = 30_000

export class MeshHarness {
  nowMs = 1_750_000_000_000
  readonly count: number
  /** The number of publish frames that nodes have sent. */
  messageFrames = 0
  readonly nodes: HarnessNode[] = []
  readonly alive = new Set<string>()
  /** Slots with a new primary stay in recovery until the test releases them. */
  isRecoveryHeld = false
  table: OwnersTable
  readonly #queue: (() => void)[] = []
  readonly #timers: { readonly atMs: number; readonly run: () => void }[] = []

  constructor(count: number, copies = count) {
    this.count = count
    const ids = Array.from({ length: count }, (_, i) => `node-${i}`)
    for (const id of ids) this.alive.add(id)
    this.table = roundRobinOwners(ids, copies)
    for (const [i, id] of ids.entries()) this.nodes.push(new HarnessNode(this, id, i + 1))
    for (const node of this.nodes) for (const id of ids) if (id !== node.id) node.counts.onLinkUp(id, false)
    for (const node of this.nodes) for (const id of ids) if (id !== node.id) node.eviction.onLinkUp(id)
    this.update()
  }

  /** Refreshes every live node's view of membership and slot ownership. */
  update(): void {
    for (const node of this.nodes) if (this.alive.has(node.id)) node.update()
  }

  kill(number: number): void {
    const { id } = this.nodes[number]!
    this.alive.delete(id)
    for (const node of this.nodes) if (this.alive.has(node.id)) node.waits.onLinkDown(id)
    this.update()
  }

  /** Closes the link between two nodes and opens a new one. */
  relink(firstIndex: number, secondIndex: number): void {
    const [first, second] = [this.nodes[firstIndex]!, this.nodes[secondIndex]!]
    first.waits.onLinkDown(second.id)
    second.waits.onLinkDown(first.id)
    first.waits.onLinkUp(second.id, 0)
    second.waits.onLinkUp(first.id, 0)
  }

  node(id: string): HarnessNode {
    return this.nodes.find((node) => node.id === id)!
  }

  deliver(run: () => void): void {
    this.#queue.push(run)
  }

  after(delayMs: number, run: () => void): void {
    this.#timers.push({ atMs: this.nowMs + delayMs, run })
    this.#timers.sort((a, b) => a.atMs - b.atMs)
  }

  /** Delivers all queued frames and advances time until `isDone` returns true or the timeout expires. */
  settle(isDone: () => boolean = () => false): void {
    const endMs = this.nowMs + SETTLE_TIMEOUT_MS
    for (;;) {
      for (const node of this.nodes) node.flush()
      const next = this.#queue.shift()
      if (next !== undefined) next()
      else if (isDone() || this.nowMs >= endMs) return
      else this.#advanceTime(isDone)
    }
  }

  #advanceTime(isDone: () => boolean): void {
    const next = this.#timers.shift()
    this.nowMs = Math.max(this.nowMs, Math.min(next?.atMs ?? Number.POSITIVE_INFINITY, this.nowMs + 100))
    if (next !== undefined && next.atMs <= this.nowMs) next.run()
    else if (next !== undefined) this.#timers.unshift(next)
    for (const node of this.nodes) if (this.alive.has(node.id)) node.tick()
    if (next === undefined && !isDone() && this.#queue.length === 0) this.nowMs += 100
  }
}

export class HarnessNode {
  readonly id: string
  readonly node: Node
  readonly roles: SlotRoles
  readonly batches: Batches
  readonly replica: Replica
  readonly eviction: MeshEviction
  readonly clock: Clock
  readonly backlog: ReplyBacklog
  readonly clients: (HarnessClient | undefined)[] = []
  readonly readIndex: ReadIndex
  readonly uncommitted: UncommittedWrites
  readonly forwards: Forwards
  readonly relay: PubsubRelay
  readonly counts: SubscriberCounts
  readonly parking: Parking
  readonly scatterGather: ScatterGather
  readonly waits: BlockingRequests
  readonly router: Router
  readonly settings: RouterSettings = {
    replyBytesMax: 2 ** 29,
    redirects: false,
    allowsStaleReads: false,
    policy: null,
    clientAddressOf: (id) => `${id}:6379`,
  }
  /** Simulates a background thread that sends busy notices while the node is paused. */
  sendsBusyNotices = false
  /** The offset of this node's wall clock. */
  skewMs = 0
  /** Frames sent to these nodes are dropped, so requests to them time out. */
  readonly dropsFramesTo = new Set<string>()
  /** Effect frames sent to these nodes are dropped; other frames still arrive. */
  readonly dropsEffectsTo = new Set<string>()
  /** Maps a slot to the term this node has promised to a node other than the primary. */
  readonly promised = new Map<number, number>()
  /** Slots for which this node does not know which terms it has promised. */
  readonly uninformed = new Set<number>()
  /** Pending checks for keys that may have been deleted hours ago. */
  readonly zombieChecks: { name: KeyName; done: (isAlive: boolean) => void }[] = []
  readonly #harness: MeshHarness
  readonly #handlers = new Verbs()
  readonly #host: ForwardedHost
  readonly #internal: InternalCommands

  constructor(harness: MeshHarness, id: string, seed: number) {
    this.#harness = harness
    this.id = id
    const random = new Prng(seed)
    const wallMs = (): number => this.wallMs()
    const monotonicMs = (): number => harness.nowMs
    this.clock = { monotonicMs, wallMs, after: (delayMs, run) => harness.after(delayMs, run) }
    const { clock } = this
    const ports = {
      wallMs,
      monotonicUs: () => harness.nowMs * 1000,
      readProcess: () => ({ externalBytes: 0 }),
      random32: () => random.bits(),
      secret32: () => random.bits(),
      every: () => {},
      lua: { engine: loadEngine, thread: null },
    }
    const log = new Log({ sink: () => {}, nowMs: wallMs })
    this.node = new Node(new Config(), log, ports as unknown as NodePorts, '0'.repeat(40))
    const { space, effects, executor, state } = this.node
    space.terms.fill(seed)
    space.tombstones = new Tombstones(space, ports.monotonicUs)
    effects.isOn = true
    this.roles = this.#makeRoles()
    this.batches = this.#makeBatches(monotonicMs)
    effects.route = this.batches
    this.replica = new Replica(space, this.node.replay, {
      pull: (owner, _slot, database, key) => {
        harness.deliver(() =>
          this.replica.onPulled(database, key, harness.node(owner).entryOf(database, key), this.wallMs()),
        )
      },
      noteTerm: () => true,
      acknowledge: (sender) => this.#acknowledge(harness.node(sender)),
    })
    const context: MeshContext = {
      selfId: id,
      node: state,
      space,
      effects,
      roles: this.roles,
      peers: { request: (...words) => this.#request(...words) },
      handlers: this.#handlers,
      clock: { ...clock, pausableMs: monotonicMs },
      fingerprint: () => 0,
      isPeerAlive: (peer) => harness.alive.has(peer),
      isServing: () => false,
      wake: () => {},
    }
    this.eviction = new MeshEviction(this.node.eviction, context)
    this.node.eviction.remote = this.eviction
    this.readIndex = this.#makeReadIndex(context)
    this.uncommitted = new UncommittedWrites({ ...context, batches: this.batches })
    this.forwards = new Forwards({
      request: (peer, _previous, body, length, callback) => this.#forward(peer, body, length, callback),
      fences: NO_FENCING,
      fetchReplies: (peer, client, bytes, lengthMax, callback) =>
        this.#fetch(peer, client, bytes, lengthMax, callback),
      connectionOf: (client) => this.clients[client - 1],
      primaryId: (slot) => this.roles.primaryId(slot),
      clock,
      wake: () => {},
      withScript: (request) => withScript(state.scripting.cache, request),
      onCapacity: () => this.router.onCapacity(),
    })
    this.parking = new Parking(
      (session, args) => this.#resume(session, args),
      (session, slot, refusal = timeoutErrorFor(slot)) => session.writer.error(refusal),
      monotonicMs,
    )
    this.#host = this.#makeHost()
    this.backlog = new ReplyBacklog({
      clock,
      queuedBytesTo: ({ id }) => (harness.alive.has(id) ? 0 : undefined),
      run: (peer, body, flow, _permit, done) => {
        new Forwarded(this.#host, this.wallMs(), done).begin(peer, body, 0, body.length, flow).run()
      },
      give: (buffer) => this.#host.slabs.give(buffer),
    })
    const { batches, eviction, forwards, parking, readIndex, replica, roles, settings } = this
    const deps = {
      ...context,
      batches,
      forwards,
      parking,
      readIndex,
      replica,
      settings,
      fences: this.#fences(),
      isEdge: false,
      call: executor.call,
      dispatch: this.node.dispatch,
      copies: { admitRead: () => true },
      leases: new GrantedLeases({ ...context, batches, mayBeReplaced: () => false }),
      host: this.#host,
      run: (session: Session, args: Args) => this.#resume(session, args),
      reachablePeers: () => [...harness.alive].filter((peer) => peer !== id),
      onDatabasesSwapped: () => {},
      soon: (run: () => void) => void context.clock.after(0, run),
    }
    this.#internal = new InternalCommands(deps)
    this.scatterGather = new ScatterGather(deps, this.#internal)
    this.waits = new BlockingRequests(deps, { lastMs: () => 0, intervalMs: () => 1000 })
    const { scatterGather, waits } = this
    const lease = new ReadLease({
      ...deps,
      wasReportedBusy: () => this.sendsBusyNotices,
      onProcessResumed() {},
    })
    this.router = new Router({
      ...deps,
      claims: { termOf: (slot) => space.terms[slot]! },
      eviction,
      evictionSettings: this.node.eviction.settings,
      held: { isOn: false, admit: () => undefined, touch() {} },
      lease,
      scatterGather,
      waits,
    })
    this.relay = this.#makeRelay()
    this.counts = new SubscriberCounts({ ...context, after: clock.after, relayId: () => undefined })
    state.relay = harness.count === 1 ? null : this.relay
    state.router = this.router
    state.servedSlots = roles.roles
  }

  get isAlive(): boolean {
    return this.#harness.alive.has(this.id)
  }

  client(): HarnessClient {
    return new HarnessClient(this.#harness, this)
  }

  update(): void {
    const isNewTable = this.#harness.table !== this.roles.table
    this.roles.update(this.#harness.table, this.#harness.nowMs)
    if (isNewTable) this.batches.onGroups(this.roles.groups, this.roles.groupOf)
  }

  flush(): void {
    this.counts.flush()
    this.forwards.flush()
    this.relay.flush()
    this.eviction.flush()
    this.batches.flush()
    this.readIndex.flush()
  }

  /** Stub fencing: a live peer is reachable immediately; a killed one refuses connections and counts as replaced. */
  #fences(): typeof NO_FENCING {
    return {
      ...NO_FENCING,
      whenReachedOrReplaced: (peerId, _expiresMs, _slots, callback) => {
        const isAlive = this.#harness.alive.has(peerId)
        if (!isAlive) this.waits.undelivered.onRefused(peerId)
        this.#harness.deliver(() => callback(isAlive ? 'byLink' : 'byTerm'))
      },
    }
  }

  tick(): void {
    this.batches.onTick(this.#harness.nowMs)
    this.readIndex.onTick(this.#harness.nowMs)
    this.uncommitted.onTick(this.#harness.nowMs)
    this.parking.onTick()
    this.waits.remote.onTick(this.#harness.nowMs)
  }

  turn(session: Session, args: Args): void {
    this.#host.onTurnStart()
    this.node.dispatch.onRequest(session, args)
    this.#host.onTurnEnd(session)
    this.router.onTurnEnd(session)
  }

  /** Marks the given slots as recovered and runs the requests parked on them. */
  recoverSlots(slots: readonly number[]): void {
    for (const slot of slots) this.roles.noteRecovered(slot)
    this.#host.onTurnStart()
    this.parking.release(new Set(slots))
  }

  /** Number of keys stored on this node, as primary or replica. */
  get keyCount(): number {
    return this.node.space.keyCount.reduce((sum, count) => sum + count, 0)
  }

  wallMs(): number {
    return this.#harness.nowMs + this.skewMs
  }

  entryOf(database: number, key: Buffer): Buffer {
    const { space } = this.node
    const out = new ByteWriter()
    const ref = space.peek(database, key, 0, key.length)
    if (ref !== 0) writeLiveEntry(space, ref, out)
    return out.copy()
  }

  #makeReadIndex(context: MeshContext): ReadIndex {
    const { batches, promised, replica, roles } = this
    const termOf = (slot: number): number =>
      promised.get(slot) ?? (roles.roles[slot] === SERVING ? context.space.terms[slot]! : 0)
    return new ReadIndex({
      ...context,
      batches,
      replica,
      claims: { termOf, isInformed: (slot) => !this.uninformed.has(slot) },
      completeSlots: { isShared: () => false },
      orphans: { mayExist: false },
      readRepair: { compare() {} },
      admitEffects: (slot, primary, term) =>
        roles.acceptsFrom(slot, primary) && (promised.get(slot) ?? 0) <= term,
      noteTerm: (slot, term) => void promised.set(slot, term),
      resolvePossiblyDeleted: (name, done) => void this.zombieChecks.push({ name, done }),
    })
  }

  #makeRoles(): SlotRoles {
    const harness = this.#harness
    const liveness = {
      mayBePrimary: (peer: string) => harness.alive.has(peer),
      mayHold: (peer: string) => harness.alive.has(peer),
      lastSeenMs: () => harness.nowMs,
    }
    return new SlotRoles(
      this.id,
      liveness,
      {
        onRecovering: (slots) => {
          if (!harness.isRecoveryHeld) for (const slot of slots) this.roles.noteRecovered(slot)
          this.waits?.onSlots(slots)
        },
        onLost: (slots) => {
          this.parking.release(new Set(slots))
          this.waits.onSlots(slots)
        },
      },
      () => 3000,
    )
  }

  #makeHost(): ForwardedHost {
    const { executor, space } = this.node
    return {
      slabs: new SlabPool(),
      leases: NO_LEASES,
      userOf: () => TRUSTED,
      monotonicMs: this.clock.monotonicMs,
      onRequest: (session, args) => this.serve(session, args),
      onTurnStart: () => {
        executor.beginTurn(this.wallMs())
        this.router.onTurnStart()
      },
      onTurnEnd: () => {
        executor.endTurn()
        space.lookAhead.forget()
      },
    }
  }

  #resume(session: Session, args: Args): void {
    this.#host.onTurnStart()
    this.serve(session, args)
    this.#host.onTurnEnd(session)
    this.router.onTurnEnd(session)
  }

  /** Serves a forwarded or previously parked request. */
  serve(session: Session, args: Args): void {
    if (!this.#internal.tryHandle(session, args)) this.node.dispatch.onRequest(session, args)
  }

  #makeRelay(): PubsubRelay {
    const harness = this.#harness
    return new PubsubRelay(this.node.state, {
      leases: NO_LEASES,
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

  #makeBatches(monotonicMs: () => number): Batches {
    return new Batches({
      monotonicMs,
      sendEffects: (peer, frame) => {
        const { floor, length, number, previous } = frame
        const bytes = Buffer.from(frame.bytes.subarray(0, length))
        if (!this.#harness.alive.has(peer)) return false
        if (!this.dropsFramesTo.has(peer) && !this.dropsEffectsTo.has(peer)) {
          this.#harness.deliver(() =>
            this.#harness.node(peer).onEffects(this, { number, previous, floor, bytes }),
          )
        }
        return true
      },
      onRefused: (_peer, refusal) => {
        if (refusal.slot >= 0) this.roles.demote(refusal.slot)
      },
      ...{ expedite() {}, onMissed() {} },
      onLost: (bytes, length) => this.readIndex.onLost(bytes, length),
      onUnconfirmed: (...words) => this.uncommitted.open(...words),
      wake: () => {},
    })
  }

  onEffects(
    from: HarnessNode,
    batch: { number: number; previous: number; floor: number; bytes: Buffer },
  ): void {
    if (!this.isAlive) return
    const mayBePrimary = (slot: number): boolean => this.roles.acceptsFrom(slot, from.id)
    this.replica.onEffects(
      { sender: from.id, ...batch, start: 0, end: batch.bytes.length },
      mayBePrimary,
      this.#harness.nowMs + this.skewMs,
    )
    this.#acknowledge(from)
  }

  #acknowledge(sender: HarnessNode): void {
    const acknowledgement = this.replica.acknowledgementFor(sender.id)
    this.#harness.deliver(() => sender.batches.onAcknowledged(this.id, acknowledgement))
  }

  #forward(peer: string, body: Buffer, length: number, callback: (outcome: ForwardOutcome) => void): void {
    const copy = Buffer.from(body.subarray(0, length))
    if (!this.#harness.alive.has(peer)) {
      this.#harness.deliver(() => callback({ kind: 'failed', mayHaveRun: false, isOverloaded: false }))
    } else if (this.dropsFramesTo.has(peer)) {
      this.#harness.after(4000, () => callback({ kind: 'failed', mayHaveRun: true, isOverloaded: false }))
    } else this.#harness.deliver(() => this.#harness.node(peer).#serve(this.id, copy, callback))
  }

  #serve(from: string, body: Buffer, callback: (outcome: ForwardOutcome) => void): void {
    const nowMs = this.#harness.nowMs + this.skewMs
    const flow = this.backlog.flowOf({ id: from, generation: 0 }, frameNumberOf(body))
    const respond: RespondForwarded = (reply, length) => this.#respond(callback, reply, length)
    new Forwarded(this.#host, nowMs, respond).begin(from, body, 0, body.length, flow).run()
    // A real link reuses its read buffer. Overwrite it to catch code that keeps a reference.
    body.fill(0xff)
  }

  #fetch(
    peer: string,
    client: number,
    bytes: number,
    lengthMax: number,
    callback: (outcome: ForwardOutcome) => void,
  ): void {
    this.#harness.deliver(() => {
      const { backlog } = this.#harness.node(peer)
      backlog.serve(
        this.id,
        client,
        bytes,
        lengthMax,
        { permit: LOCAL_PERMIT, abandonedFrame: 0 },
        (body, length) => this.#respond(callback, body, length),
      )
    })
  }

  #respond(callback: (outcome: ForwardOutcome) => void, body: Buffer | undefined, length: number): void {
    const bytes = body === undefined ? undefined : Buffer.from(body.subarray(0, length))
    this.#harness.deliver(() => {
      if (bytes === undefined) callback({ kind: 'failed', mayHaveRun: false, isOverloaded: false })
      else callback({ kind: 'reply', bytes, start: 0, end: bytes.length })
    })
  }

  #request(
    peer: string,
    verb: VerbSpec,
    fields: readonly unknown[],
    body: Buffer,
    deadlineMs: number,
    callback: Callback,
    start = 0,
    end = body.length,
  ): void {
    const copy = Buffer.from(body.subarray(start, end))
    const fail = (reason: 'deadline' | 'closed'): void => callback({ kind: 'failed', reason, detail: '' })
    if (!this.#harness.alive.has(peer)) return this.#harness.deliver(() => fail('closed'))
    if (this.dropsFramesTo.has(peer)) return this.#harness.after(deadlineMs, () => fail('deadline'))
    this.#harness.deliver(() => {
      const arrival = new IncomingFrame()
      arrival.set(1, fields, copy, 0, copy.length)
      const from = {
        peer: { id: this.id },
        fencing: new LinkFencing(),
        reply: (_correlation: number, words: readonly unknown[], bytes?: Buffer, at = 0, to = 0) => {
          const reply = new PeerReply()
          const body = Buffer.from(bytes?.subarray(at, to) ?? [])
          reply.set(1, words, body, 0, body.length)
          this.#harness.deliver(() => callback(reply))
        },
        fail: () => this.#harness.deliver(() => fail('closed')),
        flush() {},
      }
      this.#harness.node(peer).#handlers.handlerOf(verb.number)!(from as unknown as PeerChannel, arrival)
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
