/**
 * Router settings [Data]: what operators and tests can change about routing while a node runs.
 */
import type { ConsistencyPolicy } from '../../session/consistency-policy.ts'
import type { Session } from '../../session/session.ts'

export interface RouterSettings {
  /** Reply with -MOVED instead of forwarding. */
  redirects: boolean
  /** Serve reads even if no quorum of owners can be reached. */
  allowsStaleReads: boolean
  /** Limit for a reply that is joined from several nodes. */
  replyBytesMax: number
  /** Consistency levels that depend on keys; null: there are none. */
  policy: ConsistencyPolicy | null
  /** `host:port` of a node for its clients. */
  clientAddressOf(id: string, session: Session): string | undefined
}
