/**
 * Spreading [Machine]: decides when this node sends its version to which peers.
 *
 * One random peer per tick is enough to find every difference in the end. But a leader may act only on a version that all
 * members have seen. So while a version is new and not yet seen by all, rounds follow quickly and go to several peers. The
 * number of rounds is limited, so that unreachable members do not cause endless traffic.
 */
import type { RandomSource, Timing } from '../ports.ts'
import type { AgreementConfig } from './config.ts'
import { chooseTarget, type Peer, type TargetSettings } from './gossip-target.ts'
import type { MeshState } from './mesh-state.ts'

export interface SpreadingHooks {
  readonly state: () => MeshState
  /** All members that must see the version have seen it, as far as this node knows. */
  readonly isSeenByAll: () => boolean
  readonly isReachable: (id: string) => boolean
  readonly drawPeer: () => Peer | undefined
  readonly sendStatus: (to: string) => void
}

/** Rounds beyond those that a rumour needs to reach all members, for lost messages and for the way back. */
const SPARE_ROUNDS = 5
/** A new version leaves nearly at once: until all nodes hold it, they disagree about slot ownership. */
const FIRST_ROUND_MS = 10

export class Spreading {
  readonly #config: AgreementConfig
  readonly #settings: TargetSettings
  readonly #ports: Timing & RandomSource
  readonly #hooks: SpreadingHooks
  #roundsLeft: number
  #isArmed: boolean
  #isOver: boolean

  constructor(
    config: AgreementConfig,
    self: { readonly id: string; readonly dc: string },
    ports: Timing & RandomSource,
    hooks: SpreadingHooks,
  ) {
    this.#config = config
    const { differentViewProbability, crossDcProbability } = config
    this.#settings = { selfId: self.id, dc: self.dc, differentViewProbability, crossDcProbability }
    this.#ports = ports
    this.#hooks = hooks
    this.#roundsLeft = 0
    this.#isArmed = false
    this.#isOver = false
  }

  /** This node holds a new version. */
  onNews(membersCount: number): void {
    this.#roundsLeft = SPARE_ROUNDS + Math.ceil(Math.log2(membersCount + 1))
    if (!this.#isArmed) this.#arm(FIRST_ROUND_MS)
  }

  /** Called once a second, or less often if no node is known to miss this version. */
  onTick(): void {
    this.#sendToOne()
  }

  stop(): void {
    this.#isOver = true
  }

  /** The delay is random within the interval, so that members do not send at the same moment. */
  #arm(delayMs: number): void {
    this.#isArmed = true
    this.#ports.after(delayMs * (0.5 + this.#ports.random() / 2), () => this.#onRound())
  }

  #onRound(): void {
    this.#isArmed = false
    if (this.#isOver || this.#roundsLeft === 0) return
    if (this.#hooks.state().members.size === 0 || this.#hooks.isSeenByAll()) {
      this.#roundsLeft = 0
      return
    }
    this.#roundsLeft--
    for (let sent = 0; sent < this.#config.spreadFanOut; sent++) this.#sendToOne()
    this.#arm(this.#config.spreadIntervalMs)
  }

  #sendToOne(): void {
    const { state, drawPeer, isReachable, sendStatus } = this.#hooks
    const peer = chooseTarget(state(), this.#ports, drawPeer, isReachable, this.#settings)
    if (peer !== undefined) sendStatus(peer.address)
  }
}
