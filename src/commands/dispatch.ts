/**
 * The entry point for every request: looks up the command, validates the request, then runs, queues, parks or rejects
 * it. Checks run in the same order as in Redis so that the same error takes precedence.
 */

import type { Args } from '../../resp/index.ts'
import { AssertionFailure } from '../assertion.ts'
import { refusesWhileSubscribed } from '../session/channels.ts'
import type { Resume } from '../session/clients.ts'
import type { NodeDisk } from '../session/disk.ts'
import type { NodeState } from '../session/node-state.ts'
import { dumpAllowanceBytes } from '../session/request-limits.ts'
import type { RequestRouter } from '../session/request-router.ts'
import type { RunningScript } from '../session/scripting.ts'
import type { Session, SessionTracer } from '../session/session.ts'
import type { Transaction } from '../session/transaction.ts'
import type { Eviction } from '../store/eviction/eviction.ts'
import { carriedBytesMax } from '../transport/frame.ts'
import { forgetOutcome, mustWait } from './acl/login.ts'
import { refusalOf } from './acl/permissions.ts'
import {
  ALLOW_BUSY,
  DENYOOM,
  LOADING,
  MAY_REPLICATE,
  NO_AUTH,
  NO_MULTI,
  PUBSUB,
  READONLY,
  WRITE,
} from './command.ts'
import type { CommandRow } from './command-row.ts'
import type { CommandTable } from './command-table.ts'
import { endCaching, trackForwarded } from './connection/client-tracking.ts'
import type { Executor } from './execute.ts'
import { needsWriteQuorum } from './scripting/script-lookup.ts'
import { hasLongerArgument, STRING_TOO_LONG } from './strings/string-limit.ts'
import { runQueue } from './transactions/transactions.ts'
import { noRoomError, writeRefusal } from './write-refusals.ts'

export const INTERNAL_ERROR = 'ERR internal error'
const NO_AUTH_ERROR = 'NOAUTH Authentication required.'
/** Peer authentication proves membership; it does not grant administrative access to this node. */
const NOT_FOR_PEERS = 'ERR this command is only for clients of this node, not for other nodes'
/** Also enforced on a standalone node, because its data must be replicable to peers that join later. */
const TOO_LONG = 'ERR the request is too long to be sent to other nodes: nothing was done'
const ABOVE_QUERY_LIMIT =
  'ERR the request is longer than client-query-buffer-limit of its primary: nothing was done'
const ABOVE_BULK_LIMIT = 'ERR an argument is longer than proto-max-bulk-len of its primary: nothing was done'
/** The minimum value of both `client-query-buffer-limit` and `proto-max-bulk-len`. */
const SHORT_REQUEST_BYTES = 2 ** 20
const FRAME_OVER_BUDGET =
  'TRYAGAIN earlier requests of this pipeline have used up request-memory-limit: nothing was run'
const ERROR_MARK = 45
const MONITOR_ERROR = "ERR Replica can't interact with the keyspace"
/** Commands that run immediately inside MULTI instead of being queued. */
const RUNS_INSIDE_MULTI = new Set(['exec', 'discard', 'multi', 'watch', 'quit', 'reset'])
/** Queued commands need memory too. When memory is full, only these commands are accepted inside MULTI. */
const ENDS_MULTI = new Set(['exec', 'discard', 'quit', 'reset'])

export class Dispatch {
  readonly #node: NodeState
  readonly #table: CommandTable
  readonly #executor: Executor
  readonly #eviction: Eviction
  /** True if held requests are already scheduled for release by the long-script pause. */
  #isReleaseAwaited = false

  constructor(node: NodeState, table: CommandTable, executor: Executor, eviction: Eviction) {
    this.#node = node
    this.#table = table
    this.#executor = executor
    this.#eviction = eviction
  }

  onRequest(session: Session, args: Args): void {
    if (session.tracer === null) this.#serve(session, args)
    else this.#serveTraced(session.tracer, session, args)
  }

