/*
 * Checks progress under contention: many closed-loop clients use one key on a healthy mesh.
 *
 *   form mesh -> run clients -> check errors, worst-case latency and traffic per operation
 *
 * CPU time is free in the simulator, so unnecessary work shows up as traffic between nodes. The budget per operation
 * is:
 *
 * - Hops: 6 for client -> coordinator -> primary -> replicas and back. A read may also wait for the replication round
 *   in flight and for a write it has seen, at 2 hops each. No hop takes longer than `latencyMsMax`. In a pipeline, each
 *   request may wait for the previous one.
 * - Frames: 2 between coordinator and primary, and 4 between the primary and two replicas. A frame's size depends on
 *   the key and the change, not on the size of the value.
 */
import { slotOf } from '../../../src/store/index/hash-slot.ts'
import { LAN_PROFILE } from '../../support/simulated-network.ts'
import { checkHistory } from '../checkers/check-history.ts'
import { formatOperation, type Operation } from '../checkers/history.ts'
import { DataClient } from '../harness/data-client.ts'
import { DataMesh } from '../harness/data-mesh.ts'
import type { DataNode } from '../harness/data-node.ts'
import { drawPlacement, type PlacementMode } from '../harness/run-configuration.ts'
import { HOT_KEY_WORKLOADS, type HotKeyWorkload } from './hot-key-workloads.ts'

const HOPS_MAX = 10
const FRAMES_MAX = 6
const FRAME_BYTES_MAX = 100

const SIZE = 3
const CLIENTS = 60
const ITERATIONS = 20
const LIMIT_MS = 60_000
/** Settling time after the mesh forms and after a node joins. */
const QUIET_MS = 1000
/** Client think time during a join, which takes seconds. */
const THINK_MS_MAX = 50

export interface ProgressReport {
  readonly seed: number
  readonly operations: number
  /** Number of failed operations by error code. */
  readonly errors: Readonly<Record<string, number>>
  readonly slowestMs: number
  /** Traffic between nodes per operation, excluding datagrams. */
  readonly frames: number
  readonly bytes: number
  /** Keys whose history was too complex to be checked. */
  readonly undecided: readonly string[]
  readonly violations: readonly string[]
}

/** Runs one hot-key workload on a stable mesh. `pipeline` is each client's pipeline depth. */
export function runHotKey(seed: number, workload: HotKeyWorkload, pipeline: number): ProgressReport {
  const run = new ProgressRun(seed, drawPlacement(seed))
  run.await('the mesh is calm', () => run.mesh.isStable)
  const before = workload.before?.(workload.key) ?? []
  if (before.length > 0) run.addClient('before', { pipeline: 1 }, before.length, (at) => before[at]!)
  run.awaitClients()
  run.mesh.world.runFor(QUIET_MS)
  run.begin()
  run.addClients([workload], { pipeline }, ITERATIONS)
  run.awaitClients()
  const report = run.end()
  const { bytes, frames, slowestMs } = report
  const bounds = [
    [slowestMs, HOPS_MAX * LAN_PROFILE.latencyMsMax * pipeline, 'ms for the slowest reply'],
    [frames, FRAMES_MAX, 'frames between nodes for an operation'],
    [bytes, FRAMES_MAX * FRAME_BYTES_MAX, 'bytes between nodes for an operation'],
  ] as const
  const exceeded = bounds.filter(([value, limit]) => value > limit)
  const messages = exceeded.map(([value, limit, what]) => `${value.toFixed(1)} ${what}: ${limit} are enough`)
  return { ...report, violations: [...report.violations, ...messages] }
}

/** Runs all workloads concurrently, from when three nodes are ready until a fourth has joined and received its slots. */
export function runJoin(seed: number): ProgressReport {
  // In single-primary mode, a joining node would get no slots.
  const run = new ProgressRun(seed, 'sharded')
  const { mesh } = run
  const isReady = ({ mesh }: DataNode): boolean => mesh.hasCaughtUp && mesh.placement.members.length === SIZE
  run.await('all nodes are ready', () => mesh.up.every(isReady), 1)
  const workloads = Object.values(HOT_KEY_WORKLOADS)
  const primaries = (): (string | undefined)[] =>
    workloads.map(({ key }) => mesh.up[0]!.mesh.roles.primaryId(slotOf(Buffer.from(key), 0, key.length)))
  const primariesBefore = primaries()
  run.begin()
  run.addClients(workloads, { thinkMsMax: THINK_MS_MAX }, Number.POSITIVE_INFINITY)
  mesh.addNode()
  run.await('the fourth has its share', () => mesh.isStable)
  mesh.world.runFor(QUIET_MS)
  run.stopClients()
  run.awaitClients()
  const report = run.end()
  if (primaries().some((id, at) => id !== primariesBefore[at])) return report
  return { ...report, violations: [...report.violations, 'no key has changed hands: this run shows nothing'] }
}

