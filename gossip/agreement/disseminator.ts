/**
 * Decides when, and to which peers, this node gossips its state version.
 *
 * One random peer per tick is enough to find every difference eventually. But the leader can act only on a version that
 * all members have seen, so a new version triggers fast rounds to several peers until it converges. The number of
 * rounds is capped so that unreachable members do not cause endless traffic.
 *
 * Pekko (the Apache fork of Akka) and atomr are the actor frameworks whose cluster rules this library follows.
 */

import { memberDc } from '../datacenter.ts'
import type { RandomSource, Timing } from '../ports.ts'
import type { AgreementConfig } from './config.ts'
import type { MeshState } from './mesh-state.ts'
import { membersByDc, membersOfDc } from './roster.ts'

export interface DisseminatorHooks {
  readonly state: () => MeshState
  /** All members that must see the version have seen it, as far as this node knows. */
  readonly isSeenByAll: () => boolean
  readonly isReachable: (id: string) => boolean
  readonly pickPeer: () => Peer | undefined
  readonly sendStatus: (to: string) => void
}

/**
 * Rounds beyond the log2(n) needed to reach all members, to allow for message loss and for acknowledgments to propagate
 * back.
 */
const EXTRA_ROUNDS = 5
/** Send a new version almost immediately, because nodes disagree on slot ownership until they all have it. */
const FIRST_ROUND_MS = 10

export class Disseminator {
  readonly #config: AgreementConfig
  readonly #settings: TargetSettings
  readonly #ports: Timing & RandomSource
  readonly #hooks: DisseminatorHooks
  #roundsLeft: number
  #isArmed: boolean
  #isStopped: boolean

  constructor(
    config: AgreementConfig,
    self: { readonly id: string; readonly dc: string },
    ports: Timing & RandomSource,
    hooks: DisseminatorHooks,
  ) {
    this.#config = config
    const { differentViewProbability, crossDcProbability } = config
    this.#settings = { selfId: self.id, dc: self.dc, differentViewProbability, crossDcProbability }
    this.#ports = ports
    this.#hooks = hooks
    this.#roundsLeft = 0
    this.#isArmed = false
    this.#isStopped = false
  }

  /** Starts the fast gossip rounds. */
  onNewVersion(membersCount: number): void {
    this.#roundsLeft = EXTRA_ROUNDS + Math.ceil(Math.log2(membersCount + 1))
    if (!this.#isArmed) this.#arm(FIRST_ROUND_MS)
  }

  /** Called once a second, or less often if no node is known to be missing this version. */
  onTick(): void {
    this.#sendToOne()
  }

  stop(): void {
    this.#isStopped = true
  }

  /** Jitters the delay so that members do not send in lockstep. */
  #arm(delayMs: number): void {
    this.#isArmed = true
    this.#ports.after(delayMs * (0.5 + this.#ports.random() / 2), () => this.#onRound())
  }

  #onRound(): void {
    this.#isArmed = false
    if (this.#isStopped || this.#roundsLeft === 0) return
    if (this.#hooks.state().members.size === 0 || this.#hooks.isSeenByAll()) {
      this.#roundsLeft = 0
      return
    }
    this.#roundsLeft--
    for (let sent = 0; sent < this.#config.spreadFanOut; sent++) this.#sendToOne()
    this.#arm(this.#config.spreadIntervalMs)
  }

  #sendToOne(): void {
    const { state, pickPeer, isReachable, sendStatus } = this.#hooks
    const peer = chooseTarget(state(), this.#ports, pickPeer, isReachable, this.#settings)
    if (peer !== undefined) sendStatus(peer.address)
  }
}

// Target selection. Updates spread fastest when peers that have not seen them are preferred. Other data centers are
// rarely chosen, because those links are slow and shared.

export interface Peer {
  readonly id: string
  readonly address: string
}

interface TargetSettings {
  readonly selfId: string
  readonly dc: string
  /** Pekko's gossip-different-view-probability. */
  readonly differentViewProbability: number
  /** Fraction of gossip sent to other data centers. */
  readonly crossDcProbability: number
}

/** Number of random draws to find a peer of the wanted kind. */
const DRAWS_MAX = 8

/** atomr's pick_gossip_target: the first peer at or after the cursor that is not this node. */
export function pickGossipTarget(peers: readonly string[], self: string, cursor: number): string | undefined {
  for (let step = 0; step < peers.length; step++) {
    const peer = peers[(cursor + step) % peers.length]!
    if (peer !== self) return peer
  }
  return undefined
}

/**
 * Samples live peers, preferring one that has not seen this state. Falls back to the member list if no sample is in the
 * desired data center.
 */
export function chooseTarget(
  state: MeshState,
  rng: RandomSource,
  pickPeer: () => Peer | undefined,
  isReachable: (id: string) => boolean,
  settings: TargetSettings,
): Peer | undefined {
  const dcs = membersByDc(state.members)
  const wantsRemoteDc = dcs.size > 1 && rng.random() < settings.crossDcProbability
  const wantsUnseen = state.seen.size < state.members.size && rng.random() < settings.differentViewProbability
  let fallback: Peer | undefined
  let isFallbackInTargetDc = false
  for (let draw = 0; draw < DRAWS_MAX; draw++) {
    const peer = pickPeer()
    if (peer === undefined) break
    const member = state.members.get(peer.id)
    const isInTargetDc =
      dcs.size <= 1 || member === undefined || (memberDc(member) !== settings.dc) === wantsRemoteDc
    if (isInTargetDc && !(wantsUnseen && state.seen.has(peer.id))) return peer
    if (fallback === undefined || (isInTargetDc && !isFallbackInTargetDc)) {
      fallback = peer
      isFallbackInTargetDc = isInTargetDc
    }
  }
  if (fallback === undefined || isFallbackInTargetDc) return fallback
  return drawMember(state, rng, isReachable, settings, wantsRemoteDc) ?? fallback
}

function drawMember(
  state: MeshState,
  rng: RandomSource,
  isReachable: (id: string) => boolean,
  settings: TargetSettings,
  wantsRemoteDc: boolean,
): Peer | undefined {
  const others = [...membersByDc(state.members).keys()].filter((dc) => dc !== settings.dc)
  const dc = wantsRemoteDc ? others[Math.floor(rng.random() * others.length)]! : settings.dc
  const members = membersOfDc(state.members, dc)
  for (let draw = 0; draw < DRAWS_MAX && members.length > 0; draw++) {
    const member = members[Math.floor(rng.random() * members.length)]!
    if (member.id === settings.selfId || !isReachable(member.id)) continue
    return { id: member.id, address: member.address }
  }
  return undefined
}
