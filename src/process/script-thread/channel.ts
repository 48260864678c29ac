/**
 * Script channel [Adapter]: shared memory through which the main thread and the worker take turns: a call, its reply, the next
 * call. A message through the event loop would cost some 40 microseconds for each command of a script.
 *
 *   i32 whose turn | i32 tag | i32 length | i32 1 = interrupted | i32 sleeps | bytes (longer ones go through a message port)
 */
import type { MessagePort } from 'node:worker_threads'
import { Args } from '../../../resp/index.ts'

export const WORKER = 0
export const MAIN = 1
type Side = typeof WORKER | typeof MAIN

/** Tags of the worker's messages, besides the numbers of HOST_CALLS. */
export const ENDED = -1
export const ENDED_WITH_COUNTED_ERROR = -2
/** The worker has seen the flag and asks for the error text. */
export const WHY_INTERRUPTED = -3
/** Tags of the main thread's messages. */
export const REPLY = 0
export const INTERRUPTION = 1

const [TURN, TAG, LENGTH, IS_INTERRUPTED, SLEEPS] = [0, 1, 2, 3, 4]
const HEAD_BYTES = 20
export const CHANNEL_BYTES = 256 * 1024
/** About 20 microseconds. Most replies come sooner, and waking a thread that sleeps takes longer. */
const SPINS = 2000
/**
 * Without a free core, a side that spins only keeps the other one from running. So after this many sleeps in a row both sides
 * stop spinning. They try again together, because a spin seldom outlasts the waking of the other side.
 */
const VAIN_SPINS_MAX = 8
const SLEEPS_PER_TRY = 1024

export class ScriptChannel {
  readonly #side: Side
  readonly #head: Int32Array<SharedArrayBuffer>
  readonly #bytes: Buffer
  readonly #port: MessagePort

  constructor(side: Side, memory: SharedArrayBuffer, port: MessagePort) {
    this.#side = side
    this.#head = new Int32Array(memory, 0, HEAD_BYTES / 4)
    this.#bytes = Buffer.from(memory, HEAD_BYTES)
    this.#port = port
  }

  get tag(): number {
    return this.#head[TAG]!
  }

  get isInterrupted(): boolean {
    return Atomics.load(this.#head, IS_INTERRUPTED) === 1
  }

  interrupt(): void {
    Atomics.store(this.#head, IS_INTERRUPTED, 1)
  }

  /** Before a job: the worker has the first turn. */
  reset(): void {
    this.#head.fill(0)
  }

  /** Gives the turn to the other side. */
  send(tag: number, bytes: Uint8Array): void {
    const head = this.#head
    if (bytes.length <= this.#bytes.length) this.#bytes.set(bytes)
    else {
      const copy = new Uint8Array(bytes)
      this.#port.postMessage(copy, [copy.buffer])
    }
    head[TAG] = tag
    head[LENGTH] = Math.min(bytes.length, CHANNEL_BYTES)
    Atomics.store(head, TURN, 1 - this.#side)
    Atomics.notify(head, TURN)
  }

  /** Call once in each turn. The bytes are valid until `send`. */
  receive(): Buffer {
    const length = this.#head[LENGTH]!
    if (length <= this.#bytes.length) return this.#bytes.subarray(0, length)
    const { receiveMessageOnPort } = process.getBuiltinModule('node:worker_threads')
    return bufferOver(receiveMessageOnPort(this.#port)!.message)
  }

  /** Blocks the thread. False: the turn has not come. */
  waitForTurn(timeoutMs: number): boolean {
    // The other side may have run in place of this one, so this says nothing about a free core.
    if (this.#hasTurn()) return true
    const head = this.#head
    for (let spins = head[SLEEPS]! < VAIN_SPINS_MAX ? SPINS : 0; spins > 0; spins--) {
      if (!this.#hasTurn()) continue
      head[SLEEPS] = 0
      return true
    }
    head[SLEEPS] = (head[SLEEPS]! + 1) % SLEEPS_PER_TRY
    Atomics.wait(head, TURN, 1 - this.#side, timeoutMs)
    return this.#hasTurn()
  }

  #hasTurn(): boolean {
    return Atomics.load(this.#head, TURN) === this.#side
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
