/**
 * Implements commands that read keys on several nodes and store the result in one key: SINTERSTORE, ZUNIONSTORE, BITOP,
 * COPY, SORT with STORE and others. The destination is the first key for the 'to-first' strategy, and the last key
 * otherwise.
 *
 *   fetch committed sources -> run the command in a scratch keyspace -> send the result to the destination's primary
 *
 * The result replaces the destination in a single ordinary write. The sources are not a point-in-time snapshot: a write
 * to a source after it was read, but before the result is stored, is not reflected in the result.
 */
import type { Args } from '../../../../resp/index.ts'
import type { CommandSpec } from '../../../redis/commands/command-spec.ts'
import { DATABASE_COUNT } from '../../../store/entry.ts'
import { isError, isNil } from '../forwarding/merge-replies.ts'
import { errorReply } from '../forwarding/refusals.ts'
import { sendSubRequest } from '../forwarding/sub-request-sender.ts'
import { ABSENT, ANY, MERGE, STORE } from '../internal-commands/conditional-store.ts'
import { FETCHED_BYTES_MAX, TOO_LARGE } from '../internal-commands/fetch-keys.ts'
import type { GatherDeps } from '../scatter/gather-and-run.ts'
import type { ScratchKey } from '../scatter/scratch-store.ts'
import { fetchSources, type MultiStepRequest } from './multi-step.ts'

const NONE = Buffer.from(':0\r\n', 'latin1')

export function storeResult(deps: GatherDeps, request: MultiStepRequest): void {
  const { scratch } = deps
  const { args, database, protocol, spec } = request
  const isTargetFirst = spec.crossNode === 'to-first'
  const target: ScratchKey = {
    ...request.keyAt(isTargetFirst ? 0 : -1),
    database: databaseOf(spec, args, database),
  }
  const sources = isTargetFirst ? request.keys.slice(1) : request.keys.slice(0, -1)
  fetchSources(deps, request, sources, (error, entries) => {
    if (error !== undefined) return request.reply(error)
    const reply = scratch.run({ spec, args, entries, database, protocol })
    const entry = scratch.entryOf(target)
    const events = scratch.eventsOf(target)
    scratch.clear()
    const hasNothingToStore = isError(reply) || (spec.name === 'copy' && reply.equals(NONE))
    if (hasNothingToStore) return request.reply(reply)
    if (entry.length > FETCHED_BYTES_MAX) return request.reply(errorReply(TOO_LARGE))
    const caller = { database: target.database, clientFlags: request.clientFlags }
    const storeArgs = [STORE, target.key, conditionOf(spec, args), entry]
    for (const { eventClass, name } of events) storeArgs.push(String(eventClass), name)
    sendSubRequest(deps, caller, true, target.key, storeArgs, (outcome) => {
      if (isError(outcome)) request.reply(outcome)
      else request.reply(isNil(outcome) ? NONE : reply)
    })
  })
}

/** COPY keeps an existing destination, unless REPLACE is given. */
function conditionOf(spec: CommandSpec, args: Args): string {
  if (spec.name !== 'copy') return spec.name === 'pfmerge' ? MERGE : ANY
  for (let i = 3; i < args.count; i++) if (args.is(i, 'REPLACE')) return ANY
  return ABSENT
}

/** COPY may write to another database. If that is invalid, the command itself replies with the error. */
function databaseOf(spec: CommandSpec, args: Args, currentDatabase: number): number {
  if (spec.name !== 'copy') return currentDatabase
  let database = currentDatabase
  for (let i = 3; i + 1 < args.count; i++) if (args.is(i, 'DB')) database = Number(args.text(++i))
  return database >= 0 && database < DATABASE_COUNT ? database : currentDatabase
}
