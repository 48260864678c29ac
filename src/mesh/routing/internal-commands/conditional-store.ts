/**
 * Implements the internal command with which another node writes a key whose primary is this node. It sets the key to an
 * entry built by the other node, or removes it.
 *
 *   store   key condition entry {class event}*           -> the new version token, or nil if the condition fails
 *
 * The condition is `any`, `absent`, or the version token that the key must have (`KeyState.token`). The write is like
 * any other: it is committed by a quorum, emits keyspace events, and wakes clients blocked on the key.
 */

import type { Args } from '../../../../resp/index.ts'
import { type Call, NOTIFY_GENERIC } from '../../../redis/commands/call.ts'
import type { Dispatch } from '../../../redis/commands/dispatch.ts'
import { mergeInto } from '../../../redis/commands/hyperloglogs/hyperloglogs.ts'
import { STAGING_SUFFIX } from '../../../redis/commands/replay.ts'
import type { Session } from '../../../redis/session/session.ts'
import { ByteReader } from '../../../store/byte-writer.ts'
import { STRING_HEAD_BYTES } from '../../../store/effects/effect-log.ts'
import { readEntry } from '../../../store/entry-codec.ts'
import { KeyState } from '../../../store/key-state.ts'

export const STORE = 'MESH-STORE'
export const ANY = 'any'
export const ABSENT = 'absent'
/** Passed instead of a condition: the entry is a HyperLogLog to be merged into the key's value. */
export const MERGE = 'merge'

const KEY = 1
const CONDITION = 2
const ENTRY = 3
const EVENTS = 4
const MALFORMED_ENTRY = 'ERR malformed entry'

export class ConditionalStore {
  readonly #call: Call
  readonly #dispatch: Dispatch
  readonly #keyState: KeyState

  constructor(call: Call, dispatch: Dispatch) {
    this.#call = call
    this.#dispatch = dispatch
    this.#keyState = new KeyState(call.space)
  }

  /** Call only if the slot is served here and can be written. */
  store(session: Session, args: Args): void {
    const { writer } = session
    const isRemoval = args.length(ENTRY) === 0
    const slot = this.#call.space.groups.slotOf(args.bytes, args.starts[KEY]!, args.ends[KEY]!)
    const refusal = isRemoval ? undefined : this.#dispatch.ensureCapacity(slot)
    if (refusal !== undefined) return writer.error(refusal)
    const database = this.#call.space.databaseMap[session.database]!
    this.#loadKeyState(database, args)
    if (args.text(CONDITION) === MERGE) return this.#merge(session, database, args)
    if (!this.#meetsCondition(args.text(CONDITION))) return writer.nil()
    const { length } = writer
    const isDone = isRemoval ? this.#remove(database, args) : this.#put(database, args)
    if (!isDone) return writer.error(MALFORMED_ENTRY)
    this.#loadKeyState(database, args)
    writer.bulkText(this.#keyState.token)
    this.#dispatch.onWritten(session, length)
  }

  #merge(session: Session, database: number, args: Args): void {
    const { length } = session.writer
    const source = args.copy(ENTRY).subarray(STRING_HEAD_BYTES)
    const error = mergeInto(this.#call, database, this.#keyState.ref, args, source)
    if (error !== undefined) return session.writer.error(error)
    this.#notifyEach(database, args, EVENTS)
    session.writer.ok()
    this.#dispatch.onWritten(session, length)
  }

  #loadKeyState(database: number, args: Args): void {
    this.#keyState.load(database, args.bytes, args.starts[KEY]!, args.ends[KEY]!)
  }

  #meetsCondition(condition: string): boolean {
    if (condition === ANY) return true
    return condition === ABSENT ? this.#keyState.presence !== 'entry' : this.#keyState.token === condition
  }

  #remove(database: number, args: Args): true {
    const { effects, space } = this.#call
    const { ref } = this.#keyState
    const [key, start, end] = [args.bytes, args.starts[KEY]!, args.ends[KEY]!]
    if (ref !== 0) {
      space.remove(ref)
      effects.remove(database, key, start, end)
    }
    if (args.count > EVENTS) this.#notifyEach(database, args, EVENTS)
    else this.#notify(NOTIFY_GENERIC, 'del', database, args)
    return true
  }

  /** Decodes the entry under a temporary key first, so that a malformed entry does not destroy the existing value. */
  #put(database: number, args: Args): boolean {
    const { effects, space } = this.#call
    const { observer } = space
    let staging = args.copy(KEY)
    do staging = Buffer.concat([staging, STAGING_SUFFIX])
    while (space.peek(database, staging, 0, staging.length) !== 0)
    const input = new ByteReader(args.bytes, args.starts[ENTRY]!, args.ends[ENTRY]!)
    space.observer = null
    const staged = readEntry(space, database, staging, 0, staging.length, input)
    space.observer = observer
    if (staged === 0) return false
    this.#loadKeyState(database, args)
    if (this.#keyState.ref !== 0) space.remove(this.#keyState.ref)
    const created = space.transfer(staged, database, args.bytes, args.starts[KEY]!, args.ends[KEY]!)
    space.remove(staged)
    space.changed(created)
    effects.put(created)
    this.#notifyEach(database, args, EVENTS)
    return true
  }

  #notifyEach(database: number, args: Args, from: number): void {
    for (let i = from; i + 1 < args.count; i += 2) {
      this.#notify(Number(args.text(i)), args.text(i + 1), database, args)
    }
  }

  #notify(eventClass: number, name: string, database: number, args: Args): void {
    const { node } = this.#call
    if ((node.notifyFlags & eventClass) === 0) return
    node.notifyKeyspace(eventClass, name, database, args.bytes, args.starts[KEY]!, args.ends[KEY]!)
  }
}
