/**
 * Runs a command over all keys, such as DBSIZE or FLUSHALL, for the slots of one shard.
 *
 *   MESH-SHARD id slot request
 *
 * A node may lead several shards, and lose or gain one at any time. A request to each primary could therefore count a shard
 * twice or miss it. A request for each shard cannot, because only its primary accepts it, and a shard's slots never change.
 */

import { Args } from '../../../../resp/index.ts'
import type { Call } from '../../../redis/commands/call.ts'
import { WRITE } from '../../../redis/commands/command.ts'
import { commandTableOf } from '../../../redis/commands/command-table.ts'
import type { Dispatch } from '../../../redis/commands/dispatch.ts'
import type { NodeState } from '../../../redis/session/node-state.ts'
import type { Session } from '../../../redis/session/session.ts'
import { SLOT_COUNT } from '../../../store/index/hash-slot.ts'
import type { SlotRoles } from '../../replication/roles/slot-roles.ts'
import { SERVING, type ShardRole } from '../../replication/roles/slot-roles.ts'
import { NOT_PRIMARY } from '../forwarding/refusals.ts'
import { refuseOrSignal } from '../forwarding/signals.ts'
import { tryParseRequest } from '../forwarding/sub-request-sender.ts'

export interface ShardRequestDeps {
  readonly call: Call
  readonly dispatch: Dispatch
  readonly node: NodeState
  readonly roles: SlotRoles
}

export const IN_SHARD = 'MESH-SHARD'

const [ID, SLOT, REQUEST] = [1, 2, 3]
const MALFORMED_REQUEST = 'ERR malformed request for a shard'

/** As `InternalCommands.checkAdmission`. */
type Admission = (slots: readonly number[], isWrite: boolean) => string | 'parked' | undefined

export function requestInShard({ id, slots }: Pick<ShardRole, 'id' | 'slots'>, request: Buffer): Buffer {
  return Args.fromList([IN_SHARD, id, String(slots.first), request]).bytes
}

export function runInShard(
  deps: ShardRequestDeps,
  session: Session,
  args: Args,
  checkAdmission: Admission,
): void {
  const { call, dispatch, node, roles } = deps
  const inner = args.count === REQUEST + 1 ? tryParseRequest(args.copy(REQUEST)) : undefined
  const spec = inner && commandTableOf(call).find(inner)
  const slot = inner && Number(args.text(SLOT))
  if (spec?.crossNode !== 'all-nodes' || spec.name === 'swapdb' || !isSlot(slot))
    return session.writer.error(MALFORMED_REQUEST)
  const shard = roles.shardAt(slot)
  const blocker =
    shard?.id === args.text(ID) ? checkAdmission([slot], (spec.flags & WRITE) !== 0) : NOT_PRIMARY
  if (blocker === 'parked') return
  if (blocker !== undefined) return void refuseOrSignal(session, blocker)
  // Otherwise the request would evict in this shard alone, and might conclude that nothing can be evicted.
  dispatch.ensureCapacity()
  const { servedSlots } = node
  node.shardSlots = shard!.slots
  node.servedSlots = new Uint8Array(SLOT_COUNT)
  shard!.slots.fill(node.servedSlots, SERVING)
  try {
    dispatch.onRequest(session, inner!)
  } finally {
    node.shardSlots = null
    node.servedSlots = servedSlots
  }
}

function isSlot(slot: number | undefined): slot is number {
  return Number.isInteger(slot) && slot! >= 0 && slot! < SLOT_COUNT
}
