/**
 * Disk folder [Adapter]: the files of a node in a real directory (disk/folder.ts), and the lock that keeps a second process out.
 *
 * Reads and writes go to the cache of the kernel, and are done on the main thread. Syncs and removals may take long, so they run in
 * the thread pool. One exception: a fast disk syncs a few records sooner than a thread wakes up and reports back. So the main thread
 * does such a sync itself, as Redis always does, but only while the last ones were short.
 */
import { createHash, randomBytes } from 'node:crypto'
import * as fs from 'node:fs'
import { connect, createServer, type Server } from 'node:net'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import type { Guard } from '../assertion.ts'
import { DiskFailure, type DiskFile, type Folder } from '../disk/folder.ts'

const NO_ROOM = ['ENOSPC', 'EDQUOT', 'EFBIG']
/** The files hold all data, and the hashes of passwords. */
const [FOLDER_MODE, FILE_MODE] = [0o700, 0o600]
const LOCK = 'lock.'
const SOCKET_PATH_MAX = 100
/** A sync of the log waits behind two such steps. A disk that discards freed blocks has taken 5 ms for a megabyte. */
const FREE_STEP_BYTES = 2 ** 20
/** The main thread syncs at most so many bytes, and only while the mean time of a sync is shorter than this. */
const [QUICK_BYTES_MAX, QUICK_MS] = [2 ** 14, 1]

const codeOf = (error: unknown): string => (error as NodeJS.ErrnoException).code ?? String(error)

function failure(what: string, path: string, error: unknown): DiskFailure {
  return new DiskFailure(
    `cannot ${what} ${path} (${codeOf(error)}): check the disk, and the permissions of this user`,
  )
}

function syncHere(descriptor: number, onEnd: (error: Error | null) => void): void {
  try {
    fs.fdatasyncSync(descriptor)
  } catch (error) {
    return onEnd(error as Error)
  }
  onEnd(null)
}

class RealFile implements DiskFile {
  readonly #folder: RealFolder
  readonly #path: string
  #descriptor: number
  #syncCount = 0
  #unsyncedBytes = 0
  /** A moving mean. */
  #syncMs = 2 * QUICK_MS
  #isClosed = false

  constructor(folder: RealFolder, path: string, descriptor: number) {
    this.#folder = folder
    this.#path = path
    this.#descriptor = descriptor
  }

