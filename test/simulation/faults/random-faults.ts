/*
 * Injects seeded random faults into a simulated mesh: packet loss, delay, arbitrary partitions, crashes, freezes, clock
 * skew and slow nodes. Faults are temporary and may overlap.
 *
 * A fault is skipped only if it would necessarily lose acknowledged data: a quorum of nodes always keeps its data.
 */
import type { MeshNode } from '../../../src/node/wiring/mesh-node.ts'
import type { SimulatedWorld } from '../../support/simulated-world.ts'
import { isPrimary } from '../harness/data-helpers.ts'
import { type DataMesh, nameOf } from '../harness/data-mesh.ts'
import { LocalConnection } from '../workloads/local-reads/connection.ts'
import { DepartureFaults } from './departure-faults.ts'
import { hasSpareCopies, startResized } from './memory-changes.ts'
import { sendRunaway } from './runaways.ts'

const PAUSE_MS_MAX = 9000
const RESIZE_MS_MAX = 3000
/** Interval at which a node's background thread sends busy notices. */
const NOTICE_MS = 200
/** Maximum number of nodes added during a run. */
const JOINS_MAX = 3
const ACTIVE_NODES_MIN = 3
/** The duration of a `long-split`, whatever the pacing. */
const LONG_SPLIT_MS_MIN = 25_000
const LONG_SPLIT_MS_MAX = 50_000
/** Magnitudes of clock skew: seconds, a minute, an hour, a day, a year. */
const SKEWS_MS_MAX = [2500, 50_000, 3_600_000, 86_400_000, 365 * 86_400_000]
/** Fraction of clock steps that affect all nodes, as a faulty time server would. */
const ALL_CLOCKS_SHARE = 0.3
/** Fraction of runs in which clock skew remains after the other faults are healed. */
const LASTING_SKEW_SHARE = 0.3

/** The time between two faults, and the duration of each. */
export interface Pacing {
  readonly gapMsMin?: number
  readonly gapMsMax: number
  readonly durationMsMin: number
  readonly durationMsMax: number
  /** Overrides the maximum duration of a freeze. */
  readonly pauseMsMax?: number
}

/** Overlapping faults. Partitions are rarely long enough to cause an eviction. */
export const FAST_PACING: Pacing = { gapMsMax: 3500, durationMsMin: 300, durationMsMax: 16_000 }

/** Infrequent faults that last long enough for the mesh to evict the minority side. */
export const SLOW_PACING: Pacing = { gapMsMax: 50_000, durationMsMin: 25_000, durationMsMax: 60_000 }

export type FaultKind =
  | 'loss'
  | 'delay'
  | 'split'
  | 'alone'
  | 'one-way'
  /** A node can send, but receives nothing from the other data nodes. */
  | 'deaf'
  /** A minority is cut off for long enough to be removed. Meanwhile a node joins, one restarts, or both. */
  | 'long-split'
  | 'bridge'
  | 'flapping'
  | 'kill'
  | 'power'
  /** A node of a full cache restarts with another `maxmemory`. Often the primary restarts or moves meanwhile. For `isolation` only. */
  | 'resize'
  | 'freeze'
  /** A command blocks the event loop while the background thread sends busy notices. */
  | 'busy'
  /** CLIENT PAUSE on one node, which also holds the writes that other nodes forward to it. */
  | 'client-pause'
  /** Links stall repeatedly, as TCP does under packet loss (MESH CHAOS DROP). */
  | 'frames'
  /** Links between running nodes are reset, and often only one end notices. */
  | 'reset'
  /** A primary rolls back a script or transaction (runaways.ts). Often another node has just crashed. */
  | 'rollback'
  | 'clock'
  | 'slow'
  | 'join'
  | 'leave'
  /** Most voters get SIGTERM at once while other nodes take over. Often they then stand still, or are cut off. */
  | 'leave-together'
  /** An operator forgets a node that is still running. */
  | 'forget'
  /** Both replicas lose their data, and an operator forgets their disks. Later the survivor is cut off. */
  | 'wipe-replicas'
  /** An operator switches the placement. Often the primary fails while the mesh is sealed. */
  | 'switch'
  /** An operator moves the primary. Often a node fails during the move. */
  | 'failover'

