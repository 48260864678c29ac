/**
 * Min replicas [Rule]: the directive min-replicas-to-write. As in Redis, a primary refuses writes while too few of its replicas are
 * in step with it. That is checked before the write. How many copies confirm it afterwards is a matter of write-consistency.
 */
import type { NodeState } from '../session/node-state.ts'

export const NO_REPLICAS = 'NOREPLICAS Not enough good replicas to write.'

export function lacksReplicas({ config, replicas, replicasMin }: NodeState): boolean {
  if (replicasMin === 0) return false
  return (replicas?.countInStep(1000 * config.number('min-replicas-max-lag')) ?? 0) < replicasMin
}
