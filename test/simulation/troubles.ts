/*
 * Injects seeded random faults into a simulated mesh: packet loss, delay, arbitrary partitions, crashes, freezes, clock
 * skew and slow nodes. Faults are temporary and may overlap.
 *
 * A fault is skipped only if it would necessarily lose acknowledged data: a quorum of nodes always keeps its data.
 */
import type { SimulatedWorld } from '../support/simulated-world.ts'
import { type DataMesh, nameOf } from './data-mesh.ts'

const PAUSE_MS_MAX = 9000
/** Interval at which a node's background thread sends busy notices. */
const NOTICE_MS = 200
/** Maximum number of nodes added during a run. */
const JOINS_MAX = 3
const STAYING_MIN = 3
/** Magnitudes of clock skew: seconds, a minute, an hour, a day, a year. */
const SKEWS_MS_MAX = [2500, 50_000, 3_600_000, 86_400_000, 365 * 86_400_000]
/** Fraction of clock steps that affect all nodes, as a faulty time server would. */
const ALL_CLOCKS_SHARE = 0.3
/** Fraction of runs in which clock skew remains after the other faults are healed. */
const LASTING_SKEW_SHARE = 0.3

/** The time between two faults, and the duration of each. */
export interface Pacing {
  readonly gapMsMax: number
  readonly lastMsMin: number
  readonly lastMsMax: number
  /** Overrides the maximum duration of a freeze. */
  readonly pauseMsMax?: number
}

/** Overlapping faults. Partitions are rarely long enough to cause an eviction. */
export const RESTLESS: Pacing = { gapMsMax: 3500, lastMsMin: 300, lastMsMax: 16_000 }

/** Infrequent faults that last long enough for the mesh to evict the minority side. */
export const LASTING: Pacing = { gapMsMax: 50_000, lastMsMin: 25_000, lastMsMax: 60_000 }

export type TroubleKind =
  | 'loss'
  | 'delay'
  | 'split'
  | 'alone'
  | 'one-way'
  | 'bridge'
  | 'flapping'
  | 'kill'
  | 'power'
  | 'freeze'
  /** A command blocks the event loop while the background thread sends busy notices. */
  | 'busy'
  /** Links stall repeatedly, as TCP does under packet loss (MESH CHAOS DROP). */
  | 'frames'
  /** Links between running nodes are reset, and often only one end notices. */
  | 'reset'
  | 'clock'
  | 'slow'
  | 'join'
  | 'leave'
  /** An operator switches the placement. Often the primary fails while the mesh is sealed. */
  | 'switch'

export const TROUBLES: readonly TroubleKind[] = [
  ...(['loss', 'delay', 'split', 'alone', 'one-way', 'bridge', 'flapping'] as const),
  ...(['kill', 'power', 'freeze', 'clock', 'slow', 'kill', 'freeze', 'reset'] as const),
]

/** The default faults plus joins and leaves, so that slots change owners during other faults. */
export const CHANGES: readonly TroubleKind[] = ['join', 'leave', 'join', 'leave', ...TROUBLES]

/** The default faults plus long-running commands. */
export const HELD_UP: readonly TroubleKind[] = ['busy', 'busy', 'busy', 'busy', ...TROUBLES]

/** The default faults plus link stalls. */
export const LOST_FRAMES: readonly TroubleKind[] = ['frames', 'frames', 'frames', 'frames', ...TROUBLES]

/** Adds placement switches, so that they make up about a third of the result. */
export function withSwitches(kinds: readonly TroubleKind[]): TroubleKind[] {
  return [...kinds, ...Array.from({ length: kinds.length >> 1 }, () => 'switch' as const)]
}

const STRIKES: readonly TroubleKind[] = ['kill', 'power', 'alone', 'alone', 'freeze', 'one-way']
const SEAL_WAIT_MS = 5000

export function isTroubleKind(name: string): name is TroubleKind {
  return [...CHANGES, ...HELD_UP, ...LOST_FRAMES, 'switch'].some((kind) => kind === name)
}

export class Troubles {
  readonly log: string[] = []
  readonly #mesh: DataMesh
  readonly #world: SimulatedWorld
  readonly #kinds: readonly TroubleKind[]
  readonly #pace: Pacing
  #isOver = false
  #hasShiftedClocks = false
  /** Callbacks that undo the active faults. */
  readonly #undo = new Set<() => void>()

