/**
 * Estimates the memory that a request will need, before it runs. When memory is short, large requests must wait
 * (resp/client-memory.ts), and a short request may have a large reply.
 */
import { type Args, largeRequestBytes } from '../../../resp/index.ts'
import { TYPE_STRING } from '../../store/entry.ts'
import type { Session } from '../session/session.ts'
import type { Call } from './call.ts'
import { FAST, READONLY } from './command.ts'
import type { CommandSpec } from './command-spec.ts'

export function estimateReplyBytes(call: Call, session: Session, spec: CommandSpec, args: Args): number {
  // During a long script, the keyspace must not be accessed, and the request will be held or refused.
  if (call.node.scripting.long !== null || !spec.acceptsCount(args.count)) return 0
  const { transaction } = session
  if (transaction === null) return estimateCommand(call, session, spec, args)
  if (spec.name !== 'exec') return 0
  let bytes = 0
  for (let queued = transaction.next(); queued !== undefined; queued = transaction.next())
    bytes += estimateCommand(call, session, queued.spec as CommandSpec, queued.args)
  transaction.rewind()
  return bytes
}

function estimateCommand(call: Call, session: Session, spec: CommandSpec, args: Args): number {
  if (spec.copiesNoValues) return 0
  const { node, space } = call
  const isFast = (spec.flags & FAST) !== 0
  const { isExhausted } = node.memory.clients
  // Most scripts and reads of single elements have short replies. They are delayed only once nothing else has helped.
  if (spec.script !== undefined) return isExhausted ? largeRequestBytes : 0
  const positions: number[] = []
  spec.keysOf(call, args, positions)
  let bytes = isExhausted && !isFast && (spec.flags & READONLY) !== 0 ? largeRequestBytes : 0
  for (const i of positions) {
    const ref = space.findStored(
      space.databaseMap[session.database]!,
      args.bytes,
      args.starts[i]!,
      args.ends[i]!,
    )
    if (ref !== 0 && (isExhausted || !isFast || space.entries.typeOf(ref) === TYPE_STRING))
      bytes += space.entries.bytesOf(ref)
  }
  return bytes
}
