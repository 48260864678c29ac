/**
 * Detects requests that need a single primary for keys in several slots, meaning those that sharded mode would refuse
 * or run in steps. Such requests make `placement auto` keep the mesh in single-primary mode (control/placement-controller.ts).
 *
 * The guard sees the commands that run on this node, even on a standalone node without a router. MGET, MSET, DEL and
 * similar commands do not count, because a cache that uses them can be sharded.
 */
import type { Args } from '../../../resp/index.ts'
import type { Call } from '../../redis/commands/call.ts'
import { PUBSUB } from '../../redis/commands/command.ts'
import type { CommandSpec } from '../../redis/commands/command-spec.ts'
import type { RequestGuard } from '../../redis/session/request-router.ts'
import type { Session } from '../../redis/session/session.ts'
import { RequestKeys } from './forwarding/request-keys.ts'
import { referencesOtherSlots, slotOfScan } from './forwarding/slot-rule.ts'

/** The request's command name, followed by the offending keys or the nested command that it ran. */
export type Example = readonly string[]

const NO_SLOT = -1
const KEY_BYTES_MAX = 18

export class PlacementGuard implements RequestGuard {
  readonly #call: Call
  readonly #keys: RequestKeys
  readonly #onFound: (example: Example) => void
  /** The current request's command name, its first key, and that key's slot. */
  #name = ''
  #slot = NO_SLOT
  readonly #key = Buffer.alloc(KEY_BYTES_MAX)
  #keyLength = 0
  /** The latest script declared no keys, so sharded mode would not let it access any. */
  #isScriptKeyless = false
  /** Keys that the client watched through its coordinator. They count toward the next EXEC. */
  #watched: readonly Buffer[] = []

  constructor(call: Call, onFound: (example: Example) => void) {
    this.#call = call
    this.#keys = new RequestKeys(call)
    this.#onFound = onFound
  }

  onWatched(keys: readonly Buffer[]): void {
    this.#watched = keys
  }

  /** A reply cache preserves the order of writes to different keys only if they have one primary. */
  onFill(): void {
    this.#onFound(['cached', 'reads', '(max-staleness)'])
  }

  onCommand(session: Session, spec: CommandSpec, args: Args, isInner: boolean): void {
    if (!isInner) this.#begin(session, spec)
    const isInScript = session.caller !== null
    // The channel of SPUBLISH counts as a key of its transaction.
    const hasChannelOnly = (spec.flags & PUBSUB) !== 0 && (spec.name !== 'spublish' || !isInner || isInScript)
    if (hasChannelOnly || spec.name === 'watch') return
    const mayUseKeys = !isInScript || !this.#isScriptKeyless
    if (spec.crossNode === 'all-nodes') {
      const isInSlot =
        isInScript && mayUseKeys && this.#slot >= 0 && slotOfScan(this.#call, spec, args) === this.#slot
      if (isInner && !isInSlot) this.#onFound([this.#name, spec.upperName])
      else if (spec.name === 'swapdb') this.#onFound([spec.upperName])
      return
    }
    const keys = this.#keys
    keys.read(spec, args)
    if (spec.script !== undefined) this.#isScriptKeyless = keys.count === 0
    for (let i = 0; i < keys.count; i++) {
      const at = keys.positions[i]!
      const start = args.starts[at]!
      if (!mayUseKeys) return this.#onFound([this.#name, textOf(args.bytes, start, args.ends[at]!)])
      this.#onKey(keys.slots[i]!, args.bytes, start, args.ends[at]!)
    }
    if (keys.count > 0 && referencesOtherSlots(spec, this.#call, args, keys.slots[0]!))
      this.#onFound([spec.upperName, textOf(this.#key, 0, this.#keyLength)])
  }

  #begin(session: Session, spec: CommandSpec): void {
    this.#name = spec.upperName
    this.#slot = NO_SLOT
    if (spec.name !== 'exec' || (session.watches === null && this.#watched.length === 0)) return
    const { node, space } = this.#call
    const own = node.watches.keysOf(session).map(([, key]) => key)
    const remote = session.watches?.remote.map(({ key }) => key) ?? []
    for (const key of [...own, ...remote, ...this.#watched])
      this.#onKey(space.groups.slotOf(key, 0, key.length), key, 0, key.length)
    this.#watched = []
  }

  #onKey(slot: number, bytes: Buffer, start: number, end: number): void {
    if (slot === this.#slot) return
    const stop = Math.min(end, start + KEY_BYTES_MAX)
    if (this.#slot === NO_SLOT) {
      this.#slot = slot
      this.#keyLength = stop - start
      for (let at = start; at < stop; at++) this.#key[at - start] = bytes[at]!
      return
    }
    this.#onFound([this.#name, textOf(this.#key, 0, this.#keyLength), textOf(bytes, start, end)])
  }
}

function textOf(bytes: Buffer, start: number, end: number): string {
  return bytes.toString('latin1', start, Math.min(end, start + KEY_BYTES_MAX))
}
