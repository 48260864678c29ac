/**
 * Decides what a node is after a restart, and brings it back to its mesh.
 *
 * PROBLEM. Raft assumes that a member never forgets an entry that it has acknowledged, or a vote. Disks break that assumption:
 * `everysec` loses the last second, files get corrupted or truncated, and operators restore backups.
 *
 * RULES.
 *   1. A node restarts as the same member only if its files are intact, and say that it has acknowledged only what was synced
 *      (member-section.ts). That holds with `appendfsync always`, and after any clean shutdown.
 *   2. Otherwise it is a new member, whose predecessor is gone. It keeps its keys and its log, which are a valid older copy, so
 *      it needs only what it has missed. If most voters are gone, a forced election picks the best copy (src/raft/election.ts).
 *   3. Peers remember the starts of a member, and so recognize a disk from before its last start
 *      (src/mesh/replication/members/member-identities.ts).
 *   4. The stored descriptors alone decide who may serve. The roster only tells the node which mesh it is in, and whom to dial.
 *      Gossip forms its member list again afterward, as it does after a partition.
 *   5. Nothing is acknowledged until the roster has the mesh ID and every member. A node that believed itself alone could
 *      otherwise hold a forced election by itself.
 *
 * EXAMPLE. A, B and C lose power, and C does not return. A and B load their files, dial each other, and are the same members as
 * before. Two seconds later they elect the one with the better log. C stays a voter until it returns, is replaced, or is forgotten.
 */

import type { Membership } from '../../gossip/index.ts'
import { NO_MESH_ID } from '../../gossip/index.ts'
import type { MeshMembers } from '../mesh/membership/members.ts'
import type { ShardHost } from '../mesh/replication/shard-host.ts'
import { ALL_SLOTS } from '../mesh/replication/shard-map.ts'
import type { MeshEventLog } from '../mesh/services/event-log.ts'
import { EMPTY_LINEAGE } from '../raft/lineage.ts'
import { nodeOf } from '../raft/member.ts'
import type { NodeState } from '../redis/session/node-state.ts'
import type { MeshClock } from '../runtime/scheduling/clock.ts'
import type { EffectLog, EffectRoute } from '../store/effects/effect-log.ts'
import type { Pool } from '../transport/pool.ts'
import type { Disk } from './disk.ts'
import { EntryJournal } from './entry-journal.ts'
import { MemberSection } from './member-section.ts'
import { HOLDERS_MAX, holdersIn, type Roster, storedStateOf, toGossipState } from './roster.ts'
import { ShardSection } from './shard-section.ts'

export interface RaftDiskDeps {
  readonly clock: MeshClock
  readonly effects: EffectLog
  readonly members: MeshMembers
  readonly membership: Membership
  readonly node: NodeState
  readonly pool: Pool
  readonly selfId: string
  readonly eventLog: MeshEventLog
  readonly host: ShardHost
}

/** Gossip announces itself to an address for a minute. */
const MEET_INTERVAL_MS = 30_000

export class RaftDisk {
  readonly #deps: RaftDiskDeps
  readonly #disk: Disk
  readonly #shards: ShardSection
  readonly #member: MemberSection
  /** The disk replaces it with its own when it has loaded. */
  #effectRoute: EffectRoute | null = null
  #isStopping = false
  /** The inputs from which the roster was last built. */
  #rosterInputs: readonly unknown[] = []
  #nextMeetMs = 0

