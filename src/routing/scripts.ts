/**
 * Scripts [Machine]: what routing adds for scripts. The coordinator makes sure that the primary has the script. The primary
 * checks the keys of each command of the script, because a script may use keys that it has not declared.
 */
import type { Args } from '../../resp/index.ts'
import { PUBSUB, WRITE } from '../commands/command.ts'
import type { CommandRow } from '../commands/command-row.ts'
import { ALLOW_CROSS_SLOT, NO_SHEBANG, NO_WRITES } from '../lua/redis/script-flags.ts'
import { SERVING } from '../replication/ownership/slot-roles.ts'
import { memoryOf } from '../scripting/catalog.ts'
import type { ScriptScope } from '../session/request-router.ts'
import type { Session } from '../session/session.ts'
import { RequestKeys } from './forwarding/request-keys.ts'
import type { RoutingParts } from './forwarding/routing-parts.ts'
import { isTogether } from './forwarding/slot-rule.ts'
import { namesOtherSlots } from './scatter/gather-and-run.ts'

const NOT_LOCAL = 'ERR Script attempted to access a non local key in a cluster node'
const OTHER_SLOT = 'ERR Script attempted to access keys that do not hash to the same slot'
const NO_QUORUM = 'ERR Script attempted to execute a command while the cluster is down'
const ALL_NODES = 'ERR Script attempted to run a command over the keys of all nodes'

export class ScriptRouting {
  readonly #parts: RoutingParts
  readonly #keys: RequestKeys

  constructor(parts: RoutingParts) {
    this.#parts = parts
    this.#keys = new RequestKeys(parts.call)
  }

  /**
   * Call before a request may leave for another node. Clients send EVAL once and EVALSHA from then on, for keys of any primary.
   * So the coordinator keeps the text, and loads it on all nodes at the first EVALSHA. The text travels ahead of the request.
   */
  prepare(row: CommandRow, args: Args): void {
    const { node, nowMs } = this.#parts.call
    const { cache, peers } = node.scripting
    if (row.script === 'source') cache.add(args.text(1))
    const script = row.script === 'sha' ? cache.find(args, 1) : undefined
    if (script === undefined || script.isLoaded) return
    script.useCount++
    // The other half of the catalog is kept for SCRIPT LOAD.
    if (2 * (cache.catalog.bytes + memoryOf(script.source)) > cache.catalog.bytesMax) return
    peers?.share(cache.catalog, [cache.catalog.put(script.sha, script.source, nowMs)], null)
  }

  /** Why this command of a script cannot run here and now, or undefined. */
  refusalOf(session: Session, row: CommandRow, args: Args, script: ScriptScope): string | undefined {
    const { call, roles } = this.#parts
    if ((row.flags & PUBSUB) !== 0) return undefined
    if (row.keys.last === 1 && row.findKeys === undefined) {
      return this.#refusesSlot(
        session,
        row,
        call.space.groups.slotOf(args.bytes, args.starts[1]!, args.ends[1]!),
        script,
      )
    }
    const hasAllKeys = isTogether(roles, this.#parts.settings) && roles.roles[0] === SERVING
    if (row.spread === 'all-nodes') {
      // KEYS and SCAN see the keys of this primary. Libraries look for the keys of their own group that way.
      const isLocalRead = (row.flags & WRITE) === 0 && script.hasKeys && !session.isReadonly
      return row.name !== 'swapdb' && (hasAllKeys || isLocalRead) ? undefined : ALL_NODES
    }
    const keys = this.#keys
    keys.read(row, args)
    for (let i = 0; i < keys.count; i++) {
      const refusal = this.#refusesSlot(session, row, keys.slots[i]!, script)
      if (refusal !== undefined) return refusal
    }
    return !hasAllKeys && keys.count > 0 && namesOtherSlots(row, call, args, keys.slots[0]!)
      ? OTHER_SLOT
      : undefined
  }

  #refusesSlot(session: Session, row: CommandRow, slot: number, script: ScriptScope): string | undefined {
    const { copies, roles } = this.#parts
    if (roles.roles[slot] !== SERVING) {
      const readsReplica = session.isReadonly && (script.flags & NO_WRITES) !== 0
      if (!(readsReplica && roles.owns(slot) && copies.admitRead(slot))) return NOT_LOCAL
    } else if (roles.hasLapses && roles.isLapsed(slot)) {
      if ((row.flags & WRITE) !== 0 || !this.#parts.settings.allowsStaleReads) return NO_QUORUM
    }
    if (script.slot === -1) script.slot = slot
    const mayCross =
      (script.flags & (NO_SHEBANG | ALLOW_CROSS_SLOT)) !== 0 || isTogether(roles, this.#parts.settings)
    return slot === script.slot || mayCross ? undefined : OTHER_SLOT
  }
}
