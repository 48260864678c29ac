/**
 * Fetches a list of keys from another owner, repeating the request for whatever did not fit in the previous reply. An
 * entry refused as 'ahead' is not a failure: the local copy is already newer.
 */
import { ByteWriter } from '../../store/byte-writer.ts'
import { SLOT_COUNT } from '../../store/index/hash-slot.ts'
import type { Keyspace } from '../../store/keyspace.ts'
import type { OutcomeOf } from '../../transport/link-ports.ts'
import { verbs } from '../../transport/verbs.ts'
import type { OwnerContext } from '../ownership/context.ts'
import { type KeyName, type PeerPort, READ_AS_CLAIMANT, READ_ENTRIES, writeKeyName } from '../peer-port.ts'
import type { Replica } from '../writes/replica.ts'
import type { Transfers } from '../writes/transfers.ts'

/** Dependencies of pulls and pushes. */
export interface ExchangeDeps {
  readonly space: Keyspace
  readonly replica: Replica
  readonly peers: PeerPort
  readonly wallMs: () => number
  /** Timeout for fetching one page of versions, or that page's entries. */
  readonly deadlineMs: () => number
  readonly counters: { pages: number; keysPulled: number; keysPushed: number; bytesPulled: number }
}

/** Dependencies of components that query other owners and transfer entries. */
export interface OwnerDeps extends OwnerContext {
  readonly replica: Replica
  readonly transfers: Transfers
  readonly exchange: ExchangeDeps
}

export interface PulledKeys {
  /** The owner has replied for every key. */
  isDone: boolean
  /** Number of keys applied here. */
  keys: number
  bytes: number
}

/** Calls `done` exactly once, synchronously if there is nothing to fetch. The pull fails if `hasCapacity` returns false. */
export function pullKeys(
  deps: ExchangeDeps,
  peerId: string,
  keys: readonly KeyName[],
  done: (pulled: PulledKeys) => void,
  hasCapacity = () => true,
): void {
  new KeyPull(deps, peerId, keys, done, hasCapacity).requestNext()
}

class KeyPull {
  readonly #deps: ExchangeDeps
  readonly #peerId: string
  readonly #keys: readonly KeyName[]
  readonly #done: (pulled: PulledKeys) => void
  readonly #hasCapacity: () => boolean
  readonly #pulled: PulledKeys = { isDone: true, keys: 0, bytes: 0 }
  #next = 0

  constructor(
    deps: ExchangeDeps,
    peerId: string,
    keys: readonly KeyName[],
    done: (pulled: PulledKeys) => void,
    hasCapacity: () => boolean,
  ) {
    this.#hasCapacity = hasCapacity
    this.#deps = deps
    this.#peerId = peerId
    this.#keys = keys
    this.#done = done
  }

  requestNext(): void {
    if (this.#next >= this.#keys.length) return this.#done(this.#pulled)
    if (!this.#hasCapacity()) return this.#fail()
    const { deadlineMs, peers, replica } = this.#deps
    const body = new ByteWriter()
    for (let at = this.#next; at < this.#keys.length; at++) writeKeyName(this.#keys[at]!, body)
    const done = (outcome: OutcomeOf<'read'>) => this.#onEntries(outcome)
    const flags = READ_ENTRIES | (replica.tails.isClaimingAllSlots() ? READ_AS_CLAIMANT : 0)
    peers.request(this.#peerId, verbs.read, [flags], body.bytes, deadlineMs(), done, 0, body.length)
  }

  #fail(): void {
    this.#pulled.isDone = false
    this.#done(this.#pulled)
  }

  #onEntries(outcome: OutcomeOf<'read'>): void {
    if (outcome.kind === 'failed') return this.#fail()
    const { counters, replica, wallMs } = this.#deps
    const [count] = outcome.fields
    if (count === 0 || count > this.#keys.length - this.#next) return this.#fail()
    const { applied, refusals } = replica.onTransfer(outcome.body, wallMs())
    const bytes = outcome.end - outcome.start
    counters.keysPulled += applied
    counters.bytesPulled += bytes
    this.#pulled.keys += applied
    this.#pulled.bytes += bytes
    if (refusals.some(({ reason }) => reason !== 'ahead')) return this.#fail()
    this.#next += count
    this.requestNext()
  }
}

const URGENT_BYTES = 32 * 2 ** 20
const URGENT_SLOTS_MAX = 1024

/** Concurrency limit for slot comparisons that block all requests. In that case round trips matter more than memory. */
export function urgentSlotsMax({ space }: ExchangeDeps, usualMax: number): number {
  const slotsInBudget = Math.floor((URGENT_BYTES * SLOT_COUNT) / space.usedBytes())
  return Math.max(usualMax, Math.min(URGENT_SLOTS_MAX, slotsInBudget))
}
