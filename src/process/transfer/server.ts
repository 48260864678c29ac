/**
 * Server [Adapter]: a Redis or a mesh as import and export see it: a connection that is opened again when it breaks, and requests
 * that are repeated while a failure may pass.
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
import { connectTls, UntrustedNode } from '../tls-client.ts'

export type Request = readonly (Argument | ByteRange)[]

/** Ends a transfer. The message names the cause and the cure. */
export class TransferError extends Error {}

export interface Address {
  readonly host: string
  readonly port: number
  /** The arguments of AUTH; none: it is not sent. */
  readonly credentials: readonly Argument[]
  /** With the tls-* directives; undefined: no TLS. */
  readonly tls: Config | undefined
}

/** Longer than a failover of Redis Sentinel, Redis Cluster or a mesh takes with their defaults. */
const OUTAGE_MS_MAX = 60_000
export const RETRY_MS = 200
const CONNECT_MS = 5000
const PRIMARY_MS = 500
const AT_ONCE_MAX = 4
/** DUMP and RESTORE of the largest values take many seconds. */
const DEADLINE_MS = 60_000
/** The first is ours, for a request whose connection has broken. */
const PASSING = /^(?:NOREPLY|TIMEOUT|TRYAGAIN|CLUSTERDOWN|NOREPLICAS|LOADING|BUSY|MASTERDOWN) /

export function mayPass(reply: Reply): boolean {
  return reply instanceof ReplyError && PASSING.test(reply.message)
}

export async function openSocket({ host, port, tls }: Address, timeoutMs = CONNECT_MS): Promise<net.Socket> {
  const signal = AbortSignal.timeout(timeoutMs)
  if (tls !== undefined) return (await connectTls(tls, host, port, signal)).setNoDelay()
  const socket = net.connect({ host, port, noDelay: true })
  await once(socket, 'connect', { signal }).catch((error) => {
    socket.destroy()
    throw error
  })
  return socket
}

export async function openClient(address: Address, timeoutMs = CONNECT_MS): Promise<Client> {
  const client = await connect({
    ...address,
    socket: await openSocket(address, timeoutMs),
    deadlineMs: DEADLINE_MS,
  })
  // A walk over all keys must not change which of them are evicted. Old servers refuse that request.
  const [reply] = await client.pipeline([loginOf(address), ['CLIENT', 'NO-TOUCH', 'ON']])
  if (!(reply instanceof ReplyError)) return client
  client.destroy(reply)
  throw mayPass(reply) ? reply : new TransferError(`${nameOf(address)} refuses the login: ${reply.message}`)
}

/** PING shows whether a server wants the password that was not given. */
export function loginOf({ credentials }: Address): Request {
  return credentials.length === 0 ? ['PING'] : ['AUTH', ...credentials]
}

export function nameOf({ host, port }: Address): string {
  return joinAddress(host, port)
}

/**
 * A node that forwards every key takes a third of the speed. So if one primary has all keys, and can be reached from here, the
 * connection goes to it. Its id shows that its address means the same here as in the mesh.
 */
async function openPrimary(address: Address): Promise<Client> {
  const entry = await openClient(address)
  const [ranges, entryId] = await entry.pipeline([
    ['CLUSTER', 'SLOTS'],
    ['CLUSTER', 'MYID'],
  ])
  const primaries = Array.isArray(ranges) ? ranges.map((range) => (range as Reply[][])[2]!.map(String)) : []
  const [host, port, id] = primaries[0] ?? []
  if (id === undefined || id === String(entryId) || primaries.some((one) => one[2] !== id)) return entry
  const primary = await openClient({ ...address, host: host!, port: Number(port) }, PRIMARY_MS).catch(
    () => undefined,
  )
  const isFound = String(await primary?.call('CLUSTER', 'MYID').catch(() => '')) === id
  const [used, unused] = isFound ? [primary!, entry] : [entry, primary]
  unused?.destroy(new Error('the connection is not needed'))
  return used
}

export class Server {
  /** For people. */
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

  /** Another server has taken the place of this one. */
  moveTo(address: Address): void {
    this.name = nameOf(address)
    this.#open = () => openClient(address)
    this.#disconnect()
  }

  /** Sends the requests once. If the connection breaks, each has the error NOREPLY, and may have run. */
  async sendOnce(requests: readonly Request[] | EncodedRequests): Promise<Reply[]> {
    if (this.#isClosed) throw new TransferError('the transfer has ended')
    const client = (this.#client ??= this.#open())
    try {
      const replies = await (await client).pipeline(requests)
      this.#hasReplied = true
      return replies
    } catch (error) {
      if (this.#client === client) this.#disconnect()
      const { message } = error as Error
      if (error instanceof TransferError || error instanceof UntrustedNode) throw new TransferError(message)
      if (!this.#hasReplied && !mayPass(error as ReplyError))
        throw new TransferError(
          `cannot reach ${this.name} (${message}): check its address, and whether it needs TLS`,
        )
      return Array.from({ length: requests.length }, () => new ReplyError(`NOREPLY ${message}`))
    }
  }

  /** Only for requests that may run twice. Errors that cannot pass are replies. */
  async send(requests: readonly Request[] | EncodedRequests): Promise<Reply[]> {
    let replies: Reply[] = []
    await this.repeat(async () => (replies = await this.sendOnce(requests)).find(mayPass))
    return replies
  }

  /** The same for one request that must not fail. */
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

  /** Calls `run` until it returns no error. */
  async repeat(run: () => Promise<Reply | Error | undefined>): Promise<void> {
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

/** Keeps a few calls of `run` under way, so that the server works while this process does. */
export async function eachAtOnce<Item>(
  items: AsyncIterable<Item> | Iterable<Item>,
  run: (item: Item) => Promise<unknown>,
): Promise<void> {
  const running: Promise<unknown>[] = []
  for await (const item of items) {
    const work = run(item)
    // The failure is thrown when its turn comes.
    work.catch(() => {})
    if (running.push(work) >= AT_ONCE_MAX) await running.shift()
  }
  await Promise.all(running)
}
