/*
 * Turns a tier of table.ts into jobs, one process each.
 */
import assert from 'node:assert/strict'
import { mkdirSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { filesBelow, ROOT, readText } from '../repository.ts'
import { ALL_SLOTS, bundleSources } from '../source-bundle.ts'
import { sized } from '../thorough.ts'
import { DURATIONS } from './durations.ts'
import type { Schedulable } from './scheduler.ts'
import { TEST_GROUPS, type TestGroup, TIERS, type TierName } from './table.ts'

export interface Job extends Schedulable {
  /** Unique across all tiers. */
  readonly name: string
  /** The path of the job's log and bundle, without an extension. */
  readonly basePath: string
  /** The program and its arguments. */
  readonly command: readonly string[]
  readonly rerunCommand: string
  readonly minutesMax: number
  /** True for a standalone script, which counts as one test. */
  readonly isScript: boolean
  /** True if the job prepares the machine for others, so that a resumed run must repeat it. */
  readonly isSetup?: boolean
  readonly hasOwnNetwork?: boolean
  /** The test files, or the script. */
  readonly files: readonly string[]
  /** If set, the files run from a bundle that is compiled for this many hash slots. */
  readonly slotCount?: number
}

export const NODE_WITH_TSX = [process.execPath, '--import', 'tsx']
/** Matches top-level hooks, which would apply to the tests of every file sharing the process. */
const FILE_HOOK = /^(?:test\.)?(?:before|after)(?:Each)?\(/m
const REPORTER = '--test-reporter=spec'
/**
 * tsx/cjs is needed because a node `require`s the Lua engine from source. All cores are running tests, so GC threads
 * would only add overhead; a large young generation makes collections less frequent.
 */
const BUNDLE_FLAGS =
  '--require tsx/cjs --enable-source-maps --single-threaded-gc --min-semi-space-size=64'.split(' ')

export function testFiles(): string[] {
  return filesBelow('test', '.test.ts').filter((file) => !file.startsWith('test/system/embedding/consumer/'))
}

/** Returns the groups that list the file, or else those that list its directory. A valid table yields exactly one. */
export function groupsOf(file: string): TestGroup[] {
  const groupsListing = (name: string): TestGroup[] => TEST_GROUPS.filter(({ paths }) => paths.includes(name))
  return groupsListing(file).length > 0 ? groupsListing(file) : groupsListing(`${path.posix.dirname(file)}/`)
}

export function basePathOf(directory: string, name: string): string {
  return `dist/tests/${directory}/${name.replace(/^test\/|\/$|\.test\.ts$/g, '').replace(/\W/g, '-')}`
}

/** The fields that depend only on the tier and on the argument that selects the job. */
function commonFields(tier: TierName, selector: string, name = selector) {
  return {
    name,
    basePath: basePathOf(tier, selector),
    rerunCommand: `${TIERS[tier].command} -- ${process.env.THOROUGH ? '--thorough ' : ''}${selector}`,
    minutesMax: TIERS[tier].jobMinutesMax,
    duration: DURATIONS[name],
  }
}

function fileJob(name: string, files: readonly string[], group: TestGroup): Job {
  // `npm test` has no waits to fill.
  const isBackground = group.isBackground ?? (group.tier !== 'quick' && name.startsWith('test/simulation/'))
  const job = {
    ...commonFields(group.tier, name),
    files,
    scheduling: isBackground ? 'background' : 'foreground',
    isScript: false,
    hasOwnNetwork: group.hasOwnNetwork === true,
  } as const
  if (group.mode === 'tsx') return { ...job, command: [...NODE_WITH_TSX, REPORTER, name] }
  const command = [process.execPath, ...BUNDLE_FLAGS, REPORTER, `${job.basePath}.mjs`]
  return { ...job, command, slotCount: sized(group.slotCount ?? ALL_SLOTS, ALL_SLOTS) }
}

function fileJobs(files: readonly string[]): Job[] {
  const groups = new Map<string, string[]>()
  for (const file of files) {
    const isShared = groupsOf(file)[0]!.mode === 'folder' && !FILE_HOOK.test(readText(file))
    const name = isShared ? `${path.posix.dirname(file)}/` : file
    groups.set(name, [...(groups.get(name) ?? []), file])
  }
  return [...groups].map(([name, members]) => fileJob(name, members, groupsOf(members[0]!)[0]!))
}

function scriptJob(tier: TierName, script: string, argv: readonly string[]): Job {
  return {
    ...commonFields(tier, script, `${tier}:${script}`),
    command: [...NODE_WITH_TSX, ...argv],
    files: [argv[0]!],
    scheduling: tier === 'seeds' ? 'background' : 'exclusive',
    isScript: true,
  }
}

function tierOf(file: string): TierName {
  const groups = groupsOf(file)
  assert.ok(groups.length === 1, `${file} is not in exactly one tier. Correct test/support/tiers/table.ts.`)
  return groups[0]!.tier
}

/** Returns the selected jobs of a tier. An empty selection means all jobs. */
export function jobsOf(tier: TierName, selection: readonly string[] = [], randomSeed = 0): Job[] {
  const isAll = selection.length === 0
  const files = testFiles().filter(
    (file) => tierOf(file) === tier && (isAll || selection.some((selector) => file.startsWith(selector))),
  )
  const scripts = Object.entries(TIERS[tier].scripts(randomSeed)).filter(
    ([name]) => isAll || selection.includes(name),
  )
  return [...fileJobs(files), ...scripts.map(([name, argv]) => scriptJob(tier, name, argv))]
}

/** Returns an error message if a selector matches no job of the tier. */
export function selectionError(tier: TierName, selection: readonly string[]): string | undefined {
  const selector = selection.find((each) => jobsOf(tier, [each]).length === 0)
  if (selector === undefined) return undefined
  const other = testFiles().find((file) => file.startsWith(selector))
  if (other !== undefined)
    return `${selector} is in another tier. Run: ${TIERS[tierOf(other)].command} -- ${selector}`
  const hasFiles = TEST_GROUPS.some((group) => group.tier === tier)
  const names = [...(hasFiles ? ['a path below test/'] : []), ...Object.keys(TIERS[tier].scripts(0))]
  return `${TIERS[tier].command} has nothing that is named ${selector}. Choose from: ${names.join(', ')}.`
}

/** Writes the bundles that the jobs run. Jobs with the same settings share a build, which parses each source once. */
export async function compile(jobs: readonly Job[]): Promise<void> {
  const builds = new Map<string, Parameters<typeof bundleSources>>()
  for (const { basePath, files, slotCount } of jobs) {
    const directory = path.dirname(basePath)
    mkdirSync(directory, { recursive: true })
    if (slotCount === undefined) continue
    const entry = `${basePath}.js`
    writeFileSync(entry, files.map((file) => `import ${JSON.stringify(ROOT + file)}\n`).join(''))
    const key = `${directory} ${slotCount}`
    const [entries = []] = builds.get(key) ?? []
    builds.set(key, [[...entries, entry], directory, slotCount])
  }
  await Promise.all([...builds.values()].map((build) => bundleSources(...build)))
}
