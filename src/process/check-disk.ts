/**
 * Implements `hypercache check PATH`, which verifies a node's files offline using the same checks as startup
 * (disk/scan.ts).
 */
import { copyFileSync, existsSync } from 'node:fs'
import { join } from 'node:path'
import { meshIdText } from '../../gossip/index.ts'
import { unguarded } from '../assertion.ts'
import { humanBytes } from '../commands/server/memory-figures.ts'
import { DiskFailure } from '../disk/folder.ts'
import {
  DAMAGED,
  logName,
  MANIFEST_NAMES,
  type Manifest,
  ManifestCopies,
  mayRefill,
} from '../disk/manifest.ts'
import { type Cut, cutLog, type Findings, scan } from '../disk/scan.ts'
import { counted, listed } from '../log/operator-log.ts'
import { reportErrors, say } from './arguments.ts'
import { RealFolder } from './disk-folder.ts'

const FIX = '--fix'

/** Sets the exit code to 0 if a node would start with all of its acknowledged writes intact. */
export async function checkDisk(argv: readonly string[]): Promise<void> {
  const [given, ...rest] = argv.filter((word) => word !== FIX)
  if (given === undefined || given.startsWith('--') || rest.length > 0)
    return reportErrors([`usage: hypercache check PATH [${FIX}]`])
  const hasManifest = (path: string): boolean => MANIFEST_NAMES.some((name) => existsSync(join(path, name)))
  const path = [given, join(given, 'appendonlydir')].find(hasManifest)
  if (path === undefined) return reportErrors([`${given} holds no manifest: specify the dir of one node`])
  const mayFix = argv.includes(FIX)
  const folder = new RealFolder(path, unguarded, !mayFix)
  try {
    if (mayFix) await folder.lock()
    process.exitCode = (await check(folder, mayFix)) ? 0 : 1
  } finally {
    folder.close()
  }
}

async function check(folder: RealFolder, mayFix: boolean): Promise<boolean> {
  const { current: manifest, unreadable } = new ManifestCopies(folder)
  if (manifest === undefined)
    throw new DiskFailure(`both copies of the manifest in ${folder.path} are corrupt: restore a backup`)
  say(ownerText(folder.path, manifest))
  for (const name of unreadable) say(`${name} is missing or corrupt. The next start rewrites it.`)
  const { cut, damage } = readAll(folder, manifest)
  if (damage === undefined) {
    say(
      cut?.isTorn
        ? `${cut.name} has a torn tail, with no synced write in it. The next start truncates it.`
        : 'The files are intact.',
    )
    return true
  }
  say(`Damage: ${damage}.`)
  if (mayFix && cut !== undefined) return fix(folder, manifest, cut)
  if (mayRefill(manifest))
    say('Start the node: it quarantines these files and fetches its keys from the others.')
  else if (cut === undefined)
    say('Move the directory away, start the node, and restore a backup with hypercache import.')
  else say(`To discard all writes from that point on, run: hypercache check ${folder.path} ${FIX}`)
  return false
}

function ownerText(path: string, { owner, roll }: Manifest): string {
  const node = owner.id === '' ? 'a standalone node' : owner.name
  const mesh =
    roll &&
    ` Its mesh ${meshIdText(roll.meshId)} has data at ${listed(roll.holders.map(({ name }) => name))}.`
  return `${path} has the files of ${node}.${mesh ?? ''}`
}

function readAll(folder: RealFolder, manifest: Manifest): Findings {
  const records = scan(folder, manifest)
  for (let [count, bytes] = [0, 0]; ; count++) {
    const next = records.next()
    if (!next.done) bytes += next.value.end - next.value.start
    else {
      say(`Intact: ${counted(count, 'record')} with ${humanBytes(bytes)}.`)
      return next.value
    }
  }
}

async function fix(folder: RealFolder, manifest: Manifest, cut: Cut): Promise<boolean> {
  for (const name of manifest.logs.map(logName))
    copyFileSync(join(folder.path, name), join(folder.path, DAMAGED + name))
  await new Promise<void>((done) => cutLog(folder, manifest, cut, done))
  say(`The log was truncated before the corruption. The original is saved in the files ${DAMAGED}*.`)
  return true
}
