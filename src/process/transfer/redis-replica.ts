/**
 * Replicates from a Redis or Valkey primary: loads its snapshot, then applies its write stream to the mesh.
 *
 * PROBLEM. The stream cannot be applied verbatim. A transaction's keys may be on different nodes, so MULTI and EXEC are
 * dropped, which is safe because nobody reads the mesh before the cutover. A write that fails or is unsupported is
 * never retried, because an INCR could be applied twice.
 *
 * RULE. The keys of such a write are marked dirty. So are all keys of any write that touches a dirty key, since RENAME
 * or SUNIONSTORE would propagate the wrong value. The cutover copies the dirty keys while the source is paused. All
 * other keys have received each write exactly once.
 *
 * EXAMPLE. `INCR a` gets -TIMEOUT, so `a` is dirty. `RENAME a b` succeeds, so `b` is dirty too. The cutover deletes
 * `a`, which no longer exists on the source, and copies `b`.
 */
import type { Socket } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { encodeRequests, type Reply, ReplyError } from '../../../resp/index.ts'
import { DATABASE_COUNT } from '../../store/entry.ts'
import type { RdbRecord } from '../../store/rdb/rdb-file.ts'
import { CHUNK_BYTES, Input, keysOf, TruncatedInput } from './rdb-input.ts'
import {
  type Address,
  fieldsOf,
  forEachConcurrently,
  isTransientError,
  loginOf,
  nameOf,
  openClient,
  openSocket,
  RETRY_MS,
  type Request,
  type Server,
  TransferError,
} from './server.ts'
import { Spool } from './spool.ts'
import { IN_HIGH_DATABASE, NAMES_MAX, type Target } from './target.ts'

/** The mesh must be flushed and the import restarted. The source still has all data. */
export class RestartRequired extends TransferError {}
/** The source does not allow replicas, which is common with managed services. */
export class ReplicationRefused extends TransferError {}

const ACK_INTERVAL_MS = 1000
/** Redis sends PING every ten seconds, but not while paused, so this timeout only triggers a liveness check. */
const IDLE_TIMEOUT_MS = 15_000
const EOF_MARK_BYTES = 40
const BATCH_COMMANDS = 2000
/**
 * Valkey writes the snapshot in the RDB version that its replica can read. Without this it assumes RDB 11, and aborts at the
 * first hash field with a TTL.
 */
const ANNOUNCED_VALKEY_VERSION = '9.0.0'
/** Commands that modify no keys. */
const DROPPED = new Set(['multi', 'exec', 'ping', 'replconf', 'publish', 'spublish'])
/** The source also sends these on expiry, so they do not count as client writes. */
const REMOVALS = new Set(['del', 'unlink', 'hdel'])

interface Write {
  readonly name: string
  readonly args: readonly Buffer[]
}

/** A command's key positions, or undefined if they must be looked up with COMMAND GETKEYS. */
type KeyRange = readonly [first: number, last: number, step: number] | undefined

export class RedisReplica {
  readonly dirty = new Set<string>()
  /** Number of client writes received since the snapshot. */
  writeCount = 0
  isLoaded = false
  readonly #source: Server
  readonly #target: Target
  readonly #isShard: boolean
  readonly #log: (text: string) => void
  #address: Address
  /** The source's replicas, one of which is promoted on failover. */
  #replicas: Address[] = []
  #runId = ''
  #ranges = new Map<string, KeyRange>()
  /** The source's replication id, and the offset up to which the mesh has applied its stream. */
  #replicationId = '?'
  #offset = -2
  #database = 0
  #socket: Socket | undefined
  #isStopped = false

  /** `isShard` is true if the source is one of several Redis Cluster primaries. */
  constructor(
    source: Server,
    address: Address,
    target: Target,
    isShard: boolean,
    log: (text: string) => void,
  ) {
    this.#source = source
    this.#address = address
    this.#target = target
    this.#isShard = isShard
    this.#log = log
  }

