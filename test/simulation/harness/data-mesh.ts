/*
 * A simulated mesh of full nodes, with fault injection: kill, power loss, freeze and restart.
 *
 * It has a global view that no real node has, so it can check that all nodes agree and that every acknowledged write is
 * still stored on enough owners.
 */

import { splitAddress } from '../../../gossip/index.ts'
import { ELSEWHERE, SERVING, type SlotRoles } from '../../../src/mesh/replication/roles/slot-roles.ts'
import type { TracerPort } from '../../../src/runtime/tracing/spans.ts'
import { SLOT_COUNT } from '../../../src/store/index/hash-slot.ts'
import { MemoryLease } from '../../support/memory-lease.ts'
import { SimulatedDisk } from '../../support/simulated-disk.ts'
import { SimulatedRandom } from '../../support/simulated-random.ts'
import { SimulatedWires } from '../../support/simulated-wires.ts'
import { SimulatedWorld } from '../../support/simulated-world.ts'
import { ElectionOracle } from '../checkers/election-oracle.ts'
import { ReplayOracle } from '../checkers/replay-oracle.ts'
import { areShardsSettled, describeShards, isMergeBlocked, shardFaultsOf } from '../checkers/shard-oracle.ts'
import { keysWithDifferentValues } from '../checkers/value-oracle.ts'
import { BUS_PORT, DataNode } from './data-node.ts'
import type { Deployment } from './deployments.ts'

/** How often to check whether a leaving node has stopped. */
const POLL_INTERVAL_MS = 250
const SHUTDOWN_MS = 20_000
const DISK_SALT = -14

/** Every Nth seed uses tiny flow-control limits, so that even requests and replies of a few bytes count as large. */
const TIGHT_FLOW_EVERY = 4
/** Some of those seeds also treat all peers as distant, so that faults hit clients with several fetches in flight. */
const DISTANT_FLOW_EVERY = 20

/** The most that a monotonic clock may run too fast or too slow. Read leases and freshness proofs must tolerate it. */
export const CLOCK_RATE_SPREAD = 0.02

export interface DataMeshOptions {
  readonly seed: number
  readonly size: number
  readonly replicationFactor: number
  /** Simulates a firewall that allows TCP but blocks UDP. */
  readonly areDatagramsBlocked: boolean
  /** By default each node has its name as `id`, and all nodes as seeds. */
  readonly deployment?: Deployment | undefined
  /** A node's seed addresses when there is no deployment. Defaults to the initial nodes. */
  readonly seedsOf?: (number: number) => readonly string[]
  /** Nodes added later use only the initial nodes as seeds, and do not list themselves. */
  readonly hasSameSeeds?: boolean | undefined
  readonly onLine?: ((node: string, line: string) => void) | undefined
  /** Per-node directives. Anything not set keeps its production default. */
  readonly directivesOf?: ((number: number) => Readonly<Record<string, string>>) | undefined
  readonly tracer?: TracerPort
  readonly clockRateSpread?: number | undefined
  /** For all nodes, including edge nodes (docs/internals/counters.md). */
  readonly counterStart?: number | undefined
  /** Called for each node before it starts. */
  readonly onNode?: ((node: DataNode) => void) | undefined
}

