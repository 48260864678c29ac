/**
 * Reply tally [Machine]: the statistics of one client's requests that other nodes run. They count at the node of the client, as
 * with one Redis. Dispatch counts the call; its time and its error are counted here, when the reply fills its place.
 *
 * The time runs until the reply is here. One request at a time is timed. Those that are under way with it get the last time
 * that was measured, so a pipeline costs two readings of the clock. As in Redis, the wait of a blocked client does not count.
 */
import { type Connection, replyEnd } from '../../resp/index.ts'
import type { NodeState } from './node-state.ts'
import type { Session } from './session.ts'
import type { QueuedRow } from './transaction.ts'

const MINUS = 45
const ASTERISK = 42
const PLACES_MIN = 4

export class ReplyTally {
  readonly #node: NodeState
  readonly #session: Session
  readonly #connection: Connection
  /** Place p uses index p & (length - 1): the number of its command, or -1. */
  #commands = new Int32Array(PLACES_MIN).fill(-1)
  /** By the place of an EXEC: its queue. */
  #queues: Map<number, readonly QueuedRow[]> | null = null
  #timedPlace = -1
  #startUs = 0
  /** A whole number: V8 would allocate a fraction for each reply. */
  #lastUs = 0

  constructor(node: NodeState, session: Session, connection: Connection) {
    this.#node = node
    this.#session = session
    this.#connection = connection
  }

  /** `isForReply`: the place gets a reply, and does not only hold back one that is written already. */
  onReserved(place: number, isForReply: boolean): void {
    if (this.#connection.pending.count > this.#commands.length) this.#grow(place)
    const { routedCommand, transaction } = this.#session
    const command = isForReply ? routedCommand : -1
    this.#commands[place & (this.#commands.length - 1)] = command
    if (command === -1) return
    if (transaction !== null) (this.#queues ??= new Map()).set(place, transaction.rows.slice())
    if (this.#timedPlace !== -1 || this.#node.statistics.mayBlock[command] === 1) return
    this.#timedPlace = place
    this.#startUs = this.#node.ports.monotonicUs()
  }

  /** The reply begins at `start`. Of a reply in pieces, these are the bytes of the first one. */
  onFilled(place: number, bytes: Buffer, start: number, end: number): void {
    const command = this.#commands[place & (this.#commands.length - 1)]!
    if (command === -1) return
    const { latency, ports, statistics } = this.#node
    if (place === this.#timedPlace) {
      this.#timedPlace = -1
      this.#lastUs = Math.round(ports.monotonicUs() - this.#startUs)
      if (this.#lastUs > 1000) latency.sample('command', this.#lastUs / 1000, ports.wallMs())
    }
    statistics.addTime(command, statistics.mayBlock[command] === 1 ? 0 : this.#lastUs)
    if (end > start && bytes[start] === MINUS) statistics.countFailure(command, bytes, start, end)
    const queue = this.#queues?.get(place)
    if (queue === undefined) return
    this.#queues!.delete(place)
    const hasRun = end > start && bytes[start] === ASTERISK && bytes[start + 1] !== MINUS
    if (hasRun) this.#countQueue(queue, bytes.subarray(start, end))
  }

  /** Replies of this node were not confirmed by the other owners. */
  onReplaced(replies: readonly Buffer[]): void {
    for (const reply of replies)
      if (reply[0] === MINUS) this.#node.statistics.countErrorReply(reply, 0, reply.length)
  }

  /** Commands that do not travel have run at this node, and are counted already. */
  #countQueue(queue: readonly QueuedRow[], reply: Buffer): void {
    const { statistics } = this.#node
    for (const { number, travels } of queue) {
      if (!travels) continue
      statistics.calls[number]!++
      statistics.addTime(number, this.#lastUs / queue.length)
    }
    if (!reply.includes('\n-')) return
    let at = reply.indexOf('\n') + 1
    try {
      for (const { number, travels } of queue) {
        if (travels && reply[at] === MINUS) statistics.countFailure(number, reply, at, reply.length)
        at = replyEnd(reply, at)
      }
    } catch {
      // The rest of a long reply is in other pieces.
    }
  }

  #grow(place: number): void {
    const old = this.#commands
    this.#commands = new Int32Array(old.length * 2).fill(-1)
    for (let earlier = Math.max(0, place - old.length); earlier < place; earlier++) {
      this.#commands[earlier & (this.#commands.length - 1)] = old[earlier & (old.length - 1)]!
    }
  }
}
