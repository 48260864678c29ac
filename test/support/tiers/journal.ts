/*
 * Remembers which jobs of a run have passed, so that `--resume` can continue it after an interruption or a failure.
 *
 * `--test-rerun-failures` cannot do this. It saves nothing if the run is interrupted, and it skips single tests, although
 * the tests of a file may build on one mesh.
 */
import { hash, randomInt } from 'node:crypto'
import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { ROOT } from '../repository.ts'

interface State {
  /** A resumed run keeps its seed: a simulation that failed must not pass by drawing new seeds. */
  readonly seed: number
  /** The names of jobs. */
  readonly passed: string[]
}

/** Each command line has its own journal, so that repeating one job by hand does not erase the progress of a long run. */
export const journalFileOf = (commandLine: readonly string[]): string =>
  `${ROOT}dist/tests/journals/${hash('sha256', commandLine.join(' ')).slice(0, 16)}.json`

export class Journal {
  readonly #file: string
  readonly #state: State

  private constructor(file: string, state: State) {
    this.#file = file
    this.#state = state
  }

  /** Begins a new run, and discards an earlier one. */
  static create(file: string): Journal {
    const journal = new Journal(file, { seed: randomInt(2 ** 30), passed: [] })
    mkdirSync(path.dirname(file), { recursive: true })
    journal.#save()
    return journal
  }

  /** Returns undefined if there was no earlier run. */
  static resume(file: string): Journal | undefined {
    return existsSync(file) ? new Journal(file, JSON.parse(readFileSync(file, 'utf8'))) : undefined
  }

  get seed(): number {
    return this.#state.seed
  }

  hasPassed(jobName: string): boolean {
    return this.#state.passed.includes(jobName)
  }

  addPass(jobName: string): void {
    this.#state.passed.push(jobName)
    this.#save()
  }

  /** Replaces the file atomically, because the run may be killed at any time. */
  #save(): void {
    const temporary = `${this.#file}.${process.pid}`
    writeFileSync(temporary, JSON.stringify(this.#state), { flush: true })
    renameSync(temporary, this.#file)
  }
}
