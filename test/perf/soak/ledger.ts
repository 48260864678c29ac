/*
 * Tracks the expected value of every key, to check a workload that runs for hours.
 *
 * Each key has at most one request in flight, so its expected reply is known exactly without keeping a history. An
 * unknown outcome (no reply, or -TIMEOUT) leaves two possible values, and the write may still take effect later. Such a
 * key is retired: a new key replaces it, and it is read once more after a delay. Finally it is overwritten with a short
 * TTL, so that retired keys do not distort the memory measurements. A key with a TTL is only read until it expires.
 */
import { type Operation, recordReply } from '../../simulation/checkers/history.ts'
import { modelOf, readOf } from '../../simulation/checkers/models.ts'
import type { Prng } from '../../support/prng.ts'
import { type Reply, show } from '../../support/reply.ts'
import { KIND_LETTERS, ttlOf, writeOf } from './requests.ts'

/** Tolerance for clock error and latency: a key may expire this much early or late. */
const EARLY_MS = 100
const LATE_MS = 1000
/** After this time a write with an unknown outcome has taken effect or never will. */
const IN_DOUBT_MS = 15_000
const IN_DOUBT_KEYS_MAX = 20_000
/** TTL used to clean up a retired key. */
const CLEANUP_TTL_MS = 1000
/** The `index` of a key that is no longer in use. */
const RETIRED = -1
const VIOLATIONS_MAX = 100
const RECENT_OPS_MAX = 8
const DISPLAY_CHARS_MAX = 60
const FAILURE_CHARS_MAX = 80
const FAILURES_MAX = 64
const TRIES = 20
const NONE = ''

interface Key {
  readonly name: string
  /** Position among the active keys, or RETIRED if only the final read and cleanup remain. */
  index: number
  /** The possible values; more than one if the outcome of a write is unknown. */
  states: readonly string[]
  /** The earliest and latest time at which the key may expire. */
  earliestExpiryMs: number
  latestExpiryMs: number
  isBusy: boolean
  /** Set after the key's first violation, to suppress further reports. */
  hasViolation: boolean
  /** Set for a retired key's final read. Reads from `readsOfAll` do not count as final. */
  isFinalRead: boolean
  /** The most recent requests and their replies. */
  readonly recentOps: string[]
  /** Set if a write with a TTL had an unknown outcome. */
  mayExpire: boolean
}

export interface Request {
  readonly operation: Operation
  readonly key: Key
}

export class Ledger {
  doneCount = 0
  refusedCount = 0
  unknownCount = 0
  lostCount = 0
  resurrectedCount = 0
  /** Number of failed requests by truncated error text. */
  readonly failures = new Map<string, number>()
  /** Keys with an unknown outcome that were dropped unverified because too many were queued. */
  unverifiedCount = 0
  readonly violations: string[] = []
  readonly #prng: Prng
  readonly #keys: Key[]
  readonly #inDoubt: { key: Key; sinceMs: number }[] = []
  /** Retired keys waiting for their cleanup write. */
  readonly #retired: Key[] = []
  #nextKeyId: number
  #values = 0

