/**
 * Implements a node's data directory (disk/data-directory.ts) on the real file system, including the lock that excludes other
 * processes.
 *
 * Reads and writes go through the page cache and run on the main thread. Fsyncs and deletions can be slow, so they run
 * in the thread pool. The exception is a small fsync on a fast disk, which takes less time than the round trip to a
 * pool thread. It runs on the main thread, as with `appendfsync always` in Redis, as long as recent fsyncs were fast.
 * Any call on the main thread can hang with the disk, so those of a serving node go through `BlockingCalls`.
 */
import { createHash, randomBytes } from 'node:crypto'
import * as fs from 'node:fs'
import { createServer, type Server } from 'node:net'
import { devNull, tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import {
  type DataDirectory,
  DiskFailure,
  type DiskFile,
  OutOfDescriptors,
  unlessOutOfDescriptors,
} from '../disk/data-directory.ts'
import type { Guard } from '../runtime/assertion.ts'
import { BlockingCalls } from './blocking-calls.ts'
import { isListening } from './unix-socket.ts'

const NO_SPACE_CODES = ['ENOSPC', 'EDQUOT', 'EFBIG']
const NO_DESCRIPTOR_CODES = ['EMFILE', 'ENFILE']
/** Owner-only access, because the files contain all data and the password hashes. */
const [DIRECTORY_MODE, FILE_MODE] = [0o700, 0o600]
const LOCK = 'lock.'
const SOCKET_PATH_MAX = 100
/**
 * Truncation step for deleted files. A log fsync can wait behind two steps, and a disk that discards freed blocks was
 * measured at 5 ms per megabyte.
 */
const FREE_STEP_BYTES = 2 ** 20
/** The main thread only fsyncs up to this many bytes, and only while the average fsync is faster than this. */
const [INLINE_SYNC_BYTES_MAX, INLINE_SYNC_MS_MAX] = [2 ** 14, 1]
/** Large records are written in several calls, so that a long call always indicates a bad disk. */
const WRITE_BYTES_MAX = 2 ** 22

const codeOf = (error: unknown): string => (error as NodeJS.ErrnoException).code ?? String(error)

function failure(operation: string, path: string, error: unknown): DiskFailure {
  return new DiskFailure(
    `cannot ${operation} ${path} (${codeOf(error)}): check the disk, and the permissions of this user`,
  )
}

function openFailure(path: string, error: unknown): DiskFailure {
  if (!NO_DESCRIPTOR_CODES.includes(codeOf(error))) return failure('open', path, error)
  return new OutOfDescriptors(
    `cannot open ${path} (${codeOf(error)}): raise the limit on open files (ulimit -n)`,
  )
}

/** A descriptor that is held only so that it can be given up when the process has no others left. */
class SpareDescriptor {
  #descriptor: number | undefined

  acquire(): void {
    try {
      this.#descriptor ??= fs.openSync(devNull, 'r')
    } catch {
      // The next urgent `open` tries again.
    }
  }

  release(): void {
    if (this.#descriptor !== undefined) fs.closeSync(this.#descriptor)
    this.#descriptor = undefined
  }
}

function syncInline(calls: BlockingCalls, descriptor: number, onEnd: (error: Error | null) => void): void {
  try {
    calls.run(() => fs.fdatasyncSync(descriptor))
  } catch (error) {
    return onEnd(error as Error)
  }
  onEnd(null)
}

class RealFile implements DiskFile {
  /** Whether this file has taken the place of the spare descriptor. */
  usesSpare = false
  readonly #directory: RealDirectory
  readonly #path: string
  #descriptor: number
  #syncCount = 0
  #unsyncedBytes = 0
  /** Exponential moving average of the duration of small fsyncs. */
  #syncMs = 2 * INLINE_SYNC_MS_MAX
  #isClosed = false

  constructor(directory: RealDirectory, path: string, descriptor: number) {
    this.#directory = directory
    this.#path = path
    this.#descriptor = descriptor
  }

  get size(): number {
    return this.#directory.calls.run(() => fs.fstatSync(this.#descriptor)).size
  }

  read(into: Buffer, length: number, position: number): boolean {
    try {
      for (let at = 0, count = 1; at < length; at += count) {
        count = fs.readSync(this.#descriptor, into, at, Math.min(length - at, 2 ** 30), position + at)
        if (count === 0) return false
      }
      return true
    } catch {
      return false
    }
  }

  write(bytes: Buffer, length: number, position: number): boolean {
    this.#unsyncedBytes += length
    try {
      for (let at = 0; at < length;)
        at += this.#directory.calls.run(() =>
          fs.writeSync(this.#descriptor, bytes, at, Math.min(length - at, WRITE_BYTES_MAX), position + at),
        )
      return true
    } catch (error) {
      if (NO_SPACE_CODES.includes(codeOf(error))) return false
      throw failure('write', this.#path, error)
    }
  }

  truncate(size: number): void {
    try {
      this.#directory.calls.run(() => fs.ftruncateSync(this.#descriptor, size))
    } catch (error) {
      throw failure('shorten', this.#path, error)
    }
  }

  sync(done: () => void, isUrgent = false): void {
    // I/O on another file, such as a snapshot, can delay this file's fsync.
    const isSmall = this.#unsyncedBytes <= INLINE_SYNC_BYTES_MAX && this.#directory.files.size === 1
    const startedMs = performance.now()
    const onEnd = (error: Error | null): void => {
      if (isSmall) this.#syncMs += (performance.now() - startedMs - this.#syncMs) / 16
      if (--this.#syncCount === 0 && this.#isClosed) this.#release()
      this.#directory.onSynced(this.#path, error, done)
    }
    this.#syncCount++
    this.#unsyncedBytes = 0
    if (isUrgent && isSmall && this.#syncMs < INLINE_SYNC_MS_MAX)
      process.nextTick(syncInline, this.#directory.calls, this.#descriptor, onEnd)
    else fs.fdatasync(this.#descriptor, onEnd)
  }

  close(): void {
    if (this.#isClosed) return
    this.#isClosed = true
    if (this.#syncCount === 0) this.#release()
  }

  /**
   * The last close of an unlinked file frees its blocks, which stalls fsyncs of other files. A large file is therefore
   * truncated in steps first.
   */
  #release(): void {
    const descriptor = this.#descriptor
    const { nlink, size } = this.#directory.calls.run(() => fs.fstatSync(descriptor))
    const shrink = (left: number): void => {
      if (left > 0)
        fs.ftruncate(descriptor, left, (error) => shrink(error === null ? left - FREE_STEP_BYTES : 0))
      else fs.close(descriptor, () => this.#directory.files.delete(this))
    }
    this.#descriptor = -1
    if (!this.usesSpare && process.platform !== 'win32')
      return shrink(nlink === 0 ? size - FREE_STEP_BYTES : 0)
    // Close synchronously, or a new connection could take the descriptor first. Also, Windows cannot replace an open file.
    this.#directory.calls.run(() => fs.closeSync(descriptor))
    this.#directory.files.delete(this)
    this.#directory.acquireSpare()
  }
}

export class RealDirectory implements DataDirectory {
  readonly path: string
  readonly files = new Set<RealFile>()
  readonly calls = new BlockingCalls()
  readonly onSynced: (path: string, error: Error | null, done: () => void) => void
  readonly #flags: string
  readonly #spare = new SpareDescriptor()
  /** The directory itself stays open, so that `sync` needs no new descriptor. */
  #descriptor: number | undefined
  #lock: { readonly server: Server; readonly path: string } | undefined
  #isClosed = false

  /** `guard` wraps each callback, so that its exceptions reach the node's error handler. */
  constructor(path: string, guard: Guard, isReadOnly = false) {
    this.path = resolve(path)
    this.#flags = isReadOnly ? 'r' : 'r+'
    this.onSynced = guard((file: string, error: Error | null, done: () => void) => {
      if (this.#isClosed) return
      if (error !== null) throw failure('sync', file, error)
      done()
    })
  }

  /** Creates the directory if needed, and fsyncs the parent of each directory it created. */
  make(): void {
    try {
      const first = fs.mkdirSync(this.path, { recursive: true, mode: DIRECTORY_MODE })
      for (let path = this.path; first !== undefined && path.length >= first.length;) {
        path = resolve(path, '..')
        if (process.platform === 'win32') return
        const descriptor = fs.openSync(path, 'r')
        fs.fsyncSync(descriptor)
        fs.closeSync(descriptor)
      }
      fs.accessSync(this.path, fs.constants.W_OK)
      if (process.platform !== 'win32') this.#descriptor ??= fs.openSync(this.path, 'r')
    } catch (error) {
      throw failure('write to', this.path, error)
    }
  }

  names(): string[] {
    try {
      return this.calls.run(() => fs.readdirSync(this.path))
    } catch (error) {
      throw NO_DESCRIPTOR_CODES.includes(codeOf(error)) ? openFailure(this.path, error) : error
    }
  }

  open(name: string, isUrgent = false): DiskFile | undefined {
    const open = (): RealFile | undefined => this.#open(name, this.#flags, ['ENOENT'])
    if (!isUrgent) return open()
    // Startup saves the manifest, so a serving node already has the spare.
    this.acquireSpare()
    let file = unlessOutOfDescriptors(open)
    if (file !== null) return file
    this.#spare.release()
    file = open()
    if (file !== undefined) file.usesSpare = true
    return file
  }

  acquireSpare(): void {
    if (!this.#isClosed) this.#spare.acquire()
  }

  create(name: string): DiskFile | undefined {
    return this.#open(name, 'w+', NO_SPACE_CODES)
  }

  #open(name: string, flags: string, expected: readonly string[]): RealFile | undefined {
    // Once the lock is released, the files may belong to another process.
    if (this.#isClosed) return undefined
    const path = join(this.path, name)
    try {
      const descriptor = this.calls.run(() => fs.openSync(path, flags, FILE_MODE))
      const file = new RealFile(this, path, descriptor)
      this.files.add(file)
      return file
    } catch (error) {
      if (expected.includes(codeOf(error))) return undefined
      throw openFailure(path, error)
    }
  }

  /** Unlinks the file immediately, but holds it open so that its blocks are freed in the background. */
  remove(name: string): void {
    const file = unlessOutOfDescriptors(() => this.open(name))
    this.calls.run(() => fs.rmSync(join(this.path, name), { force: true }))
    file?.close()
  }

  rename(name: string, newName: string): void {
    fs.renameSync(join(this.path, name), join(this.path, newName))
  }

  /** Windows neither supports nor needs a directory fsync. */
  sync(done: () => void): void {
    if (process.platform === 'win32') return void setImmediate(this.onSynced, this.path, null, done)
    if (this.#isClosed) return
    this.#descriptor ??= this.calls.run(() => fs.openSync(this.path, 'r'))
    fs.fsync(this.#descriptor, (error) => this.onSynced(this.path, error, done))
  }

  freeBytes(): number {
    const { bavail, bsize } = this.calls.run(() => fs.statfsSync(this.path))
    return bavail * bsize
  }

  takeBlockedMs(): number {
    return this.calls.takeLongestMs()
  }

  /**
   * Node.js has no flock, and PIDs are meaningless across containers. Instead, each process listens on its own Unix
   * socket in the directory and then tries to connect to any others. The kernel closes the socket of a killed process.
   */
  async lock(): Promise<void> {
    const lockName = LOCK + randomBytes(4).toString('hex')
    const descriptor = process.platform === 'linux' ? fs.openSync(this.path, 'r') : undefined
    const shortPath = descriptor === undefined ? this.path : `/proc/self/fd/${descriptor}`
    const canUseSocket = process.platform !== 'win32' && join(shortPath, lockName).length <= SOCKET_PATH_MAX
    let isTaken = false
    if (canUseSocket && (await this.#listen(join(shortPath, lockName), join(this.path, lockName)))) {
      for (const name of this.names().filter((entry) => entry.startsWith(LOCK) && entry !== lockName)) {
        if (await isListening(join(shortPath, name))) isTaken = true
        else fs.rmSync(join(this.path, name), { force: true })
      }
    } else isTaken = !(await this.#lockFallback())
    if (descriptor !== undefined) fs.closeSync(descriptor)
    if (isTaken) throw new DiskFailure(`another process uses ${this.path}: give each node its own dir`)
  }

  /** Fallback for file systems without Unix sockets. Only excludes processes in the same container. */
  async #lockFallback(): Promise<boolean> {
    const name = `hypercache-${createHash('sha256').update(fs.realpathSync(this.path)).digest('hex').slice(0, 16)}`
    const path = process.platform === 'win32' ? `\\\\.\\pipe\\${name}` : join(tmpdir(), name)
    if (await isListening(path)) return false
    if (process.platform !== 'win32') fs.rmSync(path, { force: true })
    return this.#listen(path, path)
  }

  #listen(address: string, path: string): Promise<boolean> {
    return new Promise((done) => {
      // The other process disconnects first. If this one did, Bun would report a failed connection, and take the lock.
      const server = createServer((socket) =>
        socket
          .on('error', () => {})
          .unref()
          .resume(),
      ).unref()
      server.on('error', () => done(false))
      server.listen(address, () => {
        this.#lock = { server, path }
        done(true)
      })
    })
  }

  /** No callbacks fire after this call. */
  close(): void {
    this.#isClosed = true
    for (const file of this.files) file.close()
    this.#spare.release()
    if (this.#descriptor !== undefined) fs.closeSync(this.#descriptor)
    this.#descriptor = undefined
    this.#lock?.server.close()
    if (this.#lock !== undefined && process.platform !== 'win32') fs.rmSync(this.#lock.path, { force: true })
  }
}
