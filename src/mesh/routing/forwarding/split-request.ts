/**
 * Splits a request whose keys span several nodes into one sub-request per shard.
 *
 *   MGET a b c d  ->  node 1: MGET a c   ->  [1, 3] \
 *                     node 2: MGET b d   ->  [2, 4] /  [1, 2, 3, 4]
 *
 * Each sub-request has the atomicity and commit guarantees of a single-node request. The request as a whole is not
 * atomic: another client may see some sub-requests before the others, and one may be refused after others have run. A
 * sub-request that is refused because its slots have moved is split again among the current primaries.
 */
import { type Args, replyEnd } from '../../../../resp/index.ts'
import { assertionFailed } from '../../../runtime/assertion.ts'
import { NO_TRIES, type Tries } from './forward-frame.ts'
import { arrayHeader, errorAmong, isError } from './merge-replies.ts'
import { MALFORMED, UNREACHABLE } from './refusals.ts'
import { parseRequest, type SubRequestDeps, type SubRequestReceiver } from './sub-request-sender.ts'

/** What all sub-requests have in common. */
export interface SplitOptions {
  readonly name: string
  /** Number of arguments from one key to the next. */
  readonly step: number
  readonly isWrite: boolean
  readonly isFill?: boolean
  readonly database: number
  readonly clientFlags: number
  /** Retry history of the whole request, if it was forwarded before. */
  readonly tries?: Tries
}

interface SubRequest {
  /** The node that gets the sub-request. */
  readonly primaryId: string | undefined
  /** Slot of its first key. */
  readonly slot: number
  keyCount: number
  reply: Buffer | null
  /** Where the reply's next element begins. */
  at: number
}

/** The sub-request number of all keys before the first split. */
const UNSPLIT = -1
const LF = 10
/** Elements are not copied if their average size exceeds this. */
const LONG_ELEMENT_BYTES = 65_536

export class SplitRequest implements SubRequestReceiver {
  /** A sub-request is parked on this node, and the client's next requests must not overtake it. */
  isWaiting = false
  readonly #deps: SubRequestDeps
  readonly #options: SplitOptions
  readonly #done: (error: Buffer | undefined, request: SplitRequest) => void
  /** Sub-requests that were split again have no reply. */
  readonly #subs: SubRequest[] = []
  /** The sub-request number of each key. */
  readonly #subOf: number[]
  #pendingCount = 0
  #hasError = false

  /** `args` is the command name followed by each key with its values. `done` may be called synchronously. */
  constructor(
    deps: SubRequestDeps,
    options: SplitOptions,
    args: Args,
    done: (error: Buffer | undefined, request: SplitRequest) => void,
  ) {
    this.#deps = deps
    this.#options = options
    this.#done = done
    this.#subOf = new Array<number>((args.count - 1) / options.step)
    for (let key = 0; key < this.#subOf.length; key++) this.#subOf[key] = UNSPLIT
    this.#split(UNSPLIT, args, options.tries ?? NO_TRIES)
  }

  get keyCount(): number {
    return this.#subOf.length
  }

  /** The sub-request replies received so far. */
  get replies(): Buffer[] {
    const replies: Buffer[] = []
    for (const { reply } of this.#subs) if (reply !== null) replies.push(reply)
    return replies
  }

  /** Visits each key's element in the array replies, in key order. Returns false if a reply is malformed. */
  eachElement(visit: (bytes: Buffer, start: number, end: number) => void): boolean {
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
      visit(sub.reply!, start, sub.at)
    }
    return true
  }

  /** Returns one array reply with the elements for all keys, as chunks if they are too large to copy. */
  joined(): Buffer | readonly Buffer[] {
    const head = arrayHeader(this.keyCount)
    const chunks = [head]
    const bytes = this.replies.reduce((sum, { length }) => sum + length, head.length)
    if (bytes > this.keyCount * LONG_ELEMENT_BYTES) {
      const isValid = this.eachElement((reply, start, end) => chunks.push(reply.subarray(start, end)))
      return isValid ? chunks : MALFORMED
    }
    const whole = Buffer.allocUnsafe(bytes)
    let at = head.copy(whole)
    const isValid = this.eachElement((reply, start, end) => {
      at += reply.copy(whole, at, start, end)
    })
    return isValid ? whole.subarray(0, at) : MALFORMED
  }

  fillReply(index: number, reply: Buffer): void {
    if (this.#subs[index]!.reply !== null)
      assertionFailed('Each sub-request gets one reply.', { place: index })
    this.#subs[index]!.reply = reply
    this.#hasError ||= isError(reply)
    if (--this.#pendingCount < 0) assertionFailed('A split request ends only once.', { place: index })
    if (this.#pendingCount > 0) return
    this.#done(this.#hasError ? errorAmong(this.replies, this.#options.isWrite) : undefined, this)
  }

  reroute(index: number, tries: Tries, raw: Buffer): void {
    if (this.#subs[index]!.reply !== null) assertionFailed('A part that has run is not sent again.')
    this.#pendingCount--
    this.#split(index, parseRequest(raw), tries)
  }

  /** Distributes the keys of sub-request `from`, given in `args`, to new sub-requests: one for each primary. */
  #split(from: number, args: Args, tries: Tries): void {
    const first = this.#subs.length
    let at = 1
    for (let key = 0; key < this.#subOf.length; key++) {
      if (this.#subOf[key] !== from) continue
      this.#subOf[key] = this.#subFor(
        this.#deps.groups.slotOf(args.bytes, args.starts[at]!, args.ends[at]!),
        first,
      )
      at += this.#options.step
    }
    const end = this.#subs.length
    this.#pendingCount += end - first
    for (let index = first; index < end; index++) this.#send(index, this.#encode(args, first, index), tries)
  }

  /** Finds or creates the sub-request for the slot's primary and shard, searching from index `first`. */
  #subFor(slot: number, first: number): number {
    const { roles } = this.#deps
    let index = first
    while (index < this.#subs.length && !roles.areTogether(this.#subs[index]!.slot, slot)) index++
    if (index === this.#subs.length)
      this.#subs.push({ primaryId: roles.primaryId(slot), slot, keyCount: 0, reply: null, at: 0 })
    this.#subs[index]!.keyCount++
    return index
  }

  /** Encodes sub-request `index`. `args` holds all keys assigned to the sub-requests from `first` onward. */
  #encode({ bytes, ends, starts }: Args, first: number, index: number): Buffer {
    const { name, step } = this.#options
    const writer = this.#deps.writer.begin(1 + this.#subs[index]!.keyCount * step).text(name)
    let at = 1
    for (const number of this.#subOf) {
      if (number < first) continue
      if (number === index) for (let i = at; i < at + step; i++) writer.bytes(bytes, starts[i]!, ends[i]!)
      at += step
    }
    return writer.end()
  }

  #send(index: number, raw: Buffer, tries: Tries): void {
    const { primaryId, slot } = this.#subs[index]!
    if (primaryId === undefined) return this.fillReply(index, UNREACHABLE)
    const { database, isFill = false, isWrite, clientFlags } = this.#options
    const part = { raw, slot, isFill, isWrite, database, clientFlags, isFullyLogged: true }
    if (!this.#deps.sender.send(primaryId, part, this, index, tries)) this.isWaiting = true
  }
}
