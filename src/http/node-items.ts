/**
 * Implements the item API on the local node. A client request is translated into Redis commands at the requested
 * consistency level. A replica write goes through the same conflict rule as data from other owners, so a stale one has
 * no effect.
 */

import { Buffer } from 'node:buffer'
import { isSelectable } from '../commands/connection/connection.ts'
import type { Node } from '../node/node.ts'
import { writeRemoval, writeStringEntry } from '../replication/writes/entry-transfer.ts'
import type { ApplyResult } from '../replication/writes/replica.ts'
import { ByteWriter } from '../store/byte-writer.ts'
import { wallMsOf } from '../store/hybrid-logical-clock.ts'
import { KeyState } from '../store/key-state.ts'
import type { InProcessClient, InProcessReplies, InProcessRequest } from './in-process-client.ts'
import {
  badRequest,
  type Found,
  type GetRequest,
  type ItemPort,
  outcomeUnknown,
  type Problem,
  problem,
  type Removed,
  type RemoveRequest,
  type SetRequest,
  type Stamp,
  type Stored,
} from './item-port.ts'

/** Applies replica writes through the same path as data from other owners. */
export interface ReplicaPort {
  apply(bytes: Buffer): ApplyResult
  /** The highest term this node knows of for the slot. */
  termOf(slot: number): number
}

interface Requester {
  readonly remote: string
  readonly traceparent: string | undefined
}

/** Maps the prefix of an error reply to an HTTP status and a machine-readable code. */
const PROBLEMS: ReadonlyMap<string, readonly [status: number, code: string]> = new Map([
  ['TIMEOUT', [504, 'OUTCOME_UNKNOWN']],
  ['NOREPLICAS', [503, 'NOT_DONE']],
  ['CLUSTERDOWN', [503, 'NOT_DONE']],
  ['TRYAGAIN', [503, 'NOT_DONE']],
  ['LOADING', [503, 'NOT_DONE']],
  ['BUSY', [503, 'NOT_DONE']],
  ['OOM', [507, 'OUT_OF_MEMORY']],
  ['WRONGTYPE', [409, 'WRONG_TYPE']],
])
const WRONG_TYPE = problem(409, 'WRONG_TYPE', 'the value of this key is not a string')
export const BUSY = problem(503, 'BUSY', 'this node is running a long script')
const NO_DATABASE = badRequest('ERR DB index is out of range')
const STANDALONE = problem(409, 'NO_MESH', 'this node is standalone and accepts no copies')
const UNKNOWN_TERM = problem(409, 'VERSION_REFUSED', 'this node does not know that term')
/** Replica writes come from clients, which must not be able to push mesh time far ahead. */
const VERSION_LEAD_MS_MAX = 120_000
const SKEWED = problem(409, 'VERSION_REFUSED', 'the version is too far ahead of the clock of this node')

export class NodeItems {
  readonly #node: Node
  readonly #client: InProcessClient
  readonly #replica: ReplicaPort | undefined
  readonly #bytes = new ByteWriter()
  readonly #keyState: KeyState

  /** `replica` is undefined on a standalone node. */
  constructor(node: Node, client: InProcessClient, replica: ReplicaPort | undefined) {
    this.#node = node
    this.#client = client
    this.#replica = replica
    this.#keyState = new KeyState(node.space)
  }

  /** `remote` is the requester's address, for CLIENT LIST and MONITOR. */
  portFor(remote: string, traceparent?: string): ItemPort {
    const requester = { remote, traceparent }
    return {
      set: (request, done) => this.#set(requester, request, done),
      get: (request, done) => this.#get(requester, request, done),
      remove: (request, done) => this.#remove(requester, request, done),
    }
  }

