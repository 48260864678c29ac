/*
 * One ioredis client for each node, with the default options. Requests take turns among the clients that are connected.
 *
 * By default, ioredis sends unanswered requests again after it has reconnected, so a write can be applied more than once.
 * The outcome of a request says how often that may have happened.
 */
import { Redis, type RedisOptions, ReplyError } from 'ioredis'
import { eventually } from '../../support/eventually.ts'

/** Once this many requests wait for a node, as they do when it is paused, further ones go to the other nodes. */
const IN_FLIGHT_PER_NODE_MAX = 2000
const CONNECT_TIMEOUT_MS = 30_000
/** ioredis gives up on a request after 20 attempts to reconnect, which take about 80 s. */
const DRAIN_TIMEOUT_MS = 120_000
/** These errors promise that the request had no effect. */
const REFUSALS: readonly string[] = ['CLUSTERDOWN', 'LOADING', 'NOREPLICAS', 'OOM', 'TRYAGAIN']

export type ClientEndpoint = Pick<RedisOptions, 'host' | 'password' | 'port' | 'tls'>

export interface Outcome {
  readonly reply?: unknown
  /** The code of an error reply, such as `OOM`, or `no-reply`. Undefined if the request was acknowledged. */
  readonly error?: string
  /** The attempts that were neither acknowledged nor refused. Each of them may have taken effect. */
  readonly unknownAttempts: number
}

interface Client {
  readonly redis: Redis
  /** The requests in flight, each by the function that fails it. */
  readonly inFlight: Set<(error: Error) => void>
  connectCount: number
}

export class Clients {
  /** By error code. */
  readonly errorCounts: Record<string, number> = {}
  #clients: readonly Client[] = []
  #turn = 0

  constructor(endpoints: readonly ClientEndpoint[]) {
    for (const endpoint of endpoints) this.add(endpoint)
  }

  /** Returns a function that removes the client again, for a node that will not return. Its open requests get `no-reply`. */
  add(endpoint: ClientEndpoint): () => void {
    const client: Client = { redis: new Redis(endpoint), inFlight: new Set(), connectCount: 0 }
    client.redis.on('ready', () => client.connectCount++)
    // Connection errors are expected, and ioredis reconnects by itself.
    client.redis.on('error', () => {})
    this.#clients = [...this.#clients, client]
    return () => {
      this.#clients = this.#clients.filter((other) => other !== client)
      client.redis.disconnect()
      // A client that was waiting to reconnect never settles its requests.
      for (const fail of client.inFlight) fail(new Error('the client was removed'))
    }
  }

  get hasCapacity(): boolean {
    return this.#clients.some(isAvailable)
  }

  /** Requires `hasCapacity`. Never rejects. */
  async send([command, ...args]: readonly string[]): Promise<Outcome> {
    const available = this.#clients.filter(isAvailable)
    const client = available[this.#turn++ % available.length]!
    const connectCountBefore = client.connectCount
    const resendCount = (): number => client.connectCount - connectCountBefore
    const { promise, reject, resolve } = Promise.withResolvers()
    client.inFlight.add(reject)
    client.redis.call(command!, ...args).then(resolve, reject)
    try {
      return { reply: await promise, unknownAttempts: resendCount() }
    } catch (failure) {
      const error = failure instanceof ReplyError ? (failure as Error).message.split(' ', 1)[0]! : 'no-reply'
      this.errorCounts[error] = (this.errorCounts[error] ?? 0) + 1
      return { error, unknownAttempts: resendCount() + (REFUSALS.includes(error) ? 0 : 1) }
    } finally {
      client.inFlight.delete(reject)
    }
  }

  connected(): Promise<void> {
    return eventually(
      'all clients have connected',
      () => this.#clients.every(isAvailable),
      CONNECT_TIMEOUT_MS,
    )
  }

  drained(): Promise<void> {
    const isDrained = (): boolean => this.#clients.every(({ inFlight }) => inFlight.size === 0)
    return eventually('all requests have completed', isDrained, DRAIN_TIMEOUT_MS)
  }

  /** Makes further reads linearizable, until a client reconnects. */
  async readAtQuorum(): Promise<void> {
    const available = this.#clients.filter(isAvailable)
    await Promise.all(available.map(({ redis }) => redis.call('MESH', 'CONSISTENCY', 'READ', 'quorum')))
  }

  close(): void {
    for (const { redis } of this.#clients) redis.disconnect()
  }
}

function isAvailable({ inFlight, redis }: Client): boolean {
  return redis.status === 'ready' && inFlight.size < IN_FLIGHT_PER_NODE_MAX
}
