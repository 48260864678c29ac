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
import { WRONG_TYPE } from '../../commands/arguments.ts'
import { integerOf, isError, isNil, textOf } from '../forwarding/merge-replies.ts'
import { type Replied, sendSubRequest } from '../forwarding/sub-request-sender.ts'
import type { GatherParts } from '../scatter/gather-and-run.ts'
import type { MultiStepRequest } from './multi-step.ts'
import { AT_BOTH } from './rename.ts'

const TRIES_MAX = 16
const NOT_MOVED = 'TRYAGAIN source list changed concurrently: nothing was moved'
const NO = Buffer.from(':0\r\n', 'latin1')
const YES = Buffer.from(':1\r\n', 'latin1')
const FROM_HEAD = '1'
const FROM_TAIL = '-1'

/** LMOVE and RPOPLPUSH. */
export class MovedElement {
  readonly #parts: GatherParts
  readonly #request: MultiStepRequest
  readonly #takesHead: boolean
  readonly #addsHead: boolean
  #tries = 0

  constructor(parts: GatherParts, request: MultiStepRequest) {
    const { args, row } = request
    this.#parts = parts
    this.#request = request
    this.#takesHead = row.name === 'lmove' && args.is(3, 'LEFT')
    this.#addsHead = row.name === 'rpoplpush' || args.is(4, 'LEFT')
    // Validate the arguments by running the command on an empty scratch store.
    const refusal = parts.scratch.run({ ...request, entries: [] })
    parts.scratch.clear()
    if (isError(refusal)) request.reply(refusal)
    else this.#look()
  }

  #look(): void {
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
      else this.#take(element, value)
    })
  }

  #take(element: Buffer, value: string): void {
    this.#sendRequest(true, 0, ['LREM', this.#takesHead ? FROM_HEAD : FROM_TAIL, value], (count) => {
      if (isError(count)) this.#request.refuse(AT_BOTH)
      else if (integerOf(count) === 1) this.#request.reply(element)
      else this.#takeBack(value)
    })
  }

  #takeBack(value: string): void {
    this.#sendRequest(true, 1, ['LREM', this.#addsHead ? FROM_HEAD : FROM_TAIL, value], (count) => {
      if (isError(count) || integerOf(count) === 0) this.#request.refuse(AT_BOTH)
      else this.#look()
    })
  }

  /** Sends a sub-request for the command's key at `keyIndex`. The key is inserted after the command name. */
  #sendRequest(isWrite: boolean, number: number, [name, ...rest]: readonly string[], replied: Replied): void {
    runOnKey(this.#parts, this.#request, isWrite, number, name!, rest, replied)
  }
}

/** SMOVE. */
export class MovedMember {
  readonly #parts: GatherParts
  readonly #request: MultiStepRequest
  readonly #member: string

  constructor(parts: GatherParts, request: MultiStepRequest) {
    this.#parts = parts
    this.#request = request
    this.#member = request.args.text(3)
    this.#sendRequest(false, 0, 'SISMEMBER', (isMember) => {
      if (isError(isMember)) request.reply(isMember)
      else if (integerOf(isMember) === 1) this.#add()
      else this.#notThere()
    })
  }

  /** There is nothing to move, but if the source exists, the destination's type must still be checked. */
  #notThere(): void {
    const request = this.#request
    runOnKey(this.#parts, request, false, 0, 'EXISTS', [], (exists) => {
      if (isError(exists) || integerOf(exists) === 0) return request.reply(exists)
      runOnKey(this.#parts, request, false, 1, 'TYPE', [], (type) => {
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
        if (isError(removed)) this.#request.refuse(AT_BOTH)
        else if (integerOf(removed) === 1) this.#request.reply(YES)
        else if (integerOf(added) === 1) this.#takeBack()
        else this.#request.reply(NO)
      })
    })
  }

  #takeBack(): void {
    this.#sendRequest(true, 1, 'SREM', (removed) => {
      if (isError(removed)) this.#request.refuse(AT_BOTH)
      else this.#request.reply(NO)
    })
  }

  #sendRequest(isWrite: boolean, number: number, name: string, replied: Replied): void {
    runOnKey(this.#parts, this.#request, isWrite, number, name, [this.#member], replied)
  }
}

function runOnKey(
  parts: GatherParts,
  request: MultiStepRequest,
  isWrite: boolean,
  number: number,
  name: string,
  rest: readonly string[],
  replied: Replied,
): void {
  const key = request.keys[number]!
  sendSubRequest(parts, request, isWrite, key, [name, key, ...rest], replied)
}
