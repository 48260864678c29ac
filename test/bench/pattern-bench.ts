/**
 * Pattern bench [Adapter]: npm run bench -- --patterns [--rounds 3] [--seconds 2] [--only name,name] [--side ours] [--early]: runs
 * application patterns on hot keys, on our three nodes and on redis-server with two replicas.
 *
 * A round runs every pattern once on each side, so machine noise affects both sides alike. The medians of the rounds are
 * compared. Errors do not stop the run, but make the exit code 1. With --early the load begins as soon as `hypercache mesh`
 * reports that the mesh is ready.
 */
import { countOf, type Errors, textOf } from './errors.ts'
import { geometricMean, median } from './measures.ts'
import { load, type Outcome } from './pattern-load.ts'
import { PATTERNS, type Pattern } from './patterns.ts'
import { type Side, startMesh, startRedis, withFreshMesh } from './sides.ts'

export interface PatternBenchOptions {
  readonly rounds: number
  readonly seconds: number
  readonly isOursOnly: boolean
  readonly isEarly: boolean
  /** Names of patterns; empty: all. */
  readonly only: readonly string[]
}

const RATE_MIN = 0.33
const MEAN_RATE_MIN = 0.5
const P99_MAX = 5
const QUORUM_READS_MIN = 0.8
const NODES = 3
/** Patterns that share a fresh mesh. */
const EARLY_GROUP = 5
const QUIET_MS = 10_000
/** A lower bound: one pattern without any reply would otherwise make the geometric mean 0. */
const RATIO_MIN = 0.001

interface Found {
  readonly pattern: Pattern
  readonly ours: Outcome[]
  readonly theirs: Outcome[]
}

/** Returns true if no error occurred. */
export async function measurePatterns(options: PatternBenchOptions): Promise<boolean> {
  const names = PATTERNS.map(({ name }) => name)
  const strangers = options.only.filter((name) => !names.includes(name))
  if (strangers.length > 0)
    throw new Error(`no pattern ${strangers.join(', ')}; there are ${names.join(', ')}`)
  const wanted = PATTERNS.filter(({ name }) => options.only.length === 0 || options.only.includes(name))
  const found = wanted.map((pattern): Found => ({ pattern, ours: [], theirs: [] }))
  if (options.isEarly) await measureEarly(found, options)
  else await measureInTurn(found, options)
  report(found)
  if (!options.isEarly) concludeReads(found)
  return found.every(({ ours, theirs }) => countOf(errorsOf([...ours, ...theirs])) === 0)
}

async function measureInTurn(found: readonly Found[], options: PatternBenchOptions): Promise<void> {
  const sides: Side[] = []
  try {
    // On a busy machine the nodes may need longer than the first try gives them.
    sides.push(await startMesh().catch(() => startMesh()))
    if (!options.isOursOnly) sides.push(await startRedis())
    for (let round = 0; round < options.rounds; round++) {
      for (const [i, one] of found.entries()) {
        // The order of the sides changes with every pattern and every round.
        const order = (round + i) % 2 === 0 ? sides : [...sides].reverse()
        for (const side of order) await measure(one, side, options.seconds)
      }
    }
  } finally {
    await Promise.all(sides.map((side) => side.kill()))
  }
}

async function measure({ ours, pattern, theirs }: Found, side: Side, seconds: number): Promise<void> {
  const isOurs = side.name === 'mesh'
  // As many connections on both sides: redis-server has all of them at its primary.
  const ports = Array.from({ length: NODES }, (_, i) => side.ports[i % side.ports.length]!)
  const [serversBefore, clientBefore] = [cpuSecondsOf(side), process.cpuUsage()]
  const [outcome] = await load([pattern], ports, seconds, isOurs)
  const servers = cpuSecondsOf(side) - serversBefore
  const { system, user } = process.cpuUsage(clientBefore)
  const cpu = `CPU seconds: servers ${servers.toFixed(1)}, client ${((system + user) / 1e6).toFixed(1)}`
  if (!(await isQuiet(side)))
    outcome!.errors.set(`not all copies confirm writes ${QUIET_MS / 1000} s after the load`, 1)
  ;(isOurs ? ours : theirs).push(outcome!)
  say(pattern, side.name, outcome!, cpu)
}

/** NaN if a server has died. The clients of that server report the error. */
function cpuSecondsOf(side: Side): number {
  try {
    return side.cpuSeconds
  } catch {
    return Number.NaN
  }
}

/** True if all confirmed writes reach all replicas within QUIET_MS. A stuck side must not hang the bench. */
function isQuiet(side: Side): Promise<boolean> {
  const late = new Promise<boolean>((resolve) => setTimeout(resolve, QUIET_MS, false))
  const quiet = side.quiet().then(
    () => true,
    () => false,
  )
  return Promise.race([quiet, late])
}

