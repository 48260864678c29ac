/**
 * Schedules scrub passes (scrub-pass.ts) and records their findings. Up to three passes run concurrently:
 *
 *   background   all keys that this node serves, every scrub-interval and soon after it becomes a primary
 *   recheck      keys with unresolved mismatches, every minute, so that the alert clears once they match
 *   deep         `hypercache repair --deep`: no rate limit, and also replaces outvoted primary values
 *
 * Scheduling uses only monotonic time and runs on the node's tick, so it does not wake the node from idle mode.
 */
import { SLOT_COUNT } from '../../../store/index/hash-slot.ts'
import { keyNameOf, nameOf, type SlottedKey } from '../peer-port.ts'
import { SERVING } from '../roles/slot-roles.ts'
import { type Mismatch, type MismatchResult, type PassOptions, ScrubPass } from './scrub-pass.ts'
import { REQUEST_COST_BYTES, ScrubReplies } from './scrub-protocol.ts'
import type { ScrubContext } from './scrub-repair.ts'

/** The progress and the result of a deep repair at this node. */
export interface DeepRun {
  /** Sequence number of the run within this process. */
  readonly number: number
  /** -1 means all slots. */
  readonly slot: number
  readonly pass: ScrubPass
  readonly walk: ServedKeys
  readonly counts: Record<'equal' | 'skipped' | MismatchResult, number>
  /** The first `limits.listedMax` mismatches. */
  readonly mismatches: Mismatch[]
  /** This node has gained or lost slots during the run, so some keys may have been left out. */
  isInterrupted: boolean
}

const FOLLOW_UP_DELAY_MS = 60_000
/** Cap on the elapsed time credited per tick, so that a stall does not build up budget. */
const TICK_MS_MAX = 1000
const KEY_BATCH_SIZE = 64

export class Scrubber {
  readonly limits = {
    /** Maximum unresolved mismatches tracked. Further ones are only counted, and are found again by the next pass. */
    unresolvedMax: 1000,
    listedMax: 100,
    /** Limits on the backups that one deep repair may create on this node. The last backup may exceed the byte limit. */
    savedKeysMax: 10_000,
    savedBytesMax: 256 * 2 ** 20,
  }
  readonly counters = { passes: 0, lastPassMs: 0, keysEqual: 0, keysSkipped: 0, unresolvedDropped: 0 }
  readonly mismatchCounts = zeroMismatchCounts()
  /** Called for each new or changed mismatch. */
  onMismatch: (mismatch: Mismatch) => void = () => {}
  deepRun: DeepRun | undefined
  readonly #context: ScrubContext
  /** Keyed by `nameOf`. */
  readonly #unresolved = new Map<string, MismatchResult>()
  #background: ScrubPass | undefined
  #recheck: ScrubPass | undefined
  #startedMs = Number.NEGATIVE_INFINITY
  /** When this node gained slots that no pass has started to cover. */
  #gainedMs: number | undefined
  #recheckedMs = 0
  #tickedMs = 0
  #primariesGained = 0
  #primariesLost = 0

  constructor(context: ScrubContext) {
    this.#context = context
    new ScrubReplies(context)
  }

  /** Number of this primary's keys whose copies still differ. */
  get unresolvedCount(): number {
    return this.#unresolved.size
  }

  get isDeepRunning(): boolean {
    return this.deepRun?.pass.isDone === false
  }

  /** Starts a deep repair of one slot, or of all slots (-1). Reuses a running repair with the same scope. */
  startDeep(slot: number): DeepRun {
    this.#followRoles(this.#context.clock.monotonicMs())
    if (this.isDeepRunning && this.deepRun!.slot === slot && !this.deepRun!.isInterrupted)
      return this.deepRun!
    this.deepRun?.pass.cancel()
    const walk = slot === -1 ? new ServedKeys(this.#context, 0) : new ServedKeys(this.#context, slot, 1)
    const counts = { equal: 0, skipped: 0, ...zeroMismatchCounts() }
    const mismatches: Mismatch[] = []
    const pass = new ScrubPass(this.#context, {
      nextKeys: () => walk.next(),
      allowance: { keys: this.limits.savedKeysMax, bytes: this.limits.savedBytesMax },
      onKey: (name, result) => {
        if (result !== 'removed') counts[result === 'equal' ? 'equal' : 'skipped']++
        this.#onKey(name, result)
      },
      onMismatch: (mismatch) => {
        counts[mismatch.result]++
        if (mismatches.length < this.limits.listedMax) mismatches.push(mismatch)
        this.#onMismatch(mismatch)
      },
      onDone: () => this.#followRoles(this.#context.clock.monotonicMs(), this.deepRun),
    })
    const number = (this.deepRun?.number ?? 0) + 1
    this.deepRun = { number, slot, pass, walk, counts, mismatches, isInterrupted: false }
    return this.deepRun
  }

