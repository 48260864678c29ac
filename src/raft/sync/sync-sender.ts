/**
 * The primary's side of a sync, which makes any copy equal to the primary's while writes continue.
 *
 * PROBLEM. Members apply entries before they are committed, and keep no checkpoint to return to. A member that has diverged
 * cannot undo its entries, and one that is behind the log cannot replay what it missed. Copying a snapshot would double the
 * primary's memory, and would send all keys although few differ.
 *
 * RULES.
 *   1. A sync is one ordered stream of entries and data frames. A digest, version or image that is taken at position p is
 *      processed between entries p and p+1, so the member compares like with like.
 *   2. The primary always wins, also with an older version or an absent key.
 *   3. The entries start after the commit index, so that the member's new log has every uncommitted entry.
 *   4. If both sides know which keys they changed after their common position, from their logs and hints, only those keys are
 *      compared. Otherwise, and for a damaged copy, the primary descends the Merkle tree. It sends ranges that the member lacks in chunks.
 *   5. An effect applies only to exactly its base version. Otherwise the member reports the key as missing, and gets its
 *      image. This includes the target of a RENAME, which could otherwise carry an uncopied key behind the scan.
 *   6. The member is whole when it processes `end` with no key missing.
 *   7. Every frame is answered. A new link resumes with the first unanswered frame; a new term ends the sync.
 *   8. A value that is larger than a message is sent in slices, one such value at a time (large-transfer.ts).
 *
 * sync-receiver.ts decides when the member may touch its copy.
 *
 * EXAMPLE. A was the primary, and executed `SET x` alone. B was elected, and has committed `SET y`.
 *     B -> A   begin                 A finds that the histories agree up to the entry before `SET x`.
 *     A -> B   missing x
 *     B -> A   versions: y           A has an older version.
 *     B -> A   images: x             The value from before A's write.
 *     A -> B   missing y
 *     B -> A   images: y, then end   A applies both images in one step.
 */

import { QueueMap } from '../../runtime/scheduling/queue-map.ts'
import { TIMINGS } from '../../runtime/scheduling/timings.ts'
import { windowBytesOf } from '../limits.ts'
import type { ChangedKeys } from '../log/changed-keys.ts'
import type { Member } from '../member.ts'
import type { Needs, RangeDigest, SyncFrame, SyncReply } from '../messages.ts'
import type { ShardState } from '../shard-state.ts'
import type { Range } from '../slot-set.ts'
import { type Image, type Key, type KeyVersion, pointsOf, type Slices } from '../store.ts'
import { LargeTransfer } from './large-transfer.ts'
import { childrenOf, isLeaf } from './merkle-tree.ts'
import type { MovePacing } from './move-pacing.ts'

/** Writes that keep renaming a missing key can make every `end` fail. After this many, they are paused. */
const FAILED_ENDS_MAX = 2
/** A window of data frames waits behind at most this many windows of entries, so the data gets a quarter of the link. */
const LAG_WINDOWS_MAX = 3
/** Writes to keys that the member lacks can outpace their images. They are paused once the missing keys would fill this many frames. */
const PAUSE_WRITERS_AT_FRAMES = 128
/** Not every sync may pause writers, so the missing keys need a limit of their own. */
const RESTART_AT_FRAMES = 512
/** Not every change of a large value waits for its encoding. After this many transfers in a row have failed, it is done in one step. */
const ENCODE_AT_ONCE_AT_FAILURES = 2
/** Even so, writes that keep renaming the value make every transfer fail. After this many, they are paused. */
const PAUSE_WRITERS_AT_FAILURES = 4
/** The backlog of a transfer, as a multiple of the log's limit, at which writers are paused and at which the sync starts again. */
const [PAUSE_WRITERS_AT_BACKLOG, RESTART_AT_BACKLOG] = [0.5, 2]

