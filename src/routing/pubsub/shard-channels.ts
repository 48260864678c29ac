/**
 * Shard channels [Rule]: where a client may subscribe and publish to them. Clients subscribe at the node they are connected
 * to, whichever node owns the channel's slot: messages reach subscribers at every node. Only clients that want redirections
 * are sent to the slot's primary, as by Redis.
 */

import type { Args } from '../../../resp/index.ts'
import { MAY_REPLICATE, PUBSUB } from '../../commands/command.ts'
import { ELSEWHERE, NOBODY, type SlotRoles } from '../../replication/ownership/slot-roles.ts'
import type { RoutedRow } from '../../session/request-router.ts'
import type { Session } from '../../session/session.ts'
import { crossSlot, NOT_SERVED } from '../forwarding/refusals.ts'
import type { RequestKeys } from '../forwarding/request-keys.ts'
import type { RouterSettings } from '../forwarding/router-settings.ts'
import { isOneSlot, isTogether } from '../forwarding/slot-rule.ts'

/** Does the command begin or end a subscription? It affects only its own client, and its channels are no keys. */
export function isSubscribing(row: RoutedRow): boolean {
  return (row.flags & PUBSUB) !== 0 && row.fullName.endsWith('subscribe')
}

/** PUBLISH or SPUBLISH. */
export function isMessage({ flags }: RoutedRow): boolean {
  return (flags & (PUBSUB | MAY_REPLICATE)) === (PUBSUB | MAY_REPLICATE)
}

/**
 * For clients that get redirections. `keys`: the channels. Returns the error, or undefined. SUNSUBSCRIBE is always
 * allowed.
 */
export function refusesShardChannels(
  row: RoutedRow,
  args: Args,
  keys: RequestKeys,
  roles: SlotRoles,
  settings: RouterSettings,
  session: Session,
): string | undefined {
  const { slots } = keys
  const [slot] = slots
  if (slot === undefined || row.fullName === 'sunsubscribe') return undefined
  if (roles.roles[slot] === NOBODY) return NOT_SERVED
  if (!isOneSlot(slots, slot) && !isTogether(roles)) return crossSlot(keys.ofTwoSlots(args))
  if (roles.roles[slot] !== ELSEWHERE) return undefined
  const address = settings.clientAddressOf(roles.primaryId(slot)!, session)
  return address === undefined ? undefined : `MOVED ${slot} ${address}`
}
