/**
 * How much of its own log and configuration a primary may count toward a majority. With a disk, that is what it would still have
 * after a power loss.
 */
import type { ShardState } from '../shard-state.ts'

interface Written {
  readonly lsn: number
  readonly index: number
  readonly version: number
}

export class OwnProgress {
  readonly #state: ShardState
  #durable: Written = { lsn: 0, index: 0, version: -1 }
  readonly #pending: Written[] = []

  constructor(state: ShardState) {
    this.#state = state
  }

  get matchIndex(): number {
    const { host, log } = this.#state
    return host.disk === null ? log.lastIndex : this.#durable.index
  }

  /** Of the configuration, in this term. */
  get version(): number {
    const { configuration, host } = this.#state
    return host.disk === null ? configuration.version : this.#durable.version
  }

  update(): void {
    const { configuration, host, log } = this.#state
    const { disk } = host
    if (disk === null) return
    const pending = this.#pending
    const latest = pending.at(-1) ?? this.#durable
    if (latest.index !== log.lastIndex || latest.version !== configuration.version) {
      const { lsn } = disk
      if (lsn === latest.lsn) pending.pop()
      pending.push({ lsn, index: log.lastIndex, version: configuration.version })
    }
    while (pending.length > 0 && pending[0]!.lsn <= disk.durableLsn) this.#durable = pending.shift()!
  }
}
