/**
 * Runs scripts on the main thread, where nearly all of them finish.
 *
 * A slow script would block the event loop, so the runner abandons it and restarts it on a worker thread
 * (long-script.ts). The replies so far form a journal from which the worker replays the initial calls, so no command
 * runs twice. A hash of those calls (the fingerprint) detects a replay that diverges. Each call from the worker costs
 * two thread handoffs, so a script that makes many calls may stay on the main thread longer.
 */
import { type Args, type ReplyWriter, slabBytes } from '../../../../resp/index.ts'
import {
  ABANDONED,
  type HostCall,
  INTERRUPTED,
  type ScriptHost,
  type ScriptLimits,
} from '../../lua/redis/host.ts'
import { ALLOW_OOM, NO_CLUSTER, NO_SHEBANG, NO_WRITES } from '../../lua/redis/script-flags.ts'
import type { Script } from '../../scripting/script.ts'
import type { NodeState } from '../../session/node-state.ts'
import { READONLY } from '../command.ts'
import type { CommandSpec } from '../command-spec.ts'
import type { Executor } from '../execute.ts'
import { outOfSpaceError } from '../write-refusals.ts'
import { LongScript } from './long-script.ts'
import { ROLLED_BACK, rollBack, timeoutMsOf } from './runaway-script.ts'
import { ScriptCalls } from './script-calls.ts'

const MAIN_THREAD_US = 100_000
/** Each call extends the main-thread allowance by roughly what it would cost from the worker on a busy machine. */
const US_PER_CALL = 100
/** Must stay below the 5 s timeout of the health checks in examples/deploy, whose failures lead to a restart. */
const MAIN_THREAD_MS_MAX = 3000
/**
 * Applies instead if a peer may not learn that this node is only busy. Must stay below the peers' failure timeouts: the
 * default `suspect-timeout`, `LINK_SILENCE_MS` and the minimum `busy-timeout`.
 */
const UNANNOUNCED_MS_MAX = 800
/** An overdue script gets several grace periods of this length, since a short script may simply have been descheduled. */
const GRACE_US = 2000
const GRACE_PERIODS_MAX = 5
const ROLLBACK_INTERVAL_US = 100_000
/** A script whose journal exceeds this size moves to the worker immediately, where it needs no journal. */
const JOURNAL_BYTES_MAX = 32 * 2 ** 20
const TOO_SLOW =
  "ERR Script killed: it ran longer than 'busy-reply-threshold' and could not be moved to a thread"

export class ScriptRunner implements ScriptHost {
  readonly limits: ScriptLimits
  readonly replies: ReplyWriter
  readonly #node: NodeState
  readonly #executor: Executor
  readonly #calls: ScriptCalls
  #canMoveToWorker = false
  #startUs = 0
  #deadlineUs = 0
  #callCount = 0
  #graceCount = 0
  #hasTicked = false
  #interruption: string | undefined
  #fingerprint = 0

  constructor(executor: Executor) {
    this.#node = executor.call.node
    this.#executor = executor
    this.#calls = new ScriptCalls(executor)
    this.limits = this.#node.scripting.limits
    this.replies = this.#calls.replies
  }

