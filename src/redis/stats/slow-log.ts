/**
 * Implements SLOWLOG: keeps the latest requests that exceeded a time threshold, truncated for display and with
 * passwords redacted. Entry ids keep increasing for the node's lifetime, even across resets.
 *
 * The common case, a request below the threshold, costs two comparisons.
 */
import type { Args } from '../../../resp/index.ts'
import { isSecretArgument, REDACTED, type SecretArguments } from './secret-arguments.ts'

const ARGS_MAX = 32
const ARG_BYTES_MAX = 128
/** Below this threshold, even cheap commands must be timed one by one; normally they are not. */
const CHEAP_US = 1000
/** What Redis shows when it cannot determine a client's address. */
const UNKNOWN_ADDRESS = '?:0'

export interface SlowLogEntry {
  readonly id: number
  /** Mesh-wide entry id, approximately its timestamp in microseconds. */
  readonly meshId: number
  readonly unixSeconds: number
  readonly elapsedUs: number
  /** The arguments as latin1 strings. */
  readonly args: readonly string[]
  /** For a forwarded request, these are filled in once the coordinator has identified the client. */
  address: string
  clientName: string
}

/** The fields of a session that identify the client in an entry. */
interface SlowLogClient {
  readonly name: string
  readonly isForwarded: boolean
  readonly connection: { readonly remoteAddress: string }
}

export class SlowLog {
  /** A negative value disables the log, and 0 logs everything. */
  thresholdUs = 10_000
  entriesMax = 128
  /** Per-node offset below 1000, which makes id collisions between nodes within the same millisecond unlikely. */
  offsetUs = 0
  #meshId = 0
  readonly #entries = new Map<number, SlowLogEntry>()
  #oldestId = 0
  #nextId = 0

  get length(): number {
    return this.#entries.size
  }

  /** Is the threshold so low that even the cheapest commands must be timed one by one? */
  get wantsCheapCommands(): boolean {
    return this.thresholdUs >= 0 && this.thresholdUs < CHEAP_US
  }

  /** Logs the request if it reached the threshold, and returns the new entry. */
  recordIfSlow(
    elapsedUs: number,
    client: SlowLogClient,
    command: SecretArguments,
    args: Args,
    nowMs: number,
  ): SlowLogEntry | undefined {
    if (this.thresholdUs < 0 || elapsedUs < this.thresholdUs) return undefined
    const id = this.#nextId++
    this.#meshId = Math.max(this.#meshId + 1, Math.floor(nowMs) * 1000 + this.offsetUs)
    this.#entries.set(id, {
      id,
      meshId: this.#meshId,
      unixSeconds: Math.floor(nowMs / 1000),
      elapsedUs: Math.floor(elapsedUs),
      args: truncateArgs(command, args),
      address: client.isForwarded ? UNKNOWN_ADDRESS : client.connection.remoteAddress,
      clientName: client.name,
    })
    while (this.#entries.size > this.entriesMax) this.#entries.delete(this.#oldestId++)
    return this.#entries.get(id)
  }

  /** At most `count` entries, newest first. */
  latest(count: number): SlowLogEntry[] {
    const found: SlowLogEntry[] = []
    for (let id = this.#nextId - 1; id >= this.#oldestId && found.length < count; id--) {
      found.push(this.#entries.get(id)!)
    }
    return found
  }

  reset(): void {
    this.#entries.clear()
    this.#oldestId = this.#nextId
  }
}

function truncateArgs(command: SecretArguments, args: Args): string[] {
  const argv: string[] = []
  const isTruncated = args.count > ARGS_MAX
  const shown = isTruncated ? ARGS_MAX - 1 : args.count
  for (let i = 0; i < shown; i++)
    argv.push(isSecretArgument(command, args, i) ? REDACTED : truncateArg(args, i))
  if (isTruncated) argv.push(`... (${args.count - shown} more arguments)`)
  return argv
}

function truncateArg(args: Args, i: number): string {
  const length = args.length(i)
  if (length <= ARG_BYTES_MAX) return args.text(i)
  const start = args.starts[i]!
  const head = args.bytes.toString('latin1', start, start + ARG_BYTES_MAX)
  return `${head}... (${length - ARG_BYTES_MAX} more bytes)`
}
