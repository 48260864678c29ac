/**
 * Queues the requests between MULTI and EXEC in one growable buffer, from which EXEC runs them in order. The command
 * flags are combined to determine whether the transaction writes.
 */

import { Args, copyBytes, withView } from '../../../resp/index.ts'
import { empty } from '../../runtime/scheduling/reused-lists.ts'
import type { Level } from './consistency-level.ts'
import { firstByteOf, lastByteOf } from './kept-args.ts'

const INITIAL_BYTES = 512
/** A transaction with a larger buffer is not reused. */
const REUSED_BYTES_MAX = 65_536
/** Memory overhead per queued request: its command reference and fixed offsets. */
const REQUEST_BYTES = 64
const ARGUMENT_BYTES = 16
const TOO_LARGE = 'ERR transaction exceeds client-query-buffer-limit'

export interface QueuedCommand {
  readonly flags: number
  readonly number: number
  readonly isForwardable: boolean
}

const NO_COMMAND: QueuedCommand = { flags: 0, number: 0, isForwardable: false }

export class Transaction {
  /** A request could not be queued: EXEC will refuse the transaction. */
  hasError = false
  /** The queueing error, if it is mesh-specific. */
  refusal: string | undefined = undefined
  /** One of its scripts failed to terminate, so its writes to keys were rolled back. */
  isRolledBack = false
  /** One of its commands has subscribed or unsubscribed, which the other nodes must know before EXEC returns. */
  hasChangedSubscriptions = false
  /** Union of the flags of all queued commands. */
  flags = 0
  /** The strictest policy levels among the queued keys, or null if none has been looked up. */
  readLevel: Level | null = null
  writeLevel: Level | null = null
  /** In a mesh, the slot of the first queued key, or -1. */
  slot = -1
  /** The database of the last queued SELECT, or -1. Only kept for users whose permissions are checked. */
  database = -1
  readonly commands: QueuedCommand[] = []
  bytesMax: number
  readonly #writeFlags: number
  /** The request that `next` returned last. */
  readonly #next = { spec: NO_COMMAND, args: new Args() }
  #bytes: Buffer = withView(Buffer.allocUnsafe(INITIAL_BYTES))
  #used = 0
  /** For each request: its start and end, the number of arguments, then start and end of each argument. */
  readonly #offsets: number[] = []
  #readIndex = 0
  #offsetsReadIndex = 0

  constructor(bytesMax: number, writeFlags: number) {
    this.bytesMax = bytesMax
    this.#writeFlags = writeFlags
  }

  get bytes(): Buffer {
    return this.#bytes
  }

  get count(): number {
    return this.commands.length
  }

  /** The commands that `next` has returned. */
  get started(): QueuedCommand[] {
    return this.commands.slice(0, this.#readIndex)
  }

  get hasWrites(): boolean {
    return (this.flags & this.#writeFlags) !== 0
  }

  /** Memory of the queue (CLIENT LIST multi-mem). */
  get queuedBytes(): number {
    return this.#used + this.commands.length * REQUEST_BYTES + this.#offsets.length * (ARGUMENT_BYTES / 2)
  }

  /** Copies a request to the end of the queue. Returns an error if the queue is full. */
  queue(spec: QueuedCommand, args: Args): string | undefined {
    const first = firstByteOf(args)
    const length = lastByteOf(args) - first
    const more = length + REQUEST_BYTES + args.count * ARGUMENT_BYTES
    if (this.queuedBytes + more > this.bytesMax) return TOO_LARGE
    const at = this.#allocate(length)
    copyBytes(args.bytes, first, first + length, this.#bytes, at)
    const shift = at - first
    const offsets = this.#offsets
    offsets.push(args.requestStart + shift, args.requestEnd + shift, args.count)
    for (let i = 0; i < args.count; i++) offsets.push(args.starts[i]! + shift, args.ends[i]! + shift)
    this.commands.push(spec)
    this.flags |= spec.flags
    return undefined
  }

  /** The next queued request, or undefined after the last. It is valid until the next call. */
  next(): { readonly spec: QueuedCommand; readonly args: Args } | undefined {
    if (this.#readIndex === this.commands.length) return undefined
    const offsets = this.#offsets
    const next = this.#next
    const { args } = next
    let at = this.#offsetsReadIndex
    args.reuse()
    if (args.bytes !== this.#bytes) args.bytes = this.#bytes
    args.requestStart = offsets[at++]!
    args.requestEnd = offsets[at++]!
    for (let left = offsets[at++]!; left > 0; left--) args.push(offsets[at++]!, offsets[at++]!)
    this.#offsetsReadIndex = at
    next.spec = this.commands[this.#readIndex++]!
    return next
  }

  /** Whether any queued request satisfies the predicate. Afterward, `next` starts with the first request. */
  some(predicate: (spec: QueuedCommand, args: Args) => boolean): boolean {
    this.rewind()
    let queued = this.next()
    while (queued !== undefined && !predicate(queued.spec, queued.args)) queued = this.next()
    this.rewind()
    return queued !== undefined
  }

  /** Makes `next` start again with the first request. */
  rewind(): void {
    this.#readIndex = 0
    this.#offsetsReadIndex = 0
  }

  /** Resets the queue for reuse by any client. Returns false if it has grown too large to reuse. */
  clear(): boolean {
    if (this.#bytes.length > REUSED_BYTES_MAX) return false
    this.hasError = this.isRolledBack = this.hasChangedSubscriptions = false
    this.refusal = undefined
    this.readLevel = this.writeLevel = null
    this.flags = this.#used = 0
    this.slot = this.database = -1
    empty(this.commands)
    empty(this.#offsets)
    this.rewind()
    return true
  }

  #allocate(length: number): number {
    const at = this.#used
    this.#used = at + length
    if (this.#used <= this.#bytes.length) return at
    const bigger = withView(Buffer.allocUnsafeSlow(Math.max(this.#used, this.#bytes.length * 2)))
    this.#bytes.copy(bigger, 0, 0, at)
    this.#bytes = bigger
    return at
  }
}
