/**
 * One anti-entropy session: compares the slots that this node shares with another owner and repairs the differences.
 *
 *   1. Compare the Merkle roots. If they differ, descend level by level to the differing slots.
 *   2. For each batch of those slots, compare bucket checksums, then the versions in the differing buckets.
 *   3. Push what the peer is missing and pull what this node is missing.
 *
 * One request is in flight at a time, throttled by a per-tick byte budget. An entry that the peer may have deleted is
 * not pushed based on this node's copy alone: the zombie check first queries all owners (zombie-check.ts).
 */
import { assertionFailed } from '../../assertion.ts'
import { ByteReader, ByteWriter } from '../../store/byte-writer.ts'
import { KeyState } from '../../store/key-state.ts'
import type { Outcome } from '../../transport/link-ports.ts'
import type { FieldsOf } from '../../transport/verb-spec.ts'
import { type VerbSpec, verbs } from '../../transport/verbs.ts'
import { pullKeys } from '../owner-queries/key-pull.ts'
import { SlotSummary } from '../owner-queries/slot-summary.ts'
import { type KeyName, nameOf } from '../peer-port.ts'
import { VersionList } from '../writes/entry-transfer.ts'
import { isPossiblyDeleted } from '../writes/zombie-rule.ts'
import { bitsFor, isOldEnough, RECENT_WRITE_MS } from './bucket-digest.ts'
import { BucketList, bucketDigestOf } from './bucket-scan.ts'
import { KeyBuckets } from './key-buckets.ts'
import { applyHeader, keysIn, type MerkleReplyDeps, writeHeader } from './merkle-replies.ts'
import { childrenOf, LEAF_LEVEL, leafParentOf, MerkleTree } from './merkle-tree.ts'

/** Long enough for scans of the largest slots. */
const DEADLINE_MS = 60_000
const BATCH_KEYS = 16_384
const BATCH_SLOTS = 1024

export interface ComparisonDeps extends MerkleReplyDeps {
  /**
   * Calls `next` when the byte budget allows, in this tick or a later one. `bytes` is the amount transferred since the
   * last call.
   */
  readonly pace: (bytes: number, next: () => void) => void
  /** Called with keys that the peer does not have, and whose tombstones it may have purged. */
  readonly onPossiblyDeleted: (keys: readonly KeyName[]) => void
  /**
   * True if the peer is missing writes whose hints were dropped. Recent writes are then compared too. Normally they are
   * excluded, because they may still be replicating.
   */
  readonly isUrgent: boolean
}

export interface ComparisonResult {
  /** All slots have been compared, and all differences exchanged. */
  isDone: boolean
  slotsCompared: number
  slotsDiffering: number
  /** Slots that differ only in entries in flux, such as those just written or about to expire. */
  slotsInFlux: number
  keysListed: number
  keysPulled: number
  keysPushed: number
  keysPossiblyDeleted: number
  bytes: number
}

interface DifferingSlot {
  readonly slot: number
  readonly keys: number
}

export class Comparison {
  readonly peerId: string
  /** The slot to compare, or -1 for all slots. */
  readonly slot: number
  /** Start time on the cluster-wide clock, which also measures the age of tombstones. */
  readonly startedMs: number
  readonly tree = new MerkleTree()
  /** Slots that could not be compared or repaired. */
  readonly unresolved = new Set<number>()
  readonly result: ComparisonResult = {
    isDone: true,
    slotsCompared: 0,
    slotsDiffering: 0,
    slotsInFlux: 0,
    keysListed: 0,
    keysPulled: 0,
    keysPushed: 0,
    keysPossiblyDeleted: 0,
    bytes: 0,
  }
  /** Some request or exchange has failed. */
  hasFailed = false
  readonly #deps: ComparisonDeps
  readonly #done: (repair: Comparison) => void
  readonly #keyState: KeyState
  /**
   * Hash of the slot-to-owner assignment, which determines the shared slots. A peer with a different one refuses the
   * requests.
   */
  readonly #fingerprint: number
  readonly #summary = new SlotSummary()
  readonly #remoteSummary = new SlotSummary()
  #differing: DifferingSlot[] = []
  #asOfMs = 0
  #bytesSincePaced = 0

