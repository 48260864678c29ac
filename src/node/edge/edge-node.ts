/**
 * Tracks the mesh from an edge node (`virtual-nodes 0`). An edge node stores no data, is not a member and does not
 * gossip, so it never counts toward a decision. It dials every data node, and each sends its member list
 * (edge-links.ts). A single reachable address is enough (seed-dialer.ts).
 *
 *   seeds -> a member list -> links to all members -> requests are forwarded to the primaries
 *
 * A write on a dead link has an unknown outcome. So requests are parked briefly while a link is being dialed, and after
 * a process freeze until each link has replied to a ping or been replaced.
 */

import type { Address } from '../../../gossip/index.ts'
import { bestOf, decodeMemberList, type MemberList } from '../../mesh/membership/member-list.ts'
import type { MemberSource } from '../../mesh/membership/member-source.ts'
import type { MeshMembers } from '../../mesh/membership/members.ts'
import type { PeerStatuses } from '../../mesh/membership/peer-status.ts'
import type { MemberLiveness } from '../../mesh/replication/roles/slot-roles.ts'
import { isDatabaseOrder } from '../../mesh/replication/store/database-order.ts'
import type { Discovery } from '../../redis/session/mesh-interface.ts'
import type { NodeState } from '../../redis/session/node-state.ts'
import * as messages from '../../runtime/log/edge-messages.ts'
import type { OperatorLog } from '../../runtime/log/operator-log.ts'
import type { MeshClock } from '../../runtime/scheduling/clock.ts'
import type { PauseDetector } from '../../runtime/scheduling/pause-detector.ts'
import { backoffMs } from '../../transport/backoff.ts'
import type { Link } from '../../transport/link.ts'
import { EMPTY_BODY } from '../../transport/link-ports.ts'
import type { Pool } from '../../transport/pool.ts'
import type { Verbs } from '../../transport/verb-handlers.ts'
import { verbs } from '../../transport/verbs.ts'
import { SeedDialer } from './seed-dialer.ts'

export interface EdgeCallbacks extends OperatorLog {
  /** Receives the latest SWAPDB mapping of database numbers that any data node has sent. */
  onDatabaseOrder(order: Uint8Array): void
  onMemberListed(id: string): void
  /** The mesh has removed an unreachable member. */
  onMemberRemoved(id: string): void
  /** The linked node that says that it is the primary, and reaches most voters. */
  announcedPrimaryId(): string | undefined
}

export interface EdgeDeps extends EdgeCallbacks {
  readonly clock: MeshClock
  readonly handlers: Verbs
  readonly members: MeshMembers
  readonly node: NodeState
  readonly pauses: PauseDetector
  readonly peerStatuses: PeerStatuses
  readonly pool: Pool
  /** Reports that the status of a peer has changed. `canDialChanged`: the peers or their addresses have changed too. */
  onMembers(canDialChanged: boolean): void
  soon(run: () => void): void
}

/** How long requests wait for a link. After that only the keys of that node are refused. */
const LINK_WAIT_MS = 1500
/** One each for TCP and TLS, and two for the handshake. */
const LINK_ROUND_TRIPS = 4
/** Timeout for the ping that checks a link after a freeze. */
const PING_TIMEOUT_MS = 500
/** After a freeze this long, the data nodes have closed the links, so wait only long enough to read buffered input. */
const [LONG_FREEZE_MS, READ_GRACE_MS] = [5000, 10]

export class EdgeNode implements MemberLiveness, MemberSource {
  readonly selfCount = 0
  /** The directive of this node has no effect. */
  readonly splitBrainStrategy = undefined
  /** No node waits for an edge node. */
  readonly watchingPeers = []
  seeds: readonly Address[] = []
  readonly #deps: EdgeDeps
  readonly #seedDialer: SeedDialer
  /** The latest member list from each linked data node, oldest link first. */
  readonly #lists = new Map<string, MemberList & { orderVersion: number; order: Uint8Array }>()
  /** Data nodes whose links have not replied to a ping since a freeze. */
  readonly #unverified = new Set<string>()
  /** Members without a working link, and when requests stop waiting for it. */
  #awaited = new Map<string, number>()
  /** The awaited members that may be primaries, until their time is up. */
  #linking: readonly string[] = []
  /** True from the start, a freeze or the loss of all links until linking ends. One member list alone may be outdated. */
  #needsAllLinks = true
  #unreachable: ReadonlySet<string> = new Set()
  #currentList: MemberList | undefined
  #isCutOff = false
  #discoveryAttempts = 0
  #nextDiscoveryMs = Number.NEGATIVE_INFINITY
  #resumedMs: number | undefined

