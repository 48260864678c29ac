/**
 * Scan [Rule]: reads the files that a manifest names, record by record, and says whether they are sound.
 *
 * A power loss leaves any mixture of old and new bytes behind the last sync. So the first record that is not whole ends the log, and
 * nothing behind it was confirmed: a torn end. But if a later record says that this one had been synced, the disk has lost what it
 * had promised to keep: damage. So is every flaw of a snapshot, which the manifest names only after its sync.
 *
 * A log that was cut at the edge of a record looks sound. That does no harm in a mesh, where no disk counts as a complete copy.
 */
import type { Folder } from './folder.ts'
import { logName, type Manifest, snapshotName } from './manifest.ts'
import { RecordReader } from './records.ts'

/** The log ends here: the rest of this file and all later logs are void. */
export interface Cut {
  readonly name: string
  readonly position: number
  /** False: the rest is only zeros. */
  readonly isTorn: boolean
}

export interface Findings {
  readonly lastRecord: number
  /** Without damage: a torn end. With damage: the state before it is whole. */
  readonly cut?: Cut | undefined
  readonly damage?: string | undefined
}

/** Yields each record that belongs to the state, while the reader holds it. */
export type Scan = Generator<RecordReader, Findings>

export function* scan(folder: Folder, manifest: Manifest): Scan {
  const { salt, snapshot } = manifest
  if (snapshot === null) return yield* scanLogs(folder, manifest)
  const name = snapshotName(snapshot.generation)
  const file = folder.open(name)
  if (file === undefined) return { lastRecord: 0, damage: `${name} is missing` }
  const reader = new RecordReader(file, name, salt)
  try {
    while (reader.number < snapshot.recordCount) {
      if (!reader.next()) return { lastRecord: 0, damage: `${name} is corrupt at byte ${reader.position}` }
      yield reader
    }
  } finally {
    file.close()
  }
  return yield* scanLogs(folder, manifest)
}

function* scanLogs(folder: Folder, { logs, salt, snapshot }: Manifest): Scan {
  const firstRecord = snapshot?.firstRecord ?? 1
  let [lastRecord, synced] = [0, 0]
  let cut: Cut | undefined
  for (const name of logs.map(logName)) {
    const file = folder.open(name)
    if (file === undefined) return { lastRecord, damage: `${name} is missing` }
    const reader = new RecordReader(file, name, salt)
    try {
      while (cut === undefined && !reader.isAtEnd) {
        const { position } = reader
        // A snapshot that was tried again begins in the middle of a log.
        const isNext = reader.next() && reader.number <= Math.max(lastRecord + 1, firstRecord)
        if (isNext) {
          if ((lastRecord = reader.number) >= firstRecord) yield reader
          continue
        }
        reader.position = position
        const isTorn = !reader.isAtZeros
        if (!isTorn && name !== logName(logs.at(-1)!)) break
        cut = { name, position, isTorn }
      }
      if (cut !== undefined) synced = Math.max(synced, reader.findSynced())
    } finally {
      file.close()
    }
  }
  const where = cut === undefined ? 'the log is too short' : `${cut.name} is corrupt at byte ${cut.position}`
  lastRecord = Math.max(lastRecord, firstRecord - 1)
  if (lastRecord < (snapshot?.lastRecord ?? 0))
    return { lastRecord, damage: `${where}, and the snapshot needs more of it` }
  return { lastRecord, cut, damage: synced > lastRecord ? where : undefined }
}

/** Makes the log end at the cut. `done` follows when that is synced, so that no void record can come back behind new ones. */
export function cutLog(folder: Folder, { logs }: Manifest, { name, position }: Cut, done: () => void): void {
  const names = logs.map(logName)
  const files = names.slice(names.indexOf(name)).map((each) => folder.open(each)!)
  const cutLast = (): void => {
    const file = files.pop()
    if (file === undefined) return done()
    file.truncate(files.length === 0 ? position : 0)
    file.sync(() => {
      file.close()
      cutLast()
    })
  }
  cutLast()
}