  #serveTraced(tracer: SessionTracer, session: Session, args: Args): void {
    const spans = this.#node.spans!
    // A request can release the requests of other clients, as CLIENT UNPAUSE does.
    const outer = spans.current
    let hasThrown = true
    tracer.beforeRequest(session, args)
    spans.current = tracer.span
    try {
      this.#serve(session, args)
      hasThrown = false
    } finally {
      spans.current = outer
      tracer.afterRequest?.(hasThrown)
    }
  }

  #serve(session: Session, args: Args): void {
    session.requestCount++
    const before = session.writer.length
    session.replyStart = before
    const row = this.#admit(session, args)
    if (row !== null) {
      if (session.transaction !== null && !RUNS_INSIDE_MULTI.has(row.name)) this.#queue(session, row, args)
      else this.#run(session, row, args)
    }
    if (session.replyMode !== 'on') this.#mute(session, row, before)
    if (session.tracker !== null) endCaching(session, row)
  }

  /**
   * Handles an exception from a forwarded or resumed request, where no connection is on the stack to catch it. As a
   * connection would, replaces the reply that begins at `start` with an error, and disconnects if the session is a
   * client's.
   */
  onFault(session: Session, start: number, error: unknown): void {
    this.report(error)
    // The next request of a forwarded frame may be another client's.
    session.transaction = null
    session.writer.truncate(start)
    session.writer.error(INTERNAL_ERROR)
    session.connection.closeAfterFlush()
  }

  /** Locally runs one queued request of a transaction that otherwise ran on another node, and returns its reply. */
  runQueued(session: Session, row: CommandRow, args: Args): Buffer {
    const start = session.writer.mark()
    session.replyStart = start
    this.#executor.beginTurn(this.#node.ports.wallMs())
    try {
      if (this.#executor.admitsQueued(session, row, args)) this.#executor.execute(session, row, args, false)
    } catch (error) {
      this.onFault(session, start, error)
    }
    this.#executor.endTurn()
    return session.writer.cut(start)
  }

  /** Reports and counts an internal error. Assertion failures are rethrown, because nothing may run after one. */
  report(error: unknown): void {
    if (error instanceof AssertionFailure) throw error
    this.#node.onError('request', error)
    this.#node.connectionStats.internalErrors++
  }

  /** Serves clients that are blocked on keys which earlier commands made ready. */
  serveWaiters(): void {
    this.#node.waiters.serveReady((session, row, args, database) => {
      const kept = session.database
      session.database = this.#executor.call.space.logicalDatabase(database)
      const { length } = session.writer
      session.replyStart = length
      let hasReplied = true
      try {
        hasReplied = this.#executor.execute(session, row as CommandRow, args, true)
      } catch (error) {
        this.onFault(session, length, error)
      }
      session.database = kept
      const { disk, router } = this.#node
      if (router === null) disk?.holdReply(session, length)
      else if (router.hasWritten) {
        router.onWritten(session, length)
        router.onTurnEnd(session)
      }
      return hasReplied
    })
  }

  /** Ends CLIENT PAUSE and runs the requests it held back. */
  endPause(): void {
    this.#node.pausedUntilMs = 0
    this.#releaseHeld(false)
  }

  /**
   * Returns true if CLIENT PAUSE holds this peer request, which has no command spec. `resume` is called with it when
   * the pause ends.
   */
  holds(session: Session, args: Args, isWrite: boolean, resume: Resume): boolean {
    const node = this.#node
    if (node.pausedUntilMs === 0) return false
    const nowMs = node.ports.monotonicUs() / 1000
    if (node.pausedUntilMs <= nowMs || nowMs < node.pausesPeersFromMs) return false
    if (node.pausesWritesOnly && !isWrite && !this.#mayReplicateAny(session.transaction)) return false
    node.clients.hold(session, args, resume)
    return true
  }

  /**
   * Redispatches held requests because a pending login may have completed. During a long script, that happens when the
   * script ends.
   */
  readonly releaseLogins = (): void => {
    if (this.#node.scripting.long === null) this.#releaseHeld(false)
  }

  readonly #resume: Resume = (session, args) => this.onRequest(session, args)

  /** Each held request runs in its own turn. */
  #releaseHeld(maySuspend: boolean): void {
    const node = this.#node
    node.clients.releaseHeld((session, args, resume) => {
      this.#executor.beginTurn(node.ports.wallMs())
      node.router?.onTurnStart()
      session.maySuspend = maySuspend
      const { length } = session.writer
      try {
        resume(session, args)
      } catch (error) {
        this.onFault(session, length, error)
      }
      session.maySuspend = false
      this.#executor.endTurn()
      node.router?.onTurnEnd(session)
    })
  }

  #run(session: Session, row: CommandRow, args: Args): void {
    const node = this.#node
    if (session.lastCommand !== row.fullName) session.lastCommand = row.fullName
    // While a script is running, only commands that access no data reach this point.
    if (node.scripting.long !== null) return this.#executor.serve(session, row, args, true)
    if (node.pausedUntilMs !== 0 && this.#isHeldByPause(session, row, args)) {
      node.clients.hold(session, args, this.#resume)
      return keepSkip(session)
    }
    const space = this.#executor.call.space
    space.touchesAccess = !session.isNoTouch
    const { router } = node
    const { length } = session.writer
    if (router !== null && !this.#route(router, session, row, args)) return
    if (session.isProxied && router !== null && this.#refusesInFullFrame(router, session, row, args)) return
    const mayRefuse = router !== null && (node.disk !== null || node.replicasMin !== 0)
    if (mayRefuse && this.#refusesWrite(session, row, args)) return
    space.keepsExpired = node.pausedUntilMs !== 0 && (row.flags & READONLY) !== 0
    this.#executor.serve(session, row, args, true)
    space.keepsExpired = false
    this.#finish(session, length, session.replyMode === 'on')
    if (row.fullName === 'client|unpause') this.endPause()
  }

  /**
   * Rejects a write if `writeRefusal` returns an error, and returns true if so. Scripts are instead rejected at their
   * first write.
   */
  #refusesWrite(session: Session, row: CommandRow, args: Args): boolean {
    const flags = row.name === 'exec' ? (session.transaction?.flags ?? 0) : row.flags
    const refusal =
      (flags & WRITE) === 0 || row.onlyReads?.(args) === true ? undefined : writeRefusal(this.#node)
    if (refusal !== undefined) this.#reject(session, row, refusal)
    return refusal !== undefined
  }

  /** Rejects a forwarded write, and returns true, if earlier requests in its frame have exhausted the memory budget. */
  #refusesInFullFrame(router: RequestRouter, session: Session, row: CommandRow, args: Args): boolean {
    const bytesMax = this.#node.requestLimits.memoryBytesMax
    if (router.turnEffectBytes <= bytesMax && session.writer.length <= bytesMax) return false
    const isRefused = row.name === 'exec' || row.mayWrite(args)
    if (isRefused) this.#reject(session, row, FRAME_OVER_BUDGET)
    return isRefused
  }

  /** ACL and configuration changes are also rejected while loading, because the disk may hold newer values. */
  #admitWhileLoading(disk: NodeDisk, session: Session, row: CommandRow): CommandRow | null {
    const isChange = row.fullName === 'config|set' || row.fullName.startsWith('acl|') || row.name === 'debug'
    return (row.flags & LOADING) !== 0 && !isChange ? row : this.#reject(session, row, disk.loadingError)
  }

  /**
   * Post-processes a request whose reply starts at offset `length`. `sendsReply` is false if the reply will be
   * discarded.
   */
  #finish(session: Session, length: number, isHeard: boolean): void {
    const { router, scripting } = this.#node
    if (scripting.long !== null) return this.#suspend(scripting.long, session, length, isHeard)
    // With no reply to hold back, there is no need to wait for the commit.
    if (!isHeard) router?.forgetWritten()
    this.onWritten(session, length)
  }

  /** Suspends the request until its script finishes on the worker thread. Any partial EXEC reply is held until then. */
  #suspend(script: RunningScript, session: Session, length: number, isHeard: boolean): void {
    const node = this.#node
    const { connection, writer } = session
    const begun = writer.cut(length)
    session.isBlocked = true
    connection.block()
    script.resume = (writeReply) => {
      session.isBlocked = false
      session.maySuspend = true
      connection.unblock()
      const start = writer.mark()
      session.replyStart = start
      writer.raw(begun, 0, begun.length)
      writeReply()
      try {
        if (session.transaction !== null) runQueue(this.#executor.call, session, session.transaction, start)
      } catch (error) {
        this.onFault(session, start, error)
      }
      this.#executor.endTurn()
      if (node.scripting.long === null) this.#executor.endSuspended()
      const isStillHeard = isHeard && (session.isProxied || node.clients.get(session.id) === session)
      if (!isStillHeard) writer.truncate(start)
      this.#finish(session, start, isStillHeard)
      node.router?.onTurnEnd(session)
      // A forwarded frame runs its next requests within this call.
      connection.markDirty()
      session.maySuspend = false
    }
  }

  /** Returns an error message if memory or disk is full. If `slot` is given, also checks the slot's other owners. */
  refusesMemory(slot?: number): string | undefined {
    const { disk } = this.#node
    const isFull = (this.#eviction.isOverLimit() && !this.#makesRoom()) || disk?.isFull === true
    const isFullElsewhere = slot !== undefined && this.#node.router?.isFullAt(slot) === true
    return isFull || isFullElsewhere ? noRoomError(this.#node) : undefined
  }

  /**
   * Call after a write, including one made outside a command handler. The reply starts at `length` and may be held for
   * a quorum.
   */
  onWritten(session: Session, length: number): void {
    const { disk, router, waiters } = this.#node
    if (router?.hasWritten) router.onWritten(session, length)
    else if (disk !== null && router === null) disk.holdReply(session, length)
    if (waiters.readyCount !== 0) this.serveWaiters()
  }

  /** Returns true if the request should run locally, false if it was forwarded, parked or rejected. */
  #route(router: RequestRouter, session: Session, row: CommandRow, args: Args): boolean {
    const { transaction, writer } = session
    const { length } = writer
    session.routedCommand = row.number
    const isHere = router.route(session, row, args)
    session.routedCommand = -1
    if (isHere || session.isProxied) return isHere
    const { monitors, statistics } = this.#node
    if (router.hasTakenOver(session, length)) {
      statistics.calls[row.number]!++
      if (session.tracker !== null) trackForwarded(this.#executor.call, session, row, args, transaction)
      if (monitors.isWatched) this.#show(session, row, args, transaction)
    } else if (writer.length > length && writer.bytes[length] === ERROR_MARK) {
      statistics.rejectedCalls[row.number]!++
      statistics.countErrorReply(writer.bytes, length, writer.length)
    } else keepSkip(session)
    return false
  }

  /** Feeds a forwarded request to MONITOR clients. For a transaction, the queued commands precede the EXEC. */
  #show(session: Session, row: CommandRow, args: Args, transaction: Transaction | null): void {
    // When an edge key is in use, the executing node feeds the monitors instead.
    if (this.#node.users.edgeUser !== undefined) return
    if (row.name === 'exec' && transaction !== null) {
      transaction.rewind()
      for (let queued = transaction.next(); queued !== undefined; queued = transaction.next()) {
        this.#executor.show(session, queued.row as CommandRow, queued.args)
      }
    }
    this.#executor.show(session, row, args)
  }

  #admit(session: Session, args: Args): CommandRow | null {
    const found = this.#table.find(args)
    if (found === undefined) return this.#admitUnknown(session, args)
    let row = found
    if (row.subrows.size !== 0 && args.count > 1) {
      const sub = row.subrows.get(args.text(1).toLowerCase())
      if (sub === undefined) return this.#reject(session, row, unknownSubcommand(row, args))
      row = sub
    }
    if (!row.acceptsCount(args.count)) {
      return this.#reject(session, row, `ERR wrong number of arguments for '${row.fullName}' command`)
    }
    const flags = row.flags
    const isChecked = !session.isAuthenticated || !session.user.isUnrestricted || (flags & NO_AUTH) !== 0
    if (isChecked && !this.#admitsUser(session, row, args)) return null
    if (session.isProxied && !row.travels) return this.#reject(session, row, NOT_FOR_PEERS)
    if (args.requestEnd - args.requestStart > SHORT_REQUEST_BYTES) {
      const refusal = this.#refusesLength(session, row, args)
      if (refusal !== undefined) return this.#reject(session, row, refusal)
    }
    if ((flags & NO_MULTI) !== 0 && session.transaction !== null) {
      return this.#reject(session, row, 'ERR Command not allowed inside a transaction')
    }
    const { disk, scripting } = this.#node
    if (disk?.isLoading === true) return this.#admitWhileLoading(disk, session, row)
    if (scripting.long !== null) return this.#admitDuringScript(scripting.long, session, row, args)
    scripting.isMemoryFull = this.refusesMemory() !== undefined
    const isGrowth = (flags & DENYOOM) !== 0 || (session.transaction !== null && !ENDS_MULTI.has(row.name))
    if (isGrowth && this.#lacksRoom(scripting.isMemoryFull, row, args)) {
      return this.#reject(session, row, noRoomError(this.#node))
    }
    if (session.transaction !== null && row.name === 'exec' && this.#isTooLateToGrow(session.transaction))
      return this.#reject(session, row, noRoomError(this.#node))
    const mayRefuse = (disk !== null || this.#node.replicasMin !== 0) && this.#node.router === null
    if (mayRefuse && this.#refusesWrite(session, row, args)) return null
    if (session.subscriptions !== null) {
      const refusal = refusesWhileSubscribed(session, row.fullName)
      if (refusal !== undefined) return this.#reject(session, row, refusal)
    }
    if (session.isMonitor && (flags & (READONLY | WRITE | MAY_REPLICATE)) !== 0) {
      return this.#reject(session, row, MONITOR_ERROR)
    }
    return row
  }

  /**
   * Rechecks the length limits: the parser grants RESTORE's extra allowance to every command, and a forwarded request
   * has only been checked against its coordinator's limits.
   */
  #refusesLength(session: Session, row: CommandRow, args: Args): string | undefined {
    const { config } = this.#node
    const length = args.requestEnd - args.requestStart
    if (length > carriedBytesMax) return TOO_LONG
    const allowanceBytes = dumpAllowanceBytes(config)
    if (!session.isProxied && allowanceBytes === 0) return undefined
    if (session.isProxied && length > config.number('client-query-buffer-limit')) return ABOVE_QUERY_LIMIT
    const bulkBytesMax =
      config.number('proto-max-bulk-len') + (row.name.startsWith('restore') ? allowanceBytes : 0)
    if (!hasLongerArgument(args, bulkBytesMax)) return undefined
    return session.isProxied ? ABOVE_BULK_LIMIT : STRING_TOO_LONG
  }

  /** True if memory filled up after the transaction queued a DENYOOM command. */
  #isTooLateToGrow(transaction: Transaction): boolean {
    if ((transaction.flags & DENYOOM) === 0) return false
    const isFull = this.#node.scripting.isMemoryFull
    if (!isFull && this.#node.router?.isFullAt(Math.max(0, transaction.slot)) !== true) return false
    return hasQueued(
      transaction,
      (row, args) => (row.flags & DENYOOM) !== 0 && this.#lacksRoom(isFull, row, args),
    )
  }

  /** Checks authentication and ACLs. Returns false if the request was rejected or held. */
  #admitsUser(session: Session, row: CommandRow, args: Args): boolean {
    const waits = mustWait(this.#node, session, row, args, this.releaseLogins)
    if (waits === true) {
      this.#node.clients.hold(session, args, this.#resume)
      keepSkip(session)
      return false
    }
    let refusal = waits || undefined
    if (!session.isAuthenticated && (row.flags & NO_AUTH) === 0) refusal ??= NO_AUTH_ERROR
    // A forwarded transaction was already checked when its coordinator queued it. EXEC rechecks its commands.
    if (!session.isProxied || session.transaction === null || row.name === 'exec')
      refusal ??= refusalOf(this.#executor.call, session, row, args, 'request')
    if (refusal !== undefined) this.#reject(session, row, refusal)
    return refusal === undefined
  }

  #admitDuringScript(
    script: RunningScript,
    session: Session,
    row: CommandRow,
    args: Args,
  ): CommandRow | null {
    // SCRIPT KILL and FUNCTION KILL are allowed before the busy threshold is reached.
    const isAllowed = (row.flags & ALLOW_BUSY) !== 0 && (script.isBusy || row.group === 'scripting')
    if (isAllowed) return row
    if (script.isBusy) return this.#reject(session, row, script.busyError)
    this.#node.clients.hold(session, args, this.#resume)
    keepSkip(session)
    if (this.#isReleaseAwaited) return null
    this.#isReleaseAwaited = true
    this.#node.pause.run('request', () => {
      this.#isReleaseAwaited = false
      this.#releaseHeld(true)
    })
    return null
  }

  /**
   * A write needs memory on every owner. A full owner rejects it immediately, even inside MULTI, as Redis does. The
   * primary also checks the other owners.
   */
  #lacksRoom(isFull: boolean, row: CommandRow, args: Args): boolean {
    const { router } = this.#node
    if (router === null) return isFull
    return isFull ? !router.hasKeysElsewhere(row, args) : router.growsFullOwner(row, args)
  }

  /**
   * Evicts keys and returns whether enough memory was freed. Evictions are not client writes, so no reply waits for
   * them to commit.
   */
  #makesRoom(): boolean {
    const isRoomMade = this.#eviction.makeRoom()
    this.#node.router?.forgetWritten()
    return isRoomMade
  }

  /** A browser tricked into sending requests to this port begins with POST or Host: close without a reply. */
  #admitUnknown(session: Session, args: Args): null {
    if (!session.isHttp && (args.is(0, 'POST') || args.is(0, 'HOST:'))) {
      this.#node.log.warning('possible cross-protocol attack: connection closed', {
        address: session.connection.remoteAddress,
      })
      session.connection.destroy('error')
      return null
    }
    return this.#reject(session, null, unknownCommand(args))
  }

  #reject(session: Session, row: CommandRow | null, error: string): null {
    forgetOutcome(session)
    const statistics = this.#node.statistics
    if (!session.isProxied) statistics.countError(error.slice(0, error.indexOf(' ')))
    if (row !== null && !session.isProxied) statistics.rejectedCalls[row.number]!++
    if (row !== null && row.name === 'exec') {
      session.writer.error(`EXECABORT Transaction discarded because of: ${error.replace(/^ERR /, '')}`)
      session.transaction = null
      this.#node.watches.unwatch(session)
      return null
    }
    session.writer.error(error)
    if (session.transaction !== null) session.transaction.hasError = true
    return null
  }

  #queue(session: Session, row: CommandRow, args: Args): void {
    session.lastCommand = row.fullName
    const refusal =
      this.#node.router?.refusesQueued(session, row, args) ?? session.transaction!.queue(row, args)
    if (refusal === undefined) session.writer.queued()
    else this.#reject(session, row, refusal)
  }

  #isHeldByPause(session: Session, row: CommandRow, args: Args): boolean {
    const node = this.#node
    const nowMs = node.ports.monotonicUs() / 1000
    if (node.pausedUntilMs <= nowMs) {
      this.endPause()
      return false
    }
    if (row.name === 'client' || row.fullName.startsWith('client|') || row.name === 'quit') return false
    if (row.fullName === 'mesh|scope') return false
    if (session.isProxied && nowMs < node.pausesPeersFromMs) return false
    // A forwarded transaction is held as a whole (`holds`).
    if (!node.pausesWritesOnly) return !session.isProxied || row.name !== 'multi'
    return row.name === 'exec' ? this.#mayReplicateAny(session.transaction) : this.#mayReplicate(row, args)
  }

  /** Scripts flagged `no-writes` never replicate. */
  #mayReplicate(row: CommandRow, args: Args): boolean {
    if ((row.flags & (WRITE | MAY_REPLICATE)) === 0) return false
    return row.script === undefined || needsWriteQuorum(this.#node.scripting, row, args)
  }

  #mayReplicateAny(transaction: Transaction | null): boolean {
    if (transaction === null || !transaction.hasWrites) return false
    return hasQueued(transaction, (row, args) => this.#mayReplicate(row, args))
  }

  /** CLIENT REPLY OFF and SKIP: removes the reply to this request from the buffer. */
  #mute(session: Session, row: CommandRow | null, before: number): void {
    // Subscription acknowledgments are push messages, not replies.
    if (row !== null && (row.flags & PUBSUB) !== 0 && row.name !== 'publish' && row.name !== 'spublish')
      return
    if (session.replyMode === 'skip-next') session.replyMode = 'skip'
    else {
      if (session.replyMode === 'skip') session.replyMode = 'on'
      session.writer.truncate(before)
    }
  }
}

