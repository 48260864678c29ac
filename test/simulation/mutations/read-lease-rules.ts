/*
 * Mutations that each disable one rule of src/mesh/replication/reads/primary-lease.ts on a node. fast-failover.test.ts shows
 * that the rules are needed.
 */
import type { DataNode } from '../harness/data-node.ts'

export const READ_LEASE_RULES = {
  'reads-need-a-lease'({ mesh }) {
    mesh.routing.primaryLease.needsVotes = () => false
  },
  'suspensions-end-the-lease'({ mesh }) {
    mesh.pool.discardGrace = () => {}
  },
} satisfies Record<string, (node: DataNode) => void>
