/*
 * The random faults. Each round starts and ends with three nodes that serve.
 *
 * A durable mesh meets one fault in a round, and must serve while the node is away. In a cache, nodes go and come in any order, also
 * before the mesh has recovered. Whenever the test then pauses with two or three nodes running, they must serve.
 */
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Overview } from '../../../../src/node/management/reports.ts'
import type { Prng } from '../../../support/prng.ts'
import type { Preset } from '../deployments.ts'
import { type Ending, type Fleet, type FleetNode, SERVICES } from '../fleet.ts'
import type { Load } from './load.ts'

const MB = 2 ** 20
/** These give a `maxmemory` of 24, 32, 48 and 64 MB. */
const MEMORY_LIMITS: readonly number[] = [304 * MB, 320 * MB, 352 * MB, 384 * MB]
const ENDINGS: readonly Ending[] = ['stop', 'kill', 'lose']
const SHORT_GAP_MS_MAX = 3000
/** Around and beyond the time after which the mesh removes a silent node, and beyond `forget-after`. */
const LONG_GAP_MS = [10_000, 45_000] as const
const LONG_GAP_CHANCE = 0.2
const OVERLAPPING_FAULTS_MAX = 4
const VERBS = { stop: 'stopping', kill: 'killing', lose: 'losing the machine of' } as const

export class Faults {
  /** By kind of fault. */
  readonly counts: Record<string, number> = {}
  longestWaitMs = 0
  readonly #preset: Preset
  readonly #fleet: Fleet
  readonly #load: Load
  readonly #random: Prng
  readonly #log: (line: string) => void
  /** The services that do not run, and why. */
  readonly #away = new Map<number, Ending>()
  /** Whether the mesh has been seen to serve since the last change. */
  #isSettled = false

  constructor(preset: Preset, fleet: Fleet, load: Load, random: Prng, log: (line: string) => void) {
    this.#preset = preset
    this.#fleet = fleet
    this.#load = load
    this.#random = random
    this.#log = log
  }

  async bootstrap(): Promise<void> {
    this.#fleet.memoryBytes = this.#random.pick(MEMORY_LIMITS)
    const nodes = await Promise.all(SERVICES.map((service) => this.#fleet.start(service)))
    for (const node of nodes) this.#load.attach(node)
    await this.#untilServing()
  }

  async runRound(): Promise<void> {
    const isCache = this.#preset === 'cache'
    const primary = await this.#fleet.primary()
    if (isCache && primary !== undefined) await this.#load.fill(primary)
    if (this.#random.chance(0.2)) await this.#rollOutMemoryLimit()
    else if (isCache) await this.#overlappingFaults()
    else await this.#singleFault()
  }

  completeRollout(): Promise<void> {
    const fleet = this.#fleet
    return this.#restartInTurn(fleet.running.filter(({ memoryBytes }) => memoryBytes !== fleet.memoryBytes))
  }

  /** The rollout may be abandoned halfway, which leaves the nodes with different limits until their next restarts. */
  async #rollOutMemoryLimit(): Promise<void> {
    const fleet = this.#fleet
    fleet.memoryBytes = this.#random.pick(MEMORY_LIMITS.filter((limit) => limit !== fleet.memoryBytes))
    this.#count('memory')
    this.#log(`the memory limit changes to ${fleet.memoryBytes / MB} MB`)
    await this.#restartInTurn(this.#random.shuffled(fleet.running).slice(this.#random.pick([0, 0, 1, 2])))
  }

  async #restartInTurn(nodes: readonly FleetNode[]): Promise<void> {
    for (const node of nodes) {
      await this.#end(node, 'stop')
      await this.#start(node.service)
      await this.#untilServing()
    }
  }

  async #singleFault(): Promise<void> {
    const victim = await this.#chooseVictim()
    await this.#end(victim, this.#random.pick(ENDINGS))
    // Otherwise the successor may start before the failover has ended.
    if (this.#random.chance(0.7)) {
      await this.#untilServing()
      await this.#pause()
      await this.#untilServing()
    }
    const successor = await this.#start(victim.service)
    await this.#untilServing()
    // Under a new name, it is ready as a standby, and gets its copy only once the mesh has removed the lost node.
    if (successor.name !== victim.name) await this.#fleet.untilStatus('all copies', hasAllCopies)
  }

