/*
 * Generates random histories for testing the isolation checker. They are strictly serializable by construction:
 * transactions run one at a time on a plain map, and each gets a random interval around the instant at which it ran.
 */
import type { SimulatedRandom } from '../../../support/simulated-random.ts'
import type { Read, Transaction, Write } from './transaction.ts'

export const EVICTABLE_KEY = 'e'
const KEYS = ['a', 'b', 'c', EVICTABLE_KEY]
const DATABASES = [0, 1, 2]
const STEP_MS = 10

export const DISTURBANCES = ['delete', 'flush', 'swap', 'other swap', 'pop', 'eviction'] as const
export type Disturbance = (typeof DISTURBANCES)[number]

export class SequentialModel {
  readonly history: Transaction[] = []
  readonly #rng: SimulatedRandom
  readonly #disturbances: readonly Disturbance[]
  readonly #databases = DATABASES.map(() => new Map<string, string[]>())
  /** The longest time from an invocation to its effect, and from there to the reply. */
  readonly #latencyMs: number
  readonly #unknownShare: number
  /** Elements that a blocking pop has taken and will put back. */
  readonly #undelivered: { database: number; key: string; element: string }[] = []
  #nowMs = 0

  constructor(rng: SimulatedRandom, disturbances: readonly Disturbance[]) {
    this.#rng = rng
    this.#disturbances = disturbances
    this.#latencyMs = this.#pick([4, 15, 60])
    this.#unknownShare = this.#pick([0.05, 0.2, 0.5])
  }

  run(count: number): void {
    for (let step = 0; step < count; step++) {
      this.#nowMs += STEP_MS
      if (this.#disturbances.includes('eviction') && this.#rng.chance(0.1))
        this.#pick(this.#databases).delete(EVICTABLE_KEY)
      if (this.#undelivered.length > 0 && this.#rng.chance(0.3)) {
        const { database, element, key } = this.#undelivered.shift()!
        this.list(database, key).unshift(element)
      }
      this.#runRandomTransaction()
    }
  }

  /** The stored list. A test changes it to seed an anomaly. */
  list(database: number, key: string): string[] {
    const lists = this.#databases[database]!
    return lists.getOrInsert(key, [])
  }

  read(database: number, key: string): Read {
    return { database, key, elements: [...this.list(database, key)] }
  }

  /** Records a transaction that overlaps with no other, without running its writes. */
  record(outcome: Transaction['outcome'], reads: readonly Read[], writes: readonly Write[]): void {
    const invokedMs = this.#nowMs + 2 * this.#latencyMs + 1
    this.#nowMs = invokedMs + 10 * this.#latencyMs
    const end = outcome === 'unknown' ? { returnedMs: Number.POSITIVE_INFINITY, fencedMs: invokedMs + 1 } : {}
    this.history.push({
      description: 'seeded',
      outcome,
      invokedMs,
      returnedMs: invokedMs + 1,
      ...end,
      reads,
      writes,
    })
  }

  readEverything(): void {
    const reads = DATABASES.flatMap((database) => KEYS.map((key) => this.read(database, key)))
    this.record('committed', reads, [])
  }

  #runRandomTransaction(): void {
    const rng = this.#rng
    const database = this.#pick([0, 0, 0, 1, 1, 2])
    const removal = rng.chance(0.2) ? this.#randomRemoval(database) : undefined
    const element = String(this.history.length)
    const appended = removal?.type === 'pop' ? [] : KEYS.filter(() => rng.chance(0.2))
    const appends = appended.map((key): Write => ({ type: 'append', database, key, element }))
    const readKeys = removal === undefined ? KEYS.filter(() => rng.chance(0.4)) : []
    const readAll = (): Read[] => readKeys.map((key) => this.read(database, key))

    const outcome = rng.chance(this.#unknownShare) ? 'unknown' : rng.chance(0.1) ? 'refused' : 'committed'
    const runs = outcome === 'committed' || (outcome === 'unknown' && rng.chance(0.5))
    const before = readAll()
    const planned = removal === undefined ? appends : [removal, ...appends]
    const writes = runs ? planned.flatMap((write) => this.#apply(write, outcome === 'committed')) : planned
    // The guard of a script that did not run may be false.
    const guards = rng.chance(0.5) ? before : before.map((read) => ({ ...read, elements: [] }))
    const reads = !runs ? guards : rng.chance(0.5) ? before : readAll()

    const isFenced = outcome === 'unknown' && rng.chance(0.6)
    const isLate = outcome === 'unknown' && rng.chance(0.5)
    const invokedMs = this.#nowMs - rng.below(isLate ? 30 * STEP_MS : this.#latencyMs)
    const replyMs = this.#nowMs + rng.below(this.#latencyMs)
    this.history.push({
      description: JSON.stringify({ ranAtMs: runs && this.#nowMs, reads, writes }),
      outcome,
      invokedMs,
      returnedMs: outcome === 'unknown' ? Number.POSITIVE_INFINITY : replyMs,
      fencedMs: isFenced ? replyMs : undefined,
      reads,
      writes,
    })
  }

  #randomRemoval(database: number): Write | undefined {
    const key = this.#pick(KEYS)
    switch (this.#pick<Disturbance | undefined>(this.#disturbances)) {
      case 'delete':
        return { type: 'delete', database, key }
      case 'flush':
        return { type: 'flush', database: this.#rng.chance(0.3) ? 'all' : database }
      case 'swap':
        return { type: 'swap', databases: this.#rng.chance(0.5) ? [0, 1] : [1, 0] }
      case 'other swap':
        return { type: 'swap', databases: [1, 2] }
      case 'pop':
        return { type: 'pop', database, key, isBlocking: this.#rng.chance(0.3) }
      default:
        return undefined
    }
  }

  /** Returns the write as its client knows it. */
  #apply(write: Write, hasReply: boolean): Write[] {
    const databases = this.#databases
    if (write.type === 'append') this.list(write.database, write.key).push(write.element)
    else if (write.type === 'delete') databases[write.database]!.delete(write.key)
    else if (write.type === 'flush') {
      for (const lists of write.database === 'all' ? databases : [databases[write.database]!]) lists.clear()
    } else if (write.type === 'swap') {
      const [a, b] = write.databases
      ;[databases[a], databases[b]] = [databases[b]!, databases[a]!]
    } else {
      const element = this.list(write.database, write.key).shift()
      if (hasReply) return element === undefined ? [] : [{ ...write, element }]
      if (element !== undefined && write.isBlocking) this.#undelivered.push({ ...write, element })
    }
    return [write]
  }

  #pick<Item>(items: readonly Item[]): Item {
    return items[this.#rng.below(items.length)]!
  }
}
