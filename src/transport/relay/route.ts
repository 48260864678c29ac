/** The route of a relayed link (relays.ts), and the verb that finds one. */
import { type FieldCheck, isAddress, isId } from '../../../gossip/index.ts'
import { tuple } from '../verb-spec.ts'

/** Node IDs in the order in which a connection passes through them. */
export type Route = readonly string[]

export const NO_ROUTE: Route = []

/**
 * Enough for every connected graph of nine nodes. A node must serve if it is within three relays of a quorum, and the
 * primary may be as far from that quorum on the other side.
 */
const RELAYS_MAX = 7

/** Accepts up to two endpoints and their relays. No node may appear twice, which rules out loops. */
export const isRoute: FieldCheck<Route> = (value) =>
  Array.isArray(value) &&
  value.length <= RELAYS_MAX + 2 &&
  value.every((id) => isId(id)) &&
  new Set(value).size === value.length

/** The route of a connection that a load balancer has passed to the node `id`, whichever first relay was intended. */
export function withFirstRelay(route: Route, id: string): Route {
  const at = route.indexOf(id)
  return [route[0]!, id, ...route.slice(Math.max(at, 1) + 1)]
}

const isIdOrEmpty: FieldCheck<string> = (value) => value === '' || isId(value)

export const routeVerbs = {
  /**
   * Asks a neighbor whether it can relay a link to a node. The address identifies the node if the ID is empty. Reply:
   * the hops after the neighbor, ending with that node, or none.
   */
  reach: {
    number: 105,
    name: 'reach',
    isRoutine: true,
    isForEdgeKeys: true,
    fields: tuple<[id: string, address: string]>(isIdOrEmpty, isAddress),
    bodyBytesMax: 0,
    reply: { fields: tuple<[hops: Route]>(isRoute), bodyBytesMax: 0 },
  },
} as const
