/**
 * Links an edge node to the data nodes through its seeds, which may be the only addresses that it can reach.
 *
 * THE PROBLEM. An edge node needs a link to every data node, but a TCP load balancer decides by itself where each
 * connection goes. Relaying all links through the first node that answers would work, but the failure of that node
 * would then interrupt every write in flight, even if it is only a replica.
 *
 * THE RULES.
 * 1. A dial to a seed accepts whichever node answers, unless that node is already linked (`Pool.dialAny`). A surplus
 *    connection is dropped before the handshake completes, so it never disturbs the link in use.
 * 2. While a member has no link, the seeds are dialed in rounds of one connection for each member. One round reaches
 *    all nodes behind a round-robin balancer.
 * 3. A round does not wait long for the previous one, because a frozen node accepts connections and never answers.
 * 4. A member that the balancer does not choose is reached through a relay (transport/relay/relays.ts). Separate rounds
 *    try to replace such a link, or one with an outdated key, without losing a frame.
 * 5. Rounds that no request depends on back off to one a minute, because a balancer may always choose the same node.
 *
 * EXAMPLE. A balancer chooses among A, B and C at random.
 *   round 1   reaches B, which sends the member list.
 *   round 2   reaches B, C and C. One of the connections to C is kept.
 *   relay     the advertised address of A does not answer, so B relays that link. The edge node serves.
 *   renewal   reaches C, A and B. The connection to A replaces the relayed link.
 */
import type { Address } from '../../../gossip/index.ts'
import type { ListedMember } from '../../mesh/membership/member-list.ts'
import { type BackoffLimits, backoffMs } from '../../transport/backoff.ts'
import type { Link } from '../../transport/link.ts'
import type { Pool } from '../../transport/pool.ts'

const BACKGROUND_BACKOFF: BackoffLimits = { firstMs: 1000, maxMs: 60_000 }
/** How long an unanswered dial postpones the next one to the same seed. */
const DIAL_OVERDUE_MS = 500
const DIALS_PER_ROUND_MAX = 16

export class SeedDialer {
  readonly #pool: Pool
  readonly #newLinks: DialRounds
  readonly #renewals: DialRounds

  constructor(pool: Pool) {
    this.#pool = pool
    this.#newLinks = new DialRounds(pool, false)
    this.#renewals = new DialRounds(pool, true)
  }

  /** `members` is the last known member list. `isDiscovering` is true while no linked node is in a mesh. */
  poll(seeds: readonly Address[], members: readonly ListedMember[], isDiscovering: boolean): void {
    const pool = this.#pool
    // The advertised addresses are dialed anyway.
    const addresses = seeds.filter((seed) => !members.some(({ address }) => address === seed))
    if (addresses.length === 0) return
    const missing = members.filter(({ id }) => !pool.isUp(id))
    if (isDiscovering || missing.length > 0) {
      const isUrgent = isDiscovering || missing.some(({ mayHold }) => mayHold)
      this.#newLinks.poll(addresses, members.length, isUrgent)
    } else this.#newLinks.reset()
    const renewable = members.filter(({ id }) => pool.wantsRenewal(id))
    if (renewable.length > 0) {
      const isUrgent = renewable.some(({ id }) => pool.upLink(id)!.isOutdated)
      this.#renewals.poll(addresses, members.length, isUrgent)
    } else this.#renewals.reset()
  }

  /** Makes the next poll dial the remaining members, however long it took to find the first one. */
  onMeshFound(): void {
    this.#newLinks.expedite()
  }
}

/** Schedules the dials for either new links or renewals. The handshake declares which before the peer is known. */
class DialRounds {
  readonly #pool: Pool
  readonly #isRenewal: boolean
  #recentDials: { link: Link; overdueMs: number }[] = []
  /** Undefined while no round is scheduled. */
  #backoff: BackoffLimits | undefined
  #roundsCount = 0
  #nextRoundMs = 0

  constructor(pool: Pool, isRenewal: boolean) {
    this.#pool = pool
    this.#isRenewal = isRenewal
  }

  reset(): void {
    this.#backoff = undefined
    this.#recentDials.length = 0
  }

  expedite(): void {
    this.#roundsCount = 0
    this.#nextRoundMs = Number.NEGATIVE_INFINITY
    this.#recentDials.length = 0
  }

  poll(addresses: readonly Address[], membersCount: number, isUrgent: boolean): void {
    const { limits, ports } = this.#pool
    const nowMs = ports.monotonicMs()
    const backoff = isUrgent ? limits.backoff : BACKGROUND_BACKOFF
    if (backoff !== this.#backoff) {
      this.#backoff = backoff
      this.#roundsCount = 0
      // The delay favors the advertised addresses, and leaves time to learn that a member with a lost link has failed.
      this.#nextRoundMs = membersCount === 0 ? nowMs : nowMs + backoffMs(0, backoff, ports.random())
    }
    if (nowMs < this.#nextRoundMs) return
    this.#recentDials = this.#recentDials.filter(
      ({ link, overdueMs }) => nowMs < overdueMs && !link.isUp && link.state !== 'closed',
    )
    const due = addresses.filter((address) => !this.#recentDials.some(({ link }) => link.remote === address))
    if (due.length === 0) return
    this.#nextRoundMs = nowMs + backoffMs(this.#roundsCount++, backoff, ports.random())
    const countEach = Math.max(1, Math.ceil(Math.min(membersCount, DIALS_PER_ROUND_MAX) / addresses.length))
    for (const address of due) {
      for (let count = 0; count < countEach; count++) {
        const link = this.#pool.dialAny(address, this.#isRenewal)
        if (link !== undefined) this.#recentDials.push({ link, overdueMs: nowMs + DIAL_OVERDUE_MS })
      }
    }
  }
}
