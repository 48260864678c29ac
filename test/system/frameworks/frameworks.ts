/*
 * Runs Python, Ruby and PHP programs that each use a framework with its default settings and key names.
 *
 * `HYPERCACHE_PYTHON` selects a Python interpreter with redis-py, Celery, RQ and Django. .ci/run installs all of them.
 */
import { type ChildProcessWithoutNullStreams, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import type { Address } from '../libraries/flow.ts'

export interface Framework {
  readonly title: string
  readonly command: string
  readonly file: string
  /** Arguments with which the command succeeds only if the framework is installed. */
  readonly probe: readonly string[]
}

const PROGRAMS_DIR = fileURLToPath(new URL('programs/', import.meta.url))
export const PYTHON = process.env.HYPERCACHE_PYTHON ?? 'python3'

function inPython(title: string, name: string, module = name): Framework {
  const probe = ['-c', `import importlib.util as u; assert u.find_spec('${module}') and u.find_spec('redis')`]
  return { title, command: PYTHON, file: `with_${name}.py`, probe }
}

export const CELERY = inPython('Celery', 'celery')
export const RQ = inPython('RQ', 'rq')
export const DJANGO = inPython("Django's cache", 'django', 'django.core.cache.backends.redis')
export const SIDEKIQ: Framework = {
  title: 'Sidekiq',
  command: 'ruby',
  file: 'with_sidekiq.rb',
  probe: ['-e', "Gem::Specification.find_by_name('sidekiq')"],
}

export const FRAMEWORKS: readonly Framework[] = [
  inPython('redis-py', 'redis_py', 'redis'),
  CELERY,
  RQ,
  DJANGO,
  SIDEKIQ,
  { title: 'phpredis', command: 'php', file: 'with_phpredis.php', probe: ['--ri', 'redis'] },
]

/** Returns the reason to skip the framework's tests, or false if it is installed. */
export function skipReason({ command, probe, title }: Omit<Framework, 'file'>): string | false {
  return spawnSync(command, probe).status !== 0 && `${title} is not installed`
}

/** A running test program. Its main client connects to `entry`, and its worker or second client to `other`. */
export class Program {
  output = ''
  readonly #child: ChildProcessWithoutNullStreams
  readonly #closed: Promise<unknown>
  /** Messages from `label: message` output lines, grouped by label. */
  readonly #reported = new Map<string, string[]>()

  constructor({ command, file }: Framework, entry: Address, other: Address, ...args: string[]) {
    const ports = { ENTRY_PORT: String(entry.port), OTHER_PORT: String(other.port) }
    const env = { ...process.env, ...ports, PYTHONDONTWRITEBYTECODE: '1' }
    this.#child = spawn(command, [file, ...args], { cwd: PROGRAMS_DIR, env, detached: true })
    this.#closed = once(this.#child, 'close')
    for (const input of [this.#child.stdout, this.#child.stderr]) {
      createInterface({ input }).on('line', (line) => {
        const [, label, rest] = /^(passed|confirmed|failed|done): (.*)/.exec(line) ?? []
        if (label !== undefined) this.reported(label).push(rest!)
        if (label !== 'confirmed' && label !== 'done') this.output += `${line}\n`
      })
    }
  }

  reported(label: string): string[] {
    return this.#reported.getOrInsert(label, [])
  }

  /** Stops the producer from adding jobs. The worker keeps running. */
  stopProducing(): void {
    this.#child.stdin.write('\n')
  }

  /** Resolves with the exit code. */
  async end(): Promise<number | null> {
    this.#child.stdin.end()
    await this.#closed
    return this.#child.exitCode
  }

  /** Also kills its workers. */
  kill(): void {
    if (this.#child.exitCode === null && this.#child.signalCode === null)
      process.kill(-this.#child.pid!, 'SIGKILL')
  }
}
