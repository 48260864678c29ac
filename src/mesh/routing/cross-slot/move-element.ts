/**
 * Implements LMOVE, RPOPLPUSH and SMOVE between keys on different nodes. The element is read, added to the destination,
 * and then removed from the source. Each step is an ordinary request.
 *
 *   LINDEX source -> LPUSH destination -> LREM source
 *
 * Other clients may briefly see the element in both collections, but never in neither. If another client removes it
 * from the source first, it is also removed from the destination, and a list move retries with the next element. If
 * that undo fails or a reply is lost, the outcome is unknown (-TIMEOUT) and the element may remain in both.
 */
import { WRONG_TYPE } from '../../../redis/commands/arguments.ts'
import { integerOf, isError, isNil, textOf } from '../forwarding/merge-replies.ts'
import { type ReplyCallback, sendSubRequest } from '../forwarding/sub-request-sender.ts'
import type { GatherDeps } from '../scatter/gather-and-run.ts'
import type { MultiStepRequest } from './multi-step.ts'
import { PARTIAL_MOVE_ERROR } from './rename.ts'

const TRIES_MAX = 16
const NOT_MOVED = 'TRYAGAIN source list changed concurrently: nothing was moved'
const NO = Buffer.from(':0\r\n', 'latin1')
const YES = Buffer.from(':1\r\n', 'latin1')
const FROM_HEAD = '1'
const FROM_TAIL = '-1'

/** LMOVE and RPOPLPUSH. */
export class CrossNodeListMove {
  readonly #deps: GatherDeps
  readonly #request: MultiStepRequest
  readonly #takesHead: boolean
  readonly #addsHead: boolean
  #tries = 0

  constructor(deps: GatherDeps, request: MultiStepRequest) {
    const { args, spec } = request
    this.#deps = deps
    this.#request = request
    this.#takesHead = spec.name === 'lmove' && args.is(3, 'LEFT')
    this.#addsHead = spec.name === 'rpoplpush' || args.is(4, 'LEFT')
    // Validate the arguments by running the command on an empty scratch store.
    const refusal = deps.scratch.run({ ...request, entries: [] })
    deps.scratch.clear()
    if (isError(refusal)) request.reply(refusal)
    else this.#peekSource()
  }

  #peekSource(): void {
    if (this.#tries++ === TRIES_MAX) return this.#request.refuse(NOT_MOVED)
    this.#sendRequest(false, 0, ['LINDEX', this.#takesHead ? '0' : '-1'], (element) => {
      if (isError(element) || isNil(element)) this.#request.reply(element)
      else this.#add(element)
    })
  }

  #add(element: Buffer): void {
    const value = textOf(element)
    this.#sendRequest(true, 1, [this.#addsHead ? 'LPUSH' : 'RPUSH', value], (length) => {
      if (isError(length)) this.#request.reply(length)
      else this.#removeFromSource(element, value)
    })
  }

  #removeFromSource(element: Buffer, value: string): void {
    this.#sendRequest(true, 0, ['LREM', this.#takesHead ? FROM_HEAD : FROM_TAIL, value], (count) => {
      if (isError(count)) this.#request.refuse(PARTIAL_MOVE_ERROR)
      else if (integerOf(count) === 1) this.#request.reply(element)
      else this.#undoAdd(value)
    })
  }

  #undoAdd(value: string): void {
    this.#sendRequest(true, 1, ['LREM', this.#addsHead ? FROM_HEAD : FROM_TAIL, value], (count) => {
      if (isError(count) || integerOf(count) === 0) this.#request.refuse(PARTIAL_MOVE_ERROR)
      else this.#peekSource()
    })
  }

  /** Sends a sub-request for the command's key at `keyIndex`. The key is inserted after the command name. */
  #sendRequest(
    isWrite: boolean,
    keyIndex: number,
    [name, ...rest]: readonly string[],
    onReply: ReplyCallback,
  ): void {
    runOnKey(this.#deps, this.#request, isWrite, keyIndex, name!, rest, onReply)
  }
}

/** SMOVE. */
export class CrossNodeSetMove {
  readonly #deps: GatherDeps
  readonly #request: MultiStepRequest
  readonly #member: string

  constructor(deps: GatherDeps, request: MultiStepRequest) {
    this.#deps = deps
    this.#request = request
    this.#member = request.args.text(3)
    this.#sendRequest(false, 0, 'SISMEMBER', (isMember) => {
      if (isError(isMember)) request.reply(isMember)
      else if (integerOf(isMember) === 1) this.#add()
      else this.#onMemberMissing()
    })
  }

  /** There is nothing to move, but if the source exists, the destination's type must still be checked. */
  #onMemberMissing(): void {
    const request = this.#request
    runOnKey(this.#deps, request, false, 0, 'EXISTS', [], (exists) => {
      if (isError(exists) || integerOf(exists) === 0) return request.reply(exists)
      runOnKey(this.#deps, request, false, 1, 'TYPE', [], (type) => {
        if (isError(type)) request.reply(type)
        else if (/^\+(none|set)/.test(type.toString('latin1'))) request.reply(NO)
        else request.refuse(WRONG_TYPE)
      })
    })
  }

  #add(): void {
    this.#sendRequest(true, 1, 'SADD', (added) => {
      if (isError(added)) return this.#request.reply(added)
      this.#sendRequest(true, 0, 'SREM', (removed) => {
        if (isError(removed)) this.#request.refuse(PARTIAL_MOVE_ERROR)
        else if (integerOf(removed) === 1) this.#request.reply(YES)
        else if (integerOf(added) === 1) this.#undoAdd()
        else this.#request.reply(NO)
      })
    })
  }

  #undoAdd(): void {
    this.#sendRequest(true, 1, 'SREM', (removed) => {
      if (isError(removed)) this.#request.refuse(PARTIAL_MOVE_ERROR)
      else this.#request.reply(NO)
    })
  }

  #sendRequest(isWrite: boolean, keyIndex: number, name: string, onReply: ReplyCallback): void {
    runOnKey(this.#deps, this.#request, isWrite, keyIndex, name, [this.#member], onReply)
  }
}

function runOnKey(
  deps: GatherDeps,
  request: MultiStepRequest,
  isWrite: boolean,
  keyIndex: number,
  name: string,
  rest: readonly string[],
  onReply: ReplyCallback,
): void {
  const key = request.keys[keyIndex]!
  sendSubRequest(deps, request, isWrite, key, [name, key, ...rest], onReply)
}