  /** Runs until it fails or `stop` is called. */
  async run(): Promise<void> {
    this.#runId = (await this.#source.info('server')).get('run_id') ?? ''
    for (;;) {
      const socket = await openSocket(this.#address).catch(() => undefined)
      if (socket !== undefined) await this.#follow(socket)
      if (this.#isStopped) return
      this.#log(`The connection to ${this.#source.name} was lost.`)
      await sleep(RETRY_MS)
      await this.#source.retry(() => this.#findPrimary())
      if (this.#replicationId !== '?' && !this.isLoaded)
        throw new RestartRequired('the snapshot of the source was truncated (its log may tell why)')
    }
  }

  stop(): void {
    this.#isStopped = true
    this.#socket?.destroy()
  }

  /** Returns the replication lag in bytes. */
  async lag(): Promise<number> {
    return Math.max(0, (await this.#offsetOfSource()) - this.#offset)
  }

  /** Resolves once the mesh has everything that the source had at the time of the call. */
  async catchUp(): Promise<void> {
    const offset = await this.#offsetOfSource()
    while (!this.#isStopped && (!this.isLoaded || this.#offset < offset)) await sleep(this.isLoaded ? 1 : 20)
  }

  markDirty(name: Buffer): void {
    if (this.dirty.size === NAMES_MAX)
      throw new RestartRequired(`more than ${NAMES_MAX} keys have missed a write`)
    this.dirty.add(name.toString('latin1'))
  }

  async #offsetOfSource(): Promise<number> {
    const fields = await this.#source.info('replication')
    this.#noteReplicas(fields)
    return Number(fields.get('master_repl_offset'))
  }

  #noteReplicas(fields: ReadonlyMap<string, string>): void {
    const found = [...fields.values()].flatMap((text) => [...text.matchAll(/^ip=(.*?),port=([1-9]\d*)/g)])
    if (found.length > 0)
      this.#replicas = found.map(([, host, port]) => ({ ...this.#address, host: host!, port: Number(port) }))
  }

  async #follow(socket: Socket): Promise<void> {
    this.#socket = socket
    const spool = new Spool(socket)
    const input = new Input(spool.read)
    let timer: NodeJS.Timeout | undefined
    try {
      const syncType = this.#isStopped ? undefined : await this.#handshake(socket, input)
      if (syncType === undefined) return
      timer = setInterval(() => this.#acknowledge(), ACK_INTERVAL_MS)
      if (syncType === 'FULLRESYNC' && !(await this.#load(input))) return
      this.#acknowledge()
      await this.#applyStream(input)
    } finally {
      clearInterval(timer)
      socket.destroy()
      spool.close()
    }
  }

  #acknowledge(): void {
    this.#socket!.write(encodeRequests([['REPLCONF', 'ACK', this.#offset]]))
  }

  /** Returns FULLRESYNC or CONTINUE, or undefined if the connection was lost or the source is not ready. */
  async #handshake(socket: Socket, input: Input): Promise<string | undefined> {
    const requests: Request[] = [
      loginOf(this.#address),
      ['REPLCONF', 'capa', 'eof', 'capa', 'psync2'],
      // A request of its own, because Redis refuses the option.
      ['REPLCONF', 'version', ANNOUNCED_VALKEY_VERSION],
      ['PSYNC', this.#replicationId, this.#offset + 1],
    ]
    let line: string | undefined
    for (const request of requests) {
      socket.write(encodeRequests([request]))
      line = await readLine(input)
      if (line === undefined || isTransientError(new ReplyError(line.slice(1)))) return undefined
    }
    const [syncType, id, offset] = line!.slice(1).split(' ')
    if (!line!.startsWith('+'))
      throw new ReplicationRefused(`${this.#source.name} refuses replication (${line!.slice(1, 100)})`)
    if (syncType === 'FULLRESYNC' && this.#replicationId !== '?')
      throw new RestartRequired('the source no longer has the writes since the disconnect')
    if (syncType === 'FULLRESYNC') this.#offset = Number(offset)
    else this.#log(`The import resumes where it stopped, at ${this.#source.name}.`)
    this.#replicationId = id ?? this.#replicationId
    if (this.#ranges.size === 0) this.#ranges = rangesOf((await this.#source.send([['COMMAND']]))[0]!)
    await this.#offsetOfSource()
    return syncType
  }

  /** Loads the snapshot. Returns false if the connection was lost. */
  async #load(input: Input): Promise<boolean> {
    const head = await readLine(input)
    if (head === undefined) return false
    const onOther = (record: RdbRecord): Promise<unknown> | undefined => {
      if (record.kind === 'auxiliary' && record.name === 'repl-stream-db')
        this.#database = Number(record.value)
      return this.#target.writeOther(record)
    }
    try {
      await forEachConcurrently(keysOf(input, onOther), (keys) => this.#target.write(keys))
    } catch (error) {
      if (error instanceof TruncatedInput) return false
      throw error
    }
    const markBytes = head.startsWith('$EOF:') ? EOF_MARK_BYTES : 0
    this.isLoaded = await input.has(markBytes)
    input.position += markBytes
    return this.isLoaded
  }

  async #applyStream(input: Input): Promise<void> {
    for (;;) {
      const start = input.position
      const commands: Buffer[][] = []
      while (commands.length < BATCH_COMMANDS && input.position - start < CHUNK_BYTES) {
        const args = readCommand(input)
        if (args === undefined) break
        commands.push(args)
      }
      const byteCount = input.position - start
      if (byteCount > 0) await this.#apply(commands)
      else if (
        !(await input.more(IDLE_TIMEOUT_MS)) &&
        (this.#socket!.destroyed || (await this.#isConnectionDead()))
      )
        return
      this.#offset += byteCount
      if (commands.some(([name]) => name!.toString('latin1', 0, 9) === 'REPLCONF')) this.#acknowledge()
    }
  }

  /** Detects a connection that died silently, for example after a power loss. */
  async #isConnectionDead(): Promise<boolean> {
    const [reply] = await this.#source.sendOnce([['INFO', 'replication']])
    return Number(fieldsOf(reply!).get('master_repl_offset')) !== this.#offset
  }

  async #apply(commands: readonly Buffer[][]): Promise<void> {
    const writes: Write[] = []
    const first = ['SELECT', this.#database < DATABASE_COUNT ? this.#database : 0]
    const skipped: Write[] = []
    for (const args of commands) {
      const name = args[0]!.toString('latin1', 0, 64).toLowerCase()
      if (name === 'select') this.#database = Number(args[1])
      else if (DROPPED.has(name)) continue
      else if (!REMOVALS.has(name)) this.writeCount++
      if (this.#isShard && name.startsWith('flush'))
        throw new RestartRequired('a primary of the cluster was flushed')
      ;(this.#database < DATABASE_COUNT || name === 'flushall' ? writes : skipped).push({ name, args })
    }
    for (const write of skipped)
      for (const key of await this.#keysOf(write)) this.#target.skipped.add(key, IN_HIGH_DATABASE)
    if (writes.length === 0) return
    const replies = await this.#target.mesh.sendOnce([first, ...writes.map(({ args }) => args)])
    for (const [at, write] of writes.entries()) {
      const reply = replies[at + 1]!
      if (reply instanceof ReplyError || this.#propagatesDirtyKey(write)) await this.#markKeys(write, reply)
    }
    // Wait for the mesh to recover, or every write during the outage would mark its keys dirty.
    if (replies.some(isTransientError)) await this.#target.mesh.call('DBSIZE')
  }

  /** True if the write may propagate a dirty value. SORT always may, because its patterns can reference any key. */
  #propagatesDirtyKey({ name, args }: Write): boolean {
    if (this.dirty.size === 0) return false
    const range = this.#ranges.get(name)
    if (range !== undefined && range[0] === range[1]) return false
    return (
      name === 'sort' ||
      args.some((arg) => arg.length < CHUNK_BYTES && this.dirty.has(arg.toString('latin1')))
    )
  }

  async #markKeys(write: Write, reply: Reply): Promise<void> {
    if (write.name === 'select') return
    this.#target.assertNotOom(reply)
    const keys = await this.#keysOf(write)
    if (keys.length === 0 && reply instanceof ReplyError)
      throw new RestartRequired(`the mesh has not run ${write.name.toUpperCase()} (${reply.message})`)
    for (const key of keys) this.markDirty(key)
  }

  /** Relies on the source for key positions, since it also knows module commands and commands from newer versions. */
  async #keysOf({ name, args }: Write): Promise<Buffer[]> {
    const range = this.#ranges.get(name)
    if (range === undefined) {
      const [keys] = await this.#source.send([['COMMAND', 'GETKEYS', ...args]])
      return Array.isArray(keys) ? (keys as Buffer[]) : []
    }
    const [first, last, step] = range
    const end = last < 0 ? args.length + last : last
    return args.filter((_, at) => first > 0 && at >= first && at <= end && (at - first) % step === 0)
  }

  /** Finds the current primary, which is either the same server or a promoted replica. */
  async #findPrimary(): Promise<Error | undefined> {
    let hasRestarted = false
    for (const address of [this.#address, ...this.#replicas]) {
      const fields = this.#isStopped ? undefined : await infoOf(address)
      if (fields?.get('role') !== 'master') continue
      const runId = fields.get('run_id')!
      // A restarted source may be empty, in which case the mesh has the only copy of the data.
      const hasOurHistory = [fields.get('master_replid'), fields.get('master_replid2')].includes(
        this.#replicationId,
      )
      hasRestarted ||= runId !== this.#runId && !hasOurHistory && this.#replicationId !== '?'
      if (hasRestarted) continue
      if (nameOf(address) !== this.#source.name) this.#source.moveTo(address)
      this.#replicas = [...this.#replicas.filter((other) => other !== address), this.#address]
      this.#address = address
      this.#runId = runId
      return undefined
    }
    if (hasRestarted)
      throw new TransferError(`${this.#source.name} has restarted, and may have lost data that the mesh has`)
    return this.#isStopped ? undefined : new Error('neither it nor one of its replicas responds as a primary')
  }
}

async function infoOf(address: Address): Promise<Map<string, string> | undefined> {
  const client = await openClient(address).catch(() => undefined)
  const replies = await client
    ?.pipeline([['INFO']], { deadlineMs: IDLE_TIMEOUT_MS / 3 })
    .catch(() => undefined)
  client?.destroy(new Error('done'))
  return replies && fieldsOf(replies[0]!)
}

/** Extracts key positions from a COMMAND reply. Container commands such as XGROUP list none. */
function rangesOf(reply: Reply): Map<string, KeyRange> {
  const specs = (Array.isArray(reply) ? reply : []) as [Buffer, number, Buffer[], number, number, number][]
  const fixed = specs.filter(
    ([, , flags, first]) => first !== 0 && !flags.map(String).includes('movablekeys'),
  )
  return new Map(
    fixed.map(([name, , , first, last, step]) => [String(name).toLowerCase(), [first, last, step]]),
  )
}

/**
 * Reads a line, skipping the empty keepalive lines that the source sends while preparing its snapshot. Returns
 * undefined if the connection was lost.
 */
async function readLine(input: Input): Promise<string | undefined> {
  for (;;) {
    const length = input.bytes.subarray(input.position, input.end).indexOf('\n') + 1
    input.position += length
    if (length > 2) return input.bytes.toString('latin1', input.position - length, input.position - 2)
    if (length === 0 && !(await input.more(4 * IDLE_TIMEOUT_MS))) return undefined
  }
}

/** Returns undefined if the command has not fully arrived. */
function readCommand(input: Input): Buffer[] | undefined {
  const { bytes, end } = input
  let at = input.position
  const readCount = (typePrefix: string): number => {
    if (at < end && bytes[at] !== typePrefix.charCodeAt(0))
      throw new TransferError('the replication stream is corrupt')
    let count = 0
    while (++at < end && bytes[at] !== 13) count = count * 10 + ((bytes[at]! - 48) & 15)
    at += 2
    return count
  }
  const args: Buffer[] = []
  for (let left = Math.max(1, readCount('*')); left > 0 && at <= end; left--) {
    const length = readCount('$')
    args.push(bytes.subarray(at, at + length))
    at += length + 2
  }
  if (at > end) return undefined
  input.position = at
  return args
}
