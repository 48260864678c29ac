/**
 * Long script [Machine]: a script that runs in a thread, while the main thread runs its commands and keeps the node answering.
 * The node is paused meanwhile (scheduling/pause.ts), so the script is as atomic as a short one.
 *
 *   at first                       other requests wait
 *   after busy-reply-threshold     other requests get -BUSY
 *   after busy-timeout, in a mesh  a script that has not written is killed; else the node falls silent and loses its slots
 */
import type { Args } from '../../../resp/index.ts'
import type { LogFields } from '../../log/log.ts'
import type { HostCall } from '../../lua/redis/host.ts'
import type { Script, ScriptThread, ScriptThreadEvents } from '../../scripting/script.ts'
import { keepArgs } from '../../session/kept-args.ts'
import type { NodeState } from '../../session/node-state.ts'
import { requestFields } from '../../session/request-fields.ts'
import type { RunningScript } from '../../session/scripting.ts'
import type { Session } from '../../session/session.ts'
import type { CommandRow } from '../command-row.ts'
import type { Executor } from '../execute.ts'
import type { ScriptCalls } from './script-calls.ts'

const KILLED = 'ERR Script killed by user with SCRIPT KILL...'
const TIMED_OUT = "ERR Script killed: it ran longer than 'busy-timeout'"
/** With a shorter `busy-timeout` the peers wait about this long anyway. */
const TIMEOUT_MS_MIN = 1000

export class LongScript implements RunningScript, ScriptThreadEvents {
  readonly script: Script
  readonly args: Args
  readonly busyError: string
  resume!: (writeReply: () => void) => void
  readonly #node: NodeState
  readonly #executor: Executor
  readonly #calls: ScriptCalls
  readonly #thread: ScriptThread
  readonly #session: Session
  readonly #row: CommandRow
  readonly #startUs: number
  readonly #fields: LogFields
  #isKilled = false
  #isReported = false

  /** Takes over the running command of the executor. */
  constructor(executor: Executor, calls: ScriptCalls, script: Script, startUs: number) {
    const { args, node, row, session } = executor.call
    this.script = script
    this.args = keepArgs(args)
    this.busyError = `BUSY Redis is busy running a script. You can only call ${script.kind} KILL or SHUTDOWN NOSAVE.`
    this.#node = node
    this.#executor = executor
    this.#calls = calls
    this.#thread = node.ports.lua.thread!
    this.#session = session
    this.#row = row as CommandRow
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
    this.#isKilled = true
    // The end is near: the request that follows the KILL must not get -BUSY.
    this.#node.pause.stage = 'waiting'
    this.#node.log.warning('killing a script', { ...this.#fields, error })
    this.#thread.interrupt(error)
    return true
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
    const { config, log, pause, router, scripting } = this.#node
    if (this.#isKilled || pause.stage === 'silent') return
    const ms = Math.floor(this.elapsedMs)
    const { kind } = this.script
    const isTimedOut = router !== null && ms >= Math.max(config.number('busy-timeout') * 1000, TIMEOUT_MS_MIN)
    if (isTimedOut && this.tryKill(TIMED_OUT)) return
    if (pause.stage === 'waiting' && (isTimedOut || ms >= scripting.busyAfterMs)) {
      log.warning(
        `slow script: clients get -BUSY until it ends; ${kind} KILL ends it if it has not written`,
        { ...this.#fields, ms },
      )
      this.#isReported = true
      pause.stage = 'busy'
      pause.release()
    }
    if (!isTimedOut) return
    log.warning(
      'a script has written and runs longer than busy-timeout: other nodes take over; SHUTDOWN NOSAVE ends this node',
      { ...this.#fields, ms },
    )
    pause.stage = 'silent'
  }

  onEnd(reply: Uint8Array, isErrorCounted: boolean): void {
    const { log, pause, router, scripting } = this.#node
    const session = this.#session
    if (this.#isReported)
      log.notice('the slow script has ended', { ...this.#fields, ms: Math.floor(this.elapsedMs) })
    scripting.long = null
    pause.stage = 'off'
    this.#calls.replies.reset(true)
    this.resume(() => {
      const start = session.writer.mark()
      session.writer.raw(reply, 0, reply.length)
      this.#executor.endScript(session, this.#row, this.args, isErrorCounted)
      this.#executor.countResumed(this.#row, this.#startUs, start)
      if (!this.#calls.hasWritten) router?.onUnchanged(session, this.#row, this.args)
    })
    pause.release()
  }
}