export const DEFAULT_FAULTS: readonly FaultKind[] = [
  ...(['loss', 'delay', 'split', 'alone', 'one-way', 'bridge', 'flapping'] as const),
  ...([
    'kill',
    'power',
    'freeze',
    'clock',
    'slow',
    'kill',
    'freeze',
    'reset',
    'failover',
    'failover',
  ] as const),
]

/** The default faults plus joins and leaves, so that slots change owners during other faults. */
export const MEMBERSHIP_FAULTS: readonly FaultKind[] = [
  ...(['join', 'leave', 'join', 'leave', 'leave-together', 'forget'] as const),
  ...DEFAULT_FAULTS,
]

/** The default faults plus long-running commands. */
export const BUSY_FAULTS: readonly FaultKind[] = ['busy', 'busy', 'busy', 'busy', ...DEFAULT_FAULTS]

/** The default faults plus link stalls. */
export const LINK_STALL_FAULTS: readonly FaultKind[] = [
  'frames',
  'frames',
  'frames',
  'frames',
  ...DEFAULT_FAULTS,
]

/** Adds placement switches, so that they make up about a third of the result. */
export function withSwitches(kinds: readonly FaultKind[]): FaultKind[] {
  return [...kinds, ...Array.from({ length: kinds.length >> 1 }, () => 'switch' as const)]
}

const FAULTS_DURING_SWITCH: readonly FaultKind[] = ['kill', 'power', 'alone', 'alone', 'freeze', 'one-way']
const SEAL_WAIT_MS = 5000
/** A manual failover on a healthy network ends within this time. */
const FAILOVER_MS = 40

export function isFaultKind(name: string): name is FaultKind {
  const others: FaultKind[] = ['switch', 'deaf', 'long-split', 'client-pause', 'rollback', 'wipe-replicas']
  return [...MEMBERSHIP_FAULTS, ...BUSY_FAULTS, ...LINK_STALL_FAULTS, ...others].some((kind) => kind === name)
}

export class RandomFaults {
  readonly log: string[] = []
  readonly #mesh: DataMesh
  readonly #world: SimulatedWorld
  readonly #kinds: readonly FaultKind[]
  readonly #pace: Pacing
  readonly #primaryShare: number
  readonly #departures: DepartureFaults
  #isOver = false
  #hasShiftedClocks = false
  #isInLongSplit = false
  /** Crashes and departures so far. */
  #lossCount = 0
  /** Callbacks that undo the active faults. */
  readonly #undo = new Set<() => void>()

