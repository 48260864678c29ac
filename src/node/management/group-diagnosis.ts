/**
 * Tells the operator how to fill incomplete replica groups (placement/replica-groups.ts).
 */
import { joinAddress } from '../../../gossip/index.ts'
import { GROUP_ROLE, roleValue } from '../../config/roles.ts'
import { placementMembersOf, withGroups } from '../../mesh/membership/group-assignments.ts'
import { findRegrouping } from '../../mesh/placement/replica-groups.ts'
import { isDataNode, type Overview } from './reports.ts'

/** Names one node at a time. Says nothing while a node is away, because it returns to its group. */
export function regroupingAdvice({
  nodes,
  placement,
  replicationFactor,
}: Overview): { text: string; advice: string } | undefined {
  const isSettled = nodes.every(({ role, state }) => role === 'edge' || state === 'serving')
  if (placement.phase !== 'sharded' || !isSettled) return undefined
  const grouped = nodes.filter((node) => isDataNode(node) && roleValue(node.roles, GROUP_ROLE))
  const placed = placementMembersOf(
    grouped.map(({ busPort, host, id, roles }) => ({
      id,
      roles,
      address: joinAddress(host || 'localhost', busPort),
    })),
  )
  const regrouping = findRegrouping(withGroups(placed, grouped), replicationFactor)
  if (regrouping === undefined) return undefined
  const { name } = grouped.find(({ id }) => id === regrouping.id)!
  return {
    text: `Several replica groups have fewer than ${replicationFactor} nodes. That needs more shards, and lets more combinations of failures make keys unavailable.`,
    advice: `Drain ${name}, and start it again with ${GROUP_ROLE}${regrouping.group} among its roles.`,
  }
}
