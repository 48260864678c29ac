/*
 * For tests of embedded meshes in sharded mode that expect every node to remain the primary of its slots.
 *
 * Embedded nodes share the event loop of the test. After three stalls of that loop they rank themselves last, not
 * always at the same time, and the primaries move. The simulations cover that behavior.
 */
import { SlowOwner } from '../../../src/mesh/failover/slow-owner.ts'

/** Applies to all nodes in this process. */
export function disableSlowNodeDemotion(): void {
  // A mock would keep a record of every tick.
  SlowOwner.prototype.onTick = () => {}
}
