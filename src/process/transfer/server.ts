/**
 * The client that import and export use for a Redis server or a mesh. It reconnects automatically and retries requests
 * on transient errors.
 */
import { once } from 'node:events'
import net from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { joinAddress } from '../../../gossip/index.ts'
import {
  type Argument,
  type ByteRange,
  type Client,
  connect,
  type EncodedRequests,
  type Reply,
  ReplyError,
} from '../../../resp/index.ts'
import type { Config } from '../../config/index.ts'
import { connectTls, UntrustedNode } from '../../transport/tls-client.ts'

export type Request = readonly (Argument | ByteRange)[]

/** Aborts a transfer. The message states the cause and how to fix it. */
export class TransferError extends Error {}

export interface Address {
  readonly host: string
  readonly port: number
  /** Arguments for AUTH, which is skipped if there are none. */
  readonly credentials: readonly Argument[]
  /** Configuration with the tls-* directives, or undefined for plain TCP. */
  readonly tls: Config | undefined
}

/** Longer than a failover of Redis Sentinel, Redis Cluster or a mesh takes with their defaults. */
const OUTAGE_MS_MAX = 60_000
export const RETRY_MS = 200
const CONNECT_TIMEOUT_MS = 5000
const PRIMARY_CONNECT_TIMEOUT_MS = 500
const CONCURRENCY_MAX = 4
/** DUMP and RESTORE of the largest values take many seconds. */
const DEADLINE_MS = 60_000
/** NOREPLY is generated locally when a request's connection is lost. */
const TRANSIENT_ERROR = /^(?:NOREPLY|TIMEOUT|TRYAGAIN|CLUSTERDOWN|NOREPLICAS|LOADING|BUSY|MASTERDOWN) /

export function isTransientError(reply: Reply): boolean {
  return reply instanceof ReplyError && TRANSIENT_ERROR.test(reply.message)
}

export async function openSocket(
  { host, port, tls }: Address,
  timeoutMs = CONNECT_TIMEOUT_MS,
): Promise<net.Socket> {
  const signal = AbortSignal.timeout(timeoutMs)
  if (tls !== undefined) return (await connectTls(tls, host, port, signal)).setNoDelay()
  const socket = net.connect({ host, port, noDelay: true })
  await once(socket, 'connect', { signal }).catch((error) => {
    socket.destroy()
    throw error
  })
  return socket
}

export async function openClient(address: Address, timeoutMs = CONNECT_TIMEOUT_MS): Promise<Client> {
  const client = await connect({
    ...address,
    socket: await openSocket(address, timeoutMs),
    deadlineMs: DEADLINE_MS,
  })
  // Scanning all keys must not affect eviction order. Older servers reject NO-TOUCH, which is ignored.
  const [reply] = await client.pipeline([loginOf(address), ['CLIENT', 'NO-TOUCH', 'ON']])
  if (!(reply instanceof ReplyError)) return client
  client.destroy(reply)
  throw isTransientError(reply)
    ? reply
    : new TransferError(`${nameOf(address)} refuses the login: ${withPasswordAdvice(reply.message)}`)
}

export function withPasswordAdvice(error: string): string {
  if (!error.startsWith('NOAUTH')) return error
  return `${error} Pass the password of the mesh with --config FILE or -a, and that of an import source in its URL.`
}

/** Without credentials, PING reveals whether the server requires a password. */
export function loginOf({ credentials }: Address): Request {
  return credentials.length === 0 ? ['PING'] : ['AUTH', ...credentials]
}

export function nameOf({ host, port }: Address): string {
  return joinAddress(host, port)
}

/**
 * Forwarding every key costs about a third of the throughput, so this connects directly to the primary if there is only
 * one and it is reachable. Checking its node id verifies that the announced address leads to the same node from here.
 */
async function openPrimary(address: Address): Promise<Client> {
  const entry = await openClient(address)
  const [ranges, entryId] = await entry.pipeline([
    ['CLUSTER', 'SLOTS'],
    ['CLUSTER', 'MYID'],
  ])
  const primaries = Array.isArray(ranges) ? ranges.map((range) => (range as Reply[][])[2]!.map(String)) : []
  const [host, port, id] = primaries[0] ?? []
  if (id === undefined || id === String(entryId) || primaries.some((node) => node[2] !== id)) return entry
  const primary = await openClient(
    { ...address, host: host!, port: Number(port) },
    PRIMARY_CONNECT_TIMEOUT_MS,
  ).catch(() => undefined)
  const isFound = String(await primary?.call('CLUSTER', 'MYID').catch(() => '')) === id
  const [used, unused] = isFound ? [primary!, entry] : [entry, primary]
  unused?.destroy(new Error('the connection is not needed'))
  return used
}

