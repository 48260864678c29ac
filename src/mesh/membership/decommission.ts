/**
 * Removes this node from the mesh without losing data. The node gives up its slots first, but stays reachable
 * until their new owners have all its data or the timeout expires.
 *
 *   staying -> handing over -> left
 *
 * A reset (CLUSTER RESET) has no timeout, and the node is `staying` again once it rejoins.
 *
 * Leaving proves nothing to the other nodes. A finished handover has removed this node from its shards, and after an unfinished
 * one it is a silent voter like any other.
 */
import type { Clock } from '../../runtime/scheduling/clock.ts'

export interface DecommissionPorts extends Pick<Clock, 'monotonicMs'> {
  /** Gives up all slots. The node stays reachable until `exit`. */
  leave(): void
  /** Like `leave`, but the node can rejoin later. */
  reset(): void
  /** False while the mesh is removing or readmitting this node. */
  canReset(): boolean
  exit(): void
  /** Whether the local view of the placement still lists this node as an owner. */
  isOwner(): boolean
  /** Number of slots whose new owners may still lack data held here. */
  pendingCount(): number
  /** Number of slots that have been handed over, but not yet deleted here. */
  droppingCount(): number
  /** Whether other nodes are still fetching replies to the requests that they forwarded here. */
  owesReplies(): boolean
}

/** Final work that needs the other nodes. Must call `exit` when done. */
type BeforeExit = (exit: () => void) => void

const exitImmediately: BeforeExit = (exit) => exit()

export class Decommission {
  state: 'staying' | 'handing-over' | 'left' = 'staying'
  /** Number of slots not handed over before the timeout. */
  abandonedCount = 0
  /** True while the node checks whether it can be reset. */
  isProposed = false
  readonly #ports: DecommissionPorts
  #deadlineMs: number | undefined
  #beforeExit: BeforeExit = exitImmediately

  constructor(ports: DecommissionPorts) {
    this.#ports = ports
  }

  /** Time until the deadline, or undefined if there is none. */
  get leftMs(): number | undefined {
    return this.#deadlineMs === undefined
      ? undefined
      : Math.max(0, this.#deadlineMs - this.#ports.monotonicMs())
  }

  /** Supersedes a reset. Repeated calls only replace `beforeExit`. */
  begin(timeoutMs: number, beforeExit = this.#beforeExit): void {
    this.#beforeExit = beforeExit
    if (this.#deadlineMs !== undefined) return
    this.state = 'handing-over'
    this.#deadlineMs = this.#ports.monotonicMs() + timeoutMs
    this.#ports.leave()
  }

  beginReset(): void {
    if (!this.#ports.canReset()) return
    this.state = 'handing-over'
    this.#ports.reset()
  }

  /** The mesh no longer lists this node, so it has nothing more to hand over. */
  onDetached(): void {
    this.state = 'left'
  }

  onRejoining(): void {
    if (this.#deadlineMs === undefined) this.state = 'staying'
  }

  onTick(nowMs: number): void {
    if (this.state !== 'handing-over') return
    const { droppingCount, exit, isOwner, owesReplies, pendingCount } = this.#ports
    const isHandedOver = !isOwner() && pendingCount() === 0 && !owesReplies()
    // A node that is reset keeps running, so it also frees its memory first.
    const isDone =
      this.#deadlineMs === undefined
        ? isHandedOver && droppingCount() === 0
        : isHandedOver || nowMs >= this.#deadlineMs
    if (!isDone) return
    this.abandonedCount = pendingCount()
    this.state = 'left'
    this.#beforeExit(exit)
  }
}
