/**
 * Applies effects (effect-log.ts) to a store, reproducing the values, versions and expiries of the store that recorded
 * them. replay-rule.ts decides whether an effect may be applied. Outcomes:
 *
 *   applied         applied now or previously
 *   base-mismatch   not applied, because the base version is missing or the local version is newer
 *   broken          malformed effect; nothing was changed, and the following bytes cannot be trusted
 *
 * Replay builds no replies, ignores this node's limits, emits no keyspace events, updates no statistics and wakes no
 * blocked clients. It only invalidates WATCH and, on the primary, client tracking.
 */

import { Args, DiscardingWriter, SlabPool } from '../../../resp/index.ts'
import { ByteReader } from '../../store/byte-writer.ts'
import {
  EFFECT_EDIT,
  EFFECT_EXPIRE,
  EFFECT_HEADER_BYTES,
  EFFECT_PUT,
  EFFECT_REMOVE,
  EFFECT_RUN,
  EFFECT_SLICE,
  EFFECT_TAKE,
  EffectHeader,
  keyArgumentOf,
} from '../../store/effects/effect-header.ts'
import { EffectLog, STRING_HEAD_BYTES } from '../../store/effects/effect-log.ts'
import { decide, type Incoming, supersedes } from '../../store/effects/replay-rule.ts'
import { DATABASE_COUNT, TYPE_STRING } from '../../store/entry.ts'
import { copyEntry, readEntry } from '../../store/entry-codec.ts'
import type { Journal } from '../../store/journal.ts'
import type { Keyspace } from '../../store/keyspace.ts'
import type { KeyspaceObserver } from '../../store/keyspace-observer.ts'
import { applyPlain } from '../../store/plain-string.ts'
import { applySlice, PARTIAL_TERM } from '../../store/slices/slice-effect.ts'
import { applyEdits, areValidEdits } from '../../store/streams/stream-codec.ts'
import { STRING_FLAGS, writeString } from '../../store/strings/string.ts'
import { createInternalSession } from '../session/internal-session.ts'
import type { NodeState } from '../session/node-state.ts'
import { replayLimits } from '../session/request-limits.ts'
import { Call } from './call.ts'
import { WRITE } from './command.ts'
import type { CommandTable } from './command-table.ts'

export type ReplayOutcome = 'applied' | 'base-mismatch' | 'broken'

/** Fixed bytes at the start of an entry's body: type and expiry. */
const HEAD_BYTES = 9
/** Encoded size of an Origin (effect-log.ts): the source key of a TAKE effect, which moves or copies a value. */
const ORIGIN_BYTES = 14
/** Suffix of the temporary key that holds a new value until it is fully validated. */
const STAGING_SUFFIX = Buffer.from('\0staging', 'latin1')

const NO_VIEW: DataView = new DataView(new ArrayBuffer(0))

/**
 * Maps an effect's verb (opcode) to its kind in replay-rule.ts. RUN re-executes a request, EDIT modifies a stream,
 * and PUT replaces the whole entry.
 */
const INCOMING: Incoming[] = []
INCOMING[EFFECT_RUN] = 'run'
INCOMING[EFFECT_EDIT] = 'run'
INCOMING[EFFECT_PUT] = 'put'
INCOMING[EFFECT_REMOVE] = 'remove'
INCOMING[EFFECT_EXPIRE] = 'expire'
INCOMING[EFFECT_TAKE] = 'put'

export class Replay {
  /** Fields of the most recently read effect. The key offsets point into the input buffer. */
  verb = 0
  database = 0
  version = 0
  term = 0
  keyStart = 0
  keyEnd = 0
  /** The key's slot, set by `applyRead`. */
  slot = 0
  /** Set only on the plain-string fast path. */
  expiryMs = 0
  readonly #node: NodeState
  readonly #space: Keyspace
  readonly #table: CommandTable
  readonly #call: Call
  readonly #args = new Args()
  readonly #header = new EffectHeader()
  readonly #watchObserver: KeyspaceObserver
  #keyArgument = 0
  /** The effect's byte range in the input buffer. */
  #start = 0
  #end = 0
  /** View over the input buffer. */
  #view = NO_VIEW

  constructor(node: NodeState, table: CommandTable) {
    this.#node = node
    this.#space = node.space
    this.#table = table
    // This effect log stays off: replayed effects were recorded at their primary and must not be recorded again.
    const disabledLog = new EffectLog(node.space)
    const session = createInternalSession(new DiscardingWriter(new SlabPool()))
    this.#call = new Call(node, node.space, disabledLog, session, table.specs[0]!, table, replayLimits())
    this.#call.isReplay = true
    const touch = (database: number, ref: number): void => {
      if (node.watches.keyCount !== 0) node.watches.onEntryTouched(database, ref)
    }
    this.#watchObserver = { onCreated: null, onChanged: touch, onRemoved: touch }
  }

