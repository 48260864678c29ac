/*
 * A client of a simulated mesh. It connects to one node, sets its consistency levels, sends requests with think time
 * between them, and reconnects to a random node when the connection fails.
 *
 * The caller chooses the operations. The client only records requests, replies and their timestamps.
 */
import type { Address } from '../../gossip/index.ts'
import type { Wire } from '../../src/transport/wires.ts'
import { encodeRequest, type Reply, ReplyParser } from '../support/reply.ts'
import type { SimulatedWires } from '../support/simulated-wires.ts'
import type { SimulatedWorld } from '../support/simulated-world.ts'
import { CLIENTS_PORT } from './data-node.ts'
import { conclude, type Operation } from './history.ts'

export interface ClientOptions {
  readonly name: string
  readonly addresses: readonly Address[]
  readonly readLevel: 'one' | 'quorum' | 'all'
  /** Send READONLY, so that replicas may serve the client's reads. */
  readonly isReadonly?: boolean
  /** Reconnect after every reply, as PHP clients do. Such a client also reaches nodes that have just restarted. */
  readonly reconnects?: boolean
  /**
   * Resend pending requests after reconnecting, recording each as a new operation. `ioredis` does this whenever a
   * connection closes, and has no request timeout. `redis-py` also drops the connection after a short timeout.
   */
  readonly resendsLike?: 'ioredis' | 'redis-py' | undefined
  readonly thinkMsMin: number
  readonly thinkMsMax: number
  /** Pipeline depth. The default is usually one request, occasionally a few. */
  readonly pipeline?: number
  /** Returns the next command and its arguments, with the key at index 1. For transactions see `transactionOf`. */
  next(draw: () => number): readonly string[]
}

const READS: ReadonlySet<string> = new Set([
  'GET',
  'HGET',
  'SMEMBERS',
  'LRANGE',
  'XRANGE',
  'LLEN',
  'MGET',
  'EVAL_RO',
  'MULTI',
  'EXEC',
])
const PATIENCE_MS = 8000
/** ioredis waits until TCP keepalive ends the connection. */
const TIMEOUTS_MS = { ioredis: 30_000, 'redis-py': 3000 }
const CONNECT_MS = 1500
const RECONNECT_MS = 60
const PIPELINE_SHARE = 0.15
const PIPELINE_MAX = 4

/** Represents a transaction as one request whose elements are complete commands. Its reply is the EXEC reply. */
export function transactionOf(commands: readonly string[]): string[] {
  return ['MULTI', ...commands, 'EXEC']
}

function commandsOf(words: readonly string[]): readonly (readonly string[])[] {
  return words[0] === 'MULTI' ? words.map((command) => command.split(' ')) : [words]
}

export class DataClient {
  readonly name: string
  readonly history: Operation[]
  readonly defects: unknown[] = []
  isStopped = false
  readonly #world: SimulatedWorld
  readonly #options: ClientOptions
  readonly #life
  readonly #wires
  #wire: Wire | undefined
  #parser = new ReplyParser()
  #address = ''
  #isGreeted = false
  #waiting: Operation[] = []
  #toResend: (readonly string[])[] = []
  /** For each outstanding reply, whether it is the last one of its request. */
  #areLast: boolean[] = []
  #serial = 0

  constructor(world: SimulatedWorld, wires: SimulatedWires, history: Operation[], options: ClientOptions) {
    this.#world = world
    this.#options = options
    this.name = options.name
    this.history = history
    this.#life = world.lifeAt(options.name)
    this.#wires = wires.wiresOf(this.#life, CLIENTS_PORT, true)
    this.#after(this.#thinkMs(), () => this.#connect())
  }

  /** True once the client has stopped and every request has completed or been abandoned. */
  get isDone(): boolean {
    return this.isStopped && this.#waiting.length === 0
  }

