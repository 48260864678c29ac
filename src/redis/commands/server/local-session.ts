/**
 * Detects loopback clients. DEBUG and some directives can be restricted to them.
 */

import { isLoopback } from '../../../transport/own-addresses.ts'
import { hostIn } from '../../session/announced-address.ts'
import type { Session } from '../../session/session.ts'

export function isLocalSession(session: Session): boolean {
  return isLoopback(hostIn(session.connection.remoteAddress))
}
