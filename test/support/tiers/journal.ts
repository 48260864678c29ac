/*
 * Remembers which jobs of a run have passed, so that `--resume` can continue it after an interruption or a failure.
 *
 * A resumed run must prove as much as an uninterrupted one. It is therefore refused if the sources, Node.js or a test
 * setting have changed, and it keeps its random seed: a simulation that failed must not pass by drawing new seeds.
 */
import { createHash, randomInt, randomUUID } from 'node:crypto'
import { existsSync, mkdirSync, readFileSync, renameSync, statSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { filesBelow, git, ROOT, readText } from '../repository.ts'
import { DURATIONS_FILE, type Duration } from './durations.ts'

/** Everything that the results depend on, keyed by a description for error messages. */
export type Inputs = Readonly<Record<string, string | undefined>>

export interface Pass extends Duration {
  readonly tests: number
}

interface State {
  readonly inputs: Inputs
  readonly seed: number
  /** By job name. */
  readonly passes: Record<string, Pass>
}

/** These may differ between terminals, and do not change what is tested. */
const IGNORED_VARIABLES = ['PATH', 'LC_ALL', 'CORES']

const digestOf = (data: string | Buffer): string => createHash('sha256').update(data).digest('hex')

/** The commit and the uncommitted files. Durations only affect scheduling, and `--record` changes them. */
export function sourceInputs(): Inputs {
  // Without git, changes cannot be detected, so no two runs count as having the same commit.
  const inputs: Record<string, string> = { 'the commit': git('rev-parse', 'HEAD') ?? randomUUID() }
  const changes =
    git('--no-optional-locks', 'status', '--porcelain', '-z', '--no-renames', '--untracked-files=all') ?? ''
  for (const [, file] of changes.matchAll(/.. ([^\0]+)\0/g)) {
    if (file === DURATIONS_FILE) continue
    const isFile = statSync(ROOT + file, { throwIfNoEntry: false })?.isFile()
    inputs[file!] = isFile ? digestOf(readFileSync(ROOT + file)) : 'no file'
  }
  return inputs
}

export function currentInputs(environment = process.env): Inputs {
  const inputs: Record<string, string | undefined> = {
    ...sourceInputs(),
    'the version of Node.js': process.version,
  }
  const readByTests = new Set(
    filesBelow('test', '.ts').flatMap((file) => readText(file).match(/(?<=process\.env\.)\w+/g) ?? []),
  )
  for (const [name, value = ''] of Object.entries(environment)) {
    const isSetting = name.startsWith('HYPERCACHE_') || name === 'NODE_OPTIONS' || readByTests.has(name)
    if (isSetting && !IGNORED_VARIABLES.includes(name)) inputs[`the variable ${name}`] = digestOf(value)
  }
  return inputs
}

/** Each command line has its own journal, so that repeating one job by hand does not erase the progress of a long run. */
export const journalFileOf = (commandLine: readonly string[]): string =>
  `${ROOT}dist/tests/journals/${digestOf(commandLine.join(' ')).slice(0, 16)}.json`

export class Journal {
  readonly #file: string
  readonly #state: State

  private constructor(file: string, state: State) {
    this.#file = file
    this.#state = state
  }

  /** Begins a new run, and discards an earlier one. */
  static create(file: string, inputs: Inputs): Journal {
    const journal = new Journal(file, { inputs, seed: randomInt(2 ** 30), passes: {} })
    mkdirSync(path.dirname(file), { recursive: true })
    journal.#save()
    return journal
  }

  /** Returns the journal of the earlier run, or an error message. */
  static resume(file: string, inputs: Inputs): Journal | string {
    if (!existsSync(file))
      return 'Cannot resume: no earlier run had these arguments. Repeat them, or omit --resume.'
    const state = parseState(readFileSync(file, 'utf8'))
    if (!state?.inputs || !state.passes)
      return `Cannot resume: ${file} is damaged. Omit --resume to start over.`
    const changed = Object.keys({ ...state.inputs, ...inputs }).filter(
      (name) => state.inputs[name] !== inputs[name],
    )
    if (changed.length > 0)
      return `Cannot resume: ${changed.join(', ')} changed. Undo that, or omit --resume to start over.`
    return new Journal(file, state)
  }

  get seed(): number {
    return this.#state.seed
  }

  passOf(jobName: string): Pass | undefined {
    return this.#state.passes[jobName]
  }

  addPass(jobName: string, pass: Pass): void {
    this.#state.passes[jobName] = pass
    this.#save()
  }

  /** Replaces the file atomically, because the run may be killed at any time. */
  #save(): void {
    const temporary = `${this.#file}.${process.pid}`
    writeFileSync(temporary, JSON.stringify(this.#state), { flush: true })
    renameSync(temporary, this.#file)
  }
}

function parseState(text: string): State | undefined {
  try {
    return JSON.parse(text)
  } catch {
    return undefined
  }
}
