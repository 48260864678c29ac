/*
 * Checks a mesh whose faults never heal against the oracle (liveness-oracle.ts):
 *
 * 1. From `serveWithinMs` after the last fault, no request fails that its node must serve.
 * 2. Within SETTLE_MS_MAX, the terms of these slots stop rising, and stay the same for QUIET_MS. A node that barely
 *    responds in time may be removed at any point, which moves its slots. So its first removal restarts this period.
 * 3. A node that is connected to a majority is never removed.
 * 4. Once the mesh is quiet, each node's health agrees with the results of its requests, in both directions.
 */
import { HEALTH_GRACE_MS } from '../../../src/runtime/scheduling/timings.ts'
import { SLOT_COUNT } from '../../../src/store/index/hash-slot.ts'
import type { LivenessFaults } from '../faults/liveness-faults.ts'
import { type DataMesh, nameOf } from '../harness/data-mesh.ts'
import type { DataNode } from '../harness/data-node.ts'
import type { AddClient } from '../workloads/data.ts'
import { isDiskFull, LivenessProbes, type ProbeResult } from '../workloads/liveness-probes.ts'
import { formatOperation } from './history.ts'
import { LivenessOracle } from './liveness-oracle.ts'

const STEP_MS = 500
/** Longer than it takes to declare a node dead and remove it. */
const QUIET_MS = 15_000
/**
 * Clients pause once nothing has happened for this long, until shortly before the next fault or the final sweep. That
 * tests idle nodes, which are also much cheaper to simulate. Every Nth seed keeps up the load.
 */
const [PAUSE_AFTER_MS, RESUME_BEFORE_MS, CONSTANT_LOAD_EVERY] = [3000, 1000, 5]
/** Leaves time for the planned changes that follow a fault: a removal and an automatic failover. */
const SETTLE_MS_MAX = 120_000
/** A removal that was due when a node regained its majority may still take effect for this long. */
const REMOVAL_GRACE_MS = 15_000

const ALL_SLOTS = Array.from({ length: SLOT_COUNT }, (_, slot) => slot)

export class LivenessChecker {
  readonly violations: string[] = []
  readonly #mesh: DataMesh
  readonly #faults: LivenessFaults
  readonly #oracle: LivenessOracle
  readonly #probes: LivenessProbes
  /** By node number: when the node was last without a majority. */
  readonly #outsideCoreMs: number[] = []
  /** By node number and slot: when the node was last not required to serve the slot. */
  readonly #exemptMs: Float64Array[] = []
  /** By node number. */
  readonly #firstRemovalMs = new Map<number, number>()
  #terms = ''
  #termsChangedMs = 0
  /** The same for all slots, whether they are required or not. */
  #allTerms = ''
  #allTermsChangedMs = 0
  #lastFailure = { atMs: 0, text: '' }

  constructor(mesh: DataMesh, faults: LivenessFaults, addClient: AddClient) {
    this.#mesh = mesh
    this.#faults = faults
    this.#oracle = new LivenessOracle(mesh, faults)
    this.#probes = new LivenessProbes(mesh, addClient)
    mesh.onStart = (node) => this.#watch(node)
    for (const node of mesh.up) this.#watch(node)
  }

  get areClientsPaused(): boolean {
    return this.#probes.isPaused
  }

