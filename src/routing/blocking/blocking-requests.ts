/**
 * Blocking requests [Machine]: BLPOP, BLMOVE, BZPOPMIN and others in a mesh. They wait in the line of their key at the key's
 * primary, wherever their client is connected: this node's clients may wait at other nodes (remote-waits), and other nodes'
 * clients may wait here (local-waits).
 *
 * When slots get another primary, or are recovering, the clients blocked on their keys are taken out of the line, and their
 * requests start again in the same order: keys that changed by effects of other nodes meanwhile have woken no client.
 *
 * Requests over keys that may have several primaries are refused before they come here: no node could wait for all keys at once.
 */
import type { Args } from '../../../resp/index.ts'
import type { CommandRow } from '../../commands/command-row.ts'
import type { Session } from '../../session/session.ts'
import type { TakenOut } from '../../session/waiters.ts'
import { RequestKeys } from '../forwarding/request-keys.ts'
import { RequestWriter } from '../forwarding/request-writer.ts'
import type { RoutingParts } from '../forwarding/routing-parts.ts'
import { SubRequestSender } from '../forwarding/sub-request-sender.ts'
import { LocalWaits } from './local-waits.ts'
import { RemoteWaits, readWaitMs } from './remote-waits.ts'
import { type PeerHeartbeats, UndeliveredPops } from './undelivered-pops.ts'

const TOO_MANY_WAITS =
  'TRYAGAIN too many clients of this node are blocked on keys of other nodes: nothing was run'

export class BlockingRequests {
  readonly served: LocalWaits
  readonly remote: RemoteWaits
  readonly undelivered: UndeliveredPops
  readonly #parts: RoutingParts
  readonly #keys: RequestKeys
  readonly #movedSlots = new Set<number>()

  constructor(parts: RoutingParts, heartbeats: PeerHeartbeats) {
    const writer = new RequestWriter()
    const sender = new SubRequestSender(parts)
    this.undelivered = new UndeliveredPops(
      { ...parts, groups: parts.space.groups, sender, writer },
      heartbeats,
    )
    this.served = new LocalWaits(parts, this.undelivered)
    this.remote = new RemoteWaits({
      ...parts,
      writer,
      served: this.served,
      isRefusing: (peerId) => this.undelivered.isRefusing(peerId),
    })
    this.#parts = parts
    this.#keys = new RequestKeys(parts.call)
  }

  /** False: the timeout is invalid, and the command itself will reply with the error. */
  beginElsewhere(session: Session, row: CommandRow, args: Args, slots: readonly number[]): boolean {
    const waitMs = readWaitMs(row, args)
    if (waitMs === undefined) return false
    if (!this.remote.isFull) this.remote.begin(session, row, args, slots, waitMs)
    else {
      this.remote.counters.refused++
      session.writer.error(TOO_MANY_WAITS)
    }
    return true
  }

  /**
   * These slots have another primary now, or are recovering. May be called in the middle of a command, so the blocked clients
   * are looked up a moment later.
   */
  onSlots(slots: readonly number[]): void {
    const { call, clock } = this.#parts
    if (call.node.waiters.count === 0) return
    const isFirst = this.#movedSlots.size === 0
    for (const slot of slots) this.#movedSlots.add(slot)
    if (isFirst) clock.after(0, () => this.#move())
  }

  onLinkUp(peerId: string, birth: number): void {
    this.served.onLinkUp(peerId)
    this.remote.onLinkUp(peerId)
    this.undelivered.onLinkUp(peerId, birth)
  }

  onLinkDown(peerId: string): void {
    this.served.onLinkDown(peerId)
    this.remote.onLinkDown(peerId)
  }

  #move(): void {
    const { router, waiters } = this.#parts.call.node
    // On a standalone node, all clients stay in line.
    if (router === null) return this.#movedSlots.clear()
    const taken = waiters.takeOut((row, args) => {
      this.#keys.read(row as CommandRow, args)
      return this.#keys.slots.some((slot) => this.#movedSlots.has(slot))
    })
    this.#movedSlots.clear()
    for (const waiter of taken) this.#startAgain(waiter as TakenOut<CommandRow>)
  }

  #startAgain({ args, deadlineMs, row, session }: TakenOut<CommandRow>): void {
    const { clock, run } = this.#parts
    if (!session.isProxied) {
      this.#keys.read(row, args)
      const leftMs = Math.max(0, deadlineMs - clock.monotonicMs())
      return this.remote.begin(session, row, args, this.#keys.slots, leftMs)
    }
    session.connection.unblock()
    run(session, args)
    session.connection.markDirty()
  }
}
