/**
 * Splits a multi-key request (MGET, MSET, DEL and others) by node, and merges the replies into one.
 */
import type { Args } from '../../../../resp/index.ts'
import { WRITE } from '../../../redis/commands/command.ts'
import type { CommandSpec } from '../../../redis/commands/command-spec.ts'
import { ReplyPlaceholder } from '../../../redis/session/reply-placeholder.ts'
import type { Session } from '../../../redis/session/session.ts'
import { clientFlagsOf } from '../forwarding/forward-codec.ts'
import { NO_TRIES, type Tries } from '../forwarding/forward-frame.ts'
import { checkReplySize, OK, sumOf } from '../forwarding/merge-replies.ts'
import { SplitRequest } from '../forwarding/split-request.ts'
import type { Caller, SubRequestDeps } from '../forwarding/sub-request-sender.ts'

export function runBySlot(deps: SubRequestDeps, session: Session, spec: CommandSpec, args: Args): void {
  const placeholder = new ReplyPlaceholder(session)
  const caller = { database: session.database, clientFlags: clientFlagsOf(session) }
  if (split(deps, caller, spec, args, (reply) => placeholder.fill(reply)).isWaiting) placeholder.hold()
}

export function split(
  deps: SubRequestDeps,
  { clientFlags, database, tries = NO_TRIES }: Caller & { readonly tries?: Tries },
  spec: CommandSpec,
  args: Args,
  done: (reply: Buffer | readonly Buffer[]) => void,
): SplitRequest {
  const options = {
    name: spec.name,
    step: spec.keys.step,
    isWrite: (spec.flags & WRITE) !== 0,
    database,
    clientFlags,
    tries,
  }
  return new SplitRequest(deps, options, args, (error, result) =>
    done(error ?? checkReplySize(result.replies, deps.settings.replyBytesMax) ?? mergeReplies(spec, result)),
  )
}

function mergeReplies({ gather }: CommandSpec, request: SplitRequest): Buffer | readonly Buffer[] {
  if (gather === 'all-ok') return OK
  if (gather === 'sum') return sumOf(request.replies)
  return request.joined()
}
