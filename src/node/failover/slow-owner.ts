/**
 * Keeps a slow or unstable node from being a primary. Rules 1 and 5 apply only in sharded mode, because single-primary
 * mode moves the preferred primary instead (automatic-failover.ts).
 *
 * Problem: such a node replies just often enough to stay a member. Each time it returns, it takes its slots back, and
 * stalls again. If its round trips exceed the deadlines of an election, it blocks the other owners without ever serving.
 *
 * Rules:
 * 1. A node is slow if its round trip to most of the owners that it reaches stays above half a second for 5 s, or if it has
 *    three outages less than 20 s apart. An outage is a pause of the process, or the loss of its links to a majority of the
 *    owners. A long command is not an outage, because it would follow the role.
 * 2. The node announces this through gossip, so that all nodes rank it alike: after the other owners of each slot. It
 *    remains a replica, and is the primary if no other owner can be. A slow primary does not hand over to another slow node.
 * 3. It regains its rank after a probation (scheduling/probation.ts).
 * 4. In either mode, an owner is also slow if for 5 s it has a slow link, but no links to a majority. Its relayed
 *    handshakes time out, so the majority has replaced it, while its neighbors would keep sending it their requests.
 * 5. Fast links to a majority are not enough, because each slot has its own quorum. A node is also slow if for 10 s it
 *    has more slow links than a quorum can spare, or any while it is still copying slots. Links to nodes that are slow
 *    themselves do not count, and the longer wait lets those announce it first.
 *
 * Example: a CPU quota stops A for 2.5 s at a time. After the first two stops, B hands A's slots back. After the third,
 * A announces that it is slow, and B keeps them until the quota has been raised.
 */
import type { MeshEventLog } from '../../mesh/services/event-log.ts'
import type { MeshServices } from '../../mesh/services/services.ts'
import { majorityOf } from '../../raft/majority.ts'
import { Probation } from '../../runtime/scheduling/probation.ts'

export interface SlowOwnerDeps
  extends Pick<
    MeshServices,
    'replication' | 'members' | 'node' | 'pauses' | 'peerStatuses' | 'pool' | 'roles' | 'selfId'
  > {
  readonly eventLog: MeshEventLog
}

/** A forwarded request can take four round trips, and times out after a few seconds. */
const ROUND_TRIP_MS_MAX = 500
const SLOW_AFTER_MS = 5000
const SLOW_LINKS_AFTER_MS = 2 * SLOW_AFTER_MS
const PAUSE_MS_MIN = 700
const OUTAGES_MAX = 3
const OUTAGE_GAP_MS_MAX = 20_000

type Connectivity = 'fast' | 'slow' | 'lost'

export class SlowOwner {
  readonly #deps: SlowOwnerDeps
  readonly #probation = new Probation('slow-node')
  #lastFastMs = 0
  #lastFastQuorumsMs = 0
  #lastTickMs = 0
  #cutOffMs = 0
  #cutOffUntilMs = Number.NEGATIVE_INFINITY
  #outages = 0
  #wasLost = false
  #lastOutageMs = Number.NEGATIVE_INFINITY

  constructor(deps: SlowOwnerDeps) {
    this.#deps = deps
  }

