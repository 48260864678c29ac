/**
 * The responder side of an anti-entropy comparison. It serves Merkle tree nodes for the shared slots, then bucket
 * checksums for the differing slots, then the versions in the differing buckets.
 *
 *   tree     header (16 f64 flush marks | f64 purged up to) | { u16 parent }*
 *            -> header | { i32 | i32 }* per child, or per slot { u8 comparable | summary | u32 keys }*
 *   bucket-digests
 *            f64 as of | f64 expired up to | checksum request (key-buckets.ts)
 *            -> bucket checksums
 *   compare  f64 as of | selected buckets | version list
 *            -> { u32 count | { u32 index }* }*: wanted, outdated, possibly deleted | u8 truncated | version list
 *
 * A flush mark is the version of a database's last FLUSHDB. Requests do not modify local state, except by applying the
 * header. They are refused if their placement fingerprint differs from ours.
 */
import { ByteReader, ByteWriter } from '../../store/byte-writer.ts'
import { isPossibleVersion } from '../../store/hybrid-logical-clock.ts'
import { KeyState } from '../../store/key-state.ts'
import type { Keyspace } from '../../store/keyspace.ts'
import type { FrameOf, PeerChannel } from '../../transport/link-ports.ts'
import type { OwnerDeps } from '../owner-queries/key-pull.ts'
import { applyFlushMarks, SlotSummary, writeFlushMarks } from '../owner-queries/slot-summary.ts'
import { VersionList } from '../writes/entry-transfer.ts'
import type { Replica } from '../writes/replica.ts'
import { isDeleted, isPossiblyDeleted } from '../writes/zombie-rule.ts'
import { isOldEnough } from './bucket-digest.ts'
import { BucketList, bucketDigestOf } from './bucket-scan.ts'
import { KeyBuckets } from './key-buckets.ts'
import { childrenOf, LEAF_LEVEL, MerkleTree, nodeCount } from './merkle-tree.ts'
import type { SlotScans } from './slot-scan.ts'

export interface MerkleReplyDeps extends OwnerDeps {
  readonly scans: SlotScans
  /** True if this node has recovered the slot, so that comparing it is meaningful. */
  mayCompare(slot: number): boolean
}

/** Writes the flush marks and the version up to which tombstones have been purged. */
export function writeHeader(space: Keyspace, out: ByteWriter): void {
  writeFlushMarks(space, out)
  out.f64(space.tombstones?.purgedUpTo ?? 0)
}

/** Reads the header and applies its flush marks and tombstone purge version. Returns false if any is invalid. */
export function applyHeader(input: ByteReader, space: Keyspace, replica: Replica, nowMs: number): boolean {
  if (!applyFlushMarks(input, space, (database, version) => replica.onFlush(database, version, nowMs)))
    return false
  const purgedUpTo = input.f64()
  if (input.isBroken || !Number.isSafeInteger(purgedUpTo)) return false
  if (!isPossibleVersion(purgedUpTo)) return false
  space.tombstones?.notePurged(purgedUpTo)
  return true
}

export class MerkleReplies {
  readonly #deps: MerkleReplyDeps
  readonly #tree = new MerkleTree()
  readonly #summary = new SlotSummary()
  readonly #keyState: KeyState
  readonly #out = new ByteWriter()

