/**
 * Records command statistics for a client's forwarded requests. They are counted on the client's node, as with a single
 * Redis server. Dispatch counts the call; its duration and any error are recorded here when the reply fills its
 * placeholder.
 *
 * The duration runs until the reply arrives. Only one request is timed at a time, and others in flight are assigned the
 * last measured duration, so a pipeline costs two clock reads. As in Redis, time spent blocked is not counted.
 */
import { type Connection, replyEnd } from '../../../resp/index.ts'
import type { NodeState } from './node-state.ts'
import type { Session } from './session.ts'
import type { QueuedCommand } from './transaction.ts'

const MINUS = 45
const ASTERISK = 42
const INITIAL_CAPACITY = 4
/** A client that only reads from the primary never needs a ring. */
const NO_COMMANDS = new Int32Array(0)

export class ReplyTally {
  readonly #node: NodeState
  readonly #session: Session
  readonly #connection: Connection
  /** Ring buffer of command numbers (or -1), indexed by placeholder & (length - 1). */
  #commands = NO_COMMANDS
  /** The queued commands of each pending EXEC, by placeholder. */
  #queues: Map<number, readonly QueuedCommand[]> | null = null
  #timedPlaceholder = -1
  #startUs = 0
  /** Rounded to an integer, because V8 would allocate a heap number per reply for a fractional value. */
  #lastUs = 0

  constructor(node: NodeState, session: Session, connection: Connection) {
    this.#node = node
    this.#session = session
    this.#connection = connection
  }

  /** `isForReply` is false if the placeholder only holds back a reply that is already written. */
  onReserved(placeholder: number, isForReply: boolean): void {
    if (this.#connection.pending.count > this.#commands.length) this.#grow(placeholder)
    const { routedCommand, transaction } = this.#session
    const command = isForReply ? routedCommand : -1
    this.#commands[placeholder & (this.#commands.length - 1)] = command
    if (command === -1) return
    if (transaction !== null) (this.#queues ??= new Map()).set(placeholder, transaction.commands.slice())
    if (this.#timedPlaceholder !== -1 || this.#node.statistics.mayBlock[command] === 1) return
    this.#timedPlaceholder = placeholder
    this.#startUs = this.#node.ports.monotonicUs()
  }

  /** For a chunked reply, the bytes are those of the first chunk. */
  onFilled(placeholder: number, bytes: Buffer, start: number, end: number): void {
    const command = this.#commands[placeholder & (this.#commands.length - 1)]!
    if (command === -1) return
    const { latency, ports, statistics } = this.#node
    if (placeholder === this.#timedPlaceholder) {
      this.#timedPlaceholder = -1
      this.#lastUs = Math.round(ports.monotonicUs() - this.#startUs)
      if (this.#lastUs > 1000) latency.sample('command', this.#lastUs / 1000, ports.wallMs())
    }
    statistics.addTime(command, statistics.mayBlock[command] === 1 ? 0 : this.#lastUs)
    if (end > start && bytes[start] === MINUS) statistics.countFailure(command, bytes, start, end)
    const queue = this.#queues?.get(placeholder)
    if (queue === undefined) return
    this.#queues!.delete(placeholder)
    const hasRun = end > start && bytes[start] === ASTERISK && bytes[start + 1] !== MINUS
    if (hasRun) this.#countQueue(queue, bytes.subarray(start, end))
  }

  /** Called when local replies are replaced because they did not reach a quorum. */
  onReplaced(replies: readonly Buffer[]): void {
    for (const reply of replies)
      if (reply[0] === MINUS) this.#node.statistics.countErrorReply(reply, 0, reply.length)
  }

  /** Skips commands that were not forwarded, which ran locally and are already counted. */
  #countQueue(queue: readonly QueuedCommand[], reply: Buffer): void {
    const { statistics } = this.#node
    for (const { number, isForwardable } of queue) {
      if (!isForwardable) continue
      statistics.calls[number]!++
      statistics.addTime(number, this.#lastUs / queue.length)
    }
    if (!reply.includes('\n-')) return
    let at = reply.indexOf('\n') + 1
    try {
      for (const { number, isForwardable } of queue) {
        if (isForwardable && reply[at] === MINUS) statistics.countFailure(number, reply, at, reply.length)
        at = replyEnd(reply, at)
      }
    } catch {
      // The rest of a large reply is in later chunks.
    }
  }

  #grow(placeholder: number): void {
    const old = this.#commands
    this.#commands = new Int32Array(Math.max(INITIAL_CAPACITY, old.length * 2)).fill(-1)
    for (let earlier = Math.max(0, placeholder - old.length); earlier < placeholder; earlier++) {
      this.#commands[earlier & (this.#commands.length - 1)] = old[earlier & (old.length - 1)]!
    }
  }
}
