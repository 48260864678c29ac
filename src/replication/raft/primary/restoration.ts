/**
 * Repairs a primary whose own copy is damaged. Until then, the shard serves no request.
 *
 * PROBLEM. A script that must be aborted has already changed keys, and the primary has no copy of their old values. Its effects
 * were never appended, though, so every intact member that has the whole log holds exactly those values.
 *
 * RULES.
 *   1. The primary keeps sending entries, but no sync, which would spread the damage.
 *   2. If it knows the damaged keys, it fetches them from a member at its own position. This needs no election.
 *   3. Otherwise it transfers leadership, and the new primary finds the keys with a Merkle descent.
 *   4. If every other member needs a sync itself, there is no better copy, and the primary keeps its own.
 *
 * EXAMPLE. A runaway script has written x. A drops its effects, and marks x as damaged. Once B has acknowledged A's last entry,
 * A fetches x from B, and serves again.
 */
import { TIMINGS } from '../../../scheduling/timings.ts'
import { comparePositions } from '../log/position.ts'
import type { Member } from '../member.ts'
import type { FetchReply } from '../messages.ts'
import type { ShardState } from '../shard-state.ts'
import type { Key } from '../store.ts'
import type { Progress } from './progress.ts'

export class Restoration {
  readonly #state: ShardState
  readonly #followers: ReadonlyMap<Member, Progress>
  #retryAtMs = 0
  /** Retries go to another member, in case this one is frozen. */
  #lastSource: Progress | undefined

  constructor(state: ShardState, followers: ReadonlyMap<Member, Progress>) {
    this.#state = state
    this.#followers = followers
  }

  /** `transferTo` returns false if that member cannot take over now. */
  flush(transferTo: (member: Member) => boolean): void {
    const state = this.#state
    const { damage, host } = state
    if (damage === null) return
    const candidates = [...this.#followers.values()].filter(
      ({ member, mode }) => mode !== 'sync' && !host.membership.isGone(member),
    )
    if (damage.keys?.size === 0) state.damage = null
    else if (candidates.length === 0) {
      host.counters.damageKept++
      state.damage = null
    } else if (damage.keys === null) candidates.some(({ member }) => transferTo(member))
    else if (host.monotonicMs() >= this.#retryAtMs) this.#fetch(damage.keys, candidates)
  }

  onReply({ images, position }: FetchReply): void {
    const { damage, host, log } = this.#state
    if (!damage?.keys || comparePositions(position, log.last) !== 0) return
    for (const image of images) if (damage.keys.delete(image.key)) host.store.install(image)
    this.#retryAtMs = 0
    this.#lastSource = undefined
  }

  #fetch(damagedKeys: ReadonlySet<Key>, candidates: readonly Progress[]): void {
    const { host, log } = this.#state
    const sources = candidates.filter(
      ({ isReplicating, matchIndex }) => isReplicating && matchIndex === log.lastIndex,
    )
    const source = sources.find((other) => other !== this.#lastSource) ?? sources[0]
    if (source === undefined) return
    const keys: Key[] = []
    for (const key of damagedKeys) if (keys.push(key) === host.limits.keysPerMessage) break
    this.#state.send(source.member, { type: 'fetch', position: log.last, keys })
    this.#lastSource = source
    this.#retryAtMs = host.monotonicMs() + TIMINGS.retryMs
  }
}
