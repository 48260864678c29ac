/**
 * Executes one command for a session and does the surrounding bookkeeping: statistics, slow log, error counts, reply
 * limit, memory budget and effects (a "self" effect is the request itself). The only other callers of command handlers
 * are replay.ts and scratch-store.ts.
 *
 * Cheap constant-time commands are timed in batches (two clock reads for a whole pipeline of SETs). All others are
 * timed individually for the slow log and latency monitor. Short calls inside scripts are sampled.
 *
 * A forwarded request is counted by its coordinator (session/reply-tally.ts). Only the commands its script runs are
 * counted here.
 */

import { type Args, ERROR_PREFIX } from '../../../resp/index.ts'
import { isShownHere } from '../session/monitors.ts'
import type { NodeState } from '../session/node-state.ts'
import type { Session } from '../session/session.ts'
import { NAME_BYTES_MAX, SLOW_US } from '../stats/hot-keys.ts'
import { aclErrorOf } from './acl/permissions.ts'
import type { Call } from './call.ts'
import { ADMIN, MAY_WRITE, SKIP_MONITOR, SKIP_SLOWLOG, WRITE } from './command.ts'
import type { CommandSpec } from './command-spec.ts'
import { trackRead } from './connection/client-tracking.ts'
import { removeExpiredFieldsOf } from './hashes/expired-fields.ts'
import { isAbortable, ReplyLimit } from './reply-limit.ts'
import { hasLongerArgument, STRING_TOO_LONG, stringBytesMax } from './strings/string-limit.ts'

const TIMING_BATCH_CALLS_MAX = 256
const SMALL_REQUEST_BYTES = 65536
/** Maximum number of keys per request that are sampled for hot-key detection. */
const SAMPLED_KEYS_MAX = 16
/** A write is replicated by value if it took longer than this plus the estimated time to send the value. */
const EXPENSIVE_US = 10_000
const SENT_BYTES_PER_US = 20

/** Frees the temporary memory of earlier commands, if the process is near its limit. */
interface Reclaimer {
  checkIfDue(nowUs: number): void
}

export class Executor {
  readonly call: Call
  readonly replyLimit: ReplyLimit
  /** The first (0 if none yet) and latest clock readings of the current turn: one batch of a client's requests. */
  firstUs = 0
  lastUs = 0
  readonly #node: NodeState
  readonly #reclaimer: Reclaimer
  #batchSpec: CommandSpec | null = null
  #batchCalls = 0
  #isBatchCountedByCoordinator = false
  #batchStartUs = 0
  /** Nesting depth. Commands inside EXEC are always timed individually. */
  #depth = 0
  /** True if the script that just ended returned an error from one of its commands, which has already been counted. */
  #isErrorCounted = false
  /** A request is suspended on a long script. */
  #isSuspended = false

  constructor(node: NodeState, call: Call, reclaimer: Reclaimer) {
    this.#node = node
    this.#reclaimer = reclaimer
    this.call = call
    this.replyLimit = new ReplyLimit(call)
  }

  /** True while an individually timed command is running. Only those commands write log lines. */
  get isInCommand(): boolean {
    return this.#depth > 0
  }

  beginTurn(nowMs: number): void {
    this.endTurn()
    // Time is frozen during a script, so no key expires between its commands.
    if (this.#node.scripting.long !== null) return
    this.call.nowMs = nowMs
    this.call.space.nowMs = nowMs
  }

  /** Flushes the current timing batch to the statistics. */
  endTurn(): void {
    const spec = this.#batchSpec
    if (spec === null) return
    this.#batchSpec = null
    this.#count(
      this.#isBatchCountedByCoordinator,
      spec,
      this.#batchCalls,
      this.#readUs() - this.#batchStartUs,
    )
    this.#batchCalls = 0
  }

