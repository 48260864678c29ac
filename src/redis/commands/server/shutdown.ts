/**
 * SHUTDOWN: finishes in-flight requests and exits. With persistence on, all writes are already logged, so SAVE, NOSAVE,
 * NOW and FORCE make no difference. A shutdown in progress cannot be aborted.
 */
import { SYNTAX_ERROR } from '../arguments.ts'
import type { Call } from '../call.ts'
import { ADMIN, ALLOW_BUSY, type Command, LOADING, NO_MULTI, NOSCRIPT, STALE } from '../command.ts'

function shutdown(call: Call): void {
  const { args, node, reply } = call
  let hasAbort = false
  let hasSave = false
  let hasNoSave = false
  for (let i = 1; i < args.count; i++) {
    if (args.is(i, 'ABORT')) hasAbort = true
    else if (args.is(i, 'SAVE')) hasSave = true
    else if (args.is(i, 'NOSAVE')) hasNoSave = true
    else if (!args.is(i, 'NOW') && !args.is(i, 'FORCE')) {
      reply.error(SYNTAX_ERROR)
      return
    }
  }
  if ((hasAbort && args.count > 2) || (hasSave && hasNoSave)) reply.error(SYNTAX_ERROR)
  else if (hasAbort) reply.error('ERR No shutdown in progress.')
  else if (!node.isShuttingDown) {
    node.isShuttingDown = true
    node.log.notice('SHUTDOWN requested', { from: call.session.connection.remoteAddress })
    node.ports.stop('SHUTDOWN')
  }
}

export const shutdownCommand: Command = {
  name: 'shutdown',
  arity: -1,
  flags: ADMIN | NOSCRIPT | LOADING | STALE | NO_MULTI | ALLOW_BUSY,
  group: 'server',
  serve: shutdown,
  since: '1.0.0',
  complexity: 'O(1)',
  syntax: '[NOSAVE|SAVE] [NOW] [FORCE] [ABORT]',
  summary: 'Stops the node',
}
