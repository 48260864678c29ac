/**
 * Implements MIGRATE and the connection handling for SYNC (src/node/standalone/snapshot-export.ts). MIGRATE runs as an internal client
 * of this node, so each key is routed to its primary and other clients are not blocked.
 *
 * In Redis, MIGRATE blocks the whole server, so no write can occur between copying a key and deleting it. Here WATCH
 * provides that guarantee: a key that changed is copied again instead of being deleted.
 */
import { randomBytes } from 'node:crypto'
import { Duplex } from 'node:stream'
import { Client, connect, type Reply, ReplyError } from '../../../resp/index.ts'
import { InProcessClient } from '../../http/in-process-client.ts'
import { OK } from '../../mesh/routing/forwarding/merge-replies.ts'
import { errorReply } from '../../mesh/routing/forwarding/refusals.ts'
import type { Node } from '../../node/standalone/node.ts'
import { QUEUED_BYTES_MAX, SnapshotExport } from '../../node/standalone/snapshot-export.ts'
import type { KeyTransfers, Migration } from '../../redis/session/key-transfers.ts'
import { ReplyPlaceholder } from '../../redis/session/reply-placeholder.ts'
import type { Session } from '../../redis/session/session.ts'
import type { TimerGroup } from '../../runtime/scheduling/timers.ts'
import { SNAPSHOT_FAILED } from '../../store/rdb/rdb-file.ts'
import { openSocket, type Request } from './server.ts'

const COPY_ATTEMPTS_MAX = 16
const REFUSAL_DELAY_MS = 1000
const IO_ERROR = 'IOERR error or timeout writing to target instance'
const TOO_BUSY = `ERR a key has changed during ${COPY_ATTEMPTS_MAX} copies, so it stays here, and the target has an older value: stop its writers`
const NO_KEY = Buffer.from('+NOKEY\r\n')

export class NodeTransfers implements KeyTransfers {
  readonly #node: Node
  readonly #timers: TimerGroup
  readonly #onError: (error: unknown) => void
  readonly #clients = new Set<Client>()
  #internalClient: InProcessClient | undefined

  constructor(node: Node, timers: TimerGroup, onError: (error: unknown) => void) {
    this.#node = node
    this.#timers = timers
    this.#onError = onError
  }

  migrate(session: Session, migration: Migration): void {
    const placeholder = new ReplyPlaceholder(session)
    placeholder.hold()
    this.#run(
      session,
      async (local, clients) =>
        placeholder.fill(await this.#migrate(local, clients, session.database, migration)),
      (error) => placeholder.fill(errorReply(error instanceof ReplyError ? error.message : IO_ERROR)),
    )
  }

  refuseReplica(session: Session, error: string): void {
    const placeholder = new ReplyPlaceholder(session)
    placeholder.hold()
    this.#timers.after(REFUSAL_DELAY_MS, () => placeholder.fill(errorReply(error)))
  }

