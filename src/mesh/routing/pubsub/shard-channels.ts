/**
 * Routing rules for shard channels. Clients subscribe on the node they are connected to, regardless of which node owns
 * the channel's slot, because messages reach subscribers on any node. Only when redirects are enabled are clients
 * sent to the slot's primary, as in Redis.
 */

import type { Args } from '../../../../resp/index.ts'
import type { RoutedCommand } from '../../../redis/session/request-router.ts'
import type { Session } from '../../../redis/session/session.ts'
import { ELSEWHERE, NO_PRIMARY, type SlotRoles } from '../../replication/roles/slot-roles.ts'
import { isOneSlot, isSinglePrimary } from '../admission/slot-rule.ts'
import { crossSlot, NOT_SERVED } from '../forwarding/refusals.ts'
import type { RequestKeys } from '../forwarding/request-keys.ts'
import type { RouterSettings } from '../forwarding/router-settings.ts'

/**
 * Returns the error or redirect, if any, for a client that follows redirects. `keys` holds the channels. SUNSUBSCRIBE
 * is always allowed.
 */
export function checkShardChannels(
  spec: RoutedCommand,
  args: Args,
  keys: RequestKeys,
  roles: SlotRoles,
  settings: RouterSettings,
  session: Session,
): string | undefined {
  const { slots } = keys
  const [slot] = slots
  if (slot === undefined || spec.fullName === 'sunsubscribe') return undefined
  if (roles.roles[slot] === NO_PRIMARY) return NOT_SERVED
  if (!isOneSlot(slots, slot) && !isSinglePrimary(roles)) return crossSlot(keys.crossSlotExamples(args))
  if (roles.roles[slot] !== ELSEWHERE) return undefined
  const address = settings.clientAddressOf(roles.primaryId(slot)!, session)
  return address === undefined ? undefined : `MOVED ${slot} ${address}`
}