  /** `primaryShare` is the fraction of faults that are aimed at a primary instead of a random node. */
  constructor(mesh: DataMesh, kinds: readonly FaultKind[], pace: Pacing, primaryShare = 0) {
    this.#primaryShare = primaryShare
    this.#pace = pace
    this.#mesh = mesh
    this.#world = mesh.world
    this.#kinds = kinds
    this.#departures = new DepartureFaults(mesh, {
      isOver: () => this.#isOver,
      onLoss: (text) => {
        this.#lossCount++
        this.#logEvent(text)
      },
      join: () => this.#join(),
      freeze: (number) => this.#freeze(number, false),
      partition: (side) => this.#partition(side),
    })
    if (kinds.length > 0) this.#scheduleNext()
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
    this.#logEvent(`the end of all problems${isSkewKept ? ', except wrong clocks' : ''}`)
  }

  #logEvent(text: string): void {
    this.log.push(`${this.#world.nowMs.toFixed(0)} ${text}`)
  }

  #scheduleNext(): void {
    const { rng } = this.#world
    this.#world.at(this.#world.nowMs + rng.between(this.#pace.gapMsMin ?? 50, this.#pace.gapMsMax), () => {
      if (this.#isOver) return
      this.#inject(this.#kinds[rng.below(this.#kinds.length)]!)
      this.#scheduleNext()
    })
  }

  /** Calls `undo` after a random duration or when all faults end, whichever comes first. */
  #scheduleUndo(limitMs: number, undo: () => void, durationMsMin = this.#pace.durationMsMin): void {
    const once = (): void => {
      if (this.#undo.delete(once)) undo()
    }
    this.#undo.add(once)
    const durationMs = this.#world.rng.between(durationMsMin, limitMs)
    this.#world.at(this.#world.nowMs + durationMs, once)
  }

  #pickVictim(): number {
    const mesh = this.#mesh
    const { rng } = this.#world
    const primary = rng.chance(this.#primaryShare)
      ? mesh.nodes.findIndex((node, number) => node !== undefined && isPrimary(mesh, number, 'any key'))
      : -1
    return primary === -1 ? rng.below(mesh.addresses.length) : primary
  }

  #inject(kind: FaultKind, number = this.#pickVictim()): void {
    if (kind === 'kill' || kind === 'power') this.#crash(number, kind === 'power')
    else if (kind === 'freeze' || kind === 'busy') this.#freeze(number, kind === 'busy')
    else if (kind === 'resize') this.#resize(number)
    else if (kind === 'client-pause') this.#pauseClients(number)
    else if (kind === 'rollback') this.#rollBack(number)
    else if (kind === 'clock') this.#shiftClock(number)
    else if (kind === 'slow') this.#slow(number)
    else if (kind === 'loss' || kind === 'delay') this.#degradeLinks(kind)
    else if (kind === 'frames') this.#loseFrames()
    else if (kind === 'reset') this.#resetLinks(number)
    else if (kind === 'one-way') this.#cutOneWay(number)
    else if (kind === 'deaf') this.#deafen(number)
    else if (kind === 'long-split') this.#splitForLong(number)
    else if (kind === 'bridge') this.#bridge(number)
    else if (kind === 'flapping') this.#flap(number)
    else if (kind === 'switch') this.#switch(number)
    else if (kind === 'failover') this.#failOver(number)
    else if (kind === 'join') this.#join()
    else if (kind === 'leave') this.#leave(number)
    else if (kind === 'leave-together') this.#departures.leaveTogether()
    else if (kind === 'forget') this.#departures.forgetRunning(number)
    else if (kind === 'wipe-replicas') this.#departures.wipeReplicas()
    else this.#partition(kind === 'alone' ? [number] : this.#randomNodes())
  }

  #rollBack(number: number): void {
    const { rng } = this.#world
    if (rng.chance(0.3)) this.#crash(rng.below(this.#mesh.addresses.length), false)
    sendRunaway(this.#mesh, number, (text) => this.#logEvent(text))
  }

  #switch(number: number): void {
    const { rng } = this.#world
    const placing = this.#mesh.isPaused(number)
      ? undefined
      : this.#mesh.nodes[number]?.mesh.placementController
    const mode = placing?.status.mode === 'sharded' ? 'single-primary' : 'sharded'
    if (!placing?.setMode(mode)) return
    this.#logEvent(`placement ${mode} at ${nameOf(number)}`)
    const untilMs = this.#world.nowMs + SEAL_WAIT_MS
    const injectWhenSealed = (): void => {
      const sealed = this.#mesh.nodes.findIndex((node) => node !== undefined && isSwitching(node.mesh))
      if (this.#isOver || this.#world.nowMs > untilMs) return
      if (sealed === -1) return this.#world.at(this.#world.nowMs + rng.between(0.1, 12), injectWhenSealed)
      const victim = rng.chance(0.7) ? sealed : rng.below(this.#mesh.addresses.length)
      this.#inject(FAULTS_DURING_SWITCH[rng.below(FAULTS_DURING_SWITCH.length)]!, victim)
    }
    if (rng.chance(0.6)) injectWhenSealed()
  }

  #failOver(number: number): void {
    const { rng } = this.#world
    const { nodes } = this.#mesh
    if (!nodes[number]?.mesh.roles.isSinglePrimary || this.#mesh.isPaused(number)) return
    const target = nodes[rng.below(nodes.length)]
    const event = `failover at ${nameOf(number)} to ${target?.name ?? 'any node'}`
    this.#logEvent(event)
    nodes[number].mesh.failover.request(target?.mesh.settings.id, rng.chance(0.3), (result) =>
      this.#logEvent(`${event}: ${'refusal' in result ? result.refusal : 'done'}`),
    )
    if (rng.chance(0.5)) return
    this.#world.at(this.#world.nowMs + rng.between(0, FAILOVER_MS), () => {
      if (!this.#isOver) this.#inject(this.#kinds[rng.below(this.#kinds.length)]!)
    })
  }

  #randomNodes(): number[] {
    const { rng } = this.#world
    return this.#mesh.addresses.map((_, number) => number).filter(() => rng.chance(0.5))
  }

  #crash(number: number, isPowerLost: boolean, canLoseNode = this.#mesh.canLoseNode): void {
    if (!this.#mesh.isUp(number) || !canLoseNode) return
    this.#lossCount++
    this.#logEvent(`${isPowerLost ? 'power of' : 'kill'} ${nameOf(number)}`)
    this.#mesh.crash(number, isPowerLost)
    this.#scheduleUndo(this.#pace.durationMsMax, () => {
      this.#logEvent(`restart ${nameOf(number)}`)
      this.#mesh.start(number)
    })
  }

  #resize(number: number, canLoseNode = this.#mesh.canLoseNode): void {
    const mesh = this.#mesh
    if (!mesh.isActive(number) || !canLoseNode) return
    this.#lossCount++
    this.#logEvent(`kill ${nameOf(number)}`)
    mesh.crash(number, false)
    this.#scheduleUndo(
      RESIZE_MS_MAX,
      () => {
        const maxmemory = startResized(mesh, number, (primary) => {
          if (this.#isOver) return
          if (hasSpareCopies(mesh, primary) && this.#world.rng.chance(0.6)) this.#resize(primary, true)
          else this.#inject(this.#world.rng.chance(0.5) ? 'failover' : 'alone', primary)
        })
        this.#logEvent(`restart ${nameOf(number)} with maxmemory ${maxmemory}`)
      },
      0,
    )
  }

  #join(): void {
    if (this.#mesh.addresses.length >= this.#mesh.options.size + JOINS_MAX) return
    this.#logEvent(`join ${nameOf(this.#mesh.addNode())}`)
  }

  #leave(number: number): void {
    const active = this.#mesh.addresses.filter((_, other) => this.#mesh.isActive(other))
    if (!this.#mesh.isActive(number) || active.length <= ACTIVE_NODES_MIN || !this.#mesh.canLoseNode) return
    const timeoutMs = this.#world.rng.between(5000, 40_000)
    this.#logEvent(`leave ${nameOf(number)} within ${timeoutMs.toFixed(0)}`)
    this.#lossCount++
    this.#mesh.leave(number, timeoutMs)
  }

  /** With `sendsBusyNotices`, only the event loop is blocked and the background thread keeps running. */
  #freeze(number: number, sendsBusyNotices: boolean): void {
    if (!this.#mesh.isUp(number) || this.#mesh.isPaused(number)) return
    const address = this.#mesh.addresses[number]!
    this.#logEvent(`${sendsBusyNotices ? 'busy' : 'freeze'} ${nameOf(number)}`)
    this.#world.pause(address)
    const stopNotices = sendsBusyNotices ? this.#startBusyNotices(number) : () => {}
    this.#scheduleUndo(this.#pace.pauseMsMax ?? PAUSE_MS_MAX, () => {
      stopNotices()
      this.#logEvent(`thaw ${nameOf(number)}`)
      if (this.#mesh.isUp(number)) this.#world.resume(address)
    })
  }

  #pauseClients(number: number): void {
    const mesh = this.#mesh
    const send = (command: string): void => {
      if (!mesh.isUp(number)) return
      this.#logEvent(`${command} at ${nameOf(number)}`)
      new LocalConnection(mesh, mesh.addresses[number]!, ['MESH SCOPE NODE', command, 'QUIT'])
    }
    send(`CLIENT PAUSE ${PAUSE_MS_MAX} WRITE`)
    this.#scheduleUndo(PAUSE_MS_MAX, () => send('CLIENT UNPAUSE'))
  }

  /** Returns a function that stops the notices. */
  #startBusyNotices(number: number): () => void {
    const node = this.#mesh.nodes[number]!
    const sinceMs = this.#world.nowMs
    let isOver = false
    const sendNotice = (): void => {
      if (isOver || this.#mesh.nodes[number] !== node) return
      const { nowMs } = this.#world
      if (nowMs > sinceMs) node.sendBusyNotices(nowMs - sinceMs)
      this.#world.at(nowMs + NOTICE_MS, sendNotice)
    }
    sendNotice()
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
    const target = isAll ? 'all nodes' : nameOf(number)
    this.#hasShiftedClocks = true
    this.#logEvent(`clock of ${target} ${offsetMs.toFixed(0)}`)
    this.#setClocks(addresses, offsetMs, rng.between(-500, 500))
    if (rng.chance(0.5)) return
    this.#scheduleUndo(rng.chance(0.5) ? this.#pace.durationMsMin + 1000 : this.#pace.durationMsMax, () => {
      this.#logEvent(`clock of ${target} is right`)
      this.#setClocks(addresses, 0, 0)
    })
  }

  #setClocks(addresses: readonly string[], offsetMs: number, driftPpm: number): void {
    for (const address of addresses) this.#world.setSkew(address, { offsetMs, driftPpm })
  }

  #slow(number: number): void {
    const { rng } = this.#world
    const latencyMsMax = rng.between(20, 500)
    this.#logEvent(`slow ${nameOf(number)} ${latencyMsMax.toFixed(0)}`)
    const profile = { latencyMsMin: latencyMsMax / 4, latencyMsMax, lossRate: 0 }
    this.#eachLinkOf(number, (from, to) => this.#world.setLink(from, to, profile))
    this.#scheduleUndo(this.#pace.durationMsMax, () => {
      this.#logEvent(`no longer slow ${nameOf(number)}`)
      this.#eachLinkOf(number, (from, to) => this.#world.clearLink(from, to))
    })
  }

  /** Calls `action` for both directions of each of the node's links. */
  #eachLinkOf(number: number, action: (from: string, to: string) => void): void {
    const own = this.#mesh.addresses[number]!
    for (const address of this.#mesh.addresses) {
      if (address === own) continue
      action(own, address)
      action(address, own)
    }
  }

  #degradeLinks(kind: 'loss' | 'delay'): void {
    const { rng } = this.#world
    const lossRate = kind === 'loss' ? rng.between(0.02, 0.4) : 0
    const latencyMsMax = kind === 'delay' ? rng.between(5, 300) : 2
    this.#logEvent(`${kind} ${lossRate.toFixed(2)} ${latencyMsMax.toFixed(0)}`)
    this.#world.setLinks({ lossRate, latencyMsMax })
    this.#scheduleUndo(this.#pace.durationMsMax, () => {
      this.#logEvent(`no more ${kind}`)
      this.#world.setLinks({ lossRate: 0, latencyMsMax: 2 })
    })
  }

  #loseFrames(): void {
    const dropShare = this.#world.rng.between(0.02, 0.2)
    this.#logEvent(`packets of links lost ${dropShare.toFixed(2)}`)
    for (const { chaos } of this.#mesh.up) chaos.setAll({ dropShare })
    this.#scheduleUndo(this.#pace.durationMsMax, () => {
      this.#logEvent('links lose no more packets')
      for (const { chaos } of this.#mesh.up) chaos.heal()
    })
  }

  #resetLinks(number: number): void {
    const { addresses, wires } = this.#mesh
    const isMutual = this.#world.rng.chance(0.5)
    const others = this.#randomNodes().filter((other) => other !== number)
    this.#logEvent(`reset ${nameOf(number)} ${isMutual ? '<->' : '->'} ${others.map(nameOf).join(' ')}`)
    for (const other of others) wires.resetConnections(addresses[number]!, addresses[other]!, isMutual)
  }

  #cutOneWay(number: number): void {
    const { addresses } = this.#mesh
    const others = this.#randomNodes().filter((other) => other !== number)
    this.#logEvent(`cut ${nameOf(number)} -> ${others.map(nameOf).join(' ')}`)
    for (const other of others) this.#world.cut(addresses[number]!, addresses[other]!)
    this.#scheduleUndo(this.#pace.durationMsMax, () => {
      this.#logEvent(`mend ${nameOf(number)} -> ${others.map(nameOf).join(' ')}`)
      for (const other of others) this.#world.mend(addresses[number]!, addresses[other]!)
    })
  }

  #deafen(number: number): void {
    const own = this.#mesh.addresses[number]!
    const others = this.#mesh.addresses.filter((address) => address !== own)
    this.#logEvent(`deaf ${nameOf(number)}`)
    for (const other of others) this.#world.cut(other, own)
    this.#scheduleUndo(this.#pace.durationMsMax, () => {
      this.#logEvent(`no longer deaf ${nameOf(number)}`)
      for (const other of others) this.#world.mend(other, own)
    })
  }

  /** Cuts single links, because the end of any other partition would also end one made by `world.partition`. */
  #splitForLong(first: number): void {
    if (this.#isInLongSplit) return
    const mesh = this.#mesh
    const { rng } = this.#world
    const { addresses } = mesh
    const minoritySize = Math.floor((mesh.size - 1) / 2)
    const minority = Array.from({ length: minoritySize }, (_, at) => (first + at) % addresses.length)
    const setLinks = (action: 'cut' | 'mend'): void => {
      for (const number of minority) {
        this.#eachLinkOf(number, (from, to) => {
          const isWithin = [from, to].every((address) => minority.includes(addresses.indexOf(address)))
          if (!isWithin) this.#world[action](from, to)
        })
      }
    }
    this.#logEvent(`long split of ${minority.map(nameOf).join(' ')} from the rest`)
    this.#isInLongSplit = true
    setLinks('cut')
    const end = (): void => {
      this.#logEvent('no long split')
      this.#isInLongSplit = false
      setLinks('mend')
    }
    this.#scheduleUndo(LONG_SPLIT_MS_MAX, end, LONG_SPLIT_MS_MIN)

    const maybeDuringSplit = (action: () => void): void => {
      if (!rng.chance(0.7)) return
      this.#world.at(this.#world.nowMs + rng.between(0, LONG_SPLIT_MS_MIN), () => this.#isOver || action())
    }
    maybeDuringSplit(() => {
      this.#join()
      setLinks('cut')
    })
    // The minority becomes unready, which `canLoseNode` counts as a loss. It keeps its data, though, so a crash is as
    // safe as it was before the split, unless another node has crashed or left since.
    const [couldLoseNode, lossCount] = [mesh.canLoseNode, this.#lossCount]
    maybeDuringSplit(() =>
      this.#crash(rng.below(addresses.length), false, couldLoseNode && this.#lossCount === lossCount),
    )
  }

  #partition(side: readonly number[]): void {
    const { addresses } = this.#mesh
    if (side.length === 0 || side.length === addresses.length) return
    this.#logEvent(`split ${side.map(nameOf).join(' ')} from the rest`)
    this.#world.partition(side.map((number) => addresses[number]!))
    this.#scheduleUndo(this.#pace.durationMsMax, () => {
      this.#logEvent('no split')
      this.#world.partition()
    })
  }

  /** Two sides that are connected only through one node. */
  #bridge(number: number): void {
    const { addresses } = this.#mesh
    const side = this.#randomNodes().filter((other) => other !== number)
    const rest = addresses
      .map((_, other) => other)
      .filter((other) => other !== number && !side.includes(other))
    const pairs = side.flatMap((a) => rest.map((b) => [addresses[a]!, addresses[b]!] as const))
    if (pairs.length === 0) return
    this.#logEvent(`bridge ${nameOf(number)} between ${side.map(nameOf).join(' ')} and the rest`)
    for (const [a, b] of pairs) {
      this.#world.cut(a, b)
      this.#world.cut(b, a)
    }
    this.#scheduleUndo(this.#pace.durationMsMax, () => {
      this.#logEvent('no bridge')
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
    const toggle = (): void => {
      if (isOver) return
      isCut = !isCut
      this.#world.partition(...(isCut ? [[addresses[number]!]] : []))
      this.#world.at(this.#world.nowMs + everyMs, toggle)
    }
    this.#logEvent(`flapping ${nameOf(number)} every ${everyMs.toFixed(0)}`)
    toggle()
    this.#scheduleUndo(this.#pace.durationMsMax, () => {
      isOver = true
      this.#logEvent(`no more flapping ${nameOf(number)}`)
      this.#world.partition()
    })
  }
}

/** A shard is sealed while it is split or merged. */
function isSwitching({ replication }: MeshNode): boolean {
  return replication.host.shards.led.some(({ state }) => state.seal !== null)
}
