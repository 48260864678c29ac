/**
 * The memory budget of one request.
 *
 * THE PROBLEM. `maxmemory` is checked before a request runs, and says nothing about what the request then allocates. A few bytes can
 * ask for gigabytes: an offset, a count, a key that is named a thousand times. Replicas and log replay repeat a write, so one such
 * request can kill every copy, and kill it again at each restart.
 *
 * THE RULES. Each limit is a share of the memory of the node (config/container-memory.ts), unless the operator sets it.
 *   1. A request, a string and a collection have a maximum size, so that a node has room for the copies that it makes of them for
 *      frames, the log and snapshots: `client-query-buffer-limit`, `proto-max-bulk-len`, `collection-size-limit`.
 *   2. A reply has a maximum size (reply-limit.ts).
 *   3. Everything else counts towards `request-memory-limit`. A command that allocates more than the size of its arguments calls
 *      `reserve` before its first change. If the budget is too small, `reserve` throws, and the executor replies with an error.
 *   4. A transaction or script is one request. Before each of its commands the executor measures what the earlier ones have used:
 *      the growth of the store, the effects that wait for replication, or the messages and the replies that rule 2 could not stop,
 *      whichever is most. Once a write has been refused, all further ones are, and a mesh rolls the request back if that
 *      is safe (scripting/endless-script.ts).
 *   5. The requests that another node forwards in one frame run without a pause, so nothing is sent in between. Once their effects or
 *      replies exceed the same limit, the further writes of the frame get -TRYAGAIN (dispatch.ts).
 *   6. Only the primary decides. Replicas and log replay have no limits, and build no replies (replay.ts).
 *
 * AN EXAMPLE, with a budget of 32 MB: MULTI, ten times `COPY big copy:N` of 10 MB, EXEC. The fourth COPY finds 30 MB used, and cannot
 * reserve 10 MB more. It changes nothing, the other six do not run, and the first three copies are rolled back.
 *
 * test/commands/memory-attacks.ts derives attacks from the command table, so a new command that forgets rule 3 fails a test.
 */
import type { RequestLimits } from '../session/request-limits.ts'
import type { LargeValue } from '../store/collections/large-value.ts'
import type { EffectLog } from '../store/effects/effect-log.ts'
import type { Keyspace } from '../store/keyspace.ts'

const OVER_BUDGET = 'ERR the request needs more memory than request-memory-limit allows: split it'
/** A rollback replaces the whole reply, so a client that sees this error can rely on it. */
const OVER_BUDGET_AFTER_WRITES = `${OVER_BUDGET}. The earlier writes of this transaction or script were applied`

/** What a Buffer takes on the heap besides its bytes, with a reference to it. */
export const BUFFER_BYTES = 128

/** Thrown through a handler that has changed nothing. The message is the error reply. */
export class CommandStopped extends Error {}

export class RequestBudget {
  readonly limits: RequestLimits
  /** The running command has reserved this much. Assign an earlier value to give back what has become garbage since. */
  reservedBytes = 0
  /** A write of the current transaction or script was rejected for exceeding the budget. */
  isExceeded = false
  /** False once a transaction has changed a function library: a rollback restores only keys. */
  isReversible = true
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

  get hasWritten(): boolean {
    return this.#space.changes !== this.#changesAtStart
  }

  /** The error reply for a command that does not fit. */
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
    this.isReversible = true
    this.#outputBytes = 0
    this.#storeBytesAtStart = this.#space.usedBytes()
    this.#changesAtStart = this.#space.changes
    this.#effectBytesAtStart = this.#effects.recordedBytes
  }

  /** Call before each command of a transaction or script. False: the earlier ones have used up the budget. */
  admitsNextCommand(): boolean {
    if (this.limits.memoryBytesMax === Number.POSITIVE_INFINITY) return true
    const growthBytes = this.#space.usedBytes() - this.#storeBytesAtStart
    const effectBytes = this.#effects.recordedBytes - this.#effectBytesAtStart
    this.#usedBytes = Math.max(growthBytes, effectBytes, this.#outputBytes)
    this.#hasEarlierWrites = this.hasWritten
    return !this.isExceeded && this.#usedBytes <= this.limits.memoryBytesMax
  }

  /** A command of a transaction or script has published a message, or added a reply that the reply limit could not have stopped. */
  countOutput(bytes: number): void {
    this.#outputBytes += bytes
  }

  /** Stops the command unless it may allocate so many more bytes. Call it only before the first change. */
  reserve(bytes: number): void {
    this.reservedBytes += bytes
    if (this.remainingBytes < 0) throw new CommandStopped(this.error)
  }

  /** The same for a collection that the command is building beside the store. It is released if it has outgrown the budget. */
  checkResult(result: LargeValue): void {
    if (result.bytes + result.arenaBytes <= this.remainingBytes) return
    result.release()
    throw new CommandStopped(this.error)
  }
}
