/*
 * Injects power and disk faults in addition to the default ones. Any number of nodes may lose power, at any disk
 * operation. One disk at a time may be corrupted, truncated, wiped or replaced by an old backup; the mesh must fully
 * recover before the next one is.
 */
import { isDataFile, ManifestCopies } from '../../../src/disk/manifest.ts'
import { DISK_FAULTS, type DiskImage, withFlippedBit } from '../../support/simulated-disk.ts'
import { type DataMesh, nameOf } from '../harness/data-mesh.ts'
import { type FaultKind, RandomFaults } from './random-faults.ts'

const KINDS = [
  'all',
  'all',
  'uneven',
  'uneven',
  'uneven',
  'at a step',
  'at a step',
  'some',
  'some',
  'snapshot',
  'slow',
  'full',
  'bad disk',
  'bad disk',
  'bad disk',
  'backup',
] as const
/** Longer than it takes to remove a member. */
const LONG_AWAY_MS = 40_000
const OPERATOR_MS = 5000

export class PowerLosses {
  readonly #mesh: DataMesh
  readonly #defaultFaults: RandomFaults
  readonly #slowMsMax: number
  readonly #gapMsMax: number
  readonly #undo = new Set<() => void>()
  readonly #backups = new Map<number, DiskImage>()
  #isDiskLost = false
  #isOver = false

