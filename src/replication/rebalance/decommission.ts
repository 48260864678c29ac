/**
 * Removes this node from the mesh without losing data. The node gives up its slots first, but stays reachable
 * until their new owners have all its data or the timeout expires.
 *
 *   staying -> handing over -> gone
 *
 * A reset (CLUSTER RESET) has no timeout, and the node is `staying` again once it rejoins.
 *
 * The other nodes stop waiting for the data of a node that leaves, so a persistent node first records its departure
 * (disk/raft-disk.ts). If its disk cannot do that, it quits, and the mesh removes it as a failed node.
 */
import type { Clock } from '../../scheduling/clock.ts'

export interface DecommissionPorts extends Pick<Clock, 'monotonicMs'> {
  /** Calls `done` once the departure is durable, which is immediately without persistence. */
  recordDeparture(done: () => void): void
  /** Whether the disk is stalled, and the other owners can do without its data. */
  isDiskDispensable(): boolean
  /** Gives up all slots. The node stays reachable until `exit`. */
  leave(): void
  /** Like `leave`, but the node can rejoin later. */
  reset(): void
  /** False while the mesh is removing or readmitting this node. */
  canReset(): boolean
  exit(): void
  /** Exits without having called `leave`. */
  quit(): void
  /** Whether the local view of the placement still lists this node as an owner. */
  isOwner(): boolean
  ownedCount(): number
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
  state: 'staying' | 'handing-over' | 'gone' = 'staying'
  /** Number of slots not handed over before the timeout. */
  abandonedCount = 0
  /** True while the node checks whether it can be reset. */
  isProposed = false
  readonly #ports: DecommissionPorts
  #deadlineMs: number | undefined
  #beforeExit: BeforeExit = exitImmediately
  /** The announcement that is waiting for the disk. */
  #announcement: (() => void) | undefined

  constructor(ports: DecommissionPorts) {
    this.#ports = ports
  }

  /** Time until the deadline, or undefined if there is none. */
  get leftMs(): number | undefined {
    return this.#deadlineMs === undefined
      ? undefined
      : Math.max(0, this.#deadlineMs - this.#ports.monotonicMs())
  }

  /** True until the departure is recorded. Stays true if the node quits. */
  get isWaitingForDisk(): boolean {
    return this.#announcement !== undefined
  }

  /** Supersedes a reset. Repeated calls only replace `beforeExit`. */
  begin(timeoutMs: number, beforeExit = this.#beforeExit): void {
    this.#beforeExit = beforeExit
    if (this.#deadlineMs !== undefined) return
    this.state = 'handing-over'
    this.#deadlineMs = this.#ports.monotonicMs() + timeoutMs
    this.#announce(this.#ports.leave)
  }

  beginReset(): void {
    this.state = 'handing-over'
    this.#announce(() => {
      if (this.#ports.canReset()) this.#ports.reset()
      else this.state = 'staying'
    })
  }

  #announce(send: () => void): void {
    const announcement = (): void => {
      if (this.#announcement !== announcement || this.state !== 'handing-over') return
      this.#announcement = undefined
      send()
    }
    this.#announcement = announcement
    this.#ports.recordDeparture(announcement)
  }

  /** The mesh no longer lists this node, so it has nothing more to hand over. */
  onDetached(): void {
    const isAboutToExit = this.isWaitingForDisk && this.#deadlineMs !== undefined
    if (!isAboutToExit) this.state = 'gone'
  }

  onRejoining(): void {
    if (this.#deadlineMs === undefined) {
      this.state = 'staying'
      this.#announcement = undefined
    } else if (this.isWaitingForDisk) {
      // The pending record covers only the previous generation.
      this.#announce(this.#ports.leave)
    }
  }

  onTick(nowMs: number): void {
    if (this.state !== 'handing-over') return
    const { droppingCount, exit, isDiskDispensable, isOwner, ownedCount, pendingCount, quit } = this.#ports
    const isHandedOver =
      !this.isWaitingForDisk && !isOwner() && pendingCount() === 0 && !this.#ports.owesReplies()
    // A node that is reset keeps running, so it also frees its memory first.
    const isDone =
      this.#deadlineMs === undefined
        ? isHandedOver && droppingCount() === 0
        : isHandedOver || (this.isWaitingForDisk && isDiskDispensable()) || nowMs >= this.#deadlineMs
    if (!isDone) return
    this.abandonedCount = pendingCount() + (this.isWaitingForDisk ? ownedCount() : 0)
    this.state = 'gone'
    this.#beforeExit(this.isWaitingForDisk ? quit : exit)
  }
}
