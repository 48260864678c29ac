/**
 * Mesh disk [Machine]: what a disk changes for a member. It keeps the roll in the manifest (roll-call.ts), and holds back the frames
 * that tell a peer of something which is not synced yet.
 *
 * Such a frame waits in its link, and the frames behind it too: for the protocols that is only a slow network. Effects do not wait,
 * so that all owners sync side by side. Acknowledgements wait apart from the link (effect-frames.ts), and so does the primary's own
 * vote for a batch (batch.ts).
 */
import { type MeshState, NO_MESH_ID } from '../../gossip/index.ts'
import type { Disk } from '../disk/disk.ts'
import { DiskFailure } from '../disk/folder.ts'
import type { DiskOwner } from '../disk/manifest.ts'
import { ENDED_MAX, HOLDERS_MAX, type Holder, type Roll } from '../disk/roll.ts'
import { removalsSection } from '../disk/sections.ts'
import type { Catalog } from '../scripting/catalog.ts'
import type { Tombstones } from '../store/tombstones.ts'
import type { OutputGate } from '../transport/link-ports.ts'
import { tailsSection, termsSection } from './disk-sections.ts'
import type { MeshEventLog } from './event-log.ts'
import type { MeshParts } from './parts.ts'
import { isReleased, type RollCall, rememberedOf } from './roll-call.ts'
import { StoredSecrets } from './stored-secrets.ts'

export interface MeshDiskParts extends MeshParts {
  readonly tombstones: Tombstones
  readonly rollCall: RollCall
  readonly eventLog: MeshEventLog
  readonly busAddress: string
  readonly directives: { readonly catalog: Catalog; adopt(cause: string): void }
}

/** How long a node that has moved tries to reach its former address. */
const [PROBE_MS, PROBE_LOOK_MS] = [1000, 20]

export class MeshDisk implements OutputGate {
  readonly disk: Disk
  readonly #parts: MeshDiskParts
  /** This node has been a member since it started. */
  #hasJoined = false
  /** What the roll was made from last. */
  #seen: readonly unknown[] = []
  #isShrinking = false
  /** Until this record is synced, all frames wait. */
  #recoveredTicket = 0

  constructor(parts: MeshDiskParts, disk: Disk) {
    const { batches, directives, members, node, pool, replication, roles, tombstones } = parts
    this.#parts = parts
    this.disk = disk
    disk.sections.push(removalsSection(node.space, tombstones))
    disk.sections.push(termsSection(parts))
    disk.sections.push(tailsSection(replication.atomic, node.space))
    const { config, log, ports } = node.state
    const { keys } = parts.settings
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
    disk.onFullChanged = disk.log.onWake = () => parts.wake()
    disk.log.onSynced = () => pool.context.onGateOpen()
    batches.log = disk.log
    pool.context.gate = this
    pool.isAccepting = false
    replication.migrating.isJoining = () => !this.#hasJoined
    members.onReleased = (id) => this.#release(id)
  }

  get synced(): number {
    return this.disk.log.synced
  }

  get syncing(): number {
    return this.disk.log.syncing
  }

  /** Without a router, no barrier holds the replies to forwarded requests. During a long script no record can end. */
  ticketFor(waitsForDisk: boolean): number {
    const { pause, router } = this.#parts.node.state
    if (pause.isOn) return 0
    return waitsForDisk || router === null ? this.disk.log.requestSync() : this.#recoveredTicket
  }

  /** This primary has counted its own copy of what it has pulled. No reply may build on that before it is synced. */
  onRecovered(): void {
    this.#recoveredTicket = this.disk.log.requestSync()
  }

