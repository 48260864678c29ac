/*
 * Simulates a human operator who restarts nodes based only on the output of `hypercache status`.
 *
 * A node may fail whenever health is green, so the history check verifies that green can be trusted. While health is
 * red, the operator follows the suggested fix: `forget` for a node that will not return, `dissolve` for the newer of
 * two meshes.
 *
 * Without persistence, two events may lose writes (docs/internals/guarantees.md, "Not promised"). After either one the
 * history is not checked, but the mesh must still heal. Two meshes must stay separate, and no node may discard its keys
 * without an operator command.
 */
import { meshIdText } from '../../../gossip/index.ts'
import { ADMIN_ROUTES } from '../../../src/http/management/admin-routes.ts'
import type { HttpContext, HttpRequest } from '../../../src/http/route.ts'
import { NO_PRIMARY } from '../../../src/mesh/replication/roles/slot-roles.ts'
import { collectDiagnostics, diagnose } from '../../../src/node/management/diagnosis.ts'
import { OverviewFeed } from '../../../src/node/management/overview-feed.ts'
import type { Overview } from '../../../src/node/management/reports.ts'
import type { SimulatedWorld } from '../../support/simulated-world.ts'
import { runUntil } from './data-helpers.ts'
import { type DataMesh, nameOf } from './data-mesh.ts'
import type { DataNode } from './data-node.ts'

const POLL_INTERVAL_MS = 700
/** How long health must be red before the operator applies the suggested fix. */
const INTERVENE_AFTER_MS = 15_000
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
  overviewAt(mesh.nodes[number]!, (current) => (overview = current))
  runUntil(mesh, 'an overview', () => overview !== undefined, 1)
  return overview!
}

/** Sends an administrative request to a node's management API, and returns the response as JSON text. */
export function post(dataMesh: DataMesh, number: number, path: string, body: object): string {
  const { mesh, node } = dataMesh.nodes[number]!
  const { management } = mesh
  const context = { management, mesh, node, overviews: new OverviewFeed(management) } as HttpContext
  const head = { remoteAddress: 'operator' }
  const request = { body: Buffer.from(JSON.stringify(body)), head, query: new Map() }
  const route = ADMIN_ROUTES.find((candidate) => candidate.path === path)!
  let text = ''
  route.serve(context, request as unknown as HttpRequest, (response) => (text = JSON.stringify(response)))
  runUntil(dataMesh, 'the response arrives', () => text !== '', 1)
  return text
}

