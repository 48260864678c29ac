/*
 * Base class for the nodes of protocol tests. It builds the production `MeshReplication`, and leaves the network, the
 * clock and membership to the test.
 */
import assert from 'node:assert/strict'
import { Args } from '../../resp/index.ts'
import { Config } from '../../src/config/index.ts'
import { Log } from '../../src/log/log.ts'
import { MeshReplication } from '../../src/mesh/replication.ts'
import { Node } from '../../src/node/node.ts'
import { loadEngine } from '../../src/process/lua.ts'
import type { MeshContext } from '../../src/replication/ownership/context.ts'
import { PRESENCE_MS } from '../../src/replication/ownership/failover-timing.ts'
import type { OwnersTable } from '../../src/replication/ownership/owners-table.ts'
import { SlotRoles } from '../../src/replication/ownership/slot-roles.ts'
import type { MeshClock } from '../../src/scheduling/clock.ts'
import { createInternalSession } from '../../src/session/internal-session.ts'
import type { NodePorts } from '../../src/session/node-state.ts'
import { Tombstones } from '../../src/store/tombstones.ts'
import { Verbs } from '../../src/transport/verb-handlers.ts'
import { identityOf, openPoolOptions } from '../unit/transport/transport-harness.ts'
import { type MessageNetwork, MessagePool } from './message-pool.ts'
import { Prng } from './prng.ts'

export interface ProtocolEnvironment extends MessageNetwork {
  readonly nowMs: number
  /** The wall clock time at which `nowMs` was 0. */
  readonly epochMs: number
  readonly isSinglePrimary: boolean
}

export abstract class ProtocolNode {
  readonly id: string
  readonly node: Node
  readonly clock: MeshClock
  readonly tombstones: Tombstones
  readonly roles: SlotRoles
  readonly pool: MessagePool
  readonly context: MeshContext
  readonly replication: MeshReplication
  readonly session = createInternalSession()
  /** The offset of this node's wall clock. */
  skewMs = 0
  /** Simulates slow work: how far the monotonic clock advances on each read. */
  clockStepUs = 0
  /** True if background work would delay clients. */
  isServing = false
  #driftMs = 0

