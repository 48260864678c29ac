/**
 * Decides what nodes without persistence do when their whole host stops, as it does for a reboot or an upgrade.
 *
 * A single node hands its copies over to others before it exits. For a host, that would start to move a third of all data to
 * hosts that already have it, rarely finish within `shutdown-timeout`, and be undone when the host returns. So its nodes give up
 * only their primary roles, provided that the other hosts can serve every key. They get their copies back when they restart.
 */
import { joinAddress } from '../../gossip/index.ts'
import { locationsOf } from '../mesh/membership/locations.ts'
import type { MeshNode } from '../node/wiring/mesh-node.ts'
import { majorityOf } from '../raft/majority.ts'

/** False, for example, on one or two hosts, or while the host that was restarted before is still copying its data. */
export function servesWithoutThisHost({ memberSource, node, roles }: MeshNode): boolean {
  // Another strategy could down the remaining nodes, which it does not after a graceful leave.
  if (memberSource.splitBrainStrategy !== 'keep-majority') return false
  const nodes = node.state.mesh.nodes()
  const hosts = locationsOf(
    nodes.map(({ busHost, busPort, roles }) => ({ address: joinAddress(busHost, busPort), roles })),
  ).map(({ host }) => host)
  const ownHost = hosts[nodes.findIndex(({ isSelf }) => isSelf)]
  const remaining = new Set(
    nodes
      .filter(({ isReady, status }, at) => hosts[at] !== ownHost && isReady && status === 'up')
      .map(({ id }) => id),
  )
  const keepsMajority = (ids: readonly string[]): boolean =>
    ids.filter((id) => remaining.has(id)).length >= majorityOf(ids.length)
  return keepsMajority(nodes.map(({ id }) => id)) && roles.lists.all.every(keepsMajority)
}

/**
 * A restarted node is ready a second or two before gossip readmits it, and an operator may stop the next host as soon as it is ready.
 * `servesWithoutThisHost` cannot count that node yet, so the stopping host should wait for the readmission before it decides.
 */
export function awaitsReadmission({ members, readiness, roles }: MeshNode): boolean {
  return roles.table.members.some(
    (id) => readiness.reports.of(id)?.isReady === true && members.agreed.get(id)?.status !== 'up',
  )
}
