/**
 * Implements cross-node reads that cannot be split (SINTER, ZUNION, LCS and others). The complete entries are fetched
 * from their primaries, and the command runs in a temporary keyspace (the scratch store).
 *
 * Each entry reflects its primary's state when it was read, so together they are not a point-in-time snapshot. The
 * values must fit in one frame.
 *
 * Values may reference further keys (SORT BY weight_* GET name_*), which are fetched in a second round trip. Patterns
 * that share the sorted key's hash tag need none of this, because all keys are then on one node.
 */
import type { Args } from '../../../../resp/index.ts'
import type { CommandSpec } from '../../../redis/commands/command-spec.ts'
import { INTERNAL_ERROR } from '../../../redis/commands/dispatch.ts'
import { keepArgs } from '../../../redis/session/kept-args.ts'
import { ReplyPlaceholder } from '../../../redis/session/reply-placeholder.ts'
import type { Session } from '../../../redis/session/session.ts'
import { clientFlagsOf } from '../forwarding/forward-codec.ts'
import { errorReply } from '../forwarding/refusals.ts'
import type { RequestKeys } from '../forwarding/request-keys.ts'
import type { SplitRequest } from '../forwarding/split-request.ts'
import type { SubRequestDeps } from '../forwarding/sub-request-sender.ts'
import {
  FETCHED_BYTES_MAX,
  type KeyQuery,
  type KeyQueryCallback,
  queryKeys,
  TOO_LARGE,
} from '../internal-commands/fetch-keys.ts'
import { ENTRIES } from '../internal-commands/internal-commands.ts'
import type { ScratchStore, ScratchWork } from './scratch-store.ts'

const TOO_MANY_KEYS = 'ERR too many keys to be fetched from several nodes'

export function gatherAndRun(
  deps: SubRequestDeps,
  scratch: ScratchStore,
  session: Session,
  spec: CommandSpec,
  args: Args,
  requestKeys: RequestKeys,
): void {
  const placeholder = new ReplyPlaceholder(session)
  const { database, isHttp, protocol } = session
  const names = new Set(requestKeys.positions.map((i) => args.text(i)))
  const keys = [...names].map((name) => Buffer.from(name, 'latin1'))
  const query = { name: ENTRIES, keys, database, clientFlags: clientFlagsOf(session) }
  const work = { spec, args: keepArgs(args), database, isHttp, protocol }
  // Two rounds of reads are needed; block later commands of this client until both are done.
  if (spec.indirectKeys !== undefined) placeholder.hold()
  const fetch = fetchAllEntries(deps, scratch, query, work, (error, entries) => {
    placeholder.fill(error ?? scratch.run({ ...work, entries }))
  })
  if (fetch.isWaiting) placeholder.hold()
}

/** Fetches all entries that the command reads: the keys in `query`, and any keys that their values reference. */
function fetchAllEntries(
  deps: SubRequestDeps,
  scratch: ScratchStore,
  query: KeyQuery,
  work: Omit<ScratchWork, 'entries'>,
  done: (error: Buffer | undefined, entries: readonly Buffer[]) => void,
): SplitRequest {
  // The scratch store runs inside reply callbacks, where an uncaught exception would crash the node.
  const guarded =
    (step: (entries: readonly Buffer[]) => void): KeyQueryCallback =>
    (error, entries) => {
      if (error !== undefined) return done(error, [])
      try {
        step(entries)
      } catch (thrown) {
        deps.dispatch.report(thrown)
        scratch.clear()
        done(errorReply(INTERNAL_ERROR), [])
      }
    }
  const onFirst = (entries: readonly Buffer[]): void => {
    if (isTooLarge(entries)) return done(errorReply(TOO_LARGE), [])
    const referenced = scratch.keysReferencedBy({ ...work, entries })
    if (referenced === undefined) return done(errorReply(TOO_MANY_KEYS), [])
    const keys = referenced.filter((key) => !query.keys.some((known) => known.equals(key)))
    if (keys.length === 0) return done(undefined, entries)
    const onReferenced = (more: readonly Buffer[]): void => {
      const all = [...entries, ...more]
      done(isTooLarge(all) ? errorReply(TOO_LARGE) : undefined, all)
    }
    queryKeys(deps, { ...query, keys }, guarded(onReferenced))
  }
  return queryKeys(deps, query, guarded(onFirst))
}

function isTooLarge(entries: readonly Buffer[]): boolean {
  return entries.reduce((sum, entry) => sum + entry.length, 0) > FETCHED_BYTES_MAX
}
