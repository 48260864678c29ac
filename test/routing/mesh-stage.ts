/*
 * Test harness for a mesh without a transport layer. Routing, replication and slot recovery are real; the test controls
 * which nodes are alive, which own each slot and when frames arrive. Frames share one FIFO queue, and time advances
 * only when that queue is empty.
 */

import { type Args, SlabPool } from '../../resp/index.ts'
import { Config } from '../../src/config/index.ts'
import { Log } from '../../src/log/log.ts'
import { MeshEviction } from '../../src/mesh/eviction.ts'
import { ReadLease } from '../../src/mesh/read-lease.ts'
import { Node } from '../../src/node/node.ts'
import { loadEngine } from '../../src/process/lua.ts'
import { GrantedLeases } from '../../src/replication/leases/granted-leases.ts'
import type { MeshContext } from '../../src/replication/ownership/context.ts'
import type { OwnersTable } from '../../src/replication/ownership/owners-table.ts'
import { SERVING, SlotRoles } from '../../src/replication/ownership/slot-roles.ts'
import type { KeyName } from '../../src/replication/peer-port.ts'
import { ReadIndex } from '../../src/replication/reads/read-index.ts'
import { Batches } from '../../src/replication/writes/batches.ts'
import { writeLiving } from '../../src/replication/writes/entry-transfer.ts'
import { Replica } from '../../src/replication/writes/replica.ts'
import { UnconfirmedWrites } from '../../src/replication/writes/unconfirmed-writes.ts'
import { BlockingRequests } from '../../src/routing/blocking/blocking-requests.ts'
import { frameNumberOf } from '../../src/routing/forwarding/forward-codec.ts'
import { withScript } from '../../src/routing/forwarding/forward-protocol.ts'
import {
  Forwarded,
  type ForwardedHost,
  type RespondForwarded,
} from '../../src/routing/forwarding/forwarded-requests.ts'
import { expiryOf, Parking } from '../../src/routing/forwarding/parking.ts'
import { ReplyBacklog } from '../../src/routing/forwarding/reply-backlog.ts'
import type { ForwardOutcome } from '../../src/routing/forwarding/reply-fetcher.ts'
import type { RouterSettings } from '../../src/routing/forwarding/router-settings.ts'
import { LOCAL_PERMIT } from '../../src/routing/forwarding/write-permit.ts'
import { Forwards } from '../../src/routing/forwarding.ts'
import { InternalCommands } from '../../src/routing/internal-commands/internal-commands.ts'
import { PubsubRelay } from '../../src/routing/pubsub/pubsub-relay.ts'
import { SubscriberCounts } from '../../src/routing/pubsub/subscriber-counts.ts'
import { Router } from '../../src/routing/router.ts'
import { ScatterGather } from '../../src/routing/scatter-gather.ts'
import type { Clock } from '../../src/scheduling/clock.ts'
import type { NodePorts } from '../../src/session/node-state.ts'
import type { Session } from '../../src/session/session.ts'
import { ByteWriter } from '../../src/store/byte-writer.ts'
import { slotOf } from '../../src/store/index/hash-slot.ts'
import { Tombstones } from '../../src/store/tombstones.ts'
import { LinkFencing } from '../../src/transport/link-fencing.ts'
import { Answer, Arrival, type Callback, type Correspondent } from '../../src/transport/link-ports.ts'
import { Verbs } from '../../src/transport/verb-handlers.ts'
import type { VerbRow } from '../../src/transport/verbs.ts'
import { TRUSTED } from '../../src/users/user.ts'
import { NO_FENCING } from '../support/no-fencing.ts'
import { NO_LEASES } from '../support/no-leases.ts'
import { ownersInTurn } from '../support/owners-in-turn.ts'
import { Prng } from '../support/prng.ts'
import { StageClient } from './stage-client.ts'

const PATIENCE_MS = 30_000

