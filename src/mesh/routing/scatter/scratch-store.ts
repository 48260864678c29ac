/**
 * A temporary keyspace in which a read runs over entries fetched from several nodes. It is empty between commands.
 */
import type { Args } from '../../../../resp/index.ts'
import { Call } from '../../../redis/commands/call.ts'
import type { CommandSpec } from '../../../redis/commands/command-spec.ts'
import type { CommandTable } from '../../../redis/commands/command-table.ts'
import { Replay } from '../../../redis/commands/replay.ts'
import { ReplyLimit } from '../../../redis/commands/reply-limit.ts'
import { createInternalSession } from '../../../redis/session/internal-session.ts'
import type { NodeState } from '../../../redis/session/node-state.ts'
import { Waiters } from '../../../redis/session/waiters.ts'
import { Watches } from '../../../redis/session/watches.ts'
import { ByteReader } from '../../../store/byte-writer.ts'
import { EffectLog } from '../../../store/effects/effect-log.ts'
import { Keyspace } from '../../../store/keyspace.ts'

const FETCH_FAILED = 'ERR a value could not be fetched from its node'
const NAMED_KEYS_MAX = 262_144
const NAMES_BYTES_MAX = 32 * 2 ** 20

export interface ScratchWork {
  readonly spec: CommandSpec
  readonly args: Args
  /** Entries in replication format. Empty for a key that does not exist. */
  readonly entries: readonly Buffer[]
  /** The logical database. */
  readonly database: number
  readonly protocol: 2 | 3
  /** Whether the HTTP reply limit applies. */
  readonly isHttp?: boolean
}

export class ScratchStore {
  readonly #space: Keyspace
  readonly #replay: Replay
  readonly #call: Call
  readonly #limit: ReplyLimit
  readonly #node: NodeState

  constructor(node: NodeState, table: CommandTable) {
    this.#node = node
    this.#space = new Keyspace(node.space.secret)
    const scratchNode: NodeState = {
      ...node,
      space: this.#space,
      waiters: new Waiters(this.#space, node.ports),
      watches: new Watches(this.#space),
      notifyFlags: 0,
      router: null,
      servedSlots: null,
    }
    this.#replay = new Replay(scratchNode, table)
    this.#call = new Call(
      scratchNode,
      this.#space,
      new EffectLog(this.#space),
      createInternalSession(),
      table.specs[0]!,
      table,
      node.requestLimits,
    )
    this.#limit = new ReplyLimit(this.#call)
    this.#call.reply.limit = this.#limit
  }

  /** Runs the command and returns its reply, or an error if an entry is malformed. */
  run({ args, database, entries, isHttp = false, protocol, spec }: ScratchWork): Buffer {
    const space = this.#space
    const call = this.#call
    const { writer } = call.session
    const isValid = this.#load(entries)
    call.args = args
    call.spec = spec
    call.nowMs = space.nowMs
    call.mayBlock = false
    call.database = space.databaseMap[database]!
    call.session.isHttp = isHttp
    writer.protocol = protocol
    call.budget.reservedBytes = 0
    this.#limit.isRunning = true
    try {
      if (isValid) spec.handler(call)
      else writer.error(FETCH_FAILED)
    } catch (error) {
      if (!this.#limit.handleAbort(error, 0)) {
        writer.reset(true)
        throw error
      }
    }
    const reply = Buffer.from(writer.bytes.subarray(0, writer.length))
    writer.reset(true)
    this.clear()
    return reply
  }

  /** Returns the distinct keys that the values reference (SORT BY and GET), or undefined if there are too many. */
  keysReferencedBy({ args, database, entries, spec }: ScratchWork): Buffer[] | undefined {
    const call = this.#call
    const names = new Set<string>()
    if (spec.indirectKeys === undefined || !this.#load(entries)) return []
    call.args = args
    call.spec = spec
    call.database = this.#space.databaseMap[database]!
    let bytes = 0
    const isWithinLimits = (): boolean => names.size <= NAMED_KEYS_MAX && bytes <= NAMES_BYTES_MAX
    spec.indirectKeys.keys(call, (key) => {
      const { size } = names
      if (names.add(key.toString('latin1')).size > size) bytes += key.length
      return isWithinLimits()
    })
    this.clear()
    return isWithinLimits() ? [...names].map((name) => Buffer.from(name, 'latin1')) : undefined
  }

  clear(): void {
    this.#space.clear(-1)
  }

  #load(entries: readonly Buffer[]): boolean {
    const { ports, space } = this.#node
    this.#space.databaseMap.set(space.databaseMap)
    Object.assign(this.#space.limits, space.limits)
    this.#space.nowMs = ports.wallMs()
    return entries.every((entry) => this.#loadEntry(entry))
  }

  /** An empty entry stands for a key that does not exist. */
  #loadEntry(entry: Buffer): boolean {
    const input = new ByteReader(entry, 0, entry.length)
    return entry.length === 0 || this.#replay.apply(input, this.#space.nowMs) === 'applied'
  }
}
