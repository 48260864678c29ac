/**
 * Tracks the mesh from an edge node (`virtual-nodes 0`). An edge node stores no data, is not a member and does not
 * gossip, so it never counts toward a decision. It dials every data node, and each sends its member list
 * (edge-links.ts).
 *
 *   seeds -> a member list -> links to all members -> requests are forwarded to the primaries
 *
 * A write on a dead link has an unknown outcome. So requests are parked briefly while a link is being dialed, and after
 * a process freeze until each link has replied to a ping or been replaced.
 */
import type { Address } from '../../../gossip/index.ts'
import * as sentences from '../../log/edge-sentences.ts'
import { PAUSE_MS } from '../../replication/ownership/failover-timing.ts'
import type { MemberBelief } from '../../replication/ownership/slot-roles.ts'
import { backoffMs } from '../../transport/backoff.ts'
import type { Link } from '../../transport/link.ts'
import { nothing } from '../../transport/link-ports.ts'
import type { PoolEvents } from '../../transport/pool-ports.ts'
import { verbs } from '../../transport/verbs.ts'
import type { MeshEventLog } from '../event-log.ts'
import type { MeshObservers } from '../observers.ts'
import type { MeshParts } from '../parts.ts'
import type { MeshScripts } from '../scripts.ts'
import { bestOf, decodeMemberList, type MemberList } from './member-list.ts'

export interface EdgeParts extends MeshParts {
  readonly eventLog: MeshEventLog
  readonly observers: MeshObservers
  readonly scripts: MeshScripts
  /** Calls `run` after the current event loop iteration has read its input. */
  soon(run: () => void): void
}

/** How long requests wait for a link. After that only the keys of that node are refused. */
const LINKING_MS = 1500
/** Timeout for the ping that checks a link after a freeze. */
const PING_MS = 500
/** After a freeze this long, the data nodes have closed the links, so wait only long enough to read buffered input. */
const [LONG_FREEZE_MS, READING_MS] = [5000, 10]

export class EdgeNode implements MemberBelief, PoolEvents {
  seeds: readonly Address[] = []
  /** Requests are parked while this is true. */
  isLinking = false
  readonly #mesh: EdgeParts
  /** The latest member list from each linked data node, oldest link first. */
  readonly #lists = new Map<string, MemberList & { orderVersion: number; order: Uint8Array }>()
  /** Data nodes whose links have not replied to a ping since a freeze. */
  readonly #unproven = new Set<string>()
  /** Members without a working link, and when requests stop waiting for it. */
  #awaited = new Map<string, number>()
  #outOfReach: ReadonlySet<string> = new Set()
  #followed: MemberList | undefined
  #isCutOff = false
  #seekCount = 0
  #seekAtMs = Number.NEGATIVE_INFINITY
  #ranMs: number
  #ranWallMs: number
  #thawedMs: number | undefined

  constructor(mesh: EdgeParts) {
    this.#mesh = mesh
    this.#ranMs = mesh.clock.monotonicMs()
    this.#ranWallMs = mesh.clock.wallMs()
    mesh.handlers.bind('members', (from, { body, correlation, fields }) => {
      const [replicationFactor, orderVersion, order, epoch, placementMode, ringSize] = fields as [
        number,
        number,
        Uint8Array,
        number,
        string,
        number,
      ]
      const list = decodeMemberList({ replicationFactor, epoch, placementMode, ringSize }, body)
      if (list === undefined) return from.fail(correlation, 'malformed member list')
      from.answer(correlation, [])
      this.#lists.set(from.peer.id, { ...list, orderVersion, order })
      this.look()
    })
  }

  get linkedCount(): number {
    return this.#lists.size
  }

  get silentSeeds(): readonly Address[] {
    return this.linkedCount === 0 ? this.seeds : []
  }

