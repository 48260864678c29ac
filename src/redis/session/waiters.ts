/**
 * Tracks clients blocked on keys (BLPOP, BLMOVE, BZPOPMIN, XREAD ...), in FIFO order.
 *
 * A blocking command that finds no data parks its session with a copy of its arguments. Changing a key with waiters
 * only marks it as ready. After the command, `serveReady` reruns the parked requests: keys in the order they became
 * ready, and each key's clients in the order they blocked. This repeats until no key is ready, because a served request
 * may push to another key. As in Redis, a woken request runs from the start, so it may consume from any of its keys.
 */
import type { Args } from '../../../resp/index.ts'
import { type HashSecret, hashOf } from '../../store/index/hash-slot.ts'
import type { Keyspace } from '../../store/keyspace.ts'
import { keepArgs } from './kept-args.ts'
import type { Session } from './session.ts'

export const UNBLOCKED_ERROR = 'UNBLOCKED client unblocked via CLIENT UNBLOCK'
export const NO_MEMORY_TO_BLOCK =
  'TRYAGAIN blocked clients use too much memory: retry later, or block on fewer keys'

/** Measured heap usage of a waiter, of the state that a forwarded one needs in addition, and of each key. */
const [WAITER_BYTES, FORWARDED_WAITER_BYTES, WAITED_KEY_BYTES] = [1024, 5120, 480]
/** A key of a waiter with a condition may need another Map and Set. */
const CONDITION_QUEUE_BYTES = 340
/** Larger waiters may fill only a share of the limit, so that ordinary ones are not refused because of them. */
const LARGE_WAITER_BYTES = 16 * 1024
const LARGE_WAITERS_SHARE = 1 / 3

/** Reruns a parked request. Returns true if it replied, or false if it would block again. */
export type RunAgain<Spec> = (session: Session, spec: Spec, args: Args, database: number) => boolean

export interface WaitCondition {
  /** Conditions with the same name are equivalent, so once one fails, the others on that key need not be evaluated. */
  readonly name: string
  /** Whether to rerun the request, given the current entry of one of its keys (0 if missing). */
  holds(ref: number): boolean
}

/** Returns an error if a blocked request must not wait any longer. */
export type WaitCheck = (spec: unknown, args: Args) => string | undefined

export interface WaitOptions {
  /** A rewritten request to park instead of the original. */
  readonly rewritten: Args | null
  /** Replaces the default type check. Also evaluated when the key is removed or changes type. */
  readonly condition: WaitCondition | null
}

const PLAIN_WAIT: WaitOptions = { rewritten: null, condition: null }

/** A waiter that was removed without a reply. */
export interface DetachedWaiter<Spec> {
  readonly session: Session
  readonly spec: Spec
  readonly args: Args
  /** Monotonic time in ms, or Infinity for no timeout. */
  readonly deadlineMs: number
}

interface Waiter<Spec> extends DetachedWaiter<Spec> {
  readonly bytes: number
  readonly first: number
  readonly last: number
  readonly type: number
  readonly options: WaitOptions
  readonly onTimeout: 'nil' | 'nil-array'
  /** Physical database; SWAPDB changes it. */
  database: number
}

/** A key with waiters. Each queue is in order of arrival. */
interface WaitedKey<Spec> {
  readonly database: number
  readonly hash: number
  readonly bytes: Buffer
  /** The waiters without a condition. */
  readonly waiters: Set<Waiter<Spec>>
  /** The others, by the name of their condition. Null if there are none. */
  byCondition: Map<string, Set<Waiter<Spec>>> | null
  /** The next key with the same hash. */
  next: WaitedKey<Spec> | undefined
  isReady: boolean
}

export class Waiters<Spec = unknown> {
  /** Number of waiting clients. The keyspace observer checks this before it calls `onKeyChanged`. */
  count = 0
  /** Number of different keys with waiters. */
  keyCount = 0
  /** Number of keys whose removal would wake a waiter. */
  conditionalKeyCount = 0
  /** Keys that are ready but not served yet. */
  readyCount = 0
  /** The estimated memory of all waiters. */
  bytes = 0
  readonly limits = { bytesMax: 2 ** 30 }
  readonly counters = { refused: 0 }
  readonly #space: Keyspace
  readonly #secret: HashSecret
  readonly #clock: { monotonicUs(): number }
  readonly #bySession = new Map<Session, Waiter<Spec>>()
  readonly #byHash = new Map<number, WaitedKey<Spec>>()
  readonly #countOfType = new Uint32Array(16)
  #ready: WaitedKey<Spec>[] = []
  #isWaking = false
  #isServing = false
  #nextDeadlineMs = Number.POSITIVE_INFINITY

