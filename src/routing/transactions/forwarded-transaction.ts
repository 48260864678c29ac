/**
 * Forwarded transaction [Machine]: one EXEC on its way to the primary of all its keys, as one request with the queue and the
 * versions of the watched keys. If the slots have moved, the request follows them, as long as they moved together.
 */
import type { CommandRow } from '../../commands/command-row.ts'
import type { Session } from '../../session/session.ts'
import type { Transaction } from '../../session/transaction.ts'
import { ByteWriter } from '../../store/byte-writer.ts'
import { clientFlagsOf } from '../forwarding/forward-codec.ts'
import { errorReply, isError } from '../forwarding/merge-replies.ts'
import { CROSS_SLOT, UNREACHABLE } from '../forwarding/refusals.ts'
import { ReplyPlaceholder } from '../forwarding/reply-placeholder.ts'
import type { RequestWriter } from '../forwarding/request-writer.ts'
import type { Part, SubRequestParts, SubRequestTaker } from '../forwarding/sub-request-sender.ts'
import { TRANSACTION } from '../internal-commands/internal-commands.ts'

export class ForwardedTransaction implements SubRequestTaker {
  readonly #parts: SubRequestParts
  readonly #session: Session
  readonly #place: ReplyPlaceholder
  readonly #slots: readonly number[]
  readonly #part: Part
  /** The database that the queue selects, or -1. */
  readonly #selected: number

  constructor(
    parts: SubRequestParts,
    session: Session,
    transaction: Transaction,
    slots: readonly number[],
    selected: number,
  ) {
    this.#parts = parts
    this.#session = session
    this.#slots = slots
    this.#selected = selected
    this.#place = new ReplyPlaceholder(session)
    // The client's next request must use the selected database.
    if (selected >= 0) this.#place.hold()
    this.#part = {
      raw: rawOf(parts.writer, session, transaction),
      slot: slots[0]!,
      isWrite: mayWrite(transaction),
      database: session.database,
      clientFlags: clientFlagsOf(session),
    }
    this.reroute(0, 0)
  }

  fillReply(_place: number, reply: Buffer): void {
    const hasRun = !isError(reply) && reply[1] !== 0x2d && reply[0] !== 0x5f
    if (this.#selected >= 0 && hasRun) this.#session.database = this.#selected
    this.#place.fill(reply)
  }

  reroute(_place: number, tries: number): void {
    const { roles, sender } = this.#parts
    const [first] = this.#slots
    const id = roles.primaryId(first!)
    if (id === undefined) return this.#place.fill(UNREACHABLE)
    if (this.#slots.some((slot) => roles.primaries[slot] !== roles.primaries[first!])) {
      return this.#place.fill(errorReply(CROSS_SLOT))
    }
    if (!sender.send(id, this.#part, this, 0, tries)) this.#place.hold()
  }
}

function mayWrite(transaction: Transaction): boolean {
  transaction.rewind()
  for (let queued = transaction.next(); queued !== undefined; queued = transaction.next()) {
    if ((queued.row as CommandRow).mayWrite(queued.args)) return true
  }
  return false
}

function rawOf(writer: RequestWriter, session: Session, transaction: Transaction): Buffer {
  const watched = session.watches?.remote ?? []
  const requests = new ByteWriter()
  transaction.rewind()
  for (let queued = transaction.next(); queued !== undefined; queued = transaction.next()) {
    const { bytes, requestEnd, requestStart } = queued.args
    requests.raw(bytes, requestStart, requestEnd)
  }
  writer.begin(2 + watched.length * 3).text(TRANSACTION)
  for (const { database, key, token } of watched) {
    writer.text(String(database)).bytes(key, 0, key.length).text(token)
  }
  return writer.bytes(requests.bytes, 0, requests.length).end()
}
