/*
 * Turns a tier into jobs, one process each.
 */
import { mkdirSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { ROOT } from '../repository.ts'
import { ALL_SLOTS, bundleSources } from '../source-bundle.ts'
import { sized } from '../thorough.ts'
import type { Schedulable } from './scheduler.ts'
import { TIERS, type TierName } from './table.ts'
import { jobNameOf, settingsOf, testFiles, tierOf } from './test-files.ts'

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
const REPORTER = '--test-reporter=spec'
/** All cores are running tests, so GC threads would only add overhead. A large young generation makes collections less frequent. */
const BUNDLE_FLAGS = ['--enable-source-maps', '--single-threaded-gc', '--min-semi-space-size=64']
/**
 * The processes of `npm test` are short, and create thousands of nodes. By default, V8 would run a full collection for
 * almost every arena segment, and optimize code whose test is about to end.
 */
const QUICK_FLAGS = [
  '--external-memory-accounted-in-global-limit',
  '--initial-old-space-size=256',
  '--invocation-count-for-turbofan=40000',
  '--invocation-count-for-osr=5000',
]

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
  }
}

function fileJob(name: string, files: readonly string[]): Job {
  const { tier, slotCount, scheduling, hasOwnNetwork, runsFromSource } = settingsOf(files[0]!)
  const job = {
    ...commonFields(tier, name),
    files,
    scheduling: scheduling ?? 'foreground',
    isScript: false,
    hasOwnNetwork: hasOwnNetwork === true,
  } as const
  if (runsFromSource) return { ...job, command: [...NODE_WITH_TSX, REPORTER, name] }
  const flags = tier === 'quick' ? [...BUNDLE_FLAGS, ...QUICK_FLAGS] : BUNDLE_FLAGS
  const command = [process.execPath, ...flags, REPORTER, `${job.basePath}.mjs`]
  return { ...job, command, slotCount: sized(slotCount ?? ALL_SLOTS, ALL_SLOTS) }
}

function fileJobs(files: readonly string[]): Job[] {
  return [...Map.groupBy(files, jobNameOf)].map(([name, members]) => fileJob(name, members))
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
  const hasFiles = testFiles().some((file) => tierOf(file) === tier)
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
