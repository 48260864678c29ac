/*
 * Simulates several owners of the same slots, each with the full set of replication components. The test controls
 * message delay and loss, link failures and crashes, and delivers effects itself to the nodes it chooses. Time is
 * virtual, and a run is deterministic for a given seed.
 */

import { areFields } from '../../../gossip/index.ts'
import { Args } from '../../../resp/index.ts'
import { Config } from '../../../src/config/index.ts'
import { Log } from '../../../src/log/log.ts'
import { MeshAntiEntropy } from '../../../src/mesh/anti-entropy.ts'
import { Node } from '../../../src/node/node.ts'
import type { ExchangeDeps, OwnerDeps } from '../../../src/replication/owner-queries/key-pull.ts'
import { OwnerReplies } from '../../../src/replication/owner-queries/owner-replies.ts'
import { Claims } from '../../../src/replication/ownership/claims.ts'
import { CompleteSlots } from '../../../src/replication/ownership/complete-slots.ts'
import type { OwnersTable } from '../../../src/replication/ownership/owners-table.ts'
import { PastOwners } from '../../../src/replication/ownership/past-owners.ts'
import { SERVING, SlotRoles } from '../../../src/replication/ownership/slot-roles.ts'
import {
  type PeerPort,
  READ_AUTHORITATIVE,
  READ_ENTRIES,
  writeKeyName,
} from '../../../src/replication/peer-port.ts'
import { ReadIndex } from '../../../src/replication/reads/read-index.ts'
import { ImportingSlots } from '../../../src/replication/rebalance/importing-slots.ts'
import { MigratingSlots } from '../../../src/replication/rebalance/migrating-slots.ts'
import { PushQueue } from '../../../src/replication/rebalance/push-queue.ts'
import { SlotStreamSource } from '../../../src/replication/rebalance/slot-stream.ts'
import { SlotRecovery } from '../../../src/replication/recovery/slot-recovery.ts'
import { StalePrimaryNotices } from '../../../src/replication/recovery/stale-primary-notice.ts'
import { Hints } from '../../../src/replication/writes/hinted-handoff.ts'
import { type ApplyResult, Replica } from '../../../src/replication/writes/replica.ts'
import { Barrier } from '../../../src/replication/writes/reply-barrier.ts'
import { Transfers } from '../../../src/replication/writes/transfers.ts'
import { createInternalSession } from '../../../src/session/internal-session.ts'
import type { NodePorts } from '../../../src/session/node-state.ts'
import { ByteWriter } from '../../../src/store/byte-writer.ts'
import { slotOf } from '../../../src/store/index/hash-slot.ts'
import { KeyState } from '../../../src/store/key-state.ts'
import type { Keyspace } from '../../../src/store/keyspace.ts'
import { Tombstones } from '../../../src/store/tombstones.ts'
import {
  type Callback,
  IncomingFrame,
  type PeerChannel,
  PeerReply,
} from '../../../src/transport/link-ports.ts'
import { Verbs } from '../../../src/transport/verb-handlers.ts'
import { type VerbSpec, verbs } from '../../../src/transport/verbs.ts'
import { NO_LEASES } from '../../support/no-leases.ts'
import { Prng } from '../../support/prng.ts'
import { roundRobinOwners } from '../../support/round-robin-owners.ts'
import { Clock } from '../transport/transport-harness.ts'

const WALL_MS = 1_800_000_000_000
const TICK_MS = 20

export function slotOfKey(key: string): number {
  return slotOf(Buffer.from(key, 'latin1'), 0, key.length)
}

/** Returns a key whose first owner is node number `first`. */
export function keyOf(simulation: OwnersSimulation, first: number, from = 0): string {
  for (let i = from; ; i++) if (simulation.firstOwner(slotOfKey(`k${i}`)) === first) return `k${i}`
}