export class MeshStage {
  nowMs = 1_750_000_000_000
  readonly count: number
  /** The number of publish frames that nodes have sent. */
  messageFrames = 0
  readonly nodes: StageNode[] = []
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
    this.table = ownersInTurn(ids, copies)
    for (const [i, id] of ids.entries()) this.nodes.push(new StageNode(this, id, i + 1))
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
  relink(one: number, other: number): void {
    const [first, second] = [this.nodes[one]!, this.nodes[other]!]
    first.waits.onLinkDown(second.id)
    second.waits.onLinkDown(first.id)
    first.waits.onLinkUp(second.id, 0)
    second.waits.onLinkUp(first.id, 0)
  }

  node(id: string): StageNode {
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
    const endMs = this.nowMs + PATIENCE_MS
    for (;;) {
      for (const node of this.nodes) node.flush()
      const next = this.#queue.shift()
      if (next !== undefined) next()
      else if (isDone() || this.nowMs >= endMs) return
      else this.#passTime(isDone)
    }
  }

  #passTime(isDone: () => boolean): void {
    const next = this.#timers.shift()
    this.nowMs = Math.max(this.nowMs, Math.min(next?.atMs ?? Number.POSITIVE_INFINITY, this.nowMs + 100))
    if (next !== undefined && next.atMs <= this.nowMs) next.run()
    else if (next !== undefined) this.#timers.unshift(next)
    for (const node of this.nodes) if (this.alive.has(node.id)) node.tick()
    if (next === undefined && !isDone() && this.#queue.length === 0) this.nowMs += 100
  }
}

export class StageNode {
  readonly id: string
  readonly node: Node
  readonly roles: SlotRoles
  readonly batches: Batches
  readonly replica: Replica
  readonly eviction: MeshEviction
  readonly clock: Clock
  readonly backlog: ReplyBacklog
  readonly clients: (StageClient | undefined)[] = []
  readonly readIndex: ReadIndex
  readonly unconfirmed: UnconfirmedWrites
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
  isSpokenFor = false
  /** The offset of this node's wall clock. */
  skewMs = 0
  /** Frames sent to these nodes are dropped, so requests to them time out. */
  readonly deafTo = new Set<string>()
  /** Effect frames sent to these nodes are dropped; other frames still arrive. */
  readonly losesEffectsTo = new Set<string>()
  /** Maps a slot to the term this node has promised to a node other than the primary. */
  readonly promised = new Map<number, number>()
  /** Slots for which this node does not know which terms it has promised. */
  readonly uninformed = new Set<number>()
  /** Pending checks for keys that may have been deleted hours ago. */
  readonly late: { name: KeyName; done: (isAlive: boolean) => void }[] = []
  readonly #stage: MeshStage
  readonly #bound = new Verbs()
  readonly #host: ForwardedHost
  readonly #internal: InternalCommands

