/**
 * Takes a node out of replication while its disk is slow, hung or full, and brings it back afterward.
 *
 * PROBLEM. Such a node replies to every ping, so no failure detector replaces it. As a primary it commits nothing. As
 * a replica it accumulates writes that it cannot store, and a frame that waits for its disk blocks the whole link.
 * Exiting would not help: the node may be needed for a quorum later, and it would restart on the same disk.
 *
 * RULES.
 *   1. Each node classifies its own disk (disk-monitor.ts), and announces the condition through gossip.
 *   2. If owners with better disks form a quorum (participation.ts), the node WITHDRAWS. It stops being a candidate for
 *      primary, is sent no writes, and refuses requests whose replies would wait for its disk. It remains a member and
 *      forwards its clients' requests. It first waits briefly, in case the other disks have the same problem.
 *   3. Its log has no gaps: it logs everything that it applies, and acknowledges only what is durable. To its shards it
 *      is an ordinary lagging replica. Safety therefore never depends on these rules or their timing.
 *   4. A slow or full disk is better than none. The node is a replica again as soon as a quorum needs it.
 *      Frames then wait for a slow disk again. While that breaks its links, the node reports that it does not serve.
 *   5. Once the disk is healthy, a probation begins (scheduling/probation.ts). Halfway through, the node becomes a replica and
 *      catches up, which tests the disk under load at no cost to clients. At the end it may be primary again.
 *   6. A stalled disk cannot help under rule 4. After as long as it takes to remove a dead node, the node EXCLUDES
 *      itself from the placement (membership/excluded-nodes.ts), until it is a replica again under rule 5. Both are
 *      ordinary changes of owners. This requires a member that can replace it, so the number of copies never falls.
 *
 * EXAMPLE. A is the primary of A, B and C, and its syncs start to take five seconds.
 *    0.0 s  A client writes. B and C sync the write and acknowledge it. A waits for its own sync.
 *    1.0 s  A announces a slow disk. B and C announce nothing.
 *    1.5 s  A withdraws. B and C are a quorum without it, so the client gets OK. B is elected, and keeps hints for A.
 *   14.0 s  If there is a standby, A gives up its slots, and the standby copies them from B and C.
 *   60.0 s  The disk recovers, which A notices by syncing empty records.
 *   63.0 s  A receives writes again, and fetches those that it missed.
 *   66.0 s  A is ready, and B hands the primary role back without a client error.
 */

import { stableAfterFor } from '../../gossip/index.ts'
import { splitBrainSettings } from '../config/split-brain.ts'
import type { MeshMembers } from '../mesh/membership/members.ts'
import type { PeerStatuses } from '../mesh/membership/peer-status.ts'
import type { SlotRoles } from '../mesh/replication/roles/slot-roles.ts'
import { NO_PRIMARY } from '../mesh/replication/roles/slot-roles.ts'
import type { MeshEventLog } from '../mesh/services/event-log.ts'
import { hasMajority } from '../raft/majority.ts'
import type { DiskCondition } from '../redis/session/disk.ts'
import type { NodeState } from '../redis/session/node-state.ts'
import type { MeshClock } from '../runtime/scheduling/clock.ts'
import { Probation } from '../runtime/scheduling/probation.ts'
import type { Disk } from './disk.ts'
import { DiskMonitor } from './disk-monitor.ts'
import {
  type Participation,
  participationOf,
  REPLICA_ONLY,
  UNRESTRICTED,
  WITHDRAWN,
} from './participation.ts'

export interface DiskFailoverDeps {
  readonly clock: MeshClock
  readonly members: MeshMembers
  readonly node: NodeState
  readonly peerStatuses: PeerStatuses
  readonly roles: SlotRoles
  readonly selfId: string
  readonly eventLog: MeshEventLog
  /** Numbers of slots: those of which this node has no complete copy, and those in which it lags. */
  readonly copies: { readonly missingCount: number; readonly laggingCount: number }
}

