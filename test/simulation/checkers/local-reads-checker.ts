/*
 * Checks a history against the guarantees of the reply cache (docs/internals/reply-cache.md).
 *
 * Versions only grow, so each guarantee is a minimum for the version that a read returns:
 *
 *   bound         what any client had seen `max-staleness` before the read began
 *   node order    what the same node had shown to any client, and whatever preceded the writes that it had shown
 *   client order  likewise for the earlier requests on the connection, or the writes that a sync token stands for
 *
 * In sharded mode, the last two cover only acknowledged writes to the same key. A write must return a version above
 * all that were seen before it began, which exposes a cached write that was later lost.
 */

import { numbersIn, type Request } from '../workloads/local-reads/requests.ts'
import { formatOperation, type Operation, wasRolledBack } from './history.ts'

export interface CheckedOperation extends Operation {
  readonly request: Request
  /** Requests of one session are ordered. A session is a connection, or a chain of sync tokens. */
  readonly session: 'connection' | 'token'
  /** The wall time of the invocation, by a correct clock. */
  readonly invokedWallMs: number
  /** A read at ONE that may have used the node's own copy, and so has only the guarantees of an uncached read. */
  mayBeFromOwnCopy: boolean
  mayBeSharded: boolean
  /** A primary has recently had a wrong clock, and the primary's clock decides when keys expire. */
  mayExpireLate: boolean
}

/** A client of `node` received a write's announcement, as a message or by popping it. */
export interface Delivery {
  readonly announcement: string
  readonly node: string
  readonly atMs: number
}

/** Wall clocks have a resolution of 1 ms, and a key still exists at its deadline. */
const EXPIRY_SLACK_MS = 2
const VIOLATIONS_MAX = 3

/** A value that only grows, and the operation that raised it each time. */
class RunningMaximum {
  readonly #steps: { atMs: number; value: number; cause: CheckedOperation }[] = []

