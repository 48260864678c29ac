/**
 * Presents the per-slot replication protocol (replication.ts) as a ReplicationCore.
 */
import type { RepairControl, ReplicationCore } from '../membership/replication-core.ts'
import { ScriptRollback } from '../replication/atomic/script-rollback.ts'
import type { MeshContext } from '../replication/ownership/context.ts'
import type { MeshAntiEntropy } from './anti-entropy.ts'
import { LeaseRevocation, type LeaseRevocationDeps } from './failover/lease-revocation.ts'
import type { MeshReplication } from './replication.ts'

export type LegacyCoreDeps = MeshContext & Omit<LeaseRevocationDeps, 'replication'>

export function createLegacyCore(replication: MeshReplication, deps: LegacyCoreDeps): ReplicationCore {
  const { atomic, claims, exchangeCounters, hints, migrating, past, recovery, transfers, writes } =
    replication
  const { batches, replica } = writes
  const revocation = new LeaseRevocation({ ...deps, replication })
  return {
    batches,
    replica,
    claims,
    readIndex: replication.readIndex,
    copies: atomic.copies,
    leases: replication.leases,
    held: replication.held,
    offsets: replication.offsets,
    rebalance: replication.rebalance,
    scrub: replication.scrub,
    repair: repairControlOf(replication.repair),
    placementSwitch: replication.placementSwitch,
    refusal: undefined,
    isStandby: false,
    lostDiskIds: [],
    laggingIds: [],
    get hasRecovered() {
      return replication.hasRecovered
    },
    get hasCopies() {
      return recovery.pendingCount === 0
    },
    get missingCount() {
      return recovery.missingCount
    },
    get missingBytes() {
      return replication.importing.missingBytes
    },
    get migratingCount() {
      return migrating.pendingCount
    },
    get droppingCount() {
      return migrating.droppingCount
    },
    get awaitedIds() {
      return past.awaitedIds
    },
    get hasUnsettledWrites() {
      return batches.waitingCount + replication.uncommitted.size > 0
    },
    get electionCount() {
      return claims.learnedCount
    },
    get keysSent() {
      return transfers.counters.keysOut + replication.contents.counters.entries
    },
    get keysReceived() {
      return transfers.counters.keysIn + exchangeCounters.keysPulled
    },
    get transferProgress() {
      return exchangeCounters.keysPulled + exchangeCounters.keysPushed
    },
    get moveIntervalMs() {
      return recovery.limits.reclaimMs
    },
    isComplete: (slot) => recovery.isComplete(slot),
    isMigrating: (slot) => migrating.holds(slot),
    isBehind: (peerId) => hints.isBehind(peerId),
    // Writes that the peer refused or missed remain as hints until they are delivered.
    markWrites() {
      const { lastSent } = batches
      return (peerId) => !batches.awaits(peerId, lastSent) && !hints.isBehind(peerId)
    },
    acknowledge: (primaryId) => writes.acknowledge(primaryId),
    hints: () => hints.statuses(),
    onPreferred: (nodeId) => revocation.onPreferred(nodeId),
    markDataLost: (nodeId) => replication.markDataLost(nodeId),
    createRollback: (isUpToDate) => new ScriptRollback({ ...deps, atomic, batches, recovery, isUpToDate }),
  }
}

function repairControlOf(repair: MeshAntiEntropy): RepairControl {
  const schedule = repair.antiEntropy
  return {
    get isActive() {
      return repair.isActive
    },
    get summary() {
      const { failed, keysPulled, keysPushed, requestsDropped } = schedule.counters
      return {
        pending: schedule.queuedCount + Number(schedule.isRunning),
        slotsLeft: schedule.statuses().reduce((sum, { slotsLeft }) => sum + slotsLeft, 0),
        failed: failed + requestsDropped,
        keysRepaired: keysPulled + keysPushed,
      }
    },
    enqueue: (slot) => schedule.enqueue(slot),
    state: () => repair.state(),
  }
}
