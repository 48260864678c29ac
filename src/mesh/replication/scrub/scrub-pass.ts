/**
 * One scrub pass, in which the primary compares its values with those of the replicas.
 *
 * Problem: anti-entropy compares only versions. A bit flip or a replay bug leaves a different value under the same
 * version, which clients would read after the next failover. Checksums on the write path would cost throughput and miss
 * replay bugs.
 *
 * Rules:
 * 1. The primary hashes a chunk of a value (chunk-digest.ts) and requests the replicas' digests of that chunk at the
 *    same term and version. The request follows the primary's writes on the same link, so a replica has exactly that
 *    version when it reads the request, even for a constantly written key.
 * 2. Each chunk is compared at the version current at that time, so writes never restart the comparison of a large
 *    value.
 * 3. A replica with a different version is retried on the next tick. After ATTEMPTS_MAX it loses its vote on this key.
 * 4. Owners vote with the sum of their chunk digests. A majority is counted over all owners, including absent ones. If
 *    the primary is in the majority, the replicas' values are replaced (scrub-repair.ts). An outvoted primary may still
 *    be right, because the replicas share the replay code, so only a deep repair (`hypercache repair --deep`) replaces
 *    its value. Without a majority, nothing changes.
 * 5. A repaired key is compared once more.
 *
 * Example: A is the primary. `balance` is 101 on A and C but 901 on B, all at version 7.
 *   A -> B, C   digest of `balance` at version 7?     B: x, C: y; A has y. A and C are a majority.
 *   A -> B, C   PUT balance 101 at version 8, then: digest at version 8?     B: y, C: y.
 */

import { majorityOf } from '../../../raft/majority.ts'
import { ByteReader, ByteWriter } from '../../../store/byte-writer.ts'
import type { Outcome } from '../../../transport/link-ports.ts'
import { verbs } from '../../../transport/verbs.ts'
import type { SlottedKey } from '../peer-port.ts'
import { SERVING } from '../roles/slot-roles.ts'
import { addDigests, type Chunk, ChunkDigester, FIRST_CHUNK } from './chunk-digest.ts'
import { findEntry, NO_DIGEST, REQUEST_COST_BYTES, writeDigestRequest } from './scrub-protocol.ts'
import { type SaveAllowance, type ScrubContext, ScrubRepair } from './scrub-repair.ts'

/** Possible outcomes for a key whose copies differ. The last three leave the mismatch unresolved. */
export const MISMATCH_RESULTS = [
  'replica-replaced',
  'primary-replaced',
  'primary-outvoted',
  'no-majority',
  'repair-failed',
] as const

export type MismatchResult = (typeof MISMATCH_RESULTS)[number]

export interface Mismatch {
  readonly name: SlottedKey
  readonly result: MismatchResult
  /** The owners that the majority has outvoted; without a majority, all that voted. */
  readonly nodeIds: readonly string[]
  /** The key that holds the former value of a replaced primary. */
  readonly savedAs?: Buffer
  /** Why a repair was not possible. */
  readonly refusal?: string
}

export interface PassOptions {
  /** Returns the next batch of keys, or an empty array at the end. */
  nextKeys(): readonly SlottedKey[]
  /** Set only for a deep repair. Enables replacing the values of outvoted primaries. */
  readonly allowance?: SaveAllowance
  /**
   * `equal`: all owners agree. `skipped`: some owner had no vote. `removed`: deleted or expired. `unserved`: this node no
   * longer serves the slot.
   */
  onKey(name: SlottedKey, result: 'equal' | 'skipped' | 'removed' | 'unserved'): void
  onMismatch(mismatch: Mismatch): void
  onDone(): void
}

/** The comparison of one key. */
interface KeyCheck {
  readonly name: SlottedKey
  readonly peerIds: readonly string[]
  /** By owner, this node included: the sum of its chunk digests so far. An owner without a vote is removed. */
  readonly sums: Map<string, number>
  readonly isAfterRepair: boolean
  chunk: Chunk
  attempts: number
}

/** One chunk of a key, with the digests that owners have reported for it. */
interface ChunkCheck {
  readonly check: KeyCheck
  readonly digests: Map<string, number>
  readonly next: Chunk | undefined
}

interface PeerRequest {
  readonly body: ByteWriter
  readonly chunks: ChunkCheck[]
}