  /** Reads and applies the next effect, advancing the reader. */
  apply(input: ByteReader, nowMs: number): ReplayOutcome {
    return this.read(input) ? this.applyRead(nowMs) : 'broken'
  }

  /** Reads the next effect, advancing the reader. Returns false if it is malformed. */
  read(input: ByteReader): boolean {
    this.#start = input.position
    this.verb = this.#readEffect(input)
    this.#end = input.position
    if (this.verb === 0) return false
    this.keyStart = this.#args.starts[this.#keyArgument]!
    this.keyEnd = this.#args.ends[this.#keyArgument]!
    return true
  }

  /** True if the current effect's result does not depend on the key's previous value. */
  get setsWholeKey(): boolean {
    const { verb } = this
    return verb === EFFECT_PUT || verb === EFFECT_REMOVE || (verb !== EFFECT_TAKE && this.#header.base === 0)
  }

  /** Applies the most recently read effect. */
  applyRead(nowMs: number): ReplayOutcome {
    const isPlain = this.verb === EFFECT_PUT && this.#tryApplyPlainString()
    if (isPlain) this.slot = this.#space.newSlot
    const outcome = isPlain ? 'applied' : this.#applyAsCommand(nowMs)
    if (this.#space.journal !== null && outcome === 'applied') this.#writeToJournal(this.#space.journal)
    return outcome
  }

  #writeToJournal(journal: Journal): void {
    const [space, { bytes }] = [this.#space, this.#args]
    journal.onApplied(bytes, this.#start, this.#end)
    if (this.verb !== EFFECT_TAKE) return
    space.ignoresExpiry = true
    const ref = space.peek(this.database, bytes, this.keyStart, this.keyEnd)
    space.ignoresExpiry = false
    if (ref !== 0) journal.onValueMoved(ref)
  }

  /** Uses the keyspace as a command would, but with the effect's version and without a command's side effects. */
  #applyAsCommand(nowMs: number): ReplayOutcome {
    const space = this.#space
    this.slot = space.lookAhead.slotOf(this.#args.bytes, this.keyStart, this.keyEnd)
    const hits = space.stats.hits
    const misses = space.stats.misses
    const touchesAccess = space.touchesAccess
    const notifyFlags = this.#node.notifyFlags
    const observer = space.observer
    space.nowMs = nowMs
    space.forcedVersion = this.version
    space.forcedTerm = this.term
    space.ignoresExpiry = true
    space.touchesAccess = false
    space.observer = observer === null ? null : this.#watchObserver
    this.#node.notifyFlags = 0
    try {
      return this.#applyVerb(this.verb)
    } finally {
      space.forcedVersion = 0
      space.forcedTerm = 0
      space.ignoresExpiry = false
      space.touchesAccess = touchesAccess
      space.observer = observer
      space.stats.hits = hits
      space.stats.misses = misses
      this.#node.notifyFlags = notifyFlags
    }
  }

  /** Drops references to the input buffer so that it can be garbage collected. */
  release(): void {
    this.#args.clear()
    this.#view = NO_VIEW
  }

  /** Fast path for the most common effect: a plain string that overwrites another string or creates a key. */
  #tryApplyPlainString(): boolean {
    const args = this.#args
    const { bytes } = args
    const start = args.starts[1]!
    const end = args.ends[1]!
    const length = end - start - STRING_HEAD_BYTES
    if (length < 0 || bytes[start] !== TYPE_STRING || bytes[start + 9] !== 0) return false
    this.expiryMs = this.#view.getFloat64(start + 1, true)
    const isValid = this.expiryMs >= 0 && this.expiryMs < Number.POSITIVE_INFINITY
    if (!isValid || this.#view.getUint32(start + 10, true) !== length) return false
    return applyPlain(this.#space, this, bytes, start + STRING_HEAD_BYTES, end)
  }

  /** Reads the header and arguments. Returns the verb, or 0 if the effect is malformed. */
  #readEffect(input: ByteReader): number {
    const header = this.#header
    const at = input.position
    const args = this.#args
    args.reuse()
    if (!input.skip(EFFECT_HEADER_BYTES)) return 0
    header.read(input.view, at)
    const verb = header.verb
    const count = header.argumentCount
    this.database = header.database
    this.version = header.version
    this.term = header.term
    if (args.bytes !== input.bytes) {
      args.bytes = input.bytes
      this.#view = input.view
    }
    for (let i = 0; i < count && !input.isBroken; i++) {
      input.sized()
      args.push(input.start, input.stop)
    }
    const isValid =
      !input.isBroken &&
      this.database < DATABASE_COUNT &&
      this.version > 0 &&
      this.#header.base >= 0 &&
      Number.isSafeInteger(this.version) &&
      Number.isSafeInteger(this.#header.base)
    if (!isValid) return 0
    this.#keyArgument = keyArgumentOf(verb)
    if (verb === EFFECT_EDIT) return areValidEdits(args) ? verb : 0
    if (verb === EFFECT_RUN) return count >= 2 ? verb : 0
    if (verb === EFFECT_PUT || verb === EFFECT_EXPIRE) return count === 2 ? verb : 0
    if (verb === EFFECT_SLICE)
      return count === 2 && (header.base === 0 || header.baseTerm === PARTIAL_TERM) ? verb : 0
    if (verb === EFFECT_TAKE) return count === 3 && this.#args.length(2) === ORIGIN_BYTES ? verb : 0
    return verb === EFFECT_REMOVE && count === 1 ? verb : 0
  }

  #applyVerb(verb: number): ReplayOutcome {
    if (verb === EFFECT_RUN && !this.#isRunnable()) return 'broken'
    if (verb === EFFECT_EXPIRE && (this.#args.length(1) !== 8 || !this.#isExpiryValid(0))) return 'broken'
    if (verb === EFFECT_PUT && (this.#args.length(1) < HEAD_BYTES || !this.#isExpiryValid(1))) return 'broken'
    const ref = this.#peekLive(verb)
    const { entries } = this.#space
    const version = ref === 0 ? 0 : entries.versionOf(ref)
    const term = ref === 0 ? 0 : entries.termOf(ref)
    if (verb === EFFECT_SLICE) return this.#slice(ref, version, term)
    const incoming = INCOMING[verb]!
    const decision = decide(
      incoming,
      this.#header.base,
      this.#header.baseTerm,
      this.version,
      this.term,
      version,
      term,
    )
    if (decision === 'done') return 'applied'
    if (decision !== 'apply') return 'base-mismatch'
    if (verb === EFFECT_PUT) return this.#put(ref)
    if (verb === EFFECT_TAKE) return this.#take(ref)
    if (verb === EFFECT_RUN) return this.#run()
    if (verb === EFFECT_EDIT)
      return applyEdits(this.#space, this.database, ref, this.#args) ? 'applied' : 'base-mismatch'
    if (verb === EFFECT_EXPIRE) this.#space.setExpiry(ref, this.#expiryAt(0))
    else if (ref === 0) return 'applied'
    else if (this.version !== version || this.term !== term) this.#space.remove(ref)
    else if (entries.expiryOf(ref) !== 0) this.#space.removeUnstamped(ref, 'expired')
    return 'applied'
  }

  /**
   * Partial versions have no order, so replay-rule.ts does not apply. A slice that does not fit counts as a gap, because a fuzzy
   * snapshot may hold a partial value from a later sync than the log's slice. That sync's first slice then follows.
   */
  #slice(ref: number, version: number, term: number): ReplayOutcome {
    const { bytes, ends, starts } = this.#args
    const { database, keyEnd, keyStart } = this
    const { base, baseTerm } = this.#header
    const isFirst = base === 0
    if (!isFirst && (version !== base || term !== baseTerm)) return 'base-mismatch'
    if (isFirst && ref !== 0) this.#space.forgetEntry(ref)
    const isLast = this.term !== PARTIAL_TERM
    const slice = { database, bytes, keyStart, keyEnd, start: starts[1]!, end: ends[1]!, isLast }
    return applySlice(this.#space, isFirst ? 0 : ref, slice) ? 'applied' : 'base-mismatch'
  }

  #keepsSource(): boolean {
    return this.#args.bytes[this.#args.ends[2]! - 1] === 1
  }

  /**
   * Moves or copies another key's value to this key. If the source has a different version locally, the full entry is
   * needed.
   */
  #take(ref: number): ReplayOutcome {
    const { bytes, ends, starts } = this.#args
    const space = this.#space
    const { entries } = space
    const at = starts[2]!
    const source = space.peek(bytes[at + 12]! % DATABASE_COUNT, bytes, starts[1]!, ends[1]!)
    const isSourceCurrent =
      source !== 0 && source !== ref && entries.versionOf(source) === bytes.readDoubleLE(at)
    if (!isSourceCurrent || entries.termOf(source) !== bytes.readUInt32LE(at + 8)) return 'base-mismatch'
    if (ref !== 0) space.remove(ref)
    const { database, keyEnd, keyStart } = this
    const created = this.#keepsSource()
      ? copyEntry(space, source, database, bytes, keyStart, keyEnd)
      : space.transfer(source, database, bytes, keyStart, keyEnd)
    if (!this.#keepsSource()) space.removeUnstamped(source, 'moved')
    space.changed(created)
    return 'applied'
  }

  /**
   * Returns the key's entry, or 0. If a newer effect has no base entry while the local entry has an expiry, the key
   * must have expired on the primary, so it is expired here without consulting a clock.
   */
  #peekLive(verb: number): number {
    const space = this.#space
    const ref = space.peek(this.database, this.#args.bytes, this.keyStart, this.keyEnd)
    if (ref === 0 || this.#header.base !== 0 || INCOMING[verb] !== 'run') return ref
    const { entries } = space
    const isNewer = supersedes(this.version, this.term, entries.versionOf(ref), entries.termOf(ref))
    if (entries.expiryOf(ref) === 0 || !isNewer) return ref
    space.removeUnstamped(ref, 'expired')
    return 0
  }

  /** Valid RUN effects are write requests on a single key. */
  #isRunnable(): boolean {
    const args = this.#args
    const spec = this.#table.find(args)
    if (spec === undefined || (spec.flags & WRITE) === 0 || spec.run === undefined) return false
    if (spec.keys.first !== 1 || spec.findKeys !== undefined) return false
    if (spec.arity > 0 ? args.count !== spec.arity : args.count < -spec.arity) return false
    const last = spec.keys.last < 0 ? args.count + spec.keys.last : spec.keys.last
    for (let i = 1 + spec.keys.step; i <= last; i += spec.keys.step) {
      if (!args.equals(i, args.bytes, args.starts[1]!, args.ends[1]!)) return false
    }
    this.#call.spec = spec
    return true
  }

  #run(): ReplayOutcome {
    const call = this.#call
    const changes = this.#space.changes
    call.args = this.#args
    call.database = this.database
    call.nowMs = this.#space.nowMs
    call.mayBlock = false
    call.spec.handler(call)
    call.reply.truncate(0)
    return this.#space.changes === changes ? 'base-mismatch' : 'applied'
  }

  #put(ref: number): ReplayOutcome {
    const args = this.#args
    const start = args.starts[1]!
    if (args.bytes[start] === TYPE_STRING && args.length(1) >= STRING_HEAD_BYTES) return this.#putString(ref)
    const space = this.#space
    const keyStart = args.starts[0]!
    const keyEnd = args.ends[0]!
    if (ref === 0) {
      const created = this.#readValue(args.bytes, keyStart, keyEnd)
      if (created === 0) return 'broken'
      space.changed(created)
      return 'applied'
    }
    // Decode under a temporary key first, so that a corrupt value cannot destroy the existing one.
    let staging = args.bytes.subarray(keyStart, keyEnd)
    do staging = Buffer.concat([staging, STAGING_SUFFIX])
    while (space.peek(this.database, staging, 0, staging.length) !== 0)
    const created = this.#readValue(staging, 0, staging.length)
    if (created === 0) return 'broken'
    space.remove(ref)
    const moved = space.transfer(created, this.database, args.bytes, keyStart, keyEnd)
    space.remove(created)
    space.changed(moved)
    return 'applied'
  }

  /** Decodes the effect's value into a new key. Returns 0, creating nothing, if the value is corrupt. */
  #readValue(key: Uint8Array, keyStart: number, keyEnd: number): number {
    const args = this.#args
    const input = new ByteReader(args.bytes, args.starts[1]!, args.ends[1]!)
    const created = readEntry(this.#space, this.database, key, keyStart, keyEnd, input)
    if (created === 0 || (input.isAtEnd && !input.isBroken)) return created
    this.#space.remove(created)
    return 0
  }

  /** Most replicated values are strings: write them in place. */
  #putString(ref: number): ReplayOutcome {
    const space = this.#space
    const args = this.#args
    const bytes = args.bytes
    const start = args.starts[1]!
    const expiryMs = this.#expiryAt(1)
    const flags = bytes[start + 9]!
    const length = bytes.readUInt32LE(start + 10)
    if ((flags & ~STRING_FLAGS) !== 0 || length !== args.length(1) - STRING_HEAD_BYTES) return 'broken'
    let to = ref
    if (ref !== 0) to = space.makeString(ref, length, false)
    else to = space.create(this.database, TYPE_STRING, bytes, args.starts[0]!, args.ends[0]!, length)
    writeString(space, to, 0, bytes, start + STRING_HEAD_BYTES, args.ends[1]!)
    space.entries.setFlags(to, flags)
    if (expiryMs !== 0) space.setExpiryUnstamped(to, expiryMs)
    space.changed(to)
    return 'applied'
  }

  #isExpiryValid(offset: number): boolean {
    const expiryMs = this.#expiryAt(offset)
    return expiryMs >= 0 && Number.isFinite(expiryMs)
  }

  /** Reads the timestamp at `offset` within the second argument. */
  #expiryAt(offset: number): number {
    return this.#view.getFloat64(this.#args.starts[1]! + offset, true)
  }
}
