/**
 * Splits a multi-key request (MGET, MSET, DEL and others) by node, and merges the replies into one.
 */
import type { Args } from '../../../resp/index.ts'
import { WRITE } from '../../commands/command.ts'
import type { CommandRow } from '../../commands/command-row.ts'
import { ReplyPlaceholder } from '../../session/reply-placeholder.ts'
import type { Session } from '../../session/session.ts'
import { clientFlagsOf } from '../forwarding/forward-codec.ts'
import { NO_TRIES, type Tries } from '../forwarding/forward-frame.ts'
import { OK, sumOf, tooLong } from '../forwarding/merge-replies.ts'
import { SplitRequest } from '../forwarding/split-request.ts'
import type { Caller, SubRequestParts } from '../forwarding/sub-request-sender.ts'

export function runBySlot(parts: SubRequestParts, session: Session, row: CommandRow, args: Args): void {
  const place = new ReplyPlaceholder(session)
  const caller = { database: session.database, clientFlags: clientFlagsOf(session) }
  if (split(parts, caller, row, args, (reply) => place.fill(reply)).isWaiting) place.hold()
}

export function split(
  parts: SubRequestParts,
  { clientFlags, database, tries = NO_TRIES }: Caller & { readonly tries?: Tries },
  row: CommandRow,
  args: Args,
  done: (reply: Buffer | readonly Buffer[]) => void,
): SplitRequest {
  const options = {
    name: row.name,
    step: row.keys.step,
    isWrite: (row.flags & WRITE) !== 0,
    database,
    clientFlags,
    tries,
  }
  return new SplitRequest(parts, options, args, (error, result) =>
    done(error ?? tooLong(result.replies, parts.settings.replyBytesMax) ?? joined(row, result)),
  )
}

function joined({ gather }: CommandRow, request: SplitRequest): Buffer | readonly Buffer[] {
  if (gather === 'all-ok') return OK
  if (gather === 'sum') return sumOf(request.replies)
  return request.joined()
}
