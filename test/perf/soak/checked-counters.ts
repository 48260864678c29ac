/*
 * The data without a TTL, of which the soak test must lose nothing: many small keys, and the fields of one large hash.
 *
 * All of them are counters, because a later write cannot cover up a lost increment as it would a lost SET.
 */
import type { ChildServer } from '../../support/child-server.ts'
import { eventually } from '../../support/eventually.ts'
import type { Prng } from '../../support/prng.ts'
import { call } from '../aged/fill.ts'
import type { Clients, Outcome } from './clients.ts'
import { CounterBounds } from './counter-bounds.ts'

export const HASH_KEY = 'soak:hash'
/** With these, the hash takes about a fifth of `maxmemory`. */
const [FIELD_COUNT, FIELD_BYTES] = [200_000, 100]
const FIELDS_PER_REQUEST = 1000
const READ_TIMEOUT_MS = 180_000

interface Layout {
  /** Must exceed the number of requests that `Clients` keeps in flight, so that some counter is always idle. */
  readonly count: number
  readonly initialValue: number
  increment(index: number): string[]
  read(index: number): string[]
}

export const SMALL_KEYS: Layout = {
  count: 10_000,
  initialValue: 0,
  increment: (index) => ['INCR', `soak:counter:${index}`],
  read: (index) => ['GET', `soak:counter:${index}`],
}

export const HASH_FIELDS: Layout = {
  count: FIELD_COUNT,
  // A missing field reads as 0, so that it counts as a loss even if it was never incremented.
  initialValue: 1,
  increment: (index) => ['HINCRBY', HASH_KEY, fieldOf(index), '1'],
  read: (index) => ['HGET', HASH_KEY, fieldOf(index)],
}

function fieldOf(index: number): string {
  return String(index).padEnd(FIELD_BYTES, '.')
}

export async function createHash(server: ChildServer): Promise<void> {
  const value = String(HASH_FIELDS.initialValue)
  for (let first = 0; first < FIELD_COUNT; first += FIELDS_PER_REQUEST) {
    const pairs = Array.from({ length: FIELDS_PER_REQUEST }, (_, i) => [fieldOf(first + i), value])
    await call(server, 'HSET', HASH_KEY, ...pairs.flat())
  }
}

export class CheckedCounters {
  readonly bounds: CounterBounds
  readonly #layout: Layout
  readonly #clients: Pick<Clients, 'hasCapacity' | 'send'>
  readonly #random: Prng
  /** The counters with an increment in flight. */
  readonly #busy = new Set<number>()

  constructor(layout: Layout, clients: Pick<Clients, 'hasCapacity' | 'send'>, random: Prng) {
    this.bounds = new CounterBounds(layout.count, layout.initialValue)
    this.#layout = layout
    this.#clients = clients
    this.#random = random
  }

  /** Increments a random counter. The clients must have capacity. */
  async increment(): Promise<Outcome> {
    let index: number
    do index = this.#random.below(this.#layout.count)
    while (this.#busy.has(index))
    this.#busy.add(index)
    const outcome = await this.#clients.send(this.#layout.increment(index))
    this.#busy.delete(index)
    this.bounds.onUnknownOutcomes(index, outcome.unknownAttempts)
    if (outcome.error === undefined) this.bounds.onAcknowledged(index, Number(outcome.reply))
    return outcome
  }

  /** Checks the final value of every counter, and retries reads that fail. No increment may be in flight. */
  async readAll(): Promise<void> {
    const unsent = Array.from({ length: this.#layout.count }, (_, index) => index)
    const read = async (index: number): Promise<void> => {
      const { error, reply } = await this.#clients.send(this.#layout.read(index))
      if (error === undefined) this.bounds.onFinalRead(index, Number(reply ?? 0))
      else unsent.push(index)
    }
    const sendMore = (): boolean => {
      while (unsent.length > 0 && this.#clients.hasCapacity) void read(unsent.pop()!)
      return this.bounds.report.unreadCount === 0
    }
    await eventually('all counters have been read', sendMore, READ_TIMEOUT_MS)
  }
}