export class SyncSender {
  /** The last entry in the stream. */
  lastIndex: number
  /** The last entry that the member has processed. */
  answeredIndex: number
  /** How the differences are found. Null until the member has replied to `begin`. */
  method: 'changed-keys' | 'merkle-tree' | null = null
  readonly sent = { keys: 0, bytes: 0 }
  readonly #state: ShardState
  readonly #member: Member
  readonly #session: number
  readonly #isDamaged: boolean
  readonly #startIndex: number
  /** The frames after number `#answeredCount`, of which the first `#sentCount` are on the link. */
  readonly #unanswered: SyncFrame[] = []
  #answeredCount = 0
  #sentCount = 0
  #retryAtMs = 0
  #failedEnds = 0
  /** From the reply to `begin`: how many keys the member has to roll back, and the slots in which it had none. */
  #ownKeyCount = 0
  #emptySlots: readonly Range[] = []
  #keysToCompare: ChangedKeys | null = null
  readonly #keysToSend = new QueueMap<Key, true>()
  /** Stacks, so that the descent is depth-first and they stay small. */
  readonly #differingRanges: Range[] = []
  readonly #rangesToSend: Range[] = []
  /** The keys whose images are in unanswered frames, with the number of the last such frame. */
  readonly #imagesInStream = new Map<Key, number>()
  /** Entries keep these current, so a range that the member has earlier reported as empty need not send them again. */
  readonly #sentLargeKeys = new Set<Key>()
  #transfer: LargeTransfer | null = null
  /** Since the last one that succeeded. */
  #failedTransfers = 0

  /** With `isDamaged`, any key may differ, whatever the logs say. */
  constructor(state: ShardState, member: Member, session: number, isDamaged: boolean) {
    const { log } = state
    this.#state = state
    this.#member = member
    this.#session = session
    this.#isDamaged = isDamaged
    this.lastIndex = this.answeredIndex = this.#startIndex = log.commitIndex
    const history = { terms: [...log.terms], lastIndex: log.lastIndex }
    this.#unanswered.push({ kind: 'begin', base: log.committedBase, history })
  }

