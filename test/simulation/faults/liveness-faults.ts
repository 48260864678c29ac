/*
 * Injects the seeded faults of a liveness run (liveness.ts), and records which nodes and links remain healthy.
 *
 * Faults never heal during the run. Only `restart`, `resize`, `join`, `leave`, `failover` and `rollback` are events that end by themselves.
 */
import { DISK_FAULTS, type DiskFault } from '../../support/simulated-disk.ts'
import type { SimulatedRandom } from '../../support/simulated-random.ts'
import type { GroundTruth } from '../checkers/liveness-oracle.ts'
import { type DataMesh, nameOf } from '../harness/data-mesh.ts'
import { LONG_SHUTDOWN_MS } from './departure-faults.ts'
import { hasSpareCopies, startResized } from './memory-changes.ts'
import { allPairs, type NodePair, PermanentFaults } from './permanent-faults.ts'
import { sendRunaway } from './runaways.ts'

/** Faults that take at least one node out. A kind is listed repeatedly to make it more likely. */
export const NODE_FAULTS = [
  ...(['split', 'deaf', 'mute', 'firewall', 'slow', 'slow', 'throttle', 'throttle'] as const),
  ...(['kill', 'power', 'freeze', 'busy', 'disk', 'disk', 'disk'] as const),
]
export const LIVENESS_FAULTS = [
  ...NODE_FAULTS,
  ...(['graph', 'graph', 'graph', 'graph', 'link', 'link', 'far', 'clock'] as const),
  ...(['restart', 'restart', 'restart', 'join', 'join', 'leave', 'failover', 'failover'] as const),
  ...(['rollback', 'rollback', 'rollback', 'rollback', 'leave-together'] as const),
  ...(['resize', 'resize'] as const),
]
export type LivenessFault = (typeof LIVENESS_FAULTS)[number]

const RESTART_MS_MAX = 15_000
const RESIZE_MS_MAX = 2000
const LEAVE_TIMEOUT_MS = 20_000
const NODES_MIN = 3
const NODES_MAX = 6
const SKEW_MS_MAX = 3_600_000

export class LivenessFaults implements GroundTruth {
  readonly network: PermanentFaults
  /** When the latest fault began, or when the last pending restart will happen. */
  lastEventMs = 0
  readonly mesh: DataMesh
  readonly #rng: SimulatedRandom
  /** Nodes whose process or network is slow or stopped. */
  readonly #slow = new Set<number>()
  readonly #badDisks = new Set<number>()
  readonly #dead = new Set<number>()

  constructor(mesh: DataMesh) {
    this.mesh = mesh
    this.#rng = mesh.world.rng
    this.network = new PermanentFaults(mesh)
  }

  isHealthy(number: number): boolean {
    return this.isResponsive(number) && !this.#badDisks.has(number)
  }

  /** Whether the node runs at full speed. Its disk may be bad. */
  isResponsive(number: number): boolean {
    return this.mesh.isActive(number) && !this.#slow.has(number)
  }

  /** Whether requests that depend on an unhealthy node may succeed at one moment and time out at the next. */
  get hasSlowNodes(): boolean {
    return this.#slow.size > 0
  }

  hasLink(a: number, b: number): boolean {
    return this.network.hasLink(a, b)
  }

  /** Injects a fault, by default at a random healthy node. Skips one that would lose acknowledged writes. */
  inject(kind: LivenessFault, target?: number): void {
    const healthy = [...this.mesh.nodes.keys()].filter((number) => this.isHealthy(number))
    if (healthy.length === 0) return
    this.lastEventMs = Math.max(this.lastEventMs, this.mesh.world.nowMs)
    this.#injectors[kind](target ?? this.#pick(healthy))
  }