  get size(): number {
    return fs.fstatSync(this.#descriptor).size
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
      for (let at = 0; at < length; )
        at += fs.writeSync(this.#descriptor, bytes, at, Math.min(length - at, 2 ** 30), position + at)
      return true
    } catch (error) {
      if (NO_ROOM.includes(codeOf(error))) return false
      throw failure('write', this.#path, error)
    }
  }

  truncate(size: number): void {
    try {
      fs.ftruncateSync(this.#descriptor, size)
    } catch (error) {
      throw failure('shorten', this.#path, error)
    }
  }

  sync(done: () => void, isUrgent = false): void {
    // The work on another file, such as a snapshot, can hold up a sync of this one.
    const isSmall = this.#unsyncedBytes <= QUICK_BYTES_MAX && this.#folder.files.size === 1
    const startedMs = performance.now()
    const onEnd = (error: Error | null): void => {
      if (isSmall) this.#syncMs += (performance.now() - startedMs - this.#syncMs) / 16
      if (--this.#syncCount === 0 && this.#isClosed) this.#release()
      this.#folder.onSynced(this.#path, error, done)
    }
    this.#syncCount++
    this.#unsyncedBytes = 0
    if (isUrgent && isSmall && this.#syncMs < QUICK_MS) process.nextTick(syncHere, this.#descriptor, onEnd)
    else fs.fdatasync(this.#descriptor, onEnd)
  }

  close(): void {
    if (this.#isClosed) return
    this.#isClosed = true
    if (this.#syncCount === 0) this.#release()
  }

  /** The last close of a removed file frees its blocks, and holds up the syncs of other files meanwhile. So a long one shrinks first. */
  #release(): void {
    const descriptor = this.#descriptor
    const { nlink, size } = fs.fstatSync(descriptor)
    const shrink = (left: number): void => {
      if (left > 0)
        fs.ftruncate(descriptor, left, (error) => shrink(error === null ? left - FREE_STEP_BYTES : 0))
      else fs.close(descriptor, () => this.#folder.files.delete(this))
    }
    this.#descriptor = -1
    shrink(nlink === 0 ? size - FREE_STEP_BYTES : 0)
  }
}

export class RealFolder implements Folder {
  readonly path: string
  readonly files = new Set<RealFile>()
  readonly onSynced: (path: string, error: Error | null, done: () => void) => void
  readonly #flags: string
  #lock: { readonly server: Server; readonly path: string } | undefined
  #isClosed = false

  /** `guard`: around each callback. */
  constructor(path: string, guard: Guard, isReadOnly = false) {
    this.path = resolve(path)
    this.#flags = isReadOnly ? 'r' : 'r+'
    this.onSynced = guard((file: string, error: Error | null, done: () => void) => {
      if (this.#isClosed) return
      if (error !== null) throw failure('sync', file, error)
      done()
    })
  }

  /** Makes the directory if it is missing, and syncs the names of all that it has made. */
  make(): void {
    try {
      const first = fs.mkdirSync(this.path, { recursive: true, mode: FOLDER_MODE })
      for (let path = this.path; first !== undefined && path.length >= first.length; ) {
        path = resolve(path, '..')
        if (process.platform === 'win32') return
        const descriptor = fs.openSync(path, 'r')
        fs.fsyncSync(descriptor)
        fs.closeSync(descriptor)
      }
      fs.accessSync(this.path, fs.constants.W_OK)
    } catch (error) {
      throw failure('write to', this.path, error)
    }
  }

  names(): string[] {
    return fs.readdirSync(this.path)
  }

  open(name: string): DiskFile | undefined {
    return this.#open(name, this.#flags, ['ENOENT'])
  }

  create(name: string): DiskFile | undefined {
    return this.#open(name, 'w+', NO_ROOM)
  }

  #open(name: string, flags: string, expected: readonly string[]): DiskFile | undefined {
    // Without the lock, the files may be those of another process.
    if (this.#isClosed) return undefined
    const path = join(this.path, name)
    try {
      const file = new RealFile(this, path, fs.openSync(path, flags, FILE_MODE))
      this.files.add(file)
      return file
    } catch (error) {
      if (expected.includes(codeOf(error))) return undefined
      throw failure('open', path, error)
    }
  }

  /** The name is free at once. While the file is open, its blocks stay. */
  remove(name: string): void {
    const file = this.open(name)
    fs.rmSync(join(this.path, name), { force: true })
    file?.close()
  }

  rename(name: string, newName: string): void {
    fs.renameSync(join(this.path, name), join(this.path, newName))
  }

  /** Windows cannot sync a directory, and need not. */
  sync(done: () => void): void {
    if (process.platform === 'win32') return void setImmediate(this.onSynced, this.path, null, done)
    const descriptor = fs.openSync(this.path, 'r')
    fs.fsync(descriptor, (error) => {
      fs.closeSync(descriptor)
      this.onSynced(this.path, error, done)
    })
  }

  freeBytes(): number {
    const { bavail, bsize } = fs.statfsSync(this.path)
    return bavail * bsize
  }

  /**
   * Node.js has no flock, and a process id means nothing in another container. So each process listens on a socket of its own in the
   * folder, and then tries those of the others. The kernel closes the socket of a process that is killed.
   */
  async lock(): Promise<void> {
    const own = LOCK + randomBytes(4).toString('hex')
    const descriptor = process.platform === 'linux' ? fs.openSync(this.path, 'r') : undefined
    const short = descriptor === undefined ? this.path : `/proc/self/fd/${descriptor}`
    const mayLieHere = process.platform !== 'win32' && join(short, own).length <= SOCKET_PATH_MAX
    let isTaken = false
    if (mayLieHere && (await this.#listen(join(short, own), join(this.path, own)))) {
      for (const name of this.names().filter((one) => one.startsWith(LOCK) && one !== own)) {
        if (await isListening(join(short, name))) isTaken = true
        else fs.rmSync(join(this.path, name), { force: true })
      }
    } else isTaken = !(await this.#lockElsewhere())
    if (descriptor !== undefined) fs.closeSync(descriptor)
    if (isTaken) throw new DiskFailure(`another process uses ${this.path}: give each node its own dir`)
  }

  /** For a file system without sockets. This keeps out only the processes of the same container. */
  async #lockElsewhere(): Promise<boolean> {
    const name = `hypercache-${createHash('sha256').update(fs.realpathSync(this.path)).digest('hex').slice(0, 16)}`
    const path = process.platform === 'win32' ? `\\\\.\\pipe\\${name}` : join(tmpdir(), name)
    if (await isListening(path)) return false
    if (process.platform !== 'win32') fs.rmSync(path, { force: true })
    return this.#listen(path, path)
  }

  #listen(address: string, path: string): Promise<boolean> {
    return new Promise((done) => {
      const server = createServer((socket) => socket.destroy()).unref()
      server.on('error', () => done(false))
      server.listen(address, () => {
        this.#lock = { server, path }
        done(true)
      })
    })
  }

  /** No callback follows. */
  close(): void {
    this.#isClosed = true
    for (const file of this.files) file.close()
    this.#lock?.server.close()
    if (this.#lock !== undefined && process.platform !== 'win32') fs.rmSync(this.#lock.path, { force: true })
  }
}

/** In doubt it is. */
function isListening(path: string): Promise<boolean> {
  return new Promise((done) => {
    const socket = connect(path, () => done(!!socket.destroy()))
    socket.on('error', (error) => done(!['ECONNREFUSED', 'ENOENT', 'ENOTSOCK'].includes(codeOf(error))))
  })
}
