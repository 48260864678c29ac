/**
 * A shared-memory channel on which the script worker and the main thread alternate between calls and replies. Passing
 * messages through the event loop would cost about 40 microseconds per script command.
 *
 *   i32 whose turn | i32 tag | i32 length | i32 interrupted flag | i32 sleep count | payload
 *
 * Payloads that do not fit are sent through a message port.
 */
import type { MessagePort } from 'node:worker_threads'
import { Args } from '../../../resp/index.ts'

export const WORKER = 0
export const MAIN = 1
type Side = typeof WORKER | typeof MAIN

/** Tags of the worker's messages. Non-negative tags are indexes into HOST_CALLS. */
export const ENDED = -1
/** The script failed with an error that INFO errorstats has already counted. */
export const ENDED_WITH_COUNTED_ERROR = -2
/** The worker saw the interrupted flag and requests the error message. */
export const GET_INTERRUPT_REASON = -3
/** Tags of the main thread's messages. */
export const REPLY = 0
export const INTERRUPTION = 1

const TURN = 0
const TAG = 1
const LENGTH = 2
const IS_INTERRUPTED = 3
const SLEEPS = 4
const HEADER_BYTES = 20
export const CHANNEL_BYTES = 256 * 1024
/** About 20 microseconds of spinning. Most replies arrive sooner, and waking a sleeping thread takes longer. */
const SPINS = 2000
/**
 * Without a free core, spinning only keeps the other thread from running, so both sides stop after this many
 * consecutive sleeps. They resume spinning together, because a spin rarely lasts long enough for a sleeping thread to
 * wake up.
 */
const FAILED_SPINS_MAX = 8
const SLEEPS_PER_TRY = 1024

export class ScriptChannel {
  readonly #side: Side
  readonly #header: Int32Array<SharedArrayBuffer>
  readonly #bytes: Buffer
  readonly #port: MessagePort

  constructor(side: Side, memory: SharedArrayBuffer, port: MessagePort) {
    this.#side = side
    this.#header = new Int32Array(memory, 0, HEADER_BYTES / 4)
    this.#bytes = Buffer.from(memory, HEADER_BYTES)
    this.#port = port
  }

  get tag(): number {
    return this.#header[TAG]!
  }

  get isInterrupted(): boolean {
    return Atomics.load(this.#header, IS_INTERRUPTED) === 1
  }

  interrupt(): void {
    Atomics.store(this.#header, IS_INTERRUPTED, 1)
  }

  /** Resets the channel for a new job. The worker has the first turn. */
  reset(): void {
    this.#header.fill(0)
  }

  /** Sends a message and passes the turn to the other side. */
  send(tag: number, bytes: Uint8Array): void {
    const header = this.#header
    if (bytes.length <= this.#bytes.length) this.#bytes.set(bytes)
    else {
      const copy = new Uint8Array(bytes)
      this.#port.postMessage(copy, [copy.buffer])
    }
    header[TAG] = tag
    header[LENGTH] = Math.min(bytes.length, CHANNEL_BYTES)
    Atomics.store(header, TURN, 1 - this.#side)
    Atomics.notify(header, TURN)
  }

  /** Call once in each turn. The bytes are valid until `send`. */
  receive(): Buffer {
    const length = this.#header[LENGTH]!
    if (length <= this.#bytes.length) return this.#bytes.subarray(0, length)
    const { receiveMessageOnPort } = process.getBuiltinModule('node:worker_threads')
    return bufferOver(receiveMessageOnPort(this.#port)!.message)
  }

  /** Blocks until it is this side's turn. Returns false if the wait ended before that. */
  waitForTurn(timeoutMs: number): boolean {
    // Do not reset the sleep count: the other thread may have preempted this one, so this does not indicate a free
    // core.
    if (this.#hasTurn()) return true
    const header = this.#header
    for (let spins = header[SLEEPS]! < FAILED_SPINS_MAX ? SPINS : 0; spins > 0; spins--) {
      if (!this.#hasTurn()) continue
      header[SLEEPS] = 0
      return true
    }
    header[SLEEPS] = (header[SLEEPS]! + 1) % SLEEPS_PER_TRY
    Atomics.wait(header, TURN, 1 - this.#side, timeoutMs)
    return this.#hasTurn()
  }

  #hasTurn(): boolean {
    return Atomics.load(this.#header, TURN) === this.#side
  }
}

export function bufferOver(bytes: Uint8Array): Buffer {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
}

/** { u32 length | bytes }* */
export function encodeArgs(args: Args): Buffer {
  let length = 0
  for (let i = 0; i < args.count; i++) length += 4 + args.length(i)
  const bytes = Buffer.allocUnsafe(length)
  for (let i = 0, at = 0; i < args.count; i++) {
    at = bytes.writeUInt32LE(args.length(i), at)
    at += args.bytes.copy(bytes, at, args.starts[i], args.ends[i])
  }
  return bytes
}

export function decodeArgs(bytes: Buffer): Args {
  const args = new Args()
  args.bytes = bytes
  args.requestEnd = bytes.length
  for (let at = 0; at < bytes.length; at = args.ends[args.count - 1]!)
    args.push(at + 4, at + 4 + bytes.readUInt32LE(at))
  return args
}
