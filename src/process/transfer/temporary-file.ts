/**
 * Holds a backup that is on its way to a URL, or has come from one or from a pipe. The file is unlinked before anything
 * is written, so no other user can open it, and nothing is left behind even after SIGKILL.
 */
import { randomUUID } from 'node:crypto'
import { type FileHandle, open, unlink } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { TransferError } from './server.ts'

/** Appends all of the bytes to an output, or rejects. */
export type Write = (bytes: Buffer) => Promise<void>

/** Returns the file after `fill` has written it. Closing it frees its space. */
export async function createTemporaryFile(fill: (write: Write) => Promise<void>): Promise<FileHandle> {
  const path = join(tmpdir(), `hypercache-${randomUUID()}`)
  const file = await open(path, 'wx+', 0o600).catch(explain)
  try {
    await unlink(path)
    await fill((bytes) => file.writeFile(bytes).catch(explain))
    return file
  } catch (error) {
    await file.close()
    throw error
  }
}

function explain({ code }: NodeJS.ErrnoException): never {
  throw new TransferError(
    `cannot write a temporary file in ${tmpdir()} (${code}): set TMPDIR to a writable directory with room for the whole backup`,
  )
}
