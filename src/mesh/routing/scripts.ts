/**
 * Routing support for scripts. The coordinator ensures that the primary has the script. The primary checks the keys of
 * each command that the script runs, because a script may use undeclared keys.
 */

import type { Args } from '../../../resp/index.ts'
import type { Call } from '../../redis/commands/call.ts'
import { PUBSUB, WRITE } from '../../redis/commands/command.ts'
import type { CommandSpec } from '../../redis/commands/command-spec.ts'
import { NO_WRITES } from '../../redis/lua/redis/script-flags.ts'
import { memoryOf } from '../../redis/scripting/catalog.ts'
import type { NodeState } from '../../redis/session/node-state.ts'
import type { ScriptScope } from '../../redis/session/request-router.ts'
import { acceptsStaleReads, type Session } from '../../redis/session/session.ts'
import type { ReplicaView } from '../replication/reads/replica-view.ts'
import type { SlotRoles } from '../replication/roles/slot-roles.ts'
import { SERVING } from '../replication/roles/slot-roles.ts'
import { countedRefusal, findCrossSlotPattern, isSinglePrimary, slotOfScan } from './admission/slot-rule.ts'
import { quoted, SINGLE_PRIMARY_ADVICE, SINGLE_SLOT_ADVICE } from './forwarding/refusals.ts'
import { RequestKeys } from './forwarding/request-keys.ts'
import type { RouterSettings } from './forwarding/router-settings.ts'

export interface ScriptRoutingDeps {
  readonly call: Call
  readonly node: NodeState
  readonly replicaView: ReplicaView
  readonly roles: SlotRoles
  readonly settings: RouterSettings
}

const NOT_LOCAL = 'ERR Script attempted to access a non local key in a cluster node'
const NO_QUORUM = 'ERR Script attempted to execute a command while the cluster is down'

export class ScriptRouting {
  readonly #deps: ScriptRoutingDeps
  readonly #keys: RequestKeys

  constructor(deps: ScriptRoutingDeps) {
    this.#deps = deps
    this.#keys = new RequestKeys(deps.call)
  }

  /**
   * Call before a request may be forwarded. Clients send EVAL once and then use EVALSHA for keys on any primary. The
   * coordinator therefore caches the source and loads it on all nodes on the first EVALSHA, sending it ahead of the
   * request.
   */
  prepare(spec: CommandSpec, args: Args): void {
    const { node, nowMs } = this.#deps.call
    const { cache, peers } = node.scripting
    if (spec.script === 'source') cache.add(args.text(1))
    const script = spec.script === 'sha' ? cache.find(args, 1) : undefined
    if (script === undefined || script.isLoaded) return
    script.useCount++
    // Use at most half of the replicated script store (`catalog`), leaving the rest for SCRIPT LOAD.
    if (2 * (cache.catalog.bytes + memoryOf(script.source)) > cache.catalog.bytesMax) return
    peers?.share([cache.catalog.put(script.sha, script.source, nowMs)], null)
  }

  /** Returns an error if a command called from a script cannot run on this node now. */
  refusalOf(session: Session, spec: CommandSpec, args: Args, script: ScriptScope): string | undefined {
    const { call, roles } = this.#deps
    if ((spec.flags & PUBSUB) !== 0) return undefined
    if (spec.keys.last === 1 && spec.findKeys === undefined) {
      const slot = call.space.groups.slotOf(args.bytes, args.starts[1]!, args.ends[1]!)
      return this.#checkSlot(session, spec, slot, script, args, 1)
    }
    const hasAllKeys = isSinglePrimary(roles) && roles.roles[0] === SERVING
    if (spec.crossNode === 'all-nodes') {
      // Libraries use KEYS and SCAN to find their own keys. If a hash tag or a configured prefix (key group) maps the
      // pattern to the script's slot, all matches are on this primary.
      const isInSlot = roles.roles[script.slot] === SERVING && slotOfScan(call, spec, args) === script.slot
      return hasAllKeys || isInSlot ? undefined : countedRefusal(this.#deps, allNodesError(spec))
    }
    const keys = this.#keys
    keys.read(spec, args)
    for (let i = 0; i < keys.count; i++) {
      const refusal = this.#checkSlot(session, spec, keys.slots[i]!, script, args, keys.positions[i]!)
      if (refusal !== undefined) return refusal
    }
    const pattern =
      hasAllKeys || keys.count === 0 ? 0 : findCrossSlotPattern(spec, call, args, keys.slots[0]!)
    return pattern === 0 ? undefined : countedRefusal(this.#deps, crossSlotError(args.copy(pattern), script))
  }

  /**
   * Another slot is refused even if this node is currently its primary, because the script would break when a node
   * joins.
   */
  #checkSlot(
    session: Session,
    spec: CommandSpec,
    slot: number,
    script: ScriptScope,
    args: Args,
    at: number,
  ): string | undefined {
    const { replicaView, roles } = this.#deps
    if (slot !== script.slot && !isSinglePrimary(roles))
      return countedRefusal(this.#deps, crossSlotError(args.copy(at), script))
    if (roles.roles[slot] !== SERVING) {
      const readsReplica = acceptsStaleReads(session) && (script.flags & NO_WRITES) !== 0
      return readsReplica && roles.owns(slot) && replicaView.isReadable(slot) ? undefined : NOT_LOCAL
    }
    if (!roles.hasQuorumLoss || !roles.isQuorumLost(slot)) return undefined
    return (spec.flags & WRITE) !== 0 || !this.#deps.settings.allowsStaleReads ? NO_QUORUM : undefined
  }
}

/** Starts with the same text as the Redis error. */
function crossSlotError(key: Buffer, { slot }: ScriptScope): string {
  const advice = slot === -1 ? `declare it in KEYS, or ${SINGLE_PRIMARY_ADVICE}` : SINGLE_SLOT_ADVICE
  const reason = slot === -1 ? 'is not declared' : 'is not in the slot of the declared keys'
  return `ERR Script attempted to access keys that do not hash to the same slot (${quoted(key)} ${reason}): ${advice}`
}

function allNodesError({ name, upperName }: CommandSpec): string {
  const advice =
    name === 'keys' || name === 'scan'
      ? 'begin its pattern with the {tag} or key group of the declared keys'
      : 'send it alone'
  return `ERR Script attempted to run ${upperName} over the keys of all nodes: ${advice}, or ${SINGLE_PRIMARY_ADVICE}`
}