  constructor(mesh: DataMesh, kinds: readonly FaultKind[], chaosMs: number, slowMsMax: number) {
    this.#mesh = mesh
    this.#slowMsMax = slowMsMax
    this.#gapMsMax = Math.min(7000, chaosMs / 2)
    this.#defaultFaults = new RandomFaults(mesh, kinds, {
      gapMsMax: this.#gapMsMax,
      durationMsMin: 300,
      durationMsMax: 16_000,
    })
    this.#scheduleNext()
  }

  get log(): string[] {
    return this.#defaultFaults.log
  }

  end(): void {
    this.#isOver = true
    for (const disk of this.#mesh.disks) disk.onStep = undefined
    for (const undo of [...this.#undo]) undo()
    this.#defaultFaults.end()
    acceptEmptyDisks(this.#mesh, (text) => this.#logEvent(text))
  }

  get #rng() {
    return this.#mesh.world.rng
  }

  get #numbers(): number[] {
    return this.#mesh.addresses.map((_, number) => number).filter((number) => this.#mesh.isUp(number))
  }

  #logEvent(text: string): void {
    this.log.push(`${this.#mesh.world.nowMs.toFixed(0)} ${text}`)
  }

  #after(delayMs: number, run: () => void): void {
    this.#mesh.world.at(this.#mesh.world.nowMs + delayMs, run)
  }

  #scheduleUndo(forMs: number, undo: () => void): void {
    const once = (): void => void (this.#undo.delete(once) && undo())
    this.#undo.add(once)
    this.#after(forMs, once)
  }

  #scheduleNext(): void {
    this.#after(this.#rng.between(50, this.#gapMsMax), () => {
      if (this.#isOver) return
      if (isFullyRecovered(this.#mesh)) this.#after(100, this.#onFullyRecovered())
      this.#begin(KINDS[this.#rng.below(KINDS.length)]!)
      this.#scheduleNext()
    })
  }

  /**
   * Called when all nodes have their copies. The returned callback treats them as synced if the nodes are still
   * running.
   */
  #onFullyRecovered(): () => void {
    const { up } = this.#mesh
    return () => {
      if (up.every((node) => this.#mesh.nodes.includes(node) && !node.mesh.disk!.disk.log.isStuck))
        this.#isDiskLost = false
    }
  }

  #begin(kind: (typeof KINDS)[number]): void {
    const [rng, numbers] = [this.#rng, this.#numbers]
    if (numbers.length === 0) return
    const number = numbers[rng.below(numbers.length)]!
    const disk = this.#mesh.disks[number]!
    if (kind === 'all') this.#crash(numbers)
    else if (kind === 'some') this.#crash(numbers.filter((other) => other === number || rng.chance(0.4)))
    else if (kind === 'at a step') this.#crashAtDiskStep(number)
    else if (kind === 'uneven') this.#crashWithLaggingDisks(number)
    else if (kind === 'bad disk') this.#impair(number)
    else if (kind === 'backup') this.#backups.set(number, disk.image)
    else if (kind === 'snapshot') this.#mesh.nodes[number]!.save()
    else if (kind === 'slow') {
      disk.syncMsMax = rng.between(10, this.#slowMsMax)
      this.#logEvent(`the disk of ${nameOf(number)} takes ${disk.syncMsMax.toFixed(0)}`)
      this.#scheduleUndo(rng.between(300, 10_000), () => (disk.syncMsMax = 3))
      if (rng.chance(0.6)) this.#after(rng.between(100, 3000), () => this.#crash(this.#numbers))
    } else {
      disk.capacityBytes = disk.usedBytes + rng.below(3000)
      this.#logEvent(`the disk of ${nameOf(number)} is full`)
      this.#scheduleUndo(rng.between(300, 8000), () => (disk.capacityBytes = 2 ** 40))
    }
  }

  /** Makes a node withdraw and rejoin, usually with a power loss somewhere along the way. */
  #impair(number: number): void {
    const [disk, rng] = [this.#mesh.disks[number]!, this.#rng]
    // With everysec, a bad disk would extend the one-second loss window.
    if (disk.isImpaired || this.#slowMsMax < 1000) return
    const [fault, forMs] = [DISK_FAULTS[rng.below(DISK_FAULTS.length)]!, rng.between(1000, 8000)]
    this.#logEvent(`the disk of ${nameOf(number)} is ${fault} for ${forMs.toFixed(0)}`)
    disk.impair(fault)
    this.#scheduleUndo(forMs, () => disk.recover())
    if (rng.chance(0.7)) this.#after(rng.between(1000, forMs + 7000), () => this.#crash(this.#numbers))
  }

  /** Lets other disks fall behind this one, then cuts power and damages it. Only writes synced to a second disk survive. */
  #crashWithLaggingDisks(ahead: number): void {
    const [{ disks }, rng] = [this.#mesh, this.#rng]
    const behind = this.#numbers.filter((number) => number !== ahead && rng.chance(0.75))
    this.#logEvent(`the disks of ${behind.map(nameOf).join(' ')} fall behind`)
    for (const number of behind) disks[number]!.syncMsMax = this.#slowMsMax
    this.#scheduleUndo(rng.between(50, 700), () => {
      this.#crash(this.#numbers, ahead)
      for (const number of behind) disks[number]!.syncMsMax = 3
    })
  }

  /** Crashes all nodes in the middle of a snapshot, manifest update, startup or election. */
  #crashAtDiskStep(number: number): void {
    const disk = this.#mesh.disks[number]!
    let left = 1 + this.#rng.below(40)
    if (this.#rng.chance(0.5)) this.#mesh.nodes[number]?.save()
    disk.onStep = () => {
      if (--left > 0) return
      disk.onStep = undefined
      this.#after(0, () => this.#crash(this.#numbers))
    }
  }

  #crash(numbers: readonly number[], damaged?: number): void {
    const [mesh, rng] = [this.#mesh, this.#rng]
    if (this.#isOver || numbers.length === 0) return
    const isPowerLost = rng.chance(0.85)
    const awayMsMax = [200, 500, 3000, 8000, LONG_AWAY_MS][rng.below(5)]!
    this.#logEvent(`${isPowerLost ? 'power of' : 'kill'} ${numbers.map(nameOf).join(' ')}`)
    for (const number of numbers) {
      mesh.crash(number, isPowerLost)
      this.#scheduleUndo(rng.between(50, awayMsMax), () => {
        this.#logEvent(`restart ${nameOf(number)}`)
        mesh.start(number)
        if (!this.#isOver && rng.chance(0.08)) this.#crashAtDiskStep(number)
      })
    }
    if (this.#isDiskLost) return
    if (damaged !== undefined && numbers.includes(damaged)) this.#damageDisk(damaged)
    else if (rng.chance(0.5)) this.#damageDisk(numbers[rng.below(numbers.length)]!)
  }

  #damageDisk(number: number): void {
    this.#isDiskLost = damageDisk(this.#mesh, number, this.#backups.get(number), (text) =>
      this.#logEvent(text),
    )
  }
}

