/*
 * Tracks the expected value of every key, to check a workload that runs for hours.
 *
 * Each key has at most one request in flight, so its expected reply is known exactly without keeping a history. An
 * unknown outcome (no reply, or -TIMEOUT) leaves two possible values, and the write may still take effect later. Such a
 * key is retired: a new key replaces it, and it is read once more after a delay. Finally it is overwritten with a short
 * TTL, so that retired keys do not distort the memory measurements. A key with a TTL is only read until it expires.
 */
import { conclude, type Operation } from '../simulation/history.ts'
import { modelOf, readOf } from '../simulation/models.ts'
import type { Prng } from '../support/prng.ts'
import { type Reply, show } from '../support/reply.ts'
import { endsAfterMs, KIND_LETTERS, writeOf } from './requests.ts'

/** Tolerance for clock error and latency: a key may expire this much early or late. */
const EARLY_MS = 100
const LATE_MS = 1000
/** After this time a write with an unknown outcome has taken effect or never will. */
const DOUBT_MS = 15_000
const DOUBTS_MAX = 20_000
/** TTL used to clean up a retired key. DEL would leave a tombstone that may be kept for hours; expiry does not. */
const FAREWELL_MS = 1000
/** The `index` of a key that is no longer in use. */
const GONE = -1
const VIOLATIONS_MAX = 100
const STORY_MAX = 8
const SHOWN_MAX = 60
const FAILURE_MAX = 80
const FAILURES_MAX = 64
const TRIES = 20
const NONE = ''

interface Key {
  readonly name: string
  /** Position among the active keys, or RETIRED if only the final read and cleanup remain. */
  at: number
  /** The possible values; more than one if the outcome of a write is unknown. */
  states: readonly string[]
  /** The earliest and latest time at which the key may expire. */
  endsFromMs: number
  endsByMs: number
  isBusy: boolean
  /** Set after the key's first violation, to suppress further reports. */
  isOut: boolean
  /** Set for a retired key's final read. Reads from `readsOfAll` do not count as final. */
  isLast: boolean
  /** The most recent requests and their replies. */
  readonly story: string[]
  /** Set if a write with a TTL had an unknown outcome. */
  mayEnd: boolean
}

export interface Request {
  readonly operation: Operation
  readonly key: Key
}

export class Ledger {
  doneCount = 0
  refusedCount = 0
  openCount = 0
  lostCount = 0
  resurrectedCount = 0
  /** Number of failed requests by truncated error text. */
  readonly failures = new Map<string, number>()
  /** Keys with an unknown outcome that were dropped unverified because too many were queued. */
  unseenCount = 0
  readonly violations: string[] = []
  readonly #prng: Prng
  readonly #keys: Key[]
  readonly #unconfirmed: { key: Key; sinceMs: number }[] = []
  /** Retired keys waiting for their cleanup write. */
  readonly #retired: Key[] = []
  #names: number
  #values = 0