  run(script: Script, keyCount: number): void {
    const executor = this.#executor
    const { args, reply, session } = executor.call
    const spec = executor.call.spec as CommandSpec
    const { ports, scripting } = this.#node
    const refusal =
      scripting.refused.refusalOf(script, args) ??
      ((script.flags & NO_SHEBANG) === 0 ? this.#checkFlags(script.flags, spec, args) : undefined)
    if (refusal !== undefined) return reply.error(refusal)
    const startUs = executor.lastUs
    this.#canMoveToWorker = session.maySuspend && ports.lua.thread !== null
    this.#startUs = startUs
    const allowanceUs = this.#canMoveToWorker ? MAIN_THREAD_US : 1000 * timeoutMsOf(this.#node)
    this.#deadlineUs = startUs + Math.min(allowanceUs, 1000 * scripting.busyAfterMs)
    this.#callCount = 0
    this.#graceCount = 0
    this.#hasTicked = false
    this.#interruption = undefined
    this.#fingerprint = 0
    this.replies.length = 0
    const { router, space } = this.#node
    const slot =
      keyCount === 0 || router === null ? -1 : space.groups.slotOf(args.bytes, args.starts[3]!, args.ends[3]!)
    this.#calls.begin(session, script.flags | ((spec.flags & READONLY) === 0 ? 0 : NO_WRITES), slot)
    // The engine enforces the reply limit itself, even after a write.
    executor.replyLimit.isRunning = false
    const isErrorCounted = script.program.run(this, args, keyCount, reply)
    executor.endScript(session, spec, args, isErrorCounted)
    if (script.kind === 'FUNCTION') scripting.libraries.onRun(!this.#hasTicked)
    if (this.#interruption === ABANDONED) {
      new LongScript(executor, this.#calls, script, startUs).start(keyCount, this.#fingerprint)
    } else if (this.#interruption === ROLLED_BACK) {
      scripting.peers!.refuse(script, args)
      rollBack(executor, session, script)
    }
    if (this.replies.bytes.length > slabBytes) this.replies.reset(true)
  }

  call(kind: HostCall, args: Args, fingerprint: number): number {
    const { replies } = this
    if (!this.#canMoveToWorker) replies.length = 0
    const start = replies.length
    if (start > JOURNAL_BYTES_MAX) this.#interruption = ABANDONED
    else if (this.#executor.lastUs >= this.#deadlineUs) this.#checkTime(this.#executor.lastUs)
    if (this.#interruption !== undefined) return INTERRUPTED
    this.#fingerprint = fingerprint
    this.#callCount++
    this.#calls.run(kind, args)
    return start
  }

  interruption(): string | undefined {
    this.#hasTicked = true
    this.#checkTime(this.#node.ports.monotonicUs())
    return this.#interruption
  }

  #checkTime(nowUs: number): void {
    if (nowUs < this.#deadlineUs) return
    if (this.#canMoveToWorker && this.#mayStayOnMainThread(nowUs)) this.#deadlineUs = nowUs + GRACE_US
    else if (this.#graceCount < GRACE_PERIODS_MAX) {
      this.#graceCount++
      this.#deadlineUs = nowUs + GRACE_US
    } else if (this.#canMoveToWorker) this.#interruption = ABANDONED
    else if (!this.#calls.hasWritten) this.#interruption = TOO_SLOW
    else if (this.#mayRollBack(nowUs)) this.#interruption = ROLLED_BACK
    else this.#deadlineUs = nowUs + ROLLBACK_INTERVAL_US
  }

  /** The node can only reply -BUSY or query other owners for a rollback once the script has moved to the worker. */
  #mayStayOnMainThread(nowUs: number): boolean {
    const { busyAfterMs, peers } = this.#node.scripting
    const elapsedMs = (nowUs - this.#startUs) / 1000
    const allowanceMs = (MAIN_THREAD_US + this.#callCount * US_PER_CALL) / 1000
    if (elapsedMs >= Math.min(allowanceMs, MAIN_THREAD_MS_MAX, busyAfterMs)) return false
    if (peers === null) return true
    if (peers.rollback.hasTooManyEffects) return false
    return elapsedMs < UNANNOUNCED_MS_MAX || peers.mayBlockFor(MAIN_THREAD_MS_MAX)
  }

  #mayRollBack(nowUs: number): boolean {
    const rollback = this.#node.scripting.peers?.rollback
    if (rollback === undefined) return false
    const isOverdue = nowUs - this.#startUs >= 1000 * timeoutMsOf(this.#node) || rollback.hasTooManyEffects
    return isOverdue && rollback.isPossible
  }

  /** A script that declares its flags is checked before it starts. */
  #checkFlags(flags: number, spec: CommandSpec, args: Args): string | undefined {
    const { router, scripting } = this.#node
    const needsMemory = (flags & (NO_WRITES | ALLOW_OOM)) === 0
    if (needsMemory && (scripting.isMemoryFull || router?.writesToFullOwner(spec, args)))
      return outOfSpaceError(this.#node)
    if ((flags & NO_CLUSTER) !== 0 && router?.isSinglePrimary === false)
      return "ERR Can not run script on cluster, 'no-cluster' flag is set."
    const isMisused = (flags & NO_WRITES) === 0 && (spec.flags & READONLY) !== 0
    return isMisused ? 'ERR Can not execute a script with write flag using *_ro command.' : undefined
  }
}