  get #roll(): Roll | null {
    return this.disk.manifest.current?.roll ?? null
  }

  /** The nodes that hold data of this node's mesh, according to its disk. */
  get holders(): readonly Holder[] {
    return this.#roll?.holders ?? []
  }

  /** Loads the disk. Until `done`, no peer gets a link. */
  load(done: () => void): void {
    const { busAddress: address, node, pool, settings, tombstones } = this.#parts
    const { hasTombstones, owner: former } = this.disk.manifest.current ?? {}
    const owner: DiskOwner = { id: settings.id, name: settings.name, address, layout: settings.layout }
    if (hasTombstones) node.space.tombstones = tombstones
    const load = (): void =>
      this.disk.load(owner, () => {
        this.#restore()
        pool.isAccepting = true
        done()
      })
    if (former?.id !== owner.id || former.address === address) load()
    else this.#unlessRunningAt(former.address, load)
  }

  /** A copy of a disk has the id of its original, and would push that node out of the mesh. */
  #unlessRunningAt(address: string, run: () => void): void {
    const { clock, pool } = this.#parts
    const link = pool.probe(address)
    const untilMs = clock.monotonicMs() + PROBE_MS
    const look = (): void => {
      if (link.turnedAway === 'identity')
        throw new DiskFailure(
          `the files in ${this.disk.figures.path} are a copy of those of the node at ${address}, which is running: give a new node an empty directory`,
        )
      if (link.state !== 'closed' && clock.monotonicMs() < untilMs) return clock.after(PROBE_LOOK_MS, look)
      link.close('dropped')
      run()
    }
    look()
  }

  #restore(): void {
    const { eventLog, membership, node } = this.#parts
    const roll = this.#roll
    if (roll === null) {
      // The node has ended before its first mesh was on the disk, so it has confirmed none of these keys.
      if (node.space.keyCount.some((count) => count > 0)) node.space.reset()
      return
    }
    for (const { id, name } of roll.holders) eventLog.names.remember(id, name)
    membership.restore(roll, rememberedOf(roll.settings, roll.ended))
  }

  /** Gossip has started. */
  onStarted(): void {
    if (this.#roll !== null) this.#parts.rollCall.begin()
  }

  /** Call it whenever members may have changed, and before slot recovery hears of that. */
  look(): void {
    const { members, membership, node, rollCall, settings } = this.#parts
    const { agreement } = membership.life
    const { state, status } = agreement
    if (this.disk.isLoading || (status !== 'up' && status !== 'leaving' && status !== 'exiting')) return
    const { meshId, stage } = membership.identity
    const seen = [state.members, state.removals, state.settings, stage]
    if (meshId === NO_MESH_ID || seen.every((one, at) => one === this.#seen[at])) return
    this.#seen = seen
    const present = this.#membersOf(state)
    const former = [...(this.#roll?.holders ?? []), ...rollCall.holders].filter(
      (holder) =>
        !present.some(({ id }) => id === holder.id) && !isReleased(holder, state.removals.get(holder.id)),
    )
    const holders = [...present, ...new Map(former.map((one) => [one.id, one])).values()].slice(
      0,
      HOLDERS_MAX,
    )
    if (!this.#hasJoined) this.#onJoined(holders.map(({ id }) => id).filter((id) => id !== settings.id))
    const ended = Array.from(state.removals, ([id, removal]) => ({ id, ...removal }))
    const roll: Roll = {
      meshId,
      isWritten: stage === 'written',
      birth: membership.self.birth,
      replicationFactor: members.replicationFactor,
      isDamaged: this.#roll?.isDamaged === true,
      holders,
      ended: ended.sort((a, b) => b.removedWallMs - a.removedWallMs).slice(0, ENDED_MAX),
      settings: Array.from(state.settings, ([name, setting]) => ({ name, ...setting })),
    }
    const hasTombstones = members.hasOthers || node.space.tombstones !== null
    const { manifest, log } = this.disk
    if (
      hasTombstones === manifest.current!.hasTombstones &&
      JSON.stringify(roll) === JSON.stringify(this.#roll)
    )
      return
    manifest.save({ roll, hasTombstones }, log.hold())
  }

  /** Rule 3 of the roll call. */
  #onJoined(otherIds: readonly string[]): void {
    const { membership, replication, rollCall, settings } = this.#parts
    this.#hasJoined = true
    rollCall.end()
    membership.mayFound = true
    if (otherIds.length > 0) replication.past.addEarliest([settings.id, ...otherIds])
  }

  #membersOf({ members }: MeshState): Holder[] {
    const { names } = this.#parts.eventLog
    return [...members.values()]
      .filter(({ status, upNumber }) => upNumber > 0 && status !== 'down')
      .map(({ address, birth, id, upNumber }) => ({
        id,
        name: names.of(id, address),
        address,
        birth,
        upNumber,
      }))
  }

  onTick(): void {
    this.look()
    const { members, replication } = this.#parts
    const roll = this.#roll
    if (roll === null || this.#isShrinking || !members.isUp || !members.isReady) return
    const isMember = ({ id }: Holder): boolean => members.isMember(id)
    if (!roll.isDamaged && roll.holders.every(isMember)) return
    if (!replication.hasRecovered || replication.atomic.tails.late.byScope.size > 0) return
    const gone = roll.holders.filter((holder) => !isMember(holder))
    this.#isShrinking = true
    this.disk.log.whenSynced(() => {
      this.#isShrinking = false
      const isGone = (holder: Holder): boolean =>
        gone.some(({ birth, id }) => id === holder.id && birth === holder.birth)
      this.#change((now) => ({ isDamaged: false, holders: now.holders.filter((one) => !isGone(one)) }))
    })
  }

  /** An operator has given up the data of this node. False: the roll call does not wait for it. */
  #release(id: string): boolean {
    const { clock, meshTime, rollCall } = this.#parts
    const holder = [...rollCall.holders, ...(this.#roll?.holders ?? [])].find((one) => one.id === id)
    if (holder === undefined) return false
    const life = {
      id,
      birth: holder.birth,
      removedWallMs: meshTime.nowMs() ?? clock.wallMs(),
      address: '',
      hasLeft: false,
    } as const
    this.#change(({ ended, holders }) => ({
      holders: holders.filter((one) => one.id !== id),
      ended: [life, ...ended.filter((one) => one.id !== id)].slice(0, ENDED_MAX),
    }))
    return true
  }

  #change(changeOf: (roll: Roll) => Partial<Roll>): void {
    const roll = this.#roll
    if (roll !== null) this.disk.manifest.save({ roll: { ...roll, ...changeOf(roll) } }, () => {})
  }

  /** The keys of the former mesh are removed. A start without a roll drops any that are still on the disk. */
  onMeshChanged(): void {
    const { membership, rollCall } = this.#parts
    this.#hasJoined = false
    this.#seen = []
    rollCall.end()
    membership.mayFound = true
    this.disk.manifest.save({ roll: null }, this.disk.log.hold())
  }
}
