/*
 * Turns a tier of table.ts into jobs, one process each, and reads the result of a job from its output.
 */
import { writeFileSync } from 'node:fs'
import path from 'node:path'
import { filesBelow, ROOT, readText } from '../repository.ts'
import { ALL_SLOTS, bundleSources } from '../source-bundle.ts'
import { sized } from '../thorough.ts'
import { LONGEST_FIRST, TEST_GROUPS, type TestGroup, TIERS, type TierName } from './table.ts'

export interface Job {
  readonly name: string
  /** Base name of the job's files in the tier's output directory. */
  readonly id: string
  /** The arguments of `node`. */
  readonly argv: readonly string[]
  readonly rerunCommand: string
  /** True for a standalone script, which counts as one test. */
  readonly isScript: boolean
  readonly hasOwnNetwork?: boolean
  readonly bundle?: { readonly files: readonly string[]; readonly slotCount: number }
}

export interface Totals {
  tests: number
  failed: number
  skipped: number
}

export interface Report extends Totals {
  readonly error: string | undefined
  /** The lines of the output that explain the error. */
  readonly details: readonly string[]
  readonly skips: readonly string[]
}

/** Matches top-level hooks, which would apply to the tests of every file sharing the process. */
const FILE_HOOK = /^(?:test\.)?(?:before|after)(?:Each)?\(/m
const REPORTER = '--test-reporter=spec'
/**
 * tsx/cjs is needed because a node `require`s the Lua engine from source. All cores are running tests, so GC threads
 * would only add overhead; a large young generation makes collections less frequent.
 */
const BUNDLE_FLAGS =
  '--require tsx/cjs --enable-source-maps --single-threaded-gc --min-semi-space-size=64'.split(' ')
const LAST_LINES = 20

export function testFiles(): string[] {
  return filesBelow('test', '.test.ts').filter((file) => !file.startsWith('test/system/embedding/consumer/'))
}

/** Returns the groups that list the file, or else those that list its directory. A valid table yields exactly one. */
export function groupsOf(file: string): TestGroup[] {
  const groupsListing = (name: string): TestGroup[] => TEST_GROUPS.filter(({ paths }) => paths.includes(name))
  return groupsListing(file).length > 0 ? groupsListing(file) : groupsListing(`${path.posix.dirname(file)}/`)
}

const idOf = (name: string): string => name.replace(/^test\/|\/$|\.test\.ts$/g, '').replace(/\W/g, '-')

function fileJob(name: string, files: readonly string[], group: TestGroup, directory: string): Job {
  const id = idOf(name)
  const rerunCommand = `${TIERS[group.tier].command} -- ${process.env.THOROUGH ? '--thorough ' : ''}${name}`
  const job = { name, id, rerunCommand, isScript: false, hasOwnNetwork: group.hasOwnNetwork === true }
  if (group.mode === 'tsx') return { ...job, argv: ['--import', 'tsx', REPORTER, name] }
  const bundle = { files, slotCount: sized(group.slotCount ?? ALL_SLOTS, ALL_SLOTS) }
  return { ...job, argv: [...BUNDLE_FLAGS, REPORTER, `${directory}/${id}.mjs`], bundle }
}

function fileJobs(files: readonly string[], directory: string): Job[] {
  const groups = new Map<string, string[]>()
  for (const file of files) {
    const isShared = groupsOf(file)[0]!.mode === 'folder' && !FILE_HOOK.test(readText(file))
    const name = isShared ? `${path.posix.dirname(file)}/` : file
    groups.set(name, [...(groups.get(name) ?? []), file])
  }
  const rankOf = ({ name }: Job): number =>
    LONGEST_FIRST.includes(name) ? LONGEST_FIRST.indexOf(name) : LONGEST_FIRST.length
  return [...groups]
    .map(([name, members]) => fileJob(name, members, groupsOf(members[0]!)[0]!, directory))
    .sort((a, b) => rankOf(a) - rankOf(b))
}

/** Returns the selected jobs of a tier, or an error message. An empty selection means all jobs. */
export function jobsOf(tier: TierName, selection: readonly string[], directory: string): Job[] | string {
  const all = testFiles()
  const unassigned = all.find((file) => groupsOf(file).length !== 1)
  if (unassigned !== undefined)
    return `${unassigned} is not in exactly one tier. Correct test/support/tiers/table.ts.`
  const files = all.filter((file) => groupsOf(file)[0]!.tier === tier)
  const { command, scripts } = TIERS[tier]
  const scriptJobs = Object.entries(scripts()).map(([name, argv]): Job => {
    const rerunCommand = `${command} -- ${name}`
    return { name, id: idOf(name), argv: ['--import', 'tsx', ...argv], rerunCommand, isScript: true }
  })
  for (const selector of selection) {
    if (files.some((file) => file.startsWith(selector)) || scriptJobs.some(({ name }) => name === selector))
      continue
    const other = all.find((file) => file.startsWith(selector))
    if (other !== undefined)
      return `${selector} is in another tier. Run: ${TIERS[groupsOf(other)[0]!.tier].command} -- ${selector}`
    const names = [...(files.length > 0 ? ['a path below test/'] : []), ...scriptJobs.map(({ name }) => name)]
    return `${command} has nothing that is named ${selector}. Choose from: ${names.join(', ')}.`
  }
  const isAll = selection.length === 0
  return [
    ...fileJobs(
      files.filter((file) => isAll || selection.some((selector) => file.startsWith(selector))),
      directory,
    ),
    ...scriptJobs.filter(({ name }) => isAll || selection.includes(name)),
  ]
}

/** Writes the bundles that the jobs run. */
export async function compile(jobs: readonly Job[], directory: string): Promise<void> {
  const entries = new Map<number, string[]>()
  for (const { bundle, id } of jobs) {
    if (bundle === undefined) continue
    const entry = `${directory}/${id}.js`
    const imports = bundle.files.map((file) => `import ${JSON.stringify(ROOT + file)}\n`)
    writeFileSync(ROOT + entry, imports.join(''))
    entries.set(bundle.slotCount, [...(entries.get(bundle.slotCount) ?? []), entry])
  }
  await Promise.all([...entries].map(([slotCount, files]) => bundleSources(files, directory, slotCount)))
}

/**
 * Parses a job's output, which for test files comes from Node's spec reporter. `exitError` is set if the process
 * failed.
 */
export function reportOf(job: Pick<Job, 'isScript'>, output: string, exitError: string | undefined): Report {
  const lines = output.trimEnd().split('\n')
  const count = (name: string): number =>
    Number(lines.findLast((line) => line.startsWith(`ℹ ${name} `))?.split(' ')[2] ?? 0)
  const tests = job.isScript ? 1 : count('tests')
  const failed = count('fail') + count('cancelled')
  const error = failed > 0 ? `${failed} failed` : (exitError ?? (tests === 0 ? 'it ran no test' : undefined))
  const summaryAt = lines.lastIndexOf('✖ failing tests:')
  const details = summaryAt === -1 ? lines.slice(-LAST_LINES) : lines.slice(summaryAt + 1)
  return {
    tests,
    failed: error === undefined ? 0 : Math.max(failed, 1),
    skipped: count('skipped'),
    error,
    details: details.filter((line) => !/^\s*$|^\s+at .*\bnode:/.test(line)),
    skips: lines.filter((line) => /^\s*﹣ /.test(line)).map((line) => line.trim().slice(2)),
  }
}
