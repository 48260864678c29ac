/**
 * State of a client request that runs in several steps across nodes: its arguments, the client's flags, and its reply
 * placeholder. The client's other requests wait until it finishes. The first step is often to fetch the source entries.
 */
import type { Args } from '../../../../resp/index.ts'
import type { CommandSpec } from '../../../redis/commands/command-spec.ts'
import { keepArgs } from '../../../redis/session/kept-args.ts'
import { ReplyPlaceholder } from '../../../redis/session/reply-placeholder.ts'
import type { Session } from '../../../redis/session/session.ts'
import { clientFlagsOf } from '../forwarding/forward-codec.ts'
import { isUnknownOutcome } from '../forwarding/merge-replies.ts'
import { errorReply } from '../forwarding/refusals.ts'
import { SOURCES } from '../internal-commands/internal-commands.ts'
import { fetchAllEntries, type GatherDeps } from '../scatter/gather-and-run.ts'
import type { ScratchKey } from '../scatter/scratch-store.ts'

const UNCOMMITTED_SOURCE = 'TRYAGAIN a source value is not acknowledged by enough owners: nothing was written'

export class MultiStepRequest {
  readonly spec: CommandSpec
  readonly args: Args
  readonly database: number
  readonly clientFlags: number
  readonly protocol: 2 | 3
  /** The keys, in the order of the arguments. */
  readonly keys: readonly Buffer[]
  readonly #placeholder: ReplyPlaceholder

  constructor(session: Session, spec: CommandSpec, args: Args, positions: readonly number[]) {
    this.spec = spec
    this.args = keepArgs(args)
    this.database = session.database
    this.clientFlags = clientFlagsOf(session)
    this.protocol = session.protocol
    this.keys = positions.map((i) => args.copy(i))
    this.#placeholder = new ReplyPlaceholder(session)
    this.#placeholder.hold()
  }

  keyAt(i: number): ScratchKey {
    return { database: this.database, key: this.keys.at(i)! }
  }

  reply(reply: Buffer): void {
    this.#placeholder.fill(reply)
  }

  refuse(error: string): void {
    this.reply(errorReply(error))
  }
}

/**
 * Fetches the entries that the request reads before it writes to another node. Because the result will be stored, these
 * reads wait until earlier writes on their nodes have reached a quorum. `onFetched` receives an error for the client,
 * or the entries. An entry is empty if its key does not exist.
 */
export function fetchSources(
  deps: GatherDeps,
  request: MultiStepRequest,
  sources: readonly Buffer[],
  onFetched: (error: Buffer | undefined, entries: readonly Buffer[]) => void,
): void {
  const names = new Set(sources.map((key) => key.toString('latin1')))
  const keys = [...names].map((name) => Buffer.from(name, 'latin1'))
  const { database, clientFlags } = request
  fetchAllEntries(deps, { name: SOURCES, keys, database, clientFlags }, request, (error, entries) => {
    onFetched(
      error !== undefined && isUnknownOutcome(error) ? errorReply(UNCOMMITTED_SOURCE) : error,
      entries,
    )
  })
}
