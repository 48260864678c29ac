/**
 * Implements `hypercache check PATH`, which verifies a node's files offline using the same checks as startup
 * (disk/scan.ts). It also prints the mesh's data nodes, as recorded in the manifest (`roll.holders`).
 */

import { copyFileSync, existsSync } from 'node:fs'
import { join } from 'node:path'
import { meshIdText } from '../../../gossip/index.ts'
import { DiskFailure } from '../../disk/data-directory.ts'
import {
  canRecoverFromPeers,
  DAMAGED_PREFIX,
  logName,
  MANIFEST_NAMES,
  type Manifest,
  ManifestCopies,
} from '../../disk/manifest.ts'
import { type ScanResult, scan, type TruncationPoint, truncateLog } from '../../disk/scan.ts'
import { SyncMark } from '../../disk/sync-mark.ts'
import { humanBytes } from '../../redis/commands/server/memory-stats.ts'
import { unguarded } from '../../runtime/assertion.ts'
import { formatList, pluralize } from '../../runtime/log/operator-log.ts'
import { printLine } from '../arguments.ts'
import { RealDirectory } from '../disk-directory.ts'
import { EXIT, Failure } from './node-api.ts'

/** Returns the exit code, which is 0 if a node would start with all of its acknowledged writes intact. */
export async function checkDisk(pathArg: string, mayFix: boolean): Promise<number> {
  const hasManifest = (path: string): boolean => MANIFEST_NAMES.some((name) => existsSync(join(path, name)))
  const path = [pathArg, join(pathArg, 'appendonlydir')].find(hasManifest)
  if (path === undefined)
    throw new Failure(
      `${pathArg} holds no manifest: specify the dir of one node, or a backup file`,
      EXIT.usage,
    )
  const directory = new RealDirectory(path, unguarded, !mayFix)
  try {
    if (mayFix) await directory.lock()
    return (await check(directory, mayFix)) ? EXIT.ok : EXIT.problem
  } finally {
    directory.close()
  }
}

async function check(directory: RealDirectory, mayFix: boolean): Promise<boolean> {
  const { current: manifest, unreadable } = new ManifestCopies(directory)
  if (manifest === undefined)
    throw new DiskFailure(`both copies of the manifest in ${directory.path} are corrupt: restore a backup`)
  printLine(ownerText(directory.path, manifest))
  for (const name of unreadable) printLine(`${name} is missing or corrupt. The next start rewrites it.`)
  // Read the mark first, because a running node keeps advancing it.
  const mark = new SyncMark(directory, manifest.salt)
  const { cut: truncationPoint, damage, lastRecord } = readAll(directory, manifest)
  const isShort = lastRecord < mark.lsn && canRecoverFromPeers(manifest) && !manifest.roll?.isDamaged
  if (damage === undefined && isShort) {
    printLine(`Damage: the log ends at record ${lastRecord}, but record ${mark.lsn} was synced.`)
    printLine('Start the node: it fetches the missing writes from the others.')
    return false
  }
  if (damage === undefined) {
    printLine(
      truncationPoint?.isTorn
        ? `${truncationPoint.name} has a torn tail, with no synced write in it. The next start truncates it.`
        : 'The files are intact.',
    )
    return true
  }
  printLine(`Damage: ${damage}.`)
  if (mayFix && truncationPoint !== undefined) return fix(directory, manifest, truncationPoint)
  if (canRecoverFromPeers(manifest))
    printLine('Start the node: it quarantines these files and fetches its keys from the others.')
  else if (truncationPoint === undefined)
    printLine('Move the directory away, start the node, and restore a backup with hypercache import.')
  else printLine(`To discard all writes from that point on, run: hypercache check ${directory.path} --fix`)
  return false
}

function ownerText(path: string, { owner, roll: storedMesh }: Manifest): string {
  const node = owner.id === '' ? 'a standalone node' : owner.name
  const mesh =
    storedMesh &&
    ` Its mesh ${meshIdText(storedMesh.meshId)} has data at ${formatList(storedMesh.holders.map(({ name }) => name))}.`
  return `${path} has the files of ${node}.${mesh ?? ''}`
}

function readAll(directory: RealDirectory, manifest: Manifest): ScanResult {
  const records = scan(directory, manifest)
  for (let [count, bytes] = [0, 0]; ; count++) {
    const next = records.next()
    if (!next.done) bytes += next.value.end - next.value.start
    else {
      printLine(`Intact: ${pluralize(count, 'record')} with ${humanBytes(bytes)}.`)
      return next.value
    }
  }
}

async function fix(
  directory: RealDirectory,
  manifest: Manifest,
  truncationPoint: TruncationPoint,
): Promise<boolean> {
  for (const name of manifest.logs.map(logName))
    copyFileSync(join(directory.path, name), join(directory.path, DAMAGED_PREFIX + name))
  // The truncated log will look valid, but it lacks acknowledged writes and must not count toward a majority.
  const { roll } = manifest
  if (roll !== null && canRecoverFromPeers(manifest))
    await new Promise<void>((done) =>
      new ManifestCopies(directory).save({ roll: { ...roll, isDamaged: true } }, done),
    )
  await new Promise<void>((done) => truncateLog(directory, manifest, truncationPoint, done))
  printLine(
    `The log was truncated before the corruption. The original is saved in the files ${DAMAGED_PREFIX}*.`,
  )
  return true
}
