/**
 * Where a backup is written or read: a file, a pipe or an HTTP URL.
 */
import { statSync } from 'node:fs'
import type { FileHandle } from 'node:fs/promises'
import { addAbortSignal } from 'node:stream'
import { openFile } from './files.ts'
import { download, nameOfUrl } from './http-object.ts'
import type { TransferControl } from './retries.ts'
import { TransferError } from './server.ts'
import { createTemporaryFile } from './temporary-file.ts'

export type BackupLocation =
  | { readonly kind: 'file'; readonly path: string }
  | { readonly kind: 'url'; readonly url: URL }
  /** Standard input or output. */
  | { readonly kind: 'pipe' }

/** Returns the subject of a sentence about the backup. */
export function nameOfLocation(location: BackupLocation): string {
  if (location.kind === 'pipe') return 'The backup'
  return location.kind === 'url' ? nameOfUrl(location.url) : location.path
}

/**
 * An import reads a backup three times: to validate it before it changes the mesh, to copy it, and to compare it. So
 * one from a pipe or a URL is first received in full.
 */
export async function openBackup(location: BackupLocation, control: TransferControl): Promise<FileHandle> {
  if (location.kind === 'url') return download(location.url, control)
  if (location.kind === 'pipe') return readStandardInput(control)
  const { path } = location
  // Opening a named pipe would wait for a writer.
  if (statSync(path, { throwIfNoEntry: false })?.isFile() === false)
    throw new TransferError(`${path} is not a regular file: to read from standard input, pass -`)
  return openFile(path, 'r')
}

async function readStandardInput({ progress, signal }: TransferControl): Promise<FileHandle> {
  const meter = progress.countBytes('Received')
  const file = await createTemporaryFile(async (write) => {
    for await (const bytes of meter.count(addAbortSignal(signal, process.stdin))) await write(bytes)
  })
  meter.finish()
  return file
}
