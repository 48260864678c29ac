/**
 * Ranks the owners of a shard as primaries. Elections, leadership transfers and failovers all use this order.
 *
 * Two controllers detect symptoms, and neither moves the role. They change an input of the ranking, which gossip spreads,
 * and the primary then transfers its role to the best owner. Their probations (scheduling/probation.ts) keep it from moving back too soon.
 *
 *   a bad disk                    src/disk/disk-failover.ts                  the node is unfit
 *   repeated stalls, slow links   src/node/failover/automatic-failover.ts    the node is slow
 *   a slow or distant primary     src/node/failover/automatic-failover.ts    a better replica is preferred
 *
 * The ranking only decides who stands first. Raft keeps writes safe while nodes disagree about it.
 */
import { comparePriorities } from '../placement/priority.ts'

/** How well a node is suited to be a primary, with the most important field first. */
export interface Fitness {
  /** The node stays an owner, but is shutting down, is unreachable, or has a bad disk. */
  readonly isUnfit: boolean
  readonly isSlow: boolean
  /** An operator or an automatic failover has chosen it (preferred-primary.ts). */
  readonly isPreferred: boolean
  /** Its `replica-priority`. */
  readonly priority: number
}

/** The better primary comes first. Callers break ties. */
export function compareFitness(a: Fitness, b: Fitness): number {
  return (
    Number(a.isUnfit) - Number(b.isUnfit) ||
    Number(a.isSlow) - Number(b.isSlow) ||
    Number(b.isPreferred) - Number(a.isPreferred) ||
    comparePriorities(a.priority, b.priority)
  )
}
