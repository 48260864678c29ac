/**
 * Remembers which members are gone, and recognizes one that has restarted from an old copy of its disk.
 *
 * PROBLEM. A backup of a data directory looks intact, so its node starts as the same member. But that member has since
 * acknowledged entries and cast votes, which only its peers can know.
 *
 * RULES.
 *   1. A node with a disk gives each of its starts an ID, and stores the recent ones. The IDs increase, and have a random part,
 *      because a restored disk counts the same starts a second time.
 *   2. It presents them on every new link. The peer stores the latest.
 *   3. If the start that a peer remembers is missing from the list, the disk has lost it, and the member is gone.
 *
 * EXAMPLE. B is backed up during start 4a, and restarts as 5c. The backup is restored, and B presents 3f, 4a and 5e. A remembers
 * 5c, and tells B that it is gone. B draws a new storage ID, and is synced before it counts again.
 */

import { type Member, type NodeId, nodeOf } from '../../../raft/member.ts'
import { setBounded } from '../../../runtime/scheduling/bounded-map.ts'
import { STARTS_MAX } from '../../../transport/verbs/shard.ts'

/** What a node with a disk stores of this. */
export interface KnownIdentities {
  readonly starts: readonly number[]
  readonly gone: readonly Member[]
  readonly forgotten: readonly Member[]
  readonly peerStarts: readonly PeerStart[]
}

interface PeerStart {
  readonly member: Member
  readonly start: number
}

/** Older records concern members that no configuration names any more. */
export const RECORDS_MAX = 4096
const RANDOM_STARTS = 2 ** 24

export class MemberIdentities {
  /** Increases with every change. */
  version = 0
  /** This node's recent starts, in ascending order. Empty without a disk. */
  starts: readonly number[] = []
  readonly #gone = new Set<Member>()
  /** The part of `#gone` that may still be running. */
  readonly #forgotten = new Set<Member>()
  readonly #peerStarts = new Map<NodeId, PeerStart>()

  get known(): KnownIdentities {
    return {
      starts: this.starts,
      gone: [...this.#gone],
      forgotten: [...this.#forgotten],
      peerStarts: [...this.#peerStarts.values()],
    }
  }

  /** Continues with what the disk had, if anything, and adds the current start. `random` is in [0, 1). */
  restore(known: KnownIdentities | undefined, random: number): void {
    const { forgotten = [], gone = [], peerStarts = [], starts = [] } = known ?? {}
    const startCount = Math.floor((starts.at(-1) ?? 0) / RANDOM_STARTS) + 1
    this.starts = [...starts, startCount * RANDOM_STARTS + Math.floor(random * RANDOM_STARTS)].slice(
      -STARTS_MAX,
    )
    for (const member of gone) this.#gone.add(member)
    for (const member of forgotten) this.#forgotten.add(member)
    for (const peerStart of peerStarts) this.#peerStarts.set(nodeOf(peerStart.member), peerStart)
    this.version++
  }

  readonly isGone = (member: Member): boolean => this.#gone.has(member)

  markGone(member: Member): void {
    if (this.#gone.has(member)) return
    remember(this.#gone, member)
    this.version++
  }

  isForgotten(member: Member): boolean {
    return this.#forgotten.has(member)
  }

  markForgotten(member: Member): void {
    if (this.#forgotten.has(member)) return
    remember(this.#gone, member)
    remember(this.#forgotten, member)
    this.version++
  }

  /** Called with the starts that the running process of a member has presented. */
  onStarts(member: Member, starts: readonly number[]): void {
    const peerStarts = this.#peerStarts
    const known = peerStarts.get(nodeOf(member))
    const start = starts.at(-1)
    if (start === undefined || (known?.member === member && known.start === start)) return
    // A start that is older than the whole list has merely been dropped from it.
    if (known?.member === member && known.start > starts[0]! && !starts.includes(known.start))
      return this.markGone(member)
    setBounded(peerStarts, nodeOf(member), { member, start }, RECORDS_MAX)
    this.version++
  }
}

/** A storage ID is odd if its node has a disk, so every descriptor shows which members have one. `random` is in [0, 1). */
export function drawStorageId(random: number, isPersistent: boolean): number {
  return 2 * (1 + Math.floor(random * 2 ** 47)) + Number(isPersistent)
}

export function hasDisk(member: Member): boolean {
  return '13579bdf'.includes(member[member.length - 1]!)
}

/** Adds to a set that keeps only the latest records. */
function remember(records: Set<Member>, member: Member): void {
  records.add(member)
  if (records.size > RECORDS_MAX) records.delete(records.values().next().value!)
}