  /** `done` is called exactly once, asynchronously. */
  constructor(deps: ComparisonDeps, peerId: string, slot: number, done: (repair: Comparison) => void) {
    this.#deps = deps
    this.peerId = peerId
    this.slot = slot
    this.#done = done
    this.#keyState = new KeyState(deps.exchange.space)
    this.#fingerprint = deps.fingerprint()
    this.startedMs = deps.exchange.space.hlc.timeMs(deps.exchange.wallMs())
  }

  get slotsLeft(): number {
    return this.#differing.length
  }

  start(): void {
    this.tree.findSharedSlots(this.#deps.roles, this.peerId)
    this.result.slotsCompared = this.slot === -1 ? this.tree.sharedCount : this.tree.isShared[this.slot]!
    if (this.slot === -1) this.#queryTree(0, [0])
    else this.#queryTree(LEAF_LEVEL, [leafParentOf(this.slot)])
  }

  // Finding the differing slots

  #queryTree(level: number, parents: readonly number[]): void {
    const body = new ByteWriter()
    writeHeader(this.#deps.exchange.space, body)
    for (const parent of parents) body.u16(parent)
    this.#request(verbs.tree, [this.#fingerprint, level], body, (input) =>
      this.#onTree(level, parents, input),
    )
  }

  #onTree(level: number, parents: readonly number[], input: ByteReader): boolean {
    const { replica, space, wallMs } = this.#deps.exchange
    if (!applyHeader(input, space, replica, wallMs())) return false
    if (level === LEAF_LEVEL) return this.#onSlots(parents, input)
    this.tree.computeLevel(space, level)
    const { sums } = this.tree
    const differing: number[] = []
    for (const parent of parents) {
      const { count, first } = childrenOf(level, parent)
      for (let node = first; node < first + count; node++) {
        const isFirstEqual = (input.u32() | 0) === sums[node << 1]
        const isSecondEqual = (input.u32() | 0) === sums[(node << 1) + 1]
        if (!isFirstEqual || !isSecondEqual) differing.push(node)
      }
    }
    if (input.isBroken) return false
    if (differing.length === 0) this.#end()
    else this.#pace(() => this.#queryTree(level + 1, differing))
    return true
  }

  #onSlots(parents: readonly number[], input: ByteReader): boolean {
    const { space } = this.#deps.exchange
    const [local, remote] = [this.#summary, this.#remoteSummary]
    for (const parent of parents) {
      const { count, first } = childrenOf(LEAF_LEVEL, parent)
      for (let slot = first; slot < first + count; slot++) {
        if (this.tree.isShared[slot] === 0) continue
        const mayCompare = input.u8() === 1 && this.#deps.mayCompare(slot)
        remote.read(input)
        const keys = Math.max(input.u32(), keysIn(space, slot))
        local.measure(space, slot)
        if ((this.slot !== -1 && slot !== this.slot) || local.isEqual(remote)) continue
        if (mayCompare) this.#differing.push({ slot, keys })
        else this.unresolved.add(slot)
      }
    }
    if (input.isBroken) return false
    this.result.slotsDiffering = this.#differing.length
    this.#pace(() => this.#nextBatch())
    return true
  }

  // Finding the differing keys

  #nextBatch(): void {
    if (this.#differing.length === 0) return this.#end()
    const buckets = new KeyBuckets()
    for (let keys = 0; keys < BATCH_KEYS && buckets.slots.length < BATCH_SLOTS; ) {
      const next = this.#differing.at(-1)
      if (next === undefined || !buckets.add(next.slot, bitsFor(next.keys))) break
      keys += next.keys
      this.#differing.pop()
    }
    if (buckets.slots.length === 0) assertionFailed('A batch must have at least one slot.')
    this.#compare(buckets)
  }

  #compare(buckets: KeyBuckets): void {
    const { exchange, scans } = this.#deps
    const { space } = exchange
    space.nowMs = exchange.wallMs()
    this.#asOfMs = space.hlc.timeMs(space.nowMs) + (this.#deps.isUrgent ? RECENT_WRITE_MS : 0)
    const expiredUpToMs = Math.min(...buckets.slots.map((slot) => space.expiryTimeIn(slot)))
    const onDigested = () => {
      const body = new ByteWriter()
      body.f64(this.#asOfMs)
      body.f64(expiredUpToMs)
      buckets.writeQuery(body)
      this.#request(verbs.bucketDigests, [this.#fingerprint], body, (input) =>
        this.#onBucketDigests(buckets, input),
      )
    }
    if (!scans.start(bucketDigestOf(space, buckets, this.#asOfMs, expiredUpToMs, onDigested))) this.#fail()
  }

  #onBucketDigests(buckets: KeyBuckets, input: ByteReader): boolean {
    const chosen = buckets.choose(input)
    if (chosen < 0) return false
    if (chosen === 0) this.#skipSlots(buckets.slots.length)
    else this.#pace(() => this.#list(buckets))
    return true
  }

  /** Skips slots in which only entries in flux differ. */
  #skipSlots(slotCount: number): void {
    this.result.slotsInFlux += slotCount
    this.#pace(() => this.#nextBatch())
  }

  #list(buckets: KeyBuckets): void {
    const { exchange, scans } = this.#deps
    const list = new BucketList(exchange.space, buckets, this.#asOfMs, exchange.wallMs())
    const onListed = () => {
      const body = new ByteWriter()
      body.f64(this.#asOfMs)
      buckets.writeChosen(body)
      body.raw(list.out.bytes, 0, list.out.length)
      this.#request(verbs.compare, [this.#fingerprint], body, (input) =>
        this.#onCompared(buckets, list, input),
      )
    }
    if (!scans.start(list.walk(onListed))) this.#fail()
  }

  #onCompared(buckets: KeyBuckets, list: BucketList, input: ByteReader): boolean {
    const wanted = readIndexes(input)
    const older = readIndexes(input)
    const maybeDeleted = readIndexes(input)
    const isTruncated = input.u8() === 1 || list.isTruncated
    if (input.isBroken) return false
    const pushes = new Map<string, KeyName>()
    const pulls = new Map<string, KeyName>()
    const possiblyDeleted: KeyName[] = []
    const local = new VersionList(new ByteReader(list.out.bytes, 0, list.out.length))
    for (let index = 0; local.next(); index++) {
      this.result.keysListed++
      if (wanted.has(index)) addKey(pushes, local)
      else if (older.has(index)) addKey(pulls, local)
      else if (maybeDeleted.has(index)) possiblyDeleted.push(currentKeyOf(local))
    }
    if (!this.#readRemoteVersions(new VersionList(input), pushes, pulls)) return false
    this.result.keysPossiblyDeleted += possiblyDeleted.length
    for (const { key } of possiblyDeleted)
      this.unresolved.add(this.#deps.exchange.space.groups.slotOf(key, 0, key.length))
    if (possiblyDeleted.length > 0) this.#deps.onPossiblyDeleted(possiblyDeleted)
    if (pushes.size + pulls.size + possiblyDeleted.length === 0 && !isTruncated)
      this.#skipSlots(buckets.slots.length)
    else this.#exchange(buckets, isTruncated, [...pushes.values()], [...pulls.values()])
    return true
  }

  #readRemoteVersions(list: VersionList, pushes: Map<string, KeyName>, pulls: Map<string, KeyName>): boolean {
    const keyState = this.#keyState
    const { space, wallMs } = this.#deps.exchange
    space.nowMs = wallMs()
    while (list.next()) {
      this.result.keysListed++
      if (list.isNewerThanLocal(keyState)) {
        // Do not pull a possibly deleted key: the peer checks it during its own comparison. It could also be a write
        // that this node missed, so the slot stays unresolved.
        if (!list.isEntry || !isPossiblyDeleted(space, keyState, list.version)) addKey(pulls, list)
        else this.unresolved.add(space.groups.slotOf(list.bytes, list.start, list.end))
      } else if (list.isOlderThanLocal(keyState) && isOldEnough(keyState.version, this.#asOfMs)) {
        addKey(pushes, list)
      }
    }
    return !list.isBroken
  }

  #exchange(
    buckets: KeyBuckets,
    isTruncated: boolean,
    pushes: readonly KeyName[],
    pulls: readonly KeyName[],
  ): void {
    const { exchange, transfers } = this.#deps
    const { result } = this
    transfers.send(this.peerId, pushes, (sent) => {
      const pushed = pushes.length - sent.absent - sent.outdated - sent.late - sent.refused
      if (sent.isDone) {
        result.keysPushed += pushed
        exchange.counters.keysPushed += pushed
      }
      if (!sent.isDone || sent.refused > 0) this.#markUnresolved(buckets)
      this.#countBytes(sent.bytes)
      pullKeys(exchange, this.peerId, pulls, (pulled) => {
        result.keysPulled += pulled.keys
        if (!pulled.isDone) this.#markUnresolved(buckets)
        this.#countBytes(pulled.bytes)
        const hasMore = isTruncated && sent.isDone && pulled.isDone && pushed + pulled.keys > 0
        if (isTruncated && !hasMore) this.#markUnresolved(buckets)
        // If the lists were truncated, compare again. The next lists omit the buckets that were just repaired.
        this.#pace(() => (hasMore ? this.#compare(buckets) : this.#nextBatch()))
      })
    })
  }

  #markUnresolved(buckets: KeyBuckets): void {
    this.hasFailed = true
    for (const slot of buckets.slots) this.unresolved.add(slot)
  }

  // Requests, one at a time

  #request<Spec extends VerbSpec>(
    verb: Spec,
    fields: FieldsOf<Spec>,
    body: ByteWriter,
    read: (input: ByteReader) => boolean,
  ): void {
    const { exchange } = this.#deps
    this.#countBytes(body.length)
    const done = (outcome: Outcome): void => {
      if (outcome.kind === 'failed') return this.#fail()
      this.#countBytes(outcome.end - outcome.start)
      if (!read(new ByteReader(outcome.bytes, outcome.start, outcome.end))) this.#fail()
    }
    // Tree requests need no scan, so an urgent repair uses a short deadline to detect an unreachable peer quickly.
    const deadlineMs =
      this.#deps.isUrgent && verb.number === verbs.tree.number ? exchange.deadlineMs() : DEADLINE_MS
    exchange.peers.request<VerbSpec>(this.peerId, verb, fields, body.bytes, deadlineMs, done, 0, body.length)
  }

  #countBytes(bytes: number): void {
    this.result.bytes += bytes
    this.#bytesSincePaced += bytes
  }

  #pace(next: () => void): void {
    const bytes = this.#bytesSincePaced
    this.#bytesSincePaced = 0
    this.#deps.pace(bytes, next)
  }

  /** Marks all shared slots as unresolved, since nothing is known about those not yet compared. */
  #fail(): void {
    this.hasFailed = true
    for (let slot = 0; slot < this.tree.isShared.length; slot++)
      if (this.tree.isShared[slot] === 1) this.unresolved.add(slot)
    this.#end()
  }

  #end(): void {
    this.result.isDone = !this.hasFailed && this.unresolved.size === 0
    this.#done(this)
  }
}

function readIndexes(input: ByteReader): Set<number> {
  const numbers = new Set<number>()
  for (let count = input.u32(); count > 0 && !input.isBroken; count--) numbers.add(input.u32())
  return numbers
}

function currentKeyOf({ bytes, database, end, start }: VersionList): KeyName {
  return { database, key: Buffer.from(bytes.subarray(start, end)) }
}

function addKey(into: Map<string, KeyName>, list: VersionList): void {
  into.set(nameOf(list.database, list.bytes, list.start, list.end), currentKeyOf(list))
}
