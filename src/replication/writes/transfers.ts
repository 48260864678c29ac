/**
 * Sends and receives full entries for owners that missed them. Hints, slot recovery and read repair specify only keys.
 * Each key's entry or tombstone is read when the frame is written, and the receiver applies those newer than its own. A
 * transfer has one frame in flight at a time, and the caller retries failures. Each frame also lists the keys that
 * belong to tails.
 */
import { ByteWriter } from '../../store/byte-writer.ts'
import { KeyState } from '../../store/key-state.ts'
import { payloadBytesMax } from '../../transport/frame.ts'
import type { FrameOf, OutcomeOf, PeerChannel } from '../../transport/link-ports.ts'
import { type Verb, verbs } from '../../transport/verbs.ts'
import type { MeshContext } from '../ownership/context.ts'
import type { KeyName } from '../peer-port.ts'
import { dropIfOversized, writeKeyState } from './entry-transfer.ts'
import type { RefusalReason } from './received-batches.ts'
import type { Replica } from './replica.ts'

export interface TransferLimits {
  /** Bytes of entries in one frame; a single entry may be longer. */
  frameBytes: number
  /** Larger entries do not fit in a frame and are not sent. */
  entryBytesMax: number
  /** Timeout per frame. It is extended for large frames. */
  deadlineMs: number
}

export interface TransferResult {
  /** The peer has replied for every key. */
  isDone: boolean
  bytes: number
  /** Keys with no local entry or tombstone. */
  absent: number
  /** Keys for which the peer has a newer version (refusal reason 'ahead'). */
  outdated: number
  /**
   * Keys that the peer lacks and that are old enough to have been deleted there. It will not accept them from a single
   * node.
   */
  late: number
  /** Keys that the peer refused or that were too large for a frame. */
  refused: number
}

interface Transfer {
  readonly peerId: string
  readonly keys: readonly KeyName[]
  readonly result: TransferResult
  readonly done: (result: TransferResult) => void
  readonly verb: Verb<'transfer' | 'transfer-committed'>
  next: number
}

export class Transfers {
  limits: TransferLimits = { frameBytes: 512 * 1024, entryBytesMax: payloadBytesMax, deadlineMs: 5000 }
  readonly counters = {
    framesOut: 0,
    keysOut: 0,
    bytesOut: 0,
    failed: 0,
    oversized: 0,
    framesIn: 0,
    keysIn: 0,
  }
  readonly #deps: MeshContext
  readonly #replica: Replica
  readonly #keyState: KeyState
  readonly #out = new ByteWriter()

  constructor(deps: MeshContext, replica: Replica) {
    this.#deps = deps
    this.#replica = replica
    this.#keyState = new KeyState(deps.space)
    deps.handlers.bind('transfer', (from, frame) => this.#onTransfer(from, frame, false))
    deps.handlers.bind('transfer-committed', (from, frame) => this.#onTransfer(from, frame, true))
  }

  /**
   * Sends the current state of the keys. Calls `done` exactly once: synchronously if there is nothing to send,
   * otherwise after the last reply or the first failure.
   */
  send(peerId: string, keys: readonly KeyName[], done: (result: TransferResult) => void): void {
    this.#send(peerId, keys, done, verbs.transfer)
  }

  /** Like `send`, for entries that a quorum is known to hold. The peer accepts them regardless of age. */
  sendCommitted(peerId: string, keys: readonly KeyName[], done: (result: TransferResult) => void): void {
    this.#send(peerId, keys, done, verbs.transferCommitted)
  }

  #send(
    peerId: string,
    keys: readonly KeyName[],
    done: (result: TransferResult) => void,
    verb: Verb<'transfer' | 'transfer-committed'>,
  ): void {
    const result = { isDone: true, bytes: 0, absent: 0, outdated: 0, late: 0, refused: 0 }
    this.#sendNext({ peerId, keys, result, done, verb, next: 0 })
  }

  #sendNext(transfer: Transfer): void {
    const { keys, peerId, result } = transfer
    const out = this.#out
    out.clear()
    this.#deps.space.nowMs = this.#deps.clock.wallMs()
    let count = 0
    while (transfer.next < keys.length && out.length < this.limits.frameBytes) {
      if (this.#write(keys[transfer.next++]!, result)) count++
    }
    if (count === 0) return transfer.done(result)
    this.#replica.tails.attach(out, true)
    this.counters.framesOut++
    this.counters.keysOut += count
    this.counters.bytesOut += out.length
    result.bytes += out.length
    const { deadlineMs } = this.limits
    const done = (outcome: OutcomeOf<'transfer'>) => this.#onOutcome(transfer, outcome)
    this.#deps.peers.request(peerId, transfer.verb, [], out.bytes, deadlineMs, done, 0, out.length)
  }

  #write({ database, key }: KeyName, result: TransferResult): boolean {
    const out = this.#out
    const start = out.length
    this.#keyState.load(database, key, 0, key.length)
    if (!writeKeyState(this.#deps.space, this.#keyState, database, key, 0, key.length, out)) {
      result.absent++
      return false
    }
    if (!dropIfOversized(out, start, this.limits, this.counters)) return true
    result.refused++
    return false
  }

  #onOutcome(transfer: Transfer, outcome: OutcomeOf<'transfer'>): void {
    const { result } = transfer
    if (outcome.kind === 'failed') {
      this.counters.failed++
      result.isDone = false
      return transfer.done(result)
    }
    const [, outdated, late, refused] = outcome.fields
    result.outdated += outdated
    result.late += late
    result.refused += refused
    this.#sendNext(transfer)
  }

  #onTransfer(from: PeerChannel, { correlation, body }: FrameOf<'transfer'>, isCommitted: boolean): void {
    const nowMs = this.#deps.clock.wallMs()
    const { applied, refusals } = this.#replica.onTransfer(body, nowMs, isCommitted ? 'confirmed' : 'sent')
    const countOf = (wanted: RefusalReason): number =>
      refusals.filter(({ reason }) => reason === wanted).length
    const [outdated, late] = [countOf('ahead'), countOf('late')]
    this.counters.framesIn++
    this.counters.keysIn += applied
    from.reply(correlation, [applied, outdated, late, refusals.length - outdated - late])
  }
}
