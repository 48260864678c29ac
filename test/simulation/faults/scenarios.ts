/*
 * Named fault sequences that are known to have broken other distributed systems. The affected nodes and the durations
 * derive from the seed.
 */
import { type DataMesh, nameOf } from '../harness/data-mesh.ts'

export type Scenario = keyof typeof SCENARIOS

export function isScenario(name: string | undefined): name is Scenario {
  return name !== undefined && Object.hasOwn(SCENARIOS, name)
}

/** The faults that a scenario can use; all of them are undone at the end. */
class FaultControls {
  readonly mesh: DataMesh
  readonly #logEvent: (text: string) => void
  isOver = false

  constructor(mesh: DataMesh, logEvent: (text: string) => void) {
    this.mesh = mesh
    this.#logEvent = logEvent
  }

  get numbers(): number[] {
    return this.mesh.addresses.map((_, number) => number)
  }

  between(low: number, high: number): number {
    return this.mesh.world.rng.between(low, high)
  }

  shuffled(numbers: readonly number[] = this.numbers): number[] {
    const { rng } = this.mesh.world
    return numbers
      .map((number) => ({ number, sortKey: rng.between(0, 1) }))
      .sort((a, b) => a.sortKey - b.sortKey)
      .map(({ number }) => number)
  }

  after(delayMs: number, run: () => void): void {
    const { world } = this.mesh
    world.at(world.nowMs + delayMs, () => {
      if (!this.isOver) run()
    })
  }

  /** Calls `run` once the condition is true. */
  when(condition: () => boolean, run: () => void): void {
    if (condition()) run()
    else this.after(250, () => this.when(condition, run))
  }

  clog(number: number): void {
    this.#logEvent(`clog ${nameOf(number)}`)
    this.#forEachLink(number, (from, to) => this.mesh.world.cut(from, to))
  }

  unclog(number: number): void {
    this.#logEvent(`unclog ${nameOf(number)}`)
    this.#forEachLink(number, (from, to) => this.mesh.world.mend(from, to))
  }

  /** Drops the node's outgoing messages only. */
  mute(number: number): void {
    this.#logEvent(`mute ${nameOf(number)}`)
    for (const to of this.#others(number)) this.mesh.world.cut(this.mesh.addresses[number]!, to)
  }

  slow(number: number, latencyMsMax: number): void {
    this.#logEvent(`slow ${nameOf(number)} ${latencyMsMax.toFixed(0)}`)
    const profile = { latencyMsMin: latencyMsMax / 4, latencyMsMax, lossRate: 0 }
    this.#forEachLink(number, (from, to) => this.mesh.world.setLink(from, to, profile))
  }

  shiftClock(number: number, offsetMs: number): void {
    this.#logEvent(`clock of ${nameOf(number)} ${offsetMs.toFixed(0)}`)
    this.mesh.world.setSkew(this.mesh.addresses[number]!, { offsetMs, driftPpm: 0 })
  }

  freeze(number: number): void {
    this.#logEvent(`freeze ${nameOf(number)}`)
    this.mesh.world.pause(this.mesh.addresses[number]!)
  }

  thaw(number: number): void {
    this.#logEvent(`thaw ${nameOf(number)}`)
    this.mesh.world.resume(this.mesh.addresses[number]!)
  }

  kill(number: number): void {
    this.#logEvent(`kill ${nameOf(number)}`)
    this.mesh.crash(number, false)
  }

  start(number: number): void {
    this.#logEvent(`restart ${nameOf(number)}`)
    this.mesh.start(number)
  }

  #others(number: number): string[] {
    return this.mesh.addresses.filter((_, other) => other !== number)
  }

  #forEachLink(number: number, action: (from: string, to: string) => void): void {
    const own = this.mesh.addresses[number]!
    for (const other of this.#others(number)) {
      action(own, other)
      action(other, own)
    }
  }
}