  async #overlappingFaults(): Promise<void> {
    const random = this.#random
    let faultsLeft = random.between(1, OVERLAPPING_FAULTS_MAX)
    while (faultsLeft > 0 || this.#away.size > 0) {
      const endingChance = [1, 0.7, 0.25, 0][this.#away.size]!
      if (faultsLeft > 0 && random.chance(endingChance)) {
        faultsLeft--
        await this.#end(await this.#chooseVictim(), random.pick(ENDINGS))
      } else await this.#start(random.pick([...this.#away.keys()]))
      if (this.#away.size <= 1 && random.chance(0.6)) await this.#untilServing()
      await this.#pause()
    }
    await this.#untilServing()
  }

  /** The same number of draws in either case keeps the schedule of a seed independent of the elections. */
  async #chooseVictim(): Promise<FleetNode> {
    const [prefersPrimary, any] = [this.#random.chance(0.4), this.#random.pick(this.#fleet.running)]
    return (prefersPrimary ? await this.#fleet.primary() : undefined) ?? any
  }

  async #end(node: FleetNode, ending: Ending): Promise<void> {
    const wasHealthy = this.#isSettled && this.#away.size === 0
    this.#log(`${VERBS[ending]} ${node.name}${node === (await this.#fleet.primary()) ? ', the primary' : ''}`)
    this.#count(ending)
    this.#isSettled = false
    this.#away.set(node.service, ending)
    const code = await this.#fleet.end(node, ending)
    this.#load.detach(node)
    // Without a quorum, a node cannot hand over its keys.
    if (ending === 'stop' && wasHealthy)
      assert.ok(code === 0, `${node.name} exited with ${code} after SIGTERM`)
  }

  async #start(service: number): Promise<FleetNode> {
    // A data directory belongs to the name of its node.
    const mayRename = this.#preset === 'cache' || this.#away.get(service) === 'lose'
    const changes = {
      hasNewAddress: this.#random.chance(0.6),
      hasNewName: this.#random.chance(0.4) && mayRename,
    }
    if (changes.hasNewAddress) this.#count('new address')
    if (changes.hasNewName) this.#count('new name')
    this.#isSettled = false
    this.#away.delete(service)
    const node = await this.#fleet.start(service, changes)
    this.#load.attach(node)
    this.#log(`${node.name} has started at ${node.host}, with ${node.memoryBytes / MB} MB`)
    return node
  }

  async #untilServing(): Promise<void> {
    const startMs = performance.now()
    await this.#fleet.untilServing()
    await this.#load.untilServed()
    const waitedMs = performance.now() - startMs
    this.longestWaitMs = Math.max(this.longestWaitMs, waitedMs)
    this.#isSettled = true
    this.#log(`  ${this.#fleet.running.length} nodes serve after ${(waitedMs / 1000).toFixed(1)} s`)
  }

  #pause(): Promise<void> {
    const random = this.#random
    return sleep(
      random.chance(LONG_GAP_CHANCE) ? random.between(...LONG_GAP_MS) : random.below(SHORT_GAP_MS_MAX),
    )
  }

  #count(kind: string): void {
    this.counts[kind] = (this.counts[kind] ?? 0) + 1
  }
}

/** Like the state `ok`, except that the nodes may have different memory limits. */
function hasAllCopies({ nodes, problems }: Overview): boolean {
  return (
    problems.every(({ check }) => check !== 'keys') &&
    nodes.every(({ state }) => state === 'serving' || state === 'lost')
  )
}
