/**
 * Implements cross-node reads that cannot be split (SINTER, ZUNION, LCS and others). The complete entries are fetched
 * from their primaries, and the command runs in the scratch store.
 *
 * Each entry reflects its primary's state when it was read, so together they are not a point-in-time snapshot. The
 * values must fit in one frame.
 *
 * Values may reference further keys (SORT BY weight_* GET name_*), which are fetched in a second round trip. Patterns
 * that share the sorted key's hash tag need none of this, because all keys are then on one node.
 */
import type { Args } from '../../../resp/index.ts'
import type { CommandRow } from '../../commands/command-row.ts'
import { INTERNAL_ERROR } from '../../commands/dispatch.ts'
import { keepArgs } from '../../session/kept-args.ts'
import { ReplyPlaceholder } from '../../session/reply-placeholder.ts'
import type { Session } from '../../session/session.ts'
import { clientFlagsOf } from '../forwarding/forward-codec.ts'
import { errorReply } from '../forwarding/refusals.ts'
import type { RequestKeys } from '../forwarding/request-keys.ts'
import type { SplitRequest } from '../forwarding/split-request.ts'
import type { SubRequestParts } from '../forwarding/sub-request-sender.ts'
import {
  type Answers,
  BROUGHT_BYTES_MAX,
  type Question,
  queryKeys,
  TOO_LARGE,
} from '../internal-commands/fetch-keys.ts'
import { ENTRIES } from '../internal-commands/internal-commands.ts'
import type { ScratchStore, ScratchWork } from './scratch-store.ts'

const TOO_MANY_KEYS = 'ERR too many keys to be fetched from several nodes'

export interface GatherParts extends SubRequestParts {
  readonly scratch: ScratchStore
}

export function gatherAndRun(
  parts: GatherParts,
  session: Session,
  row: CommandRow,
  args: Args,
  requestKeys: RequestKeys,
): void {
  const { scratch } = parts
  const place = new ReplyPlaceholder(session)
  const { database, isHttp, protocol } = session
  const names = new Set(requestKeys.positions.map((i) => args.text(i)))
  const keys = [...names].map((name) => Buffer.from(name, 'latin1'))
  const question = { name: ENTRIES, keys, database, clientFlags: clientFlagsOf(session) }
  const work = { row, args: keepArgs(args), database, isHttp, protocol }
  // Two rounds of reads are needed; block later commands of this client until both are done.
  if (row.namedByValues !== undefined) place.hold()
  const fetch = bringAll(parts, question, work, (error, entries) => {
    if (error !== undefined) return place.fill(error)
    const reply = scratch.run({ ...work, entries })
    scratch.clear()
    place.fill(reply)
  })
  if (fetch.isWaiting) place.hold()
}

/** Fetches all entries that the command reads: the keys in `query`, and any keys that their values reference. */
export function bringAll(
  parts: GatherParts,
  question: Question,
  work: Omit<ScratchWork, 'entries'>,
  brought: (error: Buffer | undefined, entries: readonly Buffer[]) => void,
): SplitRequest {
  // The scratch store runs inside reply callbacks, where an uncaught exception would crash the node.
  const guarded =
    (step: (entries: readonly Buffer[]) => void): Answers =>
    (error, entries) => {
      if (error !== undefined) return brought(error, [])
      try {
        step(entries)
      } catch (thrown) {
        parts.dispatch.report(thrown)
        parts.scratch.clear()
        brought(errorReply(INTERNAL_ERROR), [])
      }
    }
  const onFirst = (entries: readonly Buffer[]): void => {
    if (isTooLarge(entries)) return brought(errorReply(TOO_LARGE), [])
    const named = parts.scratch.keysNamedBy({ ...work, entries })
    if (named === undefined) return brought(errorReply(TOO_MANY_KEYS), [])
    const keys = named.filter((key) => !question.keys.some((known) => known.equals(key)))
    if (keys.length === 0) return brought(undefined, entries)
    const onNamed = (more: readonly Buffer[]): void => {
      const all = [...entries, ...more]
      brought(isTooLarge(all) ? errorReply(TOO_LARGE) : undefined, all)
    }
    queryKeys(parts, { ...question, keys }, guarded(onNamed))
  }
  return queryKeys(parts, question, guarded(onFirst))
}

function isTooLarge(entries: readonly Buffer[]): boolean {
  return entries.reduce((sum, entry) => sum + entry.length, 0) > BROUGHT_BYTES_MAX
}