  #set(requester: Requester, request: SetRequest, done: (outcome: Stored | Problem) => void): void {
    const { database, expiresAtMs, key, stamp, ttlMs, value } = request
    if (stamp !== undefined) {
      const current = this.#applyReplicaWrite(request, stamp, (physical) => {
        writeStringEntry(physical, key, value, expiresAtMs, stamp.version, stamp.term, this.#bytes)
      })
      return this.#client.soon(() => done('kind' in current ? current : { kind: 'stored', current }))
    }
    const args: (string | Buffer)[] = ['SET', key, value]
    if (ttlMs !== 0) args.push('PX', String(ttlMs))
    if (expiresAtMs !== 0) args.push('PXAT', String(expiresAtMs))
    this.#request(requester, { ...request, database }, [args], (reply) => {
      done('kind' in reply ? reply : { kind: 'stored', current: undefined })
    })
  }

  #get(requester: Requester, request: GetRequest, done: (outcome: Found | Problem) => void): void {
    const commands: InProcessRequest[] = [['MESH', 'ITEM', request.key]]
    if (request.isOwnCopyEnough) commands.unshift(['READONLY'])
    this.#request(requester, request, commands, (reply) =>
      done('kind' in reply ? reply : parseItemReply(reply.value)),
    )
  }

  #remove(requester: Requester, request: RemoveRequest, done: (outcome: Removed | Problem) => void): void {
    const { key, stamp } = request
    if (stamp !== undefined) {
      const current = this.#applyReplicaWrite(request, stamp, (physical) => {
        writeRemoval(physical, key, 0, key.length, stamp.version, stamp.term, this.#bytes)
      })
      const outcome = 'kind' in current ? current : ({ kind: 'removed', count: 0, current } as const)
      return this.#client.soon(() => done(outcome))
    }
    this.#request(requester, request, [['DEL', key]], (reply) => {
      done('kind' in reply ? reply : { kind: 'removed', count: Number(reply.value), current: undefined })
    })
  }

  /** Returns the version that is stored under the key afterwards. */
  #applyReplicaWrite(
    { database, key }: { readonly database: number; readonly key: Buffer },
    stamp: Stamp,
    write: (physicalDatabase: number) => void,
  ): Stamp | Problem {
    if (this.#replica === undefined) return STANDALONE
    if (this.#node.state.pause.isOn) return BUSY
    // A write with a term that no primary was granted would win against every later write.
    if (stamp.term > this.#replica.termOf(this.#node.space.groups.slotOf(key, 0, key.length)))
      return UNKNOWN_TERM
    if (!isSelectable(database, this.#node.state.config)) return NO_DATABASE
    const { space, state } = this.#node
    const wallMs = state.ports.wallMs()
    if (wallMsOf(stamp.version) > Math.max(wallMs + VERSION_LEAD_MS_MAX, space.hlc.timeMs(wallMs)))
      return SKEWED
    const physical = space.databaseMap[database]!
    this.#bytes.clear()
    write(physical)
    const result = this.#replica.apply(this.#bytes.copy())
    if (result.refusals.some(({ reason }) => reason === 'skewed')) return SKEWED
    this.#keyState.load(physical, key, 0, key.length)
    const { term, version } = this.#keyState
    return version === 0 ? stamp : { version, term }
  }

  /**
   * Runs the commands at the request's consistency level and database. Calls `done` with the last reply or the first
   * error.
   */
  #request(
    { remote, traceparent }: Requester,
    { database, level }: Pick<GetRequest, 'database' | 'level'>,
    commands: readonly InProcessRequest[],
    done: (reply: { readonly value: unknown } | Problem) => void,
  ): void {
    // If SELECT failed, the commands would run in database 0.
    if (!isSelectable(database, this.#node.state.config)) return this.#client.soon(() => done(NO_DATABASE))
    const setupRequests: InProcessRequest[] = []
    if (level !== undefined) setupRequests.push(['MESH', 'CONSISTENCY', 'READ', level, 'WRITE', level])
    if (database !== 0) setupRequests.push(['SELECT', String(database)])
    if (traceparent !== undefined) setupRequests.push(['MESH', 'TRACE', traceparent])
    this.#client.request(remote, [...setupRequests, ...commands], (replies) =>
      done(lastReplyOrProblem(replies)),
    )
  }
}

function lastReplyOrProblem(replies: InProcessReplies | undefined): { readonly value: unknown } | Problem {
  if (replies === undefined) return outcomeUnknown
  const error = replies.find((reply) => reply instanceof Error)
  if (error === undefined) return { value: replies.at(-1) }
  const [status, code] = PROBLEMS.get(error.message.split(' ', 1)[0]!) ?? [400, 'BAD_REQUEST']
  return problem(status, code, error.message)
}

/** Parses a MESH ITEM reply. */
function parseItemReply(reply: unknown): Found | Problem {
  if (!Array.isArray(reply)) return { kind: 'found', item: undefined }
  const fields = new Map<string, unknown>()
  for (let i = 0; i < reply.length; i += 2) fields.set(String(reply[i]), reply[i + 1])
  const value = fields.get('value')
  if (!Buffer.isBuffer(value)) return WRONG_TYPE
  const numberOf = (name: string): number => Number(fields.get(name))
  const item = {
    value,
    version: numberOf('version'),
    term: numberOf('term'),
    expiresAtMs: numberOf('expires-at'),
  }
  return { kind: 'found', item }
}