export class Server {
  /** Display name. */
  name: string
  #open: () => Promise<Client>
  #client: Promise<Client> | undefined
  #hasReplied = false
  #isClosed = false

  constructor(name: string, open: () => Promise<Client>) {
    this.name = name
    this.#open = open
  }

  static at(address: Address): Server {
    return new Server(nameOf(address), () => openClient(address))
  }

  static ofMesh(address: Address): Server {
    return new Server(nameOf(address), () => openPrimary(address))
  }

  /** Switches to another address after a failover. */
  moveTo(address: Address): void {
    this.name = nameOf(address)
    this.#open = () => openClient(address)
    this.#disconnect()
  }

  /**
   * Sends the requests without retrying. If the connection is lost, each gets a NOREPLY error and its outcome is
   * unknown.
   */
  async sendOnce(requests: readonly Request[] | EncodedRequests): Promise<Reply[]> {
    if (this.#isClosed) throw new TransferError('the transfer has ended')
    const client = (this.#client ??= this.#open())
    try {
      const opened = await client
      // The login has been answered, so any later failure is an outage and not a wrong address.
      this.#hasReplied = true
      return await opened.pipeline(requests)
    } catch (error) {
      if (this.#client === client) this.#disconnect()
      const { message } = error as Error
      if (error instanceof TransferError || error instanceof UntrustedNode) throw new TransferError(message)
      if (!this.#hasReplied && !isTransientError(error as ReplyError))
        throw new TransferError(
          `cannot reach ${this.name} (${message}): check its address, and whether it needs TLS`,
        )
      return Array.from({ length: requests.length }, () => new ReplyError(`NOREPLY ${message}`))
    }
  }

  /** Retries on transient errors, so the requests must be idempotent. Other errors are returned as replies. */
  async send(requests: readonly Request[] | EncodedRequests): Promise<Reply[]> {
    let replies: Reply[] = []
    await this.retry(async () => (replies = await this.sendOnce(requests)).find(isTransientError))
    return replies
  }

  /** Like `send` for a single request, but throws on an error reply. */
  async call(...request: Argument[]): Promise<Reply> {
    return this.expect((await this.send([request]))[0]!, String(request[0]))
  }

  expect(reply: Reply, command: string): Reply {
    if (reply instanceof ReplyError)
      throw new TransferError(`${this.name} refuses ${command}: ${reply.message}`)
    return reply
  }

  /** The fields of INFO. */
  async info(section: string): Promise<Map<string, string>> {
    return fieldsOf(await this.call('INFO', section))
  }

  /** Retries `run` until it returns no error, for up to OUTAGE_MS_MAX. */
  async retry(run: () => Promise<Reply | Error | undefined>): Promise<void> {
    let endMs: number | undefined
    for (let error = await run(); error !== undefined; error = await run()) {
      endMs ??= performance.now() + OUTAGE_MS_MAX
      if (performance.now() > endMs)
        throw new TransferError(
          `${this.name} has failed for ${OUTAGE_MS_MAX / 1000} s: ${(error as Error).message}`,
        )
      await sleep(RETRY_MS)
    }
  }

  close(): void {
    this.#isClosed = true
    this.#disconnect()
  }

  #disconnect(): void {
    this.#client?.then(
      (client) => client.destroy(new Error('the connection was closed')),
      () => {},
    )
    this.#client = undefined
  }
}

export function fieldsOf(info: Reply): Map<string, string> {
  return new Map([...String(info).matchAll(/^(\w+):(.*)$/gm)].map(([, name, value]) => [name!, value!]))
}

/** Keeps several calls to `run` in flight, so that the server and this process work in parallel. */
export async function forEachConcurrently<Item>(
  items: AsyncIterable<Item> | Iterable<Item>,
  run: (item: Item) => Promise<unknown>,
): Promise<void> {
  const running: Promise<unknown>[] = []
  for await (const item of items) {
    const work = run(item)
    // Avoid an unhandled rejection. The error is thrown when the promise is awaited.
    work.catch(() => {})
    if (running.push(work) >= CONCURRENCY_MAX) await running.shift()
  }
  await Promise.all(running)
}