  constructor(space: Keyspace, clock: { monotonicUs(): number }) {
    this.#clock = clock
    this.#space = space
    this.#secret = space.secret
  }

  /** Lower bound on the next timeout (monotonic ms), or Infinity if there is none. */
  get nextDeadlineMs(): number {
    return this.#nextDeadlineMs
  }

  /**
   * Parks a session. One that is already parked (its request was rerun and found nothing) keeps its queue position and
   * deadline. Returns false if there is no memory for the waiter.
   */
  park(
    session: Session,
    spec: Spec,
    args: Args,
    database: number,
    first: number,
    last: number,
    type: number,
    timeoutMs: number,
    onTimeout: 'nil' | 'nil-array',
    options = PLAIN_WAIT,
  ): boolean {
    if (this.#bySession.has(session)) return true
    const bytes = waiterBytes(session, args, last - first + 1, options)
    if (this.bytes + bytes > this.limits.bytesMax * (bytes > LARGE_WAITER_BYTES ? LARGE_WAITERS_SHARE : 1)) {
      this.counters.refused++
      return false
    }
    this.bytes += bytes
    const deadlineMs = timeoutMs > 0 ? this.#clock.monotonicUs() / 1000 + timeoutMs : Number.POSITIVE_INFINITY
    const copy = keepArgs(options.rewritten ?? args)
    const waiter = {
      session,
      spec: spec,
      args: copy,
      bytes,
      first,
      last,
      type,
      options,
      onTimeout,
      deadlineMs,
      database,
    }
    this.#bySession.set(session, waiter)
    this.count++
    this.#space.watcherCount++
    this.#countOfType[type]!++
    this.#enlist(waiter, false)
    if (deadlineMs < this.#nextDeadlineMs) this.#nextDeadlineMs = deadlineMs
    session.isBlocked = true
    session.connection.block()
    return true
  }

  /** True while a request runs again because one of its keys is ready. */
  get isWaking(): boolean {
    return this.#isWaking
  }

  /** Returns the session's rewritten request, if any. */
  rewrittenOf(session: Session): Args | null {
    return this.#bySession.get(session)?.options.rewritten ?? null
  }

  /** An entry of `type` changed: its key becomes ready if a client waits for it. Called in the middle of commands. */
  onKeyChanged(database: number, ref: number, type: number): void {
    if (this.#countOfType[type] !== 0 || this.conditionalKeyCount !== 0) this.#makeEntryReady(database, ref)
  }

  /** The entry is about to be removed. */
  onKeyRemoved(database: number, ref: number): void {
    if (this.conditionalKeyCount !== 0) this.#makeEntryReady(database, ref)
  }

  /** Rechecks all conditional waiters, because a flush does not report individual keys. */
  onClearing(): void {
    if (this.conditionalKeyCount === 0) return
    for (const waiter of this.#bySession.values())
      if (waiter.options.condition !== null) this.#enlist(waiter, true)
  }

  #makeEntryReady(database: number, ref: number): void {
    const entries = this.#space.entries
    const start = entries.keyStart(ref)
    const bytes = entries.keyBuffer(ref)
    const end = start + entries.keyLength(ref)
    const key = this.#find(hashOf(this.#secret, bytes, start, end), database, bytes, start, end)
    if (key !== undefined) this.#makeReady(key)
  }

  /** SWAPDB has swapped two physical databases for the clients: clients that wait in one now wait in the other. */
  onDatabasesSwapped(a: number, b: number): void {
    for (const waiter of this.#bySession.values()) {
      if (waiter.database !== a && waiter.database !== b) continue
      this.#delist(waiter)
      waiter.database = waiter.database === a ? b : a
      this.#enlist(waiter, true)
    }
  }

  /** Serves all ready keys. `runAgain` runs a parked request and returns whether it replied. */
  serveReady(runAgain: RunAgain<Spec>): void {
    if (this.#isServing || this.readyCount === 0) return
    this.#isServing = true
    try {
      while (this.readyCount > 0) {
        const batch = this.#ready
        this.#ready = []
        this.readyCount = 0
        for (const key of batch) this.#serve(key, runAgain)
      }
    } finally {
      this.#isWaking = false
      this.#isServing = false
    }
  }

  /** The writes that made keys ready were rolled back. */
  forgetReady(): void {
    for (const key of this.#ready.splice(0)) key.isReady = false
    this.readyCount = 0
  }

  onTick(monotonicMs: number): void {
    if (monotonicMs < this.#nextDeadlineMs) return
    let next = Number.POSITIVE_INFINITY
    for (const waiter of this.#bySession.values()) {
      if (waiter.deadlineMs <= monotonicMs) this.#cancel(waiter, null)
      else if (waiter.deadlineMs < next) next = waiter.deadlineMs
    }
    this.#nextDeadlineMs = next
  }

  /** Implements CLIENT UNBLOCK: sends the timeout reply or an error. Returns false if the session is not blocked. */
  unblock(session: Session, withError: boolean): boolean {
    const waiter = this.#bySession.get(session)
    if (waiter === undefined) return false
    this.#cancel(waiter, withError ? UNBLOCKED_ERROR : null)
    return true
  }

  /** Ends the session's wait if `check` returns an error, and then returns the command that was waiting. */
  recheck(session: Session, check: WaitCheck): Spec | undefined {
    const waiter = this.#bySession.get(session)
    if (waiter === undefined) return undefined
    const error = check(waiter.spec, waiter.args)
    if (error === undefined) return undefined
    this.#cancel(waiter, error)
    return waiter.spec
  }

  /** Removes the waiters that match `predicate` without replying. The caller becomes responsible for their clients. */
  detach(predicate: (spec: Spec, args: Args) => boolean): readonly DetachedWaiter<Spec>[] {
    const taken = [...this.#bySession.values()].filter(({ spec, args }) => predicate(spec, args))
    for (const waiter of taken) this.#remove(waiter)
    return taken
  }

  /** Like `detach`, for one session. Returns its request, or undefined if it is not waiting. */
  take(session: Session): Args | undefined {
    const args = this.#bySession.get(session)?.args
    this.forget(session)
    return args
  }

  /** The client has disconnected. */
  forget(session: Session): void {
    const waiter = this.#bySession.get(session)
    if (waiter !== undefined) this.#remove(waiter)
  }

  #serve(key: WaitedKey<Spec>, runAgain: RunAgain<Spec>): void {
    key.isReady = false
    this.#serveQueue(key, key.waiters, runAgain)
    if (key.byCondition !== null)
      for (const queue of key.byCondition.values()) this.#serveQueue(key, queue, runAgain)
  }

  #serveQueue(key: WaitedKey<Spec>, queue: Set<Waiter<Spec>>, runAgain: RunAgain<Spec>): void {
    const space = this.#space
    let ref = space.peek(key.database, key.bytes, 0, key.bytes.length)
    for (const waiter of queue) {
      const { condition } = waiter.options
      if (condition === null ? ref === 0 : !condition.holds(ref)) return
      if (condition === null && space.entries.typeOf(ref) !== waiter.type) continue
      if (waiter.session.connection.tryPostponeWake?.() === true) continue
      this.#isWaking = true
      const hasReplied = runAgain(waiter.session, waiter.spec, waiter.args, waiter.database)
      this.#isWaking = false
      if (hasReplied) this.#release(waiter)
      ref = space.peek(key.database, key.bytes, 0, key.bytes.length)
    }
  }

  /** Ends the wait with the timeout reply or an error. */
  #cancel(waiter: Waiter<Spec>, error: string | null): void {
    const { writer, replyMode } = waiter.session
    if (replyMode !== 'off') {
      if (error !== null) writer.error(error)
      else if (waiter.onTimeout === 'nil') writer.nil()
      else writer.nilArray()
    }
    this.#release(waiter)
  }

  #release(waiter: Waiter<Spec>): void {
    this.#remove(waiter)
    waiter.session.connection.unblock()
    waiter.session.connection.markDirty()
  }

  #remove(waiter: Waiter<Spec>): void {
    if (!this.#bySession.delete(waiter.session)) return
    waiter.session.isBlocked = false
    this.count--
    this.bytes -= waiter.bytes
    this.#space.watcherCount--
    this.#countOfType[waiter.type]!--
    this.#delist(waiter)
    if (this.count === 0) this.#nextDeadlineMs = Number.POSITIVE_INFINITY
  }

  #enlist(waiter: Waiter<Spec>, isReady: boolean): void {
    const { args, database } = waiter
    for (let i = waiter.first; i <= waiter.last; i++) {
      const start = args.starts[i]!
      const end = args.ends[i]!
      const hash = hashOf(this.#secret, args.bytes, start, end)
      let key = this.#find(hash, database, args.bytes, start, end)
      if (key === undefined) {
        const next = this.#byHash.get(hash)
        key = {
          database,
          hash,
          bytes: args.copy(i),
          waiters: new Set(),
          byCondition: null,
          next,
          isReady: false,
        }
        this.#byHash.set(hash, key)
        this.keyCount++
      }
      this.#enqueue(key, waiter)
      if (isReady) this.#makeReady(key)
    }
  }

  #delist(waiter: Waiter<Spec>): void {
    const { args, database } = waiter
    for (let i = waiter.first; i <= waiter.last; i++) {
      const start = args.starts[i]!
      const end = args.ends[i]!
      const hash = hashOf(this.#secret, args.bytes, start, end)
      const key = this.#find(hash, database, args.bytes, start, end)
      // A key that is named twice was already removed the first time.
      if (key === undefined) continue
      this.#dequeue(key, waiter)
      if (key.waiters.size > 0 || key.byCondition !== null) continue
      this.#unlink(key)
      this.keyCount--
    }
  }

  #enqueue(key: WaitedKey<Spec>, waiter: Waiter<Spec>): void {
    const name = waiter.options.condition?.name
    if (name === undefined) return void key.waiters.add(waiter)
    if (key.byCondition === null) this.conditionalKeyCount++
    key.byCondition ??= new Map()
    key.byCondition.set(name, (key.byCondition.get(name) ?? new Set()).add(waiter))
  }

  #dequeue(key: WaitedKey<Spec>, waiter: Waiter<Spec>): void {
    const name = waiter.options.condition?.name
    if (name === undefined) return void key.waiters.delete(waiter)
    const queue = key.byCondition?.get(name)
    if (!queue?.delete(waiter) || queue.size > 0) return
    key.byCondition!.delete(name)
    if (key.byCondition!.size > 0) return
    key.byCondition = null
    this.conditionalKeyCount--
  }

  #unlink(key: WaitedKey<Spec>): void {
    const head = this.#byHash.get(key.hash)
    if (head === key) {
      if (key.next === undefined) this.#byHash.delete(key.hash)
      else this.#byHash.set(key.hash, key.next)
      return
    }
    let before = head
    while (before !== undefined && before.next !== key) before = before.next
    if (before !== undefined) before.next = key.next
  }

