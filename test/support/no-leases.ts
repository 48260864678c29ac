/**
 * Lease stub for a primary that has granted no leases. Used to test components that check leases before exposing a
 * write.
 */
import type { StableWrites } from '../../src/mesh/replication/context.ts'
import type { ForwardedHost } from '../../src/mesh/routing/forwarding/forwarded-requests.ts'

export const NO_LEASES: StableWrites & ForwardedHost['grantedLeases'] = {
  count: 0,
  lastNumber: 0,
  isHolding: false,
  isStable: () => true,
  whenStable: (run) => run(),
  hasOtherHolders: () => false,
  join() {},
  onForwardedWrites() {},
}
