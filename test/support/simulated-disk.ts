/*
 * Simulates one machine's disk, including its failure modes. The disk outlives the processes that use it.
 *
 * A write is durable only once a sync that started after it has completed. A power loss keeps an arbitrary subset of
 * the unsynced sectors and directory changes. Killing a process loses nothing.
 */
import type { DataDirectory, DiskFile } from '../../src/disk/data-directory.ts'
import type { SimulatedRandom } from './simulated-random.ts'

/** Far smaller than a real sector, so that even short records can be torn. */
const SECTOR_BYTES = 16
const SYNC_MS_MAX = 3
const CAPACITY_BYTES = 2 ** 40
const SLOW_SYNC_MS: Partial<Record<DiskFault, number>> = { slow: 1200, 'very slow': 5000 }

/**
 * - `slow`, `very slow`: each sync takes 1.2 s or 5 s.
 * - `hung`: syncs do not complete.
 * - `frozen`: the next write blocks the process, as under fsfreeze.
 * - `full`: another application has taken all free space.
 */
export const DISK_FAULTS = ['slow', 'very slow', 'hung', 'frozen', 'full'] as const
export type DiskFault = (typeof DISK_FAULTS)[number]

/** Blocks the process. The returned function resumes it, and returns how long it was blocked. */
export type BlockProcess = () => () => number

/** A write or, if `bytes` is absent, a truncation to `position`. */
interface Change {
  readonly position: number
  readonly bytes?: Buffer
}

class Content {
  bytes = Buffer.alloc(0)
  size = 0

  apply({ bytes, position }: Change): void {
    const end = position + (bytes?.length ?? 0)
    if (end > this.bytes.length) this.bytes = Buffer.concat([this.bytes], 2 * end)
    if (bytes === undefined) this.bytes.fill(0, position)
    else bytes.copy(this.bytes, position)
    this.size = bytes === undefined ? position : Math.max(this.size, end)
  }

  copy(): Content {
    return Object.assign(new Content(), {
      bytes: Buffer.from(this.bytes.subarray(0, this.size)),
      size: this.size,
    })
  }
}

class Inode {
  cached = new Content()
  stored = new Content()
  unsynced: Change[] = []
}

type DirectoryChange = (names: Map<string, Inode>) => void

export type DiskImage = ReadonlyMap<string, Buffer>

export class SimulatedDisk {
  capacityBytes = CAPACITY_BYTES
  syncMsMax = SYNC_MS_MAX
  /** Syncs of files whose name matches hang until `recover` is called. */
  hangsAt: RegExp | undefined
  /** The next sync throws this. */
  failure: Error | undefined
  /** Called on every write, sync and directory change. */
  onStep: (() => void) | undefined
  readonly #rng: SimulatedRandom
  #names = new Map<string, Inode>()
  #storedNames = new Map<string, Inode>()
  #unsyncedNames: DirectoryChange[] = []
  readonly #hanging: (() => void)[] = []
  /** For each slow call in progress, a function that completes it early. */
  readonly #slowCalls = new Set<() => void>()
  #fault: DiskFault | undefined

  constructor(rng: SimulatedRandom) {
    this.#rng = rng
  }

  get usedBytes(): number {
    return this.#names.values().reduce((sum, { cached }) => sum + cached.size, 0)
  }

