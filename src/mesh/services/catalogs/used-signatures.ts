/**
 * Replay protection for signed HTTP requests (http/signed-requests.ts): refuses a signature that any node has already
 * seen. A signature is valid for a minute and is remembered until it expires. The receiving node records it locally and
 * on all connected data nodes. It is accepted if a majority replies and no node has seen it before. The set is lost on
 * restart, so a node refuses requests signed before it started. Each token and each edge key gets only a share of the set.
 */

import { isCount } from '../../../../gossip/index.ts'
import type { MemoryBudget } from '../../../redis/session/memory-budget.ts'
import { CredentialShares } from '../../../transport/credential-shares.ts'
import { EMPTY_BODY } from '../../../transport/link-ports.ts'
import type { Pool } from '../../../transport/pool.ts'
import type { Verbs } from '../../../transport/verb-handlers.ts'
import { verbs } from '../../../transport/verbs.ts'
import type { MeshCatalogs } from './catalogs.ts'

export interface SignaturesDeps {
  readonly handlers: Verbs
  readonly pool: Pool
  readonly catalogs: MeshCatalogs
  wake(): void
}

/** Maximum difference between a signature's timestamp and the node's clock. */
export const SIGNATURE_WINDOW_MS = 60_000
const DEADLINE_MS = 1000
/** The heap that one remembered signature takes, rounded up. */
const SIGNATURE_BYTES = 64

export type ReplayCheckResult = 'new' | 'used' | 'untimely' | 'unknown'

interface Bucket {
  readonly signatures: Set<string>
  readonly countByCredential: Map<string, number>
}

export class UsedSignatures {
  /** Set by the memory budget. */
  countMax = 0
  readonly #shares = new CredentialShares()
  /** Signatures bucketed by timestamp in seconds. */
  readonly #bySecond = new Map<number, Bucket>()
  readonly #wallMs: () => number
  readonly #startedMs: number
  readonly #mesh: SignaturesDeps | undefined
  #prunedSecond = 0

  constructor(memory: MemoryBudget, wallMs: () => number, mesh?: SignaturesDeps) {
    this.#wallMs = wallMs
    // Signature timestamps have one-second resolution.
    this.#startedMs = Math.floor(wallMs() / 1000) * 1000
    this.#mesh = mesh
    memory.register(
      'signatures',
      () => this.#usedBytes(),
      (bytes) => (this.countMax = Math.floor(bytes / SIGNATURE_BYTES)),
    )
    mesh?.handlers.bind('signature', (from, { correlation, fields }) => {
      const [timeMs, signature, tokenName] = fields
      // The holder of an edge key could name any token.
      const { edgeUser } = from.peer
      const credential = edgeUser === undefined ? tokenName : `edge key ${edgeUser}`
      const result = this.#record(credential, timeMs, Buffer.from(signature))
      if (result === 'new' || result === 'used') from.reply(correlation, [result === 'new'])
      else from.fail(correlation, 'the signature cannot be recorded')
    })
  }

  /**
   * Records a signature. The result is `new` (accepted), `used` (a replay), `untimely` (timestamp out of range) or
   * `unknown` (no majority replied, or the token has used up its share). `done` may be called synchronously.
   */
  use(tokenName: string, timeMs: number, signature: Buffer, done: (result: ReplayCheckResult) => void): void {
    const mesh = this.#mesh
    const localResult =
      timeMs < this.#startedMs || !isCount(timeMs) ? 'untimely' : this.#record(tokenName, timeMs, signature)
    if (mesh === undefined || localResult !== 'new') return done(localResult)
    const { catalogs, pool, wake } = mesh
    const recordedBy = new Set<string>()
    let pendingCount = catalogs.linkedDataNodes.size + 1
    let isUsed = false
    const onOutcome = (): void => {
      if (--pendingCount === 0) done(isUsed ? 'used' : catalogs.isMajority(recordedBy) ? 'new' : 'unknown')
    }
    for (const id of catalogs.linkedDataNodes) {
      pool.request(
        id,
        verbs.signature,
        [timeMs, signature, tokenName],
        EMPTY_BODY,
        DEADLINE_MS,
        (outcome) => {
          if (outcome.kind === 'reply') recordedBy.add(id)
          isUsed ||= outcome.kind === 'reply' && !outcome.fields[0]
          onOutcome()
        },
      )
    }
    wake()
    onOutcome()
  }

  /** Prunes first, or signatures would be charged forever once signed requests have stopped. */
  #usedBytes(): number {
    this.#pruneExpired(this.#wallMs())
    return this.#shares.totalCount * SIGNATURE_BYTES
  }

  #record(credential: string, timeMs: number, signature: Buffer): ReplayCheckResult {
    const nowMs = this.#wallMs()
    if (Math.abs(timeMs - nowMs) > SIGNATURE_WINDOW_MS) return 'untimely'
    const second = Math.floor(timeMs / 1000)
    this.#pruneExpired(nowMs)
    const bucket: Bucket = this.#bySecond.get(second) ?? {
      signatures: new Set(),
      countByCredential: new Map(),
    }
    const key = signature.toString('latin1', 0, 16)
    if (bucket.signatures.has(key)) return 'used'
    if (!this.#shares.tryAcquire(credential, this.countMax)) return 'unknown'
    this.#bySecond.set(second, bucket)
    bucket.signatures.add(key)
    bucket.countByCredential.set(credential, (bucket.countByCredential.get(credential) ?? 0) + 1)
    return 'new'
  }

  #pruneExpired(nowMs: number): void {
    const nowSecond = Math.floor(nowMs / 1000)
    if (nowSecond === this.#prunedSecond) return
    this.#prunedSecond = nowSecond
    for (const [second, { countByCredential }] of this.#bySecond) {
      if ((second + 1) * 1000 + SIGNATURE_WINDOW_MS > nowMs) continue
      for (const [credential, count] of countByCredential) this.#shares.release(credential, count)
      this.#bySecond.delete(second)
    }
  }
}
