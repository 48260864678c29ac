/* Finds the primary of an embedded mesh. On an overloaded machine, the role can move away from the first node. */
import { connect } from '../../../resp/index.ts'
import type { EmbeddedNode } from '../../../src/index.ts'

/** The nodes of a single-primary mesh in order of rank, starting with the primary. */
export async function byRank(
  nodes: readonly EmbeddedNode[],
): Promise<[EmbeddedNode, EmbeddedNode, ...EmbeddedNode[]]> {
  const { host, port } = nodes[0]!
  const client = await connect({ host, port, deadlineMs: 60_000 })
  const fields = String(await client.call('MESH', 'OWNERS', 'k').finally(() => client.close())).split(',')
  const [primary, replica, ...others] = nodes.toSorted(
    (a, b) => fields.indexOf(a.name) - fields.indexOf(b.name),
  )
  return [primary!, replica!, ...others]
}
