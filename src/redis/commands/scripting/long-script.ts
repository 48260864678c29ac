/**
 * Runs a long script on a worker thread while the main thread executes its commands and keeps the node responsive.
 * Other data access is paused (scheduling/pause.ts), so the script stays atomic.
 *
 *   initially                      other requests wait ('waiting')
 *   after busy-reply-threshold     other requests get -BUSY ('busy')
 *   after busy-timeout, in a mesh  the script is killed or, if it has written, rolled back as soon as that is safe
 *
 * The worker restarts the script and replays its earlier calls from a journal. `fingerprint` is a hash of those calls.
 */
import type { Args } from '../../../../resp/index.ts'
import type { LogFields } from '../../../runtime/log/log.ts'
import type { HostCall } from '../../lua/redis/host.ts'
import type { Script, ScriptThread, ScriptThreadEvents } from '../../scripting/script.ts'
import { keepArgs } from '../../session/kept-args.ts'
import type { NodeState } from '../../session/node-state.ts'
import { requestFields } from '../../session/request-fields.ts'
import type { RunningScript } from '../../session/scripting.ts'
import type { Session } from '../../session/session.ts'
import type { CommandSpec } from '../command-spec.ts'
import type { Executor } from '../execute.ts'
import { ROLLED_BACK, rollBack, timeoutMsOf } from './runaway-script.ts'
import type { ScriptCalls } from './script-calls.ts'

const KILLED = 'ERR Script killed by user with SCRIPT KILL...'
const TIMED_OUT = "ERR Script killed: it ran longer than 'busy-timeout'"
/** How often a script that cannot be rolled back is logged, and its refusal by the other nodes is renewed. */
const OVERDUE_REPORT_INTERVAL_MS = 10_000

export class LongScript implements RunningScript, ScriptThreadEvents {
  readonly script: Script
  readonly args: Args
  readonly busyError: string
  isOverdue = false
  resume!: (writeReply: () => void) => void
  readonly #node: NodeState
  readonly #executor: Executor
  readonly #calls: ScriptCalls
  readonly #thread: ScriptThread
  readonly #session: Session
  readonly #spec: CommandSpec
  readonly #startUs: number
  readonly #fields: LogFields
  #isKilled = false
  #isReported = false
  #isRollingBack = false
  /** The script's elapsed time when the other owners were last queried. */
  #overdueReportedMs = Number.NEGATIVE_INFINITY

  /** Takes over the executor's current command. */
  constructor(executor: Executor, calls: ScriptCalls, script: Script, startUs: number) {
    const { args, node, spec, session } = executor.call
    this.script = script
    this.args = keepArgs(args)
    this.busyError = `BUSY Redis is busy running a script. You can only call ${script.kind} KILL or SHUTDOWN NOSAVE.`
    this.#node = node
    this.#executor = executor
    this.#calls = calls
    this.#thread = node.ports.lua.thread!
    this.#session = session
    this.#spec = spec as CommandSpec
    this.#startUs = startUs
    this.#fields = { ...requestFields(session), script: script.name }
  }

  get elapsedMs(): number {
    return (this.#node.ports.monotonicUs() - this.#startUs) / 1000
  }

  get isBusy(): boolean {
    return this.#node.pause.stage !== 'waiting'
  }

  start(keyCount: number, fingerprint: number): void {
    const { pause, ports, scripting } = this.#node
    const { body, kind, name } = this.script
    scripting.long = this
    pause.stage = 'waiting'
    pause.onStart()
    this.#executor.call.isBlocked = true
    const request = {
      request: this.args,
      keyCount,
      protocol: this.#session.protocol,
      limits: scripting.limits,
    }
    const progress = {
      journal: this.#calls.replies.detach(),
      fingerprint,
      randomState: ports.lua.engine().randomStateOfLastRun(),
    }
    this.#thread.start({ kind, name, body, ...request, ...progress }, this)
  }

  tryKill(error = KILLED): boolean {
    if (this.#calls.hasWritten) return false
    if (this.#isKilled) return true
    this.#node.log.warning('killing a script', { ...this.#fields, error })
    this.#kill(error)
    return true
  }

  #kill(error: string): void {
    this.#isKilled = true
    // The script is about to end, and the request after the KILL must not get -BUSY.
    this.#node.pause.stage = 'waiting'
    this.#thread.interrupt(error)
  }

  onCall(kind: HostCall, args: Args): Buffer {
    const { replies } = this.#calls
    replies.length = 0
    const { spans } = this.#node
    if (spans !== null) spans.current = this.#session.tracer?.span ?? null
    this.#calls.run(kind, args)
    if (spans !== null) spans.current = null
    return replies.detach()
  }

  onTick(): void {
    const { log, pause, scripting } = this.#node
    if (this.#isKilled) return
    const ms = Math.floor(this.elapsedMs)
    const { kind } = this.script
    const isTimedOut = ms >= timeoutMsOf(this.#node)
    if (isTimedOut && this.tryKill(TIMED_OUT)) return
    if (pause.stage === 'waiting' && (isTimedOut || ms >= scripting.busyAfterMs)) {
      log.warning(
        `slow script: clients get -BUSY until it finishes; ${kind} KILL stops it if it has not written`,
        { ...this.#fields, ms },
      )
      this.#isReported = true
      pause.stage = 'busy'
      pause.release()
    }
    if (pause.stage === 'busy') scripting.peers?.announceBusy()
    if (!this.#calls.hasWritten) return
    if (this.isOverdue || isTimedOut || scripting.peers?.rollback.hasTooManyEffects) this.#tryRollback(ms)
  }

  #tryRollback(ms: number): void {
    const peers = this.#node.scripting.peers!
    const isReportDue = ms >= this.#overdueReportedMs + OVERDUE_REPORT_INTERVAL_MS
    this.isOverdue = true
    if (isReportDue) {
      this.#overdueReportedMs = ms
      peers.refuse(this.script, this.args)
    }
    this.#isRollingBack ||= peers.rollback.isPossible
    if (this.#isRollingBack) return this.#kill(ROLLED_BACK)
    if (!isReportDue) return
    this.#node.log.warning(
      'a script has written data and is still running, and too few other owners are known to hold its keys for a rollback: bring them back, or stop this node with SHUTDOWN NOSAVE',
      { ...this.#fields, ms },
    )
  }

  onEnd(reply: Uint8Array, isErrorCounted: boolean): void {
    const { log, pause, router, scripting } = this.#node
    const session = this.#session
    if (this.#isReported)
      log.notice('the slow script has finished', { ...this.#fields, ms: Math.floor(this.elapsedMs) })
    if (this.#isRollingBack) rollBack(this.#executor, session, this.script)
    scripting.long = null
    pause.stage = 'off'
    this.#calls.replies.reset(true)
    this.resume(() => {
      const start = session.writer.mark()
      // The script may have finished on its own before it was killed.
      if (this.#isRollingBack) session.writer.error(ROLLED_BACK)
      else session.writer.raw(reply, 0, reply.length)
      this.#executor.endScript(session, this.#spec, this.args, isErrorCounted)
      this.#executor.countResumed(this.#spec, this.#startUs, start)
      if (!this.#calls.hasWritten) router?.onUnchanged(session, this.#spec, this.args)
    })
    pause.release()
  }
}
