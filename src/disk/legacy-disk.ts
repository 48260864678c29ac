/**
 * Persistence for the legacy core. Maintains the roster, the membership stored in the manifest (as `roll`) for
 * cold-start-recovery.ts. It lists the holders: the nodes whose disks may have data, each with its generation number.
 *
 * Acknowledgments wait for the disk in effect-frames.ts, and the primary's own vote for a batch in batch.ts.
 */
import { type MeshState, NO_MESH_ID } from '../../gossip/index.ts'
import type { MeshEventLog } from '../membership/event-log.ts'
import type { LegacyServices } from '../membership/services.ts'
import type { MigratingSlots } from '../replication/rebalance/migrating-slots.ts'
import type { Tombstones } from '../store/tombstones.ts'
import { type ColdStartRecovery, isReleased } from './cold-start-recovery.ts'
import type { Disk } from './disk.ts'
import type { StoredCore } from './mesh-disk.ts'
import { type TermsDeps, tailsSection, termsSection } from './mesh-sections.ts'
import type { OwnerHistory } from './owner-history.ts'
import {
  HOLDERS_MAX,
  type Holder,
  holdersIn,
  REMOVED_MEMBERS_MAX,
  type Roster,
  storedStateOf,
  toGossipState,
} from './roster.ts'
import { removalsSection } from './sections.ts'

export interface LegacyDiskDeps
  extends TermsDeps,
    Pick<
      LegacyServices,
      'batches' | 'clock' | 'members' | 'membership' | 'meshTime' | 'node' | 'past' | 'settings'
    > {
  readonly tombstones: Tombstones
  readonly coldStart: ColdStartRecovery
  readonly history: OwnerHistory
  readonly eventLog: MeshEventLog
  readonly migrating: MigratingSlots
  readonly replication: { readonly hasRecovered: boolean }
}

export class LegacyDisk implements StoredCore {
  readonly disk: Disk
  requiredLsn = 0
  readonly #deps: LegacyDiskDeps
  /** Whether this node has joined the mesh since it started. */
  #hasJoined = false
  /** The inputs from which the roster was last built. */
  #rosterInputs: readonly unknown[] = []
  #isPruningRoster = false

  constructor(deps: LegacyDiskDeps, disk: Disk) {
    const { atomic, batches, migrating, node, tombstones } = deps
    this.#deps = deps
    this.disk = disk
    disk.sections.push(removalsSection(node.space, tombstones))
    disk.sections.push(termsSection(deps))
    disk.sections.push(tailsSection(atomic, node.space))
    disk.sections.push(deps.history)
    deps.past.journal = deps.history
    batches.log = disk.log
    migrating.isSuspended = () => !this.#hasJoined || disk.isWithdrawn
  }

  /**
   * Slot recovery counted this primary's own copy of the pulled keys toward the quorum, so replies must wait until that
   * copy is synced.
   */
  onRecovered(): void {
    this.requiredLsn = this.disk.log.requestSync()
  }

