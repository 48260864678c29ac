/*
 * Clients publish and subscribe at data nodes and edge nodes, while random faults hit one node after another. Besides the checks of
 * audience.ts, the faults that must be invisible may disconnect nobody. Set FROM and RUNS for other seeds.
 */
// runner: slots 32

import assert from 'node:assert/strict'
import test from 'node:test'
import { MESSAGE_BACKLOG_MS } from '../../../../src/runtime/scheduling/timings.ts'
import { Scene } from '../../../simulation/fixtures/raft-scene.ts'
import { runUntil, runUntilStable } from '../../../simulation/harness/data-helpers.ts'
import { CLOCK_RATE_SPREAD } from '../../../simulation/harness/data-mesh.ts'
import { EdgeNodes } from '../../../simulation/harness/edge-nodes.ts'
import {
  Audience,
  PUBLISH_COMMANDS,
  type Publisher,
  type PublishKind,
  type Subscriber,
} from '../../../simulation/workloads/audience.ts'
import { SimulatedRandom } from '../../../support/simulated-random.ts'
import { sized } from '../../../support/thorough.ts'

const FAULT_COUNT = 4
const CHANNELS = ['news', 'sport']
const BRIDGED_OUTAGE_MS = 10_000
/** Longer than a subscriber can be kept waiting for a broadcaster. */
const SETTLE_MS = 17_000
/** With every Nth seed, the monotonic clocks drift apart as fast as the fault model allows. */
const DRIFT_EVERY = 2

class Run {
  readonly scene: Scene
  readonly edges: EdgeNodes
  readonly audience: Audience
  readonly random: SimulatedRandom
  /** This node has no publishers, and so broadcasts nothing unless it is the primary of slot 0. */
  readonly quietNode: number
  readonly clockRateSpread: number
  readonly history: string[] = []

  constructor(seed: number) {
    const random = (this.random = new SimulatedRandom(seed))
    const placement = random.chance(0.5) ? 'single-primary' : 'sharded'
    const appendonly = random.chance(0.2) ? 'yes' : 'no'
    const size = 3 + random.below(4)
    const clockRateSpread = (this.clockRateSpread = seed % DRIFT_EVERY === 0 ? CLOCK_RATE_SPREAD : 0)
    this.scene = new Scene({ seed, size, clockRateSpread, directives: { placement, appendonly } })
    this.history.push(`${this.scene.mesh.size} nodes, ${placement}, appendonly ${appendonly}`)
    this.edges = new EdgeNodes(this.scene.mesh, 2)
    this.audience = new Audience(this.scene.mesh)
    this.quietNode = random.below(this.scene.mesh.size)
    this.awaitStable()
    for (const [number, address] of this.addresses.entries()) {
      this.#keepSubscribing(address)
      if (number !== this.quietNode) this.#keepPublishing(address)
    }
  }

  /** Of the data nodes, and then the edge nodes. */
  get addresses(): string[] {
    return [...this.scene.mesh.addresses, ...this.edges.nodes.map(({ address }) => address)]
  }

  get firstPrimary(): number {
    const { mesh } = this.scene
    const id = mesh.up[0]!.mesh.roles.primaryId(0)
    return mesh.nodes.findIndex((node) => node?.mesh.settings.id === id)
  }

  pick<Item>(items: readonly Item[]): Item {
    return items[this.random.below(items.length)]!
  }

  awaitStable(): void {
    runUntilStable(this.scene.mesh)
    runUntil(
      this.scene.mesh,
      'all links are up',
      () => this.edges.areStable && this.scene.mesh.isFullyConnected,
    )
  }

  /** Adds a subscriber at each node while the next fault begins, or soon afterward. */
  subscribeSoon(): void {
    const { world } = this.scene.mesh
    for (const address of this.addresses)
      world.at(world.nowMs + this.random.between(0, this.pick([200, 5000])), () =>
        this.audience.subscriber(address, this.pick(CHANNELS), this.random.chance(0.3)),
      )
  }

  #keepPublishing(address: string): void {
    let publisher: Publisher | undefined
    this.audience.repeat(this.pick([50, 200, 3000]), () => {
      const kind = this.pick(Object.keys(PUBLISH_COMMANDS) as PublishKind[])
      if ((publisher?.connection.state ?? 'closed') === 'closed')
        publisher = this.audience.publisher(address, kind, this.pick(CHANNELS))
      for (let count = 1 + this.random.below(2); count > 0 && publisher!.mayPublish; count--)
        publisher!.publish()
    })
  }

  /** Some subscribers come late, possibly during an outage, and to a channel that is new on their node. */
  #keepSubscribing(address: string): void {
    const slots = CHANNELS.map((channel) => ({ channel, subscriber: undefined as Subscriber | undefined }))
    this.audience.repeat(1000, () => {
      for (const slot of slots)
        if (!slot.subscriber?.isConnected && this.random.chance(slot === slots[0] ? 0.5 : 0.05))
          slot.subscriber = this.audience.subscriber(address, slot.channel, this.random.chance(0.3))
    })
  }
}

/** Injects a fault and ends it. Returns the addresses whose subscribers it may disconnect. */
type Fault = (run: Run) => readonly string[]