/** Preserves CLIENT REPLY SKIP for a held request that will be dispatched again. */
function keepSkip(session: Session): void {
  if (session.replyMode === 'skip') session.replyMode = 'skip-next'
}

/** Quotes the client's arguments, truncated and sanitized as in Redis (%.128s). */
function unknownCommand(args: Args): string {
  let shown = ''
  for (let i = 1; i < args.count && shown.length < 128; i++) {
    shown += `'${printable(args, i, 128 - shown.length)}' `
  }
  return `ERR unknown command '${printable(args, 0, 128)}', with args beginning with: ${shown}`
}

function unknownSubcommand(row: CommandRow, args: Args): string {
  return `ERR unknown subcommand '${printable(args, 1, 128)}'. Try ${row.upperName} HELP.`
}

function printable(args: Args, i: number, lengthMax: number): string {
  const text = args.bytes.toString(
    'latin1',
    args.starts[i]!,
    Math.min(args.ends[i]!, args.starts[i]! + lengthMax),
  )
  const nul = text.indexOf('\0')
  return nul === -1 ? text : text.slice(0, nul)
}

function hasQueued(transaction: Transaction, fits: (row: CommandRow, args: Args) => boolean): boolean {
  let queued = transaction.next()
  while (queued !== undefined && !fits(queued.row as CommandRow, queued.args)) queued = transaction.next()
  transaction.rewind()
  return queued !== undefined
}