  /** True if all linked data nodes agree on the primaries. */
  get isConverged(): boolean {
    return new Set([...this.#lists.values()].map(({ routing }) => routing)).size === 1
  }

  /**
   * The data node that relays messages to other edge nodes. It stays the same while its link is up, which preserves
   * message order.
   */
  get relayId(): string | undefined {
    return this.#lists.keys().next().value
  }

  /** The data nodes choose the primaries, so a link failure seen only by this node does not move any slot. */
  mayBePrimary(id: string): boolean {
    return this.#followed?.members.get(id)?.mayBePrimary === true
  }

  isOutOfReach(id: string): boolean {
    return this.#outOfReach.has(id)
  }

  mayHold(id: string): boolean {
    return this.#mesh.peerStatuses.mayHold(id)
  }

  heardMs(id: string): number {
    return this.#mesh.peerStatuses.heardMs(id)
  }

  start(seeds: readonly Address[]): void {
    const { log } = this.#mesh.node.state
    this.seeds = seeds
    log.notice(sentences.IS_EDGE, { seeds: seeds.join(', ') })
    if (seeds.length === 0) log.warning(sentences.NO_SEEDS)
  }

  onLinkUp(id: string, link: Link): void {
    const { clock, peerStatuses, routing, scripts } = this.#mesh
    peerStatuses.onLinkUp(id, clock.monotonicMs())
    scripts.onLinkUp(id)
    this.#mesh.observers.onLinkUp(id, false)
    routing.waits.onLinkUp(id, link.peer.birth)
  }

  onLinkDown(id: string): void {
    const { clock, peerStatuses, pool, routing, scripts } = this.#mesh
    this.#lists.delete(id)
    this.#unproven.delete(id)
    peerStatuses.onLinkDown(id, false)
    scripts.onLinkDown(id)
    this.#mesh.observers.onLinkDown(id)
    routing.waits.onLinkDown(id)
    this.look()
    // Requests are waiting, so dial as soon as the backoff ends rather than on the following tick.
    clock.after(pool.limits.backoff.firstMs, () => pool.to(id))
  }

  /** Failed dials are retried. Only the time without a link determines whether a node is unreachable. */
  onUnreachable(_address: string, id: string, wasRefused: boolean): void {
    if (wasRefused && id !== '') this.#mesh.routing.waits.undelivered.onRefused(id)
  }

  /** Called before each turn: requests may arrive before the first tick after a freeze. */
  onTurn(): void {
    if (this.#noticeThaw()) this.look()
  }

  /** Called at each tick, and when lists or links have changed. */
  look(): void {
    const nowMs = this.#mesh.clock.monotonicMs()
    this.#noticeThaw()
    const [latest] = [...this.#lists.values()].sort((a, b) => b.orderVersion - a.orderVersion)
    if (latest !== undefined) this.#mesh.routing.scatterGather.databases.order.follow(latest.order)
    const best = bestOf(this.#lists.values())
    const former = this.#followed
    // A restarted seed may briefly be a one-node mesh, so wait for the other members' lists first.
    const isEarly = best?.members.size === 1 && this.isLinking && former?.members.size !== 1
    if (best !== undefined && !isEarly) this.#followed = best
    const hasChanged = this.#lookAtLinks(nowMs)
    if (this.#followed !== former) this.#follow(this.#followed!, former)
    else if (hasChanged) this.#mesh.onMembers(false)
    if (best === undefined) return this.#seek(nowMs)
    this.#seekCount = 0
    if (this.#thawedMs === undefined || this.isLinking) return
    const ms = Math.round(nowMs - this.#thawedMs)
    this.#mesh.eventLog.report('notice', 'edge-thawed', sentences.thawed(ms, this.linkedCount), { ms })
    this.#thawedMs = undefined
  }

  #follow(list: MemberList, former: MemberList | undefined): void {
    const { eventLog, members } = this.#mesh
    for (const { id, mayHold, status } of former?.members.values() ?? []) {
      if (!mayHold && status === 'up' && list.members.get(id)?.status !== 'up')
        eventLog.memberMessages.onRemoved(id, 'the mesh')
    }
    this.#isCutOff = false
    members.follow(list)
    for (const id of list.members.keys()) eventLog.names.learn(id)
    for (const id of this.#awaited.keys()) this.#mesh.pool.to(id)
  }

  /** Returns true if `isLinking` or the set of unreachable members changed. */
  #lookAtLinks(nowMs: number): boolean {
    const awaited = new Map<string, number>()
    const outOfReach = new Set<string>()
    let isLinking = false
    for (const { id, mayBePrimary, mayHold } of this.#followed?.members.values() ?? []) {
      if (this.#lists.has(id) && !this.#unproven.has(id)) continue
      // Dial even members listed as dead: the list may come from the minority side of a partition.
      this.#mesh.pool.to(id)
      if (!mayHold) continue
      const untilMs = this.#awaited.get(id) ?? nowMs + LINKING_MS
      awaited.set(id, untilMs)
      if (nowMs < untilMs) isLinking ||= mayBePrimary
      else outOfReach.add(id)
    }
    for (const id of outOfReach) this.#mesh.peerStatuses.onLinkDown(id, true)
    const hasChanged =
      isLinking !== this.isLinking || String([...outOfReach]) !== String([...this.#outOfReach])
    this.#awaited = awaited
    this.#outOfReach = outOfReach
    this.isLinking = isLinking
    return hasChanged
  }

  /** Runs when no linked node is in a mesh. Dials the seeds and the addresses of the last known members. */
  #seek(nowMs: number): void {
    const { pool } = this.#mesh
    if (!this.isLinking && !this.#isCutOff) {
      this.#isCutOff = true
      // Restarted nodes may have other ids, and a dial for a member accepts only that member.
      pool.onMembers([])
    }
    if (nowMs < this.#seekAtMs) return
    this.#seekAtMs = nowMs + backoffMs(this.#seekCount++, pool.limits.backoff, pool.ports.random())
    for (const address of this.seeds) pool.meet(address)
    for (const { address } of this.#followed?.members.values() ?? []) pool.meet(address)
  }

  /** Detects resumption from a freeze. Also checks the wall clock, because the monotonic clock stops in a suspended VM. */
  #noticeThaw(): boolean {
    const { clock, pool } = this.#mesh
    const nowMs = clock.monotonicMs()
    const wallMs = clock.wallMs()
    const frozenMs = Math.max(nowMs - this.#ranMs, wallMs - this.#ranWallMs)
    this.#ranMs = nowMs
    this.#ranWallMs = wallMs
    if (frozenMs <= PAUSE_MS || this.#followed === undefined) return false
    this.#thawedMs = nowMs
    this.#awaited.clear()
    for (const id of this.#lists.keys()) {
      const link = pool.to(id)
      if (link !== undefined) this.#prove(link, frozenMs < LONG_FREEZE_MS ? PING_MS : READING_MS)
    }
    return true
  }

  /** Pings the link rather than closing it immediately, because replies may have arrived during the freeze. */
  #prove(link: Link, waitMs: number): void {
    const { id } = link.peer
    let hasReply = false
    this.#unproven.add(id)
    link.request(verbs.ping, [], nothing, Number.POSITIVE_INFINITY, (outcome) => {
      hasReply = outcome.kind === 'answer'
      if (hasReply && this.#unproven.delete(id)) this.look()
    })
    this.#mesh.clock.after(waitMs, () => this.#mesh.soon(() => hasReply || link.close('dropped')))
  }
}
