/**
 * Tells whether a key has changed since a client of another node watched it.
 *
 * PROBLEM. The coordinator keeps a token from WATCH, and the primary compares it at EXEC. The version of an existing key is
 * enough for that. But a missing key may have been created and removed in between, and looks the same afterwards.
 *
 * RULES.
 *   1. A token has the primary's term and its latest version at the time of the WATCH.
 *   2. From the first such WATCH of a missing key, the primary keeps a tombstone for each removed key. One that is newer than the
 *      token aborts the transaction. Earlier removals need none, because they are older than every token.
 *   3. When a tombstone is purged or a database is flushed, its slot remembers the version. That aborts it too, because the
 *      watched key may have been among them.
 *   4. A node keeps tombstones only in the slots that it serves, so a new term aborts the watch of a missing key.
 *
 * The primary then continues for as long as it serves, because it cannot know when the last token is given up.
 * A tombstone has no part in replication: a sync removes whatever the primary does not have.
 */

import type { SlotSet } from '../../../raft/slot-set.ts'
import type { NodeState } from '../../../redis/session/node-state.ts'
import type { MeshClock } from '../../../runtime/scheduling/clock.ts'
import { DATABASE_COUNT } from '../../../store/entry.ts'
import { SLOT_COUNT } from '../../../store/index/hash-slot.ts'
import { KeyState } from '../../../store/key-state.ts'
import type { Keyspace } from '../../../store/keyspace.ts'
import type { DatabaseObserver } from '../../../store/keyspace-observer.ts'
import type { Tombstones } from '../../../store/tombstones.ts'

export interface WatchHistoryDeps {
  readonly clock: MeshClock
  readonly node: NodeState
  readonly space: Keyspace
  readonly tombstones: Tombstones
}

const PURGE_BUDGET_US = 500

export class WatchHistory implements DatabaseObserver {
  readonly #deps: WatchHistoryDeps
  readonly #keyState: KeyState
  /** For each slot, the newest removal that has no tombstone. */
  readonly #purged = new Float64Array(SLOT_COUNT)
  /** For each logical database, the version of its last swap. */
  readonly #swapped = new Float64Array(DATABASE_COUNT)
  /** Removals up to this version were not recorded. */
  #startVersion = 0
  #isHidden = false

  constructor(deps: WatchHistoryDeps) {
    this.#deps = deps
    this.#keyState = new KeyState(deps.space)
    deps.tombstones.onPurged = (slot, version) => this.#raise(slot, version)
  }

  #start(): void {
    const { space, tombstones } = this.#deps
    if (space.tombstones !== null) return
    space.tombstones = tombstones
    this.#startVersion = space.hlc.last
  }

  stop(): void {
    const { space, tombstones } = this.#deps
    if (space.tombstones === null) return
    space.tombstones = null
    tombstones.clear()
    this.#purged.fill(0)
  }

  /** This node begins to serve these slots, and has not recorded their earlier removals. */
  beforeServing(slots: SlotSet): void {
    slots.fill(this.#purged, this.#deps.space.hlc.last)
  }

  /** This node has stopped serving these slots, but may still serve others. */
  forget(slots: SlotSet): void {
    const { tombstones } = this.#deps
    if (slots.size === SLOT_COUNT) this.stop()
    else for (const slot of slots) if (tombstones.countIn(slot) > 0) tombstones.dropSlot(slot)
  }

  /** Call around the changes that this node applies as a replica, which must neither see nor leave a tombstone. */
  setHidden(isHidden: boolean): void {
    const { space, tombstones } = this.#deps
    if (isHidden ? space.tombstones === null : !this.#isHidden) return
    this.#isHidden = isHidden
    space.tombstones = isHidden ? null : tombstones
  }

  onTick(): void {
    const { clock, node, space } = this.#deps
    const ageMs = 1000 * node.config.number('tombstones-min-age')
    space.tombstones?.collect(space.hlc.timeMs(clock.wallMs()) - ageMs, PURGE_BUDGET_US)
  }

  /** Returns the token for a WATCH of a key that has this version token now. */
  extend(versionToken: string, slot: number): string {
    const { hlc, terms } = this.#deps.space
    if (!versionToken.startsWith('entry')) this.#start()
    return `${versionToken} ${hlc.last} ${terms[slot]}`
  }

  isTouched(database: number, key: Buffer, token: string, versionToken: string): boolean {
    const { space } = this.#deps
    // A key that was watched at a former primary itself has only a version token.
    const [presence, version, term, watchedVersion = Number.POSITIVE_INFINITY, watchedTerm] = token.split(' ')
    const since = Number(watchedVersion)
    const wasSwapped = this.#swapped[database]! > since
    if (presence === 'entry') return wasSwapped || versionToken !== `entry ${version} ${term}`

    const slot = space.groups.slotOf(key, 0, key.length)
    if (space.tombstones === null || Number(watchedTerm) !== space.terms[slot] || since < this.#startVersion)
      return true
    if (this.#purged[slot]! > since) return true
    const physicalDatabases = wasSwapped ? [...space.databaseMap] : [space.databaseMap[database]!]
    return physicalDatabases.some((physical) => {
      this.#keyState.load(physical, key, 0, key.length)
      return this.#keyState.presence === 'entry' || this.#keyState.version > since
    })
  }

  beforeClear(): void {
    const { hlc, index, nowMs, tombstones } = this.#deps.space
    if (tombstones === null) return
    const version = hlc.next(nowMs, 0)
    for (let slot = index.nextOccupied(0); slot < SLOT_COUNT; slot = index.nextOccupied(slot + 1))
      this.#raise(slot, version)
  }

  beforeSwap(first: number, second: number): void {
    const { hlc, nowMs } = this.#deps.space
    this.#swapped[first] = this.#swapped[second] = hlc.next(nowMs, 0)
  }

  #raise(slot: number, version: number): void {
    if (version > this.#purged[slot]!) this.#purged[slot] = version
  }
}