  onTick(nowMs: number): void {
    const { node, pauses, peerStatuses, roles, selfId } = this.#deps
    const isRanked = !roles.isSinglePrimary && roles.table.members.includes(selfId)
    const connectivity = isRanked ? this.#connectivity : 'fast'
    const { lateMs } = pauses
    const hasPaused = isRanked && lateMs >= PAUSE_MS_MIN && !pauses.wasBusy(lateMs)
    if (hasPaused || (connectivity === 'lost' && !this.#wasLost)) this.#onOutage(nowMs)
    this.#wasLost = connectivity === 'lost'
    const hasSlowQuorum = isRanked && connectivity === 'fast' && this.#hasSlowQuorum
    // An idle node rarely pings, so one slow round trip would count for too long.
    const areSamplesStale = node.idleMode.isOn || lateMs >= PAUSE_MS_MIN
    if (connectivity !== 'slow' || areSamplesStale) this.#lastFastMs = nowMs
    if (!hasSlowQuorum || areSamplesStale) this.#lastFastQuorumsMs = nowMs
    if (connectivity === 'slow' || hasSlowQuorum) this.#probation.onSymptom(nowMs)
    if (nowMs - this.#lastOutageMs >= OUTAGE_GAP_MS_MAX) this.#outages = 0
    const isSlow = peerStatuses.isLocalSlow
      ? this.#probation.progressAt(nowMs) < 1
      : this.#outages >= OUTAGES_MAX ||
        nowMs - this.#lastFastMs >= SLOW_AFTER_MS ||
        nowMs - this.#lastFastQuorumsMs >= SLOW_LINKS_AFTER_MS
    this.#trackCutOff(nowMs)
    this.#setSlow((isSlow && !roles.isSinglePrimary) || nowMs < this.#cutOffUntilMs, nowMs)
  }

  /** Rule 4. The time counts down instead of restarting, because a handshake may briefly succeed at one end only. */
  #trackCutOff(nowMs: number): void {
    const elapsedMs = Math.min(PAUSE_MS_MIN, nowMs - this.#lastTickMs)
    const totalMs = this.#cutOffMs + (this.#isCutOff ? elapsedMs : -elapsedMs)
    this.#lastTickMs = nowMs
    this.#cutOffMs = Math.max(0, Math.min(SLOW_AFTER_MS, totalMs))
    if (totalMs > SLOW_AFTER_MS) this.#cutOffUntilMs = nowMs + this.#probation.lengthMs
  }

  get #isCutOff(): boolean {
    const { pool, roles, selfId } = this.#deps
    if (!roles.table.members.includes(selfId) || this.#connectivity !== 'lost') return false
    return pool.neighbors().some(({ roundTrip }) => roundTrip.latestMs > ROUND_TRIP_MS_MAX)
  }

  /** Rule 5. */
  get #hasSlowQuorum(): boolean {
    const { replication, peerStatuses, pool, roles } = this.#deps
    const { copies, members } = roles.table
    let slowCount = 0
    for (const id of members) {
      const roundTripMs = pool.upLink(id)?.roundTrip.latestMs ?? 0
      if (roundTripMs > ROUND_TRIP_MS_MAX && !peerStatuses.isSlow(id)) slowCount++
    }
    // Both ends see a single slow link alike, so demoting them would gain nothing.
    const spareCount = Math.max(1, copies - majorityOf(copies))
    return slowCount > (replication.missingCount > 0 ? 0 : spareCount)
  }

  #setSlow(isSlow: boolean, nowMs: number): void {
    if (isSlow === this.#deps.peerStatuses.isLocalSlow) return
    if (isSlow) this.#probation.onDemoted(nowMs)
    else this.#probation.onReturned(nowMs)
    this.#announce(isSlow)
  }

  #onOutage(nowMs: number): void {
    // Links that close just after a pause belong to the same outage.
    if (nowMs - this.#lastOutageMs >= PAUSE_MS_MIN) this.#outages++
    this.#lastOutageMs = nowMs
    this.#probation.onSymptom(nowMs)
  }

  /** The quality of the links to the nearest majority of the owners. */
  get #connectivity(): Connectivity {
    const { pool, roles } = this.#deps
    const { members } = roles.table
    let linkedCount = 0
    let fastCount = 0
    for (const id of members) {
      const link = pool.upLink(id)
      if (link === undefined) continue
      linkedCount++
      if (link.roundTrip.latestMs <= ROUND_TRIP_MS_MAX) fastCount++
    }
    if (linkedCount + 1 < majorityOf(members.length)) return 'lost'
    // If absent owners counted, one slow link would make all remaining nodes slow, and the ranking would not tell them apart.
    return fastCount + 1 >= majorityOf(linkedCount + 1) ? 'fast' : 'slow'
  }

  #announce(isSlow: boolean): void {
    const { eventLog, members } = this.#deps
    members.announceSlow(isSlow)
    if (!isSlow)
      return eventLog.report('notice', 'slow-node-ended', 'this node has regained its rank as a primary')
    eventLog.report(
      'warning',
      'slow-node',
      'this node keeps stalling or reaches its peers slowly, so other owners become the primaries of its slots. Check its CPU limit, swap and network',
    )
  }
}
