/**
 * Routing settings that operators and tests can change at runtime.
 */
import type { ConsistencyPolicy } from '../../../redis/session/consistency-policy.ts'
import type { Session } from '../../../redis/session/session.ts'

export interface RouterSettings {
  /** Reply with -MOVED instead of forwarding. */
  redirects: boolean
  /** Serve reads even if no quorum of owners can be reached. */
  allowsStaleReads: boolean
  /** Size limit for a reply that is merged from several nodes. */
  replyBytesMax: number
  /** Per-key consistency levels, or null if none are configured. */
  policy: ConsistencyPolicy | null
  /** Returns the client-facing `host:port` of a node. */
  clientAddressOf(id: string, session: Session): string | undefined
}
