/*
 * Finds the test files, and tells how each of them runs.
 *
 * The directory of a file decides its tier and its other settings. A file that needs something else says so in a line of
 * its own:
 *
 *   // runner: slots 32       compile it for this many hash slots
 *   // runner: from-source    do not bundle it, which is required if it has computed imports
 *   // runner: mostly-waits   it is idle for half of its time or more, so other tests can use its core
 *   // runner: own-process    do not share a process with other files; the other lines imply this
 */
import path from 'node:path'
import { filesBelow, readText } from '../repository.ts'
import type { Scheduling } from './scheduler.ts'
import type { TierName } from './table.ts'

export interface Settings {
  readonly tier: TierName
  /** Some simulation work is per hash slot, even for empty slots. The default is all 16,384. */
  readonly slotCount?: number
  readonly runsFromSource?: true
  /** The default is `foreground`. */
  readonly scheduling?: Scheduling
  /** Run in a separate network namespace, if the user is allowed to create one. */
  readonly hasOwnNetwork?: true
  /** In `npm test`, the files of one directory share a process. With this, they share the process that has this name. */
  readonly sharedJob?: string
}

/** The innermost directory applies. */
export const DIRECTORIES: Readonly<Record<string, Settings>> = {
  'test/': { tier: 'quick' },
  // Each routing test starts with a real election for every slot.
  'test/unit/mesh/routing/': { tier: 'quick', slotCount: 256 },
  // Every further process would spend seconds on compiling the same code.
  'test/simulation/': { tier: 'quick', slotCount: 1024, sharedJob: 'test/simulation/' },
  'test/system/': { tier: 'system' },
  'test/system/components/': { tier: 'system', scheduling: 'background' },
  'test/system/conformance/': { tier: 'system', scheduling: 'waiting' },
  'test/system/simulation/': { tier: 'system', scheduling: 'background' },
  // The namespace tests add addresses to this machine, which makes Chromium abort requests with ERR_NETWORK_CHANGED.
  'test/system/page/': { tier: 'system', hasOwnNetwork: true },
  'test/models/': { tier: 'system', scheduling: 'background', runsFromSource: true },
  'test/long/': { tier: 'long' },
  'test/long/simulation/': { tier: 'long', scheduling: 'background' },
}

const DIRECTIVE = /^\/\/ runner: (.*)$/m
/** Matches top-level hooks, which would apply to the tests of every file sharing the process. */
const FILE_HOOK = /^(?:test\.)?(?:before|after)(?:Each)?\(/m

export function testFiles(): string[] {
  return filesBelow('test', '.test.ts').filter((file) => !file.startsWith('test/system/embedding/consumer/'))
}

function directorySettingsOf(file: string): Settings {
  const directory = `${path.posix.dirname(file)}/`
  return DIRECTORIES[directory] ?? directorySettingsOf(directory)
}

export const tierOf = (file: string): TierName => directorySettingsOf(file).tier

export function settingsOf(file: string): Settings {
  const settings = directorySettingsOf(file)
  const directive = readText(file).match(DIRECTIVE)?.[1]
  if (directive === undefined || directive === 'own-process') return settings
  if (directive === 'from-source') return { ...settings, runsFromSource: true }
  if (directive === 'mostly-waits') return { ...settings, scheduling: 'waiting' }
  const slotCount = directive.match(/^slots (\d+)$/)?.[1]
  if (slotCount !== undefined) return { ...settings, slotCount: Number(slotCount) }
  throw new Error(
    `${file} has the unknown directive "${directive}". Use slots N, from-source, mostly-waits or own-process.`,
  )
}

/** Files with the same job name run in one process. */
export function jobNameOf(file: string): string {
  const { sharedJob, tier } = directorySettingsOf(file)
  const source = readText(file)
  if (tier !== 'quick' || DIRECTIVE.test(source) || FILE_HOOK.test(source)) return file
  return sharedJob ?? `${path.posix.dirname(file)}/`
}
