/**
 * Integrates persistence with the mesh. Maintains the roster, the membership stored in the manifest (as `roll`) for
 * cold-start-recovery.ts. It lists the holders: the nodes whose disks may have data, each with its generation number.
 *
 * Also holds back frames that depend on state which is not synced yet. A held frame blocks the later frames on its
 * link, which to the protocols looks like a slow network. Replicated writes are not held, so that all owners sync in
 * parallel. Acknowledgments wait outside the link (effect-frames.ts), as does the primary's own vote for a batch
 * (batch.ts).
 */
import { type MeshState, NO_MESH_ID } from '../../gossip/index.ts'
import type { MeshEventLog } from '../membership/event-log.ts'
import type { LegacyServices } from '../membership/services.ts'
import type { MigratingSlots } from '../replication/rebalance/migrating-slots.ts'
import type { Catalog } from '../scripting/catalog.ts'
import type { Tombstones } from '../store/tombstones.ts'
import type { OutputGate } from '../transport/link-ports.ts'
import { type VerbSpec, verbs } from '../transport/verbs.ts'
import { type ColdStartRecovery, isReleased, toGossipState } from './cold-start-recovery.ts'
import { DiskFailure } from './data-directory.ts'
import type { Disk } from './disk.ts'
import { DiskFailover, type DiskFailoverDeps } from './disk-failover.ts'
import type { DiskOwner } from './manifest.ts'
import type { TermsDeps } from './mesh-sections.ts'
import { tailsSection, termsSection } from './mesh-sections.ts'
import type { OwnerHistory } from './owner-history.ts'
import { HOLDERS_MAX, type Holder, REMOVED_MEMBERS_MAX, type Roster } from './roster.ts'
import { removalsSection } from './sections.ts'
import { StoredSecrets } from './stored-secrets.ts'
import { SyncMark } from './sync-mark.ts'

export interface MeshDiskDeps
  extends TermsDeps,
    DiskFailoverDeps,
    Pick<
      LegacyServices,
      | 'batches'
      | 'clock'
      | 'members'
      | 'membership'
      | 'meshTime'
      | 'node'
      | 'past'
      | 'roles'
      | 'settings'
      | 'soon'
      | 'wake'
    > {
  readonly tombstones: Tombstones
  readonly coldStart: ColdStartRecovery
  readonly history: OwnerHistory
  readonly eventLog: MeshEventLog
  readonly busAddress: string
  readonly directives: { readonly catalog: Catalog; adopt(cause: string): void }
  readonly migrating: MigratingSlots
  readonly replication: { readonly hasRecovered: boolean }
}

/** How long a node whose address has changed probes its previous address. */
const [PROBE_MS, PROBE_POLL_MS] = [1000, 20]

/** How long a withdrawn node lets a sync block its links. A disk that is merely full needs less. */
const HELD_FRAME_MS_MAX = 200

export class MeshDisk implements OutputGate {
  readonly disk: Disk
  readonly failover: DiskFailover
  readonly #deps: MeshDiskDeps
  /** Whether this node has joined the mesh since it started. */
  #hasJoined = false
  /** The inputs from which the roster was last built. */
  #rosterInputs: readonly unknown[] = []
  #isPruningRoster = false
  /** Until this record is synced, all frames wait. */
  #recoveredLsn = 0
  /** Undefined until the mark may be overwritten. */
  #syncMark: SyncMark | undefined