export const SCENARIOS = {
  /** Disconnects nodes one at a time, then reconnects them in a different order. */
  'swizzle-clog'(faults: FaultControls): void {
    const chosen = faults.shuffled().slice(1)
    let atMs = 500
    for (const number of chosen) faults.after((atMs += faults.between(200, 2500)), () => faults.clog(number))
    for (const number of faults.shuffled(chosen))
      faults.after((atMs += faults.between(200, 2500)), () => faults.unclog(number))
  },

  /** One node receives all messages, but everything it sends is lost. */
  'one-way'(faults: FaultControls): void {
    const [number] = faults.shuffled()
    faults.after(1000, () => faults.mute(number!))
    faults.after(faults.between(6000, 15_000), () => faults.unclog(number!))
  },

  /** Two nodes are connected only through the others. */
  bridge(faults: FaultControls): void {
    const [a, b] = faults.shuffled()
    const { addresses, world } = faults.mesh
    const ends = [addresses[a!]!, addresses[b!]!] as const
    const both = (action: (from: string, to: string) => void): void => {
      action(ends[0], ends[1])
      action(ends[1], ends[0])
    }
    faults.after(1000, () => both((from, to) => world.cut(from, to)))
    faults.after(faults.between(8000, 16_000), () => both((from, to) => world.mend(from, to)))
  },

  /** Two sides are partitioned from each other, while one node can reach both. */
  'two sides and one between'(faults: FaultControls): void {
    const { addresses, world } = faults.mesh
    const [, ...others] = faults.shuffled()
    const sides = [others.slice(0, others.length >> 1), others.slice(others.length >> 1)]
    const each = (action: (from: string, to: string) => void): void => {
      for (const a of sides[0]!) {
        for (const b of sides[1]!) {
          action(addresses[a]!, addresses[b]!)
          action(addresses[b]!, addresses[a]!)
        }
      }
    }
    faults.after(1000, () => each((from, to) => world.cut(from, to)))
    faults.after(faults.between(3000, 18_000), () => each((from, to) => world.mend(from, to)))
  },

  flapping(faults: FaultControls): void {
    const [number] = faults.shuffled()
    const everyMs = faults.between(300, 2500)
    for (let turn = 1; turn * everyMs < 17_000; turn++) {
      faults.after(turn * everyMs, () => {
        if (turn % 2 === 1) faults.clog(number!)
        else faults.unclog(number!)
      })
    }
  },

  /** Each node is restarted empty, as soon as all nodes have recovered. */
  'rolling restarts and amnesia'(faults: FaultControls): void {
    const { mesh } = faults
    const next = (left: readonly number[]): void => {
      const [number, ...rest] = left
      if (number === undefined) return
      faults.kill(number)
      faults.after(faults.between(300, 6000), () => {
        faults.start(number)
        faults.when(
          () => mesh.unrecoveredCount === 0,
          () => faults.after(faults.between(10, 500), () => next(rest)),
        )
      })
    }
    faults.after(1000, () => next([...faults.shuffled(), ...faults.shuffled()]))
  },

  /** Pauses all nodes simultaneously, then resumes them one by one. */
  'everybody stands still'(faults: FaultControls): void {
    faults.after(1000, () => {
      for (const number of faults.numbers) faults.freeze(number)
    })
    for (const number of faults.shuffled())
      faults.after(faults.between(5000, 14_000), () => faults.thaw(number))
  },

  /** Clocks are nearly two minutes apart, and jump. */
  'clocks minutes apart'(faults: FaultControls): void {
    const [ahead, behind] = faults.shuffled()
    faults.after(500, () => faults.shiftClock(ahead!, 55_000))
    faults.after(900, () => faults.shiftClock(behind!, -55_000))
    faults.after(faults.between(4000, 8000), () => faults.clog(ahead!))
    faults.after(faults.between(9000, 12_000), () => faults.unclog(ahead!))
    faults.after(13_000, () => faults.shiftClock(ahead!, -50_000))
    faults.after(15_000, () => faults.shiftClock(behind!, 50_000))
  },

  'slow node'(faults: FaultControls): void {
    const [number, other] = faults.shuffled()
    faults.after(500, () => faults.slow(number!, faults.between(300, 900)))
    faults.after(faults.between(5000, 9000), () => faults.clog(other!))
    faults.after(faults.between(10_000, 15_000), () => faults.unclog(other!))
  },

  /** Two of the three owners of some slots are on the smaller side. */
  'two of three owners'(faults: FaultControls): void {
    const side = faults.shuffled().slice(0, 2)
    const { addresses, world } = faults.mesh
    faults.after(1500, () => world.partition(side.map((number) => addresses[number]!)))
    faults.after(faults.between(11_000, 18_000), () => world.partition())
  },
} as const

/** Mesh size and replication factor, for scenarios that do not use the default of three. */
const SIZES: Partial<Record<Scenario, readonly [nodes: number, copies: number]>> = {
  'two of three owners': [5, 3],
  'two sides and one between': [5, 5],
}

/** Returns the `runData` options for a scenario. */
export function scenarioOptions(scenario: Scenario): {
  scenario: Scenario
  size: number
  replicationFactor: number
} {
  const [size, replicationFactor] = SIZES[scenario] ?? [3, 3]
  return { scenario, size, replicationFactor }
}

/** Maps seeds to scenarios round-robin. */
export function scenarioOf(seed: number): Scenario {
  const names = Object.keys(SCENARIOS) as Scenario[]
  return names[seed % names.length]!
}

/** Runs a scenario behind the same interface as the random fault injector. */
export class ScriptedFaults {
  readonly log: string[] = []
  readonly #faults: FaultControls

  constructor(mesh: DataMesh, scenario: Scenario) {
    this.#faults = new FaultControls(mesh, (text) => this.log.push(`${mesh.world.nowMs.toFixed(0)} ${text}`))
    SCENARIOS[scenario](this.#faults)
  }

  end(): void {
    const { mesh } = this.#faults
    this.#faults.isOver = true
    for (const number of this.#faults.numbers) {
      if (!mesh.isUp(number)) this.#faults.start(number)
      else if (mesh.isPaused(number)) this.#faults.thaw(number)
    }
    mesh.world.heal()
    for (const address of mesh.addresses) {
      mesh.world.setSkew(address, { offsetMs: 0, driftPpm: 0 })
      for (const other of mesh.addresses) if (other !== address) mesh.world.clearLink(address, other)
    }
    this.log.push(`${mesh.world.nowMs.toFixed(0)} the end of all problems`)
  }
}