function outage(run: Run, pairs: readonly (readonly [string, string])[]): readonly string[] {
  const { world } = run.scene.mesh
  const durationMs = run.random.chance(0.6)
    ? run.pick([run.random.between(1000, BRIDGED_OUTAGE_MS), BRIDGED_OUTAGE_MS])
    : run.random.between(BRIDGED_OUTAGE_MS, 30_000)
  run.history.push(`  ${pairs[0]} and ${pairs.length - 1} more, for ${Math.round(durationMs)} ms`)
  for (const [from, to] of pairs) world.cut(from, to)
  world.runFor(durationMs)
  for (const [from, to] of pairs) world.mend(from, to)
  return durationMs <= BRIDGED_OUTAGE_MS ? [] : run.addresses
}

function bothWays(address: string, others: readonly string[]): [string, string][] {
  return others.flatMap((other): [string, string][] =>
    other === address
      ? []
      : [
          [address, other],
          [other, address],
        ],
  )
}

function restart(run: Run, number: number, isPowerLost: boolean): void {
  run.history.push(`  n${number}${isPowerLost ? ', by a power loss' : ''}`)
  run.scene.mesh.crash(number, isPowerLost)
  if (isPowerLost) run.audience.abandon(run.addresses[number]!)
  run.scene.runFor(run.pick([100, 3000, 20_000]))
  run.scene.mesh.start(number)
}

const FAULTS: Record<string, Fault> = {
  'a node is isolated': (run) => outage(run, bothWays(run.pick(run.addresses), run.addresses)),
  'the primary is isolated': (run) => outage(run, bothWays(run.addresses[run.firstPrimary]!, run.addresses)),
  'a link fails': (run) => {
    const pairs = bothWays(run.pick(run.addresses), [run.pick(run.scene.mesh.addresses)])
    return outage(run, run.random.chance(0.5) ? pairs : pairs.slice(run.random.below(2)).slice(0, 1))
  },
  'a node is frozen': (run) => {
    const { world } = run.scene.mesh
    const [address, durationMs] = [run.pick(run.addresses), run.random.between(1000, 20_000)]
    run.history.push(`  ${address} for ${Math.round(durationMs)} ms`)
    world.pause(address)
    world.runFor(durationMs)
    world.resume(address)
    return durationMs <= BRIDGED_OUTAGE_MS ? [] : run.addresses
  },
  'any node is killed': (run) => {
    restart(run, run.pick([run.firstPrimary, run.random.below(run.scene.mesh.size)]), run.random.chance(0.5))
    return run.addresses
  },
  'a node that broadcasts nothing is killed': (run) => {
    const { quietNode, scene } = run
    // Scripts publish at the primary of their key.
    if (scene.nodeAt(quietNode).mesh.pubsub.broadcaster.streams.backlog.bytes > 0) return []
    restart(run, quietNode, run.random.chance(0.5))
    return [run.addresses[quietNode]!]
  },
  'a planned failover': (run) => {
    const { scene } = run
    if (!scene.mesh.up[0]!.mesh.roles.isSinglePrimary) return []
    const number = scene.mesh.nodes.findIndex(
      (node, at) => at !== run.firstPrimary && node!.mesh.roles.owns(0),
    )
    run.history.push(`  ${scene.call(number, 'CLUSTER FAILOVER')}`)
    return []
  },
  'a node is drained': (run) => {
    const number = run.pick([run.firstPrimary, run.random.below(run.scene.mesh.size)])
    run.history.push(`  n${number}`)
    run.scene.drain(number)
    run.scene.mesh.start(number)
    return [run.addresses[number]!]
  },
}

const firstSeed = Number(process.env.FROM ?? 1)
for (let seed = firstSeed; seed < firstSeed + Number(process.env.RUNS ?? sized(2, 300)); seed++) {
  test(`subscribers get every message once and in order, or are disconnected: ${seed}`, (context) => {
    const run = new Run(seed)
    const { audience, history, scene } = run
    try {
      for (let count = 0; count < FAULT_COUNT; count++) {
        scene.runFor(run.random.between(1000, 3000))
        const before = new Set(audience.disconnected)
        const name = run.pick(Object.keys(FAULTS))
        history.push(`${Math.round(scene.mesh.world.nowMs)} ${name}`)
        run.subscribeSoon()
        const affected = FAULTS[name]!(run)
        run.awaitStable()
        scene.runFor(SETTLE_MS)
        // A node that is not ready closes new connections.
        const lost = audience.disconnected.filter((one) => one.isSubscribed && !before.has(one))
        const unexpected = lost.map(({ address }) => address).filter((address) => !affected.includes(address))
        assert.deepEqual(unexpected, [], `subscribers were disconnected when ${name}`)
      }
      audience.stop()
      scene.runFor(2000)
      audience.check(2 * run.clockRateSpread * MESSAGE_BACKLOG_MS)
      assert.ok(audience.subscribers.some(({ inbox }) => inbox.length > 0))
      assert.deepEqual([...scene.mesh.faults, ...run.edges.faults], [])
    } catch (error) {
      for (const line of [...history, ...scene.logLines.filter((text) => text.includes('subscriber'))])
        context.diagnostic(line)
      throw error
    }
  })
}
