/**
 * Entry point for requests whose keys span several primaries, that involve all nodes, or that consist of several
 * requests. The strategy depends on the command:
 *
 *   keys on several nodes      split-by-node         MGET MSET DEL UNLINK EXISTS TOUCH
 *                              gather-and-run        SINTER ZUNION LCS ... (reads)
 *   reads over all keys        all-nodes             DBSIZE KEYS RANDOMKEY SCAN
 *   whole databases            shard-flush           FLUSHDB FLUSHALL
 *   transactions               transactions          WATCH MULTI EXEC
 *
 * The router refuses all other writes across slots before they get here (slot-rule.ts).
 */

import type { Args } from '../../../resp/index.ts'
import { arityError } from '../../redis/commands/arguments.ts'
import type { CommandSpec } from '../../redis/commands/command-spec.ts'
import { commandTableOf } from '../../redis/commands/command-table.ts'
import { isFlushMode } from '../../redis/commands/keys/databases.ts'
import { ReplyPlaceholder } from '../../redis/session/reply-placeholder.ts'
import { acceptsStaleReads, refuse, type Session } from '../../redis/session/session.ts'
import { SERVING } from '../replication/roles/slot-roles.ts'
import {
  isReadOnlyRequest,
  isSinglePrimary,
  needsOneSlot,
  readsRelatedKeys,
  referencesOtherSlots,
} from './admission/slot-rule.ts'
import { clientFlagsOf } from './forwarding/forward-codec.ts'
import type { ForwardItem } from './forwarding/forward-frame.ts'
import { tryAwaitPrimary } from './forwarding/parking.ts'
import { errorReply, NOT_PRIMARY, NOT_SERVED, STALE, SWAP_REFUSED } from './forwarding/refusals.ts'
import { RequestKeys } from './forwarding/request-keys.ts'
import { refuseOrSignal } from './forwarding/signals.ts'
import { parseRequest, type SubRequestDeps } from './forwarding/sub-request-sender.ts'
import type { InternalCommands } from './internal-commands/internal-commands.ts'
import { AllNodes } from './scatter/all-nodes.ts'
import { gatherAndRun } from './scatter/gather-and-run.ts'
import { ScratchStore } from './scatter/scratch-store.ts'
import { isFlushCommand, ShardFlush } from './scatter/shard-flush.ts'
import { runBySlot, split } from './scatter/split-by-node.ts'
import { Transactions } from './transactions/transactions.ts'

export class ScatterGather {
  readonly transactions: Transactions
  readonly counters = { bySlot: 0 }
  readonly #deps: SubRequestDeps
  readonly #allNodes: AllNodes
  /** Created on first use: it takes memory, and most nodes never need it. */
  #scratch: ScratchStore | undefined

  constructor(deps: SubRequestDeps, remote: InternalCommands) {
    this.#deps = deps
    this.#allNodes = new AllNodes(deps)
    this.transactions = new Transactions(deps, remote)
  }

  #scratchStore(): ScratchStore {
    this.#scratch ??= new ScratchStore(this.#deps.node, commandTableOf(this.#deps.call))
    return this.#scratch
  }

  get subRequestDeps(): SubRequestDeps {
    return this.#deps
  }

  /** Requests forwarded by a coordinator come here too: this node's part of the result waits while its slots are pending. */
  onAllNodes(session: Session, spec: CommandSpec, args: Args): boolean {
    return this.#allNodes.route(session, spec, args)
  }

  /** A flush or swap in sharded mode. Returns true if its arguments are invalid, so that the command says why. */
  onAllShards(session: Session, spec: CommandSpec, args: Args): boolean {
    if (!isFlushCommand(spec)) return refuse(session, SWAP_REFUSED)
    if (!isFlushMode(args)) return true
    if (session.isForwarded) return refuseOrSignal(session, NOT_PRIMARY)
    const placeholder = new ReplyPlaceholder(session)
    const caller = { database: session.database, clientFlags: clientFlagsOf(session) }
    placeholder.hold()
    new ShardFlush(this.#deps, caller, args.bytes.subarray(args.requestStart, args.requestEnd), (reply) =>
      placeholder.fill(reply),
    )
    return false
  }

  /** Whether this node's copies may serve a READONLY client's request, although the keys have several primaries. */
  canReadLocally(session: Session, spec: CommandSpec, keys: RequestKeys): boolean {
    const { node, replicaView, roles } = this.#deps
    if (!acceptsStaleReads(session) || !isReadOnlyRequest(spec, keys) || node.disk?.isWithdrawn) return false
    const isReadable = (slot: number): boolean =>
      roles.roles[slot] === SERVING || (roles.owns(slot) && replicaView.isReadable(slot))
    return !readsRelatedKeys(spec, keys, roles) && keys.slots.every(isReadable)
  }

  onManyNodes(session: Session, spec: CommandSpec, args: Args, keys: RequestKeys): boolean {
    const { roles } = this.#deps
    if (hasIncompletePair(spec, args)) return refuse(session, arityError(spec.name))
    if (this.canReadLocally(session, spec, keys)) return true
    const unserved = keys.slots.find((slot) => roles.primaryId(slot) === undefined)
    if (unserved !== undefined)
      return !tryAwaitPrimary(this.#deps, session, args, unserved, NOT_SERVED) && refuse(session, NOT_SERVED)
    this.counters.bySlot++
    if (spec.crossNode === 'by-slot') runBySlot(this.#deps, session, spec, args)
    else gatherAndRun(this.#deps, this.#scratchStore(), session, spec, args, keys)
    return false
  }

  /**
   * Called before a forwarded request is retried. If its keys now span several primaries, takes it over and returns
   * true.
   */
  divide(item: ForwardItem, request: Buffer): boolean {
    const { call, roles } = this.#deps
    const args = parseRequest(request)
    const spec = commandTableOf(call).find(args)
    if (spec === undefined || spec.script !== undefined || spec.subcommandsByName.size > 0) return false
    const fill = (reply: Buffer | readonly Buffer[]): void =>
      item.receiver.fillReply(item.placeholder, Buffer.isBuffer(reply) ? reply : Buffer.concat(reply))
    if (isFlushCommand(spec) && !roles.isSinglePrimary) {
      new ShardFlush(this.#deps, item, request, fill)
      return true
    }
    const keys = new RequestKeys(call)
    keys.read(spec, args)
    const mayUseOtherSlots =
      keys.count > 0 && !isSinglePrimary(roles) && referencesOtherSlots(spec, call, args, keys.slots[0]!)
    const spansPrimaries =
      mayUseOtherSlots || keys.slots.some((slot) => !roles.areTogether(slot, keys.slots[0]!))
    // Any primary refuses a request that needs one slot.
    if (!spansPrimaries || needsOneSlot(spec, keys)) return false
    if (hasIncompletePair(spec, args)) fill(errorReply(arityError(spec.name)))
    else if (spec.crossNode === 'by-slot') split(this.#deps, item, spec, args, fill)
    else fill(STALE)
    return true
  }
}

/** Such a request cannot be split. Nor can it run on this node, whose replies count only for the slots that it serves. */
function hasIncompletePair({ crossNode, keys }: CommandSpec, args: Args): boolean {
  return crossNode === 'by-slot' && (args.count - 1) % keys.step !== 0
}