  constructor(stage: MeshStage, id: string, seed: number) {
    this.#stage = stage
    this.id = id
    const random = new Prng(seed)
    const wallMs = (): number => this.wallMs()
    const monotonicMs = (): number => stage.nowMs
    this.clock = { monotonicMs, wallMs, after: (delayMs, run) => stage.after(delayMs, run) }
    const { clock } = this
    const ports = {
      wallMs,
      monotonicUs: () => stage.nowMs * 1000,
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
        stage.deliver(() =>
          this.replica.onPulled(database, key, stage.node(owner).entryOf(database, key), this.wallMs()),
        )
      },
      noteTerm: () => true,
      acknowledge: (sender) => this.#acknowledge(stage.node(sender)),
    })
    const context: MeshContext = {
      selfId: id,
      node: state,
      space,
      effects,
      roles: this.roles,
      peers: { request: (...words) => this.#request(...words) },
      handlers: this.#bound,
      clock: { ...clock, pausableMs: monotonicMs },
      fingerprint: () => 0,
      mayAnswer: (peer) => stage.alive.has(peer),
      isServing: () => false,
      wake: () => {},
    }
    this.eviction = new MeshEviction(this.node.eviction, context)
    this.node.eviction.elsewhere = this.eviction
    this.readIndex = this.#makeReadIndex(context)
    this.unconfirmed = new UnconfirmedWrites({ ...context, batches: this.batches })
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
      onRoom: () => this.router.onRoom(),
    })
    this.parking = new Parking(
      (session, args) => this.#resume(session, args),
      (session, slot, refusal = expiryOf(slot)) => session.writer.error(refusal),
      monotonicMs,
    )
    this.#host = this.#makeHost()
    this.backlog = new ReplyBacklog({
      clock,
      queuedBytesTo: ({ id }) => (stage.alive.has(id) ? 0 : undefined),
      run: (peer, body, flow, _permit, done) => {
        new Forwarded(this.#host, this.wallMs(), done).begin(peer, body, 0, body.length, flow).run()
      },
      give: (buffer) => this.#host.slabs.give(buffer),
    })
    const { batches, eviction, forwards, parking, readIndex, replica, roles, settings } = this
    const parts = {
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
      reachablePeers: () => [...stage.alive].filter((peer) => peer !== id),
      onDatabasesSwapped: () => {},
      soon: (run: () => void) => void context.clock.after(0, run),
    }
    this.#internal = new InternalCommands(parts)
    this.scatterGather = new ScatterGather(parts, this.#internal)
    this.waits = new BlockingRequests(parts, { lastMs: () => 0, intervalMs: () => 1000 })
    const { scatterGather, waits } = this
    const lease = new ReadLease({ ...parts, wasSpokenFor: () => this.isSpokenFor, onThaw() {} })
    this.router = new Router({
      ...parts,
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
    state.relay = stage.count === 1 ? null : this.relay
    state.router = this.router
    state.servedSlots = roles.roles
  }

  get isAlive(): boolean {
    return this.#stage.alive.has(this.id)
  }

  client(): StageClient {
    return new StageClient(this.#stage, this)
  }

  update(): void {
    const isAdopted = this.#stage.table !== this.roles.table
    this.roles.update(this.#stage.table, this.#stage.nowMs)
    if (isAdopted) this.batches.onGroups(this.roles.groups, this.roles.groupOf)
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
        const isAlive = this.#stage.alive.has(peerId)
        if (!isAlive) this.waits.undelivered.onRefused(peerId)
        this.#stage.deliver(() => callback(isAlive ? 'byLink' : 'byTerm'))
      },
    }
  }

  tick(): void {
    this.batches.onTick(this.#stage.nowMs)
    this.readIndex.onTick(this.#stage.nowMs)
    this.unconfirmed.onTick(this.#stage.nowMs)
    this.parking.onTick()
    this.waits.remote.onTick(this.#stage.nowMs)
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
    return this.#stage.nowMs + this.skewMs
  }

  entryOf(database: number, key: Buffer): Buffer {
    const { space } = this.node
    const out = new ByteWriter()
    const ref = space.peek(database, key, 0, key.length)
    if (ref !== 0) writeLiving(space, ref, out)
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
      resolvePossiblyDeleted: (name, done) => void this.late.push({ name, done }),
    })
  }

  #makeRoles(): SlotRoles {
    const stage = this.#stage
    const belief = {
      mayBePrimary: (peer: string) => stage.alive.has(peer),
      mayHold: (peer: string) => stage.alive.has(peer),
      heardMs: () => stage.nowMs,
    }
    return new SlotRoles(
      this.id,
      belief,
      {
        onRecovering: (slots) => {
          if (!stage.isRecoveryHeld) for (const slot of slots) this.roles.noteRecovered(slot)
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
        space.ahead.forget()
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
    if (!this.#internal.takes(session, args)) this.node.dispatch.onRequest(session, args)
  }

  #makeRelay(): PubsubRelay {
    const stage = this.#stage
    return new PubsubRelay(this.node.state, {
      leases: NO_LEASES,
      hear: (peer, callback) => {
        if (!this.deafTo.has(peer)) stage.deliver(() => callback('heard'))
      },
      peers: () => [...stage.alive].filter((peer) => peer !== this.id),
      send: (peer, { bytes: body, count, length }) => {
        if (this.deafTo.has(peer)) return false
        const own = Buffer.from(body.subarray(0, length))
        stage.messageFrames++
        stage.deliver(() => stage.node(peer).relay.onMessages(count, own, 0, length))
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
        if (!this.#stage.alive.has(peer)) return false
        if (!this.deafTo.has(peer) && !this.losesEffectsTo.has(peer)) {
          this.#stage.deliver(() =>
            this.#stage.node(peer).onEffects(this, { number, previous, floor, bytes }),
          )
        }
        return true
      },
      onRefused: (_peer, refusal) => {
        if (refusal.slot >= 0) this.roles.demote(refusal.slot)
      },
      ...{ hurry() {}, onMissed() {} },
      onLost: (bytes, length) => this.readIndex.onLost(bytes, length),
      onUnconfirmed: (...words) => this.unconfirmed.open(...words),
      wake: () => {},
    })
  }

  onEffects(
    from: StageNode,
    batch: { number: number; previous: number; floor: number; bytes: Buffer },
  ): void {
    if (!this.isAlive) return
    const mayBePrimary = (slot: number): boolean => this.roles.acceptsFrom(slot, from.id)
    this.replica.onEffects(
      { sender: from.id, ...batch, start: 0, end: batch.bytes.length },
      mayBePrimary,
      this.#stage.nowMs + this.skewMs,
    )
    this.#acknowledge(from)
  }

  #acknowledge(sender: StageNode): void {
    const acknowledgement = this.replica.acknowledgementFor(sender.id)
    this.#stage.deliver(() => sender.batches.onAcknowledged(this.id, acknowledgement))
  }

  #forward(peer: string, body: Buffer, length: number, callback: (outcome: ForwardOutcome) => void): void {
    const own = Buffer.from(body.subarray(0, length))
    if (!this.#stage.alive.has(peer)) {
      this.#stage.deliver(() => callback({ kind: 'failed', hasRunMaybe: false, isOverloaded: false }))
    } else if (this.deafTo.has(peer)) {
      this.#stage.after(4000, () => callback({ kind: 'failed', hasRunMaybe: true, isOverloaded: false }))
    } else this.#stage.deliver(() => this.#stage.node(peer).#serve(this.id, own, callback))
  }

  #serve(from: string, body: Buffer, callback: (outcome: ForwardOutcome) => void): void {
    const nowMs = this.#stage.nowMs + this.skewMs
    const flow = this.backlog.flowOf({ id: from, birth: 0 }, frameNumberOf(body))
    const respond: RespondForwarded = (reply, length) => this.#answer(callback, reply, length)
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
    this.#stage.deliver(() => {
      const { backlog } = this.#stage.node(peer)
      backlog.serve(
        this.id,
        client,
        bytes,
        lengthMax,
        { permit: LOCAL_PERMIT, abandonedFrame: 0 },
        (body, length) => this.#answer(callback, body, length),
      )
    })
  }

  #answer(callback: (outcome: ForwardOutcome) => void, body: Buffer | undefined, length: number): void {
    const bytes = body === undefined ? undefined : Buffer.from(body.subarray(0, length))
    this.#stage.deliver(() => {
      if (bytes === undefined) callback({ kind: 'failed', hasRunMaybe: false, isOverloaded: false })
      else callback({ kind: 'answer', bytes, start: 0, end: bytes.length })
    })
  }

  #request(
    peer: string,
    verb: VerbRow,
    fields: readonly unknown[],
    body: Buffer,
    deadlineMs: number,
    callback: Callback,
    start = 0,
    end = body.length,
  ): void {
    const own = Buffer.from(body.subarray(start, end))
    const fail = (reason: 'deadline' | 'closed'): void => callback({ kind: 'failed', reason, detail: '' })
    if (!this.#stage.alive.has(peer)) return this.#stage.deliver(() => fail('closed'))
    if (this.deafTo.has(peer)) return this.#stage.after(deadlineMs, () => fail('deadline'))
    this.#stage.deliver(() => {
      const arrival = new Arrival()
      arrival.set(1, fields, own, 0, own.length)
      const from = {
        peer: { id: this.id },
        fencing: new LinkFencing(),
        answer: (_correlation: number, words: readonly unknown[], bytes?: Buffer, at = 0, to = 0) => {
          const answer = new Answer()
          const body = Buffer.from(bytes?.subarray(at, to) ?? [])
          answer.set(1, words, body, 0, body.length)
          this.#stage.deliver(() => callback(answer))
        },
        fail: () => this.#stage.deliver(() => fail('closed')),
        flush() {},
      }
      this.#stage.node(peer).#bound.handlerOf(verb.number)!(from as unknown as Correspondent, arrival)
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
