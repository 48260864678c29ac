/**
 * Split request [Machine]: one request over keys of several nodes, sent as one request to each of them.
 *
 *   MGET a b c d  ->  node 1: MGET a c   ->  [1, 3] \
 *                     node 2: MGET b d   ->  [2, 4] /  [1, 2, 3, 4]
 *
 * Each sub-request is as atomic and as confirmed as a request over one node's keys. Together they are not atomic: another client
 * may see some of them run before the others, and one may be refused when others have run. If a sub-request comes back because
 * its slots have moved, it is split again by the current primaries.
 */
import { type Args, replyEnd } from '../../../resp/index.ts'
import { assertionFailed } from '../../assertion.ts'
import { NO_MEMBER } from '../../replication/ownership/owners-table.ts'
import { NO_TRIES, type Tries } from './forward-frame.ts'
import { arrayHead, errorAmong, isError } from './merge-replies.ts'
import { MALFORMED, UNREACHABLE } from './refusals.ts'
import { type SubRequestParts, type SubRequestTaker, wordsOf } from './sub-request-sender.ts'

/** What all sub-requests have in common. */
export interface SplitOptions {
  readonly name: string
  /** Number of arguments from one key to the next. */
  readonly step: number
  readonly isWrite: boolean
  readonly database: number
  readonly clientFlags: number
  /** Of the whole request, if it was forwarded before. */
  readonly tries?: Tries
}

interface SubRequest {
  /** Member number of the node that gets the sub-request. */
  readonly primary: number
  /** Slot of its first key. */
  readonly slot: number
  keyCount: number
  reply: Buffer | null
  /** Where the reply's next element begins. */
  at: number
}

/** The sub-request number of all keys before the first split. */
const COMPLETE = -1
const LF = 10
/** Elements that are longer than this on average are not copied. */
const LONG_ELEMENT_BYTES = 65_536

export class SplitRequest implements SubRequestTaker {
  /** A sub-request is parked on this node, and the client's next requests must not overtake it. */
  isWaiting = false
  readonly #parts: SubRequestParts
  readonly #options: SplitOptions
  readonly #done: (error: Buffer | undefined, request: SplitRequest) => void
  /** Sub-requests that were split again have no reply. */
  readonly #subs: SubRequest[] = []
  /** The sub-request number of each key. */
  readonly #subOf: number[]
  #pendingCount = 0
  #hasError = false

  /** `args`: the command name, then each key with its values. `done` may be called within the call. */
  constructor(
    parts: SubRequestParts,
    options: SplitOptions,
    args: Args,
    done: (error: Buffer | undefined, request: SplitRequest) => void,
  ) {
    this.#parts = parts
    this.#options = options
    this.#done = done
    this.#subOf = new Array<number>((args.count - 1) / options.step)
    for (let key = 0; key < this.#subOf.length; key++) this.#subOf[key] = COMPLETE
    this.#split(COMPLETE, args, options.tries ?? NO_TRIES)
  }

  get keyCount(): number {
    return this.#subOf.length
  }

  /** The replies of all sub-requests, once they have come. */
  get replies(): Buffer[] {
    const replies: Buffer[] = []
    for (const { reply } of this.#subs) if (reply !== null) replies.push(reply)
    return replies
  }

  /** Passes on each key's element of the replies, which are arrays, in the order of the keys. False: one is malformed. */
  eachElement(take: (bytes: Buffer, start: number, end: number) => void): boolean {
    for (const sub of this.#subs) if (sub.reply !== null) sub.at = sub.reply.indexOf(LF) + 1
    for (const number of this.#subOf) {
      const sub = this.#subs[number]!
      const start = sub.at
      try {
        sub.at = replyEnd(sub.reply!, start)
      } catch {
        return false
      }
      if (sub.at > sub.reply!.length) return false
      take(sub.reply!, start, sub.at)
    }
    return true
  }

  /** One array with the elements of all keys, in chunks if they are too long to be copied. */
  joined(): Buffer | readonly Buffer[] {
    const head = arrayHead(this.keyCount)
    const chunks = [head]
    const bytes = this.replies.reduce((sum, { length }) => sum + length, head.length)
    if (bytes > this.keyCount * LONG_ELEMENT_BYTES) {
      const isSound = this.eachElement((reply, start, end) => chunks.push(reply.subarray(start, end)))
      return isSound ? chunks : MALFORMED
    }
    const whole = Buffer.allocUnsafe(bytes)
    let at = head.copy(whole)
    const isSound = this.eachElement((reply, start, end) => {
      at += reply.copy(whole, at, start, end)
    })
    return isSound ? whole.subarray(0, at) : MALFORMED
  }

  fillReply(place: number, reply: Buffer): void {
    if (this.#subs[place]!.reply !== null) assertionFailed('Each sub-request gets one reply.', { place })
    this.#subs[place]!.reply = reply
    this.#hasError ||= isError(reply)
    if (--this.#pendingCount < 0) assertionFailed('A split request ends only once.', { place })
    if (this.#pendingCount > 0) return
    this.#done(this.#hasError ? errorAmong(this.replies, this.#options.isWrite) : undefined, this)
  }

  reroute(place: number, tries: Tries, raw: Buffer): void {
    if (this.#subs[place]!.reply !== null) assertionFailed('A part that has run is not sent again.')
    this.#pendingCount--
    this.#split(place, wordsOf(raw), tries)
  }

  /** Distributes the keys of sub-request `from`, given in `args`, to new sub-requests: one for each primary. */
  #split(from: number, args: Args, tries: Tries): void {
    const first = this.#subs.length
    let at = 1
    for (let key = 0; key < this.#subOf.length; key++) {
      if (this.#subOf[key] !== from) continue
      this.#subOf[key] = this.#subFor(
        this.#parts.groups.slotOf(args.bytes, args.starts[at]!, args.ends[at]!),
        first,
      )
      at += this.#options.step
    }
    const end = this.#subs.length
    this.#pendingCount += end - first
    for (let place = first; place < end; place++) this.#send(place, this.#rawOf(args, first, place), tries)
  }

  /** The slot's sub-request, among those from `first` on; created if there is none. */
  #subFor(slot: number, first: number): number {
    const primary = this.#parts.roles.primaries[slot]!
    let place = first
    while (place < this.#subs.length && this.#subs[place]!.primary !== primary) place++
    if (place === this.#subs.length) {
      this.#subs.push({ primary, slot, keyCount: 0, reply: null, at: 0 })
    }
    this.#subs[place]!.keyCount++
    return place
  }

  /** `args` holds all keys that are now in sub-requests from `first` on. */
  #rawOf({ bytes, ends, starts }: Args, first: number, place: number): Buffer {
    const { name, step } = this.#options
    const writer = this.#parts.writer.begin(1 + this.#subs[place]!.keyCount * step).text(name)
    let at = 1
    for (const number of this.#subOf) {
      if (number < first) continue
      if (number === place) for (let i = at; i < at + step; i++) writer.bytes(bytes, starts[i]!, ends[i]!)
      at += step
    }
    return writer.end()
  }

  #send(place: number, raw: Buffer, tries: Tries): void {
    const { primary, slot } = this.#subs[place]!
    const { roles, sender } = this.#parts
    if (primary === NO_MEMBER) return this.fillReply(place, UNREACHABLE)
    const { database, isWrite, clientFlags } = this.#options
    const part = { raw, slot, isWrite, database, clientFlags }
    if (!sender.send(roles.table.members[primary]!, part, this, place, tries)) this.isWaiting = true
  }
}