async function measureEarly(found: readonly Found[], options: PatternBenchOptions): Promise<void> {
  for (let round = 0; round < options.rounds; round++) {
    for (let first = 0; first < found.length; first += EARLY_GROUP) {
      const group = found.slice(first, first + EARLY_GROUP)
      const patterns = group.map(({ pattern }) => pattern)
      const outcomes = await withFreshMesh((ports) => load(patterns, ports, options.seconds, true)).catch(
        ({ message }: Error) => patterns.map(() => failed(message)),
      )
      for (const [i, { ours, pattern }] of group.entries()) {
        ours.push(outcomes[i]!)
        say(pattern, 'fresh mesh', outcomes[i]!)
      }
    }
  }
}

function failed(message: string): Outcome {
  return { perSecond: 0, p99Ms: Number.NaN, errors: new Map([[message, 1]]) }
}

// Report

function say({ name }: Pattern, side: string, { errors, p99Ms, perSecond }: Outcome, more = ''): void {
  const rate = `${Math.round(perSecond)} commands/s, p99 ${p99Ms.toFixed(1)} ms`
  console.error(
    `  ${name}, ${side}: ${[rate, more, textOf(errors)].filter((part) => part !== '').join('; ')}`,
  )
}

function report(found: readonly Found[]): void {
  console.log('| pattern | ours/s | redis/s | ratio | p99 ours | p99 redis | ratio | errors | misses |')
  console.log('| --- | ---: | ---: | ---: | ---: | ---: | ---: | --- | --- |')
  const rates: number[] = []
  const waits: number[] = []
  for (const { ours, pattern, theirs } of found) {
    const [a, b] = [mediansOf(ours), mediansOf(theirs)]
    const rate = Math.max(a.perSecond / b.perSecond, RATIO_MIN)
    const wait = a.p99Ms / b.p99Ms
    const errors = errorsOf([...ours, ...theirs])
    if (theirs.length > 0) {
      rates.push(rate)
      waits.push(wait)
    }
    const misses = [rate < RATE_MIN && 'rate', wait > P99_MAX && 'p99', countOf(errors) > 0 && 'errors']
    const cells = [
      ...[pattern.name, format(a.perSecond, 0), format(b.perSecond, 0), format(rate, 2)],
      ...[format(a.p99Ms, 1), format(b.p99Ms, 1), format(wait, 1), textOf(errors)],
      misses
        .filter((miss) => miss !== false)
        .map((miss) => `**${miss}**`)
        .join(' '),
    ]
    console.log(`| ${cells.join(' | ')} |`)
  }
  console.log('')
  if (rates.length > 0) {
    const mean = geometricMean(rates)
    conclude('geometric mean of ratios', mean, mean >= MEAN_RATE_MIN, `>= ${MEAN_RATE_MIN}`)
    const lowest = Math.min(...rates)
    conclude('lowest ratio', lowest, lowest >= RATE_MIN, `>= ${RATE_MIN}`)
    const worst = Math.max(...waits)
    conclude('worst ratio of p99', worst, worst <= P99_MAX, `<= ${P99_MAX}`)
  }
  const errorCount = countOf(errorsOf(found.flatMap(({ ours, theirs }) => [...ours, ...theirs])))
  conclude('errors', errorCount, errorCount === 0, '0')
}

/** Compares reads at QUORUM with reads at ONE. Not used with --early, where several patterns run at the same time. */
function concludeReads(found: readonly Found[]): void {
  const [quorum, one] = ['reads-at-quorum', 'reads-at-one'].map((name) => {
    return mediansOf(found.find(({ pattern }) => pattern.name === name)?.ours ?? []).perSecond
  })
  const share = quorum! / one!
  if (!Number.isNaN(share))
    conclude('READ quorum / READ one', share, share >= QUORUM_READS_MIN, `>= ${QUORUM_READS_MIN}`)
}

function conclude(what: string, figure: number, holds: boolean, target: string): void {
  console.log(`${what}: ${Number(figure.toFixed(2))} (target ${target}${holds ? '' : ', **missed**'})`)
}

/** NaN where nothing was measured. */
function mediansOf(outcomes: readonly Outcome[]): { perSecond: number; p99Ms: number } {
  const of = (name: 'perSecond' | 'p99Ms'): number => {
    return outcomes.length === 0 ? Number.NaN : median(outcomes.map((outcome) => outcome[name]))
  }
  return { perSecond: of('perSecond'), p99Ms: of('p99Ms') }
}

const format = (figure: number, digits: number): string =>
  Number.isNaN(figure) ? '' : figure.toFixed(digits)

function errorsOf(outcomes: readonly Outcome[]): Errors {
  const all: Errors = new Map()
  for (const { errors } of outcomes) {
    for (const [text, count] of errors) all.set(text, (all.get(text) ?? 0) + count)
  }
  return all
}