/** A key costs at least this much of the budget: its lookups and messages take longer than hashing a short value. */
const KEY_COST_BYTES = 1024
const ATTEMPTS_MAX = 5
/** No new keys are started while this many are waiting for a retry. */
const RETRIES_MAX = 1024
const DEADLINE_MS = 5000
/** A replica may expire a key this much earlier than the primary. */
const EXPIRY_MARGIN_MS = 5000

export class ScrubPass {
  isDone = false
  /** The work so far. */
  costBytes = 0
  readonly #context: ScrubContext
  readonly #options: PassOptions
  readonly #digester: ChunkDigester
  readonly #repair: ScrubRepair
  /** A stack, so that a large value is finished before others are started. */
  readonly #ready: KeyCheck[] = []
  readonly #retries: KeyCheck[] = []
  readonly #outvoted: { name: SlottedKey; sourceId: string }[] = []
  #budgetBytes = 0
  #isWaiting = false

  constructor(context: ScrubContext, options: PassOptions) {
    this.#context = context
    this.#options = options
    this.#digester = new ChunkDigester(context.space)
    this.#repair = new ScrubRepair(context)
  }

  /**
   * Adds the work budget for this tick. Any earlier overrun is deducted, and at most one request's worth of unused
   * budget carries over.
   */
  onTick(budgetBytes: number): void {
    this.#budgetBytes = Math.min(REQUEST_COST_BYTES, this.#budgetBytes) + budgetBytes
    this.#ready.push(...this.#retries.splice(0))
    this.#continue()
  }

  /** Stops the pass. Outstanding replies are ignored. */
  cancel(): void {
    this.isDone = true
  }

  #continue(): void {
    if (this.isDone || this.#isWaiting) return
    const outvoted = this.#outvoted.pop()
    if (outvoted !== undefined) return this.#replacePrimary(outvoted.name, outvoted.sourceId)
    const chunks: ChunkCheck[] = []
    const requests = new Map<string, PeerRequest>()
    const costBefore = this.costBytes
    const limit = costBefore + Math.min(this.#budgetBytes, REQUEST_COST_BYTES)
    let isExhausted = false
    while (this.costBytes < limit && !isExhausted) {
      const check = this.#nextCheck()
      if (check === undefined) isExhausted = true
      else this.#addChunk(check, chunks, requests)
    }
    this.#budgetBytes -= this.costBytes - costBefore
    if (chunks.length > 0) this.#send(chunks, requests)
    else if (isExhausted && this.#retries.length === 0) {
      this.isDone = true
      this.#options.onDone()
    }
  }

  #nextCheck(): KeyCheck | undefined {
    if (this.#ready.length === 0 && this.#retries.length < RETRIES_MAX)
      for (const name of this.#options.nextKeys()) this.#begin(name, false)
    return this.#ready.pop()
  }

  #begin(name: SlottedKey, isAfterRepair: boolean): void {
    const { roles, selfId } = this.#context
    const peerIds = roles.peersOf(name.slot)
    const sums = new Map([selfId, ...peerIds].map((id) => [id, 0]))
    this.#ready.push({ name, peerIds, sums, isAfterRepair, chunk: FIRST_CHUNK, attempts: 0 })
  }

  /** Hashes the next chunk of the key here, and adds it to the requests for the replicas. */
  #addChunk(check: KeyCheck, chunks: ChunkCheck[], requests: Map<string, PeerRequest>): void {
    const { isPeerAlive, roles, selfId, space } = this.#context
    const { chunk, name, peerIds, sums } = check
    this.costBytes += KEY_COST_BYTES
    if (roles.roles[name.slot] !== SERVING) return this.#options.onKey(name, 'unserved')
    const ref = this.#findLive(name, 0)
    if (ref === 0) return this.#options.onKey(name, 'removed')
    for (const id of peerIds) if (!isPeerAlive(id)) sums.delete(id)
    if (sums.size === 1) return this.#options.onKey(name, 'skipped')
    const { costBytes, digest, names, next } = this.#digester.digest(ref, chunk)
    this.costBytes += Math.max(0, costBytes + name.key.length - KEY_COST_BYTES)
    const chunkCheck = { check, digests: new Map([[selfId, digest]]), next }
    chunks.push(chunkCheck)
    const [version, term] = [space.entries.versionOf(ref), space.entries.termOf(ref)]
    const digestRequest = { database: name.database, key: name.key, version, term, chunk, names }
    for (const id of peerIds) {
      if (!sums.has(id)) continue
      const request = requests.getOrInsertComputed(id, () => ({ body: new ByteWriter(), chunks: [] }))
      writeDigestRequest(digestRequest, request.body)
      request.chunks.push(chunkCheck)
    }
  }