export class DataMesh {
  readonly world: SimulatedWorld
  readonly wires: SimulatedWires
  readonly options: DataMeshOptions
  /** The nodes by number; undefined while one is down. */
  readonly nodes: (DataNode | undefined)[] = []
  readonly addresses: string[]
  /** Indexed by node number. Used with `appendonly yes`. */
  readonly disks: SimulatedDisk[] = []
  /** Keys (as latin1) that a test corrupted on purpose. Divergent values for any other key are an error. */
  readonly corruptedKeys = new Set<string>()
  /** By node number. They take effect at the node's next start, and override all others. */
  readonly changedDirectives = new Map<number, Readonly<Record<string, string>>>()
  readonly powerLossesMs: number[] = []
  /** Set by a test that brings back an earlier image of a disk. */
  hasRestoredDisk = false
  /** Called when a node exits because of a disk failure. If unset, the failure is recorded in `faults`. */
  onDiskFailure: ((number: number, message: string) => void) | undefined
  /** Called for each node that starts from now on. */
  onStart: ((node: DataNode) => void) | undefined
  /** The numbers of nodes that are leaving, and of those that have left. */
  readonly #leaving = new Set<number>()
  readonly #departed = new Set<number>()
  /** IDs of departed nodes that were partitioned or timed out before handing over their slots. */
  readonly #leftWithoutHandover = new Set<string>()
  readonly #isolated = new Set<string>()
  readonly #replayOracle = new ReplayOracle()
  readonly #electionOracle = new ElectionOracle(this.nodes, (fault) => this.#faults.push(fault))
  #movesCount = 0
  /** An external lease service that is always reachable. */
  readonly #lease: MemoryLease
  /** Errors from nodes that are no longer running, scrub mismatches and unhandled disk failures. */
  readonly #faults: unknown[] = []