type LogEvent = (text: string) => void

export function isFullyRecovered({ disks, isStable, up }: DataMesh): boolean {
  const isStored = up.every(({ mesh }) => mesh.disk!.disk.manifest.current?.roll?.isDamaged === false)
  return isStable && isStored && disks.every(({ isImpaired, syncMsMax }) => !isImpaired && syncMsMax <= 3)
}

/** Periodically forgets the lost disks of running nodes, for which the mesh would otherwise wait. */
export function acceptEmptyDisks(all: DataMesh, logEvent: LogEvent): void {
  all.world.at(all.world.nowMs + OPERATOR_MS, () => {
    const { up } = all
    acceptEmptyDisks(all, logEvent)
    const awaited = new Set(up.flatMap(({ mesh }) => mesh.replication.lostDiskIds))
    for (const { mesh, name } of up.filter((node) => awaited.has(node.mesh.settings.id))) {
      logEvent(`forget the empty disk of ${name}`)
      for (const other of up) if (other.mesh !== mesh) other.mesh.members.forget(mesh.settings.id)
    }
  })
}

/**
 * Random damage may amount to an undetectable restore. Together with a missing node, that is outside the guarantees
 * (docs/internals/consensus.md), so the disk no longer counts toward a majority after a restart. lost-machines.ts
 * covers detectable damage, including truncated logs.
 */
export function excludeFromMajorities(mesh: DataMesh, number: number): void {
  const { onStart } = mesh
  mesh.onStart = (node) => {
    onStart?.(node)
    if (node.name !== nameOf(number)) return
    const { raftDisk } = node.mesh.disk!
    const restore = raftDisk.restore.bind(raftDisk)
    raftDisk.restore = (_hasLostRecords, done) => restore(true, done)
  }
}

/** Damages the node's disk in a random way. Returns false if the disk was left unchanged. */
export function damageDisk(
  mesh: DataMesh,
  number: number,
  backup: DiskImage | undefined,
  logEvent: LogEvent,
): boolean {
  const { rng } = mesh.world
  const disk = mesh.disks[number]!
  const { image } = disk
  const names = [...image.keys()].filter((name) => image.get(name)!.length > 0 && name !== 'reserve')
  const name = names[rng.below(names.length)]
  if (name === undefined) return false
  const position = rng.below(image.get(name)!.length)
  const damaged: [string, DiskImage | undefined][] = [
    ['is empty', new Map()],
    ['is empty', new Map()],
    [`has a flipped bit in ${name}`, withFlippedBit(image, name, position, rng.below(8))],
    [`has a shorter ${name}`, new Map(image).set(name, image.get(name)!.subarray(0, position))],
    [
      `has lost ${name}`,
      isDataFile(name) ? new Map([...image].filter(([other]) => other !== name)) : undefined,
    ],
    ['is an old backup', backup],
  ]
  const [what, after] = damaged[rng.below(damaged.length)]!
  if (after === undefined) return false
  logEvent(`the disk of ${nameOf(number)} ${what}`)
  disk.image = after
  if (after.size > 0) excludeFromMajorities(mesh, number)
  if (after.size === 0 || new ManifestCopies(disk.directory(() => {})).current !== undefined) return true
  // The power loss tore the other manifest copy. The node refuses such a directory (disk-bytes.test.ts), and its error
  // message recommends moving it away.
  logEvent(`both manifests of ${nameOf(number)} are damaged: its folder is moved away`)
  disk.image = new Map()
  return true
}