  #find(
    hash: number,
    database: number,
    bytes: Uint8Array,
    start: number,
    end: number,
  ): WaitedKey<Spec> | undefined {
    let key = this.#byHash.get(hash)
    while (key !== undefined) {
      if (key.database === database && bytesEqual(key.bytes, bytes, start, end)) return key
      key = key.next
    }
    return undefined
  }

  #makeReady(key: WaitedKey<Spec>): void {
    if (key.isReady) return
    key.isReady = true
    this.#ready.push(key)
    this.readyCount++
  }
}

/** The request is copied once as a whole and once key by key. A forwarded one also keeps the frame that it came in. */
function waiterBytes(
  { isForwarded }: Session,
  args: Args,
  keyCount: number,
  { condition }: WaitOptions,
): number {
  const requestBytes = args.requestEnd - args.requestStart
  const forwardedBytes = isForwarded ? FORWARDED_WAITER_BYTES + requestBytes : 0
  const keyBytes = WAITED_KEY_BYTES + (condition === null ? 0 : CONDITION_QUEUE_BYTES)
  return WAITER_BYTES + forwardedBytes + 2 * requestBytes + keyCount * keyBytes
}

function bytesEqual(copy: Uint8Array, bytes: Uint8Array, start: number, end: number): boolean {
  if (copy.length !== end - start) return false
  for (let i = 0; i < copy.length; i++) if (copy[i] !== bytes[start + i]) return false
  return true
}
