/**
 * Implements BLPOP, BLMOVE, BZPOPMIN and other blocking commands across the mesh. A request waits in its key's queue on
 * the key's primary, wherever the client is connected. Local clients may wait on other nodes (remote-waits.ts), and
 * other nodes' clients may wait here (local-waits.ts).
 *
 * When slots change primary or become pending, the clients blocked on their keys are dequeued and their requests
 * restarted in the same order, because changes replicated from other nodes do not wake blocked clients.
 *
 * Requests whose keys may span primaries are refused earlier, since no single node could wait for all of them.
 */

import type { Args } from '../../../../resp/index.ts'
import type { Call } from '../../../redis/commands/call.ts'
import type { CommandSpec } from '../../../redis/commands/command-spec.ts'
import type { Session } from '../../../redis/session/session.ts'
import type { DetachedWaiter } from '../../../redis/session/waiters.ts'
import type { ReplicaView } from '../../replication/reads/replica-view.ts'
import type { SlotRoles } from '../../replication/roles/slot-roles.ts'
import type { Fencing } from '../forwarding/fencing.ts'
import type { Forwards } from '../forwarding/forwards.ts'
import { RequestKeys } from '../forwarding/request-keys.ts'
import type { Resolver } from '../forwarding/resolver.ts'
import type { SubRequestDeps } from '../forwarding/sub-request-sender.ts'
import type { LocalWaitsDeps } from './local-waits.ts'
import { LocalWaits } from './local-waits.ts'
import { RemoteWaits, readWaitMs } from './remote-waits.ts'
import { type PeerHeartbeats, UndeliveredPops } from './undelivered-pops.ts'

export interface BlockingRequestsDeps extends LocalWaitsDeps {
  readonly call: Call
  readonly fencing: Fencing
  readonly forwards: Forwards
  readonly replicaView: ReplicaView
  readonly resolver: Resolver
  readonly roles: SlotRoles
  /** Called before a client gets the result of a request that was blocked at this peer. */
  onWaitResult(peerId: string): void
}

const TOO_MANY_WAITS =
  'TRYAGAIN too many clients of this node are blocked on keys of other nodes: nothing was run'

export class BlockingRequests {
  readonly served: LocalWaits
  readonly remote: RemoteWaits
  readonly undelivered: UndeliveredPops
  readonly #deps: BlockingRequestsDeps
  readonly #keys: RequestKeys
  readonly #movedSlots = new Set<number>()

  constructor(deps: BlockingRequestsDeps, subRequests: SubRequestDeps, heartbeats: PeerHeartbeats) {
    const { clock, fencing, forwards, handlers, onWaitResult, peers, replicaView } = deps
    const { resolver, roles, selfId, soon } = deps
    const { writer } = subRequests
    this.undelivered = new UndeliveredPops(subRequests, heartbeats)
    this.served = new LocalWaits(deps, this.undelivered)
    this.remote = new RemoteWaits({
      clock,
      fencing,
      forwards,
      handlers,
      onWaitResult,
      peers,
      replicaView,
      resolver,
      roles,
      selfId,
      soon,
      writer,
      served: this.served,
    })
    this.#deps = deps
    this.#keys = new RequestKeys(deps.call)
  }

  /** Returns false if the timeout is invalid, leaving the command itself to report the error. */
  beginRemote(session: Session, spec: CommandSpec, args: Args, slots: readonly number[]): boolean {
    const waitMs = readWaitMs(spec, args, this.#deps.call.nowMs)
    if (waitMs === undefined) return false
    if (!this.remote.isFull) this.remote.begin(session, spec, args, slots, waitMs)
    else {
      this.remote.counters.refused++
      session.writer.error(TOO_MANY_WAITS)
    }
    return true
  }

  /**
   * Handles slots that changed primary or are pending. May be called mid-command, so the blocked clients are
   * processed asynchronously.
   */
  onSlots(slots: readonly number[]): void {
    const { call, clock } = this.#deps
    if (call.node.waiters.count === 0) return
    const isFirst = this.#movedSlots.size === 0
    for (const slot of slots) this.#movedSlots.add(slot)
    if (isFirst) clock.after(0, () => this.#restartMovedWaiters())
  }

  /** Whether a client of this node waits on the peer, or the other way around. */
  involves(peerId: string): boolean {
    return this.remote.hasWaitsAt(peerId) || this.served.hasWaitsOf(peerId)
  }

  onLinkUp(peerId: string, generation: number): void {
    this.served.onLinkUp(peerId)
    this.remote.onLinkUp(peerId)
    this.undelivered.onLinkUp(peerId, generation)
  }

  onLinkDown(peerId: string): void {
    this.served.onLinkDown(peerId)
    this.remote.onLinkDown(peerId)
  }

  #restartMovedWaiters(): void {
    const { router, waiters } = this.#deps.call.node
    // On a standalone node, all clients stay queued.
    if (router === null) return this.#movedSlots.clear()
    const taken = waiters.detach((spec, args) => {
      this.#keys.read(spec as CommandSpec, args)
      return this.#keys.slots.some((slot) => this.#movedSlots.has(slot))
    })
    this.#movedSlots.clear()
    for (const waiter of taken) this.#restart(waiter as DetachedWaiter<CommandSpec>)
  }

  #restart({ args, deadlineMs, spec, session }: DetachedWaiter<CommandSpec>): void {
    const { clock, run } = this.#deps
    if (!session.isForwarded) {
      this.#keys.read(spec, args)
      const leftMs = Math.max(0, deadlineMs - clock.monotonicMs())
      return this.remote.begin(session, spec, args, this.#keys.slots, leftMs)
    }
    session.connection.unblock()
    run(session, args)
    session.connection.markDirty()
  }
}