  constructor(mesh: DataMesh, kinds: readonly TroubleKind[], pace: Pacing) {
    this.#pace = pace
    this.#mesh = mesh
    this.#world = mesh.world
    this.#kinds = kinds
    this.#next()
  }

  /** Heals the network and brings all nodes back. In most runs, also corrects the clocks. */
  end(): void {
    this.#isOver = true
    for (const undo of [...this.#undo]) undo()
    this.#world.heal()
    this.#world.setLinks({ lossRate: 0, latencyMsMin: 0.2, latencyMsMax: 2 })
    for (const { chaos } of this.#mesh.up) chaos.heal()
    const isSkewKept = this.#hasShiftedClocks && this.#world.rng.chance(LASTING_SKEW_SHARE)
    if (!isSkewKept) this.#setClocks(this.#mesh.addresses, 0, 0)
    this.#note(`the end of all troubles${isSkewKept ? ', except wrong clocks' : ''}`)
  }

  #note(text: string): void {
    this.log.push(`${this.#world.nowMs.toFixed(0)} ${text}`)
  }

  #next(): void {
    const { rng } = this.#world
    this.#world.at(this.#world.nowMs + rng.between(50, this.#pace.gapMsMax), () => {
      if (this.#isOver) return
      this.#begin(this.#kinds[rng.below(this.#kinds.length)]!)
      this.#next()
    })
  }

  /** Calls `undo` after a random duration or when all faults end, whichever comes first. */
  #last(limitMs: number, undo: () => void): void {
    const once = (): void => {
      if (this.#undo.delete(once)) undo()
    }
    this.#undo.add(once)
    const lastMs = this.#world.rng.between(this.#pace.lastMsMin, limitMs)
    this.#world.at(this.#world.nowMs + lastMs, once)
  }