  get #roster(): Roster | null {
    return this.disk.manifest.current?.roll ?? null
  }

  beforeLoad(): void {
    const { node, tombstones } = this.#deps
    if (this.disk.manifest.current?.hasTombstones) node.space.tombstones = tombstones
  }

  restore(hasLostRecords: boolean, done: () => void): void {
    this.#restoreRoster()
    if (hasLostRecords) this.#deps.history.onDataDropped()
    done()
  }

  #restoreRoster(): void {
    const { eventLog, history, membership, node } = this.#deps
    const roster = this.#roster
    if (roster === null) {
      // The node stopped before its first roster was saved, so it has acknowledged none of these keys.
      if (node.space.keyCount.some((count) => count > 0)) node.space.reset()
      // Its history proves that to peers that already count it as an owner, unless it describes a previous mesh.
      const hadPeers = this.disk.manifest.current!.hasTombstones
      if (hadPeers || history.current?.checkpoint !== null) history.reset()
      return
    }
    if (roster.isDamaged) history.onDataDropped()
    for (const { id, name } of roster.holders) eventLog.names.remember(id, name)
    membership.restore(roster, toGossipState(roster.settings, roster.ended))
  }

  /** Rule 5 in majority-rule.ts. */
  recordDeparture(done: () => void): void {
    this.#deps.history.beginDeparture()
    this.disk.log.whenSynced(done)
  }

  onStarted(): void {
    if (this.#roster !== null) this.#deps.coldStart.begin()
  }

  whileWithdrawn(): void {
    if (this.disk.log.synced >= this.requiredLsn) this.#deps.batches.commitWithoutLog()
  }

  /**
   * Must be called whenever the members may have changed, before slot recovery is notified. The stage 'written' means
   * that the mesh has accepted at least one write.
   */
  refreshRoster(): void {
    const { eventLog, members, membership, node, coldStart, settings } = this.#deps
    const { agreement } = membership.generation
    const { state, status } = agreement
    if (this.disk.isLoading || (status !== 'up' && status !== 'leaving' && status !== 'exiting')) return
    const { meshId, stage } = membership.identity
    const inputs = [state.members, state.removals, state.settings, stage]
    if (meshId === NO_MESH_ID || inputs.every((item, at) => item === this.#rosterInputs[at])) return
    this.#rosterInputs = inputs
    const present = holdersIn(state, eventLog.names)
    const areAllPresent = coldStart.holders.length > 0 && coldStart.awaited.length === 0
    const unknown = this.#hasJoined || areAllPresent ? [] : this.#unknownFormerMembers(state)
    const former = [...unknown, ...(this.#roster?.holders ?? []), ...coldStart.holders].filter(
      (holder) =>
        !present.some(({ id }) => id === holder.id) && !isReleased(holder, state.removals.get(holder.id)),
    )
    const holders = [...present, ...new Map(former.map((item) => [item.id, item])).values()].slice(
      0,
      HOLDERS_MAX,
    )
    if (!this.#hasJoined) this.#onJoined(holders.map(({ id }) => id).filter((id) => id !== settings.id))
    const roster: Roster = {
      meshId,
      isWritten: stage === 'written',
      generation: membership.self.generation,
      replicationFactor: members.replicationFactor,
      isDamaged: this.#roster?.isDamaged === true,
      holders,
      ...storedStateOf(state),
    }
    const hasTombstones = members.hasOthers || node.space.tombstones !== null
    const { manifest, log } = this.disk
    if (
      hasTombstones === manifest.current!.hasTombstones &&
      JSON.stringify(roster) === JSON.stringify(this.#roster)
    )
      return
    manifest.save({ roll: roster, hasTombstones }, log.hold())
  }

  /**
   * No disk is trusted to be complete, so all holders count as past owners of every slot (cold-start-recovery.ts, rule
   * 3).
   */
  #onJoined(otherIds: readonly string[]): void {
    const { coldStart, membership, past, settings } = this.#deps
    this.#hasJoined = true
    coldStart.end()
    membership.mayBootstrap = true
    if (otherIds.length > 0) past.addEarliest([settings.id, ...otherIds])
  }

  /**
   * The members that were removed without this disk recording it. The mesh may still be waiting for their data. Unless
   * they are holders, a node with an empty or old disk would recover from the others and report its copy as complete.
   */
  #unknownFormerMembers({ removals }: MeshState): Holder[] {
    const { names } = this.#deps.eventLog
    const recorded = new Map(this.#roster?.ended.map(({ generation, id }) => [id, generation]))
    return [...removals]
      .filter(([id, { generation }]) => generation > (recorded.get(id) ?? -1))
      .map(([id, { address, generation }]) => ({
        id,
        name: names.of(id, address),
        address,
        generation,
        upNumber: 0,
      }))
  }

  onTick(): void {
    this.refreshRoster()
    const { atomic, members, replication } = this.#deps
    const roster = this.#roster
    if (roster === null || this.#isPruningRoster || !members.isUp || !members.isReady) return
    const isMember = ({ id }: Holder): boolean => members.isMember(id)
    if (!roster.isDamaged && roster.holders.every(isMember)) return
    if (!replication.hasRecovered || atomic.tails.late.byScope.size > 0) return
    const gone = roster.holders.filter((holder) => !isMember(holder))
    this.#isPruningRoster = true
    this.disk.log.whenSynced(() => {
      this.#isPruningRoster = false
      const isGone = (holder: Holder): boolean =>
        gone.some(({ generation, id }) => id === holder.id && generation === holder.generation)
      this.#patchRoster((current) => ({
        isDamaged: false,
        holders: current.holders.filter((item) => !isGone(item)),
      }))
    })
  }

  /**
   * Called when an operator abandons the data of node `id`. Returns false if cold-start recovery does not depend on
   * that node.
   */
  release(id: string): boolean {
    const { clock, meshTime, coldStart } = this.#deps
    const holder = [...coldStart.holders, ...(this.#roster?.holders ?? [])].find((item) => item.id === id)
    if (holder === undefined) return false
    const removal = {
      id,
      generation: holder.generation,
      removedWallMs: meshTime.nowMs() ?? clock.wallMs(),
      address: '',
      hasLeft: false,
    } as const
    this.#patchRoster(({ ended, holders }) => ({
      holders: holders.filter((item) => item.id !== id),
      ended: [removal, ...ended.filter((item) => item.id !== id)].slice(0, REMOVED_MEMBERS_MAX),
    }))
    return true
  }

  #patchRoster(changeOf: (roster: Roster) => Partial<Roster>): void {
    const roster = this.#roster
    if (roster !== null) this.disk.manifest.save({ roll: { ...roster, ...changeOf(roster) } }, () => {})
  }

  /** Clearing the roster makes a restart drop any keys that remain on disk. */
  onMeshChanged(): void {
    const { membership, coldStart } = this.#deps
    this.#hasJoined = false
    this.#rosterInputs = []
    this.#deps.history.reset()
    coldStart.end()
    membership.mayBootstrap = true
    this.disk.manifest.save({ roll: null }, this.disk.log.hold())
  }
}
