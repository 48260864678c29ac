/**
 * The per-request memory budget.
 *
 * Problem: `maxmemory` is checked before a request runs and does not bound what the request allocates. A few bytes can
 * demand gigabytes, through an offset, a count, or a key listed a thousand times. Replicas and log replay re-execute
 * writes, so one such request can crash every owner, and crash it again on each restart.
 *
 * Rules (each limit defaults to a fraction of the node's memory; see config/container-memory.ts):
 * 1. Requests, strings and collections have maximum sizes, so that a node can afford the copies it makes for frames,
 *    the log and snapshots: `client-query-buffer-limit`, `proto-max-bulk-len`, `collection-size-limit`.
 * 2. Replies have a maximum size (reply-limit.ts).
 * 3. Everything else counts toward `request-memory-limit`. A command that allocates more than the size of its arguments
 *    calls `reserve` before its first change. If the budget is exceeded, `reserve` throws and the executor replies with
 *    an error.
 * 4. A transaction or script is one request. Before each of its commands, the executor measures usage so far as the
 *    largest of: store growth, effects awaiting replication, and output (published messages and replies that rule 2
 *    could not abort). Once one write is refused, so are all later ones. The earlier ones stay, as after any other error
 *    in a transaction or script.
 * 5. Requests forwarded in one frame run back to back, with no flush in between. Once their replies exceed the same
 *    limit, or their effects half of it, the frame's remaining writes get -TRYAGAIN (dispatch.ts).
 * 6. Only the primary enforces limits. Replicas and log replay have none and build no replies (replay.ts).
 * 7. The temporary memory of a command that has ended counts toward no limit. It stays resident until it is collected,
 *    so the executor checks resident memory between commands (src/node/standalone/memory-reclaimer.ts).
 *
 * Example with a 32 MB budget: MULTI, ten `COPY big copy:N` of 10 MB each, EXEC. The fourth COPY finds 30 MB used and
 * cannot reserve another 10 MB. It changes nothing, the remaining six do not run, and the first three copies stay.
 *
 * test/unit/redis/commands/memory-attacks.ts generates attacks from the command table, so a new command that violates rule 3
 * fails a test.
 */

import type { LargeValue } from '../../store/collections/large-value.ts'
import type { EffectLog } from '../../store/effects/effect-log.ts'
import type { Keyspace } from '../../store/keyspace.ts'
import type { RequestLimits } from '../session/request-limits.ts'

const OVER_BUDGET = 'ERR the request needs more memory than request-memory-limit allows: split it'
const OVER_BUDGET_AFTER_WRITES = `${OVER_BUDGET}. The earlier writes of this transaction or script were applied`

/** Heap overhead of a Buffer object and one reference to it, excluding its contents. */
export const BUFFER_BYTES = 128

/** Aborts a handler that has not changed anything yet. The message becomes the error reply. */
export class CommandStopped extends Error {}

export class RequestBudget {
  readonly limits: RequestLimits
  /** Bytes reserved by the running command. Restore an earlier value to release temporary allocations. */
  reservedBytes = 0
  /** A write of the current transaction or script was rejected for exceeding the budget. */
  isExceeded = false
  /** The current transaction has changed a user or a function library, which are not in the log. */
  hasChangedCatalog = false
  readonly #space: Keyspace
  readonly #effects: EffectLog
  /** The bytes used by the earlier commands of a transaction or script. */
  #usedBytes = 0
  #hasEarlierWrites = false
  #outputBytes = 0
  #storeBytesAtStart = 0
  #changesAtStart = 0
  #effectBytesAtStart = 0

  constructor(space: Keyspace, effects: EffectLog, limits: RequestLimits) {
    this.#space = space
    this.#effects = effects
    this.limits = limits
  }

  get remainingBytes(): number {
    return this.limits.memoryBytesMax - this.#usedBytes - this.reservedBytes
  }

  /** The error message for a command that exceeds the budget. */
  get error(): string {
    return this.#hasEarlierWrites ? OVER_BUDGET_AFTER_WRITES : OVER_BUDGET
  }

  /** A cheaper `beginRequest`, for requests that are neither transactions nor scripts. */
  beginSingleCommand(): void {
    this.#usedBytes = 0
    this.#hasEarlierWrites = false
  }

  beginRequest(): void {
    this.beginSingleCommand()
    this.isExceeded = false
    this.hasChangedCatalog = false
    this.#outputBytes = 0
    this.#storeBytesAtStart = this.#space.usedBytes()
    this.#changesAtStart = this.#space.changes
    this.#effectBytesAtStart = this.#effects.recordedBytes
  }

  /** Call before each command of a transaction or script. Returns false if the budget is exhausted. */
  checkBeforeCommand(): boolean {
    if (this.limits.memoryBytesMax === Number.POSITIVE_INFINITY) return true
    const growthBytes = this.#space.usedBytes() - this.#storeBytesAtStart
    const effectBytes = this.#effects.recordedBytes - this.#effectBytesAtStart
    this.#usedBytes = Math.max(growthBytes, effectBytes, this.#outputBytes)
    this.#hasEarlierWrites = this.#space.changes !== this.#changesAtStart
    return !this.isExceeded && this.#usedBytes <= this.limits.memoryBytesMax
  }

  /** Charges a published message, or a reply exempt from the reply limit, to the current transaction or script. */
  countOutput(bytes: number): void {
    this.#outputBytes += bytes
  }

  /** Reserves `bytes`, aborting the command if that exceeds the budget. Must be called before the first change. */
  reserve(bytes: number): void {
    this.reservedBytes += bytes
    if (this.remainingBytes < 0) throw new CommandStopped(this.error)
  }

  /** Checks a temporary collection under construction. If it exceeds the budget, releases it and aborts the command. */
  checkResult(result: LargeValue): void {
    if (result.bytes + result.arenaBytes <= this.remainingBytes) return
    result.release()
    throw new CommandStopped(this.error)
  }
}