export class SimulatedOwner implements PeerPort {
  readonly id: string
  readonly simulation: OwnersSimulation
  /** True if background work would delay clients. */
  isServing = false
  readonly verbs = new Verbs()
  readonly node: Node
  readonly space: Keyspace
  readonly tombstones: Tombstones
  readonly roles: SlotRoles
  readonly claims = new Claims((slot, term) => this.replica.onInformed(slot, term))
  readonly stalePrimaries: StalePrimaryNotices
  readonly replica: Replica
  readonly transfers: Transfers
  readonly repairs: PushQueue
  readonly past = new PastOwners()
  readonly importing: ImportingSlots
  readonly contents: SlotStreamSource
  readonly migrating: MigratingSlots
  readonly recovery: SlotRecovery
  readonly exchange: ExchangeDeps
  readonly deps: OwnerDeps
  readonly hints: Hints
  readonly readIndex: ReadIndex
  readonly replies: OwnerReplies
  readonly repair: MeshAntiEntropy
  /** If 0, repair runs only when the test requests it. */
  repairIntervalMs = 0
  /** The offset of this node's wall clock. */
  skewMs = 0
  /** How far the clock advances on each read while migrating slots are dropped, and the number of reads so far. */
  clockStepUs = 0
  clockReads = 0
  readonly session = createInternalSession()
  readonly keyState: KeyState
  isReady = false
  /** Only a member can announce that it is ready. */
  isMember = true
  /** The nodes that this node considers dead. */
  readonly presumedDead = new Set<string>()
  readonly waiting = new Set<number>()
  readonly recoveredSlots: number[] = []
  /** Slots for which this node reports pending pulls (effects waiting for full entries). */
  readonly pulling = new Set<number>()
  /** Log of sent requests. */
  readonly requests: { to: string; verb: string; bytes: number }[] = []
  hasWoken = false

  constructor(simulation: OwnersSimulation, number: number, seed: number) {
    this.simulation = simulation
    this.id = `n${number}`
    const random = new Prng(seed)
    const ports = {
      wallMs: () => this.wallMs(),
      monotonicUs: () => simulation.clock.nowMs * 1000,
      random32: () => random.bits(),
      secret32: () => random.bits(),
      every: () => {},
    }
    const log = new Log({ sink: () => {}, nowMs: () => simulation.clock.nowMs })
    this.node = new Node(new Config(), log, ports as unknown as NodePorts, '0'.repeat(40))
    this.space = this.node.space
    this.node.effects.isOn = true
    this.tombstones = new Tombstones(this.space, ports.monotonicUs)
    this.space.tombstones = this.tombstones
    this.keyState = new KeyState(this.space)
    this.roles = this.#makeRoles()
    this.replica = new Replica(this.space, this.node.replay, {
      pull: (owner, _slot, database, key) => this.#pull(owner, database, key),
      noteTerm: (slot, term) => this.#noteTerm(slot, term),
      acknowledge: () => {},
      isComplete: (slot) => this.recovery.isComplete(slot),
    })
    const wallMs = () => this.wallMs()
    const monotonicMs = () => simulation.clock.nowMs
    const after = (delayMs: number, run: () => void) => simulation.clock.after(delayMs, run)
    const clock = { monotonicMs, pausableMs: monotonicMs, wallMs, after }
    const { claims, past, replica, roles, space } = this
    const context = {
      selfId: this.id,
      node: this.node.state,
      effects: this.node.effects,
      peers: this,
      handlers: this.verbs,
      completeSlots: new CompleteSlots(),
      claims,
      clock,
      past,
      roles,
      space,
      fingerprint: () => simulation.fingerprint - (simulation.unaware.has(this.id) ? 1 : 0),
      isPeerAlive: (peerId: string) => !this.presumedDead.has(peerId) && simulation.isAlive(peerId),
      isServing: () => this.isServing,
      wake: () => this.#wake(),
      admitEffects: (slot: number, senderId: string, term: number) =>
        claims.promiseIfCurrent(slot, senderId, term),
      noteTerm: (slot: number, term: number) => this.#noteTerm(slot, term),
      onPreempted: (slots: readonly number[]) => this.recovery.onPreempted(slots),
    }
    this.transfers = new Transfers(context, replica)
    const counters = { pages: 0, keysPulled: 0, keysPushed: 0, bytesPulled: 0 }
    const exchange = { space, replica, peers: this, wallMs, deadlineMs: () => 200, counters }
    this.exchange = exchange
    const { transfers } = this
    const deps = { ...context, replica, transfers, exchange }
    this.deps = deps
    this.stalePrimaries = new StalePrimaryNotices({ ...deps, fingerprint: () => simulation.fingerprint })
    this.repairs = new PushQueue(deps)
    this.contents = new SlotStreamSource(deps)
    this.importing = new ImportingSlots(exchange, { monotonicMs, after, waitingSlots: () => this.waiting })
    const slowClock = {
      ...clock,
      monotonicMs: () => monotonicMs() + (this.clockStepUs * this.clockReads++) / 1000,
    }
    this.migrating = new MigratingSlots({ ...deps, clock: slowClock })
    const takenOver: number[] = []
    this.recovery = new SlotRecovery({
      ...deps,
      repairs: this.repairs,
      importing: this.importing,
      isPeerAlive: (peerId) => !this.presumedDead.has(peerId),
      isMember: (peerId) => !this.presumedDead.has(peerId),
      takeOver: (start, end) => {
        if (takenOver.length === 0)
          simulation.clock.after(0, () => this.recovery.onTakenOver(takenOver.splice(0)))
        for (let slot = start; slot < end; slot++) takenOver.push(slot)
      },
      waitingSlots: () => this.waiting,
      onRecovered: (slots) => {
        for (const slot of slots) roles.noteRecovered(slot)
        this.recoveredSlots.push(...slots)
      },
      onAllComplete: () => {
        if (this.isMember) simulation.clock.after(1, () => simulation.announce(this))
        return this.isMember
      },
    })
    this.hints = new Hints(transfers, {
      ...deps,
      repair: (peerId, done) => this.repair.antiEntropy.repairPeer(peerId, done),
    })
    this.readIndex = new ReadIndex({
      orphans: { mayExist: false },
      ...deps,
      // The test delivers effects, so none are in flight.
      batches: { hasTouched: false, forgetTouched() {}, joinWaiting() {}, touchUncommitted() {} },
      readRepair: { compare() {} },
      resolvePossiblyDeleted: (key, done) => this.repair.zombieCheck.resolve([key], done),
    })
    this.replies = new OwnerReplies({
      ...deps,
      leases: NO_LEASES,
      migrating: this.migrating,
      hasPulls: (slot) => this.pulling.has(slot),
    })
    this.repair = new MeshAntiEntropy({
      ...deps,
      recovery: this.recovery,
      intervalMs: () => this.repairIntervalMs,
      isAnyBehind: () => false,
      followsPrimary: () => false,
    })
  }

