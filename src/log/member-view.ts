/**
 * Member view [Data]: the mesh at one moment, as this node sees it: its members, and which keys can be read and written.
 */

/**
 * `ready`: it serves; `catching-up`: in reach, still learning what it missed; `suspect`: suspected by gossip, but its link is
 * up; `away`: out of reach; `leaving`: on its way out, as requested; `joining`: in reach, not a member yet or again.
 */
export type MemberState = 'ready' | 'catching-up' | 'suspect' | 'away' | 'leaving' | 'joining'

export interface SeenNode {
  readonly id: string
  /** The name under which operators know the node. */
  readonly name: string
  /** Start time of the process: it changes with each restart. */
  readonly birth: number
  readonly state: MemberState
}

export interface MemberView {
  /** This node is a member and has caught up. */
  readonly isReady: boolean
  readonly isEdge?: boolean
  /** The other members, and the nodes that are joining. */
  readonly others: readonly SeenNode[]
  /** The share of all keys that cannot be read or written, because too few of their owners are in reach: 0 to 1. */
  readonly lostShare: number
  /** How many owners have to return before some of these keys are available again. */
  readonly missingCount: number
  /** True if this node serves all slots it is the primary of, and knows of no slot without a primary. */
  readonly isRecovered: boolean
  /** Names of the primaries that serve the slots in place of these nodes. */
  serversFor(ids: readonly string[]): readonly string[]
  /** Since the process started: keys received from other nodes, and keys sent to nodes that had missed them. */
  readonly keysReceived: number
  readonly keysSent: number
}

/** This node included, unless it is an edge node. */
export function membersCount({ isEdge, others }: MemberView): number {
  return others.filter(({ state }) => state !== 'joining').length + (isEdge ? 0 : 1)
}

export function absentCount({ others }: MemberView): number {
  return others.filter(({ state }) => state === 'away').length
}
