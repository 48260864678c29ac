/*
 * Runs the simulator's isolation workload (test/simulation/workloads/isolation) through real clients at every node.
 *
 * The planner moves on to new keys every second or two. Lists therefore stay short, and the time to check a history
 * grows only linearly with its length.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Attempt, Levels } from '../simulation/workloads/isolation/attempt.ts'
import { FollowUps } from '../simulation/workloads/isolation/follow-ups.ts'
import type { Plan } from '../simulation/workloads/isolation/plan.ts'
import { Planner } from '../simulation/workloads/isolation/planner.ts'
import { Session } from '../simulation/workloads/isolation/session.ts'
import type { Feature } from '../simulation/workloads/isolation/swarm.ts'
import type { Request } from '../simulation/workloads/workload.ts'
import type { MeshMember } from '../support/mesh-processes.ts'
import { SimulatedRandom } from '../support/simulated-random.ts'
import { Client } from './client.ts'
import { type History, isCommittedWrite, outcomeOf } from './history.ts'
import type { Options } from './options.ts'

/** Flushes, swaps and eviction are left out, because they would excuse lost writes. */
const FEATURES: readonly Feature[] = ['scripts', 'multi', 'watch', 'delete', 'pops', 'errors']

interface Consistency {
  readonly setup: readonly Request[]
  readonly prefix?: Request
  /** The levels to which the checker holds the client. */
  readonly checkedAs: Levels
}

const QUORUM: Consistency = {
  setup: [['MESH', 'CONSISTENCY', 'READ', 'quorum']],
  checkedAs: { readLevel: 'quorum', writeLevel: 'quorum' },
}
/** Default reads may be stale, so only the writes of these clients are checked. */
const DEFAULT: Consistency = { setup: [], checkedAs: { readLevel: 'one', writeLevel: 'quorum' } }
/** Held to guarantees that it has turned off. */
const WEAK: Consistency = {
  setup: [['MESH', 'CONSISTENCY', 'READ', 'one', 'WRITE', 'one']],
  // Each forwarded write ends it.
  prefix: ['READONLY'],
  checkedAs: QUORUM.checkedAs,
}

/** The clients of each node. Pipelines leave several dependent writes in flight when a fault begins. */
const CLIENTS: readonly { readonly consistency: Consistency; readonly pipeline: number }[] = [
  { consistency: QUORUM, pipeline: 1 },
  { consistency: QUORUM, pipeline: 1 },
  { consistency: QUORUM, pipeline: 1 },
  { consistency: QUORUM, pipeline: 6 },
  { consistency: DEFAULT, pipeline: 1 },
  { consistency: DEFAULT, pipeline: 3 },
]
/** How often a client reads the keys of the latest acknowledged write. A read of a random key would rarely be stale. */
const READ_BACK_SHARE = 0.15
const FINAL_READS_PIPELINE = 200
const FINAL_READS_RETRY_MS = 200
/** The final reads fail if none succeeds for this long. */
const FINAL_READS_STALL_MS = 30_000

export class Workload {
  readonly #options: Options
  readonly #members: readonly MeshMember[]
  readonly #history: History
  readonly #rng: SimulatedRandom
  readonly #planner: Planner
  readonly #followUps = new FollowUps()
  readonly #clients: Promise<void>[] = []
  #isStopped = false

  constructor(options: Options, members: readonly MeshMember[], history: History) {
    this.#options = options
    this.#members = members
    this.#history = history
    this.#rng = new SimulatedRandom(options.seed)
    this.#planner = new Planner(this.#rng, FEATURES, options.placement === 'sharded')
  }

  start(): void {
    for (const member of this.#members) {
      for (const { consistency, pipeline } of CLIENTS)
        this.#clients.push(this.#runClient(member, this.#options.isWeak ? WEAK : consistency, pipeline))
    }
  }

  /** Waits for the requests in flight. */
  async stop(): Promise<void> {
    this.#isStopped = true
    await Promise.all(this.#clients)
  }

  /** The nodes that have committed no write among the attempts from this index on. */
  nodesWithoutWriteSince(index: number): string[] {
    const writes = this.#history.attempts.slice(index).filter(isCommittedWrite)
    const served = new Set(writes.map(({ operation }) => operation.node))
    return this.#members.map(({ name }) => name).filter((name) => !served.has(name))
  }

  /** Reads every key that was written, at QUORUM. A lost write is noticed only if something reads its key. */
  async readEverything(): Promise<void> {
    const history = this.#history
    const unread = this.#planner.finalReads(history.attempts.map(({ plan }) => plan))
    let progressMs = history.nowMs
    const batch: Attempt[] = []
    const session = new Session(QUORUM.checkedAs, (attempt) => {
      history.finalReads.push(attempt)
      batch.push(attempt)
    })
    const nextBatch = async (): Promise<number> => {
      const sent = batch.splice(0)
      const failed = sent.filter((attempt) => outcomeOf(attempt) !== 'committed')
      if (failed.length < sent.length) progressMs = history.nowMs
      unread.push(...failed.map(({ plan }) => plan))
      if (failed.length > 0) await sleep(FINAL_READS_RETRY_MS)
      const hasStalled = history.nowMs - progressMs > FINAL_READS_STALL_MS
      return hasStalled ? 0 : Math.min(unread.length, FINAL_READS_PIPELINE)
    }
    const requests = session.clientOptions(() => session.queue(unread.pop()!))
    // Any node will do, because it forwards a read at QUORUM to the primary.
    const member = this.#members.find(({ isRunning }) => isRunning) ?? this.#members[0]!
    await new Client({ name: 'final', member, setup: QUORUM.setup, requests, nextBatch }, history).run()
    if (unread.length > 0) history.addProblem(`${unread.length} keys could not be read at the end`)
  }

  #runClient(member: MeshMember, { checkedAs, prefix, setup }: Consistency, pipeline: number): Promise<void> {
    const session = new Session(checkedAs, (attempt) => {
      this.#history.attempts.push(attempt)
      this.#followUps.onAttempt(attempt)
    })
    const clientCount = CLIENTS.length * this.#members.length
    const meanPauseMs = (1000 * clientCount * pipeline) / this.#options.rate
    const nextBatch = async (): Promise<number> => {
      await sleep(this.#rng.between(0, 2 * meanPauseMs))
      return this.#isStopped ? 0 : pipeline
    }
    const name = `client-${this.#clients.length + 1}`
    const requests = session.clientOptions(() => {
      for (const plan of this.#nextPlans(session, checkedAs)) session.queue(plan)
    })
    return new Client({ name, member, setup, prefix, requests, nextBatch }, this.#history).run()
  }

  #nextPlans(session: Session, { readLevel }: Levels): Plan[] {
    const { nowMs } = this.#history
    if (readLevel === 'one') return this.#planner.next(nowMs)
    // A client of an isolated node would only collect refusals for the follow-ups.
    const isServed = session.latest?.operation.outcome === 'done'
    const inDoubt = isServed ? this.#followUps.take(nowMs) : undefined
    if (inDoubt !== undefined) {
      const plans = this.#planner.conflictWith(inDoubt)
      this.#followUps.onPlanned(plans[0]!, inDoubt)
      return plans
    }
    const latest = this.#rng.chance(READ_BACK_SHARE)
      ? this.#history.attempts.findLast(isCommittedWrite)
      : undefined
    return latest === undefined ? this.#planner.next(nowMs) : this.#planner.finalReads([latest.plan])
  }
}
