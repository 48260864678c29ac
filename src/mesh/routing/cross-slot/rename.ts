/**
 * Implements RENAME and RENAMENX across nodes. The value is stored under the new key, and then the old key is removed
 * if it has not changed. If it has, the process repeats with its new value.
 *
 * Other clients may briefly see the value under both keys, but never under neither. If the removal is not acknowledged,
 * the outcome is unknown (-TIMEOUT) and both keys may remain.
 */
import { isError, isNil, textOf } from '../forwarding/merge-replies.ts'
import { sendSubRequest } from '../forwarding/sub-request-sender.ts'
import { ABSENT, ANY, STORE } from '../internal-commands/conditional-store.ts'
import { FETCHED_BYTES_MAX, TOO_LARGE } from '../internal-commands/fetch-keys.ts'
import type { GatherDeps } from '../scatter/gather-and-run.ts'
import type { KeyEvent } from '../scatter/scratch-store.ts'
import { fetchSources, type MultiStepRequest } from './multi-step.ts'

const TRIES_MAX = 8
const NOT_RENAMED = Buffer.from(':0\r\n', 'latin1')
export const PARTIAL_MOVE_ERROR =
  'TIMEOUT copied to the new key, but the removal of the old key is not committed: both may exist'

export class CrossNodeRename {
  readonly #deps: GatherDeps
  readonly #request: MultiStepRequest
  /** The condition for writing the new key. */
  #condition: string
  #tries = 0

  constructor(deps: GatherDeps, request: MultiStepRequest) {
    this.#deps = deps
    this.#request = request
    this.#condition = request.spec.name === 'renamenx' ? ABSENT : ANY
    this.#begin()
  }

  #begin(): void {
    const request = this.#request
    if (this.#tries++ === TRIES_MAX) return request.refuse(PARTIAL_MOVE_ERROR)
    const [source] = request.keys
    const onFetched: Parameters<typeof fetchSources>[3] = (error, entries) => {
      if (error === undefined) this.#store(entries)
      else if (this.#tries > 1) request.refuse(PARTIAL_MOVE_ERROR)
      else request.reply(error)
    }
    fetchSources(this.#deps, request, [source!], onFetched)
  }

  #store(entries: readonly Buffer[]): void {
    const { scratch } = this.#deps
    const { args, database, protocol, spec } = this.#request
    const [source, target] = [this.#request.keyAt(0), this.#request.keyAt(1)]
    const token = scratch.tokenOf(entries, source)
    const reply = scratch.run({ spec, args, entries, database, protocol })
    const entry = scratch.entryOf(target)
    const events = [scratch.eventsOf(source), scratch.eventsOf(target)] as const
    scratch.clear()
    if (isError(reply)) return this.#onSourceMissing(reply)
    if (entry.length > FETCHED_BYTES_MAX)
      return this.#request.refuse(this.#tries > 1 ? PARTIAL_MOVE_ERROR : TOO_LARGE)
    this.#write(target.key, this.#condition, entry, events[1], (outcome) =>
      this.#onStored(outcome, source.key, token, events[0], reply),
    )
  }

  #onStored(
    outcome: Buffer,
    source: Buffer,
    token: string,
    events: readonly KeyEvent[],
    reply: Buffer,
  ): void {
    if (!isError(outcome) && !isNil(outcome)) this.#remove(source, token, events, textOf(outcome), reply)
    // An earlier attempt has written the new key, so a refusal must not say that nothing has changed.
    else if (this.#tries > 1) this.#request.refuse(PARTIAL_MOVE_ERROR)
    else this.#request.reply(isError(outcome) ? outcome : NOT_RENAMED)
  }

  get #successReply(): Buffer {
    return Buffer.from(this.#request.spec.name === 'rename' ? '+OK\r\n' : ':1\r\n', 'latin1')
  }

  /**
   * Handles a missing old key. On a retry, its value is already under the new key and another client has deleted the
   * old one.
   */
  #onSourceMissing(reply: Buffer): void {
    const isRenamed = this.#tries > 1
    this.#request.reply(isRenamed ? this.#successReply : reply)
  }

  #remove(source: Buffer, token: string, events: readonly KeyEvent[], stored: string, reply: Buffer): void {
    this.#write(source, token, Buffer.alloc(0), events, (outcome) => {
      if (isError(outcome)) return this.#request.refuse(PARTIAL_MOVE_ERROR)
      if (!isNil(outcome)) return this.#request.reply(reply)
      if (this.#condition !== ANY) this.#condition = stored
      this.#begin()
    })
  }

  #write(
    key: Buffer,
    condition: string,
    entry: Buffer,
    events: readonly KeyEvent[],
    onReply: (outcome: Buffer) => void,
  ): void {
    const args = [STORE, key, condition, entry, ...eventArgs(events)]
    sendSubRequest(this.#deps, this.#request, true, key, args, onReply)
  }
}

function eventArgs(events: readonly KeyEvent[]): string[] {
  return events.flatMap(({ eventClass, name }) => [String(eventClass), name])
}