  constructor(deps: MeshDiskDeps, disk: Disk) {
    const { atomic, batches, directives, migrating, node, pool, roles, tombstones } = deps
    this.#deps = deps
    this.disk = disk
    this.failover = new DiskFailover(deps, disk)
    disk.sections.push(removalsSection(node.space, tombstones))
    disk.sections.push(termsSection(deps))
    disk.sections.push(tailsSection(atomic, node.space))
    disk.sections.push(deps.history)
    deps.past.journal = deps.history
    const { config, log, ports } = node
    const { keys } = deps.settings
    const secrets = new StoredSecrets({
      keys,
      log,
      secret32: () => ports.secret32(),
      requestSnapshot: () => disk.requestSnapshot(),
    })
    config.canStoreSecrets = keys.first !== undefined
    disk.addCatalog(
      'directives',
      directives.catalog,
      () => directives.adopt('restored CONFIG SET values from disk'),
      secrets,
    )
    disk.hasPeers = () => roles.hasPeers
    disk.log.onWake = () => deps.wake()
    disk.onFullChanged = () => {
      // Deferred, because a failed write reports this from inside the log.
      deps.soon(() => node.pause.run('data', () => this.#checkDisk()))
      deps.wake()
    }
    disk.log.onSynced = () => pool.context.onGateOpen()
    batches.log = disk.log
    pool.context.gate = this
    pool.isAccepting = false
    migrating.isSuspended = () => !this.#hasJoined || this.isWithdrawn
  }

  get synced(): number {
    return this.disk.log.synced
  }

  get syncing(): number {
    return this.disk.log.syncing
  }

  get isWithdrawn(): boolean {
    return this.disk.isWithdrawn
  }

  onRequest(verb: VerbSpec): void {
    if (verb === verbs.digests) this.failover.onQueried()
  }

  onGatedLinkClosed(): void {
    this.failover.onGatedLinkClosed()
  }

  /**
   * Returns the LSN that a frame must wait for. Without a router, nothing else delays replies to forwarded requests
   * until they are durable, so all frames wait. During a long script (`pause`) no log record can be closed, so no frame
   * waits. A withdrawn node sends nothing that the receiver would rely on.
   */
  lsnFor(waitsForDisk: boolean): number {
    const { pause, router } = this.#deps.node
    if (pause.isOn || this.isWithdrawn) return 0
    return waitsForDisk || router === null ? this.disk.log.requestSync() : this.#recoveredLsn
  }

  /**
   * Slot recovery counted this primary's own copy of the pulled keys toward the quorum, so replies must wait until that
   * copy is synced.
   */
  onRecovered(): void {
    this.#recoveredLsn = this.disk.log.requestSync()
  }

  get #roster(): Roster | null {
    return this.disk.manifest.current?.roll ?? null
  }

  /** The nodes that hold data of this node's mesh, according to its disk. */
  get holders(): readonly Holder[] {
    return this.#roster?.holders ?? []
  }

  /** Loads the disk. Peer links are refused until `done` is called. */
  load(done: () => void): void {
    const { busAddress: address, node, pool, settings, tombstones } = this.#deps
    const { hasTombstones, owner: former } = this.disk.manifest.current ?? {}
    const owner: DiskOwner = { id: settings.id, name: settings.name, address, layout: settings.layout }
    if (hasTombstones) node.space.tombstones = tombstones
    const load = (): void =>
      this.disk.load(owner, () => {
        this.#restore()
        this.#checkSyncMark()
        pool.isAccepting = true
        done()
      })
    if (former?.id !== owner.id || former.address === address) load()
    else this.#unlessRunningAt(former.address, load)
  }

  /** Detects a cloned disk, which has the original node's id and would push that node out of the mesh. */
  #unlessRunningAt(address: string, run: () => void): void {
    const { clock, pool } = this.#deps
    const link = pool.probe(address)
    const untilMs = clock.monotonicMs() + PROBE_MS
    const poll = (): void => {
      if (link.peerRefusal === 'identity')
        throw new DiskFailure(
          `the files in ${this.disk.stats.path} are a copy of those of the node at ${address}, which is running: give a new node an empty directory`,
        )
      if (link.state !== 'closed' && clock.monotonicMs() < untilMs) return clock.after(PROBE_POLL_MS, poll)
      link.close('dropped')
      run()
    }
    poll()
  }

  #restore(): void {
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

