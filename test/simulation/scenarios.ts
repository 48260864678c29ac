/*
 * Named fault sequences that are known to have broken other distributed systems. The affected nodes and the durations
 * derive from the seed.
 */
import { type DataMesh, nameOf } from './data-mesh.ts'

export type Scenario = keyof typeof SCENARIOS

export function isScenario(name: string | undefined): name is Scenario {
  return name !== undefined && Object.hasOwn(SCENARIOS, name)
}

/** The faults that a scenario can use; all of them are undone at the end. */
class Stage {
  readonly mesh: DataMesh
  readonly #note: (text: string) => void
  isOver = false

  constructor(mesh: DataMesh, note: (text: string) => void) {
    this.mesh = mesh
    this.#note = note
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
      .map((number) => ({ number, place: rng.between(0, 1) }))
      .sort((a, b) => a.place - b.place)
      .map(({ number }) => number)
  }

  after(delayMs: number, run: () => void): void {
    const { world } = this.mesh
    world.at(world.nowMs + delayMs, () => {
      if (!this.isOver) run()
    })
  }

  /** Calls `run` once the condition is true. */
  when(isSo: () => boolean, run: () => void): void {
    if (isSo()) run()
    else this.after(250, () => this.when(isSo, run))
  }

  clog(number: number): void {
    this.#note(`clog ${nameOf(number)}`)
    this.#eachWay(number, (from, to) => this.mesh.world.cut(from, to))
  }

  unclog(number: number): void {
    this.#note(`unclog ${nameOf(number)}`)
    this.#eachWay(number, (from, to) => this.mesh.world.mend(from, to))
  }

  /** Drops the node's outgoing messages only. */
  mute(number: number): void {
    this.#note(`mute ${nameOf(number)}`)
    for (const to of this.#others(number)) this.mesh.world.cut(this.mesh.addresses[number]!, to)
  }

  slow(number: number, latencyMsMax: number): void {
    this.#note(`slow ${nameOf(number)} ${latencyMsMax.toFixed(0)}`)
    const habits = { latencyMsMin: latencyMsMax / 4, latencyMsMax, lossRate: 0 }
    this.#eachWay(number, (from, to) => this.mesh.world.setLink(from, to, habits))
  }

  shiftClock(number: number, offsetMs: number): void {
    this.#note(`clock of ${nameOf(number)} ${offsetMs.toFixed(0)}`)
    this.mesh.world.setSkew(this.mesh.addresses[number]!, { offsetMs, driftPpm: 0 })
  }

  freeze(number: number): void {
    this.#note(`freeze ${nameOf(number)}`)
    this.mesh.world.pause(this.mesh.addresses[number]!)
  }

  thaw(number: number): void {
    this.#note(`thaw ${nameOf(number)}`)
    this.mesh.world.resume(this.mesh.addresses[number]!)
  }

  kill(number: number): void {
    this.#note(`kill ${nameOf(number)}`)
    this.mesh.crash(number, false)
  }

  start(number: number): void {
    this.#note(`restart ${nameOf(number)}`)
    this.mesh.start(number)
  }

  #others(number: number): string[] {
    return this.mesh.addresses.filter((_, other) => other !== number)
  }

  #eachWay(number: number, act: (from: string, to: string) => void): void {
    const own = this.mesh.addresses[number]!
    for (const other of this.#others(number)) {
      act(own, other)
      act(other, own)
    }
  }
}

