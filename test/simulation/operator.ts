/*
 * Simulates a human operator who restarts nodes based only on the output of `hypercache status`.
 *
 * A node may fail whenever health is green, so the history check verifies that green can be trusted. While health is
 * red, the operator follows the suggested fix: `forget` for a node that will not return, `dissolve` for the newer of
 * two meshes.
 *
 * Without persistence, two events may lose writes (docs/inside/promises.md, "Not promised"). After either one the
 * history is not checked, but the mesh must still heal. Two meshes must stay separate, and no node may discard its keys
 * without an operator command.
 */
import { meshIdText } from '../../gossip/index.ts'
import { checkUp, diagnose } from '../../src/mesh/management/diagnosis.ts'
import { OverviewFeed } from '../../src/mesh/management/overview-feed.ts'
import type { Overview } from '../../src/mesh/management/reports.ts'
import { NOBODY } from '../../src/replication/ownership/slot-roles.ts'
import type { SimulatedWorld } from '../support/simulated-world.ts'
import { type DataMesh, nameOf } from './data-mesh.ts'
import type { DataNode } from './data-node.ts'
import { runUntil } from './data-scenes.ts'

const LOOK_MS = 700
/** How long health must be red before the operator applies the suggested fix. */
const PATIENCE_MS = 15_000
/** Longer than tombstones and hints are retained in these runs. */
const ABSENCE_MS = 100_000

const ACTIONS = [
  ...(['restart', 'restart', 'restart', 'cut-off restart', 'cut-off restart', 'cut-off restart'] as const),
  ...(['factor', 'absence', 'two restarts'] as const),
]

function overviewAt(node: DataNode, done: (overview: Overview) => void): void {
  new OverviewFeed(node.mesh.management).next(done)
}

export function status(mesh: DataMesh, number: number): Overview {
  let overview: Overview | undefined
  overviewAt(mesh.nodes[number]!, (one) => (overview = one))
  runUntil(mesh, 'an overview', () => overview !== undefined, 1)
  return overview!
}

/** The warnings and problems that `hypercache doctor` finds in one of its checks. */
export function warningsOf(mesh: DataMesh, number: number, wanted = 'settings'): string[] {
  const overview = status(mesh, number)
  let texts: string[] | undefined
  checkUp(mesh.nodes[number]!.mesh.management, (checkup) => {
    const findings = diagnose(checkup, overview).filter(
      ({ check, level }) => check === wanted && level !== 'ok',
    )
    texts = findings.map(({ text }) => text)
  })
  runUntil(mesh, 'the diagnosis', () => texts !== undefined)
  return texts!
}

export class Operator {
  readonly log: string[] = []
  readonly violations: string[] = []
  /** Why this run is allowed to lose writes, or undefined if it is not. */
  exception: string | undefined
  readonly #mesh: DataMesh
  readonly #world: SimulatedWorld
  readonly #undo = new Set<() => void>()
  readonly #writtenMeshes = new Set<number>()
  readonly #dissolvedMeshes = new Set<string>()
  /** For each node that held keys at the last poll, the ID of its mesh. */
  readonly #holders = new WeakMap<DataNode, number>()
  /** Used to discard health reports that predate the latest fault. */
  #faultCount = 0
  #redSinceMs: number | undefined
  #isOver = false
  #isActing = true
  #absentUntilMs = 0

  constructor(mesh: DataMesh) {
    this.#mesh = mesh
    this.#world = mesh.world
    this.#look()
  }

  /** Stops injecting faults. Returns the time at which the last absence ends; cutting it short would make it pointless. */
  stopActing(): number {
    this.#isActing = false
    return this.#absentUntilMs
  }

  /** Heals all faults. The operator keeps applying suggested fixes. */
  end(): void {
    this.#isOver = true
    this.#isActing = false
    while (this.#undo.size > 0) for (const undo of [...this.#undo]) undo()
    this.#note('the end of all troubles')
  }

  #note(text: string): void {
    this.log.push(`${this.#world.nowMs.toFixed(0)} ${text}`)
  }

