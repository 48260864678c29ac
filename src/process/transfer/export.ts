/**
 * Implements `hypercache export` for each kind of destination. A failed export never looks like a backup:
 *
 *   file   It is renamed into place once complete, so a failure leaves nothing behind and keeps an earlier backup.
 *   pipe   Bytes cannot be taken back, but the checksum comes last, and nothing loads an RDB file without it.
 *   URL    The upload begins once the snapshot is complete. Its Content-Length lets the server discard a partial one.
 */
import { randomUUID } from 'node:crypto'
import { fstatSync, fsyncSync, writeFileSync } from 'node:fs'
import { rename, rm } from 'node:fs/promises'
import { type BackupLocation, nameOfLocation } from './backup-location.ts'
import { openFile } from './files.ts'
import { HTTP_LIMITS, type HttpLimits, upload } from './http-object.ts'
import { receiveSnapshot, type SnapshotRequest } from './receive-snapshot.ts'
import { type TransferControl, withRetries } from './retries.ts'
import { TransferError } from './server.ts'
import { createTemporaryFile, type Write } from './temporary-file.ts'

const NEW_SNAPSHOT = 'with a new snapshot'
const STDOUT = 1

/** Returns the summary for the user. */
export async function exportBackup(
  location: BackupLocation,
  request: SnapshotRequest,
  control: TransferControl,
  limits = HTTP_LIMITS,
): Promise<string> {
  let description = ''
  const receive = async (write: Write): Promise<void> => {
    description = await receiveSnapshot(request, write, control)
  }
  if (location.kind === 'url') await exportToUrl(location.url, receive, control, limits)
  else if (location.kind === 'file')
    await withRetries(NEW_SNAPSHOT, control, () => exportToFile(location.path, receive))
  else await withRetries(NEW_SNAPSHOT, control, () => exportToPipe(receive, control.signal))
  return `${nameOfLocation(location)} ${description}`
}

/** Writes a new snapshot. */
type Receive = (write: Write) => Promise<void>

async function exportToFile(path: string, receive: Receive): Promise<void> {
  // The pid is not unique in a container, and would collide with the file of a killed export.
  const partPath = `${path}.${randomUUID()}.part`
  const file = await openFile(partPath, 'wx')
  try {
    await receive((bytes) => file.writeFile(bytes))
    await file.sync()
    await file.close()
    await rename(partPath, path)
  } finally {
    await file.close()
    await rm(partPath, { force: true })
  }
}

async function exportToUrl(
  url: URL,
  receive: Receive,
  control: TransferControl,
  limits: HttpLimits,
): Promise<void> {
  const receiveWithinLimit = (write: Write): Promise<void> => {
    let byteCount = 0
    return receive(async (bytes) => {
      byteCount += bytes.length
      if (byteCount > limits.uploadBytesMax)
        throw new TransferError(
          'the backup is larger than the 5 GB that S3 takes in one upload. Use a pipe, as in: hypercache export - | aws s3 cp - s3://BUCKET/KEY',
        )
      await write(bytes)
    })
  }
  const file = await withRetries(NEW_SNAPSHOT, control, () => createTemporaryFile(receiveWithinLimit))
  await upload(file, url, control, limits).finally(() => file.close())
}

async function exportToPipe(receive: Receive, signal: AbortSignal): Promise<void> {
  const isFile = fstatSync(STDOUT).isFile()
  let hasWritten = false
  try {
    await receive(async (bytes) => {
      hasWritten = true
      // For a file, process.stdout ignores a short write, which is the first sign of a full disk.
      if (isFile) writeFileSync(STDOUT, bytes)
      else await writeToStdout(bytes, signal)
    })
    if (isFile) fsyncSync(STDOUT)
  } catch (error) {
    if (!hasWritten) throw error
    const { code, message } = (signal.aborted ? signal.reason : error) as NodeJS.ErrnoException
    const reason = code === 'EPIPE' ? 'the reader has closed the pipe' : message
    // This is never a TransientFailure, because a new snapshot cannot follow a part of another.
    throw new TransferError(`${reason}. The output is incomplete: discard it`)
  }
}

/** The signal also ends the wait for a reader that has stalled. */
function writeToStdout(bytes: Buffer, signal: AbortSignal): Promise<void> {
  signal.throwIfAborted()
  const { promise, reject, resolve } = Promise.withResolvers<void>()
  signal.addEventListener('abort', reject)
  process.stdout.write(bytes, (error) => (error ? reject(error) : resolve()))
  return promise.finally(() => signal.removeEventListener('abort', reject))
}