  constructor(deps: EdgeDeps) {
    this.#deps = deps
    this.#seedDialer = new SeedDialer(deps.pool)
    deps.pauses.subscribe({ onResumed: (pauseMs) => this.#onResumed(pauseMs) })
    deps.handlers.bind('members', (from, { body, correlation, fields }) => {
      const [replicationFactor, orderVersion, order, epoch, placementMode, preferredId] = fields
      const list = decodeMemberList({ replicationFactor, epoch, placementMode, preferredId }, body)
      if (list === undefined || !isDatabaseOrder(order))
        return from.fail(correlation, 'malformed member list')
      from.reply(correlation, [])
      this.#lists.set(from.peer.id, { ...list, orderVersion, order })
      this.refresh()
    })
  }

  get isLinking(): boolean {
    return this.#linking.length > 0
  }

  /**
   * Whether requests must be parked until a link is up. `solePrimaryId` is set in single-primary mode, where a replica
   * that restarts must not delay the requests of a distant node for a whole handshake.
   */
  mustWait(solePrimaryId: string | undefined): boolean {
    if (this.#needsAllLinks || solePrimaryId === undefined) return this.isLinking
    return this.#linking.includes(solePrimaryId)
  }

  get linkedCount(): number {
    return this.#lists.size
  }

  get silentSeeds(): readonly Address[] {
    return this.linkedCount === 0 ? this.seeds : []
  }

  get discovery(): Discovery {
    return { count: 0, seeds: this.silentSeeds, requiredSeeds: 'one' }
  }

  /** True if all linked data nodes agree on the primaries. */
  get isConverged(): boolean {
    return new Set([...this.#lists.values()].map(({ routing }) => routing)).size === 1
  }

  /** The data node through which this node learns of the clients of other edge nodes. It stays the same while its link is up. */
  get gatewayId(): string | undefined {
    return this.#lists.keys().next().value
  }

  /** The shards elect their primaries, so a link failure seen only by this node does not move any slot. */
  mayBePrimary(id: string): boolean {
    return this.#currentList?.members.get(id)?.mayBePrimary === true
  }

  mayHold(id: string): boolean {
    return this.#deps.peerStatuses.mayHold(id)
  }

  hasJoined(ownerIds: readonly string[]): boolean {
    return ownerIds.length > 0
  }

  /** Only data nodes know who is alive, and they check that before they forward a busy notice. */
  liveGenerationOf(id: string): number | undefined {
    return this.#deps.peerStatuses.get(id)?.record.generation
  }

  start(seeds: readonly Address[]): void {
    const { config, log } = this.#deps.node
    this.seeds = seeds
    log.notice(messages.IS_EDGE, { seeds: seeds.join(', ') })
    log.notice(messages.replyCacheMode(config.number('max-staleness')))
    if (seeds.length === 0) log.warning(messages.NO_SEEDS)
  }

  onLinkDown(id: string): void {
    this.#lists.delete(id)
    this.#unverified.delete(id)
  }

  /** Called after all components have been notified that the link is down. */
  reconnect(id: string): void {
    const { clock, pool } = this.#deps
    this.refresh()
    // Requests are waiting, so dial as soon as the backoff ends rather than on the following tick.
    clock.after(pool.limits.backoff.firstMs, () => pool.to(id))
  }

  onTick(nowMs: number): void {
    this.refresh()
    this.#closeFailedLinks(nowMs)
  }

  /** Called at each tick, and when lists or links have changed. */
  refresh(): void {
    this.#deps.pauses.check()
    const nowMs = this.#deps.clock.monotonicMs()
    const [latest] = [...this.#lists.values()].sort((a, b) => b.orderVersion - a.orderVersion)
    if (latest !== undefined) this.#deps.onDatabaseOrder(latest.order)
    const best = this.#bestList()
    const former = this.#currentList
    // A restarted seed may briefly be a one-node mesh, so wait for the other members' lists first.
    const isEarly = best?.members.size === 1 && this.isLinking && former?.members.size !== 1
    if (best !== undefined && !isEarly) this.#currentList = best
    const hasChanged = this.#checkLinks(nowMs)
    if (this.#currentList !== former) this.#applyList(this.#currentList!, former)
    else if (hasChanged) this.#deps.onMembers(false)
    if (best !== undefined && this.#discoveryAttempts > 0) this.#seedDialer.onMeshFound()
    this.#seedDialer.poll(this.seeds, [...(this.#currentList?.members.values() ?? [])], best === undefined)
    if (best === undefined) return this.#discover(nowMs)
    this.#discoveryAttempts = 0
    if (this.#resumedMs === undefined || this.isLinking) return
    const ms = Math.round(nowMs - this.#resumedMs)
    this.#deps.report('notice', 'edge-thawed', messages.resumedAfterPause(ms, this.linkedCount), {
      ms,
    })
    this.#resumedMs = undefined
  }

  #bestList(): MemberList | undefined {
    const lists = [...this.#lists.values()]
    // The primary's side has no list while it forms its member list again.
    const primaryId = this.#deps.announcedPrimaryId()
    return primaryId === undefined ? bestOf(lists) : (bestWithMember(lists, primaryId) ?? this.#currentList)
  }

  #applyList(list: MemberList, former: MemberList | undefined): void {
    const { members, onMemberListed, onMemberRemoved } = this.#deps
    for (const { id, mayHold, status } of former?.members.values() ?? []) {
      if (!mayHold && status === 'up' && list.members.get(id)?.status !== 'up') onMemberRemoved(id)
    }
    this.#isCutOff = false
    members.applyMemberList(list)
    for (const id of list.members.keys()) onMemberListed(id)
    for (const id of this.#awaited.keys()) this.#deps.pool.to(id)
  }

  /** Returns true if the set of linking or unreachable members changed. */
  #checkLinks(nowMs: number): boolean {
    const awaited = new Map<string, number>()
    const unreachable = new Set<string>()
    const waitMs = LINK_WAIT_MS + LINK_ROUND_TRIPS * this.#deps.pool.context.slowestRoundTripMs
    const linking: string[] = []
    for (const { id, mayBePrimary, mayHold } of this.#currentList?.members.values() ?? []) {
      if (this.#lists.has(id) && !this.#unverified.has(id)) continue
      // Dial even members listed as dead: the list may come from the minority side of a partition.
      this.#deps.pool.to(id)
      if (!mayHold) continue
      const untilMs = this.#awaited.get(id) ?? nowMs + waitMs
      awaited.set(id, untilMs)
      if (nowMs >= untilMs) unreachable.add(id)
      else if (mayBePrimary) linking.push(id)
    }
    for (const id of unreachable) this.#deps.peerStatuses.onLinkDown(id, true)
    const hasChanged =
      String(linking) !== String(this.#linking) || String([...unreachable]) !== String([...this.#unreachable])
    this.#awaited = awaited
    this.#unreachable = unreachable
    this.#linking = linking
    if (this.#currentList === undefined || this.#lists.size === this.#unverified.size)
      this.#needsAllLinks = true
    else if (linking.length === 0) this.#needsAllLinks = false
    return hasChanged
  }

  /**
   * An edge node has no failure detector, which needs UDP. Instead of waiting for the timeout of a stalled link, it
   * closes the link as soon as the responsive data nodes report that peer as failed.
   */
  #closeFailedLinks(nowMs: number): void {
    // After a freeze of this node, every link looks stalled until its input has been read.
    if (this.#unverified.size > 0) return
    const stalled: Link[] = []
    const responsiveLists: MemberList[] = []
    for (const [id, list] of this.#lists) {
      const link = this.#deps.pool.upLink(id)
      if (link?.isStalled(nowMs)) stalled.push(link)
      else responsiveLists.push(list)
    }
    if (stalled.length === 0) return
    const primaryId = this.#deps.announcedPrimaryId()
    const members = (bestWithMember(responsiveLists, primaryId) ?? bestOf(responsiveLists))?.members
    for (const link of stalled) if (members?.get(link.peer.id)?.mayHold === false) link.close('silent')
  }

  /** Runs when no linked node is in a mesh. Dials the addresses of the last known members. */
  #discover(nowMs: number): void {
    const { pool } = this.#deps
    if (!this.isLinking && !this.#isCutOff) {
      this.#isCutOff = true
      // Restarted nodes may have other ids, and a dial for a member accepts only that member.
      pool.onMembers([])
    }
    if (nowMs < this.#nextDiscoveryMs) return
    this.#nextDiscoveryMs =
      nowMs + backoffMs(this.#discoveryAttempts++, pool.limits.backoff, pool.ports.random())
    for (const { address } of this.#currentList?.members.values() ?? []) pool.linkToAddress(address)
  }

  #onResumed(frozenMs: number): void {
    const { clock, pool } = this.#deps
    if (this.#currentList === undefined) return
    this.#resumedMs = clock.monotonicMs()
    this.#awaited.clear()
    for (const id of this.#lists.keys()) {
      const link = pool.to(id)
      if (link !== undefined)
        this.#verifyLink(
          link,
          frozenMs < LONG_FREEZE_MS ? PING_TIMEOUT_MS + link.roundTrip.timeoutMs : READ_GRACE_MS,
        )
    }
    this.refresh()
  }

  /** Pings the link rather than closing it immediately, because replies may have arrived during the freeze. */
  #verifyLink(link: Link, waitMs: number): void {
    const { id } = link.peer
    let hasReply = false
    this.#unverified.add(id)
    link.request(verbs.ping, [], EMPTY_BODY, Number.POSITIVE_INFINITY, (outcome) => {
      hasReply = outcome.kind === 'reply'
      if (hasReply && this.#unverified.delete(id)) this.refresh()
    })
    this.#deps.clock.after(waitMs, () => this.#deps.soon(() => hasReply || link.close('dropped')))
  }
}

/** In a partition, the side with most voters has the primary, and need not be the side with most members. */
function bestWithMember(lists: readonly MemberList[], id: string | undefined): MemberList | undefined {
  return bestOf(lists.filter(({ members }) => id !== undefined && members.get(id)?.mayHold))
}
