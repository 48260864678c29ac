/**
 * Ends the old primary's read lease before a newly preferred primary is elected (failover.ts).
 *
 * Problem: the lease assumes that an owner votes for a successor only after its link to the primary has timed out
 * (replication/leases/read-lease.ts). A new preference makes it vote while that link is up. The successor asks the old
 * primary to yield, but may not reach it.
 *
 * Rules:
 * 1. An owner that learns of a new preference passes it on to the primary that it has followed, with a request to step
 *    down. Both precede any further grace period on that link.
 * 2. An old primary that cannot reach its successor would ignore the preference. It must be elected again instead.
 * 3. The owner withholds its votes until the old primary has stepped down, or the grace period that it has granted is
 *    over. This runs in parallel with the yield request, so it does not delay a normal move.
 *
 * Example: A is the primary, and freezes while B takes over. B has granted it 400 ms, and C 1,600 ms.
 *   400 ms     B's link to A times out, and B requests C's vote. If A resumed now, it would still serve reads.
 *   1,600 ms   C sends its vote. A's lease has ended.
 */
import type { MeshServices } from '../../membership/services.ts'
import type { OwnerReplies } from '../../replication/owner-queries/owner-replies.ts'
import type { Claims } from '../../replication/ownership/claims.ts'
import { SERVING } from '../../replication/ownership/slot-roles.ts'
import { TIMEOUT_MS_MAX } from '../../transport/failure-detector.ts'
import { EMPTY_BODY } from '../../transport/link-ports.ts'
import { verbs } from '../../transport/verbs.ts'

export interface LeaseRevocationDeps
  extends Pick<MeshServices, 'clock' | 'handlers' | 'membership' | 'pool' | 'roles' | 'selfId' | 'wake'> {
  readonly replication: { readonly claims: Claims; readonly ownerReplies: Pick<OwnerReplies, 'holdVotes'> }
}

export class LeaseRevocation {
  readonly #deps: LeaseRevocationDeps

  constructor(deps: LeaseRevocationDeps) {
    const { handlers, roles } = deps
    this.#deps = deps
    handlers.bind('step-down', (from, { correlation, fields: [successorId] }) => {
      if (!roles.mayBePrimary(successorId)) roles.recoverAll()
      from.reply(correlation, [roles.roles[0] === SERVING])
    })
  }

  onPreferred(successorId: string): void {
    const { replication, roles, selfId } = this.#deps
    if (!roles.isSinglePrimary || successorId === selfId || !roles.mayBePrimary(successorId)) return
    const followedId = replication.claims.holderOf(0)
    for (const id of roles.peersOf(0)) {
      const mayServe = (id === followedId || followedId === '') && roles.mayBePrimary(id)
      if (mayServe && id !== successorId) this.#revoke(id, successorId)
    }
  }

  #revoke(primaryId: string, successorId: string): void {
    const { clock, membership, pool, replication, wake } = this.#deps
    const link = pool.upLink(primaryId)
    if (link?.detector === undefined) return
    const releaseVotes = replication.ownerReplies.holdVotes()
    clock.after(Math.max(0, link.detector.promisedUntilMs - clock.monotonicMs()), releaseVotes)
    membership.generation.agreement.push(link.peer.address)
    pool.request(primaryId, verbs.stepDown, [successorId], EMPTY_BODY, TIMEOUT_MS_MAX, (outcome) => {
      if (outcome.kind !== 'reply') return
      const [isServing] = outcome.fields
      if (!isServing) releaseVotes()
    })
    wake()
  }
}
