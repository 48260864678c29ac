/** Builds the operator-facing status of the slots that are moving to or from this node. Computed on demand. */
import type { ReplicationCore } from '../../membership/replication-core.ts'
import {
  ELSEWHERE,
  NO_PRIMARY,
  RECOVERING,
  SERVING,
  type SlotRoles,
} from '../../replication/ownership/slot-roles.ts'
import type { Decommission } from '../../replication/rebalance/decommission.ts'
import type { RebalanceStatus, SlotState } from '../../session/mesh-interface.ts'
import type { MeshReplication } from '../replication.ts'

export function slotStateOf(roles: SlotRoles, core: ReplicationCore, slot: number): SlotState {
  const role = roles.roles[slot]!
  if (role === SERVING) return 'serving'
  if (role === RECOVERING) return 'recovering'
  if (roles.owns(slot) && !core.isComplete(slot)) return 'importing'
  if (core.isMigrating(slot)) return 'migrating'
  if (role === NO_PRIMARY) return 'failed'
  return role === ELSEWHERE && roles.owns(slot) ? 'replica' : 'not-owned'
}

export function rebalanceStatusOf(
  { core, legacy }: { readonly core: ReplicationCore; readonly legacy: MeshReplication | undefined },
  decommission: Decommission,
  nameOf: (id: string) => string,
): RebalanceStatus {
  const { droppingCount, migratingCount, rebalance } = core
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
      ...(legacy === undefined
        ? ([
            ['slots-migrating', migratingCount],
            ['slots-dropping', droppingCount],
          ] as const)
        : queueStats(legacy)),
    ],
    ranges: rebalance.ranges().map(({ first, from, last, slotsDone, state }) => {
      return { first, last, state, slotsDone, from: from.map(nameOf) }
    }),
  }
}

function queueStats({ importing, migrating, recovery }: MeshReplication): [name: string, value: number][] {
  const { counters } = importing
  return [
    ['queued', importing.queuedCount],
    ['in-flight', importing.inFlightCount],
    ['succeeded', counters.succeeded],
    ['failed', counters.failed],
    ['retries', recovery.counters.retries],
    ['dropped', counters.dropped],
    ['rate-limit', importing.throttle.tokensPerSecond],
    ['throttled-ms', Math.round(importing.throttle.waitedMs)],
    ['yielded-ms', Math.round(importing.yieldedMs)],
    ['slots-migrating', migrating.pendingCount],
    ['slots-dropping', migrating.droppingCount],
    ['slots-dropped', migrating.counters.dropped],
    ['keys-dropped', migrating.counters.keysDropped],
    ['migration-retries', migrating.counters.retries],
  ]
}