  /** A log that has lost its end is still a valid copy, but it no longer counts toward a majority of disks. */
  #checkSyncMark(): void {
    const { history, node } = this.#deps
    const { directory, log, manifest } = this.disk
    const mark = new SyncMark(directory, manifest.current!.salt)
    if (mark.lsn <= log.synced) {
      this.#syncMark = mark
      return
    }
    if (this.#roster?.isDamaged === false)
      node.log.warning(
        'the log has lost records that were synced: this node fetches them from the others. Check its disk',
        { path: directory.path, lastRecord: log.synced, syncedRecord: mark.lsn },
      )
    history.onDataDropped()
    // The mark is the only evidence until the log records that the history was discarded.
    log.whenSynced(() => (this.#syncMark = mark))
  }

  #updateSyncMark(): void {
    const { log } = this.disk
    const mark = this.#syncMark
    if (mark === undefined) return
    const mayBeWitness = log.syncsAlways && this.holders.length > 1
    if (mayBeWitness || mark.lsn > log.synced) mark.update(log.synced, this.#deps.clock.monotonicMs())
  }

  /** Calls `done` once the disk records that this node is about to leave the mesh (rule 5 in majority-rule.ts). */
  recordDeparture(done: () => void): void {
    const { history, membership } = this.#deps
    // Such a node has no mesh to notify.
    if (!membership.isRunning || membership.detachment !== undefined) return done()
    history.beginDeparture()
    this.disk.log.whenSynced(done)
  }

  /** Called once gossip has started. */
  onStarted(): void {
    if (this.#roster !== null) this.#deps.coldStart.begin()
  }

  /**
   * Must be called whenever the members may have changed, before slot recovery is notified. The stage 'written' means
   * that the mesh has accepted at least one write.
   */
  refreshRoster(): void {
    const { members, membership, node, coldStart, settings } = this.#deps
    const { agreement } = membership.generation
    const { state, status } = agreement
    if (this.disk.isLoading || (status !== 'up' && status !== 'leaving' && status !== 'exiting')) return
    const { meshId, stage } = membership.identity
    const inputs = [state.members, state.removals, state.settings, stage]
    if (meshId === NO_MESH_ID || inputs.every((item, at) => item === this.#rosterInputs[at])) return
    this.#rosterInputs = inputs
    const present = this.#membersOf(state)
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
    const ended = Array.from(state.removals, ([id, removal]) => ({ id, ...removal }))
    const roster: Roster = {
      meshId,
      isWritten: stage === 'written',
      generation: membership.self.generation,
      replicationFactor: members.replicationFactor,
      isDamaged: this.#roster?.isDamaged === true,
      holders,
      ended: ended.sort((a, b) => b.removedWallMs - a.removedWallMs).slice(0, REMOVED_MEMBERS_MAX),
      settings: Array.from(state.settings, ([name, setting]) => ({ name, ...setting })),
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

  #membersOf({ members }: MeshState): Holder[] {
    const { names } = this.#deps.eventLog
    return [...members.values()]
      .filter(({ status, upNumber }) => upNumber > 0 && status !== 'down')
      .map(({ address, generation, id, upNumber }) => ({
        id,
        name: names.of(id, address),
        address,
        generation,
        upNumber,
      }))
  }

  /** Applies the disk's condition. After a withdrawal, releases what is still waiting for the disk. */
  #checkDisk(): void {
    const { batches, pool } = this.#deps
    const { isLoading, log, manifest } = this.disk
    if (isLoading) return
    this.failover.refresh()
    if (!this.isWithdrawn) return
    if (log.synced >= this.#recoveredLsn) batches.commitWithoutLog()
    // A held frame can be neither sent nor skipped, so its link is replaced.
    if (log.stalledMs > HELD_FRAME_MS_MAX || manifest.isStuck) pool.context.closeGatedLinks()
  }

  onTick(): void {
    this.#checkDisk()
    this.#updateSyncMark()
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

  /** The previous mesh's keys are being dropped. Clearing the roster makes a restart drop any that remain on disk. */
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
