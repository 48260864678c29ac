/**
 * Sync tokens let a REST client read its own writes from the reply cache of any node.
 *
 * A node's cache reflects every write that went through that node. It may not yet reflect a write that the client made
 * through another node a moment ago, because the invalidation can still be in flight.
 *
 * 1. The response to a write carries a new, unpredictable token, and the client sends it with later requests.
 * 2. A node records when it first sees another node's token. The write had completed by then, so a freshness proof that
 *    is requested later covers it. The client gets hits only under such a proof (`Session.proofAfterMs`).
 * 3. A node's own tokens need no record. Each contains the `proofAfterMs` of the token that it replaced, because the
 *    new write may have been refused or have gone to another primary, and then says nothing about the earlier one.
 *
 * Example: a client sets `a` at node X and gets token 1. At time 500 it sets `b` at node Y, which returns token 2 with
 * 500 in it. Y's proof was requested at 400, so Y forwards the client's read of `a` and requests a new proof. One round
 * trip later the client gets hits again. Other clients of Y get hits throughout.
 *
 * No clocks are compared between nodes. An evicted token counts as new when it returns, so forged tokens can only cost
 * other clients misses.
 */
import { Buffer } from 'node:buffer'
import { QueueMap } from '../../runtime/scheduling/queue-map.ts'

/** The token of a client that has not written yet. */
export const NO_SYNC_TOKEN = '0'
/** The `proofAfterMs` of a request that accepts any valid proof. */
export const ANY_PROOF = Number.NEGATIVE_INFINITY

const ID_LENGTH = 16
/** The issuer's ID, a random ID, and the issuer's `proofAfterMs` in microseconds, if there is one. */
const TOKEN = /^[0-9a-f]{32}\d{0,16}$/

interface SyncTokenPorts {
  monotonicUs(): number
  secret32(): number
}

export function isSyncToken(text: string): boolean {
  return TOKEN.test(text)
}

export class SyncTokens {
  /** About 7 MiB. */
  readonly limits = { seenCount: 65_536 }
  evictedCount = 0
  readonly #ports: SyncTokenPorts
  readonly #firstSeenMs = new QueueMap<string, number>()
  /** Differs for each process, because monotonic times are meaningless after a restart. */
  #issuerId: string | undefined

  constructor(ports: SyncTokenPorts) {
    this.#ports = ports
  }

  get seenCount(): number {
    return this.#firstSeenMs.size
  }

  /** Returns the `proofAfterMs` for a request that carries this token. */
  observe(token: string): number {
    if (!isSyncToken(token)) return ANY_PROOF
    if (this.#issuerId === undefined || !token.startsWith(this.#issuerId))
      return this.#firstSeenMs.get(token) ?? this.#record(token)
    return token.length === 2 * ID_LENGTH ? ANY_PROOF : Number(token.slice(2 * ID_LENGTH)) / 1000
  }

  /** Returns the token for a request that may write. It must not be disclosed before the request's last reply. */
  issue(proofAfterMs: number): string {
    this.#issuerId ??= this.#randomId()
    const inherited = proofAfterMs === ANY_PROOF ? '' : Math.ceil(proofAfterMs * 1000)
    return this.#issuerId + this.#randomId() + inherited
  }

  #record(token: string): number {
    const seen = this.#firstSeenMs
    if (seen.size >= this.limits.seenCount) {
      seen.delete(seen.nextToEvict())
      this.evictedCount++
    }
    const nowMs = this.#ports.monotonicUs() / 1000
    // Copy the token, because a V8 substring retains the whole request head.
    seen.set(Buffer.from(token, 'latin1').toString('latin1'), nowMs)
    return nowMs
  }

  #randomId(): string {
    return hexOf(this.#ports.secret32()) + hexOf(this.#ports.secret32())
  }
}

function hexOf(value: number): string {
  return (value >>> 0).toString(16).padStart(8, '0')
}