  constructor(prng: Prng, keyCount: number) {
    this.#prng = prng
    this.#names = keyCount
    this.#keys = Array.from({ length: keyCount }, (_, at) =>
      fresh(KIND_LETTERS[at % KIND_LETTERS.length]!, at, at),
    )
  }

  get failedShare(): number {
    const failed = this.refusedCount + this.openCount
    return failed === 0 ? 0 : failed / (failed + this.doneCount)
  }

  /** Returns the next request, or undefined if no idle key was found. */
  next(nowMs: number): Request | undefined {
    const retired = this.#retired.pop()
    if (retired !== undefined) {
      return this.#request(retired, ['SET', retired.name, 'x', 'PX', `${FAREWELL_MS}`], nowMs)
    }
    const doubt = this.#unconfirmed[0]
    if (doubt !== undefined && nowMs - doubt.sinceMs > DOUBT_MS) {
      this.#unconfirmed.shift()
      doubt.key.isLast = true
      return this.#request(doubt.key, readOf(doubt.key.name), nowMs)
    }
    for (let tries = 0; tries < TRIES; tries++) {
      const key = this.#prng.pick(this.#keys)
      if (key.isBusy) continue
      if (nowMs > key.endsByMs) forget(key)
      const isWritten = key.endsByMs === Number.POSITIVE_INFINITY && this.#prng.chance(0.5)
      const words = isWritten
        ? writeOf(this.#prng, key.name, key.states[0]!, `v${++this.#values}`)
        : readOf(key.name)
      return this.#request(key, words, nowMs)
    }
    return undefined
  }

  /** Yields a read for every key, whatever its state. Use at the end of the run, with no request in flight. */
  *readsOfAll(nowMs: () => number): Generator<Request> {
    for (const key of [...this.#keys, ...this.#unconfirmed.map((doubt) => doubt.key)]) {
      yield this.#request(key, readOf(key.name), nowMs())
    }
  }

  onReply({ key, operation }: Request, reply: Reply, nowMs: number): void {
    key.isBusy = false
    record(key, operation, show(reply, SHOWN_MAX), nowMs)
    try {
      conclude(operation, reply, nowMs)
    } catch (error) {
      this.#addViolation((error as Error).message)
      key.isOut = true
      return this.#doubt(key, key.states, nowMs)
    }
    if (operation.outcome === 'done') this.doneCount++
    else if (operation.outcome === 'failed') this.refusedCount++
    else this.openCount++
    if (operation.outcome !== 'done') this.#noteFailure(show(reply, FAILURE_MAX))
    if (key.at === GONE) return this.#leave(key, operation, nowMs)
    if (operation.outcome === 'open') this.#leftOpen(key, operation, nowMs)
    else if (operation.outcome === 'done') this.#judge(key, operation, nowMs)
  }

  /** Records an unknown outcome after the connection was lost. */
  onNoReply({ key, operation }: Request, nowMs: number): void {
    key.isBusy = false
    record(key, operation, 'no answer', nowMs)
    operation.outcome = 'open'
    this.openCount++
    this.#noteFailure('no answer')
    if (key.at === GONE) this.#leave(key, operation, nowMs)
    else this.#leftOpen(key, operation, nowMs)
  }

  /** Handles the result of a retired key's final read or cleanup write. The write is retried until it is acknowledged. */
  #leave(key: Key, operation: Operation, nowMs: number): void {
    const isDone = operation.outcome === 'done'
    if (!operation.isWrite && isDone && !key.isOut) this.#judge(key, operation, nowMs)
    if (operation.isWrite ? !isDone : key.isLast) this.#retired.push(key)
  }

  #request(key: Key, words: readonly string[], nowMs: number): Request {
    key.isBusy = true
    const isWrite = words[0] !== readOf(key.name)[0]
    const operation: Operation = {
      ...{ client: '', words, key: key.name, isWrite, isOrdered: true, invokedMs: nowMs },
      ...{ returnedMs: Number.POSITIVE_INFINITY, outcome: 'open', reply: undefined, node: '' },
    }
    return { key, operation }
  }

  #leftOpen(key: Key, operation: Operation, nowMs: number): void {
    if (!operation.isWrite) return
    if (endsAfterMs(operation.words) !== undefined) key.mayEnd = true
    this.#doubt(key, [...key.states, stateAfter(key.states[0]!, operation)!], nowMs)
  }

  #judge(key: Key, operation: Operation, nowMs: number): void {
    const mayBeGone = key.mayEnd || nowMs >= key.endsFromMs
    const mustBeGone = operation.invokedMs > key.endsByMs
    const before = mustBeGone ? [NONE] : mayBeGone ? [...key.states, NONE] : key.states
    const after = before.map((state) => stateAfter(state, operation)).find((state) => state !== undefined)
    if (after === undefined) {
      const isAbsent = before.every((state) => state === NONE)
      if (isAbsent && !operation.isWrite) this.resurrectedCount++
      else this.lostCount++
      const allowed = before.map((state) => (state === NONE ? 'nothing' : state.slice(0, SHOWN_MAX)))
      this.#addViolation(`${key.name} holds none of ${allowed.join(' | ')}: ${key.story.join('; ')}`)
      key.isOut = true
      return this.#doubt(key, key.states, nowMs)
    }
    if (key.at === GONE) return
    if (mayBeGone && !operation.isWrite && after === NONE) return forget(key)
    key.states = [after]
    const livesMs = endsAfterMs(operation.words)
    if (after === NONE || livesMs === undefined) return
    key.endsFromMs = operation.invokedMs + livesMs - EARLY_MS
    key.endsByMs = nowMs + livesMs + LATE_MS
  }

  /** Replaces the key with a new one and queues it for a final read. */
  #doubt(key: Key, states: readonly string[], nowMs: number): void {
    key.states = states
    const { at } = key
    if (at === GONE) return
    this.#keys[at] = fresh(key.name[0]!, this.#names++, at)
    key.at = GONE
    this.#unconfirmed.push({ key, sinceMs: nowMs })
    if (this.#unconfirmed.length <= DOUBTS_MAX) return
    this.#retired.push(this.#unconfirmed.shift()!.key)
    this.unseenCount++
  }

  #noteFailure(text: string): void {
    const known = this.failures.get(text)
    if (known !== undefined || this.failures.size < FAILURES_MAX) this.failures.set(text, (known ?? 0) + 1)
  }

  #addViolation(text: string): void {
    if (this.violations.length < VIOLATIONS_MAX) this.violations.push(text)
  }
}

function fresh(letter: string, number: number, at: number): Key {
  const [endsFromMs, endsByMs] = [Number.POSITIVE_INFINITY, Number.POSITIVE_INFINITY]
  return {
    name: `${letter}:${number}`,
    at,
    states: [NONE],
    endsFromMs,
    endsByMs,
    isBusy: false,
    mayEnd: false,
    isOut: false,
    isLast: false,
    story: [],
  }
}

function record({ story }: Key, { invokedMs, words }: Operation, answer: string, nowMs: number): void {
  if (story.length === STORY_MAX) story.shift()
  const command = words.join(' ').slice(0, SHOWN_MAX)
  story.push(`${invokedMs.toFixed(0)}-${nowMs.toFixed(0)} ${command} -> ${answer}`)
}

function forget(key: Key): void {
  key.states = [NONE]
  key.endsFromMs = Number.POSITIVE_INFINITY
  key.endsByMs = Number.POSITIVE_INFINITY
}

/** PEXPIRE changes no value and returns whether the key existed. */
function stateAfter(state: string, operation: Operation): string | undefined {
  if (operation.words[0] !== 'PEXPIRE') return modelOf(operation.key).step(state, operation)
  const isDone = operation.outcome === 'done'
  return isDone && operation.reply!.value !== (state === NONE ? '0' : '1') ? undefined : state
}
