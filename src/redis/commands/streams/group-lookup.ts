/**
 * Looks up a request's consumer group and produces the two NOGROUP errors of Redis.
 */
import type { Args } from '../../../../resp/index.ts'
import type { ConsumerGroup } from '../../../store/streams/consumer-group.ts'
import { streamOf } from '../../../store/streams/stream.ts'
import { type Call, WRONG_TYPE_REF } from '../call.ts'
import { nameAt, quoted } from './stream-arguments.ts'

/** The group at argument i. `ref` is a stream, or 0. */
export function groupAt(call: Call, ref: number, i: number): ConsumerGroup | undefined {
  return ref === 0 ? undefined : streamOf(call.space, ref).groups.get(nameAt(call.args, i))
}

export function noKeyOrGroup(args: Args, keyAt: number, nameIndex: number): string {
  return `NOGROUP No such key ${quoted(args, keyAt)} or consumer group ${quoted(args, nameIndex)}`
}

/**
 * Looks up the group in `COMMAND key group`. `ref` is the result of `findTyped`. Returns undefined if an error reply
 * was written.
 */
export function groupOfCommand(call: Call, ref: number): ConsumerGroup | undefined {
  if (ref === WRONG_TYPE_REF) return undefined
  const group = groupAt(call, ref, 2)
  if (group === undefined) call.reply.error(noKeyOrGroup(call.args, 1, 2))
  return group
}

/**
 * Looks up the group in `COMMAND SUBCOMMAND key group`. `ref` is 0 if the key lookup already failed. Returns undefined
 * if an error reply was written.
 */
export function groupOfSubcommand(call: Call, ref: number): ConsumerGroup | undefined {
  const { args, reply } = call
  const group = groupAt(call, ref, 3)
  if (ref !== 0 && group === undefined)
    reply.error(`NOGROUP No such consumer group ${quoted(args, 3)} for key name ${quoted(args, 2)}`)
  return group
}
