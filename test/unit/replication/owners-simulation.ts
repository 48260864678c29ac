/*
 * Simulates several owners of the same slots, each with the production `MeshReplication`. The test controls
 * message delay and loss, link failures and crashes, and delivers effects itself to the nodes it chooses. Time is
 * virtual, and a run is deterministic for a given seed.
 */

import type { OwnersTable } from '../../../src/replication/ownership/owners-table.ts'
import { SERVING } from '../../../src/replication/ownership/slot-roles.ts'
import type { ApplyResult } from '../../../src/replication/writes/replica.ts'
import { Barrier } from '../../../src/replication/writes/reply-barrier.ts'
import { slotOf } from '../../../src/store/index/hash-slot.ts'
import { KeyState } from '../../../src/store/key-state.ts'
import { type VerbSpec, verbs } from '../../../src/transport/verbs.ts'
import type { MessagePool } from '../../support/message-pool.ts'
import { Prng } from '../../support/prng.ts'
import { type ProtocolEnvironment, ProtocolNode } from '../../support/protocol-node.ts'
import { roundRobinOwners } from '../../support/round-robin-owners.ts'
import { Clock } from '../transport/transport-harness.ts'

const TICK_MS = 20

export function slotOfKey(key: string): number {
  return slotOf(Buffer.from(key, 'latin1'), 0, key.length)
}

/** Returns a key whose first owner is node number `first`. */
export function keyOf(simulation: OwnersSimulation, first: number, from = 0): string {
  for (let i = from; ; i++) if (simulation.firstOwner(slotOfKey(`k${i}`)) === first) return `k${i}`
}

export class SimulatedOwner extends ProtocolNode {
  readonly simulation: OwnersSimulation
  readonly space = this.node.space
  readonly keyState = new KeyState(this.space)
  readonly replica = this.replication.writes.replica
  readonly replies = this.replication.ownerReplies
  readonly claims = this.replication.claims
  readonly stalePrimaries = this.replication.stalePrimaries
  readonly transfers = this.replication.transfers
  readonly repairs = this.replication.repairs
  readonly past = this.replication.past
  readonly importing = this.replication.importing
  readonly contents = this.replication.contents
  readonly migrating = this.replication.migrating
  readonly recovery = this.replication.recovery
  readonly exchange = this.replication.exchange
  readonly hints = this.replication.hints
  readonly readIndex = this.replication.readIndex
  readonly repair = this.replication.repair
  readonly counters = this.recovery.counters
  isReady = false
  /** Only a member can announce that it is ready. */
  isMember = true
  /** The nodes that this node considers dead. */
  readonly presumedDead = new Set<string>()
  readonly waiting = new Set<number>()
  readonly recoveredSlots: number[] = []
  /** Log of sent requests. */
  readonly requests: { to: string; verb: string; bytes: number }[] = []
  #isFlushScheduled = false

  constructor(simulation: OwnersSimulation, number: number, seed: number) {
    super(simulation, `n${number}`, seed)
    this.simulation = simulation
    // A short timeout keeps scenarios with lost messages short.
    Object.assign(this.exchange, { deadlineMs: () => 200 })
  }

  protected fingerprint(): number {
    return this.simulation.fingerprint - (this.simulation.unaware.has(this.id) ? 1 : 0)
  }

  protected isPeerMember(id: string): boolean {
    return !this.presumedDead.has(id)
  }

  protected isPeerAlive(id: string): boolean {
    return !this.presumedDead.has(id) && this.simulation.isAlive(id)
  }

  protected isPeerReady(id: string): boolean {
    return this.simulation.isReady(id)
  }

  protected announceReady(): boolean {
    if (this.isMember) this.clock.after(1, () => this.simulation.announce(this))
    return this.isMember
  }

  protected waitingSlots(): Iterable<number> {
    return this.waiting
  }

  /** These nodes never stall. */
  protected mayBeReplaced(): boolean {
    return false
  }

  protected override onRecovered(slots: readonly number[]): void {
    super.onRecovered(slots)
    this.recoveredSlots.push(...slots)
  }

  protected wake(): void {
    if (this.#isFlushScheduled) return
    this.#isFlushScheduled = true
    this.clock.after(0, () => {
      this.#isFlushScheduled = false
      if (this.simulation.isRunning(this)) this.flush()
    })
  }

  flush(): void {
    this.replication.writes.flush()
    this.replication.leases.flush()
    this.replication.flush()
    this.replication.leases.flushDeferred()
    this.pool.flush()
  }

  override request(...args: Parameters<MessagePool['request']>): void {
    const [to, verb, , body, , , start = 0, end = body.length] = args
    this.requests.push({ to, verb: verb.name, bytes: end - start })
    super.request(...args)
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
    const number = ++this.simulation.batches
    const batch = {
      sender,
      number,
      previous: 0,
      floor: 0,
      isAwaited: true,
      bytes,
      start: 0,
      end: bytes.length,
    }
    return this.replication.writes.apply(batch, null)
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

  countRequests(verb: string): number {
    return this.requests.filter((one) => one.verb === verb).length
  }
}

export class OwnersSimulation implements ProtocolEnvironment {
  readonly epochMs = 1_800_000_000_000
  readonly isSinglePrimary = false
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
    this.refresh()
    this.#tick()
  }

  /** Creates a simulation whose nodes are connected and have recovered all slots. */
  static recovered(count: number, copies = Math.min(3, count)): OwnersSimulation {
    const simulation = new OwnersSimulation(count, copies)
    simulation.settle()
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

  /** Runs until all nodes are ready and may claim their slots again, or for five seconds. */
  settle(): void {
    const isSettled = (node: SimulatedOwner) => node.isReady && node.recovery.pendingCount === 0
    for (let ms = 0; ms < 5000 && !this.nodes.every(isSettled); ms += 100) this.run(100)
    this.run(200)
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
    this.refresh()
  }

  refresh(): void {
    for (const node of this.nodes) if (this.isAlive(node.id)) node.onMembers(this.table)
  }

  replace(table: OwnersTable): void {
    this.table = table
    this.fingerprint++
    this.refresh()
  }

  kill(number: number): void {
    this.#dead.add(`n${number}`)
    this.refresh()
  }

  /** Adds a node that owns nothing yet. */
  add(): SimulatedOwner {
    const node = this.#make(this.nodes.length)
    this.nodes.push(node)
    this.refresh()
    return node
  }

  /** Restarts a dead node with no data. */
  restart(number: number): SimulatedOwner {
    const node = this.#make(number)
    this.nodes[number] = node
    this.#dead.delete(node.id)
    this.refresh()
    return node
  }

  /** Reconnects a node that was only unreachable, with its data. */
  revive(number: number): void {
    this.#dead.delete(`n${number}`)
    this.refresh()
  }

  cut(a: number, b: number): void {
    this.#cut.add(`n${a} n${b}`).add(`n${b} n${a}`)
  }

  heal(): void {
    this.#cut.clear()
  }

  get nowMs(): number {
    return this.clock.nowMs
  }

  after(delayMs: number, run: () => void): void {
    this.clock.after(delayMs, run)
  }

  poolOf(id: string): MessagePool | undefined {
    return this.isAlive(id) ? this.nodes.find((node) => node.id === id)?.pool : undefined
  }

  transmit(from: string, to: string, verb: VerbSpec | undefined, arrive: () => void): void {
    // Batches come from the test, so no primary expects their acknowledgements.
    if (verb !== verbs.acknowledge) this.#later(from, to, arrive)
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
      node.replication.onTick(node.clock.monotonicMs(), 1)
      node.flush()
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