  constructor(options: DataMeshOptions) {
    this.options = options
    const { areDatagramsBlocked, clockRateSpread, seed } = options
    this.world = new SimulatedWorld({ seed, clockRateSpread, links: { areDatagramsBlocked } })
    this.wires = new SimulatedWires(this.world)
    const { world } = this
    this.#lease = new MemoryLease({
      monotonicMs: () => world.nowMs,
      after: (delayMs, run) => world.at(world.nowMs + delayMs, run),
    })
    this.addresses = Array.from({ length: options.size }, (_, number) => `${hostOf(number)}:${BUS_PORT}`)
    for (let number = 0; number < options.size; number++) this.start(number)
  }

  /** Number of members, running or not. */
  get size(): number {
    return this.addresses.length - this.#departed.size
  }

  get up(): DataNode[] {
    return this.nodes.filter((node) => node !== undefined)
  }

  /** Errors thrown by nodes, and mismatches reported by the scrub. */
  get reportedFaults(): unknown[] {
    return [...this.#faults, ...this.up.flatMap(faultsOf)]
  }

  /** `reportedFaults`, plus keys whose copies have the same version but different values. Reads every value. */
  get faults(): unknown[] {
    const differing = keysWithDifferentValues(this.up).filter((key) => !this.corruptedKeys.has(key))
    return [
      ...this.reportedFaults,
      ...differing.map((key) => `the copies of ${key} have one version, but different values`),
    ]
  }

  #watchScrub({ mesh, name }: DataNode): void {
    const { scrubber } = mesh.replication
    const report = scrubber.onMismatch
    scrubber.onMismatch = (mismatch) => {
      const key = mismatch.name.key.toString('latin1')
      if (!this.corruptedKeys.has(key)) this.#faults.push(`the scrub at ${name}: ${key}: ${mismatch.result}`)
      report(mismatch)
    }
  }

  /** Returns the address the node will have after a restart. */
  nextAddress(number: number): string {
    if (!this.options.deployment?.changesAddress) return this.addresses[number]!
    return `10.0.${++this.#movesCount}.${number + 1}:${BUS_PORT}`
  }

  /** Isolates the address from all nodes, including those started later. If `isCut` is false, reconnects it. */
  isolate(address: string, isCut: boolean): void {
    if (isCut) this.#isolated.add(address)
    else this.#isolated.delete(address)
    for (const other of this.addresses) this.#connect(address, other)
  }

  isIsolated(address: string): boolean {
    return this.#isolated.has(address)
  }

  #connect(a: string, b: string): void {
    if (a === b) return
    const action = this.#isolated.has(a) || this.#isolated.has(b) ? 'cut' : 'mend'
    this.world[action](a, b)
    this.world[action](b, a)
  }

  start(number: number, address = this.addresses[number]!): void {
    const { deployment, directivesOf, onLine, replicationFactor, seedsOf, size } = this.options
    const directives: Record<string, string> = {
      ...deployment?.directivesOf(number),
      ...directivesOf?.(number),
      ...this.changedDirectives.get(number),
    }
    const name = nameOf(number)
    this.addresses[number] = address
    this.#departed.delete(number)
    for (const isolated of this.#isolated) this.#connect(isolated, address)
    const host = this.world.hostAt(address)
    if (host !== undefined) this.wires.onPowerBack(host)
    this.disks[number] ??= new SimulatedDisk(new SimulatedRandom(this.options.seed, DISK_SALT, number))
    this.nodes[number] = new DataNode(this.world, this.wires, {
      name,
      disk: this.disks[number],
      onDiskFailure: (failure) => this.#onDiskFailure(number, failure),
      onNode: (node) => {
        this.#replayOracle.watch(node)
        this.#electionOracle.watch(node)
        this.options.onNode?.(node)
      },
      host: splitAddress(address).host,
      replicationFactor,
      directives,
      tracer: this.options.tracer,
      counterStart: this.options.counterStart,
      lease: directives['split-brain-strategy'] === 'lease-majority' ? this.#lease : undefined,
      isFlowTight: this.options.seed % TIGHT_FLOW_EVERY === 0,
      arePeersDistant: this.options.seed % DISTANT_FLOW_EVERY === 0,
      seeds: deployment
        ? undefined
        : (seedsOf?.(number) ??
          this.addresses.slice(0, this.options.hasSameSeeds ? size : Math.max(size, number + 1))),
      resolve: (hostname) => {
        const { dnsZoneOf, namesOf } = deployment!
        const listed = this.nodes.filter(
          (node, other) =>
            node && dnsZoneOf?.(other) === dnsZoneOf?.(number) && namesOf(other).includes(hostname),
        )
        return listed.map((node) => splitAddress(node!.address).host)
      },
      onLine: onLine && ((line) => onLine(name, line)),
    })
    this.#leftWithoutHandover.delete(this.nodes[number].mesh.settings.id)
    this.#watchScrub(this.nodes[number])
    this.onStart?.(this.nodes[number])
  }

  #onDiskFailure(number: number, failure: Error): void {
    if (this.onDiskFailure === undefined) return void this.#faults.push(failure)
    this.world.at(this.world.nowMs, () => {
      this.crash(number, false)
      this.onDiskFailure!(number, failure.message)
    })
  }

  /** Adds a new node; returns its number. */
  addNode(): number {
    const number = this.addresses.push(`${hostOf(this.addresses.length)}:${BUS_PORT}`) - 1
    this.start(number)
    return number
  }

  /** Removes the node permanently. It hands over its slots first, unless the timeout expires. */
  leave(number: number, timeoutMs: number): void {
    const { members, settings } = this.nodes[number]!.mesh
    const onExit = (): void => {
      this.#departed.add(number)
      const { leftMs, state } = members.decommission
      if (state !== 'left' || leftMs === 0) this.#leftWithoutHandover.add(settings.id)
    }
    this.terminate(number, onExit, timeoutMs)
  }

  /**
   * Simulates a forced drain, or SIGTERM without persistence. `onExit` is called once the process has exited on its
   * own.
   */
  terminate(number: number, onExit: () => void, timeoutMs = SHUTDOWN_MS): void {
    const node = this.nodes[number]!
    this.#leaving.add(number)
    node.mesh.members.decommission.begin(timeoutMs)
    const poll = (): void => {
      if (this.nodes[number] !== node) return
      if (node.mesh.membership.isRunning) return this.world.at(this.world.nowMs + POLL_INTERVAL_MS, poll)
      this.crash(number, false)
      onExit()
    }
    poll()
  }

  /** Whether a node that left without a handover is still a voter. Requests at level ALL fail meanwhile. */
  get hasDepartedVoter(): boolean {
    return this.up.some(({ mesh }) =>
      mesh.replication.memberIds.some((id) => this.#leftWithoutHandover.has(id) && !this.#isRunning(id)),
    )
  }

  #isRunning(id: string): boolean {
    return this.up.some(({ mesh }) => mesh.settings.id === id)
  }

  /** Simulates an operator running CLUSTER FORGET for every node that left permanently without a handover. */
  forgetUncleanDepartures(): void {
    for (const id of this.#leftWithoutHandover) for (const { node } of this.up) node.state.mesh.forget(id)
  }

  /**
   * Simulates an operator who runs `hypercache dissolve` for a history that has lost. Only `forget` or an old disk may cause two
   * histories, so after other faults the mesh has to do without this.
   */
  discardOverruledHistory(): void {
    if (!this.#electionOracle.hasForgotten && !this.hasRestoredDisk) return
    const conflicting = this.up.filter(({ mesh }) => mesh.replication.historyConflict !== null)
    const supportOf = ({ mesh }: DataNode): number =>
      mesh.replication.historyConflict!.isOverruled
        ? 0
        : this.up.filter(
            (other) => other.mesh.replication.host.table.historyId === mesh.replication.host.table.historyId,
          ).length
    const [loser] = conflicting.sort((a, b) => supportOf(a) - supportOf(b))
    loser?.mesh.management.dissolveEverywhere(loser.mesh.replication.historyConflict!.historyId, () => {})
  }

  crash(number: number, isPowerLost: boolean): void {
    const node = this.nodes[number]
    if (node === undefined) return
    this.#leaving.delete(number)
    this.#faults.push(...faultsOf(node))
    const address = this.addresses[number]!
    this.wires.onCrash(this.world.processAt(address), isPowerLost)
    this.world.crash(address)
    if (isPowerLost) this.powerLossesMs.push(this.world.nowMs)
    if (isPowerLost) this.disks[number]!.losePower()
    this.nodes[number] = undefined
  }

  /** Cuts the node's power. The mesh counts as stable without it, unless it is started again. */
  abandon(number: number): void {
    this.crash(number, true)
    this.#departed.add(number)
  }

  isUp(number: number): boolean {
    return this.nodes[number] !== undefined
  }

  /** Whether the node is running and not leaving. */
  isActive(number: number): boolean {
    return this.isUp(number) && !this.#leaving.has(number)
  }

  isPaused(number: number): boolean {
    return this.world.isPaused(this.addresses[number]!)
  }

  /** Number of nodes that are down, leaving, or still recovering data that they lost or cannot trust. */
  get unrecoveredCount(): number {
    let count = 0
    for (const [number, node] of this.nodes.entries()) {
      if (this.#departed.has(number)) continue
      if (
        node === undefined ||
        this.#leaving.has(number) ||
        !isRecovered(node) ||
        this.#electionOracle.isForgotten(node)
      )
        count++
    }
    return count
  }

  /** Whether one more node can lose its data without the loss of an acknowledged write. */
  get canLoseNode(): boolean {
    return this.unrecoveredCount < Math.floor((Math.min(this.options.replicationFactor, this.size) - 1) / 2)
  }

  /**
   * True if all nodes are ready and agree on owners and primaries, and every primary serves under a term that no
   * owner will refuse.
   */
  get isStable(): boolean {
    const { up } = this
    if (up.length !== this.size) return false
    const [first] = up
    for (const { mesh } of up) {
      const { replicationFactor } = mesh.members
      const ownerCount = mesh.roles.isSinglePrimary ? Math.min(replicationFactor, up.length) : up.length
      const { mode, phase } = mesh.placementController.status
      const isWaitingToMerge = phase === 'switching-to-single-primary' && isMergeBlocked(mesh)
      const isSwitching = mode !== phase && !isWaitingToMerge
      if (isSwitching || mesh.peerStatuses.isLocalSlow) return false
      if (!mesh.hasCaughtUp || mesh.roles.hasQuorumLoss || mesh.placement.members.length !== ownerCount)
        return false
      // A standby is ready before gossip has admitted it.
      if (!mesh.members.isUp) return false
      if (mesh.placement.fingerprint !== first!.mesh.placement.fingerprint) return false
      if (!mesh.replication.isSettled || !areShardsSettled(mesh)) return false
    }
    const areServed = up.every(({ mesh }) =>
      hasExpectedRoles(mesh.roles, first!.mesh.roles, mesh.settings.id),
    )
    return areServed && this.staleTermCount === 0
  }

  /**
   * Whether all links are up. A stable mesh may still have a link waiting to reconnect, and then refuses requests at
   * ALL.
   */
  get isFullyConnected(): boolean {
    const { up } = this
    return up.every(({ mesh }) => up.every((other) => mesh.peerStatuses.mayHold(other.mesh.settings.id)))
  }

  /** Number of slots for which an owner knows a higher term than the primary's, which will depose it. */
  get staleTermCount(): number {
    const { up } = this
    let count = 0
    for (let slot = 0; slot < SLOT_COUNT; slot++) {
      const primary = up[0]!.mesh.roles.primaryId(slot)
      const term = up.find(({ mesh }) => mesh.settings.id === primary)?.node.space.terms[slot] ?? 0
      if (up.some(({ mesh }) => mesh.roles.owns(slot) && mesh.replication.replicaView.termOf(slot) > term))
        count++
    }
    return count
  }

  /** Returns the slots whose owners differ in their entries. */
  slotsThatDiffer(): number[] {
    const differing: number[] = []
    const { up } = this
    for (let slot = 0; slot < SLOT_COUNT; slot++) {
      let first: DataNode | undefined
      for (const node of up) {
        if (!node.mesh.roles.owns(slot)) continue
        first ??= node
        if (haveSameDigest(first, node, slot)) continue
        differing.push(slot)
        break
      }
    }
    return differing
  }

  /** Names two nodes that are both up although each has removed the other, if such a pair exists. */
  get splitBrainPair(): string | undefined {
    // The side with most voters forms a member list of its own, unless the operator chose a strategy.
    const strategy = this.up[0]?.node.state.config.text('split-brain-strategy')
    if (strategy === 'keep-majority') return undefined
    const members = this.up
      .map(({ mesh }) => mesh.membership)
      .filter(({ generation }) => generation.agreement.status === 'up')
    for (const a of members) {
      for (const b of members) {
        const isMutual = a.self.id < b.self.id && hasRemoved(a, b) && hasRemoved(b, a)
        if (isMutual) return `${a.self.id} and ${b.self.id}`
      }
    }
    return undefined
  }

  /** Returns a human-readable summary of each node's state. */
  describe(): string {
    const summaries = this.nodes.map(
      (node, number) => `${nameOf(number)} ${node === undefined ? 'down' : describeShards(node.mesh)}`,
    )
    return `${summaries.join('; ')}; slots with a stale term ${this.up.length === 0 ? 0 : this.staleTermCount}`
  }
}

type Member = DataNode['mesh']['membership']

function hasRemoved(a: Member, b: Member): boolean {
  return (a.generation.agreement.state.removals.get(b.self.id)?.generation ?? -1) >= b.self.generation
}

/** Whether the node sees the `expected` primaries and serves every slot it is the primary of. */
function hasExpectedRoles(actual: SlotRoles, expected: SlotRoles, selfId: string): boolean {
  for (let slot = 0; slot < SLOT_COUNT; slot++) {
    const primaryId = actual.primaryId(slot)
    const role = primaryId === selfId ? SERVING : ELSEWHERE
    if (primaryId !== expected.primaryId(slot) || actual.roles[slot] !== role) return false
  }
  return true
}

function haveSameDigest(a: DataNode, b: DataNode, slot: number): boolean {
  const { sums } = a.node.space.digest
  const other = b.node.space.digest.sums
  return sums[2 * slot] === other[2 * slot] && sums[2 * slot + 1] === other[2 * slot + 1]
}

function isRecovered({ mesh }: DataNode): boolean {
  return mesh.hasCaughtUp && mesh.replication.missingCount === 0
}

function faultsOf({ faults, mesh, name }: DataNode): unknown[] {
  return [...faults, ...shardFaultsOf(mesh).map((fault) => `${name}: ${fault}`)]
}

function hostOf(number: number): string {
  return `10.0.0.${number + 1}`
}

export function nameOf(number: number): string {
  return `n${number}`
}