  wallMs(): number {
    return WALL_MS + this.simulation.clock.nowMs + this.skewMs
  }

  get counters() {
    return this.recovery.counters
  }

  #makeRoles(): SlotRoles {
    const liveness = {
      mayBePrimary: (id: string) => !this.presumedDead.has(id) && this.simulation.isReady(id),
      mayHold: (id: string) => !this.presumedDead.has(id) && this.simulation.isAlive(id),
      lastSeenMs: () => this.simulation.clock.nowMs,
    }
    const events = {
      onRecovering: (slots: readonly number[]) => this.recovery.onRecovering(slots),
      onLost: (slots: readonly number[]) => this.recovery.onLost(slots),
    }
    return new SlotRoles(this.id, liveness, events, () => 1000)
  }

  #noteTerm(slot: number, term: number): boolean {
    if (!this.claims.isPossible(slot, term)) return false
    const isNewTerm = this.claims.learn(slot, term)
    if (isNewTerm && this.roles.roles[slot] === SERVING) this.recovery.onPreempted([slot])
    return true
  }

  #wake(): void {
    if (this.hasWoken) return
    this.hasWoken = true
    this.simulation.clock.after(0, () => {
      this.hasWoken = false
      this.readIndex.flush()
    })
  }

  #pull(owner: string, database: number, key: Buffer): void {
    const body = new ByteWriter()
    writeKeyName({ database, key }, body)
    const fields = [READ_ENTRIES | READ_AUTHORITATIVE]
    this.request(owner, verbs.read, fields, body.copy(), 200, (outcome) => {
      const bytes = outcome.kind === 'reply' ? outcome.body : null
      this.replica.onPulled(database, key, bytes, this.wallMs())
    })
  }

  request(
    peerId: string,
    verb: VerbSpec,
    fields: readonly unknown[],
    body: Buffer,
    deadlineMs: number,
    callback: Callback,
    start = 0,
    end = body.length,
  ): void {
    this.requests.push({ to: peerId, verb: verb.name, bytes: end - start })
    if (!areFields(verb.fields, fields)) throw new Error(`this is no ${verb.name}`)
    const copy = Buffer.from(body.subarray(start, end))
    this.simulation.sendRequest(this, peerId, verb, fields, copy, deadlineMs, callback)
  }

  run(request: string): string {
    const { executor, dispatch } = this.node
    executor.beginTurn(this.wallMs())
    dispatch.onRequest(this.session, Args.from(...request.split(' ')))
    executor.endTurn()
    const reply = this.session.writer.detach().toString('latin1')
    this.session.writer.reset(true)
    return reply
  }

  effectsOf(request: string): Buffer {
    this.node.effects.out.clear()
    this.run(request)
    const bytes = this.node.effects.out.copy()
    this.node.effects.out.clear()
    return bytes
  }

  /** Applies effects as if another node had sent them. */
  applyEffects(sender: string, bytes: Buffer): ApplyResult {
    const admit = (slot: number, term: number) => {
      const isOurs = this.roles.roles[slot] === SERVING
      const isAccepted = this.roles.owns(slot) && this.claims.promiseIfCurrent(slot, sender, term)
      if (isAccepted && isOurs) this.recovery.onPreempted([slot])
      return isAccepted
    }
    const number = ++this.simulation.batches
    return this.replica.onEffects(
      { sender, number, previous: 0, floor: 0, bytes, start: 0, end: bytes.length },
      admit,
      this.wallMs(),
    )
  }

  /** Runs a quorum read of the key; returns its result. */
  read(key: string): string[] {
    const outcomes: string[] = []
    const barrier = new Barrier(false, {
      onConfirmed: () => void outcomes.push('confirmed'),
      onUnconfirmed: () => void outcomes.push('refused'),
    })
    this.space.nowMs = this.wallMs()
    this.readIndex.note(0, Buffer.from(key, 'latin1'), 0, key.length, slotOfKey(key), false)
    this.readIndex.join(barrier)
    barrier.seal()
    return outcomes
  }

  lookup(key: string): KeyState {
    this.space.nowMs = this.wallMs()
    const bytes = Buffer.from(key, 'latin1')
    this.keyState.load(0, bytes, 0, bytes.length)
    return this.keyState
  }

  get(key: string): string {
    return this.run(`GET ${key}`).split('\r\n')[1] ?? ''
  }

  has(key: string): boolean {
    return this.lookup(key).presence === 'entry'
  }

  serves(key: string): boolean {
    return this.roles.roles[slotOfKey(key)] === SERVING
  }

  onOwners(): void {
    this.past.follow(this.roles.table)
    this.migrating.onOwners()
    this.recovery.onOwners()
  }

  countRequests(verb: string): number {
    return this.requests.filter((one) => one.verb === verb).length
  }
}