  /** Kills the standbys, and then one voter. In a mesh of four or five, the survivors are no majority of the members. */
  killAllButQuorum(): void {
    const healthy = [...this.mesh.nodes.keys()].filter((number) => this.isHealthy(number))
    const isOwner = (number: number): boolean => this.mesh.nodes[number]!.mesh.roles.ownsAll
    const owners = healthy.filter(isOwner)
    const standbys = healthy.filter((number) => !isOwner(number))
    const isSharded = healthy.some((number) => !this.mesh.nodes[number]!.mesh.roles.isSinglePrimary)
    if (isSharded || owners.length < NODES_MIN || !this.mesh.canLoseNode) return
    this.lastEventMs = Math.max(this.lastEventMs, this.mesh.world.nowMs)
    for (const number of [...standbys, this.#pick(owners)]) this.#kill(number, false)
  }

  /** Ends all faults, so that the safety checks can read every key. */
  heal(): void {
    this.network.heal()
    for (const number of this.#badDisks) this.mesh.disks[number]!.recover()
    for (const number of this.#dead) this.mesh.start(number)
  }

  readonly #injectors: Readonly<Record<LivenessFault, (number: number) => void>> = {
    graph: () => this.#thinOutLinks(),
    link: (number) => this.#breakLinks([[number, this.#pick(this.#othersOf(number))]]),
    split: (number) => {
      const { length } = this.mesh.nodes
      const side = length > NODES_MIN ? [number, this.#rng.below(length)] : [number]
      this.#breakLinks(this.#pairs.filter(([a, b]) => side.includes(a) !== side.includes(b)))
    },
    deaf: (number) => {
      for (const other of this.#othersOf(number)) this.network.cutOneWay(other, number)
    },
    mute: (number) => {
      for (const other of this.#othersOf(number)) this.network.cutOneWay(number, other)
    },
    firewall: (number) => {
      for (const other of this.#othersOf(number)) this.network.reject(number, other, 'tcp')
    },
    // A node in another region is healthy.
    far: (number) => this.network.delay(number, this.#rng.between(5, 40)),
    slow: (number) => this.network.delay(this.markSlow(number), this.#rng.between(100, 1500)),
    throttle: (number) =>
      this.network.throttle(this.markSlow(number), this.#rng.between(50, 3000), this.#rng.between(20, 200)),
    freeze: (number) => this.network.freeze(this.markSlow(number)),
    busy: (number) => this.network.block(this.markSlow(number)),
    kill: (number) => this.#crash(number, false),
    power: (number) => this.#crash(number, true),
    clock: (number) => this.#shiftClock(number),
    disk: (number) => this.#breakDisk(number, this.#pick(DISK_FAULTS)),
    restart: (number) => this.#restart(number),
    rollback: (number) => sendRunaway(this.mesh, number, (text) => this.network.note(text)),
    resize: (number) => this.#resize(number),
    join: () => this.#join(),
    leave: (number) => this.#leave(number),
    'leave-together': (number) => this.#leaveTogether(number),
    failover: (number) => this.#failOver(number),
  }

  get #pairs(): NodePair[] {
    return allPairs(this.mesh.nodes.length)
  }

  #othersOf(number: number): number[] {
    return [...this.mesh.nodes.keys()].filter((other) => other !== number)
  }

  #pick<Item>(items: readonly Item[]): Item {
    return items[this.#rng.below(items.length)]!
  }

  /** Records that the node is no longer healthy, and returns its number. */
  markSlow(number: number): number {
    this.#slow.add(number)
    return number
  }

  /** Breaks about half of the links. Usually spares those without which a node would have none. */
  #thinOutLinks(): void {
    const mayIsolate = this.#rng.chance(0.2)
    const degreeOf = (number: number): number =>
      this.#othersOf(number).filter((other) => this.isHealthy(other) && this.hasLink(number, other)).length
    for (const pair of this.#pairs) {
      const isSpared = !mayIsolate && pair.some((number) => degreeOf(number) <= 1)
      if (!isSpared && this.#rng.chance(0.5)) this.#breakLinks([pair])
    }
  }

  #breakLinks(links: readonly NodePair[]): void {
    for (const [a, b] of links) {
      const way = this.#pick(['cut', 'cut', 'forward', 'backward', 'tcp', 'all'] as const)
      if (way === 'cut') this.network.cut(a, b)
      else if (way === 'forward') this.network.cutOneWay(a, b)
      else if (way === 'backward') this.network.cutOneWay(b, a)
      else this.network.reject(a, b, way)
    }
  }

  #breakDisk(number: number, fault: DiskFault): void {
    if (this.mesh.nodes[number]!.mesh.disk === undefined) return
    this.network.note(`${fault} disk at ${nameOf(number)}`)
    this.mesh.disks[number]!.impair(fault)
    this.#badDisks.add(number)
    if (fault === 'frozen') this.markSlow(number)
  }

  #shiftClock(number: number): void {
    const offsetMs = this.#rng.between(-SKEW_MS_MAX, SKEW_MS_MAX)
    this.network.note(`clock of ${nameOf(number)} ${offsetMs.toFixed(0)}`)
    this.mesh.world.stepWallClock(this.mesh.addresses[number]!, offsetMs)
  }

  #crash(number: number, isPowerLost: boolean): void {
    if (this.mesh.canLoseNode) this.#kill(number, isPowerLost)
  }

  #kill(number: number, isPowerLost: boolean): void {
    this.network.note(`${isPowerLost ? 'power of' : 'kill'} ${nameOf(number)}`)
    this.mesh.crash(number, isPowerLost)
    this.#dead.add(number)
  }

  #restart(number: number): void {
    const { world } = this.mesh
    this.#crash(number, this.#rng.chance(0.5))
    if (!this.#dead.delete(number)) return
    const startMs = world.nowMs + this.#rng.between(100, this.#rng.chance(0.5) ? 2000 : RESTART_MS_MAX)
    this.lastEventMs = Math.max(this.lastEventMs, startMs)
    world.at(startMs, () => {
      this.network.note(`restart ${nameOf(number)}`)
      this.mesh.start(number)
    })
  }

  /** A second restart may need a forced election, and so every node. It therefore happens only where all nodes are owners. */
  #resize(number: number, canLoseNode = this.mesh.canLoseNode): void {
    const { mesh } = this
    if (!canLoseNode) return
    this.network.note(`kill ${nameOf(number)}`)
    mesh.crash(number, false)
    const startMs = mesh.world.nowMs + this.#rng.between(100, RESIZE_MS_MAX)
    this.lastEventMs = Math.max(this.lastEventMs, startMs)
    mesh.world.at(startMs, () => {
      const maxmemory = startResized(mesh, number, (primary) => {
        if (!this.isHealthy(primary)) return
        const mayRestart = mesh.nodes.length === NODES_MIN && hasSpareCopies(mesh, primary)
        if (mayRestart && this.#rng.chance(0.6)) this.#resize(primary, true)
        else this.inject('failover', primary)
      })
      this.network.note(`restart ${nameOf(number)} with maxmemory ${maxmemory}`)
    })
  }

  /** The new node often lacks some links from the start. */
  #join(): void {
    if (this.mesh.nodes.length >= NODES_MAX) return
    const number = this.mesh.addNode()
    this.network.note(`join ${nameOf(number)}`)
    this.#breakLinks(this.#pairs.filter((pair) => pair.includes(number) && this.#rng.chance(0.2)))
  }

  #leave(number: number): void {
    const active = [...this.mesh.nodes.keys()].filter((other) => this.mesh.isActive(other))
    if (active.length <= NODES_MIN || !this.mesh.canLoseNode) return
    this.network.note(`leave ${nameOf(number)}`)
    this.mesh.leave(number, LEAVE_TIMEOUT_MS)
  }

  /** The other faults may keep the two from finishing until the run heals. */
  #leaveTogether(first: number): void {
    const active = [...this.mesh.nodes.keys()].filter((other) => this.mesh.isActive(other))
    if (active.length <= NODES_MIN || !this.mesh.canLoseNode) return
    const leavers = [first, this.#pick(active.filter((other) => other !== first))]
    this.network.note(`leave ${leavers.map(nameOf).join(' ')} together`)
    for (const number of leavers) this.mesh.leave(number, LONG_SHUTDOWN_MS)
  }

  #failOver(number: number): void {
    const target = this.#pick(this.mesh.up)
    this.network.note(`failover to ${target.name} at ${nameOf(number)}`)
    // A refusal is as valid as a success: neither may leave the mesh without a primary.
    this.mesh.nodes[number]!.mesh.failover.request(target.mesh.settings.id, this.#rng.chance(0.3), () => {})
  }
}