  #count(isCountedByCoordinator: boolean, spec: CommandSpec, calls: number, microseconds: number): void {
    const { statistics } = this.#node
    if (isCountedByCoordinator) statistics.commandsProcessed += calls
    else statistics.add(spec.number, calls, microseconds)
  }

  #readUs(): number {
    this.lastUs = this.#node.ports.monotonicUs()
    if (this.firstUs === 0) this.firstUs = this.lastUs
    return this.lastUs
  }

  /** Runs a client's request and feeds it to MONITOR clients. */
  serve(session: Session, spec: CommandSpec, args: Args, mayBlock: boolean): void {
    this.execute(session, spec, args, mayBlock)
    // A script feeds the monitors itself, so that it appears before its commands.
    if (this.#node.monitors.isWatched && spec.script === undefined) this.feedMonitors(session, spec, args)
  }

  feedMonitors(session: Session, spec: CommandSpec, args: Args): void {
    const isSkipped = (spec.flags & (SKIP_MONITOR | ADMIN)) !== 0 && spec.script === undefined
    if (!isShownHere(session) || isSkipped || spec.name === 'quit') return
    this.#node.monitors.feed(session, spec, args, this.call.nowMs)
  }

  /** Runs the command. Returns false if the client blocked without a reply. */
  execute(session: Session, spec: CommandSpec, args: Args, mayBlock: boolean): boolean {
    const call = this.call
    const writer = session.writer
    const before = writer.length
    // Storing a reference in an old object costs a GC write barrier: store only what differs.
    if (call.session !== session) {
      call.session = session
      call.reply = writer
      writer.limit = this.replyLimit
    }
    if (call.args !== args) call.args = args
    if (call.spec !== spec) call.spec = spec
    call.database = call.space.databaseMap[session.database]!
    call.mayBlock = mayBlock
    call.isBlocked = false
    const isNested = this.#depth > 0 || session.caller !== null
    if (call.space.fieldExpiries !== null) this.#expireFields(spec, args, isNested)
    const { hotKeys, tracking } = this.#node
    if (hotKeys.isOn && hotKeys.shouldSample()) this.#recordHotKeys(session, spec, args, 0)
    if (tracking.isOn) tracking.writer = session.caller ?? session
    try {
      if (spec.isTimedInBatches && this.#depth === 0 && this.#isSmall(args))
        this.#executeBatchTimed(call, spec, args)
      else if (
        session.caller !== null &&
        this.#isSmall(args) &&
        this.#node.statistics.tryEstimate(spec.number)
      )
        this.#invoke(call, spec, args)
      else this.#executeTimed(call, spec, args)
    } catch (error) {
      if (!this.replyLimit.handleAbort(error, before)) throw error
      if (isNested && spec.mayWrite(args)) call.budget.isExceeded = true
    }
    if (writer.length > before && writer.bytes[before] === ERROR_PREFIX)
      this.#countError(spec, session, before)
    if (tracking.isOn) this.#track(session, spec, args)
    return !call.isBlocked
  }

  #recordHotKeys({ database, isInspecting }: Session, spec: CommandSpec, args: Args, slowUs: number): void {
    if (isInspecting) return
    const positions: number[] = []
    spec.keysOf(this.call, args, positions)
    for (const at of positions.slice(0, SAMPLED_KEYS_MAX)) {
      const [start, keyBytes] = [args.starts[at]!, args.length(at)]
      const key = args.bytes.toString('latin1', start, start + Math.min(keyBytes, NAME_BYTES_MAX))
      this.#node.hotKeys.add({ database, key, keyBytes, command: spec.fullName }, slowUs / positions.length)
    }
  }

  #track(session: Session, spec: CommandSpec, args: Args): void {
    const client = session.caller ?? session
    this.#node.tracking.writer = null
    if (client.tracker !== null || session.caller?.isTrackedRemotely) trackRead(this.call, client, spec, args)
  }

  /** As with key expiry, the reply does not wait for these removals to replicate. */
  #expireFields(spec: CommandSpec, args: Args, isNested: boolean): void {
    const { call } = this
    if (call.space.fieldExpiries!.earliestMs > call.nowMs) return
    removeExpiredFieldsOf(call, spec, args)
    if (!isNested) this.#node.router?.forgetWritten()
  }

  /**
   * Rechecks ACLs, which may have changed since the request was queued. Writes an error reply and returns false if
   * denied.
   */
  authorizeQueued(session: Session, spec: CommandSpec, args: Args): boolean {
    const refusal = session.user.isUnrestricted
      ? undefined
      : aclErrorOf(this.call, session, spec, args, 'exec')
    if (refusal !== undefined) session.writer.error(refusal)
    return refusal === undefined
  }

  /**
   * Checks the budget before each command of a transaction or script. Writes an error reply and returns false if it is
   * exhausted. Reads are exempt because the reply limit bounds them.
   */
  #checkBudget(session: Session, spec: CommandSpec, args: Args): boolean {
    const { budget } = this.call
    if (budget.checkBeforeCommand() || isAbortable(spec, args)) return true
    budget.isExceeded = true
    session.writer.error(budget.error)
    return false
  }

  /** Runs a queued command inside EXEC, then restores the call's fields for the EXEC itself. */
  executeQueued(session: Session, spec: CommandSpec, args: Args): void {
    const call = this.call
    const { args: outerArgs, spec: outerSpec } = call
    const before = session.writer.length
    if (this.authorizeQueued(session, spec, args) && this.#checkBudget(session, spec, args))
      this.serve(session, spec, args, false)
    if (spec.changesCatalog && session.writer.bytes[before] !== ERROR_PREFIX)
      call.budget.hasChangedCatalog = true
    if (!isAbortable(spec, args)) call.budget.countOutput(session.writer.length - before)
    call.args = outerArgs
    call.spec = outerSpec
    call.mayBlock = true
    call.isBlocked = false
  }

  /** Runs a command issued by a script and feeds it to this node's monitors. */
  executeForScript(session: Session, spec: CommandSpec, args: Args): void {
    session.replyStart = session.writer.length
    if (!this.#checkBudget(session, spec, args)) return
    // These arguments bypassed the parser's length checks. RESTORE checks the value in its payload itself.
    if (!this.#isSmall(args) && !spec.takesDumpPayload && hasLongerArgument(args, stringBytesMax(this.call)))
      return session.writer.error(STRING_TOO_LONG)
    this.execute(session, spec, args, false)
    const { monitors } = this.#node
    if (monitors.isWatched && (spec.flags & ADMIN) === 0)
      monitors.feed(session, spec, args, this.call.nowMs, 'lua')
  }

  /** Restores the call's fields for the request that ran the script. */
  endScript(session: Session, spec: CommandSpec, args: Args, isErrorCounted: boolean): void {
    const call = this.call
    this.#isErrorCounted = isErrorCounted
    if (call.args === args) return
    call.session = session
    call.reply = session.writer
    call.args = args
    call.spec = spec
  }

  /** Records statistics for a script that finished on the worker thread. Call after `endScript`. */
  countResumed(spec: CommandSpec, startUs: number, replyStart: number): void {
    const { args, reply, session } = this.call
    this.endTurn()
    const elapsedUs = this.#readUs() - startUs
    this.#count(isCountedByCoordinator(session), spec, 1, elapsedUs)
    this.#recordDuration(session, spec, args, elapsedUs)
    if (reply.bytes[replyStart] === ERROR_PREFIX) this.#countError(spec, session, replyStart)
  }

  /** Ends a request that ran long scripts. */
  endSuspended(): void {
    this.#isSuspended = false
  }

  /**
   * False if even a cheap command must be timed individually, because its arguments are large or the slow log needs
   * every command.
   */
  #isSmall(args: Args): boolean {
    return args.requestEnd - args.requestStart < SMALL_REQUEST_BYTES && !this.#node.slowLog.wantsCheapCommands
  }

  #executeBatchTimed(call: Call, spec: CommandSpec, args: Args): void {
    if (spec !== this.#batchSpec || this.#batchCalls >= TIMING_BATCH_CALLS_MAX) {
      this.endTurn()
      if (!this.#isSuspended) call.budget.beginSingleCommand()
      this.#batchSpec = spec
      this.#isBatchCountedByCoordinator = isCountedByCoordinator(call.session)
      this.#batchStartUs = this.#readUs()
    }
    this.#batchCalls++
    this.#invoke(call, spec, args)
  }

  #executeTimed(call: Call, spec: CommandSpec, args: Args): void {
    this.endTurn()
    const session = call.session
    // Before the start time is read, so that a collection is not charged to this command.
    this.#reclaimer.checkIfDue(this.lastUs)
    const startUs = this.#readUs()
    if (this.#depth++ === 0 && !this.#isSuspended) {
      call.versionBeforeRequest = call.space.hlc.last
      call.budget.beginRequest()
    }
    try {
      this.#invoke(call, spec, args)
    } finally {
      this.#depth--
    }
    const elapsedUs = this.#readUs() - startUs
    if (!call.isBlocked) this.#count(isCountedByCoordinator(session), spec, 1, elapsedUs)
    else if (spec.script !== undefined) return
    this.#recordDuration(session, spec, args, elapsedUs)
    // The commands after a slow command must not see a stale clock.
    if (elapsedUs > 1000 && this.#depth === 0) this.beginTurn(this.#node.ports.wallMs())
  }

  #recordDuration(session: Session, spec: CommandSpec, args: Args, elapsedUs: number): void {
    const { nowMs } = this.call
    const { hotKeys, latency, others, slowLog } = this.#node
    if (hotKeys.isOn && elapsedUs > SLOW_US) this.#recordHotKeys(session, spec, args, elapsedUs)
    const client = session.caller ?? session
    const entry =
      (spec.flags & SKIP_SLOWLOG) === 0
        ? slowLog.recordIfSlow(elapsedUs, client, spec, args, nowMs)
        : undefined
    if (entry !== undefined && client.isForwarded) others?.resolveClient(client, entry)
    if (elapsedUs > 1000 && !client.isForwarded) latency.sample('command', elapsedUs / 1000, nowMs)
  }

  #invoke(call: Call, spec: CommandSpec, args: Args): void {
    const { reply } = call
    const before = reply.length
    const changesBefore = call.space.changes
    call.budget.reservedBytes = 0
    const outer = call.space.running
    call.space.running = (spec.flags & WRITE) === 0 ? 'read' : 'write'
    this.replyLimit.isRunning = true
    try {
      spec.handler(call)
    } finally {
      call.space.running = outer
    }
    this.replyLimit.isRunning = false
    if (this.#node.scripting.long !== null) this.#isSuspended = true
    if (call.space.changes !== changesBefore) {
      if (spec.isSelfEffect && call.effects.isOn) this.#recordSelfEffect(call, spec, args)
      return
    }
    const { router } = this.#node
    if (router === null) return
    if ((spec.flags & MAY_WRITE) === 0 && call.session.readLevel === 'one' && !router.confirmsReads) return
    if (call.isBlocked) return
    // The error of a script reveals only what its commands have read, and those are confirmed one by one.
    const mayRevealData = reply.bytes[before] !== ERROR_PREFIX || spec.script === undefined
    if (mayRevealData) router.onUnchanged(call.session, spec, args)
  }

  /**
   * Replicates an expensive request by value, since otherwise every replica and every restart would repeat the work.
   * Batch-timed commands are always cheap.
   */
  #recordSelfEffect(call: Call, spec: CommandSpec, args: Args): void {
    const startUs = this.lastUs
    const excessUs = spec.isTimedInBatches ? 0 : this.#readUs() - startUs - EXPENSIVE_US
    const ref = excessUs > 0 ? call.peek(1) : 0
    if (ref !== 0 && call.space.entries.bytesOf(ref) < excessUs * SENT_BYTES_PER_US) call.effects.put(ref)
    else call.effects.self(call.database, args)
  }

  #countError(spec: CommandSpec, session: Session, at: number): void {
    const { statistics } = this.#node
    const { bytes, length } = session.writer
    if (!this.#isErrorCounted && !session.isForwarded) statistics.countErrorReply(bytes, at, length)
    this.#isErrorCounted = false
    if (!isCountedByCoordinator(session)) statistics.failedCalls[spec.number]!++
  }
}

function isCountedByCoordinator(session: Session): boolean {
  return session.isForwarded && session.caller === null
}