export class OwnersSimulation {
  readonly clock = new Clock()
  readonly nodes: SimulatedOwner[] = []
  readonly random: Prng
  table: OwnersTable
  fingerprint = 1
  batches = 0
  lossRate = 0
  latencyMs = 1
  /** Extra delay for messages sent by these nodes. */
  readonly extraDelayMs = new Map<string, number>()
  /** These nodes do not know the new owners yet, and refuse queries about slots. */
  readonly unaware = new Set<string>()
  /** Nodes that act as if they were still importing other slots, and so do not announce readiness. */
  readonly busy = new Set<string>()
  readonly #dead = new Set<string>()
  readonly #cut = new Set<string>()
  #generation = 0

  constructor(count: number, copies = Math.min(3, count), seed = 1) {
    this.random = new Prng(seed)
    for (let number = 0; number < count; number++) this.nodes.push(this.#make(number))
    this.table = tableOf(this.nodes, copies)
    this.refresh(true)
    this.#tick()
  }

  /** Creates a simulation whose nodes are connected and have recovered all slots. */
  static recovered(count: number, copies = Math.min(3, count)): OwnersSimulation {
    const simulation = new OwnersSimulation(count, copies)
    simulation.run(200)
    for (const node of simulation.nodes) {
      if (!node.isReady || node.recovery.pendingCount > 0) throw new Error(`${node.id} has not settled`)
      node.requests.length = 0
      node.recoveredSlots.length = 0
    }
    return simulation
  }

  run(ms: number): void {
    this.clock.run(ms)
  }

  isAlive(id: string): boolean {
    return !this.#dead.has(id)
  }

  isReady(id: string): boolean {
    return this.isAlive(id) && this.nodes.find((node) => node.id === id)?.isReady === true
  }

  firstOwner(slot: number): number {
    return this.table.owners[slot * this.table.copies]!
  }

  announce(node: SimulatedOwner): void {
    if (!this.isAlive(node.id) || !this.nodes.includes(node) || this.busy.has(node.id)) return
    node.isReady = true
    this.refresh(false)
  }

  refresh(isNewTable: boolean): void {
    for (const node of this.nodes) {
      if (!this.isAlive(node.id)) continue
      node.roles.update(this.table, this.clock.nowMs)
      if (isNewTable) node.onOwners()
      node.repair.antiEntropy.onMembers()
    }
  }

  replace(table: OwnersTable): void {
    this.table = table
    this.fingerprint++
    this.refresh(true)
  }

  kill(number: number): void {
    this.#dead.add(`n${number}`)
    this.refresh(false)
  }

  /** Adds a node that owns nothing yet. */
  add(): SimulatedOwner {
    const node = this.#make(this.nodes.length)
    this.nodes.push(node)
    this.refresh(false)
    return node
  }

  /** Restarts a dead node with no data. */
  restart(number: number): SimulatedOwner {
    const node = this.#make(number)
    this.nodes[number] = node
    this.#dead.delete(node.id)
    this.refresh(false)
    node.onOwners()
    return node
  }

  /** Reconnects a node that was only unreachable, with its data. */
  revive(number: number): void {
    this.#dead.delete(`n${number}`)
    this.refresh(false)
  }

  cut(a: number, b: number): void {
    this.#cut.add(`n${a} n${b}`).add(`n${b} n${a}`)
  }

  heal(): void {
    this.#cut.clear()
  }

  sendRequest(
    from: SimulatedOwner,
    to: string,
    verb: VerbSpec,
    fields: readonly unknown[],
    body: Buffer,
    deadlineMs: number,
    callback: Callback,
  ): void {
    let isPending = true
    const fail = (reason: 'deadline' | 'closed' | 'refused', detail = '') => {
      if (!isPending) return
      isPending = false
      if (this.isRunning(from)) callback({ kind: 'failed', reason, detail })
    }
    if (this.#dead.has(to)) return this.clock.after(0, () => fail('closed'))
    this.clock.after(deadlineMs, () => fail('deadline'))
    const arrive = () => {
      const node = this.nodes.find(({ id }) => id === to)
      if (node === undefined || !this.isRunning(node)) return
      const peer = {
        id: from.id,
        generation: 1,
        address: '',
        linkSerial: 0,
        isEdge: false,
        edgeUser: undefined,
        isTracing: false,
      }
      const correspondent = {
        peer,
        send: () => false,
        request: () => {},
        fail: (_correlation: number, detail: string) =>
          this.#later(to, from.id, () => fail('refused', detail)),
        reply: (_correlation: number, replyFields: readonly unknown[], bytes = body, start = 0, end = 0) => {
          const copy = Buffer.from(bytes.subarray(start, end))
          if (!areFields(verb.reply!.fields, replyFields))
            throw new Error(`this does not answer ${verb.name}`)
          this.#later(to, from.id, () => {
            if (!isPending || !this.isRunning(from)) return
            isPending = false
            const reply = new PeerReply()
            reply.set(1, replyFields, copy, 0, copy.length)
            callback(reply)
          })
        },
      }
      const arrival = new IncomingFrame()
      arrival.set(1, fields, body, 0, body.length)
      node.verbs.handlerOf(verb.number)!(correspondent as unknown as PeerChannel, arrival)
    }
    this.#later(from.id, to, arrive)
  }