/** The warnings and problems that `hypercache doctor` finds in one of its checks. */
export function warningsOf(mesh: DataMesh, number: number, wanted = 'settings'): string[] {
  const overview = status(mesh, number)
  let texts: string[] | undefined
  collectDiagnostics(mesh.nodes[number]!.mesh.management, (checkup) => {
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
  allowedLossReason: string | undefined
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
    this.#poll()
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
    this.#logEvent('the end of all problems')
  }

  #logEvent(text: string): void {
    this.log.push(`${this.#world.nowMs.toFixed(0)} ${text}`)
  }

  #scheduleUndo(delayMs: number, undo: () => void): void {
    const once = (): void => void (this.#undo.delete(once) && undo())
    this.#undo.add(once)
    this.#world.at(this.#world.nowMs + delayMs, once)
  }

  #poll(): void {
    const { rng } = this.#world
    this.#world.at(this.#world.nowMs + rng.between(50, 2 * POLL_INTERVAL_MS), () => this.#poll())
    this.#countMeshes()
    for (const node of this.#mesh.up) this.#checkMeshesSeparate(node)
    const awake = this.#mesh.up.filter(({ address }) => !this.#world.isPaused(address))
    const queried = awake[rng.below(awake.length)]
    const faultCount = this.#faultCount
    if (queried !== undefined)
      overviewAt(queried, (overview) =>
        // Defer, to avoid acting from inside the node's call stack.
        this.#world.at(
          this.#world.nowMs,
          () => faultCount === this.#faultCount && this.#onHealth(queried, overview),
        ),
      )
  }

  #countMeshes(): void {
    for (const { mesh } of this.#mesh.up) {
      const { meshId, stage: harness } = mesh.membership.identity
      if (harness !== 'written' || this.#writtenMeshes.has(meshId)) continue
      this.#writtenMeshes.add(meshId)
      if (this.#writtenMeshes.size > 1 && this.allowedLossReason === undefined)
        this.violations.push(`at ${this.#world.nowMs.toFixed(0)} a second mesh has taken writes`)
    }
  }

  #checkMeshesSeparate(current: DataNode): void {
    const { mesh, name, node } = current
    const { meshId, stage: harness } = mesh.membership.identity
    const at = `at ${this.#world.nowMs.toFixed(0)}`
    const former = this.#holders.get(current) ?? meshId
    if (former !== meshId && !this.#dissolvedMeshes.has(meshIdText(former)))
      this.violations.push(`${at} ${name} has dropped its keys for another mesh`)
    this.#holders.delete(current)
    if (harness !== 'written') return
    if (node.space.keyCount[0]! > 0) this.#holders.set(current, meshId)
    for (const other of this.#mesh.up) {
      const theirs = other.mesh.membership.identity
      const isOther = theirs.stage === 'written' && theirs.meshId !== meshId
      if (isOther && mesh.pool.isUp(other.mesh.settings.id) && other.mesh.pool.isUp(mesh.settings.id))
        this.violations.push(`${at} ${name} and ${other.name} are linked, but are in two meshes`)
    }
  }

  #onHealth(queried: DataNode, overview: Overview): void {
    const { nodes, state, problems: faults } = overview
    if (state === 'down') return this.#onRed(queried, overview)
    this.#redSinceMs = undefined
    // A mesh that grew from a single node is permanently yellow, because that node has no seeds.
    const isSeedless = faults.length === 1 && /no seeds/.test(faults[0]!.text)
    const areServing = nodes.every((node) => node.state === 'serving' || node.state === 'lost')
    if (state !== 'ok' && !(isSeedless && areServing)) return
    this.#checkGreen(overview)
    if (this.#isActing && this.allowedLossReason === undefined) this.#injectFault(queried)
  }

  #checkGreen({ nodes }: Overview): void {
    for (const { id, name, state } of nodes) {
      const roles = this.#mesh.up.find(({ mesh }) => mesh.settings.id === id)?.mesh.roles
      if (state === 'lost' || (roles !== undefined && !roles.roles.includes(NO_PRIMARY))) continue
      this.violations.push(
        `at ${this.#world.nowMs.toFixed(0)} health is ok, but ${name} does not serve all keys`,
      )
    }
  }

  #onRed(queried: DataNode, { missingNodes, meshId, otherMesh }: Overview): void {
    const { nowMs } = this.#world
    this.#redSinceMs ??= nowMs
    if (
      nowMs - this.#redSinceMs < INTERVENE_AFTER_MS ||
      this.#undo.size > 0 ||
      !this.#mesh.up.includes(queried)
    )
      return
    const { management } = queried.mesh
    if (otherMesh !== null) {
      const younger = otherMesh.meshId > meshId ? otherMesh.meshId : meshId
      this.#logEvent(`dissolve ${younger} at ${queried.name}`)
      this.#dissolvedMeshes.add(younger)
      management.requestAll(queried.node.state.mesh.nodes(), 'dissolve', { meshId: younger }, () => {})
      return
    }
    for (const { id, name } of missingNodes) {
      if (this.#mesh.up.some(({ mesh }) => mesh.settings.id === id)) continue
      this.#logEvent(`forget ${name} at ${queried.name}`)
      management.forgetEverywhere(id, () => {})
    }
  }

  #injectFault(queried: DataNode): void {
    const { rng } = this.#world
    const mesh = this.#mesh
    const numbers = mesh.addresses
      .map((_, number) => number)
      .filter((current) => mesh.isActive(current) && !mesh.isPaused(current))
    const [number] = numbers.splice(rng.below(numbers.length), 1)
    if (number === undefined || numbers.length < 2) return
    this.#faultCount++
    const action = ACTIONS[rng.below(ACTIONS.length)]!
    if (action === 'factor') {
      const factor = queried.mesh.members.replicationFactor === 3 ? 5 : 3
      this.#logEvent(`replication-factor ${factor} at ${queried.name}`)
      queried.mesh.members.setReplicationFactor(factor)
    } else if (action === 'absence') this.#beginAbsence(number)
    else if (action !== 'two restarts') this.#restart(number, action === 'cut-off restart')
    else if (this.#undo.size === 0 && rng.chance(0.3)) {
      this.#allowLoss('a quorum of owners has restarted at once')
      for (const current of [number, numbers[rng.below(numbers.length)]!])
        this.#restart(current, rng.chance(0.3), false)
    }
  }

  /** With persistence a restart loses no writes, so the history is always checked. */
  #allowLoss(reason: string): void {
    if (this.#mesh.options.directivesOf?.(0).appendonly !== 'yes') this.allowedLossReason ??= reason
  }

  #restart(number: number, isCutOff: boolean, mayHandOver = true): void {
    const { rng } = this.#world
    const mesh = this.#mesh
    const method = (['kill', 'power', 'SIGTERM'] as const)[rng.below(mayHandOver ? 3 : 2)]!
    const awayMs = rng.chance(0.7) ? rng.between(50, 3000) : rng.between(3000, 25_000)
    this.#logEvent(`${method} ${nameOf(number)}`)
    const start = (): void => {
      const address = mesh.nextAddress(number)
      this.#logEvent(`start ${nameOf(number)} at ${address}${isCutOff ? ', cut off' : ''}`)
      if (isCutOff && !this.#isOver) this.#isolate(address, rng.between(500, 20_000))
      mesh.start(number, address)
      // TCP takes seconds to retry a connection to a powered-off host, so only a datagram would reach the node in time.
      const isUnreachable = method === 'power' && mesh.options.areDatagramsBlocked
      if (
        (mesh.isIsolated(address) || isUnreachable) &&
        mesh.nodes[number]!.node.state.config.list('seeds').length === 0
      )
        this.#allowLoss('a node without seeds has restarted out of reach')
    }
    if (method === 'SIGTERM')
      mesh.terminate(number, () => this.#scheduleUndo(this.#isOver ? 0 : awayMs, start))
    else {
      mesh.crash(number, method === 'power')
      this.#scheduleUndo(awayMs, start)
    }
  }

  #beginAbsence(number: number): void {
    const address = this.#mesh.addresses[number]!
    const isFrozen = this.#world.rng.chance(0.5)
    this.#logEvent(`${isFrozen ? 'freeze' : 'cut off'} ${nameOf(number)}`)
    this.#absentUntilMs = this.#world.nowMs + ABSENCE_MS
    if (!isFrozen) return this.#isolate(address, ABSENCE_MS)
    this.#world.pause(address)
    this.#scheduleUndo(ABSENCE_MS, () => {
      this.#logEvent(`thaw ${nameOf(number)}`)
      this.#world.resume(address)
    })
  }

  /** Isolates the node from its peers. Clients can still reach it. */
  #isolate(address: string, forMs: number): void {
    this.#mesh.isolate(address, true)
    this.#scheduleUndo(forMs, () => {
      this.#logEvent(`${address} is in reach again`)
      this.#mesh.isolate(address, false)
    })
  }
}

/** Runs `hypercache dissolve` at a node, with the ID of its own history. */
export function dissolveHistoryAt(mesh: DataMesh, number: number): void {
  const { replication, management } = mesh.nodes[number]!.mesh
  management.dissolveEverywhere(replication.historyConflict!.historyId, () => {})
}
