/** Local session [Rule]: whether a client runs on this machine. DEBUG and some settings may require it. */
import { hostIn } from '../../session/announced-address.ts'
import type { Session } from '../../session/session.ts'
import { isLoopback } from '../../transport/own-addresses.ts'

export function isLocalSession(session: Session): boolean {
  return isLoopback(hostIn(session.connection.remoteAddress))
}
