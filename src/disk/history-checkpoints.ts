/**
 * Truncates the owner history once a change of owners is complete (rule 2 in majority-rule.ts).
 *
 * A node that has recovered its own slots asks each owner whether it has durably done the same under the same
 * configuration. It asks one owner at a time, so a long rebalancing costs one small request per node and retry.
 */
import type { LegacyServices } from '../membership/services.ts'
import { EMPTY_BODY } from '../transport/link-ports.ts'
import { verbs } from '../transport/verbs.ts'
import type { Configuration } from './owner-configuration.ts'
import type { OwnerHistory } from './owner-history.ts'

export interface CheckpointDeps
  extends Pick<LegacyServices, 'atomic' | 'clock' | 'handlers' | 'members' | 'pool' | 'selfId' | 'wake'> {
  readonly replication: { readonly hasRecovered: boolean }
  readonly history: OwnerHistory
  configuration(): Configuration | undefined
  /** Starts a sync if the history has changed. */
  syncHistory(): void
}

interface Attempt {
  readonly configuration: Configuration
  /** The owners that have yet to confirm. */
  readonly awaitedIds: string[]
  isRequesting: boolean
  retryMs: number
}

const RETRY_MS = 500
const REPLY_TIMEOUT_MS = 2000

export class HistoryCheckpoints {
  readonly #deps: CheckpointDeps
  #attempt: Attempt | undefined

  /** Registers the handler even without persistence, because the other owners may have disks. */
  constructor(deps: CheckpointDeps) {
    this.#deps = deps
    deps.handlers.bind('has-recovered', (from, { correlation, fields }) => {
      const [hash] = fields
      from.reply(correlation, [this.#hasRecovered && deps.configuration()?.hash === hash])
      // The sender has recovered, so there is no reason to delay asking it.
      if (this.#attempt?.configuration.hash !== hash || this.#attempt.awaitedIds[0] !== from.peer.id) return
      this.#attempt.retryMs = 0
      this.advance()
    })
  }

  /** Late tails are held only in memory (late-tails.ts). */
  get #hasRecovered(): boolean {
    const { atomic, members, replication } = this.#deps
    return members.isUp && replication.hasRecovered && atomic.tails.late.byScope.size === 0
  }

  /** Called on every tick. */
  advance(): void {
    const { clock, history, pool, selfId, syncHistory } = this.#deps
    const isDue = this.#hasRecovered && history.needsCheckpoint
    const configuration = isDue ? this.#deps.configuration() : undefined
    if (configuration === undefined) {
      this.#attempt = undefined
      return
    }
    if (this.#attempt?.configuration !== configuration) {
      const awaitedIds = configuration.owners.map(({ id }) => id).filter((id) => id !== selfId)
      this.#attempt = { configuration, awaitedIds, isRequesting: false, retryMs: 0 }
    }
    const attempt = this.#attempt
    const [peerId] = attempt.awaitedIds
    if (peerId === undefined) {
      this.#attempt = undefined
      history.checkpoint(configuration)
      syncHistory()
    } else if (!attempt.isRequesting && clock.monotonicMs() >= attempt.retryMs && pool.isUp(peerId))
      this.#request(peerId, attempt)
  }

  #request(peerId: string, attempt: Attempt): void {
    const { clock, pool, wake } = this.#deps
    const { hash } = attempt.configuration
    attempt.isRequesting = true
    attempt.retryMs = clock.monotonicMs() + RETRY_MS
    pool.request(peerId, verbs.hasRecovered, [hash], EMPTY_BODY, REPLY_TIMEOUT_MS, (outcome) => {
      attempt.isRequesting = false
      if (outcome.kind !== 'reply' || !outcome.fields[0]) return
      attempt.awaitedIds.shift()
      attempt.retryMs = 0
      this.advance()
    })
    wake()
  }
}
