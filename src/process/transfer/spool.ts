/**
 * Reads a replication stream as fast as it arrives and spools it to a file until the mesh consumes it. Redis
 * disconnects a replica that reads too slowly, which would restart the import. The file is unlinked, so a crash leaves
 * nothing behind.
 */
import {
  closeSync,
  ftruncateSync,
  mkdtempSync,
  openSync,
  readSync,
  rmSync,
  statfsSync,
  writeSync,
} from 'node:fs'
import type { Socket } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setImmediate } from 'node:timers/promises'
import { TransferError } from './server.ts'

/** Fraction of the initially free disk space to use. The source may be saving its data to the same disk. */
const DISK_SHARE = 0.5

export class Spool {
  readonly #file: number
  readonly #bytesMax: number
  #readAt = 0
  #writeAt = 0
  #hasEnded = false
  #failure: TransferError | undefined
  #wake = (): void => {}

  constructor(socket: Socket, bytesMax?: number) {
    const directory = mkdtempSync(join(tmpdir(), 'hypercache-'))
    const { bavail, bsize } = statfsSync(directory)
    this.#bytesMax = bytesMax ?? DISK_SHARE * bavail * bsize
    this.#file = openSync(join(directory, 'spool'), 'w+', 0o600)
    rmSync(directory, { recursive: true })
    socket.on('data', (bytes: Buffer) => {
      this.#append(bytes)
      if (this.#failure !== undefined) socket.destroy()
      this.#wake()
    })
    socket.on('error', () => {})
    socket.on('close', () => {
      this.#hasEnded = true
      this.#wake()
    })
  }

  readonly read = async (into: Buffer, waitMs?: number): Promise<number> => {
    if (this.#readAt < this.#writeAt || this.#hasEnded) await setImmediate()
    else {
      let timer: NodeJS.Timeout | undefined
      await new Promise<void>((resolve) => {
        this.#wake = resolve
        if (waitMs !== undefined) timer = setTimeout(resolve, waitMs)
      })
      clearTimeout(timer)
    }
    if (this.#failure !== undefined) throw this.#failure
    const count = readSync(
      this.#file,
      into,
      0,
      Math.min(into.length, this.#writeAt - this.#readAt),
      this.#readAt,
    )
    this.#readAt += count
    if (this.#readAt === this.#writeAt) ftruncateSync(this.#file, (this.#readAt = this.#writeAt = 0))
    return count
  }

  /** Must be called after the socket is destroyed. */
  close(): void {
    this.#failure = new TransferError('the transfer has ended')
    closeSync(this.#file)
  }

  #append(bytes: Buffer): void {
    if (this.#failure !== undefined) return
    try {
      if (this.#writeAt + bytes.length > this.#bytesMax)
        throw new Error('it would take half of the free space')
      for (let at = 0; at < bytes.length;)
        at += writeSync(this.#file, bytes, at, undefined, this.#writeAt + at)
      this.#writeAt += bytes.length
    } catch (error) {
      const cause = `the source sends faster than the mesh can ingest, and ${tmpdir()} cannot buffer the rest`
      this.#failure = new TransferError(`${cause} (${(error as Error).message}): set TMPDIR to a larger disk`)
    }
  }
}
