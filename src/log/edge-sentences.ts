/**
 * Edge sentences [Rule]: what operators read about nodes without data, in the logs of those nodes and of the data nodes.
 */
import { counted, lasted } from './operator-log.ts'

export const IS_EDGE =
  'this is an edge node: it keeps no data, is no member of the mesh, and opens no bus port'
export const NO_SEEDS = 'an edge node cannot found a mesh: name data nodes with --seeds or CLUSTER MEET'

export function thawed(ms: number, linkedCount: number): string {
  return `${lasted(ms)} after its pause this node serves again, linked with ${counted(linkedCount, 'data node')}`
}

export function edgesChanged({
  connected,
  count,
  gone,
}: Record<'connected' | 'count' | 'gone', number>): string {
  return `linked with ${counted(count, 'edge node')}: ${connected} came, ${gone} left or fell silent`
}
