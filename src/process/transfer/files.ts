/**
 * Reads RDB files and implements `hypercache import FILE`, which finishes by comparing the mesh against the file.
 */
import { type FileHandle, open } from 'node:fs/promises'
import { dirname, resolve } from 'node:path'
import { pluralize } from '../../runtime/log/operator-log.ts'
import { DATABASE_COUNT } from '../../store/entry.ts'
import { type DumpedKey, type FileKey, formatKeyName, type RdbRecord } from '../../store/rdb/rdb-file.ts'
import type { ProgressDisplay } from './progress-display.ts'
import { Input, keysOf } from './rdb-input.ts'
import { forEachConcurrently, TransferError } from './server.ts'
import { IN_HIGH_DATABASE, type SkippedKeys, type Target } from './target.ts'

export async function* keysOfFile(
  path: string,
  onOther?: (record: RdbRecord) => Promise<unknown> | undefined,
  checksValues = false,
): AsyncIterable<FileKey[]> {
  const file = await openFile(path, 'r')
  try {
    if (!(await file.stat()).isFile())
      throw new TransferError(`${path} is not a regular file, and cannot be read twice`)
    yield* keysOf(
      new Input(async (into) => (await file.read(into, 0, into.length)).bytesRead),
      onOther,
      checksValues,
    )
  } finally {
    await file.close()
  }
}

export function openFile(path: string, flags: 'r' | 'wx'): Promise<FileHandle> {
  return open(path, flags, 0o600).catch(({ code }: NodeJS.ErrnoException) => {
    if (flags === 'r') throw new TransferError(`cannot read ${path} (${code})`)
    // New files have temporary names, which mean nothing to the user.
    throw new TransferError(
      `cannot create a file in ${dirname(resolve(path))} (${code}): check that the directory exists and is writable`,
    )
  })
}

/** Validates the whole file before the mesh is modified. Returns the number of keys. */
export async function checkFile(path: string, skipped: SkippedKeys): Promise<number> {
  let count = 0
  const onOther = (record: RdbRecord): undefined =>
    void (record.kind === 'foreign' && skipped.add(record.name, record.what))
  for await (const keys of keysOfFile(path, onOther, true)) {
    count += keys.length
    if (keys[0]!.database >= DATABASE_COUNT) for (const { name } of keys) skipped.add(name, IN_HIGH_DATABASE)
  }
  return count
}

export async function importFile(
  path: string,
  total: number,
  target: Target,
  progress: ProgressDisplay,
): Promise<string> {
  const copy = (): Promise<void> =>
    forEachConcurrently(keysOfFile(path, target.writeOther), (keys) => target.write(keys))
  await progress.step('Copied', total, () => target.keyCount, copy)
  const difference = await compare(path, total, target, progress)
  if (difference !== undefined)
    throw new TransferError(
      `${difference} between the file and the mesh: stop the clients that write to the mesh`,
    )
  return 'The mesh has the keys of the file.'
}

/** Describes the differences, or returns undefined if the mesh has all keys in the file. */
async function compare(
  path: string,
  total: number,
  target: Target,
  progress: ProgressDisplay,
): Promise<string | undefined> {
  let [count, differingCount, example] = [0, 0, '']
  const comparePage = async (keys: DumpedKey[]): Promise<void> => {
    const differing = await target.differing(keys)
    count += keys.length
    differingCount += differing.length
    if (differing[0] !== undefined) example ||= formatKeyName(differing[0].name)
  }
  await progress.step(
    'Compared',
    total,
    () => count,
    () => forEachConcurrently(keysOfFile(path), comparePage),
  )
  if (differingCount === 0) return undefined
  return `${pluralize(differingCount, 'key')}, such as ${example}, ${differingCount === 1 ? 'differs' : 'differ'}`
}