  #later(delayMs: number, undo: () => void): void {
    const once = (): void => void (this.#undo.delete(once) && undo())
    this.#undo.add(once)
    this.#world.at(this.#world.nowMs + delayMs, once)
  }

  #look(): void {
    const { rng } = this.#world
    this.#world.at(this.#world.nowMs + rng.between(50, 2 * LOOK_MS), () => this.#look())
    this.#countMeshes()
    for (const node of this.#mesh.up) this.#checkApart(node)
    const awake = this.#mesh.up.filter(({ address }) => !this.#world.isPaused(address))
    const asked = awake[rng.below(awake.length)]
    const faultCount = this.#faultCount
    if (asked !== undefined)
      overviewAt(asked, (overview) =>
        // Defer, to avoid acting from inside the node's call stack.
        this.#world.at(
          this.#world.nowMs,
          () => faultCount === this.#faultCount && this.#onVerdict(asked, overview),
        ),
      )
  }

  #countMeshes(): void {
    for (const { mesh } of this.#mesh.up) {
      const { meshId, stage } = mesh.membership.identity
      if (stage !== 'written' || this.#writtenMeshes.has(meshId)) continue
      this.#writtenMeshes.add(meshId)
      if (this.#writtenMeshes.size > 1 && this.exception === undefined)
        this.violations.push(`at ${this.#world.nowMs.toFixed(0)} a second mesh has taken writes`)
    }
  }

  #checkApart(one: DataNode): void {
    const { mesh, name, node } = one
    const { meshId, stage } = mesh.membership.identity
    const at = `at ${this.#world.nowMs.toFixed(0)}`
    const former = this.#holders.get(one) ?? meshId
    if (former !== meshId && !this.#dissolvedMeshes.has(meshIdText(former)))
      this.violations.push(`${at} ${name} has dropped its keys for another mesh`)
    this.#holders.delete(one)
    if (stage !== 'written') return
    if (node.space.keyCount[0]! > 0) this.#holders.set(one, meshId)
    for (const other of this.#mesh.up) {
      const theirs = other.mesh.membership.identity
      const isOther = theirs.stage === 'written' && theirs.meshId !== meshId
      if (isOther && mesh.pool.isUp(other.mesh.settings.id) && other.mesh.pool.isUp(mesh.settings.id))
        this.violations.push(`${at} ${name} and ${other.name} are linked, but are in two meshes`)
    }
  }

  #onVerdict(asked: DataNode, overview: Overview): void {
    const { nodes, state, troubles } = overview
    if (state === 'down') return this.#onRed(asked, overview)
    this.#redSinceMs = undefined
    // A mesh that grew from a single node is permanently yellow, because that node has no seeds.
    const isSeedless = troubles.length === 1 && /no seeds/.test(troubles[0]!.text)
    const areServing = nodes.every((node) => node.state === 'serving' || node.state === 'lost')
    if (state !== 'ok' && !(isSeedless && areServing)) return
    this.#checkGreen(overview)
    if (this.#isActing && this.exception === undefined) this.#act(asked)
  }

  #checkGreen({ nodes }: Overview): void {
    for (const { id, name, state } of nodes) {
      const roles = this.#mesh.up.find(({ mesh }) => mesh.settings.id === id)?.mesh.roles
      if (state === 'lost' || (roles !== undefined && !roles.roles.includes(NOBODY))) continue
      this.violations.push(
        `at ${this.#world.nowMs.toFixed(0)} the verdict is green, but ${name} does not serve all keys`,
      )
    }
  }

  #onRed(asked: DataNode, { awaited, meshId, otherMesh }: Overview): void {
    const { nowMs } = this.#world
    this.#redSinceMs ??= nowMs
    if (nowMs - this.#redSinceMs < PATIENCE_MS || this.#undo.size > 0 || !this.#mesh.up.includes(asked))
      return
    const { management } = asked.mesh
    if (otherMesh !== null) {
      const younger = otherMesh.meshId > meshId ? otherMesh.meshId : meshId
      this.#note(`dissolve ${younger} at ${asked.name}`)
      this.#dissolvedMeshes.add(younger)
      management.requestAll(asked.node.state.mesh.nodes(), 'dissolve', { meshId: younger }, () => {})
      return
    }
    for (const { id, name } of awaited) {
      if (this.#mesh.up.some(({ mesh }) => mesh.settings.id === id)) continue
      this.#note(`forget ${name} at ${asked.name}`)
      management.forgetEverywhere(id, () => {})
    }
  }

  #act(asked: DataNode): void {
    const { rng } = this.#world
    const mesh = this.#mesh
    const numbers = mesh.addresses
      .map((_, number) => number)
      .filter((one) => mesh.stays(one) && !mesh.isPaused(one))
    const [number] = numbers.splice(rng.below(numbers.length), 1)
    if (number === undefined || numbers.length < 2) return
    this.#faultCount++
    const action = ACTIONS[rng.below(ACTIONS.length)]!
    if (action === 'factor') {
      const factor = asked.mesh.members.replicationFactor === 3 ? 5 : 3
      this.#note(`replication-factor ${factor} at ${asked.name}`)
      asked.mesh.members.setReplicationFactor(factor)
    } else if (action === 'absence') this.#sendAway(number)
    else if (action !== 'two restarts') this.#restart(number, action === 'cut-off restart')
    else if (this.#undo.size === 0 && rng.chance(0.3)) {
      this.#allowLoss('a quorum of owners has restarted at once')
      for (const one of [number, numbers[rng.below(numbers.length)]!])
        this.#restart(one, rng.chance(0.3), false)
    }
  }

  /** With persistence a restart loses no writes, so the history is always checked. */
  #allowLoss(reason: string): void {
    if (this.#mesh.options.directivesOf?.(0).appendonly !== 'yes') this.exception ??= reason
  }

  #restart(number: number, isCutOff: boolean, mayHandOver = true): void {
    const { rng } = this.#world
    const mesh = this.#mesh
    const way = (['kill', 'power', 'SIGTERM'] as const)[rng.below(mayHandOver ? 3 : 2)]!
    const awayMs = rng.chance(0.7) ? rng.between(50, 3000) : rng.between(3000, 25_000)
    this.#note(`${way} ${nameOf(number)}`)
    const start = (): void => {
      const address = mesh.nextAddress(number)
      this.#note(`start ${nameOf(number)} at ${address}${isCutOff ? ', cut off' : ''}`)
      if (isCutOff && !this.#isOver) this.#cutOff(address, rng.between(500, 20_000))
      mesh.start(number, address)
      // TCP takes seconds to retry a connection to a powered-off host, so only a datagram would reach the node in time.
      const isUnheard = way === 'power' && mesh.options.areDatagramsBlocked
      if (
        (mesh.isIsolated(address) || isUnheard) &&
        mesh.nodes[number]!.node.state.config.words('seeds').length === 0
      )
        this.#allowLoss('a node without seeds has restarted out of reach')
    }
    if (way === 'SIGTERM') mesh.terminate(number, () => this.#later(this.#isOver ? 0 : awayMs, start))
    else {
      mesh.crash(number, way === 'power')
      this.#later(awayMs, start)
    }
  }

  #sendAway(number: number): void {
    const address = this.#mesh.addresses[number]!
    const isFrozen = this.#world.rng.chance(0.5)
    this.#note(`${isFrozen ? 'freeze' : 'cut off'} ${nameOf(number)}`)
    this.#absentUntilMs = this.#world.nowMs + ABSENCE_MS
    if (!isFrozen) return this.#cutOff(address, ABSENCE_MS)
    this.#world.pause(address)
    this.#later(ABSENCE_MS, () => {
      this.#note(`thaw ${nameOf(number)}`)
      this.#world.resume(address)
    })
  }

  /** Isolates the node from its peers. Clients can still reach it. */
  #cutOff(address: string, forMs: number): void {
    this.#mesh.isolate(address, true)
    this.#later(forMs, () => {
      this.#note(`${address} is in reach again`)
      this.#mesh.isolate(address, false)
    })
  }
}
