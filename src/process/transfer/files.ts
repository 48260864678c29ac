/** Files [Adapter]: `hypercache import FILE` and `hypercache export FILE`. Both end with a comparison of the file and the mesh. */
import { randomUUID } from 'node:crypto'
import { type FileHandle, open, rename, rm } from 'node:fs/promises'
import { counted } from '../../log/operator-log.ts'
import { VALKEY_VERSION, writeFooter } from '../../rdb/rdb-bytes.ts'
import { type DumpedKey, RdbFileWriter, type RdbRecord, shown } from '../../rdb/rdb-file.ts'
import { RDB } from '../../rdb/rdb-types.ts'
import { entryOfPayload } from '../../rdb/value-digest.ts'
import { writeValue } from '../../rdb/write-value.ts'
import { ByteWriter } from '../../store/byte-writer.ts'
import { DATABASE_COUNT } from '../../store/entry.ts'
import { ABSENT, dumpKeys, pagesOf, sizesOfMesh, sum } from './key-pages.ts'
import type { Progress } from './progress.ts'
import { Input, keysOf } from './rdb-input.ts'
import { eachAtOnce, type Server, TransferError } from './server.ts'
import { IN_HIGH_DATABASE, type Skipped, Target } from './target.ts'

/** What not every server reads, by the RDB type. */
const NEWER_TYPES: Readonly<Record<number, (count: number) => string>> = {
  [RDB.streamWithCounters]: (count) =>
    `${counted(count, 'stream')} with groups or deleted entries: Redis 7 or Valkey.`,
  [RDB.expiringHash]: (count) =>
    `${counted(count, 'hash', 'hashes')} with fields that expire: Redis 7.4. For Valkey 9, export with --valkey.`,
  [RDB.module]: (count) => `${counted(count, 'JSON document')}: a server with the JSON module.`,
}

async function* keysOfFile(
  path: string,
  onOther?: (record: RdbRecord) => Promise<unknown> | undefined,
  checksValues = false,
): AsyncIterable<DumpedKey[]> {
  const file = await openFile(path, 'r')
  try {
    if (!(await file.stat()).isFile())
      throw new TransferError(`${path} is no regular file, and cannot be read twice`)
    yield* keysOf(
      new Input(async (into) => (await file.read(into, 0, into.length)).bytesRead),
      onOther,
      checksValues,
    )
  } finally {
    await file.close()
  }
}

function openFile(path: string, flags: 'r' | 'wx'): Promise<FileHandle> {
  return open(path, flags, 0o600).catch(({ code }: NodeJS.ErrnoException) => {
    throw new TransferError(`cannot ${flags === 'r' ? 'read' : 'create'} ${path} (${code})`)
  })
}

/** Reads the whole file before the mesh is touched. Returns the number of keys. */
export async function checkFile(path: string, skipped: Skipped): Promise<number> {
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
  progress: Progress,
): Promise<string> {
  const copy = (): Promise<void> =>
    eachAtOnce(keysOfFile(path, target.writeOther), (keys) => target.write(keys))
  await progress.step('Copied', total, () => target.keyCount, copy)
  const difference = await compare(path, total, target, progress)
  if (difference !== undefined)
    throw new TransferError(
      `${difference} between the file and the mesh: stop the clients that write to the mesh`,
    )
  return 'The mesh has the keys of the file.'
}

/** Undefined: the mesh has all keys of the file. */
async function compare(
  path: string,
  total: number,
  target: Target,
  progress: Progress,
): Promise<string | undefined> {
  let [count, differingCount, example] = [0, 0, '']
  const comparePage = async (keys: DumpedKey[]): Promise<void> => {
    const differing = await target.differing(keys)
    count += keys.length
    differingCount += differing.length
    if (differing[0] !== undefined) example ||= shown(differing[0].name)
  }
  await progress.step(
    'Compared',
    total,
    () => count,
    () => eachAtOnce(keysOfFile(path), comparePage),
  )
  if (differingCount === 0) return undefined
  return `${counted(differingCount, 'key')}, such as ${example}, ${differingCount === 1 ? 'differs' : 'differ'}`
}

/** The file gets its name when it is complete, so a failure never destroys an earlier export. */
export async function exportFile(
  path: string,
  mesh: Server,
  isForValkey: boolean,
  progress: Progress,
): Promise<string> {
  const sizes = await sizesOfMesh(mesh)
  // In a container each export has the same pid, so that would meet the file of a killed one.
  const partPath = `${path}.${randomUUID()}.part`
  const file = await openFile(partPath, 'wx')
  const writer = new RdbFileWriter(isForValkey)
  const typeCounts = new Map<number, number>()
  const count = (): number => sum(typeCounts.values())
  let written: Promise<void> = Promise.resolve()
  const append = (bytes: Buffer): Promise<void> => (written = written.then(() => file.writeFile(bytes)))
  const copy = async (): Promise<void> => {
    writer.addLibraries((await mesh.call('FUNCTION', 'DUMP')) as Buffer)
    await eachAtOnce(pagesOf(mesh, sizes.keys(), true), async (page) => {
      for (const dumped of await dumpKeys(mesh, page)) {
        if (dumped.payload === ABSENT) continue
        const key = isForValkey && dumped.payload[0] === RDB.expiringHash ? forValkey(dumped) : dumped
        typeCounts.set(key.payload[0]!, (typeCounts.get(key.payload[0]!) ?? 0) + 1)
        writer.add(key)
      }
      await append(writer.take())
    })
    await append(writer.take(true))
    await file.sync()
  }
  try {
    await progress.step('Copied', sum(sizes.values()), count, copy)
    await rename(partPath, path)
  } finally {
    await file.close()
    await rm(partPath, { force: true })
  }
  const moreCount = sum((await sizesOfMesh(mesh)).values()) - count()
  const difference = await compare(path, count(), new Target(mesh), progress)
  const change = difference ?? (moreCount > 0 ? `the mesh has ${counted(moreCount, 'key')} more` : undefined)
  const needs = Object.entries(NEWER_TYPES).filter(([type]) => typeCounts.has(Number(type)))
  return [
    change === undefined
      ? `${path} has the keys of the mesh.`
      : `${path} is written, but it is no moment in time: ${change} by now. For an exact copy, stop the writers first.`,
    ...needs.map(([type, text]) => `To load it takes, for ${text(typeCounts.get(Number(type))!)}`),
  ].join('\n')
}

function forValkey(key: DumpedKey): DumpedKey {
  const out = new ByteWriter()
  writeValue(entryOfPayload(key.payload) as ByteWriter, out, true)
  writeFooter(out, VALKEY_VERSION)
  return { ...key, payload: out.copy() }
}
