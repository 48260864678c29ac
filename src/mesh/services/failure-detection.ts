/**
 * Supports the failure detectors of a node's links (transport/failure-detector.ts): exchanges their UDP probes, and
 * chooses the peers to monitor closely and the timeout for each.
 *
 * The timeout is `failover-timeout`, and at least `cross-dc-acceptable-pause` for a peer in another data center. A
 * stalled process cannot be distinguished from a dead one until it returns. If it returns quickly, its machine is
 * probably throttled or swapping and will stall again, so its timeout is doubled for a while.
 */

import type { Membership } from '../../../gossip/index.ts'
import type { NodeState } from '../../redis/session/node-state.ts'
import type { MeshClock } from '../../runtime/scheduling/clock.ts'
import { LINK_SILENCE_MS } from '../../runtime/scheduling/timings.ts'
import type { MeshDatagrams } from '../../transport/datagrams.ts'
import type { DetectorPorts } from '../../transport/failure-detector.ts'
import type { PeerIdentity } from '../../transport/link-ports.ts'
import type { Pool } from '../../transport/pool.ts'
import { decodeProbe, encodeProbe } from '../../transport/probe-datagram.ts'
import type { PeerStatuses } from '../membership/peer-status.ts'
import type { MeshSettings } from '../membership/settings.ts'
import { dcOf } from '../membership/settings.ts'
import type { MeshReplication } from '../replication/mesh-replication.ts'
import type { MeshBusy } from './busy.ts'

export interface FailureDetectionDeps {
  readonly clock: MeshClock
  readonly membership: Membership
  readonly node: NodeState
  readonly peerStatuses: PeerStatuses
  readonly pool: Pool
  readonly replication: MeshReplication
  readonly settings: MeshSettings
  readonly busy: MeshBusy
  readonly datagrams: MeshDatagrams
  /** Whether a client of this node is blocked on the peer, or a client of the peer on this node. */
  hasBlockedClients(peerId: string): boolean
}

/** What is known about one process of a peer. */
interface PeerHistory {
  readonly generation: number
  timedOutMs: number
  raisedTimeoutMs: number
  raisedUntilMs: number
}

/** A timeout was a false alarm if the same process reconnects within this time. */
const FALSE_ALARM_MS = 2000
export const RAISED_FOR_MS = 600_000

export class FailureDetection implements DetectorPorts {
  readonly #deps: FailureDetectionDeps
  /** Has entries only for known members that have timed out. */
  readonly #histories = new Map<string, PeerHistory>()

  constructor(deps: FailureDetectionDeps) {
    this.#deps = deps
  }

  timeoutMs(peerId: string): number {
    const { clock, node, peerStatuses, settings } = this.#deps
    const history = this.#histories.get(peerId)
    const isRaised = history !== undefined && clock.monotonicMs() < history.raisedUntilMs
    const peer = peerStatuses.get(peerId)
    const isCrossDc = peer !== undefined && dcOf(peer.record.roles) !== dcOf(settings.roles)
    return Math.max(
      node.config.number('failover-timeout'),
      isCrossDc ? node.config.number('cross-dc-acceptable-pause') : 0,
      isRaised ? history.raisedTimeoutMs : 0,
    )
  }

  hasWatchdogFor({ id }: PeerIdentity): boolean {
    return this.#deps.busy.hasWatchdogFor(id)
  }

  /** A node that is still starting stalls more than any other, and no client is waiting for it to be replaced. */
  shouldWatch(peerId: string): boolean {
    const { busy, peerStatuses } = this.#deps
    return peerStatuses.mayBePrimary(peerId) && !busy.isBusy(peerId)
  }

  dependsOn(peerId: string): boolean {
    return this.#deps.replication.sharesShardWith(peerId) || this.#deps.hasBlockedClients(peerId)
  }

  sendProbe(peer: PeerIdentity, sequence: number, isReply = false): void {
    const { datagrams, settings } = this.#deps
    // Without the peer's key, the datagram would be tunneled through the link that it is meant to bypass.
    if (datagrams.areSealed && datagrams.keyFor(peer.id) === undefined) return
    datagrams.send(
      peer.address,
      encodeProbe({ isReply, sequence, senderId: settings.id, receiverId: peer.id }),
    )
  }

  /** Returns false if the datagram is neither a probe nor a reply. */
  onDatagram(bytes: Uint8Array): boolean {
    const probe = decodeProbe(bytes)
    if (probe === undefined) return false
    const { clock, membership, pool, settings } = this.#deps
    if (probe.receiverId !== settings.id) {
      // Gossip counts its misdirected packets in the same way.
      membership.messenger.counters.dropped.undecryptable++
      return true
    }
    const link = pool.upLink(probe.senderId)
    // Without a link, there is no reply: the sender's connection is dead, and the sooner it closes it the better.
    if (link?.detector === undefined) return true
    if (probe.isReply) link.detector.onProbeReply(clock.monotonicMs(), probe.sequence)
    else {
      pool.context.onWatched()
      this.sendProbe(link.peer, probe.sequence, true)
    }
    return true
  }

  onTimeout({ generation, id }: PeerIdentity): void {
    if (this.#deps.peerStatuses.get(id) === undefined) return
    const timedOutMs = this.#deps.clock.monotonicMs()
    const history = this.#histories.get(id)
    if (history !== undefined) history.timedOutMs = timedOutMs
    else this.#histories.set(id, { generation, timedOutMs, raisedTimeoutMs: 0, raisedUntilMs: 0 })
  }

  onLinkUp({ generation, id }: PeerIdentity): void {
    const { clock, node, peerStatuses } = this.#deps
    const history = this.#histories.get(id)
    if (history?.generation !== generation) return this.forget(id)
    const nowMs = clock.monotonicMs()
    if (nowMs - history.timedOutMs > FALSE_ALARM_MS) return
    history.timedOutMs = Number.NEGATIVE_INFINITY
    history.raisedTimeoutMs = Math.min(LINK_SILENCE_MS, 2 * this.timeoutMs(id))
    history.raisedUntilMs = nowMs + RAISED_FOR_MS
    node.log.notice('a node was briefly unresponsive: its failover timeout is raised for ten minutes', {
      node: peerStatuses.get(id)?.nodeMeta.name || id,
      ms: history.raisedTimeoutMs,
    })
  }

  forget(id: string): void {
    this.#histories.delete(id)
  }
}
