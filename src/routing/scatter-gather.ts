/**
 * Entry point for requests whose keys span several primaries, that involve all nodes, or that consist of several
 * requests. The strategy depends on the command:
 *
 *   keys on several nodes      split-by-node         MGET MSET DEL UNLINK EXISTS TOUCH
 *                              gather-and-run        SINTER ZUNION LCS ... (reads)
 *                              multi-step-commands   SINTERSTORE COPY RENAME LMOVE LMPOP ... (multi-step writes)
 *   reads over all keys        all-nodes             DBSIZE KEYS RANDOMKEY SCAN
 *   whole databases            flush-and-swap        FLUSHDB FLUSHALL SWAPDB
 *   transactions               transactions          WATCH MULTI EXEC
 *
 * The router refuses all other cross-slot commands before they get here (slot-rule.ts).
 */
import type { Args } from '../../resp/index.ts'
import { WRITE } from '../commands/command.ts'
import type { CommandRow } from '../commands/command-row.ts'
import { commandTableOf } from '../commands/command-table.ts'
import { NO_MEMBER } from '../replication/ownership/owners-table.ts'
import { acceptsStaleReads, refuse, type Session } from '../session/session.ts'
import { runInSteps } from './cross-slot/multi-step-commands.ts'
import type { ForwardItem } from './forwarding/forward-frame.ts'
import { awaitsPrimary } from './forwarding/parking.ts'
import { NOT_SERVED, STALE } from './forwarding/refusals.ts'
import { RequestKeys } from './forwarding/request-keys.ts'
import { RequestWriter } from './forwarding/request-writer.ts'
import type { RoutingParts } from './forwarding/routing-parts.ts'
import {
  isReadOf,
  isTogether,
  namesOtherSlots,
  needsOneSlot,
  readsRelatedKeys,
} from './forwarding/slot-rule.ts'
import { type SubRequestParts, SubRequestSender, wordsOf } from './forwarding/sub-request-sender.ts'
import type { InternalCommands } from './internal-commands/internal-commands.ts'
import { AllNodes, Primaries } from './scatter/all-nodes.ts'
import { FlushAndSwap } from './scatter/flush-and-swap.ts'
import { type GatherParts, gatherAndRun } from './scatter/gather-and-run.ts'
import { ScratchStore } from './scatter/scratch-store.ts'
import { runBySlot, split } from './scatter/split-by-node.ts'
import { Transactions } from './transactions/transactions.ts'

export class ScatterGather {
  readonly transactions: Transactions
  readonly databases: FlushAndSwap
  readonly counters = { bySlot: 0 }
  readonly #parts: SubRequestParts
  readonly #allNodes: AllNodes
  readonly #multiStep: GatherParts

  constructor(parts: RoutingParts, remote: InternalCommands) {
    const { call, node, roles, space } = parts
    const sender = new SubRequestSender(parts)
    const shared = { ...parts, groups: space.groups, writer: new RequestWriter(), sender }
    this.#parts = shared
    this.#allNodes = new AllNodes({ ...shared, primaries: new Primaries(roles) })
    this.#multiStep = withScratchStore(shared, () => new ScratchStore(node, commandTableOf(call)))
    this.transactions = new Transactions({
      ...shared,
      remote,
      queued: remote.queued,
      keys: new RequestKeys(call),
    })
    this.databases = new FlushAndSwap(parts)
  }

  /** Requests forwarded by a coordinator come here too: this node's part of the result waits until its slots are recovered. */
  onAllNodes(session: Session, row: CommandRow, args: Args): boolean {
    if ((row.flags & WRITE) === 0) return this.#allNodes.route(session, row, args)
    if (row.name === 'swapdb') return this.databases.swap(session, args)
    return this.databases.flush(session, row, args)
  }

  onManyNodes(session: Session, row: CommandRow, args: Args, keys: RequestKeys): boolean {
    const { roles, selfId } = this.#parts
    const isRead = isReadOf(row, keys)
    const isSplit = row.spread === 'by-slot'
    // An incomplete key-value pair: the command itself replies with the error.
    if (isSplit && (args.count - 1) % row.keys.step !== 0) return true
    const isHere = acceptsStaleReads(session) && isRead && !readsRelatedKeys(row, keys, this.#parts.roles)
    if (isHere && keys.slots.every((slot) => roles.rankOf(slot, selfId) >= 0)) return true
    const unserved = keys.slots.find((slot) => roles.primaries[slot] === NO_MEMBER)
    if (unserved !== undefined)
      return !awaitsPrimary(this.#parts, session, args, unserved, NOT_SERVED) && refuse(session, NOT_SERVED)
    this.#begin(session, row, args, keys)
    return false
  }

  /**
   * Called before a forwarded request is retried. If its keys now span several primaries, takes it over and returns
   * true.
   */
  divide(item: ForwardItem, request: Buffer): boolean {
    const { call, roles } = this.#parts
    const args = wordsOf(request)
    const row = commandTableOf(call).find(args)
    if (row === undefined || row.script !== undefined || row.subrows.size > 0) return false
    const keys = new RequestKeys(call)
    keys.read(row, args)
    const namesOthers =
      keys.count > 0 && !isTogether(roles) && namesOtherSlots(row, call, args, keys.slots[0]!)
    const isDivided = namesOthers || new Set(keys.slots.map((slot) => roles.primaries[slot])).size > 1
    // Any primary refuses a request that needs one slot.
    if (!isDivided || needsOneSlot(row, keys)) return false
    const fill = (reply: Buffer | readonly Buffer[]): void =>
      item.taker.fillReply(item.place, Buffer.isBuffer(reply) ? reply : Buffer.concat(reply))
    if (row.spread === 'by-slot' && (args.count - 1) % row.keys.step === 0)
      split(this.#parts, item, row, args, fill)
    else fill(STALE)
    return true
  }

  #begin(session: Session, row: CommandRow, args: Args, keys: RequestKeys): void {
    if (row.spread === 'by-slot') {
      this.counters.bySlot++
      runBySlot(this.#parts, session, row, args)
    } else if (isReadOf(row, keys)) {
      this.counters.bySlot++
      gatherAndRun(this.#multiStep, session, row, args, keys)
    } else runInSteps(this.#multiStep, session, row, args, keys)
  }
}

/** Creates the scratch store on first use: it takes memory, and most nodes never need it. */
function withScratchStore(parts: SubRequestParts, make: () => ScratchStore): GatherParts {
  let scratch: ScratchStore | null = null
  return {
    ...parts,
    get scratch() {
      scratch ??= make()
      return scratch
    },
  }
}