  #thinkMs(): number {
    const { thinkMsMax, thinkMsMin } = this.#options
    return this.#life.rng.between(thinkMsMin, thinkMsMax)
  }

  #after(delayMs: number, run: () => void): void {
    this.#world.at(this.#world.nowMs + delayMs, run)
  }

  #connect(): void {
    if (this.isStopped) return
    const { addresses } = this.#options
    const serial = ++this.#serial
    this.#address = addresses[this.#life.rng.below(addresses.length)]!
    this.#parser = new ReplyParser()
    this.#isGreeted = false
    const isCurrent = (): boolean => serial === this.#serial
    this.#wire = this.#wires.dial(this.#address, {
      onOpen: () => {
        if (isCurrent()) this.#greet()
      },
      onBytes: (chunk) => {
        if (isCurrent()) this.#onBytes(Buffer.from(chunk))
      },
      onDrain() {},
      onClosed: (end) => {
        if (!isCurrent()) return
        // A crashed process resets its connections, so only an orderly close fences the pending writes.
        if (end === 'closed') for (const operation of this.#waiting) operation.fencedMs = this.#world.nowMs
        this.#giveUp()
      },
    })
    this.#after(CONNECT_MS, () => {
      if (isCurrent() && !this.#isGreeted) this.#giveUp()
    })
  }

  #greet(): void {
    const words = ['MESH', 'CONSISTENCY', 'READ', this.#options.readLevel, 'WRITE', 'quorum']
    this.#areLast = []
    this.#wire!.write(this.#encode(this.#options.isReadonly === true ? [['READONLY'], words] : [words]))
  }

  #encode(commands: readonly (readonly string[])[]): Buffer {
    this.#areLast.push(...commands.map((_, at) => at === commands.length - 1))
    return Buffer.concat(commands.map((words) => encodeRequest(words)))
  }

  /** Drops the connection and schedules a new one. Pending requests keep an unknown outcome. */
  #giveUp(): void {
    this.#serial++
    this.#wire?.close()
    this.#wire = undefined
    if (this.#options.resendsLike !== undefined)
      this.#toResend.push(...this.#waiting.map(({ words }) => words))
    this.#waiting = []
    this.#after(RECONNECT_MS, () => this.#connect())
  }

  #onBytes(chunk: Buffer): void {
    this.#parser.feed(chunk)
    for (let reply = this.#nextReply(); reply !== undefined; reply = this.#nextReply()) {
      if (this.#areLast.shift() === false) continue
      if (!this.#isGreeted) {
        // A node that has restarted from its disk refuses all clients while it waits for the other nodes.
        if (reply.type === 'error' && String(reply.value).startsWith('LOADING ')) return this.#giveUp()
        this.#isGreeted = true
        if (reply.type === 'error') this.defects.push(new Error(`greeted with ${reply.value as string}`))
        this.#after(this.#thinkMs(), () => this.#request())
        continue
      }
      const operation = this.#waiting.shift()
      try {
        if (operation === undefined) throw new Error('a reply to nothing')
        conclude(operation, reply, this.#world.nowMs)
      } catch (error) {
        this.defects.push(error)
      }
      if (this.#waiting.length === 0 && this.#options.reconnects) return this.#giveUp()
      if (this.#waiting.length === 0) this.#after(this.#thinkMs(), () => this.#request())
    }
  }

  #nextReply(): Reply | undefined {
    try {
      return this.#parser.next()
    } catch (error) {
      this.defects.push(error)
      this.#giveUp()
      return undefined
    }
  }

  #request(): void {
    // Requests left over from a closed connection are sent on the next one, once its consistency levels are set.
    if (this.isStopped || !this.#isGreeted || this.#wire === undefined || this.#waiting.length > 0) return
    const { resendsLike } = this.#options
    const batch = this.#toResend.length > 0 ? this.#toResend.splice(0) : this.#nextRequests()
    const requests = batch.map((words) => this.#begin(words))
    const serial = this.#serial
    const last = this.#waiting.at(-1)!
    this.#wire.write(Buffer.concat(requests))
    this.#after(resendsLike === undefined ? PATIENCE_MS : TIMEOUTS_MS[resendsLike], () => {
      if (serial === this.#serial && this.#waiting.includes(last)) this.#giveUp()
    })
  }

  #nextRequests(): (readonly string[])[] {
    const { rng } = this.#life
    const count = this.#options.pipeline ?? (rng.chance(PIPELINE_SHARE) ? 1 + rng.below(PIPELINE_MAX) : 1)
    return Array.from({ length: count }, () => this.#options.next(() => rng.random()))
  }

  #begin(words: readonly string[]): Buffer {
    const isWrite = commandsOf(words).some(([name]) => !READS.has(name!))
    const operation: Operation = {
      client: this.name,
      words,
      key: words[1]!,
      isWrite,
      isOrdered: isWrite || this.#options.readLevel !== 'one',
      invokedMs: this.#world.nowMs,
      returnedMs: Number.POSITIVE_INFINITY,
      outcome: 'open',
      reply: undefined,
      node: this.#address,
    }
    this.history.push(operation)
    this.#waiting.push(operation)
    return this.#encode(commandsOf(words))
  }
}