  #begin(kind: TroubleKind, number = this.#world.rng.below(this.#mesh.addresses.length)): void {
    if (kind === 'kill' || kind === 'power') this.#crash(number, kind === 'power')
    else if (kind === 'freeze' || kind === 'busy') this.#freeze(number, kind === 'busy')
    else if (kind === 'clock') this.#shiftClock(number)
    else if (kind === 'slow') this.#slow(number)
    else if (kind === 'loss' || kind === 'delay') this.#spoilLinks(kind)
    else if (kind === 'frames') this.#loseFrames()
    else if (kind === 'reset') this.#resetLinks(number)
    else if (kind === 'one-way') this.#cutOneWay(number)
    else if (kind === 'bridge') this.#bridge(number)
    else if (kind === 'flapping') this.#flap(number)
    else if (kind === 'switch') this.#switch(number)
    else if (kind === 'join') this.#join()
    else if (kind === 'leave') this.#leave(number)
    else this.#split(kind === 'alone' ? [number] : this.#someNumbers())
  }

  #switch(number: number): void {
    const { rng } = this.#world
    const placing = this.#mesh.isPaused(number) ? undefined : this.#mesh.nodes[number]?.mesh.placing
    const mode = placing?.status.mode === 'spread' ? 'together' : 'spread'
    if (!placing?.order(mode)) return
    this.#note(`placement ${mode} at ${nameOf(number)}`)
    const untilMs = this.#world.nowMs + SEAL_WAIT_MS
    const strike = (): void => {
      const sealed = this.#mesh.nodes.findIndex((node) => node?.mesh.replication.placementSwitch.isSealed)
      if (this.#isOver || this.#world.nowMs > untilMs) return
      if (sealed === -1) return this.#world.at(this.#world.nowMs + rng.between(0.1, 12), strike)
      const victim = rng.chance(0.7) ? sealed : rng.below(this.#mesh.addresses.length)
      this.#begin(STRIKES[rng.below(STRIKES.length)]!, victim)
    }
    if (rng.chance(0.6)) strike()
  }

  #someNumbers(): number[] {
    const { rng } = this.#world
    return this.#mesh.addresses.map((_, number) => number).filter(() => rng.chance(0.5))
  }

  #crash(number: number, isPowerLost: boolean): void {
    if (!this.#mesh.isUp(number) || !this.#maySpare) return
    this.#note(`${isPowerLost ? 'power of' : 'kill'} ${nameOf(number)}`)
    this.#mesh.crash(number, isPowerLost)
    this.#last(this.#pace.lastMsMax, () => {
      this.#note(`restart ${nameOf(number)}`)
      this.#mesh.start(number)
    })
  }

  /** Whether one more node can lose its data. */
  get #maySpare(): boolean {
    const { forgetfulCount, options, size } = this.#mesh
    return forgetfulCount < Math.floor((Math.min(options.replicationFactor, size) - 1) / 2)
  }

  #join(): void {
    if (this.#mesh.addresses.length >= this.#mesh.options.size + JOINS_MAX) return
    this.#note(`join ${nameOf(this.#mesh.grow())}`)
  }

  #leave(number: number): void {
    const staying = this.#mesh.addresses.filter((_, other) => this.#mesh.stays(other))
    if (!this.#mesh.stays(number) || staying.length <= STAYING_MIN || !this.#maySpare) return
    const patienceMs = this.#world.rng.between(5000, 40_000)
    this.#note(`leave ${nameOf(number)} within ${patienceMs.toFixed(0)}`)
    this.#mesh.leave(number, patienceMs)
  }

  /** With `sendsBusyNotices`, only the event loop is blocked and the background thread keeps running. */
  #freeze(number: number, isSpokenFor: boolean): void {
    if (!this.#mesh.isUp(number) || this.#mesh.isPaused(number)) return
    const address = this.#mesh.addresses[number]!
    this.#note(`${isSpokenFor ? 'busy' : 'freeze'} ${nameOf(number)}`)
    this.#world.pause(address)
    const silence = isSpokenFor ? this.#speakFor(number) : () => {}
    this.#last(this.#pace.pauseMsMax ?? PAUSE_MS_MAX, () => {
      silence()
      this.#note(`thaw ${nameOf(number)}`)
      if (this.#mesh.isUp(number)) this.#world.resume(address)
    })
  }

  /** Returns a function that stops the notices. */
  #speakFor(number: number): () => void {
    const node = this.#mesh.nodes[number]!
    const sinceMs = this.#world.nowMs
    let isOver = false
    const speak = (): void => {
      if (isOver || this.#mesh.nodes[number] !== node) return
      const { nowMs } = this.#world
      if (nowMs > sinceMs) node.sayBusy(nowMs - sinceMs)
      this.#world.at(nowMs + NOTICE_MS, speak)
    }
    speak()
    return () => {
      isOver = true
    }
  }

  /** Steps the wall clock of one node or all nodes. Half of the steps are reverted, some almost immediately. */
  #shiftClock(number: number): void {
    const { rng } = this.#world
    const offsetMs = rng.between(-1, 1) * SKEWS_MS_MAX[rng.below(SKEWS_MS_MAX.length)]!
    const isAll = rng.chance(ALL_CLOCKS_SHARE)
    const addresses = isAll ? [...this.#mesh.addresses] : [this.#mesh.addresses[number]!]
    const whose = isAll ? 'all nodes' : nameOf(number)
    this.#hasShiftedClocks = true
    this.#note(`clock of ${whose} ${offsetMs.toFixed(0)}`)
    this.#setClocks(addresses, offsetMs, rng.between(-500, 500))
    if (rng.chance(0.5)) return
    this.#last(rng.chance(0.5) ? this.#pace.lastMsMin + 1000 : this.#pace.lastMsMax, () => {
      this.#note(`clock of ${whose} is right`)
      this.#setClocks(addresses, 0, 0)
    })
  }

  #setClocks(addresses: readonly string[], offsetMs: number, driftPpm: number): void {
    for (const address of addresses) this.#world.setSkew(address, { offsetMs, driftPpm })
  }

  #slow(number: number): void {
    const { rng } = this.#world
    const latencyMsMax = rng.between(20, 500)
    this.#note(`slow ${nameOf(number)} ${latencyMsMax.toFixed(0)}`)
    const habits = { latencyMsMin: latencyMsMax / 4, latencyMsMax, lossRate: 0 }
    this.#eachLinkOf(number, (from, to) => this.#world.setLink(from, to, habits))
    this.#last(this.#pace.lastMsMax, () => {
      this.#note(`no longer slow ${nameOf(number)}`)
      this.#eachLinkOf(number, (from, to) => this.#world.clearLink(from, to))
    })
  }

  /** Calls `action` for both directions of each of the node's links. */
  #eachLinkOf(number: number, act: (from: string, to: string) => void): void {
    const own = this.#mesh.addresses[number]!
    for (const address of this.#mesh.addresses) {
      if (address === own) continue
      act(own, address)
      act(address, own)
    }
  }

  #spoilLinks(kind: 'loss' | 'delay'): void {
    const { rng } = this.#world
    const lossRate = kind === 'loss' ? rng.between(0.02, 0.4) : 0
    const latencyMsMax = kind === 'delay' ? rng.between(5, 300) : 2
    this.#note(`${kind} ${lossRate.toFixed(2)} ${latencyMsMax.toFixed(0)}`)
    this.#world.setLinks({ lossRate, latencyMsMax })
    this.#last(this.#pace.lastMsMax, () => {
      this.#note(`no more ${kind}`)
      this.#world.setLinks({ lossRate: 0, latencyMsMax: 2 })
    })
  }

  #loseFrames(): void {
    const dropShare = this.#world.rng.between(0.02, 0.2)
    this.#note(`packets of links lost ${dropShare.toFixed(2)}`)
    for (const { chaos } of this.#mesh.up) chaos.setAll({ dropShare })
    this.#last(this.#pace.lastMsMax, () => {
      this.#note('links lose no more packets')
      for (const { chaos } of this.#mesh.up) chaos.heal()
    })
  }

  #resetLinks(number: number): void {
    const { addresses, wires } = this.#mesh
    const isMutual = this.#world.rng.chance(0.5)
    const others = this.#someNumbers().filter((other) => other !== number)
    this.#note(`reset ${nameOf(number)} ${isMutual ? '<->' : '->'} ${others.map(nameOf).join(' ')}`)
    for (const other of others) wires.resetConnections(addresses[number]!, addresses[other]!, isMutual)
  }

  #cutOneWay(number: number): void {
    const { addresses } = this.#mesh
    const others = this.#someNumbers().filter((other) => other !== number)
    this.#note(`cut ${nameOf(number)} -> ${others.map(nameOf).join(' ')}`)
    for (const other of others) this.#world.cut(addresses[number]!, addresses[other]!)
    this.#last(this.#pace.lastMsMax, () => {
      this.#note(`mend ${nameOf(number)} -> ${others.map(nameOf).join(' ')}`)
      for (const other of others) this.#world.mend(addresses[number]!, addresses[other]!)
    })
  }

  #split(side: readonly number[]): void {
    const { addresses } = this.#mesh
    if (side.length === 0 || side.length === addresses.length) return
    this.#note(`split ${side.map(nameOf).join(' ')} from the rest`)
    this.#world.partition(side.map((number) => addresses[number]!))
    this.#last(this.#pace.lastMsMax, () => {
      this.#note('no split')
      this.#world.partition()
    })
  }

  /** Two sides that are connected only through one node. */
  #bridge(number: number): void {
    const { addresses } = this.#mesh
    const side = this.#someNumbers().filter((other) => other !== number)
    const rest = addresses
      .map((_, other) => other)
      .filter((other) => other !== number && !side.includes(other))
    const pairs = side.flatMap((a) => rest.map((b) => [addresses[a]!, addresses[b]!] as const))
    if (pairs.length === 0) return
    this.#note(`bridge ${nameOf(number)} between ${side.map(nameOf).join(' ')} and the rest`)
    for (const [a, b] of pairs) {
      this.#world.cut(a, b)
      this.#world.cut(b, a)
    }
    this.#last(this.#pace.lastMsMax, () => {
      this.#note('no bridge')
      for (const [a, b] of pairs) {
        this.#world.mend(a, b)
        this.#world.mend(b, a)
      }
    })
  }

  #flap(number: number): void {
    const { addresses } = this.#mesh
    let isOver = false
    let isCut = false
    const everyMs = this.#world.rng.between(200, 2500)
    const turn = (): void => {
      if (isOver) return
      isCut = !isCut
      this.#world.partition(...(isCut ? [[addresses[number]!]] : []))
      this.#world.at(this.#world.nowMs + everyMs, turn)
    }
    this.#note(`flapping ${nameOf(number)} every ${everyMs.toFixed(0)}`)
    turn()
    this.#last(this.#pace.lastMsMax, () => {
      isOver = true
      this.#note(`no more flapping ${nameOf(number)}`)
      this.#world.partition()
    })
  }
}
