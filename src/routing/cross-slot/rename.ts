/**
 * Implements RENAME and RENAMENX across nodes. The value is stored under the new key, and then the old key is removed
 * if it has not changed. If it has, the process repeats with its new value.
 *
 * Normally the value is fetched and sent to the new key's primary. If it is large and both keys have the same owners,
 * each owner instead takes the value from its local copy of the old key (TAKE).
 *
 * Other clients may briefly see the value under both keys, but never under neither. If the removal is not acknowledged,
 * the outcome is unknown (-TIMEOUT) and both keys may remain.
 */
import { NOTIFY_GENERIC } from '../../commands/call.ts'
import { isError, isNil, textOf } from '../forwarding/merge-replies.ts'
import { sendSubRequest } from '../forwarding/sub-request-sender.ts'
import { ABSENT, ANY, STORE, TAKE } from '../internal-commands/conditional-store.ts'
import { FETCHED_BYTES_MAX, TOO_LARGE } from '../internal-commands/fetch-keys.ts'
import { MOVING, SOURCES } from '../internal-commands/internal-commands.ts'
import type { GatherDeps } from '../scatter/gather-and-run.ts'
import type { KeyEvent } from '../scatter/scratch-store.ts'
import { fetchSources, type MultiStepRequest } from './multi-step.ts'

const TRIES_MAX = 8
const ENTRY_TOKEN_PREFIX = 'entry '
/**
 * The new key's primary may lack the latest write to the old key. After this many TAKE attempts, the value is fetched
 * instead.
 */
const TAKES_MAX = 3
/**
 * Grace period after a quorum has applied the TAKE. An owner that removed the old key first would have to pull the
 * whole value.
 */
const TAKE_GRACE_MS = 5
const COLON = 58
const RENAMED_FROM: readonly KeyEvent[] = [{ eventClass: NOTIFY_GENERIC, name: 'rename_from' }]
const RENAMED_TO: readonly KeyEvent[] = [{ eventClass: NOTIFY_GENERIC, name: 'rename_to' }]
const NOT_RENAMED = Buffer.from(':0\r\n', 'latin1')
export const PARTIAL_MOVE_ERROR =
  'TIMEOUT copied to the new key, but the removal of the old key is not committed: both may exist'

export class CrossNodeRename {
  readonly #deps: GatherDeps
  readonly #request: MultiStepRequest
  /** The condition for writing the new key. */
  #condition: string
  #tries = 0
  #takesLeft: number

  constructor(deps: GatherDeps, request: MultiStepRequest) {
    this.#deps = deps
    this.#request = request
    this.#condition = request.spec.name === 'renamenx' ? ABSENT : ANY
    this.#takesLeft = this.#haveSameOwners() ? TAKES_MAX : 0
    this.#begin()
  }

  #begin(): void {
    const request = this.#request
    if (this.#tries++ === TRIES_MAX) return request.refuse(PARTIAL_MOVE_ERROR)
    const [source] = request.keys
    const onFetched: Parameters<typeof fetchSources>[3] = (error, entries) => {
      if (error === undefined && isToken(entries[0]!)) this.#take(source!, entries[0]!.toString('latin1'))
      else if (error === undefined) this.#store(entries)
      else if (this.#tries > 1) request.refuse(PARTIAL_MOVE_ERROR)
      else request.reply(error)
    }
    fetchSources(this.#deps, request, [source!], onFetched, this.#takesLeft > 0 ? MOVING : SOURCES)
  }

  #haveSameOwners(): boolean {
    const { roles } = this.#deps
    // A replica may be at any position in the other shard's log, so it need not have the value.
    if (roles.shards.length > 0) return false
    const [source, target] = this.#request.keys.map((key) =>
      [...roles.ownersOf(this.#deps.groups.slotOf(key, 0, key.length))].sort().join(),
    )
    return source === target
  }

  #take(source: Buffer, token: string): void {
    const request = this.#request
    const target = request.keys[1]!
    const args = [TAKE, target, this.#condition, source, token, ...eventArgs(RENAMED_TO)]
    sendSubRequest(this.#deps, request, true, target, args, (outcome) => {
      if (outcome[0] !== COLON) return this.#onTaken(outcome, source, token)
      this.#takesLeft--
      this.#tries--
      this.#begin()
    })
  }

  #onTaken(outcome: Buffer, source: Buffer, token: string): void {
    const proceed = (): void => this.#onStored(outcome, source, token, RENAMED_FROM, this.#successReply)
    if (isError(outcome) || isNil(outcome)) proceed()
    else this.#deps.clock.after(TAKE_GRACE_MS, proceed)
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

/** Whether the reply is only a version token, because the value is too large to send. No encoded entry has this prefix. */
function isToken(entry: Buffer): boolean {
  return entry.toString('latin1', 0, ENTRY_TOKEN_PREFIX.length) === ENTRY_TOKEN_PREFIX
}

function eventArgs(events: readonly KeyEvent[]): string[] {
  return events.flatMap(({ eventClass, name }) => [String(eventClass), name])
}