  /** The files as a process would currently read them, including unsynced data. */
  get image(): DiskImage {
    return new Map([...this.#names].map(([name, { cached }]) => [name, cached.copy().bytes]))
  }

  set image(image: DiskImage) {
    this.#names = new Map()
    for (const [name, bytes] of image) {
      const inode = new Inode()
      inode.stored.apply({ position: 0, bytes })
      inode.cached = inode.stored.copy()
      this.#names.set(name, inode)
    }
    this.#storedNames = new Map(this.#names)
    this.#unsyncedNames = []
  }

  get isImpaired(): boolean {
    return this.#fault !== undefined
  }

  /** Starts a fault that lasts until `recover` is called. */
  impair(fault: DiskFault): void {
    this.#fault = fault
    if (fault === 'hung' || fault === 'frozen') this.hangsAt = /./
    if (fault === 'full') this.capacityBytes = this.usedBytes
  }

  /** Ends the fault, restores normal latency, and completes the calls that are hung or slow. */
  recover(): void {
    if (this.#fault === 'full') this.capacityBytes = CAPACITY_BYTES
    this.#fault = undefined
    this.syncMsMax = SYNC_MS_MAX
    this.hangsAt = undefined
    for (const resume of this.#hanging.splice(0)) resume()
    for (const complete of this.#slowCalls) complete()
    this.#slowCalls.clear()
  }

  /** `keptShare` is the probability that an unsynced sector survives. */
  losePower(keptShare = [0, 0, 0.5, 0.9, 1][this.#rng.below(5)]!): void {
    const rng = this.#rng
    for (const rename of this.#unsyncedNames.splice(0)) if (rng.chance(0.5)) rename(this.#storedNames)
    this.#names = new Map(this.#storedNames)
    for (const inode of this.#names.values()) {
      for (const change of inode.unsynced.splice(0)) {
        const { bytes, position } = change
        if (rng.chance(0.5) || bytes === undefined) {
          if (rng.chance(keptShare)) inode.stored.apply(change)
          continue
        }
        for (let at = 0; at < bytes.length; at += SECTOR_BYTES)
          if (rng.chance(keptShare))
            inode.stored.apply({ position: position + at, bytes: bytes.subarray(at, at + SECTOR_BYTES) })
      }
      inode.cached = inode.stored.copy()
    }
  }

  /** Returns the file system port for one process. `after` is that process's timer, so pending I/O dies with it. */
  directory(after: (delayMs: number, run: () => void) => void, block?: BlockProcess): DataDirectory {
    const { onWrite, takeBlockedMs } = this.#blockingOf(block)
    const later = (run: () => void): void => {
      this.onStep?.()
      const slowMs = this.#fault && SLOW_SYNC_MS[this.#fault]
      const finish = (): void => {
        if (this.failure !== undefined) throw this.failure
        run()
        this.onStep?.()
      }
      if (slowMs === undefined) return after(this.#rng.between(this.syncMsMax / 10, this.syncMsMax), finish)
      const completeEarly = (): void => after(0, finish)
      this.#slowCalls.add(completeEarly)
      after(slowMs, () => {
        if (this.#slowCalls.delete(completeEarly)) finish()
      })
    }
    const rename = (change: DirectoryChange): void => {
      change(this.#names)
      this.#unsyncedNames.push(change)
      this.onStep?.()
    }
    const open = (name: string): DiskFile | undefined => {
      const inode = this.#names.get(name)
      return (
        inode &&
        this.#fileOf(inode, onWrite, (run) =>
          this.hangsAt?.test(name) ? this.#hanging.push(() => later(run)) : later(run),
        )
      )
    }
    return {
      path: 'the simulated folder',
      names: () => [...this.#names.keys()],
      open,
      create: (name) => {
        const inode = new Inode()
        rename((names) => names.set(name, inode))
        return open(name)
      },
      remove: (name) => rename((names) => names.delete(name)),
      rename: (name, newName) => {
        const inode = this.#names.get(name)!
        rename((names) => names.set(newName, inode).delete(name))
      },
      sync: (done) => {
        const covered = new Set(this.#unsyncedNames)
        later(() => {
          while (covered.has(this.#unsyncedNames[0]!)) this.#unsyncedNames.shift()!(this.#storedNames)
          done()
        })
      },
      takeBlockedMs,
      freeBytes: () => Math.max(0, this.capacityBytes - this.usedBytes),
    }
  }

  /** A simulated call cannot block, so the process stops at the end of the event in which it writes. */
  #blockingOf(block: BlockProcess | undefined) {
    let blockedMs = 0
    return {
      onWrite: (): void => {
        if (this.#fault !== 'frozen' || block === undefined) return
        const resume = block()
        this.#hanging.push(() => (blockedMs = resume()))
      },
      takeBlockedMs: (): number => {
        const takenMs = blockedMs
        blockedMs = 0
        return takenMs
      },
    }
  }

  #fileOf(inode: Inode, onWrite: () => void, later: (run: () => void) => void): DiskFile {
    let isClosed = false
    const change = (update: Change): void => {
      if (isClosed) throw new Error('the file is closed')
      inode.cached.apply(update)
      inode.unsynced.push(update)
      onWrite()
      this.onStep?.()
    }
    return {
      get size() {
        return inode.cached.size
      },
      read: (into, length, position) =>
        position + length <= inode.cached.size &&
        inode.cached.bytes.copy(into, 0, position, position + length) >= 0,
      write: (bytes, length, position) => {
        const available = inode.cached.size + Math.max(0, this.capacityBytes - this.usedBytes) - position
        if (available > 0)
          change({ position, bytes: Buffer.from(bytes.subarray(0, Math.min(length, available))) })
        return length <= available
      },
      truncate: (position) => change({ position }),
      sync: (done) => {
        if (isClosed) throw new Error('the file is closed')
        const covered = new Set(inode.unsynced)
        later(() => {
          while (covered.has(inode.unsynced[0]!)) inode.stored.apply(inode.unsynced.shift()!)
          done()
        })
      },
      close() {
        isClosed = true
      },
    }
  }
}

/** Returns a copy of the image with one bit flipped. */
export function withFlippedBit(image: DiskImage, name: string, position: number, bit = 0): DiskImage {
  const bytes = Buffer.from(image.get(name)!)
  bytes[position]! ^= 1 << bit
  return new Map(image).set(name, bytes)
}
