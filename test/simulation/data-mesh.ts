/*
 * Data mesh: a mesh of whole nodes in one simulated world, with faults: kill, power loss, freeze, restart.
 *
 * Unlike a real node it sees all nodes at once. So it can check whether all nodes agree, and whether every confirmed
 * write is still at enough owners.
 */

import { splitAddress } from '../../gossip/index.ts'
import { SlotSummary } from '../../src/replication/owner-queries/slot-summary.ts'
import { ELSEWHERE, SERVING, type SlotRoles } from '../../src/replication/ownership/slot-roles.ts'
import { SLOT_COUNT } from '../../src/store/index/hash-slot.ts'
import type { TracerPort } from '../../src/tracing/spans.ts'
import { MemoryLease } from '../support/memory-lease.ts'
import { SimulatedDisk } from '../support/simulated-disk.ts'
import { SimulatedRandom } from '../support/simulated-random.ts'
import { SimulatedWires } from '../support/simulated-wires.ts'
import { SimulatedWorld } from '../support/simulated-world.ts'
import { BUS_PORT, DataNode } from './data-node.ts'
import type { Deployment } from './deployments.ts'
import { keysWithDifferentValues } from './value-oracle.ts'

/** The interval of the check whether a leaving node is gone. */
const LOOK_MS = 250
const SHUTDOWN_MS = 20_000
const DISK_SALT = -14

/** With one of this many seeds, requests and replies of a few bytes already count as long. */
const TIGHT_FLOW_EVERY = 4

export interface DataMeshOptions {
  readonly seed: number
  readonly size: number
  readonly replicationFactor: number
  /** A firewall that allows only streams. */
  readonly areDatagramsBlocked: boolean
  /** By default each node has its name as `id`, and all nodes as seeds. */
  readonly deployment?: Deployment | undefined
  /** The seeds of a node without a deployment; by default the first nodes. */
  readonly seedsOf?: (number: number) => readonly string[]
  /** A node that joins is no seed itself. */
  readonly hasSameSeeds?: boolean | undefined
  readonly onLine?: ((node: string, line: string) => void) | undefined
  /** The directives of each node. All others have the defaults of the product. */
  readonly directivesOf?: ((number: number) => Readonly<Record<string, string>>) | undefined
  readonly tracer?: TracerPort
  readonly clockRateSpread?: number | undefined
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
  /** By number; used with `appendonly yes`. */
  readonly disks: SimulatedDisk[] = []
  /** The keys that a test has corrupted on purpose, as latin1. Different values of any other key are a fault. */
  readonly corruptedKeys = new Set<string>()
  readonly powerLossesMs: number[] = []
  /** A node has ended because of its disk. Without this, that is a fault. */
  onDiskFailure: ((number: number, message: string) => void) | undefined
  /** Called for each node that starts from now on. */
  onStart: ((node: DataNode) => void) | undefined
  /** The numbers of nodes that are leaving, and of those that have left. */
  readonly #leaving = new Set<number>()
  readonly #departed = new Set<number>()
  /** The ids of departed nodes that were cut off or out of time before they had handed over their slots. */
  readonly #abandoning: string[] = []
  readonly #isolated = new Set<string>()
  #movesCount = 0
  /** An address outside the mesh that is always reachable. */
  readonly #lease: MemoryLease
  /** Errors thrown by nodes that have stopped since. */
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

  /** The members, running or not. */
  get size(): number {
    return this.addresses.length - this.#departed.size
  }

  get up(): DataNode[] {
    return this.nodes.filter((node) => node !== undefined)
  }

  /** Errors that nodes have thrown, and alarms of the scrub. */
  get reportedFaults(): unknown[] {
    return [...this.#faults, ...this.up.flatMap(({ faults }) => faults)]
  }

  /** The same, and copies whose values differ under one version. This reads all values. */
  get faults(): unknown[] {
    const differing = keysWithDifferentValues(this.up).filter((key) => !this.corruptedKeys.has(key))
    return [
      ...this.reportedFaults,
      ...differing.map((key) => `the copies of ${key} have one version, but different values`),
    ]
  }

  #watchScrub({ mesh, name }: DataNode): void {
    const { scrub } = mesh.replication
    const report = scrub.onMismatch
    scrub.onMismatch = (mismatch) => {
      const key = mismatch.name.key.toString('latin1')
      if (!this.corruptedKeys.has(key)) this.#faults.push(`the scrub at ${name}: ${key}: ${mismatch.result}`)
      report(mismatch)
    }
  }

  /** The address at which this node would start again. */
  nextAddress(number: number): string {
    if (!this.options.deployment?.changesAddress) return this.addresses[number]!
    return `10.0.${++this.#movesCount}.${number + 1}:${BUS_PORT}`
  }