  /** Calls must be in time order. */
  raise(atMs: number, value: number, cause: CheckedOperation): void {
    if (value > (this.#steps.at(-1)?.value ?? 0)) this.#steps.push({ atMs, value, cause })
  }

  before(timeMs: number): { value: number; cause: CheckedOperation } | undefined {
    return this.#steps.findLast(({ atMs }) => atMs < timeMs)
  }
}

class Maxima {
  readonly #byKey = new Map<string, RunningMaximum>()

  of(key: string): RunningMaximum {
    return this.#byKey.getOrInsertComputed(key, () => new RunningMaximum())
  }
}

/** What one node or one session has shown. */
class Observer {
  readonly shown = new Maxima()
  readonly written = new Maxima()
  /** The start of the latest write that it has shown. */
  readonly horizonMs = new RunningMaximum()
}

function versionsIn({ reply, request: { keys, meaning } }: CheckedOperation): [string, number][] {
  const numbers = numbersIn(reply!)
  if (meaning === 'deadline' || (meaning === 'mirror' && numbers[0] === 0)) return []
  return keys.map((key, at) => [key, numbers[at]!])
}

/** `history` is in the order of invocation. Returns the first few violations. */
export function checkLocalReads(
  history: readonly CheckedOperation[],
  deliveries: readonly Delivery[],
  boundMs: number,
): string[] {
  return new Checker(history, boundMs).run(deliveries)
}

class Checker {
  readonly #boundMs: number
  readonly #done: CheckedOperation[]
  readonly #violations: string[] = []
  readonly #seen = new Maxima()
  /** The number of writes that have begun and were not refused. */
  readonly #attempted = new Maxima()
  /** Acknowledged writes, by key and version. */
  readonly #writes = new Map<string, CheckedOperation>()
  /** By node address and by client name. */
  readonly #observers = new Map<string, Observer>()

  constructor(history: readonly CheckedOperation[], boundMs: number) {
    this.#boundMs = boundMs
    this.#done = history.filter(({ mayBeFromOwnCopy, outcome }) => outcome === 'done' && !mayBeFromOwnCopy)
    for (const write of history) {
      if (!write.isWrite || (write.outcome === 'failed' && !wasRolledBack(write))) continue
      const count = this.#attempted.of(write.key)
      count.raise(write.invokedMs, (count.before(Number.POSITIVE_INFINITY)?.value ?? 0) + 1, write)
    }
  }

  run(deliveries: readonly Delivery[]): string[] {
    this.#indexWrites()
    this.#replayReplies(deliveries)
    for (const operation of this.#done) {
      const session = this.#observer(operation.client)
      this.#checkValue(operation)
      for (const [key, version] of versionsIn(operation)) {
        this.#checkBound(operation, key, version)
        if (operation.isWrite) continue
        const node = this.#observer(operation.node)
        this.#checkOrder('node order', node, operation.invokedMs, operation, key, version)
        this.#checkOrder(`${operation.session} order`, session, Infinity, operation, key, version)
      }
      if (operation.isWrite || operation.session === 'connection')
        this.#show(session, operation.invokedMs, operation, operation.isWrite)
    }
    return this.#violations
  }

  #indexWrites(): void {
    for (const write of this.#done.filter(({ isWrite }) => isWrite)) {
      for (const [key, version] of versionsIn(write)) {
        const other = this.#writes.get(`${key} ${version}`)
        if (other !== undefined) this.#report(key, 'lost write', write, other)
        this.#writes.set(`${key} ${version}`, write)
      }
    }
  }

  /** A message is sent before its write commits, so it counts only if the write was acknowledged. */
  #replayReplies(deliveries: readonly Delivery[]): void {
    const announcers = new Map([...this.#writes.values()].map((write) => [write.request.announcement, write]))
    const events = this.#done.map((cause) => ({
      atMs: cause.returnedMs,
      node: cause.node,
      cause,
      isReply: true,
    }))
    for (const { announcement, atMs, node } of deliveries) {
      const cause = announcers.get(announcement)
      if (cause !== undefined) events.push({ atMs, node, cause, isReply: false })
    }
    for (const { atMs, cause, isReply, node } of events.sort((a, b) => a.atMs - b.atMs)) {
      const observer = this.#observer(node)
      this.#show(observer, atMs, cause, isReply && cause.isWrite)
      if (!isReply) continue
      for (const [key, version] of versionsIn(cause)) this.#seen.of(key).raise(atMs, version, cause)
    }
  }

  #show(observer: Observer, atMs: number, operation: CheckedOperation, isOwnWrite: boolean): void {
    for (const [key, version] of versionsIn(operation)) {
      observer.shown.of(key).raise(atMs, version, operation)
      if (isOwnWrite) observer.written.of(key).raise(atMs, version, operation)
      const write = this.#writes.get(`${key} ${version}`)
      if (write !== undefined) observer.horizonMs.raise(atMs, write.invokedMs, operation)
    }
  }

  #checkValue(operation: CheckedOperation): void {
    const { invokedWallMs, isWrite, key, mayExpireLate, reply, request } = operation
    const [first, second] = numbersIn(reply!)
    if (request.meaning === 'balances' && first! + second! !== 0)
      this.#report(key, 'partial transaction', operation)
    if (request.meaning !== 'deadline' || isWrite || first === 0 || mayExpireLate) return
    if (invokedWallMs > first! + EXPIRY_SLACK_MS)
      this.#report(key, `expired ${invokedWallMs - first!} ms ago`, operation)
  }

  #checkBound(operation: CheckedOperation, key: string, version: number): void {
    const { invokedMs, isOrdered, isWrite, returnedMs } = operation
    const seen = this.#seen.of(key).before(invokedMs - (isOrdered ? 0 : this.#boundMs))
    if (seen !== undefined && version < seen.value + (isWrite ? 1 : 0))
      this.#report(key, isWrite ? 'lost write' : 'staleness bound', operation, seen.cause)
    if (!(version <= (this.#attempted.of(key).before(returnedMs)?.value ?? 0)))
      this.#report(key, 'never written', operation)
  }

  #checkOrder(
    rule: string,
    observer: Observer,
    atMs: number,
    read: CheckedOperation,
    key: string,
    version: number,
  ): void {
    const own = (read.mayBeSharded ? observer.written : observer.shown).of(key).before(atMs)
    if (own !== undefined && version < own.value) return this.#report(key, rule, read, own.cause)
    const horizon = read.mayBeSharded ? undefined : observer.horizonMs.before(atMs)
    const earlier = horizon && this.#seen.of(key).before(horizon.value)
    if (earlier !== undefined && version < earlier.value)
      this.#report(key, `${rule} across keys`, read, horizon!.cause, earlier.cause)
  }

  #observer(name: string): Observer {
    return this.#observers.getOrInsertComputed(name, () => new Observer())
  }

  #report(key: string, rule: string, ...operations: CheckedOperation[]): void {
    if (this.#violations.length >= VIOLATIONS_MAX) return
    this.#violations.push(`${key}: ${rule}:\n        ${operations.map(formatOperation).join('\n  after ')}`)
  }
}