  constructor(environment: ProtocolEnvironment, id: string, seed: number) {
    this.id = id
    const monotonicMs = () => environment.nowMs + (this.#driftMs += this.clockStepUs / 1000)
    const wallMs = () => environment.epochMs + environment.nowMs + this.skewMs
    this.clock = {
      monotonicMs,
      pausableMs: monotonicMs,
      wallMs,
      after: (delayMs, run) => environment.after(delayMs, run),
    }
    this.node = makeNode(this.clock, new Prng(seed))
    const { effects, space, state } = this.node
    effects.isOn = true
    space.tombstones = this.tombstones = new Tombstones(space, () => monotonicMs() * 1000)
    // Periodic repair would hide the differences that tests set up.
    this.configure('repair-interval', 0)
    this.roles = this.#makeRoles(environment.isSinglePrimary)
    this.pool = this.#makePool(environment)
    this.context = {
      selfId: id,
      isEdge: false,
      node: state,
      space,
      effects,
      roles: this.roles,
      peers: { request: (...args) => this.request(...args) },
      handlers: this.pool.context.verbs,
      clock: this.clock,
      fingerprint: () => this.fingerprint(),
      isPeerAlive: (peerId) => this.isPeerAlive(peerId),
      isServing: () => this.isServing,
      wake: () => this.wake(),
    }
    this.replication = this.#makeReplication()
  }

  protected abstract fingerprint(): number
  protected abstract isPeerMember(id: string): boolean
  protected abstract isPeerAlive(id: string): boolean
  protected abstract isPeerReady(id: string): boolean
  protected abstract announceReady(): boolean
  protected abstract waitingSlots(): Iterable<number>
  protected abstract mayBeReplaced(): boolean
  protected abstract wake(): void

  wallMs(): number {
    return this.clock.wallMs()
  }

  request(...args: Parameters<MessagePool['request']>): void {
    this.pool.request(...args)
  }

  /** Runs a command that completes on this node, and returns its raw reply. */
  run(request: string): string {
    return this.#execute(request.split(' '))
  }

  configure(directive: string, value: string | number): void {
    assert.equal(this.#execute(['CONFIG', 'SET', directive, String(value)]), '+OK\r\n')
  }

  /** Applies the current membership and these slot owners. */
  onMembers(table: OwnersTable): void {
    const { replication, roles } = this
    const isNewTable = table !== roles.table
    roles.update(table, this.clock.monotonicMs())
    if (isNewTable) {
      replication.writes.batches.onGroups(roles.groups, roles.groupOf)
      replication.onOwners()
    }
    replication.repair.antiEntropy.onMembers()
  }

  protected onRecovering(slots: readonly number[]): void {
    this.replication.leases.revokeAll()
    this.replication.recovery.onRecovering(slots)
  }

  protected onLost(slots: readonly number[]): void {
    this.replication.leases.revokeAll()
    this.replication.recovery.onLost(slots)
  }

  protected onRecovered(slots: readonly number[]): void {
    this.replication.orphans.onRecovered()
    this.replication.leases.onRecovered()
    this.roles.noteEachRecovered(slots)
    this.replication.uncommitted.onTick(this.clock.pausableMs())
  }

  #execute(args: readonly string[]): string {
    const { dispatch, executor } = this.node
    executor.beginTurn(this.wallMs())
    dispatch.onRequest(this.session, Args.from(...args))
    executor.endTurn()
    const reply = this.session.writer.detach().toString('latin1')
    this.session.writer.reset(true)
    return reply
  }

  #makeRoles(isSinglePrimary: boolean): SlotRoles {
    const liveness = {
      mayBePrimary: (id: string) => this.isPeerAlive(id) && this.isPeerReady(id),
      mayHold: (id: string) => this.isPeerAlive(id),
      lastSeenMs: this.clock.monotonicMs,
    }
    const events = {
      onRecovering: (slots: readonly number[]) => this.onRecovering(slots),
      onLost: (slots: readonly number[]) => this.onLost(slots),
    }
    return new SlotRoles(this.id, liveness, events, () => PRESENCE_MS, isSinglePrimary)
  }

  #makePool(network: MessageNetwork): MessagePool {
    const unused = () => assert.fail('a message pool opens no connections')
    const options = {
      ...openPoolOptions(this.clock.pausableMs),
      identity: { ...identityOf(this.id), generation: 0 },
      ports: { ...this.clock, random: unused, randomBytes: unused },
      wires: { dial: unused },
      events: { onLinkUp: unused, onLinkDown: unused, onUnreachable: unused },
      verbs: new Verbs(),
      log: this.node.state.log,
      wake: () => this.wake(),
      onFault: (error: unknown) => assert.fail(error as Error),
    }
    return new MessagePool(options, network)
  }

  #makeReplication(): MeshReplication {
    const isAnyDown = () => this.roles.table.members.some((id) => !this.isPeerAlive(id))
    return new MeshReplication({
      ...this.context,
      pool: this.pool,
      replay: this.node.replay,
      eviction: this.node.eviction,
      isAnyUnreachable: isAnyDown,
      isAnyMissing: isAnyDown,
      isMember: (id) => this.isPeerMember(id),
      isWritten: () => this.node.space.hlc.last > 0,
      // All nodes learn of a peer's readiness at the same time.
      onReady: () => {},
      onEpoch: () => assert.fail('the placement mode is fixed'),
      waitingSlots: () => this.waitingSlots(),
      mayBeReplaced: () => this.mayBeReplaced(),
      onRecovered: (slots) => this.onRecovered(slots),
      onDatabasesChanged() {},
      onAllComplete: () => this.announceReady(),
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