  /** The entry, or 0 if there is none, or if it expires within `marginMs`. */
  #findLive(name: SlottedKey, marginMs: number): number {
    const { clock, space } = this.#context
    const ref = findEntry(space, name)
    const expiryMs = ref === 0 ? 0 : space.entries.expiryOf(ref)
    return expiryMs !== 0 && expiryMs <= clock.wallMs() + marginMs ? 0 : ref
  }

  #send(chunks: readonly ChunkCheck[], requests: ReadonlyMap<string, PeerRequest>): void {
    const { logWriter, peers } = this.#context
    // Rule 1: the writes that created these versions must be sent first.
    logWriter.flush()
    this.#isWaiting = true
    let pendingCount = requests.size
    for (const [peerId, request] of requests) {
      const onOutcome = (outcome: Outcome): void => {
        if (outcome.kind === 'reply') readDigests(outcome.body, peerId, request.chunks)
        if (--pendingCount > 0 || this.isDone) return
        this.#isWaiting = false
        for (const chunk of chunks) this.#onChunk(chunk)
        this.#continue()
      }
      const { bytes, length } = request.body
      peers.request(peerId, verbs.scrubDigests, [], bytes, DEADLINE_MS, onOutcome, 0, length)
    }
  }

  #onChunk({ check, digests, next }: ChunkCheck): void {
    const { sums } = check
    if (digests.size < sums.size && ++check.attempts < ATTEMPTS_MAX) return void this.#retries.push(check)
    for (const [id, sum] of sums) {
      const digest = digests.get(id)
      if (digest === undefined) sums.delete(id)
      else sums.set(id, addDigests(sum, digest))
    }
    if (next === undefined) return this.#vote(check)
    check.chunk = next
    check.attempts = 0
    this.#ready.push(check)
  }

  #vote({ isAfterRepair, name, peerIds, sums }: KeyCheck): void {
    const ownerCount = peerIds.length + 1
    const votes = [...sums.values()]
    if (votes.every((sum) => sum === votes[0])) {
      if (sums.size === ownerCount) return this.#options.onKey(name, 'equal')
      return this.#options.onKey(name, this.#findLive(name, EXPIRY_MARGIN_MS) === 0 ? 'removed' : 'skipped')
    }
    const voterIds = [...sums.keys()]
    const majority = votes.find(
      (sum) => votes.filter((other) => other === sum).length >= majorityOf(ownerCount),
    )
    const nodeIds = voterIds.filter((id) => sums.get(id) !== majority)
    const report = (result: MismatchResult, refusal?: string): void =>
      this.#options.onMismatch({ name, result, nodeIds, ...(refusal === undefined ? {} : { refusal }) })
    if (isAfterRepair) return report('repair-failed', 'the copies still differ after a repair')
    if (majority === undefined) return report('no-majority')
    if (nodeIds.includes(this.#context.selfId)) {
      if (this.#options.allowance === undefined) return report('primary-outvoted')
      return void this.#outvoted.push({ name, sourceId: voterIds.find((id) => sums.get(id) === majority)! })
    }
    const refusal = this.#repair.replaceReplicas(name)
    if (refusal !== undefined) return report('repair-failed', refusal)
    report('replica-replaced')
    this.#begin(name, true)
  }

  #replacePrimary(name: SlottedKey, sourceId: string): void {
    this.#isWaiting = true
    this.#repair.replacePrimary(name, sourceId, this.#options.allowance!, (replacement) => {
      const isReplaced = 'savedAs' in replacement
      const result = isReplaced ? 'primary-replaced' : 'primary-outvoted'
      this.#options.onMismatch({ name, result, nodeIds: [this.#context.selfId], ...replacement })
      if (isReplaced) this.#begin(name, true)
      this.#isWaiting = false
      this.#continue()
    })
  }
}

/** A reply may contain fewer digests than were requested. */
function readDigests(reply: Buffer, peerId: string, chunks: readonly ChunkCheck[]): void {
  const input = new ByteReader(reply, 0, reply.length)
  for (const { digests } of chunks) {
    const digest = input.f64()
    if (!input.isBroken && digest !== NO_DIGEST && Number.isSafeInteger(digest)) digests.set(peerId, digest)
  }
}
