/**
 * Discovery [Adapter]: reads the ring from the first seed that answers, and then again and again from any known node. So the
 * client outlives all its seeds. Each refresh also probes the nodes that are down.
 */
import { CacheError } from './cache-error.ts'
import type { CommandInfo } from './command-specs.ts'
import type { NodePool } from './node-pool.ts'
import { clearTimeout, setTimeout } from './real-time.ts'
import type { LengthLimits, Words } from './request.ts'
import type { Ring, Shard } from './ring.ts'

/** A mesh in trouble must not get requests from every client at every node. */
const QUERIED_MAX = 3

type Send = (pool: NodePool, words: Words) => Promise<unknown>

interface View {
  readonly shards: Shard[]
  readonly keyGroups: string[]
  readonly limits: LengthLimits
  /** False: the node is starting, or is cut off from its mesh. */
  readonly isOk: boolean
}

export class Discovery {
  hasRing = false
  limits: LengthLimits = { 'client-query-buffer-limit': '0', 'proto-max-bulk-len': '0' }
  readonly #ring: Ring
  readonly #send: Send
  readonly #refreshMs: number
  #timer: NodeJS.Timeout | undefined
  /** The shortest delay that was asked for since the last refresh began. */
  #delayMs = Number.POSITIVE_INFINITY
  #isReading = false
  #isClosed = false

  constructor(ring: Ring, send: Send, refreshMs: number) {
    this.#ring = ring
    this.#send = send
    this.#refreshMs = refreshMs
  }

  /** Returns the commands of the mesh. */
  async bootstrap(): Promise<CommandInfo[]> {
    const answers = this.#ring.seeds.map((seed) =>
      Promise.all([this.#viewOf(seed), this.#send(seed, ['COMMAND'])]),
    )
    const [view, commands] = await Promise.any(answers).catch(({ errors }: { errors: CacheError[] }) => {
      // A wrong password says more than a seed that is down.
      const refusal = errors.find(({ code }) => code !== 'UNREACHABLE')
      throw refusal ?? new CacheError(errors.map(({ message }) => message).join('; '))
    })
    this.#use(view)
    this.refreshIn(view.isOk ? this.#refreshMs : 0)
    return commands as CommandInfo[]
  }

  refreshIn(ms: number): void {
    if (ms >= this.#delayMs || this.#isClosed) return
    this.#delayMs = ms
    clearTimeout(this.#timer)
    this.#timer = setTimeout(() => void this.#refresh(), ms).unref()
  }

  close(): void {
    this.#isClosed = true
    clearTimeout(this.#timer)
  }

  async #refresh(): Promise<void> {
    this.#delayMs = Number.POSITIVE_INFINITY
    this.refreshIn(this.#refreshMs)
    for (const pool of this.#ring.pools) {
      pool.trim()
      if (pool.state === 'down') pool.probe()
    }
    if (this.#isReading) return
    this.#isReading = true
    for (const pool of this.#ring.inTurn().slice(0, QUERIED_MAX)) {
      // The pool reports a node that does not answer.
      const view = await this.#viewOf(pool).catch(() => undefined)
      if (this.#isClosed) return
      if (!view?.isOk) continue
      this.#use(view)
      break
    }
    this.#isReading = false
  }

  #use({ keyGroups, limits, shards }: View): void {
    this.hasRing = true
    this.limits = limits
    this.#ring.update(shards, keyGroups)
  }

  async #viewOf(pool: NodePool): Promise<View> {
    const [keyGroups, shards, info, limits] = await Promise.all([
      // A node of an earlier release lacks this command. Keys of groups are then forwarded.
      this.#send(pool, ['MESH', 'KEYGROUPS']).catch(() => []),
      this.#send(pool, ['CLUSTER', 'SHARDS']),
      this.#send(pool, ['CLUSTER', 'INFO']),
      this.#send(pool, ['CONFIG', 'GET', ...Object.keys(this.limits)]),
    ])
    return { shards, keyGroups, limits, isOk: String(info).includes('cluster_state:ok') } as View
  }
}
