/**
 * Gossip target [Rule]: the peer to gossip with next. News spreads fastest if peers that have not seen it are preferred.
 * Other data centres are chosen rarely, because the link is long and shared.
 */
import { memberDc } from '../datacenter.ts'
import type { RandomSource } from '../ports.ts'
import type { MeshState } from './mesh-state.ts'
import { membersByDc, membersOfDc } from './roster.ts'

export interface Peer {
  readonly id: string
  readonly address: string
}

export interface TargetSettings {
  readonly selfId: string
  readonly dc: string
  /** Pekko's gossip-different-view-probability. */
  readonly differentViewProbability: number
  /** The share of all gossip that goes to another data centre. */
  readonly crossDcProbability: number
}

/** Number of random draws to find a peer of the wanted kind. */
const DRAWS_MAX = 8

/** atomr's pick_gossip_target: from the cursor on, the first peer that is not this node. */
export function pickGossipTarget(peers: readonly string[], self: string, cursor: number): string | undefined {
  for (let step = 0; step < peers.length; step++) {
    const peer = peers[(cursor + step) % peers.length]!
    if (peer !== self) return peer
  }
  return undefined
}

/**
 * Draws among the alive peers and prefers one that has not seen this state. If only peers of the wrong data centre come up,
 * draws from the member list instead.
 */
export function chooseTarget(
  state: MeshState,
  rng: RandomSource,
  drawPeer: () => Peer | undefined,
  isReachable: (id: string) => boolean,
  settings: TargetSettings,
): Peer | undefined {
  const dcs = membersByDc(state.members)
  const wantsOther = dcs.size > 1 && rng.random() < settings.crossDcProbability
  const wantsUnseen = state.seen.size < state.members.size && rng.random() < settings.differentViewProbability
  let fallback: Peer | undefined
  let isFallbackRight = false
  for (let draw = 0; draw < DRAWS_MAX; draw++) {
    const peer = drawPeer()
    if (peer === undefined) break
    const member = state.members.get(peer.id)
    const isRight = dcs.size <= 1 || member === undefined || (memberDc(member) !== settings.dc) === wantsOther
    if (isRight && !(wantsUnseen && state.seen.has(peer.id))) return peer
    if (fallback === undefined || (isRight && !isFallbackRight)) {
      fallback = peer
      isFallbackRight = isRight
    }
  }
  if (fallback === undefined || isFallbackRight) return fallback
  return drawMember(state, rng, isReachable, settings, wantsOther) ?? fallback
}

function drawMember(
  state: MeshState,
  rng: RandomSource,
  isReachable: (id: string) => boolean,
  settings: TargetSettings,
  wantsOther: boolean,
): Peer | undefined {
  const others = [...membersByDc(state.members).keys()].filter((dc) => dc !== settings.dc)
  const dc = wantsOther ? others[Math.floor(rng.random() * others.length)]! : settings.dc
  const members = membersOfDc(state.members, dc)
  for (let draw = 0; draw < DRAWS_MAX && members.length > 0; draw++) {
    const member = members[Math.floor(rng.random() * members.length)]!
    if (member.id === settings.selfId || !isReachable(member.id)) continue
    return { id: member.id, address: member.address }
  }
  return undefined
}
