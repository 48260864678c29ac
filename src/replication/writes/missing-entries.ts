/**
 * Missing entries [Machine]: keys whose whole entry was requested, because an effect builds on a version this replica
 * lacks, and the effects that wait for it. Each key has one request at a time, however many effects wait. If the reply
 * is too old or does not come, the sender of the latest waiting effect is asked next.
 */
import { assertionFailed } from '../../assertion.ts'
import { supersedes } from '../../store/conflict-rule.ts'
import { nameOf } from '../peer-port.ts'
import type { ReceivedBatches, Refusal } from './received-batches.ts'

/** One waiting effect. */
export interface Wait {
  readonly sender: string
  readonly received: ReceivedBatches
  readonly batch: number
  readonly index: number
  readonly version: number
  readonly term: number
}

export interface Pull {
  readonly slot: number
  readonly database: number
  readonly key: Buffer
  readonly waits: Wait[]
  /** The peer asked last. */
  source: string
  attempts: number
}

export interface PullLimits {
  pullsMax: number
  waitsMax: number
  attemptsMax: number
}

export class MissingEntries {
  readonly limits: PullLimits = { pullsMax: 16384, waitsMax: 262144, attemptsMax: 3 }
  /** Keys not requested, and effects refused instead of waiting, because there were too many. */
  readonly counters = { refused: 0 }
  /** Waiting effects of all keys. */
  waitCount = 0
  readonly #byName = new Map<string, Pull>()

  get size(): number {
    return this.#byName.size
  }

  find(database: number, key: Buffer, start: number, end: number): Pull | undefined {
    return this.#byName.get(nameOf(database, key, start, end))
  }

  /** Opens a pull for a key that has none; null: there are too many. The caller asks `sender`. */
  open(sender: string, slot: number, database: number, key: Buffer, start: number, end: number): Pull | null {
    if (this.#byName.size >= this.limits.pullsMax) {
      this.counters.refused++
      return null
    }
    const own = Buffer.from(key.subarray(start, end))
    const pull: Pull = { slot, database, key: own, waits: [], source: sender, attempts: 1 }
    const name = nameOf(database, key, start, end)
    if (this.#byName.has(name)) assertionFailed('A key has one pull at a time.', { slot })
    this.#byName.set(name, pull)
    return pull
  }

  close(pull: Pull): void {
    this.waitCount -= pull.waits.length
    pull.waits.length = 0
    if (!this.#byName.delete(nameOf(pull.database, pull.key, 0, pull.key.length)))
      assertionFailed('A pull is closed only once.', { slot: pull.slot })
    if (this.size === 0 && this.waitCount !== 0) assertionFailed('Each waiting effect has a pull.')
  }

  /** False: too many effects wait already. */
  wait(pull: Pull, wait: Wait): boolean {
    if (this.waitCount >= this.limits.waitsMax) {
      this.counters.refused++
      return false
    }
    this.waitCount++
    pull.waits.push(wait)
    wait.received.wait(wait.batch)
    return true
  }

  /** The key now has this version: ends the waits for it and for older ones, and adds their senders to `ackDue`. */
  heal(pull: Pull, version: number, term: number, ackDue: Set<string>): number {
    let kept = 0
    const waits = pull.waits
    for (const wait of waits) {
      if (supersedes(wait.version, wait.term, version, term)) waits[kept++] = wait
      else {
        wait.received.endWait(wait.batch)
        ackDue.add(wait.sender)
      }
    }
    const healed = waits.length - kept
    waits.length = kept
    this.waitCount -= healed
    return healed
  }

  /** The peer to ask (again) for what still waits; undefined: another try is not worth it. */
  nextSource(pull: Pull, hasFailed: boolean): string | undefined {
    const latest = pull.waits.at(-1)?.sender
    if (latest === undefined || pull.attempts >= this.limits.attemptsMax) return undefined
    if (hasFailed && latest === pull.source) return undefined
    pull.source = latest
    pull.attempts++
    return latest
  }

  /** Refuses all effects that still wait. `flushed`: the database has been flushed up to this version meanwhile. */
  giveUp(pull: Pull, ackDue: Set<string>, flushed: number): void {
    for (const wait of pull.waits) {
      wait.received.endWait(wait.batch)
      wait.received.refuse(refusalOf(pull, wait, flushed))
      ackDue.add(wait.sender)
    }
    this.close(pull)
  }
}

function refusalOf(pull: Pull, wait: Wait, flushed: number): Refusal {
  const { slot, database, key } = pull
  const reason = wait.version <= flushed ? 'flushed' : 'gap'
  return { batch: wait.batch, index: wait.index, slot, database, key, reason }
}