  /** Runs the simulation, and observes it. */
  runFor(durationMs: number): void {
    const { world } = this.#mesh
    const endMs = world.nowMs + durationMs
    this.#updateOracle()
    while (world.nowMs < endMs) {
      const activeMs = Math.max(this.#faults.lastEventMs, this.#lastFailure.atMs, this.#termsChangedMs)
      const isQuiet = world.nowMs - activeMs >= PAUSE_AFTER_MS && endMs - world.nowMs > RESUME_BEFORE_MS
      this.#probes.isPaused = isQuiet && world.seed % CONSTANT_LOAD_EVERY !== 0
      world.run(Math.min(endMs, world.nowMs + STEP_MS))
      this.#observe()
    }
  }

  /** Call after the last fault. Runs the simulation until the mesh is quiet or a check fails. */
  check(serveWithinMs: number): void {
    const { world } = this.#mesh
    const sinceMs = Math.max(world.nowMs, this.#faults.lastEventMs)
    this.#faults.lastEventMs = sinceMs
    while (this.violations.length === 0) {
      const { atMs, text } = this.#lastFailure
      const quietAtMs = Math.max(sinceMs, atMs, this.#termsChangedMs) + QUIET_MS
      const settledByMs = Math.max(sinceMs, ...this.#firstRemovalMs.values()) + SETTLE_MS_MAX
      if (atMs > sinceMs + serveWithinMs) this.#report(`not served after ${serveWithinMs / 1000} s`, text)
      else if (this.#termsChangedMs > settledByMs) this.#report('terms keep rising', this.#terms)
      else if (world.nowMs < quietAtMs) this.runFor(quietAtMs - world.nowMs)
      else if (this.#sweep()) break
    }
    const requiredCount = this.#numbers.flatMap((number) => this.#slotsOf(number)).length
    const failingMs = Math.max(0, this.#lastFailure.atMs - sinceMs).toFixed(0)
    this.#faults.network.note(`${requiredCount} slots of nodes required, served after ${failingMs} ms`)
    this.#mesh.onStart = undefined
    this.#outsideCoreMs.fill(Number.POSITIVE_INFINITY)
  }

  get #numbers(): number[] {
    return [...this.#mesh.nodes.keys()]
  }

  #slotsOf(number: number): number[] {
    return ALL_SLOTS.filter((slot) => this.#oracle.mustServe(number, slot))
  }

  #report(rule: string, details: string): void {
    this.violations.push(
      `${rule}: ${details}; at ${this.#mesh.world.nowMs.toFixed(0)}: ${this.#mesh.describe()}`,
    )
  }

  #watch(node: DataNode): void {
    const { nodes, world } = this.#mesh
    const number = nodes.indexOf(node)
    if (this.#outsideCoreMs[number] === undefined) this.#probes.watch(number, () => this.#slotsOf(number))
    this.#outsideCoreMs[number] = node.mesh.members.isUp ? Number.NEGATIVE_INFINITY : world.nowMs
    node.mesh.membership.events.subscribe(({ type }) => {
      if (type !== 'self_downed' && type !== 'self_removed') return
      if (!this.#firstRemovalMs.has(number)) this.#firstRemovalMs.set(number, world.nowMs)
      // The time is not updated during a sweep, which can take longer than the grace period.
      if (this.#oracle.isInCore(number) && world.nowMs - this.#outsideCoreMs[number]! > REMOVAL_GRACE_MS)
        this.#report('removed although connected to a majority', node.name)
    })
  }

  #updateOracle(): void {
    this.#oracle.update()
    const { nowMs } = this.#mesh.world
    for (const number of this.#numbers) {
      if (!this.#oracle.isInCore(number)) this.#outsideCoreMs[number] = nowMs
      const exemptMs = (this.#exemptMs[number] ??= new Float64Array(SLOT_COUNT))
      for (const slot of ALL_SLOTS) if (!this.#oracle.mustServe(number, slot)) exemptMs[slot] = nowMs
    }
  }

  #observe(): void {
    const { splitBrainPair, world } = this.#mesh
    if (splitBrainPair !== undefined) this.#report('both sides of a partition survive', splitBrainPair)
    this.#updateOracle()
    this.#noteFailures(this.#probes.takeFailures())
    const terms = this.#numbers.map((number) => this.#termSumAt(number, this.#slotsOf(number))).join(' ')
    if (terms !== this.#terms) this.#termsChangedMs = world.nowMs
    this.#terms = terms
    const allTerms = this.#numbers.map((number) => this.#termSumAt(number, ALL_SLOTS)).join(' ')
    if (allTerms !== this.#allTerms) this.#allTermsChangedMs = world.nowMs
    this.#allTerms = allTerms
  }

  #termSumAt(number: number, slots: readonly number[]): number {
    const replica = this.#mesh.nodes[number]?.mesh.replication.replicaView
    return slots.reduce((sum, slot) => sum + (replica?.termOf(slot) ?? 0), 0)
  }

  #noteFailures(results: readonly ProbeResult[]): void {
    for (const result of results) {
      const atMs = result.failure?.invokedMs ?? this.#mesh.world.nowMs
      // A slot can become required long after the last fault, when an owner has caught up from a slow node.
      const isRequired =
        this.#oracle.mustServe(result.number, result.slot) &&
        atMs > this.#exemptMs[result.number]![result.slot]! + STEP_MS
      if (!result.isServed && isRequired && atMs > this.#lastFailure.atMs)
        this.#lastFailure = { atMs, text: `${describe(result)} (${this.#viewsOf(result.slot)})` }
    }
  }

  /** Describes the slot as each node sees it. */
  #viewsOf(slot: number): string {
    const views = this.#mesh.up.map(({ mesh: { replication, eventLog, members, roles }, name }) => {
      const names = (ids: readonly string[]): string => ids.map((id) => eventLog.names.of(id)).join()
      const owners = `owners ${names(roles.ownersOf(slot))}`
      const primary = `primary ${names([roles.primaryId(slot) ?? ''])} term ${replication.replicaView.termOf(slot)}`
      const copy = replication.isComplete(slot) ? 'complete' : 'incomplete'
      return `${name} ${owners} ${primary} role ${roles.roles[slot]} ${copy} reaches ${names(members.reachableIds)}`
    })
    return views.join('; ')
  }

  /** Probes all nodes, also those without a majority. Returns false if the mesh turned out not to be quiet. */
  #sweep(): boolean {
    const numbers = this.#numbers.filter((number) => this.#faults.isResponsive(number))
    const startMs = this.#mesh.world.nowMs
    const healthBefore = numbers.map((number) => JSON.stringify(healthOf(this.#mesh.nodes[number]!)))
    const results = this.#probes.sweep(numbers, this.#distinctSlots())
    this.#noteFailures(results)
    this.#observe()
    if (Math.max(this.#lastFailure.atMs, this.#termsChangedMs) > startMs - QUIET_MS + 1) return false
    // Health ignores a failover for a grace period, and slots that are not required may have one at any time.
    if (this.#allTermsChangedMs > startMs - HEALTH_GRACE_MS) return true
    for (const [at, number] of numbers.entries()) {
      const node = this.#mesh.nodes[number]
      if (node === undefined || JSON.stringify(healthOf(node)) !== healthBefore[at]) continue
      if (this.#faults.hasSlowNodes && this.#slotsOf(number).length < SLOT_COUNT) continue
      const own = results.filter((result) => result.number === number)
      const conclusive = own.filter((result) => !this.#hasWaitedForSlowDisk(result))
      const hasOtherFailure = conclusive.some(({ isServed }) => !isServed)
      if (hasOtherFailure || conclusive.length === own.length) this.#checkHealth(node, own)
    }
    return true
  }

  /** If the quorum needs a slow disk, a write that waits for two syncs times out, whichever node it was sent to. */
  #hasWaitedForSlowDisk({ failure, number, slot }: ProbeResult): boolean {
    const isUnacknowledged = String(failure?.reply?.value).startsWith('TIMEOUT the write was run')
    if (!isUnacknowledged || this.#oracle.mustServe(number, slot)) return false
    return this.#mesh.up.some(
      ({ mesh: { disk, roles } }) => roles.owns(slot) && disk?.disk.condition === 'slow' && !disk.isWithdrawn,
    )
  }

  /** Returns one slot of each class whose owners and state are the same on every node. */
  #distinctSlots(): number[] {
    const classOf = (slot: number): string =>
      this.#mesh.up.map(({ mesh: { roles } }) => `${roles.ownersOf(slot)} ${roles.roles[slot]}`).join()
    return [...new Map(ALL_SLOTS.map((slot) => [classOf(slot), slot])).values()]
  }

  #checkHealth(node: DataNode, results: readonly ProbeResult[]): void {
    const health = healthOf(node)
    // Every node returns the same -OOM, so it must not affect readiness. Rule 1 still counts it as a failure.
    const failures = results.filter(({ failure, isServed }) => !isServed && !isDiskFull(failure))
    const claimsAll = health.isServing && health.unservedSlots === 0
    const details = `${node.name} ${JSON.stringify(health)}`
    if (failures.length > 0) {
      const attractsClients = failures.length === results.length && (health.isServing || health.isReady)
      if (claimsAll || attractsClients)
        this.#report('healthy although requests fail', `${details}, ${describe(failures[0]!)}`)
      return
    }
    const hasCaughtUp = this.#faults.isHealthy(results[0]!.number) && node.mesh.replication.missingCount === 0
    if (!claimsAll || (hasCaughtUp && !health.isReady))
      this.#report('unhealthy although all requests succeed', details)
  }
}

/** Includes withdrawal, which replaces the node's links and so may fail the requests that it is forwarding. */
function healthOf({ mesh: { disk, readiness } }: DataNode) {
  const { isReady, isServing } = readiness.health
  return { isReady, isServing, isWithdrawn: disk?.isWithdrawn, unservedSlots: readiness.unservedSlots }
}

function describe({ failure, number, slot }: ProbeResult): string {
  return `slot ${slot} at ${nameOf(number)} ${failure === undefined ? 'admits no client' : formatOperation(failure)}`
}