  /** Whether the sync might never end unless writers wait. */
  get needsPause(): boolean {
    const { host, log } = this.#state
    return (
      this.#failedEnds >= FAILED_ENDS_MAX ||
      (this.#transfer !== null && this.#failedTransfers >= PAUSE_WRITERS_AT_FAILURES) ||
      this.#backlogBytes() > PAUSE_WRITERS_AT_BACKLOG * host.limits.logBytes ||
      this.#keysToSend.size > PAUSE_WRITERS_AT_FRAMES * host.limits.keysPerMessage ||
      log.bytesAfter(this.answeredIndex) > LAG_WINDOWS_MAX * windowBytesOf(host.limits)
    )
  }

  /** Whether the writes have left this sync so far behind that it must start again. */
  get isOverrun(): boolean {
    const { host, log } = this.#state
    if (this.answeredIndex < log.baseIndex) return true
    if (this.#backlogBytes() > RESTART_AT_BACKLOG * host.limits.logBytes) return true
    // If nothing commits without this member, another attempt would stream the same entries, and fail in the same way.
    if (log.commitIndex === this.#startIndex) return false
    return this.#keysToSend.size - this.#ownKeyCount > RESTART_AT_FRAMES * host.limits.keysPerMessage
  }

  #backlogBytes(): number {
    return this.#transfer?.backlogBytes ?? 0
  }

  /** The memory for a large value. The frames in flight are bounded by the window. */
  get heldBytes(): number {
    return this.#transfer?.heldBytes ?? 0
  }

  get isAnswered(): boolean {
    return this.#unanswered.length === 0
  }

  /** Replies are processed in order. If one was lost, the later ones are repeated with it. */
  expects({ number, result, session }: SyncReply): boolean {
    if (session !== this.#session || this.#unanswered.length === 0) return false
    if (result === 'aborted') return true
    return number === this.#answeredCount + 1 && (result !== 'whole' || this.#unanswered[0]!.kind === 'end')
  }

  onNeeds(needs: Needs): void {
    const frame = this.#unanswered.shift()!
    const number = ++this.#answeredCount
    this.#sentCount = Math.max(this.#sentCount - 1, 0)
    this.#retryAtMs = this.#state.host.monotonicMs() + TIMINGS.retryMs
    if (frame.kind === 'begin') this.#chooseMethod(needs)
    else if (frame.kind === 'entries') this.answeredIndex = frame.entries.at(-1)!.index
    else if (frame.kind === 'end') this.#failedEnds++
    for (const key of keysCompletedBy(frame))
      if (this.#imagesInStream.get(key) === number) this.#imagesInStream.delete(key)
    // The member decides how long these lists are, and spreading a long one would overflow the stack.
    for (const range of needs.differingRanges) this.#differingRanges.push(range)
    if (frame.kind !== 'begin') for (const range of needs.emptyRanges) this.#rangesToSend.push(range)
    for (const key of needs.missingKeys) {
      // A large key that is being written would otherwise be sent once for each report.
      if (this.#imagesInStream.has(key) || key === this.#transfer?.key) continue
      this.#sentLargeKeys.delete(key)
      this.#keysToSend.set(key, true)
    }
  }

  /** Must be called when the sync ends, so that no write waits for its sake. */
  close(): void {
    this.#transfer?.close()
    this.#transfer = null
  }

  resend(): void {
    this.#sentCount = 0
  }

  /**
   * A link loses nothing while it is up, so a silent member is most likely slow, and repeating a large frame would make that
   * worse. The retry is therefore limited to one frame, and needed only if a loss went unreported.
   */
  tick(nowMs: number): void {
    if (this.#sentCount === 0 || nowMs < this.#retryAtMs || !this.#state.isReachable(this.#member)) return
    // The entries in the frame may have been trimmed.
    if (!this.isOverrun) this.#send(0)
  }

  flush(pacing: MovePacing | null): void {
    this.#extendStream(pacing)
    const count = Math.min(this.#unanswered.length, this.#state.host.limits.inFlightMessages)
    while (this.#sentCount < count) this.#send(this.#sentCount++)
  }

  #send(at: number): void {
    const answered = this.#answeredCount
    const frame = this.#unanswered[at]!
    this.#state.send(this.#member, {
      type: 'sync',
      session: this.#session,
      number: answered + at + 1,
      answered,
      frame,
    })
    if (at === 0) this.#retryAtMs = this.#state.host.monotonicMs() + TIMINGS.retryMs
  }

  #chooseMethod({ commonIndex, emptyRanges, missingKeys }: Needs): void {
    const { host, log } = this.#state
    this.#ownKeyCount = missingKeys.length
    this.#emptySlots = emptyRanges
    if (commonIndex !== null && !this.#isDamaged)
      this.#keysToCompare = log.keysChanged(commonIndex, this.lastIndex)
    if (this.#keysToCompare === null) return this.#startDescent()
    this.method = 'changed-keys'
    host.counters.syncsByChangedKeys++
  }

  #startDescent(): void {
    const { descriptor, host } = this.#state
    const hasKeys = (root: Range): boolean =>
      !this.#emptySlots.some(({ start, end }) => start === root.start && end === root.end)
    this.method = 'merkle-tree'
    host.counters.syncsByMerkleTree++
    for (const range of this.#emptySlots) this.#rangesToSend.push(range)
    this.#differingRanges.push(...pointsOf(descriptor.slots).filter(hasKeys))
  }

  #extendStream(pacing: MovePacing | null): void {
    const { inFlightMessages } = this.#state.host.limits
    const frames = this.#unanswered
    // Entries do not count against the data frames' share of the window, so that they cannot starve the comparison.
    let dataCount = frames.filter(({ kind }) => kind !== 'entries').length
    for (; dataCount < inFlightMessages && !this.#isWaiting(); dataCount++) {
      const frame = pacing === null ? this.#nextDataFrame() : this.#nextPacedFrame(pacing)
      if (frame === null) break
      // Other frames describe the store, which is at the end of the log.
      if (frame.kind !== 'slices') this.#appendEntries(Number.POSITIVE_INFINITY)
      frames.push(frame)
      for (const key of keysCompletedBy(frame))
        this.#imagesInStream.set(key, this.#answeredCount + frames.length)
    }
    if (!this.#isWaiting()) this.#appendEntries(inFlightMessages)
  }

  /** What follows `begin` and `end` depends on the reply. */
  #isWaiting(): boolean {
    const kind = this.#unanswered.at(-1)?.kind
    return kind === 'begin' || kind === 'end'
  }

  #appendEntries(framesMax: number): void {
    const { host, log } = this.#state
    while (this.lastIndex < log.lastIndex && this.#unanswered.length < framesMax) {
      const entries = log.slice(this.lastIndex + 1, host.limits.messageBytes)
      this.#unanswered.push({ kind: 'entries', entries })
      this.lastIndex += entries.length
      if (this.#transfer === null) continue
      for (const entry of entries) this.#transfer.onEntry(entry)
      this.#endTransferIfOver()
    }
  }

  #nextPacedFrame(pacing: MovePacing): SyncFrame | null {
    const { host } = this.#state
    const [startMs, sentBytes] = [host.monotonicMs(), this.sent.bytes]
    if (!pacing.admitFrame(startMs)) return null
    const frame = this.#nextDataFrame()
    pacing.onFrame(this.sent.bytes - sentBytes, host.monotonicMs() - startMs)
    return frame
  }

  #nextDataFrame(): SyncFrame | null {
    return (
      this.#nextSlices() ??
      this.#nextImages() ??
      this.#nextChunk() ??
      this.#nextChangedKeys() ??
      this.#nextOfDescent()
    )
  }

  #nextChangedKeys(): SyncFrame | null {
    const { counters, limits } = this.#state.host
    const changed = this.#keysToCompare
    if (changed === null) return null
    const keys = changed.take(limits.keysPerMessage)
    if (keys === null || changed.isDone) this.#keysToCompare = null
    if (keys === null) this.#startDescent()
    if (keys === null || (keys.length === 0 && changed.isDone)) return null
    counters.hintsReplayed += keys.length
    return { kind: 'versions', versions: this.#versionsOf(keys), range: null }
  }

  /** Returns `end` once nothing is left to compare. */
  #nextOfDescent(): SyncFrame | null {
    const { descriptor, host } = this.#state
    const { keysPerMessage, merkleFanOut } = host.limits
    const range = this.#differingRanges.pop()
    if (range === undefined) {
      const isComparing = this.#unanswered.some(({ kind }) => kind === 'digests' || kind === 'versions')
      return isComparing ? null : { kind: 'end', digests: this.#digestsOf(pointsOf(descriptor.slots)) }
    }
    if (isLeaf(range, host.store.summarize(range).keyCount, keysPerMessage))
      return { kind: 'versions', versions: this.#versionsOf(host.store.keysIn(range)), range }
    return { kind: 'digests', digests: this.#digestsOf(childrenOf(range, merkleFanOut)) }
  }

  #nextChunk(): SyncFrame | null {
    const { limits, store } = this.#state.host
    const ranges = this.#takeRangesToSend()
    if (ranges.length === 0) return null
    const { chunk, omittedKeys } = store.chunkOf(ranges, limits.messageBytes)
    for (const key of omittedKeys) if (!this.#sentLargeKeys.has(key)) this.#keysToSend.set(key, true)
    this.#countSent(chunk.keyCount, chunk.bytes.length)
    return { kind: 'chunk', chunk }
  }

  /** Takes as many leaves as fit into one message. */
  #takeRangesToSend(): Range[] {
    const { limits, store } = this.#state.host
    const { keysPerMessage, merkleFanOut } = limits
    const stack = this.#rangesToSend
    const taken: Range[] = []
    for (let room = keysPerMessage; stack.length > 0;) {
      const range = stack.pop()!
      const { keyCount } = store.summarize(range)
      if (!isLeaf(range, keyCount, keysPerMessage)) {
        // Each part of a slot costs a scan of its index, so the parts should not be much smaller than a message.
        stack.push(...childrenOf(range, Math.min(merkleFanOut, Math.ceil(keyCount / keysPerMessage))))
      } else if (keyCount > room && taken.length > 0) {
        stack.push(range)
        break
      } else if (keyCount > 0) {
        taken.push(range)
        room -= keyCount
      }
    }
    return taken
  }

  #nextImages(): SyncFrame | null {
    if (this.#keysToSend.size === 0) return null
    const { limits, store } = this.#state.host
    const images: Image[] = []
    let bytes = 0
    while (this.#keysToSend.size > 0) {
      const key = this.#keysToSend.nextToEvict()
      this.#keysToSend.delete(key)
      const slices = store.slicesOf(key, limits.messageBytes)
      if (slices !== null) {
        this.#beginTransfer(key, slices)
        break
      }
      const image = store.imageOf(key)
      images.push(image)
      if (image.bytes.length >= limits.messageBytes) this.#sentLargeKeys.add(key)
      bytes += key.length + image.bytes.length
      if (bytes >= limits.messageBytes || images.length === limits.keysPerMessage) break
    }
    if (images.length === 0) return this.#nextSlices()
    this.#countSent(images.length, bytes)
    return { kind: 'images', images }
  }

  #beginTransfer(key: Key, slices: Slices): void {
    this.#appendEntries(Number.POSITIVE_INFINITY)
    if (this.#failedTransfers >= ENCODE_AT_ONCE_AT_FAILURES) slices.encodeAhead(Number.POSITIVE_INFINITY)
    this.#transfer = new LargeTransfer(this.#state.host.store, key, slices)
  }

  #nextSlices(): SyncFrame | null {
    // The transfer decodes the entries that it passes, so they are added in step with the slices, and not all at once.
    if (this.#transfer !== null) this.#appendEntries(this.#unanswered.length + 1)
    const frame = this.#transfer?.nextFrame(this.#state.host.limits) ?? null
    this.#endTransferIfOver()
    if (frame === null) return null
    const bytes = frame.batches.reduce((sum, { length }) => sum + length, 0)
    this.#countSent(frame.isLast ? 1 : 0, bytes)
    return frame
  }

  #endTransferIfOver(): void {
    if (this.#transfer === null || this.#transfer.state === 'sending') return
    const { key, state } = this.#transfer
    this.close()
    this.#failedTransfers = state === 'sent' ? 0 : this.#failedTransfers + 1
    if (state === 'sent') this.#sentLargeKeys.add(key)
    else if (state === 'interrupted') this.#keysToSend.set(key, true)
  }

  #countSent(keyCount: number, bytes: number): void {
    const { counters } = this.#state.host
    counters.keysSent += keyCount
    counters.bytesSent += bytes
    this.sent.keys += keyCount
    this.sent.bytes += bytes
  }

  #versionsOf(keys: Iterable<Key>): KeyVersion[] {
    const { counters, store } = this.#state.host
    const versions = Array.from(keys, (key) => ({ key, version: store.versionOf(key) }))
    counters.keysCompared += versions.length
    return versions
  }

  #digestsOf(ranges: readonly Range[]): RangeDigest[] {
    return ranges.map((range) => ({ range, digest: this.#state.host.store.summarize(range).digest }))
  }
}

/** The keys that the member has in their current version after this frame, whatever it had before. */
function keysCompletedBy(frame: SyncFrame): Key[] {
  if (frame.kind === 'images') return frame.images.map(({ key }) => key)
  return frame.kind === 'slices' && frame.isLast ? [frame.key] : []
}