/** Time for the announcements of other nodes to arrive (rule 2). */
const GRACE_MS = 500
/** How long the loss of a link counts as recent. It covers a reconnection through a relay and the next timeout. */
const LINK_LOSS_MS = 5000
const NEVER = Number.POSITIVE_INFINITY

export class DiskFailover {
  readonly monitor: DiskMonitor
  readonly #deps: DiskFailoverDeps
  readonly #disk: Disk
  readonly #probation = new Probation('bad-disk')
  #participation: Participation = UNRESTRICTED
  #graceEndMs = NEVER
  #stalledSinceMs = NEVER
  #linkLostMs = Number.NEGATIVE_INFINITY

  constructor(deps: DiskFailoverDeps, disk: Disk) {
    this.#deps = deps
    this.#disk = disk
    this.monitor = new DiskMonitor(disk)
  }

  /** Called when a link closes while its frames are waiting for the disk. */
  onGatedLinkClosed(): void {
    // An unrestricted node has no peer with a better disk, so its clients would gain nothing by leaving.
    if (this.#participation === REPLICA_ONLY && this.monitor.condition === 'slow')
      this.#linkLostMs = this.#deps.clock.monotonicMs()
  }

  /** Whether the disk makes links time out, which fails the requests that this node forwards on them (rule 4). */
  get isBreakingLinks(): boolean {
    if (this.#participation === WITHDRAWN || this.monitor.condition !== 'slow') return false
    return this.#deps.clock.monotonicMs() - this.#linkLostMs < LINK_LOSS_MS
  }

  refresh(): void {
    const nowMs = this.#deps.clock.monotonicMs()
    this.monitor.poll(nowMs)
    if (this.monitor.condition !== 'ok') this.#probation.onSymptom(nowMs)
    const target = this.#target(nowMs)
    if (target < this.#participation) this.#restrict(target, nowMs)
    else {
      this.#graceEndMs = NEVER
      if (target !== WITHDRAWN && this.#participation !== UNRESTRICTED) this.#rejoin(target, nowMs)
    }
    this.#announce()
    this.#updateExclusion(nowMs)
  }

  /** Rule 6. */
  #updateExclusion(nowMs: number): void {
    const { eventLog, members, selfId } = this.#deps
    const { condition } = this.monitor
    const isWithdrawn = this.#participation === WITHDRAWN
    const isStalled = isWithdrawn && condition === 'stalled'
    this.#stalledSinceMs = isStalled ? Math.min(this.#stalledSinceMs, nowMs) : NEVER
    if (members.isExcluded(selfId)) {
      if (condition === 'ok' && !isWithdrawn) members.setExcluded(false)
    } else if (isStalled && this.#isExclusionDue(nowMs) && members.setExcluded(true))
      eventLog.report(
        'warning',
        'disk-bad',
        `the disk of ${this.#disk.directory.path} is still stalled, so this node gives up its slots until it recovers. Check the disk and its free space`,
      )
  }

  #isExclusionDue(nowMs: number): boolean {
    const { members, node, peerStatuses, roles, selfId } = this.#deps
    const evictMs =
      node.config.number('dead-timeout') +
      stableAfterFor(members.agreed.size, splitBrainSettings(node.config))
    if (!members.isUp || nowMs - this.#stalledSinceMs < evictMs) return false
    const hasCaughtUp = (id: string): boolean => peerStatuses.mayBePrimary(id)
    if ([...members.agreed.keys()].filter(hasCaughtUp).length < members.replicationFactor) return false
    // Without a quorum, the new owners could not recover the slots, and this node's copy would no longer be complete.
    return roles.lists.all.every((owners) => !owners.includes(selfId) || hasMajority(owners, hasCaughtUp))
  }

  #condition(): DiskCondition {
    const { condition } = this.monitor
    return condition === 'ok' && this.#participation !== UNRESTRICTED ? 'recovering' : condition
  }

  #target(nowMs: number): Participation {
    const condition = this.#condition()
    const progress = this.#probation.progressAt(nowMs)
    if (condition === 'ok' || progress >= 1) return UNRESTRICTED
    const target = this.#compareWithPeers(condition)
    if (target !== WITHDRAWN || condition === 'stalled') return target
    const isTestingDisk =
      condition === 'recovering' && (progress >= 1 / 2 || this.#participation === REPLICA_ONLY)
    return isTestingDisk ? REPLICA_ONLY : WITHDRAWN
  }

  #compareWithPeers(condition: DiskCondition): Participation {
    const { peerStatuses, roles, selfId } = this.#deps
    return participationOf(
      {
        selfId,
        lists: roles.lists.all,
        isReachable: (id) => peerStatuses.mayHold(id),
        hasCaughtUp: (id) => peerStatuses.mayBePrimary(id),
        conditionOf: (id) => (id === selfId ? condition : peerStatuses.diskOf(id).condition),
      },
      this.#participation,
    )
  }

  #restrict(target: Participation, nowMs: number): void {
    this.#graceEndMs = Math.min(this.#graceEndMs, nowMs + GRACE_MS)
    // A full primary is refusing writes. One that was blocked may have been replaced, and must not take over again.
    const isUrgent = this.#participation === UNRESTRICTED && (this.#disk.isFull || this.monitor.hasBlocked)
    if (nowMs < this.#graceEndMs && !isUrgent) return
    this.#probation.onDemoted(nowMs)
    this.#participation = target
    const { directory, isFull } = this.#disk
    const consequence = target === WITHDRAWN ? 'stores no writes' : 'is not a primary'
    this.#deps.eventLog.report(
      'warning',
      'disk-bad',
      `the disk of ${directory.path} is ${isFull ? 'full' : this.#condition()}, so this node ${consequence} until it recovers. Check the disk and its free space`,
    )
  }

  #rejoin(target: Participation, nowMs: number): void {
    const { copies, eventLog, roles } = this.#deps
    const isHealthy = this.monitor.condition === 'ok'
    this.#participation = REPLICA_ONLY
    this.#announce()
    if (isHealthy) this.#probation.onReturned(nowMs)
    // An election would fetch the missed writes too, but clients would have to wait for it.
    const isBehind = copies.laggingCount + copies.missingCount > 0 && !roles.roles.includes(NO_PRIMARY)
    if (target !== UNRESTRICTED || isBehind) return
    this.#participation = UNRESTRICTED
    const reason = isHealthy ? 'its disk has recovered' : 'no other owner has a better disk'
    eventLog.report('notice', 'disk-rejoined', `this node has rejoined replication: ${reason}`)
  }

  #announce(): void {
    const { copies, eventLog, members } = this.#deps
    const disk = this.#disk
    const condition = this.#condition()
    const isWithdrawn = this.#participation === WITHDRAWN
    const hasSteppedDown = this.#participation !== UNRESTRICTED
    const isUnchanged = isWithdrawn === disk.isWithdrawn && hasSteppedDown === disk.hasSteppedDown
    if (isUnchanged && condition === disk.condition) return
    const isReturning = disk.hasSteppedDown && !hasSteppedDown
    if (
      condition === 'stalled' &&
      disk.condition !== 'stalled' &&
      this.#compareWithPeers(condition) === UNRESTRICTED
    )
      eventLog.report(
        'warning',
        'disk-bad',
        `the disk of ${disk.directory.path} is stalled, and no other node can take its place, so writes fail until it recovers. Check the disk and its free space`,
      )
    disk.condition = condition
    disk.isWithdrawn = isWithdrawn
    disk.hasSteppedDown = hasSteppedDown
    members.announceDisk({ condition, isWithdrawn })
    if (isReturning && members.isUp && copies.missingCount === 0) members.markCaughtUp()
  }
}
