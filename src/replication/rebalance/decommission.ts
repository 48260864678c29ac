/**
 * Removes this node from the mesh without losing data. The node gives up its slots immediately, but stays reachable
 * until their new owners have all its data or the timeout expires.
 *
 *   staying -> handing over -> gone
 */
import type { Clock } from '../../scheduling/clock.ts'

export interface DecommissionPorts extends Pick<Clock, 'monotonicMs'> {
  /** Gives up all slots. The node stays reachable until `exit`. */
  leave(): void
  exit(): void
  /** Whether the local view of the placement still lists this node as an owner. */
  isOwner(): boolean
  /** Number of slots whose new owners may still lack data held here. */
  pendingCount(): number
}

/** Final work that needs the other nodes. Must call `exit` when done. */
type BeforeExit = (exit: () => void) => void

const exitImmediately: BeforeExit = (exit) => exit()

export class Decommission {
  state: 'staying' | 'handing-over' | 'gone' = 'staying'
  /** Number of slots not handed over before the timeout. */
  abandonedCount = 0
  readonly #ports: DecommissionPorts
  #deadlineMs = 0
  #beforeExit: BeforeExit = exitImmediately

  constructor(ports: DecommissionPorts) {
    this.#ports = ports
  }

  /** Time until the deadline, or undefined if decommissioning has not started. */
  get leftMs(): number | undefined {
    return this.state === 'staying' ? undefined : Math.max(0, this.#deadlineMs - this.#ports.monotonicMs())
  }

  /** Repeated calls only replace `beforeExit`. */
  begin(timeoutMs: number, beforeExit = this.#beforeExit): void {
    this.#beforeExit = beforeExit
    if (this.state !== 'staying') return
    this.state = 'handing-over'
    this.#deadlineMs = this.#ports.monotonicMs() + timeoutMs
    this.#ports.leave()
  }

  onTick(nowMs: number): void {
    if (this.state !== 'handing-over') return
    const { exit, isOwner, pendingCount } = this.#ports
    const isHandedOver = !isOwner() && pendingCount() === 0
    if (!isHandedOver && nowMs < this.#deadlineMs) return
    this.abandonedCount = pendingCount()
    this.state = 'gone'
    this.#beforeExit(exit)
  }
}
