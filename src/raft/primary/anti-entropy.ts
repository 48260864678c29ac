/**
 * Finds copies that differ from the primary's although they are at the same position.
 *
 * PROBLEM. The log makes copies equal, so a difference means a bug or corrupt memory. Nothing else would reveal it before the
 * damaged member is elected, or until a later entry happens not to fit.
 *
 * RULES.
 *   1. A check follows the entries on the link, so the member computes its checksum at the primary's position, even under load.
 *   2. Anti-entropy checks all keys. Read repair checks only those that were read at level ALL.
 *   3. A member that differs gets a sync, whose Merkle descent finds the keys.
 *   4. If a majority of the voters agrees on another checksum, the primary is the damaged one, and its copy is no longer whole.
 *
 * EXAMPLE. A is the primary, and has lost a key. B and C both reply 17, and A has computed 4. A transfers leadership to B, and
 * is then synced like any other member.
 */

import { TIMINGS } from '../../runtime/scheduling/timings.ts'
import { checksumOf } from '../checksum.ts'
import { hasMajority } from '../majority.ts'
import type { Member } from '../member.ts'
import type { CheckReply } from '../messages.ts'
import type { ShardState } from '../shard-state.ts'
import type { Key } from '../store.ts'
import type { Progress } from './progress.ts'

interface Round {
  readonly number: number
  readonly isReadRepair: boolean
  readonly checksum: number
  readonly askedCount: number
  readonly replies: Map<Member, number | null>
  readonly deadlineMs: number
}

export class AntiEntropy {
  readonly #state: ShardState
  readonly #followers: ReadonlyMap<Member, Progress>
  #round: Round | null = null
  #roundCount = 0
  #isFullCheckDue = false
  readonly #readKeys = new Set<Key>()

  constructor(state: ShardState, followers: ReadonlyMap<Member, Progress>) {
    this.#state = state
    this.#followers = followers
  }

  get isActive(): boolean {
    return this.#round !== null || this.#isFullCheckDue || this.#readKeys.size > 0
  }

  get isCheckingAll(): boolean {
    return this.#isFullCheckDue || this.#round?.isReadRepair === false
  }

  checkAll(): void {
    this.#isFullCheckDue = true
  }

  checkKey(key: Key): void {
    if (this.#readKeys.size < this.#state.host.limits.keysPerMessage) this.#readKeys.add(key)
    else this.checkAll()
  }

  /** Call after the entries have been sent. */
  flush(): void {
    if (this.#round !== null || !this.isActive || !this.#state.isWhole) return
    const state = this.#state
    const { counters } = state.host
    const keys = this.#isFullCheckDue ? null : [...this.#readKeys]
    const asked = [...this.#followers.values()].filter(({ isFullySent }) => isFullySent)
    const round = ++this.#roundCount
    for (const { member } of asked)
      state.send(member, { type: 'check', round, position: state.log.last, keys })
    this.#round = {
      number: round,
      isReadRepair: keys !== null,
      checksum: checksumOf(state, keys),
      askedCount: asked.length,
      replies: new Map(),
      deadlineMs: state.host.monotonicMs() + TIMINGS.checkTimeoutMs,
    }
    counters.readKeysChecked += this.#readKeys.size
    this.#isFullCheckDue = false
    this.#readKeys.clear()
    if (asked.length === 0) this.#conclude(this.#round)
  }

  onReply(from: Member, { checksum, round: number }: CheckReply): void {
    const round = this.#round
    if (round?.number !== number) return
    round.replies.set(from, checksum)
    if (round.replies.size === round.askedCount) this.#conclude(round)
  }

  tick(nowMs: number): void {
    if (this.#round !== null && nowMs >= this.#round.deadlineMs) this.#conclude(this.#round)
  }

  #conclude({ checksum, isReadRepair, replies }: Round): void {
    const state = this.#state
    const { counters } = state.host
    this.#round = null
    const differing = [...replies].filter(([, other]) => other !== null && other !== checksum)
    const equalCount = [...replies.values()].filter((other) => other === checksum).length
    if (isReadRepair) counters.readRepairs += differing.length
    else if (differing.length > 0) counters.checksDiffering++
    else if (equalCount < this.#followers.size) counters.checksIncomplete++
    else counters.checksEqual++

    const isOutvoted = differing.some(([, other]) =>
      hasMajority(state.configuration.voters, (voter) => replies.get(voter) === other),
    )
    if (isOutvoted) state.markDamaged()
    else for (const [member] of differing) this.#followers.get(member)?.repair()
  }
}