  constructor(prng: Prng, keyCount: number) {
    this.#prng = prng
    this.#nextKeyId = keyCount
    this.#keys = Array.from({ length: keyCount }, (_, index) =>
      newKey(KIND_LETTERS[index % KIND_LETTERS.length]!, index, index),
    )
  }

  get failedShare(): number {
    const failed = this.refusedCount + this.unknownCount
    return failed === 0 ? 0 : failed / (failed + this.doneCount)
  }

  /** Returns the next request, or undefined if no idle key was found. */
  next(nowMs: number): Request | undefined {
    const retired = this.#retired.pop()
    if (retired !== undefined) {
      return this.#request(retired, ['SET', retired.name, 'x', 'PX', `${CLEANUP_TTL_MS}`], nowMs)
    }
    const entry = this.#inDoubt[0]
    if (entry !== undefined && nowMs - entry.sinceMs > IN_DOUBT_MS) {
      this.#inDoubt.shift()
      entry.key.isFinalRead = true
      return this.#request(entry.key, readOf(entry.key.name), nowMs)
    }
    for (let tries = 0; tries < TRIES; tries++) {
      const key = this.#prng.pick(this.#keys)
      if (key.isBusy) continue
      if (nowMs > key.latestExpiryMs) markExpired(key)
      const isWritten = key.latestExpiryMs === Number.POSITIVE_INFINITY && this.#prng.chance(0.5)
      const args = isWritten
        ? writeOf(this.#prng, key.name, key.states[0]!, `v${++this.#values}`)
        : readOf(key.name)
      return this.#request(key, args, nowMs)
    }
    return undefined
  }

  /** Yields a read for every key, whatever its state. Use at the end of the run, with no request in flight. */
  *readsOfAll(nowMs: () => number): Generator<Request> {
    for (const key of [...this.#keys, ...this.#inDoubt.map((entry) => entry.key)]) {
      yield this.#request(key, readOf(key.name), nowMs())
    }
  }

  onReply({ key, operation }: Request, reply: Reply, nowMs: number): void {
    key.isBusy = false
    record(key, operation, show(reply, DISPLAY_CHARS_MAX), nowMs)
    try {
      recordReply(operation, reply, nowMs)
    } catch (error) {
      this.#addViolation((error as Error).message)
      key.hasViolation = true
      return this.#retire(key, key.states, nowMs)
    }
    if (operation.outcome === 'done') this.doneCount++
    else if (operation.outcome === 'failed') this.refusedCount++
    else this.unknownCount++
    if (operation.outcome !== 'done') this.#countFailure(show(reply, FAILURE_CHARS_MAX))
    if (key.index === RETIRED) return this.#onRetiredResult(key, operation, nowMs)
    if (operation.outcome === 'open') this.#onUnknownOutcome(key, operation, nowMs)
    else if (operation.outcome === 'done') this.#verify(key, operation, nowMs)
  }

  /** Records an unknown outcome after the connection was lost. */
  onNoReply({ key, operation }: Request, nowMs: number): void {
    key.isBusy = false
    record(key, operation, 'no answer', nowMs)
    operation.outcome = 'open'
    this.unknownCount++
    this.#countFailure('no answer')
    if (key.index === RETIRED) this.#onRetiredResult(key, operation, nowMs)
    else this.#onUnknownOutcome(key, operation, nowMs)
  }

  /** Handles the result of a retired key's final read or cleanup write. The write is retried until it is acknowledged. */
  #onRetiredResult(key: Key, operation: Operation, nowMs: number): void {
    const isDone = operation.outcome === 'done'
    if (!operation.isWrite && isDone && !key.hasViolation) this.#verify(key, operation, nowMs)
    if (operation.isWrite ? !isDone : key.isFinalRead) this.#retired.push(key)
  }

  #request(key: Key, args: readonly string[], nowMs: number): Request {
    key.isBusy = true
    const isWrite = args[0] !== readOf(key.name)[0]
    const operation: Operation = {
      ...{ client: '', args, key: key.name, isWrite, isOrdered: true, invokedMs: nowMs },
      ...{ returnedMs: Number.POSITIVE_INFINITY, outcome: 'open', reply: undefined, node: '' },
    }
    return { key, operation }
  }

  #onUnknownOutcome(key: Key, operation: Operation, nowMs: number): void {
    if (!operation.isWrite) return
    if (ttlOf(operation.args) !== undefined) key.mayExpire = true
    this.#retire(key, [...key.states, stateAfter(key.states[0]!, operation)!], nowMs)
  }

  #verify(key: Key, operation: Operation, nowMs: number): void {
    const mayBeGone = key.mayExpire || nowMs >= key.earliestExpiryMs
    const mustBeGone = operation.invokedMs > key.latestExpiryMs
    const before = mustBeGone ? [NONE] : mayBeGone ? [...key.states, NONE] : key.states
    const after = before.map((state) => stateAfter(state, operation)).find((state) => state !== undefined)
    if (after === undefined) {
      const isAbsent = before.every((state) => state === NONE)
      if (isAbsent && !operation.isWrite) this.resurrectedCount++
      else this.lostCount++
      const allowed = before.map((state) => (state === NONE ? 'nothing' : state.slice(0, DISPLAY_CHARS_MAX)))
      this.#addViolation(`${key.name} holds none of ${allowed.join(' | ')}: ${key.recentOps.join('; ')}`)
      key.hasViolation = true
      return this.#retire(key, key.states, nowMs)
    }
    if (key.index === RETIRED) return
    if (mayBeGone && !operation.isWrite && after === NONE) return markExpired(key)
    key.states = [after]
    const ttlMs = ttlOf(operation.args)
    if (after === NONE || ttlMs === undefined) return
    key.earliestExpiryMs = operation.invokedMs + ttlMs - EARLY_MS
    key.latestExpiryMs = nowMs + ttlMs + LATE_MS
  }

  /** Replaces the key with a new one and queues it for a final read. */
  #retire(key: Key, states: readonly string[], nowMs: number): void {
    key.states = states
    const { index } = key
    if (index === RETIRED) return
    this.#keys[index] = newKey(key.name[0]!, this.#nextKeyId++, index)
    key.index = RETIRED
    this.#inDoubt.push({ key, sinceMs: nowMs })
    if (this.#inDoubt.length <= IN_DOUBT_KEYS_MAX) return
    this.#retired.push(this.#inDoubt.shift()!.key)
    this.unverifiedCount++
  }

  #countFailure(text: string): void {
    const known = this.failures.get(text)
    if (known !== undefined || this.failures.size < FAILURES_MAX) this.failures.set(text, (known ?? 0) + 1)
  }

  #addViolation(text: string): void {
    if (this.violations.length < VIOLATIONS_MAX) this.violations.push(text)
  }
}

function newKey(letter: string, number: number, index: number): Key {
  const [earliestExpiryMs, latestExpiryMs] = [Number.POSITIVE_INFINITY, Number.POSITIVE_INFINITY]
  return {
    name: `${letter}:${number}`,
    index,
    states: [NONE],
    earliestExpiryMs,
    latestExpiryMs,
    isBusy: false,
    mayExpire: false,
    hasViolation: false,
    isFinalRead: false,
    recentOps: [],
  }
}

function record({ recentOps }: Key, { invokedMs, args }: Operation, replyText: string, nowMs: number): void {
  if (recentOps.length === RECENT_OPS_MAX) recentOps.shift()
  const command = args.join(' ').slice(0, DISPLAY_CHARS_MAX)
  recentOps.push(`${invokedMs.toFixed(0)}-${nowMs.toFixed(0)} ${command} -> ${replyText}`)
}

function markExpired(key: Key): void {
  key.states = [NONE]
  key.earliestExpiryMs = Number.POSITIVE_INFINITY
  key.latestExpiryMs = Number.POSITIVE_INFINITY
}

/** PEXPIRE changes no value and returns whether the key existed. */
function stateAfter(state: string, operation: Operation): string | undefined {
  if (operation.args[0] !== 'PEXPIRE') return modelOf(operation.key).step(state, operation)
  const isDone = operation.outcome === 'done'
  return isDone && operation.reply!.value !== (state === NONE ? '0' : '1') ? undefined : state
}
