/**
 * Lease stub for a primary that has granted no leases. Used to test components that check leases before exposing a
 * write.
 */
import type { GrantedLeases } from '../../src/mesh/replication/leases/granted-leases.ts'
import type { ForwardedHost } from '../../src/mesh/routing/forwarding/forwarded-requests.ts'

export const NO_LEASES: Pick<GrantedLeases, 'isHolding' | 'whenVisible'> & ForwardedHost['grantedLeases'] = {
  count: 0,
  lastIndex: 0,
  isHolding: false,
  isVisible: () => true,
  whenVisible: (run) => run(),
  hasOtherHolders: () => false,
  join() {},
  onForwardedWrites() {},
}