  /** `pressureShare` is the fraction of its budget that background work may currently use. */
  onTick(nowMs: number, pressureShare: number): void {
    const { config, idleMode } = this.#context.node
    // An idle node has no clients to yield to, and samples its lag so rarely that one late cycle would throttle it for
    // a long time.
    const share = idleMode.isOn ? 1 : pressureShare
    const seconds = Math.min(nowMs - this.#tickedMs, TICK_MS_MAX) / 1000
    const budgetBytes = config.number('scrub-rate') * seconds * share
    const intervalMs = config.number('scrub-interval') * 1000
    this.#tickedMs = nowMs
    this.#followRoles(nowMs)
    if (intervalMs === 0) this.#background?.cancel()
    else if (this.#background?.isDone !== false && this.#isDue(nowMs, intervalMs))
      this.#startBackground(nowMs)
    if (this.#recheck?.isDone === false || this.#unresolved.size === 0) this.#recheckedMs = nowMs
    else if (nowMs - this.#recheckedMs >= FOLLOW_UP_DELAY_MS) this.#startRecheck()
    this.#background?.onTick(budgetBytes)
    this.#recheck?.onTick(budgetBytes)
    // While the event loop lags, a deep repair sends one request per tick. Otherwise it sends them back to back.
    this.deepRun?.pass.onTick(share < 1 ? REQUEST_COST_BYTES : Number.POSITIVE_INFINITY)
  }

  #followRoles(nowMs: number, run = this.isDeepRunning ? this.deepRun : undefined): void {
    const { primariesGained, primariesLost } = this.#context.roles.counters
    const hasGained = primariesGained !== this.#primariesGained
    if (hasGained) this.#gainedMs ??= nowMs
    if (run !== undefined && (hasGained || primariesLost !== this.#primariesLost)) run.isInterrupted = true
    this.#primariesGained = primariesGained
    this.#primariesLost = primariesLost
  }

  #isDue(nowMs: number, intervalMs: number): boolean {
    if (nowMs - this.#startedMs >= intervalMs) return true
    return this.#gainedMs !== undefined && nowMs - this.#gainedMs >= FOLLOW_UP_DELAY_MS
  }

  #startBackground(nowMs: number): void {
    this.#startedMs = nowMs
    if (nowMs - (this.#gainedMs ?? nowMs) >= FOLLOW_UP_DELAY_MS) this.#gainedMs = undefined
    // Start at a random slot, so that a frequently restarted node still covers all slots.
    const walk = new ServedKeys(this.#context, (this.#context.node.ports.random32() >>> 0) % SLOT_COUNT)
    this.#background = this.#createPass(
      () => walk.next(),
      () => {
        this.counters.passes++
        this.counters.lastPassMs = Math.round(this.#context.clock.monotonicMs() - nowMs)
      },
    )
  }

  #startRecheck(): void {
    const { groups } = this.#context.space
    const keys = [...this.#unresolved.keys()].map((name) => {
      const { database, key } = keyNameOf(name)
      return { database, key, slot: groups.slotOf(key, 0, key.length) }
    })
    this.#recheck = this.#createPass(
      () => keys.splice(0, KEY_BATCH_SIZE),
      () => {},
    )
  }

  #createPass(nextKeys: PassOptions['nextKeys'], onDone: () => void): ScrubPass {
    return new ScrubPass(this.#context, {
      nextKeys,
      onDone,
      onKey: this.#onKey,
      onMismatch: this.#onMismatch,
    })
  }

  readonly #onKey: PassOptions['onKey'] = ({ database, key }, result) => {
    if (result === 'equal') this.counters.keysEqual++
    if (result === 'skipped') this.counters.keysSkipped++
    else if (this.#unresolved.size > 0) this.#unresolved.delete(nameOf(database, key, 0, key.length))
  }

  readonly #onMismatch = (mismatch: Mismatch): void => {
    const { name, result } = mismatch
    const id = nameOf(name.database, name.key, 0, name.key.length)
    if (this.#unresolved.get(id) === result) return
    this.#unresolved.delete(id)
    if (result !== 'replica-replaced' && result !== 'primary-replaced') {
      if (this.#unresolved.size < this.limits.unresolvedMax) this.#unresolved.set(id, result)
      else this.counters.unresolvedDropped++
    }
    this.mismatchCounts[result]++
    this.onMismatch(mismatch)
  }
}

function zeroMismatchCounts(): Record<MismatchResult, number> {
  return {
    'replica-replaced': 0,
    'primary-replaced': 0,
    'primary-outvoted': 0,
    'no-majority': 0,
    'repair-failed': 0,
  }
}

/**
 * Iterates over the keys of each slot that this node is serving when the iteration reaches it. Like SCAN, it tolerates
 * concurrent writes.
 */
export class ServedKeys {
  /** Served slots whose keys have all been returned. */
  slotCount = 0
  readonly #context: ScrubContext
  #slot: number
  #slotsLeft: number
  #cursor = 0

  constructor(context: ScrubContext, firstSlot: number, slotCount = SLOT_COUNT) {
    this.#context = context
    this.#slot = firstSlot
    this.#slotsLeft = slotCount
  }

  next(): SlottedKey[] {
    const { roles, space } = this.#context
    const keys: SlottedKey[] = []
    while (this.#slotsLeft > 0 && keys.length < KEY_BATCH_SIZE) {
      const slot = this.#slot
      const isServed = roles.roles[slot] === SERVING
      const hasCopies = isServed && space.index.countOf(slot) > 0 && roles.peersOf(slot).length > 0
      this.#cursor = hasCopies ? this.#addKeys(slot, keys) : 0
      if (this.#cursor !== 0) continue
      if (isServed) this.slotCount++
      this.#slot = (slot + 1) % SLOT_COUNT
      this.#slotsLeft--
    }
    return keys
  }

  /** Returns the next cursor. */
  #addKeys(slot: number, keys: SlottedKey[]): number {
    const { entries, index } = this.#context.space
    const refs: number[] = []
    const cursor = index.walk(slot, this.#cursor, KEY_BATCH_SIZE, refs)
    for (const ref of refs) {
      const start = entries.keyStart(ref)
      const key = Buffer.from(entries.keyBuffer(ref).subarray(start, start + entries.keyLength(ref)))
      keys.push({ database: entries.databaseOf(ref), key, slot })
    }
    return cursor
  }
}
