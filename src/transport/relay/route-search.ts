/**
 * Finds a route to one peer by querying this node's neighbors in rounds (relays.ts). The first offer wins, because it
 * came over the fastest path. A neighbor whose earlier offer failed is used only if no other one makes an offer.
 */
import { backoffMs } from '../backoff.ts'
import type { Link } from '../link.ts'
import { EMPTY_BODY, NO_DEADLINE } from '../link-ports.ts'
import { verbs } from '../verbs.ts'
import type { Address, MeshPorts } from '../wires.ts'
import { isRoute, type Route } from './route.ts'

export interface RouteSearchHost {
  readonly selfId: string
  readonly ports: MeshPorts
  /** The direct links to data nodes that are up. */
  neighbors(): Link[]
}

export interface RouteTarget {
  /** Empty if only the address is known. */
  readonly id: string
  readonly address: Address
  /** Whether a route with this many relays would be used now. */
  wantsRoute(relaysCount: number): boolean
  /** Whether this route, whose offer took `elapsedMs`, should replace a slow route of the same length. */
  isFaster(hops: Route, elapsedMs: number): boolean
  /** `hops` lists the relays, followed by the target. */
  onRoute(hops: Route): void
}

/** Bounds the traffic that a dead node causes in a large mesh. Later rounds query the remaining neighbors. */
export const QUERIES_PER_ROUND_MAX = 8
const ROUND_BACKOFF = { firstMs: 50, maxMs: 1000 }

export class RouteSearch {
  readonly #host: RouteSearchHost
  readonly #target: RouteTarget
  /** Neighbors whose reply is outstanding. */
  readonly #queried = new Set<string>()
  /** How many routes through each neighbor have failed. */
  readonly #failures = new Map<string, number>()
  #bestOffer: Route | undefined
  #roundsCount = 0
  #nextRoundMs = Number.NEGATIVE_INFINITY
  #nextNeighbor = 0

  constructor(host: RouteSearchHost, target: RouteTarget) {
    this.#host = host
    this.#target = target
  }

  get isWaiting(): boolean {
    return this.#queried.size > 0
  }

  /** Call when the topology has changed. */
  resetBackoff(): void {
    this.#roundsCount = 0
    this.#nextRoundMs = Number.NEGATIVE_INFINITY
  }

  onRouteFailed(via: Route): void {
    this.#failures.set(via[0]!, this.#failuresOf(via) + 1)
  }

  /** Starts a round if one is due. */
  poll(nowMs: number): void {
    if (nowMs < this.#nextRoundMs || this.#useBestOffer()) return
    const neighbors = this.#host.neighbors()
    for (const id of this.#failures.keys())
      if (!neighbors.some(({ peer }) => peer.id === id)) this.#failures.delete(id)
    if (neighbors.length === 0) return
    this.#nextRoundMs = nowMs + backoffMs(this.#roundsCount++, ROUND_BACKOFF, this.#host.ports.random())
    for (let left = Math.min(neighbors.length, QUERIES_PER_ROUND_MAX); left > 0; left--)
      this.#query(neighbors[this.#nextNeighbor++ % neighbors.length]!)
  }

  /** Needs no deadline: the query fails when the link to the neighbor, or the neighbor's link to the target, times out. */
  #query(neighbor: Link): void {
    const { id, address } = this.#target
    const neighborId = neighbor.peer.id
    if (this.#queried.has(neighborId)) return
    this.#queried.add(neighborId)
    const { ports } = this.#host
    const sentMs = ports.monotonicMs()
    neighbor.request(verbs.reach, [id, address], EMPTY_BODY, NO_DEADLINE, (outcome) => {
      this.#queried.delete(neighborId)
      if (outcome.kind === 'reply')
        this.#onOffer([neighborId, ...outcome.fields[0]], ports.monotonicMs() - sentMs)
      if (!this.isWaiting) this.#useBestOffer()
    })
  }

  #onOffer(hops: Route, elapsedMs: number): void {
    const { id } = this.#target
    const isValid =
      hops.length > 1 && isRoute([this.#host.selfId, ...hops]) && (id === '' || hops.at(-1) === id)
    if (!isValid) return
    if (this.#target.isFaster(hops, elapsedMs)) return this.#target.onRoute(hops)
    if (!this.#target.wantsRoute(hops.length - 1)) return
    const failuresCount = this.#failuresOf(hops)
    if (this.#bestOffer === undefined || failuresCount < this.#failuresOf(this.#bestOffer))
      this.#bestOffer = hops
    if (failuresCount === 0) this.#useBestOffer()
  }

  #useBestOffer(): boolean {
    const hops = this.#bestOffer
    this.#bestOffer = undefined
    if (hops === undefined || !this.#target.wantsRoute(hops.length - 1)) return false
    this.#target.onRoute(hops)
    return true
  }

  #failuresOf(hops: Route): number {
    return this.#failures.get(hops[0]!) ?? 0
  }
}