  constructor(deps: RaftDiskDeps, disk: Disk) {
    const { host, membership, node } = deps
    this.#deps = deps
    this.#disk = disk
    this.#shards = new ShardSection(host, disk.log)
    this.#member = new MemberSection({
      host,
      space: node.space,
      meshId: () => membership.identity.meshId,
      isDurable: () => this.#isDurable(),
    })
    // The primary logs expirations like other deletions.
    disk.sections.splice(disk.sections.indexOf(disk.sectionNamed('expiries')), 1)
    disk.sections.unshift(this.#member, this.#shards)
    disk.entries = this.#shards
    disk.openBatchBytes = () => host.writer.openBytes
    disk.log.beforeClose = () => {
      host.writer.propose()
      this.#refreshRoster()
    }
    disk.beforeFinish = () => {
      this.#isStopping = true
      disk.syncFromNowOn()
    }
  }

  #roster(): Roster | null {
    return this.#disk.manifest.current?.roll ?? null
  }

  /** A switch to `everysec` changes the setting first, and the log's behavior only once the result of this is synced. */
  #isDurable(): boolean {
    const isAlways = this.#isStopping || this.#deps.node.config.text('appendfsync') === 'always'
    return isAlways && this.#disk.log.syncsAlways
  }

  beforeLoad(): void {
    this.#effectRoute = this.#deps.effects.route
  }

  restore(hasLostRecords: boolean, done: () => void): void {
    const { effects, host, node } = this.#deps
    const { log, manifest } = this.#disk
    const [roster, { stored }] = [this.#roster(), this.#member]
    // Otherwise the node has stopped while it was joining a mesh, and has acknowledged none of these keys there.
    const isInMesh = roster !== null && stored?.meshId === roster.meshId
    const isIntact = isInMesh && stored.isDurable && !roster.isDamaged && !hasLostRecords
    effects.route = this.#effectRoute
    node.space.journal = new EntryJournal(this.#disk, host)
    host.restore({
      disk: this.#shards,
      storageId: isIntact ? stored.storageId : undefined,
      identities: stored?.identities,
      shards: isInMesh ? this.#shards.shards : [],
      lineage: isInMesh ? this.#shards.lineage : EMPTY_LINEAGE,
    })
    if (!isInMesh) host.store.clear(ALL_SLOTS)
    if (roster !== null) this.#restoreGossip(roster)
    log.whenSynced(() => {
      if (roster?.isDamaged) manifest.save({ roll: { ...this.#roster()!, isDamaged: false } }, done)
      else done()
    })
  }

  #restoreGossip(roster: Roster): void {
    const { eventLog, membership } = this.#deps
    for (const { group, id, name } of roster.holders) {
      eventLog.names.remember(id, name)
      this.#deps.members.groups.remember(id, group)
    }
    const members = roster.holders.map((holder) => ({ ...holder, roles: [], status: 'up' as const }))
    membership.restore(roster, toGossipState(roster.settings, roster.ended), members)
  }

  onStarted(): void {
    this.#meetHolders()
  }

  onTick(): void {
    const { clock, members, membership } = this.#deps
    // A roster without holders forbids that, until the node has been a member.
    if (members.isUp) membership.mayBootstrap = true
    this.#refreshRoster()
    if (clock.monotonicMs() >= this.#nextMeetMs) this.#meetHolders()
  }

  beforeFlush(): void {
    this.#deps.host.writer.propose()
  }

  onSynced(): void {
    this.#deps.host.onDurable()
  }

  /** Clearing the roster makes a restart drop any keys that remain on disk. */
  onMeshChanged(): void {
    this.#rosterInputs = []
    this.#disk.manifest.save({ roll: null }, this.#disk.log.hold())
  }

  /** The seeds need not include the other voters. */
  #meetHolders(): void {
    const { clock, members, membership, pool, selfId } = this.#deps
    this.#nextMeetMs = clock.monotonicMs() + MEET_INTERVAL_MS
    if (members.isUp) return
    for (const { address, id } of this.#roster()?.holders ?? [])
      if (id !== selfId && !pool.isUp(id)) membership.meet(address)
  }

  #refreshRoster(): void {
    const { eventLog, host, members, membership } = this.#deps
    const { log, manifest } = this.#disk
    const { state } = membership.generation.agreement
    const { meshId, stage } = membership.identity
    const shardMembers = host.shards.members
    const inputs = [meshId, stage, state.members, state.removals, state.settings, shardMembers]
    if (host.shards.all.length === 0 || inputs.every((item, at) => item === this.#rosterInputs[at])) return
    this.#rosterInputs = inputs
    const previous = this.#roster()
    // Until gossip has a member list again, the stored one is the best there is.
    if (meshId === NO_MESH_ID || (previous !== null && state.members.size === 0)) return
    members.groups.onMembers(state.members.values())
    const present = holdersIn(state, eventLog.names).map((holder) => ({
      ...holder,
      group: members.groups.groupOf(holder.id),
    }))
    const awayIds = new Set(shardMembers.map(nodeOf))
    for (const { id } of present) awayIds.delete(id)
    const holders = [...present, ...(previous?.holders ?? []).filter(({ id }) => awayIds.has(id))]
    const roster: Roster = {
      meshId,
      isWritten: stage === 'written',
      generation: membership.self.generation,
      replicationFactor: members.replicationFactor,
      isDamaged: previous?.isDamaged === true,
      holders: holders.slice(0, HOLDERS_MAX),
      ...storedStateOf(state),
    }
    if (JSON.stringify(roster) === JSON.stringify(previous)) return
    const isListed = ({ id }: { id: string }): boolean => previous!.holders.some((holder) => holder.id === id)
    const mustWait = previous === null || !holders.every(isListed)
    manifest.save({ roll: roster, hasPeers: holders.length > 1 }, mustWait ? log.hold() : () => {})
  }
}
