/**
 * A temporary keyspace in which a command runs over entries fetched from several nodes. It is cleared after each
 * command. Until then, each key's resulting entry and keyspace events can be read back.
 */
import type { Args } from '../../../../resp/index.ts'
import { Call, NOTIFY_KEY_MISS } from '../../../redis/commands/call.ts'
import type { CommandSpec } from '../../../redis/commands/command-spec.ts'
import type { CommandTable } from '../../../redis/commands/command-table.ts'
import { Replay } from '../../../redis/commands/replay.ts'
import { ReplyLimit } from '../../../redis/commands/reply-limit.ts'
import { createInternalSession } from '../../../redis/session/internal-session.ts'
import type { NodeState } from '../../../redis/session/node-state.ts'
import { Waiters } from '../../../redis/session/waiters.ts'
import { Watches } from '../../../redis/session/watches.ts'
import { ByteReader, ByteWriter } from '../../../store/byte-writer.ts'
import { EffectLog } from '../../../store/effects/effect-log.ts'
import { writeEntry } from '../../../store/entry-codec.ts'
import { KeyState } from '../../../store/key-state.ts'
import { Keyspace } from '../../../store/keyspace.ts'

const FETCH_FAILED = 'ERR a value could not be fetched from its node'
const EVERY_EVENT = -1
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

/** A key in a logical database. */
export interface ScratchKey {
  readonly database: number
  readonly key: Buffer
}

export interface KeyEvent {
  readonly eventClass: number
  readonly name: string
}

interface RecordedEvent extends KeyEvent {
  readonly database: number
  readonly key: Buffer
}

export class ScratchStore {
  readonly #space: Keyspace
  readonly #replay: Replay
  readonly #call: Call
  readonly #limit: ReplyLimit
  readonly #node: NodeState
  readonly #keyState: KeyState
  #events: RecordedEvent[] = []

  constructor(node: NodeState, table: CommandTable) {
    this.#node = node
    this.#space = new Keyspace(node.space.secret)
    const scratchNode: NodeState = {
      ...node,
      space: this.#space,
      waiters: new Waiters(this.#space, node.ports),
      watches: new Watches(this.#space),
      notifyFlags: EVERY_EVENT,
      router: null,
      servedSlots: null,
      notifyKeyspace: (eventClass, name, database, key, start, end) => {
        this.#events.push({ eventClass, name, database, key: Buffer.from(key.subarray(start, end)) })
      },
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
    this.#keyState = new KeyState(this.#space)
  }

  /** Runs the command and returns its reply, or an error if an entry is malformed. Written keys remain until `clear`. */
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

  /** The version token of a key among these entries, as its primary sees it. */
  tokenOf(entries: readonly Buffer[], { database, key }: ScratchKey): string {
    this.#load(entries)
    this.#keyState.load(this.#space.databaseMap[database]!, key, 0, key.length)
    this.clear()
    return this.#keyState.token
  }

  /** Returns the key's entry after the command, or an empty buffer if the key does not exist. */
  entryOf({ database, key }: ScratchKey): Buffer {
    const space = this.#space
    const ref = space.peek(space.databaseMap[database]!, key, 0, key.length)
    const out = new ByteWriter()
    if (ref !== 0) writeEntry(space, ref, out)
    return out.bytes.subarray(0, out.length)
  }

  /** The keyspace events that the command has caused for the key. */
  eventsOf({ database, key }: ScratchKey): readonly KeyEvent[] {
    const physical = this.#space.databaseMap[database]!
    return this.#events.filter((event) => {
      return event.eventClass !== NOTIFY_KEY_MISS && event.database === physical && event.key.equals(key)
    })
  }

  clear(): void {
    this.#events = []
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