export const SCENARIOS = {
  /** Disconnects nodes one at a time, then reconnects them in a different order. */
  'swizzle-clog'(stage: Stage): void {
    const chosen = stage.shuffled().slice(1)
    let atMs = 500
    for (const number of chosen) stage.after((atMs += stage.between(200, 2500)), () => stage.clog(number))
    for (const number of stage.shuffled(chosen))
      stage.after((atMs += stage.between(200, 2500)), () => stage.unclog(number))
  },

  /** One node receives all messages, but everything it sends is lost. */
  'one-way'(stage: Stage): void {
    const [number] = stage.shuffled()
    stage.after(1000, () => stage.mute(number!))
    stage.after(stage.between(6000, 15_000), () => stage.unclog(number!))
  },

  /** Two nodes are connected only through the others. */
  bridge(stage: Stage): void {
    const [a, b] = stage.shuffled()
    const { addresses, world } = stage.mesh
    const ends = [addresses[a!]!, addresses[b!]!] as const
    const both = (act: (from: string, to: string) => void): void => {
      act(ends[0], ends[1])
      act(ends[1], ends[0])
    }
    stage.after(1000, () => both((from, to) => world.cut(from, to)))
    stage.after(stage.between(8000, 16_000), () => both((from, to) => world.mend(from, to)))
  },

  /** Two sides are partitioned from each other, while one node can reach both. */
  'two sides and one between'(stage: Stage): void {
    const { addresses, world } = stage.mesh
    const [, ...others] = stage.shuffled()
    const sides = [others.slice(0, others.length >> 1), others.slice(others.length >> 1)]
    const each = (act: (from: string, to: string) => void): void => {
      for (const a of sides[0]!) {
        for (const b of sides[1]!) {
          act(addresses[a]!, addresses[b]!)
          act(addresses[b]!, addresses[a]!)
        }
      }
    }
    stage.after(1000, () => each((from, to) => world.cut(from, to)))
    stage.after(stage.between(3000, 18_000), () => each((from, to) => world.mend(from, to)))
  },

  flapping(stage: Stage): void {
    const [number] = stage.shuffled()
    const everyMs = stage.between(300, 2500)
    for (let turn = 1; turn * everyMs < 17_000; turn++) {
      stage.after(turn * everyMs, () => {
        if (turn % 2 === 1) stage.clog(number!)
        else stage.unclog(number!)
      })
    }
  },

  /** Each node is restarted empty, as soon as all nodes have recovered. */
  'rolling restarts and amnesia'(stage: Stage): void {
    const { mesh } = stage
    const next = (left: readonly number[]): void => {
      const [number, ...rest] = left
      if (number === undefined) return
      stage.kill(number)
      stage.after(stage.between(300, 6000), () => {
        stage.start(number)
        stage.when(
          () => mesh.forgetfulCount === 0,
          () => stage.after(stage.between(10, 500), () => next(rest)),
        )
      })
    }
    stage.after(1000, () => next([...stage.shuffled(), ...stage.shuffled()]))
  },

  /** Pauses all nodes simultaneously, then resumes them one by one. */
  'everybody stands still'(stage: Stage): void {
    stage.after(1000, () => {
      for (const number of stage.numbers) stage.freeze(number)
    })
    for (const number of stage.shuffled()) stage.after(stage.between(5000, 14_000), () => stage.thaw(number))
  },

  /** Clocks are nearly two minutes apart, and jump. */
  'clocks minutes apart'(stage: Stage): void {
    const [ahead, behind] = stage.shuffled()
    stage.after(500, () => stage.shiftClock(ahead!, 55_000))
    stage.after(900, () => stage.shiftClock(behind!, -55_000))
    stage.after(stage.between(4000, 8000), () => stage.clog(ahead!))
    stage.after(stage.between(9000, 12_000), () => stage.unclog(ahead!))
    stage.after(13_000, () => stage.shiftClock(ahead!, -50_000))
    stage.after(15_000, () => stage.shiftClock(behind!, 50_000))
  },

  'slow node'(stage: Stage): void {
    const [number, other] = stage.shuffled()
    stage.after(500, () => stage.slow(number!, stage.between(300, 900)))
    stage.after(stage.between(5000, 9000), () => stage.clog(other!))
    stage.after(stage.between(10_000, 15_000), () => stage.unclog(other!))
  },

  /** Two of the three owners of some slots are on the smaller side. */
  'two of three owners'(stage: Stage): void {
    const side = stage.shuffled().slice(0, 2)
    const { addresses, world } = stage.mesh
    stage.after(1500, () => world.partition(side.map((number) => addresses[number]!)))
    stage.after(stage.between(11_000, 18_000), () => world.partition())
  },
} as const

/** Mesh size and replication factor, for scenarios that do not use the default of three. */
const SIZES: Partial<Record<Scenario, readonly [nodes: number, copies: number]>> = {
  'two of three owners': [5, 3],
  'two sides and one between': [5, 5],
}

/** Returns the `runData` options for a scenario. */
export function staged(scenario: Scenario): { scenario: Scenario; size: number; replicationFactor: number } {
  const [size, replicationFactor] = SIZES[scenario] ?? [3, 3]
  return { scenario, size, replicationFactor }
}

/** Maps seeds to scenarios round-robin. */
export function scenarioOf(seed: number): Scenario {
  const names = Object.keys(SCENARIOS) as Scenario[]
  return names[seed % names.length]!
}

/** Runs a scenario behind the same interface as the random fault injector. */
export class Scripted {
  readonly log: string[] = []
  readonly #stage: Stage

  constructor(mesh: DataMesh, scenario: Scenario) {
    this.#stage = new Stage(mesh, (text) => this.log.push(`${mesh.world.nowMs.toFixed(0)} ${text}`))
    SCENARIOS[scenario](this.#stage)
  }

  end(): void {
    const { mesh } = this.#stage
    this.#stage.isOver = true
    for (const number of this.#stage.numbers) {
      if (!mesh.isUp(number)) this.#stage.start(number)
      else if (mesh.isPaused(number)) this.#stage.thaw(number)
    }
    mesh.world.heal()
    for (const address of mesh.addresses) {
      mesh.world.setSkew(address, { offsetMs: 0, driftPpm: 0 })
      for (const other of mesh.addresses) if (other !== address) mesh.world.clearLink(address, other)
    }
    this.log.push(`${mesh.world.nowMs.toFixed(0)} the end of all troubles`)
  }
}
