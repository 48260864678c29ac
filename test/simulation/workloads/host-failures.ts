/*
 * Simulates hosts that each run several nodes, which fail together. Other simulations never take the data of two nodes
 * at once, so they cannot see that a slot's copies share a host.
 *
 *   status promises survival -> a host fails at once -> the others serve all keys? -> the host returns -> again
 *
 * In half of the rounds, the host fails a few seconds later. Until then, no shard may depend on one host, even while copies move.
 * The workload checks that nothing is lost. A simulated address has one process, so roles assign the hosts.
 */
import { OverviewFeed } from '../../../src/node/management/overview-feed.ts'
import { nodeOf } from '../../../src/raft/member.ts'
import { hasQuorum } from '../../../src/raft/quorum.ts'
import { SimulatedRandom } from '../../support/simulated-random.ts'
import type { DataMesh } from '../harness/data-mesh.ts'
import { drawPlacement } from '../harness/run-configuration.ts'
import { ColdKeys } from './cold-keys.ts'
import { type RunOptions, type RunReport, runData } from './data.ts'

/** Yields the milliseconds to wait. */
type Steps = Generator<number, void>

const SETUP_SALT = -40
/** The host of each node, oldest node first. */
const LAYOUTS = ['aabbc', 'aabcd', 'aabbcc', 'aaabbcc', 'aaabbbccc']
const FAULTS = ['crash', 'power loss', 'partition', 'freeze'] as const
/** In these runs, hosts of a single-primary mesh also fail around a switch to sharded mode. */
const SHARDED_LATER_SHARE = 0.75
const ROUNDS = 2
const POLL_INTERVAL_MS = 100
const CHECK_INTERVAL_MS = 10
const DELAY_MS_MAX = 10_000
/** Longer than failure detection, and shorter or longer than the time until the nodes are removed. */
const OUTAGE_MS = { min: 4000, max: 30_000 }
const FAILOVER_MS = 10_000
const RECOVERY_MS = 120_000

export function runHostFailures(options: RunOptions): RunReport {
  const rng = new SimulatedRandom(options.seed, SETUP_SALT)
  const hosts = [...LAYOUTS[rng.below(LAYOUTS.length)]!]
  const zoneRole = rng.chance(0.5) ? ',zone-z' : ''
  const shardAfterMs = 1000 * (1 + rng.below(30))
  const isShardedLater = rng.chance(SHARDED_LATER_SHARE)
  return runData(
    {
      ...options,
      size: hosts.length,
      replicationFactor: 3,
      placement: options.placement ?? drawPlacement(options.seed, 0.6),
      directivesOf: (number) => ({ roles: `host-${hosts[number]}${zoneRole}` }),
      createInjector: (mesh) => {
        if (isShardedLater) shardAfter(mesh, shardAfterMs)
        return new HostFailures(mesh, hosts)
      },
    },
    new ColdKeys(['transaction', 'change'], false, 2),
  )
}

function shardAfter(mesh: DataMesh, delayMs: number): void {
  mesh.world.at(mesh.world.nowMs + delayMs, () => {
    const node = mesh.nodes.find((_, number) => mesh.isUp(number) && !mesh.isPaused(number))
    node?.mesh.placementController.setMode('sharded')
  })
}

/** Quorums overlap, so this also proves that no host has one by itself. `hosts` has the host of each node. */
export function assertNoHostIsNeeded(mesh: DataMesh, hosts: readonly string[]): void {
  const hostById = new Map(mesh.nodes.map((node, number) => [node?.mesh.settings.id, hosts[number]]))
  for (const { state } of mesh.up.flatMap((node) => node.mesh.replication.host.shards.led))
    for (const host of new Set(hosts))
      if (!hasQuorum(state.configuration, (voter) => hostById.get(nodeOf(voter)) !== host))
        throw new Error(`a shard has no quorum without host ${host}: ${mesh.describe()}`)
}

class HostFailures {
  readonly log: string[] = []
  isBusy = true
  readonly #mesh: DataMesh
  readonly #hosts: readonly string[]

  constructor(mesh: DataMesh, hosts: readonly string[]) {
    this.#mesh = mesh
    this.#hosts = hosts
    const steps = this.#run()
    const step = (): void => {
      const { done, value } = steps.next()
      if (done) this.isBusy = false
      else mesh.world.at(mesh.world.nowMs + value, step)
    }
    step()
  }

  /** Each round ends its own fault. */
  end(): void {}

  *#run(): Steps {
    const { nodes, world } = this.#mesh
    const { rng } = world
    const hosts = this.#hosts
    yield rng.between(1000, 4000)
    let restarted: readonly number[] = []
    for (let round = 0; round < ROUNDS; round++) {
      yield* this.#untilSurvivalIsPromised()
      for (let ms = rng.chance(0.5) ? rng.between(0, DELAY_MS_MAX) : 0; ms > 0; ms -= CHECK_INTERVAL_MS) {
        assertNoHostIsNeeded(this.#mesh, hosts)
        yield CHECK_INTERVAL_MS
      }
      const host = hosts[rng.below(hosts.length)]
      const fault = FAULTS[rng.below(FAULTS.length)]!
      const failed = [...hosts.keys()].filter((number) => hosts[number] === host)
      this.log.push(`${world.nowMs.toFixed(0)} ${fault} of host ${host} in ${hosts.join('')}`)
      // Like a new node, one that has just restarted needs a member list to join, which the others may first have to form again.
      const starting = restarted.filter((number) => !nodes[number]!.mesh.members.isUp)
      const repairs = failed.map((number) => this.#inject(fault, number))
      yield rng.between(OUTAGE_MS.min, OUTAGE_MS.max)
      const serveAllBut = (excused: readonly number[]) => () =>
        nodes.every((node, number) => excused.includes(number) || node!.mesh.readiness.isSteady)
      yield* this.#until('the other hosts serve all keys', FAILOVER_MS, serveAllBut([...failed, ...starting]))
      yield* this.#until('the nodes that were starting serve too', RECOVERY_MS, serveAllBut(failed))
      this.log.push(`${world.nowMs.toFixed(0)} host ${host} returns`)
      for (const repair of repairs) repair()
      restarted = fault === 'crash' || fault === 'power loss' ? failed : []
    }
  }

  /** Returns a function that ends the fault. */
  #inject(fault: (typeof FAULTS)[number], number: number): () => void {
    const { addresses, world } = this.#mesh
    const address = addresses[number]!
    if (fault === 'freeze') {
      world.pause(address)
      return () => world.resume(address)
    }
    if (fault === 'partition') {
      for (const other of addresses.filter((_, at) => this.#hosts[at] !== this.#hosts[number])) {
        world.cut(address, other)
        world.cut(other, address)
      }
      return () => world.heal()
    }
    this.#mesh.crash(number, fault === 'power loss')
    return () => this.#mesh.start(number)
  }

  *#untilSurvivalIsPromised(): Steps {
    const { up, world } = this.#mesh
    const feed = new OverviewFeed(up[world.rng.below(up.length)]!.mesh.management)
    let isPromised = false
    yield* this.#until('status promises to survive the loss of a host', RECOVERY_MS, () => {
      feed.next(({ faultTolerance }) => (isPromised = faultTolerance[0]?.survivesLoss === true))
      return isPromised
    })
  }

  *#until(what: string, limitMs: number, condition: () => boolean): Steps {
    for (let ms = 0; !condition(); ms += POLL_INTERVAL_MS) {
      if (ms > limitMs) throw new Error(`not within ${limitMs / 1000} s: ${what}: ${this.#mesh.describe()}`)
      yield POLL_INTERVAL_MS
    }
  }
}
