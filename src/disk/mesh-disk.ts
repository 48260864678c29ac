/**
 * Integrates persistence with the mesh: the settings, the sync mark, and what happens if the disk is bad. raft-disk.ts stores
 * the state of the shards.
 *
 * Also holds back frames that depend on state which is not synced yet, such as the reply to CONFIG SET. A held frame
 * blocks the later frames on its link, which to the protocols looks like a slow network. Replicated writes are not held, so that
 * all owners sync in parallel, and their acknowledgments wait outside the link.
 */

import type { MeshSettings } from '../mesh/membership/settings.ts'
import type { Catalog } from '../redis/scripting/catalog.ts'
import type { OutputGate } from '../transport/link-ports.ts'
import type { Pool } from '../transport/pool.ts'
import { DiskFailure } from './data-directory.ts'
import type { Disk } from './disk.ts'
import { DiskFailover, type DiskFailoverDeps } from './disk-failover.ts'
import type { DiskOwner } from './manifest.ts'
import type { RaftDisk } from './raft-disk.ts'
import type { Holder } from './roster.ts'
import { StoredSecrets } from './stored-secrets.ts'
import { SyncMark } from './sync-mark.ts'

export interface MeshDiskDeps extends DiskFailoverDeps {
  readonly pool: Pool
  readonly settings: MeshSettings
  readonly busAddress: string
  readonly directives: { readonly catalog: Catalog; adopt(cause: string): void }
  soon(run: () => void): void
  wake(): void
}

/** How long a node whose address has changed probes its previous address. */
const [PROBE_MS, PROBE_POLL_MS] = [1000, 20]

/** How long a withdrawn node lets a sync block its links. A disk that is merely full needs less. */
const HELD_FRAME_MS_MAX = 200

export class MeshDisk implements OutputGate {
  readonly disk: Disk
  readonly raftDisk: RaftDisk
  readonly failover: DiskFailover
  readonly #deps: MeshDiskDeps
  /** Undefined until the mark may be overwritten. */
  #syncMark: SyncMark | undefined

  constructor(deps: MeshDiskDeps, disk: Disk, raftDisk: RaftDisk) {
    const { directives, node, pool, roles } = deps
    this.#deps = deps
    this.disk = disk
    this.raftDisk = raftDisk
    this.failover = new DiskFailover(deps, disk)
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
    disk.log.onSynced = () => {
      pool.context.onGateOpen()
      raftDisk.onSynced()
    }
    pool.context.gate = this
    pool.isAccepting = false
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

  /** The nodes that hold data of this node's mesh, according to its disk. */
  get holders(): readonly Holder[] {
    return this.disk.manifest.current?.roll?.holders ?? []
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
    return waitsForDisk || router === null ? this.disk.log.requestSync() : 0
  }

  /** Loads the disk. Peer links are refused until `done` is called. */
  load(done: () => void): void {
    const { busAddress: address, settings } = this.#deps
    const former = this.disk.manifest.current?.owner
    const owner: DiskOwner = { id: settings.id, name: settings.name, address, layout: settings.layout }
    this.raftDisk.beforeLoad()
    const load = (): void => this.disk.load(owner, () => this.#restore(done))
    if (former?.id !== owner.id || former.address === address) load()
    else this.#unlessRunningAt(former.address, load)
  }

  flush(): void {
    this.raftDisk.beforeFlush()
    this.disk.log.flush()
  }

  onTick(): void {
    this.#checkDisk()
    this.#updateSyncMark()
    this.raftDisk.onTick()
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

  /** A log that has lost its end is still a valid copy, but it no longer counts toward a majority of disks. */
  #restore(done: () => void): void {
    const { node, pool } = this.#deps
    const { directory, log, manifest } = this.disk
    const mark = new SyncMark(directory, manifest.current!.salt)
    const hasLostRecords = mark.lsn > log.synced
    if (hasLostRecords && manifest.current!.roll?.isDamaged === false)
      node.log.warning(
        'the log has lost records that were synced: this node fetches them from the others. Check its disk',
        { path: directory.path, lastRecord: log.synced, syncedRecord: mark.lsn },
      )
    this.raftDisk.restore(hasLostRecords, () => {
      // The mark is the only evidence until the log records what Raft has concluded from it.
      if (hasLostRecords) log.whenSynced(() => (this.#syncMark = mark))
      else this.#syncMark = mark
      pool.isAccepting = true
      done()
    })
  }

  #updateSyncMark(): void {
    const { log } = this.disk
    const mark = this.#syncMark
    if (mark === undefined) return
    const mayBeWitness = log.syncsAlways && this.holders.length > 1
    if (mayBeWitness || mark.lsn > log.synced) mark.update(log.synced, this.#deps.clock.monotonicMs())
  }

  /** Applies the disk's condition. After a withdrawal, releases what is still waiting for the disk. */
  #checkDisk(): void {
    const { isLoading, log, manifest } = this.disk
    if (isLoading) return
    this.failover.refresh()
    if (!this.isWithdrawn) return
    // A held frame can be neither sent nor skipped, so its link is replaced.
    if (log.stalledMs > HELD_FRAME_MS_MAX || manifest.isStuck) this.#deps.pool.context.closeGatedLinks()
  }
}
