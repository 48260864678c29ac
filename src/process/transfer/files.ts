/**
 * Reads RDB files and implements `hypercache import FILE`, which finishes by comparing the mesh against the file.
 */
import { type FileHandle, open } from 'node:fs/promises'
import { dirname, resolve } from 'node:path'
import { pluralize } from '../../runtime/log/operator-log.ts'
import { DATABASE_COUNT } from '../../store/entry.ts'
import {
  CONSISTENCY_FIELD,
  type Consistency,
  type DumpedKey,
  formatKeyName,
  type RdbRecord,
} from '../../store/rdb/rdb-file.ts'
import type { ProgressDisplay } from './progress-display.ts'
import { Input, keysOf } from './rdb-input.ts'
import type { TransferControl } from './retries.ts'
import { forEachConcurrently, TransferError } from './server.ts'
import { IN_HIGH_DATABASE, type SkippedKeys, type Target } from './target.ts'

/** Each completes a sentence that begins with the name of a backup. */
const CONSISTENCIES: Readonly<Record<Consistency, string>> = {
  'all-keys': 'is a point-in-time snapshot of the mesh.',
  'per-slot': 'is a per-slot point-in-time snapshot of the mesh.',
  stale:
    'is the copy of one node, and is possibly stale: it may lack acknowledged writes, and have writes that were never acknowledged.',
}

/** Returns the value of the record if it is CONSISTENCY_FIELD. Files of other servers and of 0.1.0 have none. */
export function consistencyOf(record: RdbRecord): string | undefined {
  return record.kind === 'auxiliary' && record.name === CONSISTENCY_FIELD ? String(record.value) : undefined
}

export function describeConsistency(value = ''): string | undefined {
  return Object.hasOwn(CONSISTENCIES, value) ? CONSISTENCIES[value as Consistency] : undefined
}

/** `redis-cli --rdb -` leaves the mark that ends a diskless transfer behind the data. */
const END_MARK_BYTES = 40

/** Reads the file from its start. */
function inputOf(file: FileHandle): Input {
  let position = 0
  return new Input(async (into) => {
    const { bytesRead } = await file.read(into, 0, into.length, position)
    position += bytesRead
    return bytesRead
  })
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

export interface CheckedFile {
  readonly keyCount: number
  readonly consistency: string | undefined
}

/** Validates the whole file before the mesh is modified. */
export async function checkFile(
  file: FileHandle,
  skipped: SkippedKeys,
  { progress, signal }: TransferControl,
): Promise<CheckedFile> {
  let keyCount = 0
  let consistency: string | undefined
  const onOther = (record: RdbRecord): undefined => {
    consistency ??= consistencyOf(record)
    if (record.kind === 'foreign') skipped.add(record.name, record.what)
  }
  progress.show(() => `Verified ${pluralize(keyCount, 'key')}.`)
  const input = inputOf(file)
  for await (const keys of keysOf(input, onOther, true)) {
    signal.throwIfAborted()
    keyCount += keys.length
    if (keys[0]!.database >= DATABASE_COUNT) for (const { name } of keys) skipped.add(name, IN_HIGH_DATABASE)
  }
  progress.stop()
  const extraBytes = (await file.stat()).size - input.offset
  if (extraBytes !== 0 && extraBytes !== END_MARK_BYTES)
    throw new TransferError(
      `${extraBytes} bytes follow the end of the RDB data, and would be ignored: pass a single RDB file`,
    )
  return { keyCount, consistency }
}

export async function importFile(
  file: FileHandle,
  total: number,
  target: Target,
  progress: ProgressDisplay,
): Promise<string> {
  const copy = (): Promise<void> =>
    forEachConcurrently(keysOf(inputOf(file), target.writeOther), (keys) => target.write(keys))
  await progress.step('Copied', total, () => target.keyCount, copy)
  const difference = await compare(file, total, target, progress)
  if (difference !== undefined)
    throw new TransferError(
      `${difference} between the file and the mesh: stop the clients that write to the mesh`,
    )
  return 'The mesh has the keys of the file.'
}

/** Describes the differences, or returns undefined if the mesh has all keys in the file. */
async function compare(
  file: FileHandle,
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
    () => forEachConcurrently(keysOf(inputOf(file)), comparePage),
  )
  if (differingCount === 0) return undefined
  return `${pluralize(differingCount, 'key')}, such as ${example}, ${differingCount === 1 ? 'differs' : 'differ'}`
}
