/**
 * Scatter-gather [Machine]: entry point for requests whose keys have several primaries, that concern all nodes, or that are
 * made of several requests. It picks the strategy by command:
 *
 *   keys of several nodes      split-by-node         MGET MSET DEL UNLINK EXISTS TOUCH
 *                              gather-and-run        SINTER ZUNION LCS ... (reads)
 *                              multi-step-commands   SINTERSTORE COPY RENAME LMOVE LMPOP ... (writes in steps)
 *   reads over all keys        all-nodes             DBSIZE KEYS RANDOMKEY SCAN
 *   whole databases            flush-and-swap        FLUSHDB FLUSHALL SWAPDB
 *   transactions               transactions          WATCH MULTI EXEC
 *
 * The router refuses all other commands over several slots before they come here (slot-rule.ts).
 */
import type { Args } from '../../resp/index.ts'
import type { Call } from '../commands/call.ts'
import { WRITE } from '../commands/command.ts'
import type { CommandRow } from '../commands/command-row.ts'
import { commandTableOf } from '../commands/command-table.ts'
import type { Dispatch } from '../commands/dispatch.ts'
import { NO_MEMBER } from '../replication/ownership/owners-table.ts'
import type { ReadIndex } from '../replication/reads/read-index.ts'
import type { Session } from '../session/session.ts'
import type { Verbs } from '../transport/verb-handlers.ts'
import type { MultiStepParts } from './cross-slot/multi-step.ts'
import { runInSteps } from './cross-slot/multi-step-commands.ts'
import type { ForwardedHost } from './forwarding/forwarded-requests.ts'
import type { Parking } from './forwarding/parking.ts'
import { Primaries } from './forwarding/primaries.ts'
import { NOT_SERVED } from './forwarding/refusals.ts'
import { RequestKeys } from './forwarding/request-keys.ts'
import { RequestWriter } from './forwarding/request-writer.ts'
import type { RouterSettings } from './forwarding/router-settings.ts'
import { isReadOf, readsRelatedKeys } from './forwarding/slot-rule.ts'
import {
  type AskingParts,
  SubRequestSender,
  type SubRequestSenderParts,
} from './forwarding/sub-request-sender.ts'
import { ConditionalStore } from './internal-commands/conditional-store.ts'
import { InternalCommands } from './internal-commands/internal-commands.ts'
import { QueuedKeys } from './internal-commands/queued-keys.ts'
import { AllNodes } from './scatter/all-nodes.ts'
import { FlushAndSwap, type FlushAndSwapParts } from './scatter/flush-and-swap.ts'
import { gatherAndRun } from './scatter/gather-and-run.ts'
import { ScratchStore } from './scatter/scratch-store.ts'
import { runBySlot } from './scatter/split-by-node.ts'
import { Transactions } from './transactions/transactions.ts'

export interface ScatterGatherParts extends FlushAndSwapParts, SubRequestSenderParts {
  readonly call: Call
  readonly dispatch: Dispatch
  readonly parking: Parking
  readonly readIndex: ReadIndex
  readonly settings: RouterSettings
  /** Runs sub-requests here as if another node had forwarded them. Its `onRequest` must call `ScatterGather.onRequest`. */
  readonly host: ForwardedHost
}

export class ScatterGather {
  readonly databases: FlushAndSwap
  readonly counters = { bySlot: 0 }
  readonly #parts: ScatterGatherParts
  readonly #asking: AskingParts
  readonly #allNodes: AllNodes
  readonly #multiStep: MultiStepParts
  readonly #remote: InternalCommands
  readonly #transactions: Transactions

  constructor(parts: ScatterGatherParts) {
    const { call, clock, dispatch, node, roles, settings } = parts
    const { groups } = call.space
    const writer = new RequestWriter()
    const sender = new SubRequestSender(parts)
    const primaries = new Primaries(roles)
    const shared = {
      ...parts,
      groups,
      writer,
      sender,
      primaries,
      queued: new QueuedKeys(call),
      keys: new RequestKeys(call),
    }
    this.#parts = parts
    this.#asking = { groups, roles, sender, writer, settings }
    this.#allNodes = new AllNodes(shared)
    this.#multiStep = withScratchStore(
      { ...this.#asking, clock },
      () => new ScratchStore(node, commandTableOf(call)),
    )
    this.#remote = new InternalCommands({ ...shared, writes: new ConditionalStore(call, dispatch) })
    this.#transactions = new Transactions({ ...shared, remote: this.#remote })
    this.databases = new FlushAndSwap(parts)
  }

  bind(bound: Verbs): void {
    this.databases.bind(bound)
  }

  onLinkUp(peerId: string): void {
    this.databases.onLinkUp(peerId)
  }

  /** The client has disconnected. */
  forget(session: Session): void {
    this.databases.forget(session)
  }

  /** Entry point for requests forwarded by other nodes, and for requests that were parked. */
  onRequest(session: Session, args: Args): void {
    if (!this.#remote.takes(session, args)) this.#parts.dispatch.onRequest(session, args)
  }

  refusesQueued(session: Session, row: CommandRow, args: Args): string | undefined {
    return this.#transactions.refusesQueued(session, row, args)
  }

  routeExec(session: Session, _row: CommandRow, args: Args): boolean {
    return this.#transactions.routeExec(session, args)
  }

  routeWatch(session: Session, row: CommandRow, args: Args): boolean {
    return this.#transactions.routeWatch(session, row, args)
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
    const isHere = session.isReadonly && isRead && !readsRelatedKeys(row, keys, this.#parts.settings)
    if (isHere && keys.slots.every((slot) => roles.rankOf(slot, selfId) >= 0)) return true
    if (keys.slots.some((slot) => roles.primaries[slot] === NO_MEMBER)) return refuse(session, NOT_SERVED)
    this.#begin(session, row, args, keys)
    return false
  }

  #begin(session: Session, row: CommandRow, args: Args, keys: RequestKeys): void {
    if (row.spread === 'by-slot') {
      this.counters.bySlot++
      runBySlot(this.#asking, session, row, args)
    } else if (isReadOf(row, keys)) {
      this.counters.bySlot++
      gatherAndRun(this.#multiStep, session, row, args, keys)
    } else runInSteps(this.#multiStep, session, row, args, keys)
  }
}

/** Creates the scratch store on first use: it takes memory, and most nodes never need it. */
function withScratchStore(parts: Omit<MultiStepParts, 'scratch'>, make: () => ScratchStore): MultiStepParts {
  let scratch: ScratchStore | null = null
  return {
    ...parts,
    get scratch() {
      scratch ??= make()
      return scratch
    },
  }
}

function refuse(session: Session, error: string): false {
  session.writer.error(error)
  return false
}
