/**
 * Farewells [Machine]: lets the leader act at once for members that are leaving.
 *
 * A leaving member has handed over its data and only waits for two steps of the leader. With one step per second its
 * process would end seconds too late. So while a member is leaving, the leader acts as soon as all members have seen the
 * latest version. All, not only those that a step requires: a leader that leaves together with others would otherwise be
 * gone before they know that they may go.
 */
import type { Address, Timing } from '../ports.ts'
import type { MeshState } from './mesh-state.ts'

export interface FarewellHooks {
  readonly state: () => MeshState
  readonly letGo: () => void
  readonly isReachable: (id: string) => boolean
  /** Sends the version held here to the node at `address`. */
  readonly sendStatus: (address: Address) => void
}

/** Delay before the leader acts, so that messages arriving together are handled at once. */
const LOOK_MS = 10

export class Farewells {
  readonly #ports: Timing
  readonly #hooks: FarewellHooks
  #isArmed = false
  #isOver = false

  constructor(ports: Timing, hooks: FarewellHooks) {
    this.#ports = ports
    this.#hooks = hooks
  }

  /** True if no member is leaving, or if all members have seen the latest version. */
  get isSeen(): boolean {
    const { members, seen } = this.#hooks.state()
    return seen.size === members.size || !this.#isAnyGoing()
  }

  /** True if all members are leaving, and each one has seen that or is gone: no leader is left that could remove them. */
  isNobodyLeft(): boolean {
    const { members, seen } = this.#hooks.state()
    // A single member is the leader and removes itself.
    if (members.size === 1) return false
    for (const { id, status } of members.values()) {
      if (status !== 'exiting' && status !== 'down') return false
      if (!seen.has(id) && this.#hooks.isReachable(id)) return false
    }
    return true
  }

  /** Tells the leader that this node is ready to be removed. */
  requestRemoval(leaderId: string | undefined): void {
    const leader = this.#hooks.state().members.get(leaderId ?? '')
    if (leader !== undefined) this.#hooks.sendStatus(leader.address)
  }

  /** Tells removed members of their removal: other members forget them as soon as they learn of it. */
  onSteps(before: MeshState['members']): void {
    const { members } = this.#hooks.state()
    if (members === before) return
    for (const { address, id, status } of before.values())
      if (status === 'exiting' && !members.has(id)) this.#hooks.sendStatus(address)
  }

  /** Something was received: the leader may be able to take the next step. */
  look(): void {
    if (this.#isArmed || this.#isOver || !this.#isAnyGoing()) return
    this.#isArmed = true
    this.#ports.after(LOOK_MS, () => {
      this.#isArmed = false
      if (!this.#isOver) this.#hooks.letGo()
    })
  }

  stop(): void {
    this.#isOver = true
  }

  #isAnyGoing(): boolean {
    for (const { status } of this.#hooks.state().members.values())
      if (status === 'leaving' || status === 'exiting') return true
    return false
  }
}
