/*
 * The clients of one caching node: a shared connection, a pool, a subscriber and a queue worker.
 *
 * Most ordering bugs are visible for less than a round trip. So whenever the node shows a write to one client, another
 * one immediately reads that key, and the key that was last written anywhere.
 */
import type { Reply } from '../../../support/reply.ts'
import type { CheckedOperation } from '../../checkers/local-reads-checker.ts'
import type { DataMesh } from '../../harness/data-mesh.ts'
import { type Command, LocalConnection } from './connection.ts'
import type { Recorder } from './recorder.ts'
import { CHANNEL, QUEUE, type Request, type Requests } from './requests.ts'

/** State that all applications of a run share. */
export interface Traffic {
  readonly mesh: DataMesh
  readonly recorder: Recorder
  readonly requests: Requests
  readonly writeShare: number
  isStopped: boolean
  lastWrittenKey: string | undefined
}

const THINK_MS_MAX = 100
const REACTION_MS = 0.01
const POOL_SIZE = 4
const SHARED_PENDING_MAX = 12
/** Clients give up early, so that the pool still has free connections while the primary is unreachable. */
const POOL_TIMEOUT_MS = 1200
const TIMEOUT_MS = 6000

/** A connection that records its requests. */
export class RecordedConnection extends LocalConnection {
  /** When it last made progress or was idle. */
  activeMs: number
  readonly #traffic: Traffic
  readonly #origin

  constructor(traffic: Traffic, node: string, role: string, setup: readonly string[] = []) {
    const isQuorum = role === 'quorum'
    super(traffic.mesh, node, isQuorum ? ['MESH CONSISTENCY READ quorum'] : setup)
    this.#traffic = traffic
    this.activeMs = traffic.mesh.world.nowMs
    const client = `${role}-${traffic.mesh.world.rng.below(2 ** 31).toString(36)}`
    this.#origin = { client, node, isQuorum, session: 'connection' } as const
  }

  get isIdle(): boolean {
    return this.state === 'open' && this.pendingCount === 0
  }

  request(requests: readonly Request[], onDone?: (operation: CheckedOperation) => void): CheckedOperation[] {
    const { mesh, recorder } = this.#traffic
    const commands: Command[] = []
    const operations = requests.map((request) => recorder.begin(this.#origin, request))
    for (const operation of operations) {
      const { args } = operation.request
      const parts = args[0] === 'MULTI' ? args.map((command) => command.split(' ')) : [args]
      const onReply = (reply: Reply): void => {
        this.activeMs = mesh.world.nowMs
        recorder.end(operation, reply)
        if (operation.outcome === 'done') onDone?.(operation)
      }
      for (const part of parts) commands.push([part, part === parts.at(-1) ? onReply : () => {}])
    }
    this.send(commands)
    return operations
  }
}

export class Application {
  readonly #traffic: Traffic
  readonly #address: string
  readonly #connections = new Map<string, RecordedConnection>()

  constructor(traffic: Traffic, address: string) {
    this.#traffic = traffic
    this.#address = address
    this.#act()
  }

  #act(): void {
    const { world } = this.#traffic.mesh
    const { rng } = world
    if (this.#traffic.isStopped) {
      for (const connection of this.#connections.values()) connection.close()
      return
    }
    world.at(world.nowMs + rng.between(1, THINK_MS_MAX), () => this.#act())
    this.#listen()
    const role = rng.chance(0.05) ? 'quorum' : 'shared'
    const connection = rng.chance(0.5) ? this.#fromPool() : this.#connection(role, TIMEOUT_MS)
    if (connection?.state !== 'open' || connection.pendingCount > SHARED_PENDING_MAX) return
    connection.request(this.#pipeline(), ({ isWrite, key }) => {
      if (!isWrite) return
      this.#react(key)
      this.#traffic.lastWrittenKey = key
    })
  }

  #pipeline(): Request[] {
    const { mesh, requests, writeShare } = this.#traffic
    const { rng } = mesh.world
    const pipeline: Request[] = []
    do {
      const key = rng.chance(0.4) ? pipeline.at(-1)?.keys[0] : undefined
      pipeline.push(rng.chance(writeShare) ? requests.write(key) : requests.read(key))
    } while (rng.chance(0.6))
    return pipeline
  }

  #listen(): void {
    const subscriber = this.#connection('subscriber', TIMEOUT_MS, [`SUBSCRIBE ${CHANNEL}`])
    subscriber.onMessage = this.#onAnnouncement
    const worker = this.#connection('worker', TIMEOUT_MS)
    if (worker.isIdle) worker.send([[['BRPOP', QUEUE, '4'], this.#onAnnouncement]])
  }

  readonly #onAnnouncement = ({ value }: Reply): void => {
    if (typeof value === 'string') return
    const { mesh, recorder } = this.#traffic
    const announcement = value.at(-1)!.value as string
    recorder.deliveries.push({ announcement, node: this.#address, atMs: mesh.world.nowMs })
    this.#react(announcement.split(' ')[0]!)
  }

  #react(key: string): void {
    const { lastWrittenKey, mesh, requests } = this.#traffic
    mesh.world.at(mesh.world.nowMs + REACTION_MS, () => {
      if (this.#traffic.isStopped) return
      for (const each of [key, lastWrittenKey]) this.#fromPool()?.request([requests.read(each)])
    })
  }

  #fromPool(): RecordedConnection | undefined {
    for (let number = 0; number < POOL_SIZE; number++) {
      const connection = this.#connection(`pool${number}`, POOL_TIMEOUT_MS, number === 2 ? ['HELLO 3'] : [])
      if (connection.isIdle) return connection
    }
    return undefined
  }

  /** Returns the connection for this role, and replaces it if it has closed or timed out. */
  #connection(role: string, timeoutMs: number, setup?: readonly string[]): RecordedConnection {
    const { nowMs } = this.#traffic.mesh.world
    const current = this.#connections.get(role)
    if (current?.isIdle) current.activeMs = nowMs
    if (current !== undefined && current.state !== 'closed' && nowMs - current.activeMs < timeoutMs)
      return current
    current?.close()
    const connection = new RecordedConnection(this.#traffic, this.#address, role, setup)
    this.#connections.set(role, connection)
    return connection
  }
}
