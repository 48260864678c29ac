/** Local session [Rule]: whether a client runs on this machine. DEBUG and some settings may require it. */
import type { Session } from '../../session/session.ts'
import { isLoopback } from '../../transport/own-addresses.ts'

export function isLocalSession(session: Session): boolean {
  const address = session.connection.remoteAddress
  const host = address.slice(0, address.lastIndexOf(':')).replace(/^\[|\]$/g, '')
  return isLoopback(host)
}