  constructor(deps: MerkleReplyDeps) {
    this.#deps = deps
    this.#keyState = new KeyState(deps.space)
    deps.handlers.bind('tree', (from, frame) => this.#onTree(from, frame))
    deps.handlers.bind('bucket-digests', (from, frame) => this.#onBucketDigests(from, frame))
    deps.handlers.bind('compare', (from, frame) => this.#onCompare(from, frame))
  }

  #onTree(from: PeerChannel, { correlation, fields, bytes, start, end }: FrameOf<'tree'>): void {
    const [fingerprint, level] = fields
    if (fingerprint !== this.#deps.fingerprint()) return from.fail(correlation, 'placement differs')
    const { replica, roles, space } = this.#deps
    const input = new ByteReader(bytes, start, end)
    if (!applyHeader(input, space, replica, this.#deps.clock.wallMs()))
      return from.fail(correlation, 'invalid flush marks')
    const out = this.#out
    out.clear()
    writeHeader(space, out)
    this.#tree.findSharedSlots(roles, from.peer.id)
    if (level < LEAF_LEVEL) this.#tree.computeLevel(space, level)
    const parents = level === 0 ? 1 : nodeCount(Math.min(level, LEAF_LEVEL) - 1)
    for (let count = 0; !input.isAtEnd; count++) {
      const parent = input.u16()
      if (input.isBroken || level > LEAF_LEVEL || parent >= parents || count >= parents)
        return from.fail(correlation, 'invalid tree nodes')
      this.#writeChildren(level, parent)
    }
    from.reply(correlation, [], out.bytes, 0, out.length)
  }

  #writeChildren(level: number, parent: number): void {
    const { first, count } = childrenOf(level, parent)
    for (let node = first; node < first + count; node++) {
      if (level === LEAF_LEVEL) this.#writeSlot(node)
      else {
        this.#out.u32(this.#tree.sums[node << 1]!)
        this.#out.u32(this.#tree.sums[(node << 1) + 1]!)
      }
    }
  }

  #writeSlot(slot: number): void {
    if (this.#tree.isShared[slot] === 0) return
    this.#out.u8(this.#deps.mayCompare(slot) ? 1 : 0)
    this.#summary.measure(this.#deps.space, slot)
    this.#summary.write(this.#out)
    this.#out.u32(keysIn(this.#deps.space, slot))
  }

  #onBucketDigests(
    from: PeerChannel,
    { correlation, fields, bytes, start, end }: FrameOf<'bucket-digests'>,
  ): void {
    const [fingerprint] = fields
    if (fingerprint !== this.#deps.fingerprint()) return from.fail(correlation, 'placement differs')
    const input = new ByteReader(bytes, start, end)
    const asOfMs = input.f64()
    const expiredUpToMs = input.f64()
    const buckets = KeyBuckets.readQuery(input)
    if (buckets === undefined) return from.fail(correlation, 'not a list of slots')
    const { space, scans } = this.#deps
    const respond = () => {
      const out = new ByteWriter()
      buckets.writeSums(out)
      from.reply(correlation, [], out.bytes, 0, out.length)
    }
    if (!scans.start(bucketDigestOf(space, buckets, asOfMs, expiredUpToMs, respond)))
      from.fail(correlation, 'too many comparisons')
  }

  #onCompare(from: PeerChannel, { correlation, fields, bytes, start, end }: FrameOf<'compare'>): void {
    const [fingerprint] = fields
    if (fingerprint !== this.#deps.fingerprint()) return from.fail(correlation, 'placement differs')
    const input = new ByteReader(bytes, start, end)
    const asOfMs = input.f64()
    const buckets = KeyBuckets.readChosen(input)
    if (buckets === undefined) return from.fail(correlation, 'not a list of buckets')
    const { space, scans } = this.#deps
    // Read the version list now, because the request buffer is no longer valid by the time a long scan ends.
    const out = new ByteWriter()
    if (!this.#writeDifferences(new VersionList(input), asOfMs, out))
      return from.fail(correlation, 'not a list of versions')
    const list = new BucketList(space, buckets, asOfMs, this.#deps.clock.wallMs())
    const respond = () => {
      out.u8(list.isTruncated ? 1 : 0)
      out.raw(list.out.bytes, 0, list.out.length)
      from.reply(correlation, [], out.bytes, 0, out.length)
    }
    if (!scans.start(list.walk(respond))) from.fail(correlation, 'too many comparisons')
  }

  #writeDifferences(list: VersionList, asOfMs: number, out: ByteWriter): boolean {
    const { roles, space } = this.#deps
    const keyState = this.#keyState
    const wanted: number[] = []
    const older: number[] = []
    const maybeDeleted: number[] = []
    space.nowMs = this.#deps.clock.wallMs()
    for (let index = 0; list.next(); index++) {
      const slot = space.groups.slotOf(list.bytes, list.start, list.end)
      if (!roles.owns(slot)) continue
      if (!list.isNewerThanLocal(keyState)) {
        if (list.isOlderThanLocal(keyState) && isOldEnough(keyState.version, asOfMs)) older.push(index)
      } else if (list.isEntry && this.#mayBeDeleted(slot, list)) maybeDeleted.push(index)
      else wanted.push(index)
    }
    for (const numbers of [wanted, older, maybeDeleted]) {
      out.u32(numbers.length)
      for (const number of numbers) out.u32(number)
    }
    return !list.isBroken
  }

  /** Requires `#keyState` to hold the lookup result for this key. */
  #mayBeDeleted(slot: number, { term, version }: VersionList): boolean {
    const { mayCompare, space } = this.#deps
    if (isDeleted(space, this.#keyState, slot, version, term)) return true
    return isPossiblyDeleted(space, this.#keyState, version) && mayCompare(slot)
  }
}

/** The number of entries and tombstones. */
export function keysIn(space: Keyspace, slot: number): number {
  return space.index.countOf(slot) + (space.tombstones?.countIn(slot) ?? 0)
}
