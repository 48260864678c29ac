/*
 * A client of a simulated mesh. It connects to one node, sets its consistency levels, sends requests with think time
 * between them, and reconnects to a random node when the connection fails.
 *
 * The caller chooses the operations. The client only records requests, replies and their timestamps.
 */
import type { Address } from '../../../gossip/index.ts'
import type { Wire } from '../../../src/transport/wires.ts'
import { encodeRequest, type Reply, ReplyParser } from '../../support/reply.ts'
import type { SimulatedWires } from '../../support/simulated-wires.ts'
import type { SimulatedWorld } from '../../support/simulated-world.ts'
import { type Operation, recordReply } from '../checkers/history.ts'
import { commandsOf, isWriteRequest } from '../checkers/request.ts'
import { CLIENTS_PORT } from './data-node.ts'

export { transactionOf } from '../checkers/request.ts'

export type Level = 'one' | 'quorum' | 'all'

export interface ClientOptions {
  readonly name: string
  readonly addresses: readonly Address[]
  readonly readLevel: Level
  /** QUORUM by default. */
  readonly writeLevel?: Level
  /** Send READONLY, so that replicas may serve the client's reads. */
  readonly isReadonly?: boolean
  /** Reconnect after every reply, as PHP clients do. Such a client also reaches nodes that have just restarted. */
  readonly reconnects?: boolean
  /**
   * Resend pending requests after reconnecting, recording each as a new operation. `ioredis` does this whenever a
   * connection closes, and has no request timeout. `redis-py` also drops the connection after a short timeout.
   */
  readonly resendsLike?: 'ioredis' | 'redis-py' | undefined
  /** Stop after this many writes with an unknown outcome. The linearizability search is exponential in their number. */
  readonly unknownWritesMax?: number
  /** While this returns true, the client stays connected but sends nothing. */
  readonly isPaused?: () => boolean
  readonly thinkMsMin: number
  readonly thinkMsMax: number
  /** Pipeline depth. The default is usually one request, occasionally a few. */
  readonly pipeline?: number
  /** Returns the next command and its arguments, with the key at index 1. For transactions see `transactionOf`. */
  next(random: () => number): readonly string[]
  /** Errors that depend on the data, and count as normal replies. */
  readonly isExpectedError?: (text: string) => boolean
  /** Called for each new connection, which has selected no database and watches no key. */
  readonly onConnect?: () => void
  /** Called for each request. `args` is the array that `next` returned, and the outcome is filled in later. */
  readonly onSend?: (operation: Operation) => void
}

const REQUEST_TIMEOUT_MS = 8000
/** ioredis waits until TCP keepalive ends the connection. */
const TIMEOUTS_MS = { ioredis: 30_000, 'redis-py': 3000 }
const CONNECT_TIMEOUT_MS = 1500
const RECONNECT_MS = 60
const PIPELINE_SHARE = 0.15
const PIPELINE_MAX = 4

export class DataClient {
  readonly name: string
  readonly history: Operation[]
  readonly errors: unknown[] = []
  isStopped = false
  readonly #world: SimulatedWorld
  readonly #options: ClientOptions
  readonly #process
  readonly #wires
  #wire: Wire | undefined
  #parser = new ReplyParser()
  #address = ''
  #isHandshakeDone = false
  #pending: Operation[] = []
  #toResend: (readonly string[])[] = []
  /** For each outstanding reply, whether it is the last one of its request. */
  #isFinalReply: boolean[] = []
  #connectionId = 0
  /** Writes that are in flight or have an unknown outcome. */
  #unansweredWrites = 0

  constructor(world: SimulatedWorld, wires: SimulatedWires, history: Operation[], options: ClientOptions) {
    this.#world = world
    this.#options = options
    this.name = options.name
    this.history = history
    this.#process = world.processAt(options.name)
    this.#wires = wires.wiresOf(this.#process, CLIENTS_PORT, true)
    this.#after(this.#thinkMs(), () => this.#connect())
  }

  /** True once the client has stopped and every request has completed or been abandoned. */
  get isDone(): boolean {
    return this.isStopped && this.#pending.length === 0
  }