  /** Cuts the address off from all nodes, also from those that start later, or ends that. */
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
    const act = this.#isolated.has(a) || this.#isolated.has(b) ? 'cut' : 'mend'
    this.world[act](a, b)
    this.world[act](b, a)
  }

  start(number: number, address = this.addresses[number]!): void {
    const { deployment, directivesOf, onLine, replicationFactor, seedsOf, size } = this.options
    const directives: Record<string, string> = {
      ...deployment?.directivesOf(number),
      ...directivesOf?.(number),
    }
    const name = nameOf(number)
    this.addresses[number] = address
    for (const isolated of this.#isolated) this.#connect(isolated, address)
    const host = this.world.hostAt(address)
    if (host !== undefined) this.wires.onPowerBack(host)
    this.disks[number] ??= new SimulatedDisk(new SimulatedRandom(this.options.seed, DISK_SALT, number))
    this.nodes[number] = new DataNode(this.world, this.wires, {
      name,
      disk: this.disks[number],
      onDiskFailure: (failure) => this.#onDiskFailure(number, failure),
      onNode: this.options.onNode,
      host: splitAddress(address).host,
      replicationFactor,
      directives,
      tracer: this.options.tracer,
      lease: directives['split-brain-strategy'] === 'lease-majority' ? this.#lease : undefined,
      isFlowTight: this.options.seed % TIGHT_FLOW_EVERY === 0,
      seeds: deployment
        ? undefined
        : (seedsOf?.(number) ??
          this.addresses.slice(0, this.options.hasSameSeeds ? size : Math.max(size, number + 1))),
      resolve: (word) => {
        const listed = this.nodes.filter((node, other) => node && deployment!.namesOf(other).includes(word))
        return listed.map((node) => splitAddress(node!.address).host)
      },
      onLine: onLine && ((line) => onLine(name, line)),
    })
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
  grow(): number {
    const number = this.addresses.push(`${hostOf(this.addresses.length)}:${BUS_PORT}`) - 1
    this.start(number)
    return number
  }

  /** The node hands over its slots and leaves for good, or leaves without that when its time is over. */
  leave(number: number, patienceMs: number): void {
    const { members, settings } = this.nodes[number]!.mesh
    const onGone = (): void => {
      this.#departed.add(number)
      const { leftMs, state } = members.decommission
      if (state !== 'gone' || leftMs === 0) this.#abandoning.push(settings.id)
    }
    this.terminate(number, onGone, patienceMs)
  }

  /** SIGTERM. `onGone` is called when the process has ended by itself. */
  terminate(number: number, onGone: () => void, patienceMs = SHUTDOWN_MS): void {
    const node = this.nodes[number]!
    this.#leaving.add(number)
    node.mesh.members.decommission.begin(patienceMs)
    const look = (): void => {
      if (this.nodes[number] !== node) return
      if (node.mesh.membership.isRunning) return this.world.at(this.world.nowMs + LOOK_MS, look)
      this.crash(number, false)
      onGone()
    }
    look()
  }

  /** The operator sends CLUSTER FORGET for every node that has left for good without a handover. */
  forgetAbandoning(): void {
    for (const id of this.#abandoning) for (const { node } of this.up) node.state.mesh.forget(id)
  }

  crash(number: number, isPowerLost: boolean): void {
    const node = this.nodes[number]
    if (node === undefined) return
    this.#leaving.delete(number)
    this.#faults.push(...node.faults)
    const address = this.addresses[number]!
    this.wires.onCrash(this.world.lifeAt(address), isPowerLost)
    this.world.crash(address)
    if (isPowerLost) this.powerLossesMs.push(this.world.nowMs)
    if (isPowerLost) this.disks[number]!.losePower()
    this.nodes[number] = undefined
  }

  isUp(number: number): boolean {
    return this.nodes[number] !== undefined
  }

  /** Running, and not leaving. */
  stays(number: number): boolean {
    return this.isUp(number) && !this.#leaving.has(number)
  }

  isPaused(number: number): boolean {
    return this.world.isPaused(this.addresses[number]!)
  }

  /**
   * How many nodes have lost their data or do not trust it, and have not recovered all of it yet; leaving nodes count
   * too.
   */
  get forgetfulCount(): number {
    let count = 0
    for (const [number, node] of this.nodes.entries()) {
      if (this.#departed.has(number)) continue
      if (node === undefined || this.#leaving.has(number) || !hasMemory(node)) count++
    }
    return count
  }

  /**
   * True if all nodes are ready and agree on owners and primaries, and every primary serves under a term that no
   * owner will refuse.
   */
  get isCalm(): boolean {
    const { up } = this
    if (up.length !== this.size) return false
    const [first] = up
    for (const { mesh } of up) {
      const { replicationFactor, wantedFactor } = mesh.members
      const ownerCount = mesh.roles.isTogether ? Math.min(replicationFactor, up.length) : up.length
      const { mode, phase } = mesh.placing.status
      const isSwitching = mesh.replication.placementSwitch.isSealed || (mode !== 'auto' && mode !== phase)
      if (replicationFactor !== wantedFactor || isSwitching) return false
      if (!mesh.isReady || mesh.roles.hasLapses || mesh.placement.members.length !== ownerCount) return false
      if (mesh.placement.fingerprint !== first!.mesh.placement.fingerprint) return false
      if (mesh.placement !== mesh.roles.table || mesh.replication.recovery.pendingCount > 0) return false
    }
    // Equal placements number their members equally.
    const { primaries } = first!.mesh.roles
    const areServed = up.every(({ mesh }) =>
      servesAs(mesh.roles, primaries, mesh.placement.numberOf(mesh.settings.id)),
    )
    return areServed && this.overtakenCount === 0
  }

  /** A mesh can be calm while a link waits for its next dial. Then requests at ALL are still refused. */
  get areLinked(): boolean {
    const { up } = this
    return up.every(({ mesh }) => up.every((other) => mesh.peerStatuses.mayHold(other.mesh.settings.id)))
  }

  /**
   * Slots that an owner has promised under a higher term than the primary's: the primary will have to claim them
   * again.
   */
  get overtakenCount(): number {
    const { up } = this
    let count = 0
    for (let slot = 0; slot < SLOT_COUNT; slot++) {
      const primary = up[0]!.mesh.roles.primaryId(slot)
      const term = up.find(({ mesh }) => mesh.settings.id === primary)?.node.space.terms[slot] ?? 0
      if (up.some(({ mesh }) => mesh.roles.owns(slot) && mesh.replication.claims.termOf(slot) > term)) count++
    }
    return count
  }

  /** Slots whose owners have different entries, or tombstones. */
  slotsThatDiffer(countsTombstones = true): number[] {
    const differing: number[] = []
    const own = new SlotSummary()
    const other = new SlotSummary()
    const { up } = this
    for (let slot = 0; slot < SLOT_COUNT; slot++) {
      let hasOwner = false
      for (const { mesh, node } of up) {
        if (!mesh.roles.owns(slot)) continue
        const summary = hasOwner ? other : own
        summary.measure(node.space, slot)
        if (!countsTombstones) summary.removals = 0
        hasOwner = true
        if (summary === own || own.isEqual(other)) continue
        differing.push(slot)
        break
      }
    }
    return differing
  }

  /** Two nodes that both continue although each considers the other dead. */
  get rivals(): string | undefined {
    const members = this.up
      .map(({ mesh }) => mesh.membership)
      .filter(({ life }) => life.agreement.status === 'up')
    for (const a of members) {
      for (const b of members) {
        const areBoth = a.self.id < b.self.id && hasBuried(a, b) && hasBuried(b, a)
        if (areBoth) return `${a.self.id} and ${b.self.id}`
      }
    }
    return undefined
  }

  /** The state of each node in one word, for readers. */
  describe(): string {
    const words = this.nodes.map((node, number) => {
      if (node === undefined) return `${nameOf(number)} down`
      const { replication, isReady, placement, roles } = node.mesh
      const counts = [0, 0, 0, 0]
      for (const role of roles.roles) counts[role]!++
      const { missingCount, pendingCount } = replication.recovery
      const state = `${isReady ? 'ready' : 'not ready'} of ${placement.members.length}`
      return `${nameOf(number)} ${state} serves ${counts[1]} unsettled ${counts[2]} nobody ${counts[3]} missing ${missingCount} pending ${pendingCount}${roles.hasLapses ? ' lapsed' : ''}`
    })
    return `${words.join('; ')}; promised away ${this.up.length === 0 ? 0 : this.overtakenCount}`
  }
}

type Member = DataNode['mesh']['membership']

function hasBuried(a: Member, b: Member): boolean {
  return (a.life.agreement.state.removals.get(b.self.id)?.birth ?? -1) >= b.self.birth
}

/** Whether the node sees the same primaries as `others`, and serves the slots of which it is the primary. */
function servesAs({ primaries, roles }: SlotRoles, expected: Uint16Array, self: number): boolean {
  for (let slot = 0; slot < SLOT_COUNT; slot++) {
    const number = primaries[slot]!
    if (number !== expected[slot] || roles[slot] !== (number === self ? SERVING : ELSEWHERE)) return false
  }
  return true
}

function hasMemory({ mesh }: DataNode): boolean {
  return mesh.isReady && mesh.replication.recovery.missingCount === 0
}

function hostOf(number: number): string {
  return `10.0.0.${number + 1}`
}

export function nameOf(number: number): string {
  return `n${number}`
}
