/*
 * Runs the tests that were written for the legacy core on the Raft core: npm run test:long -- raft-suite
 *
 * A test may fail only if it is in known-failures.ts. A listed test that passes is an error
 * too, so the list can only shrink. Arguments select path prefixes.
 */
import { spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { CORE_VARIABLE } from '../../../src/membership/core-switch.ts'
import { jobsOf, NODE_WITH_TSX } from '../tiers/jobs.ts'
import { KNOWN_FAILURES } from './known-failures.ts'

const SYSTEM_FOLDERS = [
  'client',
  'embedding',
  'http',
  'libraries',
  'management',
  'metrics',
  'process',
  'tracing',
  'transfer',
]
const SUITE = [
  'test/simulation/',
  'test/system/conformance/single-primary.',
  ...SYSTEM_FOLDERS.map((name) => `test/system/${name}/`),
]

const selection = process.argv.length > 2 ? process.argv.slice(2) : SUITE
const listed = Object.values(KNOWN_FAILURES).flat()
const isListed = (name: string): boolean => listed.some((prefix) => name.startsWith(prefix))
const problems: string[] = []
const counts = { passed: 0, listed: 0 }

function nameIn(line: string): string {
  return line.trim().replace(/^[✔✖] | \([\d.]+ms\)$/g, '')
}

function checkLog(job: string, log: string): void {
  const [results, failures = ''] = log.split('✖ failing tests:') as [string, string?]
  if (!/^ℹ tests /m.test(results)) problems.push(`${job} did not finish`)
  for (const name of results.match(/^ *✔ .*/gm)?.map(nameIn) ?? []) {
    counts.passed++
    if (isListed(name)) problems.push(`passes, so remove it from known-failures.ts: ${name}`)
  }
  for (const failure of failures.split('\ntest at ').slice(1)) {
    const name = nameIn(failure.split('\n')[1]!)
    if (isListed(name)) counts.listed++
    else problems.push(`fails in ${job}: ${name}`)
  }
}

for (const tier of ['quick', 'system'] as const) {
  const paths = selection.filter((path) => jobsOf(tier, [path]).length > 0)
  if (paths.length === 0) continue
  const [node, ...flags] = NODE_WITH_TSX
  const env = { ...process.env, [CORE_VARIABLE]: 'raft' }
  spawnSync(node!, [...flags, 'test/support/tiers/run.ts', tier, ...paths], { env, stdio: 'ignore' })
  for (const { basePath, name } of jobsOf(tier, paths))
    checkLog(name, readFileSync(`${basePath}.log`, 'utf8'))
}
for (const problem of problems) console.log(problem)
console.log(`${counts.passed} passed, and ${counts.listed} are known to fail`)
process.exitCode = problems.length === 0 ? 0 : 1