  #thinkMs(): number {
    const { thinkMsMax, thinkMsMin } = this.#options
    return this.#process.rng.between(thinkMsMin, thinkMsMax)
  }

  #after(delayMs: number, run: () => void): void {
    this.#world.at(this.#world.nowMs + delayMs, run)
  }

  #connect(): void {
    if (this.isStopped) return
    const { addresses } = this.#options
    const connectionId = ++this.#connectionId
    this.#address = addresses[this.#process.rng.below(addresses.length)]!
    this.#parser = new ReplyParser()
    this.#isHandshakeDone = false
    const isCurrent = (): boolean => connectionId === this.#connectionId
    this.#wire = this.#wires.dial(this.#address, {
      onOpen: () => {
        if (isCurrent()) this.#sendHandshake()
      },
      onBytes: (chunk) => {
        if (isCurrent()) this.#onBytes(Buffer.from(chunk))
      },
      onDrain() {},
      onClosed: (end) => {
        if (!isCurrent()) return
        // A crashed process resets its connections, so only an orderly close fences the pending writes.
        if (end === 'closed') for (const operation of this.#pending) operation.fencedMs = this.#world.nowMs
        this.#reconnect()
      },
    })
    this.#after(CONNECT_TIMEOUT_MS, () => {
      if (isCurrent() && !this.#isHandshakeDone) this.#reconnect()
    })
  }

  #sendHandshake(): void {
    const { onConnect, readLevel, writeLevel = 'quorum' } = this.#options
    const args = ['MESH', 'CONSISTENCY', 'READ', readLevel, 'WRITE', writeLevel]
    onConnect?.()
    this.#isFinalReply = []
    this.#wire!.write(this.#encode(this.#options.isReadonly === true ? [['READONLY'], args] : [args]))
  }

  #encode(commands: readonly (readonly string[])[]): Buffer {
    this.#isFinalReply.push(...commands.map((_, at) => at === commands.length - 1))
    return Buffer.concat(commands.map((args) => encodeRequest(args)))
  }

  /** Drops the connection and schedules a new one. Pending requests keep an unknown outcome. */
  #reconnect(): void {
    this.#connectionId++
    this.#wire?.close()
    this.#wire = undefined
    if (this.#options.resendsLike !== undefined) this.#toResend.push(...this.#pending.map(({ args }) => args))
    this.#pending = []
    this.#after(RECONNECT_MS, () => this.#connect())
  }

  #onBytes(chunk: Buffer): void {
    this.#parser.feed(chunk)
    for (let reply = this.#nextReply(); reply !== undefined; reply = this.#nextReply()) {
      if (this.#isFinalReply.shift() === false) continue
      if (!this.#isHandshakeDone) {
        // A node that has restarted from its disk refuses all clients while it waits for the other nodes.
        if (reply.type === 'error' && String(reply.value).startsWith('LOADING ')) return this.#reconnect()
        this.#isHandshakeDone = true
        if (reply.type === 'error') this.errors.push(new Error(`greeted with ${reply.value as string}`))
        this.#after(this.#thinkMs(), () => this.#request())
        continue
      }
      const operation = this.#pending.shift()
      try {
        if (operation === undefined) throw new Error('a reply to nothing')
        recordReply(operation, reply, this.#world.nowMs, this.#options.isExpectedError)
        if (operation.isWrite && operation.outcome !== 'open') this.#unansweredWrites--
      } catch (error) {
        this.errors.push(error)
      }
      if (this.#pending.length === 0 && this.#options.reconnects) return this.#reconnect()
      if (this.#pending.length === 0) this.#after(this.#thinkMs(), () => this.#request())
    }
  }

  #nextReply(): Reply | undefined {
    try {
      return this.#parser.next()
    } catch (error) {
      this.errors.push(error)
      this.#reconnect()
      return undefined
    }
  }

  #request(): void {
    // Requests left over from a closed connection are sent on the next one, once its consistency levels are set.
    if (this.isStopped || !this.#isHandshakeDone || this.#wire === undefined || this.#pending.length > 0)
      return
    const { isPaused, resendsLike, unknownWritesMax } = this.#options
    if (isPaused?.()) return this.#after(this.#thinkMs(), () => this.#request())
    this.isStopped = this.#unansweredWrites >= (unknownWritesMax ?? Number.POSITIVE_INFINITY)
    if (this.isStopped) return
    const batch = this.#toResend.length > 0 ? this.#toResend.splice(0) : this.#nextRequests()
    const requests = batch.map((args) => this.#begin(args))
    const connectionId = this.#connectionId
    const last = this.#pending.at(-1)!
    this.#wire.write(Buffer.concat(requests))
    this.#after(resendsLike === undefined ? REQUEST_TIMEOUT_MS : TIMEOUTS_MS[resendsLike], () => {
      if (connectionId === this.#connectionId && this.#pending.includes(last)) this.#reconnect()
    })
  }

  #nextRequests(): (readonly string[])[] {
    const { rng } = this.#process
    const count = this.#options.pipeline ?? (rng.chance(PIPELINE_SHARE) ? 1 + rng.below(PIPELINE_MAX) : 1)
    return Array.from({ length: count }, () => this.#options.next(() => rng.random()))
  }

  #begin(args: readonly string[]): Buffer {
    const isWrite = isWriteRequest(args)
    const operation: Operation = {
      client: this.name,
      args,
      key: args[1]!,
      isWrite,
      isOrdered: isWrite || this.#options.readLevel !== 'one',
      invokedMs: this.#world.nowMs,
      returnedMs: Number.POSITIVE_INFINITY,
      outcome: 'open',
      reply: undefined,
      node: this.#address,
    }
    if (isWrite) this.#unansweredWrites++
    this.history.push(operation)
    this.#pending.push(operation)
    this.#options.onSend?.(operation)
    return this.#encode(commandsOf(args))
  }
}
