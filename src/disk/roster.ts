/**
 * The roster: the mesh membership that a node persists across restarts. It is stored in the manifest (as `roll`).
 */
import type { Address, MeshState } from '../../gossip/index.ts'

/** A node whose disk may hold committed writes that too few other nodes have. */
export interface Holder {
  readonly id: string
  readonly name: string
  readonly address: Address
  /** The last generation in which it was a member. */
  readonly generation: number
  /** Its position in join order. */
  readonly upNumber: number
  /** Its replica group. */
  readonly group?: string | undefined
}

/** A gossip removal record. */
export interface RemovedMember {
  readonly id: string
  readonly generation: number
  readonly removedWallMs: number
  /** Empty if an operator has declared that the node will not return. */
  readonly address: Address | ''
  readonly hasLeft: boolean
}

export interface Roster {
  readonly meshId: number
  /** True once the mesh has accepted a write. */
  readonly isWritten: boolean
  /** The last generation in which this node was a member. */
  readonly generation: number
  readonly replicationFactor: number
  /** The node's files were damaged, and it has not refetched its slots yet. */
  readonly isDamaged: boolean
  /** Includes this node. */
  readonly holders: readonly Holder[]
  readonly ended: readonly RemovedMember[]
  readonly settings: readonly { readonly name: string; readonly value: string; readonly version: number }[]
}

export const HOLDERS_MAX = 4096
/** Only the most recent removal records are kept. */
const REMOVED_MEMBERS_MAX = 256

/** The members that are or have been up, and so may have data. */
export function holdersIn(
  { members }: MeshState,
  names: { of(id: string, address: Address): string },
): Holder[] {
  return [...members.values()]
    .filter(({ status, upNumber }) => upNumber > 0 && status !== 'down')
    .map(({ address, generation, id, upNumber }) => ({
      id,
      name: names.of(id, address),
      address,
      generation,
      upNumber,
    }))
}

export function storedStateOf({ removals, settings }: MeshState): Pick<Roster, 'ended' | 'settings'> {
  const ended = Array.from(removals, ([id, removal]) => ({ id, ...removal }))
  return {
    ended: ended.sort((a, b) => b.removedWallMs - a.removedWallMs).slice(0, REMOVED_MEMBERS_MAX),
    settings: Array.from(settings, ([name, setting]) => ({ name, ...setting })),
  }
}

/** Converts persisted settings and removal records to gossip state. If a setting appears twice, the later entry wins. */
export function toGossipState(
  settings: Roster['settings'],
  ended: Iterable<RemovedMember>,
): Pick<MeshState, 'removals' | 'settings'> {
  return {
    settings: new Map(settings.map(({ name, ...setting }) => [name, setting])),
    removals: new Map(Array.from(ended, ({ id, ...removal }) => [id, removal])),
  }
}
