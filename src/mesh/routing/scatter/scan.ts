/**
 * Implements one SCAN call in a mesh. The cursor encodes the slot that the scan has reached, so the call goes to that
 * slot's primary. The primary continues through its consecutive slots and returns the cursor of the next one.
 *
 *   cursor = slot * 2^17 + top hash bits;   0 -> [a's slots] -> cursor into b's -> [b's slots] -> ... -> 0
 *
 * The scan behaves the same on every node and visits each slot once. Empty slot ranges are skipped within one call, up
 * to a limit, so the client sees fewer empty replies.
 */
import type { Args } from '../../../../resp/index.ts'
import { slotOfCursor } from '../../../redis/commands/keys/scan-keys.ts'
import { NO_TRIES, type Tries } from '../forwarding/forward-frame.ts'
import { elementsOf, isError } from '../forwarding/merge-replies.ts'
import { UNREACHABLE } from '../forwarding/refusals.ts'
import type { SubRequestDeps, SubRequestReceiver } from '../forwarding/sub-request-sender.ts'

/** Maximum number of slot ranges visited in one call. */
const RANGES_MAX = 256

export interface ScanRequest {
  readonly args: Args
  readonly cursor: number
  readonly database: number
  readonly clientFlags: number
}

export class ScanWalk implements SubRequestReceiver {
  readonly #deps: SubRequestDeps
  readonly #request: ScanRequest
  readonly #options: readonly Buffer[]
  readonly #done: (reply: Buffer) => void
  #cursor: number
  #rangeCount = 0

  constructor(deps: SubRequestDeps, request: ScanRequest, done: (reply: Buffer) => void) {
    const { args, cursor } = request
    this.#deps = deps
    this.#request = request
    this.#done = done
    this.#cursor = cursor
    this.#options = Array.from({ length: args.count - 2 }, (_, i) => args.copy(i + 2))
    this.reroute(0, NO_TRIES)
  }

  fillReply(_index: number, reply: Buffer): void {
    if (isError(reply)) return this.#done(reply)
    const cursorAt = reply.indexOf('\r\n', 4, 'latin1') + 2
    const cursorEnd = reply.indexOf('\r\n', cursorAt, 'latin1')
    const next = Number(reply.toString('latin1', cursorAt, cursorEnd))
    const isEmpty = elementsOf(reply, cursorEnd + 2).count === 0
    this.#rangeCount++
    // A primary stops within its own slots only when it has visited as many keys as COUNT allows.
    const hasReachedCount = this.#primaryAt(next) === this.#primaryAt(this.#cursor)
    if (!isEmpty || hasReachedCount || next === 0 || this.#rangeCount >= RANGES_MAX) return this.#done(reply)
    this.#cursor = next
    this.reroute(0, NO_TRIES)
  }

  #primaryAt(cursor: number): string | undefined {
    return this.#deps.roles.primaryId(slotOfCursor(cursor))
  }

  reroute(_index: number, tries: Tries): void {
    const { roles, sender, writer } = this.#deps
    const { database, clientFlags } = this.#request
    const slot = slotOfCursor(this.#cursor)
    const id = roles.primaryId(slot)
    if (id === undefined) return this.#done(UNREACHABLE)
    writer
      .begin(2 + this.#options.length)
      .text('scan')
      .text(String(this.#cursor))
    for (const option of this.#options) writer.bytes(option, 0, option.length)
    sender.send(id, { raw: writer.end(), slot, isWrite: false, database, clientFlags }, this, 0, tries)
  }
}
