/**
 * Decides for each shard whether its primary may serve reads at level ONE without a read round.
 *
 * PROBLEM. A primary that is cut off may be replaced before it notices, and would then return an old value.
 *
 * RULES.
 *   1. A voter that has accepted the primary's claim votes for nobody else until their link fails (src/raft/shard.ts).
 *   2. The reply to a ping promises that the peer will not time the link out for a while (transport/failure-detector.ts).
 *   3. The lease lasts while the voters for which both hold are a majority with the primary. It is renewed unless the node is idle.
 *   4. Without the lease, the primary keeps serving, but reads wait for a round.
 *
 * EXAMPLE. A is an idle primary, and is cut off. B and C elect B, which acknowledges `SET k new`. A has noticed nothing when it
 * gets `GET k`, but its lease has lapsed. The read round fails, so the old value is never sent.
 */

import { type Member, nodeOf } from '../../../raft/member.ts'
import { reachedByQuorum } from '../../../raft/quorum.ts'
import type { Shard } from '../../../raft/shard.ts'
import type { NodeState } from '../../../redis/session/node-state.ts'
import type { PauseDetector } from '../../../runtime/scheduling/pause-detector.ts'
import { LEASE_MS } from '../../../runtime/scheduling/timings.ts'
import type { Pool } from '../../../transport/pool.ts'
import type { SlotRoles } from '../roles/slot-roles.ts'
import type { ShardMap } from '../shard-map.ts'

export interface PrimaryLeaseDeps {
  readonly node: NodeState
  readonly pauses: PauseDetector
  readonly roles: SlotRoles
  readonly pool: Pool
  readonly shards: ShardMap
}

const RENEW_INTERVAL_MS = 100

export class PrimaryLease {
  hasLapsed = false
  lastCheckMs: number
  readonly #deps: PrimaryLeaseDeps
  /** When the first lease ends. */
  #untilMs = Number.POSITIVE_INFINITY
  readonly #untilMsByShard = new Map<Shard, number>()
  #renewAtMs = Number.NEGATIVE_INFINITY

  constructor(deps: PrimaryLeaseDeps) {
    this.#deps = deps
    this.lastCheckMs = deps.pauses.checkedMs
    deps.pauses.subscribe({
      onSuspended: () => {
        deps.pool.discardGrace()
        this.update()
      },
    })
  }

  /** Called on each tick, and before the requests of a connection run. */
  check(): void {
    const { node, pauses, roles } = this.#deps
    pauses.check()
    const nowMs = (this.lastCheckMs = pauses.checkedMs)
    if (nowMs >= this.#renewAtMs && !node.idleMode.isOn) this.#renew()
    if (nowMs + LEASE_MS >= this.#untilMs) this.update()
    if (roles.isInTransition) roles.checkTransition(nowMs)
    this.hasLapsed = nowMs >= this.#untilMs
  }

  needsVotes(slot: number): boolean {
    if (!this.hasLapsed) return false
    return (
      this.lastCheckMs >= (this.#untilMsByShard.get(this.#deps.shards.at(slot)!) ?? Number.NEGATIVE_INFINITY)
    )
  }

  /** Whether the lease lasts longer than one that is granted to a replica now. */
  outlastsReplicaLease(): boolean {
    this.check()
    return this.lastCheckMs + LEASE_MS < this.#untilMs
  }

  onDisconnected(): void {
    this.onReconnected()
    this.#renew()
  }

  /** Raft learns of the change a moment later. Until then, it would vouch for a claim that has ended. */
  onReconnected(): void {
    if (this.#deps.shards.led.length === 0) return
    this.#untilMs = Number.NEGATIVE_INFINITY
    this.#untilMsByShard.clear()
  }

  /** Recomputes the leases. Call after a change of role, voters or links. */
  update(): void {
    this.#untilMs = Number.POSITIVE_INFINITY
    this.#untilMsByShard.clear()
    for (const shard of this.#deps.shards.all) {
      if (shard.primary === null) continue
      const untilMs = reachedByQuorum(shard.state.configuration, (voter) =>
        this.#promisedUntilMs(shard, voter),
      )
      this.#untilMsByShard.set(shard, untilMs)
      this.#untilMs = Math.min(this.#untilMs, untilMs)
    }
    this.hasLapsed = this.lastCheckMs >= this.#untilMs
  }

  #promisedUntilMs({ primary, state }: Shard, voter: Member): number {
    if (voter === state.host.self) return Number.POSITIVE_INFINITY
    return primary!.hasAcceptedClaim(voter)
      ? this.#deps.pool.graceUntilMs(nodeOf(voter))
      : Number.NEGATIVE_INFINITY
  }

  #renew(): void {
    const { pool, roles, shards } = this.#deps
    this.#renewAtMs = this.lastCheckMs + RENEW_INTERVAL_MS
    const peerIds = shards.led.flatMap(({ descriptor }) => roles.peersOf(descriptor.slots.first))
    for (const id of new Set(peerIds)) pool.renewGrace(id)
  }
}
