/**
 * Dispatches the commands that a script issues with `redis.call`, applying the same checks in the same order as Redis.
 * These commands never block and are never forwarded: they run locally and immediately, or are rejected.
 */

import type { Args, ReplyWriter } from '../../../../resp/index.ts'
import type { HostCall } from '../../lua/redis/host.ts'
import { NO_SHEBANG, NO_WRITES } from '../../lua/redis/script-flags.ts'
import { logForScript } from '../../scripting/script-log.ts'
import { createInternalSession } from '../../session/internal-session.ts'
import type { NodeState } from '../../session/node-state.ts'
import { requestFields } from '../../session/request-fields.ts'
import type { ScriptScope } from '../../session/request-router.ts'
import type { Session } from '../../session/session.ts'
import { mayRun } from '../../users/user.ts'
import { aclErrorOf, checkPermissions } from '../acl/permissions.ts'
import { ADMIN, DENYOOM, MAY_REPLICATE, NOSCRIPT, WRITE } from '../command.ts'
import type { CommandSpec } from '../command-spec.ts'
import { type CommandTable, commandTableOf } from '../command-table.ts'
import type { Executor } from '../execute.ts'
import { outOfSpaceError, writeRefusal } from '../write-refusals.ts'

export class ScriptCalls implements ScriptScope {
  /** The concatenated replies of the current run. */
  readonly replies: ReplyWriter
  flags = 0
  slot = -1
  /** A write command has run, so the script can no longer be killed. */
  hasWritten = false
  readonly #node: NodeState
  readonly #executor: Executor
  readonly #table: CommandTable
  /** A separate session, so that SELECT in a script does not change the client's database. */
  readonly #session = createInternalSession()

  constructor(executor: Executor) {
    this.#node = executor.call.node
    this.#executor = executor
    this.#table = commandTableOf(executor.call)
    this.replies = this.#session.writer
  }

  begin(caller: Session, flags: number, slot: number): void {
    const session = this.#session
    if (session.caller !== caller) session.caller = caller
    session.database = caller.database
    if (session.readLevel !== caller.readLevel) session.readLevel = caller.readLevel
    if (session.writeLevel !== caller.writeLevel) session.writeLevel = caller.writeLevel
    session.isReadonly = caller.isReadonly
    session.isForwarded = caller.isForwarded
    this.flags = flags
    this.slot = slot
    this.hasWritten = false
  }

  /**
   * Handles one call and appends its reply to `replies`. `HOST_CALLS` describes the kinds.
   */
  run(kind: HostCall, args: Args): void {
    if (kind === 'log') return this.#log(args)
    if (kind === 'clock') return this.#clock()
    const spec = this.#table.specOf(args)
    if (kind === 'check')
      return this.replies.integer(spec === undefined ? -1 : Number(this.#allows(spec, args)))
    if (spec === undefined) return this.#refuse('ERR Unknown Redis command called from script')
    const refusal = this.#validate(spec, args)
    if (refusal !== undefined) {
      this.#node.statistics.rejectedCalls[spec.number]!++
      return this.#refuse(refusal)
    }
    if ((spec.flags & WRITE) !== 0) this.hasWritten = true
    this.replies.protocol = kind === 'resp2' ? 2 : 3
    this.#executor.executeForScript(this.#session, spec, args)
    // The lookahead caches MGET and MSET keys by offset, and the next command reuses this buffer.
    if (spec.keys.last < 0) this.#node.space.lookAhead.forget()
  }

  #allows(spec: CommandSpec, args: Args): boolean {
    const { user } = this.#session.caller!
    return spec.acceptsCount(args.count)
      ? checkPermissions(this.#executor.call, user, spec, args, this.#session.database) === undefined
      : mayRun(user, spec.number)
  }

  #validate(spec: CommandSpec, args: Args): string | undefined {
    const { flags } = spec
    if (!spec.acceptsCount(args.count)) return 'ERR Wrong number of args calling Redis command from script'
    // Scripts must not let a peer administer this node, or let an HTTP client bypass its token's restrictions.
    if (
      (flags & NOSCRIPT) !== 0 ||
      ((flags & ADMIN) !== 0 && (this.#session.isForwarded || this.#session.caller!.isHttp))
    ) {
      return 'ERR This Redis command is not allowed from script'
    }
    const caller = this.#session.caller!
    const denied = caller.user.isUnrestricted
      ? undefined
      : aclErrorOf(this.#executor.call, caller, spec, args, 'script', this.#session.database)
    if (denied !== undefined) return denied
    if ((this.flags & NO_WRITES) !== 0 && (flags & (WRITE | MAY_REPLICATE)) !== 0) {
      return 'ERR Write commands are not allowed from read-only scripts.'
    }
    const { router, scripting } = this.#node
    const isWrite = (flags & WRITE) !== 0
    // Disk errors apply even after the first write; otherwise a runaway script's unlogged writes would grow without
    // bound.
    const refusal = this.hasWritten ? this.#node.disk?.writeRefusal : isWrite && writeRefusal(this.#node)
    if (isWrite && refusal) return refusal
    // Check memory only before the first write; failing later would leave the script half applied.
    const needsMemory = (flags & DENYOOM) !== 0 && !this.hasWritten && (this.flags & NO_SHEBANG) !== 0
    if (needsMemory && (scripting.isMemoryFull || router?.writesToFullOwner(spec, args)))
      return outOfSpaceError(this.#node)
    return router?.checkScriptCommand(this.#session, spec, args, this)
  }

  #refuse(error: string): void {
    if (!this.#session.isForwarded) this.#node.statistics.countError(error.slice(0, error.indexOf(' ')))
    this.replies.error(error)
  }

  #clock(): void {
    const { cpuSystemSeconds, cpuUserSeconds } = this.#node.ports.readCpuTime()
    this.replies.integer(Math.round(1e6 * (cpuSystemSeconds + cpuUserSeconds)))
  }

  #log(args: Args): void {
    logForScript(this.#node.log, args, requestFields(this.#session))
    this.replies.ok()
  }
}