  /**
   * Sends `$EOF:` and a random delimiter, then the file, then the delimiter again, because the length is not known in
   * advance.
   */
  sendSnapshot(session: Session): void {
    const { connection } = session
    const { clients, log } = this.#node.state
    const delimiter = randomBytes(20).toString('hex')
    let hasBegun = false
    const isConnected = (): boolean => clients.get(session.id) === session
    const send = (bytes: Buffer): void => void (isConnected() && connection.sendShared(bytes))
    const write = (bytes: Buffer): void => {
      if (!hasBegun) send(Buffer.from(`$EOF:${delimiter}\r\n`))
      hasBegun = true
      send(bytes)
    }
    const end = (error?: string): void => {
      if (error !== undefined) {
        const fields = { address: connection.remoteAddress, reason: error }
        log.warning('a snapshot for a client was not completed', fields)
        // A client that has stalled would never read the error.
        if (connection.queuedBytes > QUEUED_BYTES_MAX) return connection.destroy('error')
      }
      // If the export fails midway, the error is sent instead of the closing delimiter, and `hypercache export`
      // displays it.
      send(Buffer.from(error === undefined ? delimiter : `-${SNAPSHOT_FAILED}${error}\r\n`))
      if (isConnected()) connection.closeAfterFlush()
    }
    session.isBlocked = true
    connection.block()
    const client = { isConnected, queuedBytes: () => connection.queuedBytes, write, end }
    new SnapshotExport(this.#node.snapshotSource, client, this.#timers, session.wantsStaleSnapshot).start()
  }

  close(): void {
    for (const client of this.#clients) client.destroy(new Error('the node is stopping'))
  }

  /** Runs `work` with an internal client after the current command. Any clients that it adds are closed afterward too. */
  #run(
    { connection }: Session,
    work: (local: Client, clients: Client[]) => Promise<void>,
    onFailure: (error: Error) => void,
  ): void {
    this.#timers.soon(() => {
      const clients = [this.#track(this.#connectLocally(connection.remoteAddress))]
      void work(clients[0]!, clients)
        .catch(onFailure)
        .catch(this.#onError)
        .finally(() => {
          for (const client of clients) if (this.#clients.delete(client)) client.destroy(new Error('done'))
        })
    })
  }

  #track(client: Client): Client {
    this.#clients.add(client)
    return client
  }

  #connectLocally(remote: string): Client {
    const { after, soon } = this.#timers
    const wallMs = (): number => this.#node.state.ports.wallMs()
    this.#internalClient ??= new InProcessClient(this.#node, { after, soon, wallMs, onError: this.#onError })
    const stream: Duplex = new Duplex({
      read() {},
      write: (bytes, _encoding, done) => done(void connection.send(bytes)),
      destroy: (_error, done) => done(connection.close() ?? null),
    })
    const connection = this.#internalClient.connect(
      { remote, local: '' },
      { onBytes: (bytes) => stream.push(Buffer.from(bytes)), onClosed: () => stream.destroy() },
    )
    return new Client(stream, 0)
  }

  async #migrate(local: Client, clients: Client[], database: number, migration: Migration): Promise<Buffer> {
    const { copies, credentials, host, keys, port, timeoutMs } = migration
    const { config } = this.#node.state
    let target: Client | undefined
    const send = async (...requests: Request[]): Promise<void> => {
      if (target === undefined) {
        const tls = config.is('tls-cluster') ? config : undefined
        const socket = await openSocket({ host, port, credentials, tls }, Math.min(timeoutMs, 2 ** 31 - 1))
        clients.push((target = this.#track(await connect({ host, port, socket, deadlineMs: timeoutMs }))))
        // Not pipelined with RESTORE, which would put the key into database 0 if SELECT failed.
        await send(...(credentials.length === 0 ? [] : [['AUTH', ...credentials]]), [
          'SELECT',
          migration.database,
        ])
      }
      const refusal = (await target.pipeline(requests)).find((reply) => reply instanceof ReplyError)
      if (refusal !== undefined)
        throw new ReplyError(`ERR Target instance replied with error: ${refusal.message}`)
    }
    await local.call('SELECT', database)
    let busyKey: ReplyError | undefined
    for (const key of keys) {
      // As in Redis, a BUSYKEY error does not stop the remaining keys.
      await moveKey(local, send, key, copies, migration.replaces).catch((error) => {
        if (!/^ERR Target .*: BUSYKEY/.test(error.message)) throw error
        busyKey ??= error
      })
    }
    if (busyKey !== undefined) throw busyKey
    return target === undefined ? NO_KEY : OK
  }
}

async function moveKey(
  local: Client,
  send: (request: Request) => Promise<void>,
  key: Buffer,
  copies: boolean,
  replaces: boolean,
): Promise<void> {
  for (let copyCount = 0; copyCount < COPY_ATTEMPTS_MAX; copyCount++) {
    const reads = [['UNWATCH'], ['WATCH', key], ['PTTL', key], ['DUMP', key]]
    const [, , ttlMs, payload] = throwOnError(await local.pipeline(reads)) as [
      Reply,
      Reply,
      number,
      Buffer | null,
    ]
    if (payload === null) return copyCount === 0 ? undefined : send(['DEL', key])
    const options = replaces || copyCount > 0 ? ['REPLACE'] : []
    await send(['RESTORE', key, ttlMs < 0 ? 0 : Math.max(1, ttlMs), payload, ...options])
    if (copies || throwOnError(await local.pipeline([['MULTI'], ['DEL', key], ['EXEC']]))[2] !== null) return
  }
  throw new ReplyError(TOO_BUSY)
}

function throwOnError(replies: Reply[]): Reply[] {
  for (const reply of replies) if (reply instanceof ReplyError) throw reply
  return replies
}
