/*
 * The random faults (random-faults.ts) after which members that are still running may be taken for gone. None of them has to lose
 * an acknowledged write, so the usual checks apply.
 */
import { isPrimary } from '../harness/data-helpers.ts'
import { type DataMesh, nameOf } from '../harness/data-mesh.ts'

export interface DepartureFaultsDeps {
  isOver(): boolean
  /** Logs a fault after which fewer nodes have the data. */
  onLoss(text: string): void
  join(): void
  freeze(number: number): void
  partition(side: readonly number[]): void
}

/** Outlasts the run, because a majority that exits before its handover takes the data with it. */
export const LONG_SHUTDOWN_MS = 600_000
/** Runs are short, and a forgotten node should rejoin during the faults. */
const BAN_MS = 4000
const POLL_MS = 100

export class DepartureFaults {
  readonly #mesh: DataMesh
  readonly #deps: DepartureFaultsDeps
  #isWaiting = false

  constructor(mesh: DataMesh, deps: DepartureFaultsDeps) {
    this.#mesh = mesh
    this.#deps = deps
  }

  leaveTogether(): void {
    const mesh = this.#mesh
    const { rng } = mesh.world
    if (this.#isWaiting || !mesh.isStable) return
    const leavers = this.#owners.slice(0, 2 + rng.below(2))
    for (let count = mesh.size - leavers.length; count < 3; count++) this.#deps.join()
    if (mesh.size - leavers.length < 2) return
    this.#isWaiting = true
    const leave = (): void => {
      this.#isWaiting = false
      if (!leavers.every((number) => mesh.isActive(number))) return
      this.#deps.onLoss(`leave ${leavers.map(nameOf).join(' ')} together`)
      for (const number of leavers) mesh.leave(number, LONG_SHUTDOWN_MS)
      const isExiting = (): boolean =>
        mesh.up.some((node) => node.mesh.membership.generation.agreement.status === 'exiting')
      if (rng.chance(0.8)) this.#when(isExiting, () => this.#interrupt(leavers))
    }
    this.#when(() => this.#isCalm, leave)
  }

  forgetRunning(number: number): void {
    const mesh = this.#mesh
    const at = mesh.world.rng.below(mesh.addresses.length)
    if (
      at === number ||
      !mesh.isActive(number) ||
      !mesh.isActive(at) ||
      mesh.isPaused(at) ||
      !mesh.canLoseNode
    )
      return
    this.#deps.onLoss(`forget ${nameOf(number)} at ${nameOf(at)}`)
    Object.assign(mesh.nodes[number]!.mesh.membership.timings, { forgottenMs: BAN_MS })
    mesh.nodes[at]!.node.state.mesh.forget(mesh.nodes[number]!.mesh.settings.id)
  }

  /** The primary has every acknowledged write. */
  wipeReplicas(): void {
    const mesh = this.#mesh
    const primary = mesh.nodes.findIndex(
      (node, number) => node !== undefined && isPrimary(mesh, number, 'any key'),
    )
    if (this.#isWaiting || !this.#isCalm || !mesh.nodes[primary]?.mesh.roles.isSinglePrimary) return
    const survivor = mesh.nodes[primary]
    const replicas = this.#owners.filter((number) => number !== primary)
    this.#deps.onLoss(`wipe ${replicas.map(nameOf).join(' ')}`)
    for (const number of replicas) {
      mesh.crash(number, true)
      mesh.disks[number]!.image = new Map()
    }
    for (const number of replicas) mesh.start(number)
    const hasElected = (): boolean => {
      if (!mesh.isPaused(primary))
        for (const id of survivor.mesh.replication.lostDiskIds) survivor.node.state.mesh.forget(id)
      return survivor.mesh.replication.host.shards.sole?.state.hasSurvivingMajority === true && mesh.isStable
    }
    mesh.world.at(mesh.world.nowMs + POLL_MS, () =>
      this.#when(hasElected, () => this.#deps.partition([primary]), true),
    )
  }

  get #isCalm(): boolean {
    const mesh = this.#mesh
    return mesh.isStable && mesh.canLoseNode && mesh.nodes.every((_, number) => !mesh.isPaused(number))
  }

  /** The owners of the first slot. */
  get #owners(): number[] {
    return [...this.#mesh.nodes.keys()].filter((number) => this.#mesh.nodes[number]?.mesh.roles.owns(0))
  }

  #interrupt(leavers: readonly number[]): void {
    if (this.#mesh.world.rng.chance(0.5)) this.#deps.partition(leavers)
    else for (const number of leavers) this.#deps.freeze(number)
  }

  /** No new fault begins once the faults are over, but an operator who has begun something still finishes it. */
  #when(condition: () => boolean, run: () => void, outlastsFaults = false): void {
    const { world } = this.#mesh
    const isOver = this.#deps.isOver()
    if (isOver && !outlastsFaults) return
    if (!condition())
      world.at(world.nowMs + world.rng.between(1, POLL_MS), () => this.#when(condition, run, outlastsFaults))
    else if (!isOver) run()
  }
}