  sendEffects(from: SimulatedOwner, to: SimulatedOwner, bytes: Buffer): void {
    this.#later(from.id, to.id, () => void to.applyEffects(from.id, bytes))
  }

  isRunning(node: SimulatedOwner): boolean {
    return this.isAlive(node.id) && this.nodes.includes(node)
  }

  #later(from: string, to: string, run: () => void): void {
    if (this.#cut.has(`${from} ${to}`) || this.random.chance(this.lossRate)) return
    this.clock.after(this.latencyMs + (this.extraDelayMs.get(from) ?? 0), run)
  }

  #make(number: number): SimulatedOwner {
    return new SimulatedOwner(this, number, 1000 * ++this.#generation + number)
  }

  #tick(): void {
    for (const node of this.nodes) {
      if (!this.isAlive(node.id)) continue
      node.importing.onTick()
      node.stalePrimaries.onTick(this.clock.nowMs)
      node.recovery.onTick(this.clock.nowMs)
      node.migrating.onTick(this.clock.nowMs)
      node.hints.onTick(this.clock.nowMs)
      node.readIndex.onTick(this.clock.nowMs)
      node.repair.onTick(this.clock.nowMs)
    }
    this.clock.after(TICK_MS, () => this.#tick())
  }
}

export function tableOf(nodes: readonly SimulatedOwner[], copies: number): OwnersTable {
  return roundRobinOwners(
    nodes.map(({ id }) => id),
    copies,
  )
}
