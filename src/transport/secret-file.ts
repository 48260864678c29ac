/**
 * Reloads mesh-secret-file when it changes. An invalid file is ignored. File reads and key derivation run in Node's
 * thread pool, so they do not block requests. Each line holds a secret or an edge key (an edge node's credential,
 * limited to one ACL user).
 */
import type { Buffer } from 'node:buffer'
import { scrypt } from 'node:crypto'
import { TEXT_LENGTH_MAX } from '../config/directive.ts'
import { findDirective } from '../config/directives.ts'
import type { Config } from '../config/index.ts'
import { secretLines, secretProblem } from '../config/secret-lines.ts'
import { fromLatin1 } from '../config/tokens.ts'
import type { Log } from '../runtime/log/log.ts'
import type { TimerGroup } from '../runtime/scheduling/timers.ts'
import { type MeshKey, type MeshKeys, meshKeyOf } from './mesh-keys.ts'
import { edgeKeyFromLine, scryptArgs } from './secret.ts'

/** Polling works on every file system, and through the symbolic links that Kubernetes swaps. */
const POLL_INTERVAL_MS = 1000
/** The file may be partially written, so a change only takes effect if the contents are still the same after this delay. */
const SETTLE_MS = 100

export function hasSecretFile(config: Config): boolean {
  return config.source('mesh-secret') === 'secret-file'
}

export class SecretFile {
  readonly #config: Config
  readonly #keys: MeshKeys
  readonly #log: Log
  readonly #timers: Pick<TimerGroup, 'after' | 'guard'>
  #isReloading = false
  #loggedProblem = ''

  constructor(config: Config, keys: MeshKeys, log: Log, timers: Pick<TimerGroup, 'after' | 'guard'>) {
    this.#config = config
    this.#keys = keys
    this.#log = log
    this.#timers = timers
  }

  watch(): void {
    this.#timers.after(POLL_INTERVAL_MS, () => void this.reload().then(() => this.watch()))
  }

  /** Never rejects. */
  async reload(): Promise<void> {
    if (this.#isReloading) return
    this.#isReloading = true
    const problem = await this.#load().then(
      () => '',
      (error: Error) => error.message,
    )
    this.#isReloading = false
    if (problem !== '' && problem !== this.#loggedProblem)
      this.#log.report(
        'warning',
        'keys-not-reloaded',
        `mesh-secret-file cannot be used, so the old keys stay in use: ${problem}`,
      )
    this.#loggedProblem = problem
  }

  async #load(): Promise<void> {
    const config = this.#config
    const text = await this.#read()
    if (text === config.text('mesh-secret')) return
    await new Promise<void>((resolve) => this.#timers.after(SETTLE_MS, resolve))
    if (text !== (await this.#read())) return
    const problem = text === '' ? 'it is empty' : secretProblem(text, config.number('virtual-nodes') === 0)
    if (problem !== undefined) throw new Error(problem)
    const known = secretLines(config.text('mesh-secret'))
    const all: MeshKey[] = []
    for (const line of secretLines(text))
      all.push(
        this.#keys.all[known.indexOf(line)] ??
          edgeKeyFromLine(line) ??
          meshKeyOf(await deriveRootKey(line, config)),
      )
    if (all[0]!.edgeUser !== this.#keys.first!.edgeUser)
      throw new Error('it would give this node the permissions of another user, which needs a restart')
    const refusal = config.assign(findDirective('mesh-secret')!, text, 'secret-file')
    if (refusal !== undefined) throw new Error(refusal)
    this.#timers.guard(() => this.#keys.replace(all))()
    const { ids } = this.#keys
    const message = `mesh-secret-file was reloaded: this node uses the key ${ids[0]} and accepts ${ids.join(', ')}`
    this.#log.report('notice', 'keys-reloaded', message)
  }

  async #read(): Promise<string> {
    const path = fromLatin1(this.#config.text('mesh-secret-file'))
    const { readFile, stat } = process.getBuiltinModule('node:fs/promises')
    const stats = await stat(path)
    if (!stats.isFile() || stats.size > TEXT_LENGTH_MAX)
      throw new Error(`${path} is not a file of at most 64 KB`)
    return (await readFile(path, 'latin1')).replace(/\r?\n$/, '')
  }
}

function deriveRootKey(line: string, config: Config): Promise<Buffer> {
  return new Promise((resolve, reject) =>
    scrypt(...scryptArgs(line, config), (error, root) => (error === null ? resolve(root) : reject(error))),
  )
}