interface ClientOverrides {
  readonly pipeline?: number
  readonly thinkMsMax?: number
}

class ProgressRun {
  readonly mesh: DataMesh
  readonly #history: Operation[] = []
  readonly #clients: DataClient[] = []
  readonly #violations: string[] = []
  #baseline = { operations: 0, frames: 0, bytes: 0 }

  constructor(seed: number, placement: PlacementMode) {
    this.mesh = new DataMesh({
      seed,
      size: SIZE,
      replicationFactor: 3,
      areDatagramsBlocked: false,
      directivesOf: () => ({ placement }),
    })
  }

  await(what: string, condition: () => boolean, everyMs = 100): void {
    if (this.mesh.world.runUntil(condition, LIMIT_MS, everyMs)) return
    this.#violations.push(`not within ${LIMIT_MS / 1000} s: ${what}: ${this.mesh.describe()}`)
  }

  /** Distributes clients round-robin over the workloads and nodes. */
  addClients(workloads: readonly HotKeyWorkload[], overrides: ClientOverrides, iterations: number): void {
    for (let client = 0; client < CLIENTS; client++) {
      const workload = workloads[client % workloads.length]!
      this.addClient(`c${client}`, overrides, iterations, (number, random) =>
        workload.next(workload.key, { number, tag: `${client}:${number}`, random }),
      )
    }
  }

  addClient(
    name: string,
    overrides: ClientOverrides,
    iterations: number,
    next: (iteration: number, random: () => number) => readonly string[],
  ): void {
    const { addresses, world, wires } = this.mesh
    let iteration = 0
    const client: DataClient = new DataClient(world, wires, this.#history, {
      ...{ name, readLevel: 'quorum', thinkMsMin: 0, thinkMsMax: 0, ...overrides },
      addresses: [addresses[this.#clients.length % SIZE]!],
      next: (random) => {
        if (iteration + 1 >= iterations) client.isStopped = true
        return next(iteration++, random)
      },
    })
    this.#clients.push(client)
  }

  stopClients(): void {
    for (const client of this.#clients) client.isStopped = true
  }

  awaitClients(): void {
    this.await('all clients are answered', () => this.#clients.every(({ isDone }) => isDone), 1)
  }

  /** Starts measuring operations and traffic. */
  begin(): void {
    this.#baseline = this.#totals()
  }

  #totals(): { operations: number; frames: number; bytes: number } {
    const total = { operations: this.#history.length, frames: 0, bytes: 0 }
    for (const { mesh } of this.mesh.up) {
      const { bytesOut, framesOut } = mesh.pool.context.counters
      total.frames += framesOut
      total.bytes += bytesOut
    }
    return total
  }

  end(): ProgressReport {
    const [baseline, ended] = [this.#baseline, this.#totals()]
    const operations = ended.operations - baseline.operations
    const errors: Record<string, number> = {}
    const failures: string[] = []
    let slowestMs = 0
    for (const operation of this.#history.slice(baseline.operations)) {
      const { invokedMs, outcome, reply, returnedMs } = operation
      if (outcome === 'done') slowestMs = Math.max(slowestMs, returnedMs - invokedMs)
      else {
        const errorCode = reply === undefined ? 'no reply' : (reply.value as string).split(' ', 1)[0]!
        errors[errorCode] = (errors[errorCode] ?? 0) + 1
        if (errors[errorCode] === 1) failures.push(`the first ${errorCode}: ${formatOperation(operation)}`)
      }
    }
    const { violations, undecided } = checkHistory(this.#history)
    return {
      seed: this.mesh.options.seed,
      operations,
      errors,
      slowestMs,
      frames: (ended.frames - baseline.frames) / operations,
      bytes: (ended.bytes - baseline.bytes) / operations,
      undecided,
      violations: [
        ...this.#violations,
        ...this.mesh.faults.map((fault) => `a fault of a node: ${fault}`),
        ...this.#clients.flatMap(({ errors: clientErrors, name }) =>
          clientErrors.map((error) => `${name}: ${error}`),
        ),
        ...Object.entries(errors).map(
          ([errorCode, count]) => `${count} of ${operations} operations: ${errorCode}`,
        ),
        ...failures,
        ...violations,
      ],
    }
  }
}
