/** Builds the operator-facing status of the slots that are moving to or from this node. Computed on demand. */

import type { Decommission } from '../../mesh/membership/decommission.ts'
import type { MeshReplication } from '../../mesh/replication/mesh-replication.ts'
import {
  ELSEWHERE,
  NO_PRIMARY,
  PENDING,
  SERVING,
  type SlotRoles,
} from '../../mesh/replication/roles/slot-roles.ts'
import type { RebalanceStatus, SlotState } from '../../redis/session/mesh-interface.ts'

export function slotStateOf(roles: SlotRoles, replication: MeshReplication, slot: number): SlotState {
  const role = roles.roles[slot]!
  if (role === SERVING) return 'serving'
  // Operators know this role as `recovering`.
  if (role === PENDING) return 'recovering'
  if (roles.owns(slot) && !replication.isComplete(slot)) return 'importing'
  if (replication.isMigrating(slot)) return 'migrating'
  if (role === NO_PRIMARY) return 'failed'
  return role === ELSEWHERE && roles.owns(slot) ? 'replica' : 'not-owned'
}

export function rebalanceStatusOf(
  replication: MeshReplication,
  decommission: Decommission,
  nameOf: (id: string) => string,
): RebalanceStatus {
  const { droppingCount, migratingCount, rebalance } = replication
  const progress = rebalance.progress()
  const isMoving = progress.slotsDone < progress.slotsPlanned
  const isBusy = isMoving || migratingCount + droppingCount > 0
  const activity = isBusy ? 'moving' : 'idle'
  return {
    state: decommission.state === 'staying' ? activity : 'leaving',
    stats: [
      ['slots-planned', progress.slotsPlanned],
      ['slots-done', progress.slotsDone],
      ['ranges-planned', progress.rangesPlanned],
      ['ranges-moving', progress.rangesMoving],
      ['ranges-done', progress.rangesDone],
      ['primaries-changed', progress.primariesChanged],
      ['keys', progress.keys],
      ['bytes', progress.bytes],
      ['keys-per-second', progress.keysPerSecond],
      ['bytes-per-second', progress.bytesPerSecond],
      ['elapsed-ms', progress.elapsedMs],
      ['eta-ms', progress.etaMs],
      ['slots-migrating', migratingCount],
      ['slots-dropping', droppingCount],
    ],
    ranges: rebalance.ranges().map(({ first, from, last, slotsDone, state }) => {
      return { first, last, state, slotsDone, from: from.map(nameOf) }
    }),
  }
}
