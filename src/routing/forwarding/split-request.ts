/**
 * Split request [Machine]: one request over keys of several nodes, sent as one request to each of them.
 *
 *   MGET a b c d  ->  node 1: MGET a c   ->  [1, 3] \
 *                     node 2: MGET b d   ->  [2, 4] /  [1, 2, 3, 4]
 *
 * Each part is as atomic and as confirmed as a request over one node's keys. Together the parts are not atomic: another
 * client may see some of them run before the others, and a part may be refused when others have run. If a part comes back
 * because its slots have moved, it is split again by the current primaries.
 */
import { type Args, replyEnd } from '../../../resp/index.ts'
import { assertionFailed } from '../../assertion.ts'
import { NO_MEMBER } from '../../replication/ownership/owners-table.ts'
import { arrayHead, errorAmong, isError } from './merge-replies.ts'
import { MALFORMED, UNREACHABLE } from './refusals.ts'
import { type PartTaker, type SubRequestParts, wordsOf } from './sub-request-sender.ts'

/** What all parts have in common. */
export interface SplitNature {
  readonly name: string
  /** Number of arguments from one key to the next. */
  readonly step: number
  readonly isWrite: boolean
  readonly database: number
  readonly clientFlags: number
}

interface Piece {
  /** Member number of the node that gets the piece. */
  readonly primary: number
  /** Slot of its first key. */
  readonly slot: number
  keyCount: number
  reply: Buffer | null
  /** Where the reply's next element begins. */
  at: number
}

/** Piece number of all keys before the first split. */
const COMPLETE = -1
const LF = 10
/** Elements that are longer than this on average are not copied. */
const LONG_ELEMENT_BYTES = 65_536

export class SplitRequest implements PartTaker {
  /** A part is parked on this node, and the client's next requests must not overtake it. */
  isWaiting = false
  readonly #parts: SubRequestParts
  readonly #nature: SplitNature
  readonly #done: (error: Buffer | undefined, request: SplitRequest) => void
  /** Pieces that were split again have no reply. */
  readonly #pieces: Piece[] = []
  /** The piece number of each key. */
  readonly #pieceOf: number[]
  #pendingCount = 0
  #hasError = false

  /** `args`: the command name, then each key with its values. `done` may be called within the call. */
  constructor(
    parts: SubRequestParts,
    nature: SplitNature,
    args: Args,
    done: (error: Buffer | undefined, request: SplitRequest) => void,
  ) {
    this.#parts = parts
    this.#nature = nature
    this.#done = done
    this.#pieceOf = new Array<number>((args.count - 1) / nature.step)
    for (let key = 0; key < this.#pieceOf.length; key++) this.#pieceOf[key] = COMPLETE
    this.#split(COMPLETE, args, 0)
  }

  get keyCount(): number {
    return this.#pieceOf.length
  }

  /** The replies of all parts, once they have come. */
  get replies(): Buffer[] {
    const replies: Buffer[] = []
    for (const { reply } of this.#pieces) if (reply !== null) replies.push(reply)
    return replies
  }

  /** Passes on each key's element of the replies, which are arrays, in the order of the keys. False: one is malformed. */
  eachElement(take: (bytes: Buffer, start: number, end: number) => void): boolean {
    for (const piece of this.#pieces) if (piece.reply !== null) piece.at = piece.reply.indexOf(LF) + 1
    for (const number of this.#pieceOf) {
      const piece = this.#pieces[number]!
      const start = piece.at
      try {
        piece.at = replyEnd(piece.reply!, start)
      } catch {
        return false
      }
      if (piece.at > piece.reply!.length) return false
      take(piece.reply!, start, piece.at)
    }
    return true
  }

  /** One array with the elements of all keys, in pieces if they are too long to be copied. */
  joined(): Buffer | readonly Buffer[] {
    const head = arrayHead(this.keyCount)
    const pieces = [head]
    const bytes = this.replies.reduce((sum, { length }) => sum + length, head.length)
    if (bytes > this.keyCount * LONG_ELEMENT_BYTES) {
      const isSound = this.eachElement((reply, start, end) => pieces.push(reply.subarray(start, end)))
      return isSound ? pieces : MALFORMED
    }
    const whole = Buffer.allocUnsafe(bytes)
    let at = head.copy(whole)
    const isSound = this.eachElement((reply, start, end) => {
      at += reply.copy(whole, at, start, end)
    })
    return isSound ? whole.subarray(0, at) : MALFORMED
  }

  fillSlot(place: number, reply: Buffer): void {
    if (this.#pieces[place]!.reply !== null) assertionFailed('Each part gets one reply.', { place })
    this.#pieces[place]!.reply = reply
    this.#hasError ||= isError(reply)
    if (--this.#pendingCount < 0) assertionFailed('A split request ends only once.', { place })
    if (this.#pendingCount > 0) return
    this.#done(this.#hasError ? errorAmong(this.replies, this.#nature.isWrite) : undefined, this)
  }

  reroute(place: number, tries: number, raw: Buffer): void {
    if (this.#pieces[place]!.reply !== null) assertionFailed('A part that has run is not sent again.')
    this.#pendingCount--
    this.#split(place, wordsOf(raw), tries)
  }

  /** Distributes the keys of piece `from`, given in `args`, to new pieces: one for each primary. */
  #split(from: number, args: Args, tries: number): void {
    const first = this.#pieces.length
    let at = 1
    for (let key = 0; key < this.#pieceOf.length; key++) {
      if (this.#pieceOf[key] !== from) continue
      this.#pieceOf[key] = this.#pieceFor(
        this.#parts.groups.slotOf(args.bytes, args.starts[at]!, args.ends[at]!),
        first,
      )
      at += this.#nature.step
    }
    const end = this.#pieces.length
    this.#pendingCount += end - first
    for (let place = first; place < end; place++) this.#send(place, this.#rawOf(args, first, place), tries)
  }

  /** The slot's piece, among those from `first` on; created if there is none. */
  #pieceFor(slot: number, first: number): number {
    const primary = this.#parts.roles.primaries[slot]!
    let place = first
    while (place < this.#pieces.length && this.#pieces[place]!.primary !== primary) place++
    if (place === this.#pieces.length) {
      this.#pieces.push({ primary, slot, keyCount: 0, reply: null, at: 0 })
    }
    this.#pieces[place]!.keyCount++
    return place
  }

  /** `args` holds all keys that are now in pieces from `first` on. */
  #rawOf({ bytes, ends, starts }: Args, first: number, place: number): Buffer {
    const { name, step } = this.#nature
    const writer = this.#parts.writer.begin(1 + this.#pieces[place]!.keyCount * step).text(name)
    let at = 1
    for (const number of this.#pieceOf) {
      if (number < first) continue
      if (number === place) for (let i = at; i < at + step; i++) writer.bytes(bytes, starts[i]!, ends[i]!)
      at += step
    }
    return writer.end()
  }

  #send(place: number, raw: Buffer, tries: number): void {
    const { primary, slot } = this.#pieces[place]!
    const { roles, sender } = this.#parts
    if (primary === NO_MEMBER) return this.fillSlot(place, UNREACHABLE)
    const { database, isWrite, clientFlags } = this.#nature
    const part = { raw, slot, isWrite, database, clientFlags }
    if (!sender.send(roles.table.members[primary]!, part, this, place, tries)) this.isWaiting = true
  }
}
