/**
 * Roll [Data]: what a node remembers of its mesh across a restart. It lies in the manifest, and nodes show it to each other in the
 * roll call (mesh/roll-call.ts).
 */
import {
  type Address,
  type FieldCheck,
  isAddress,
  isCount,
  isFlag,
  isId,
  isListOf,
  isU32,
} from '../../gossip/index.ts'

/** A node whose disk may hold confirmed writes that too few others have. */
export interface Holder {
  readonly id: string
  readonly name: string
  readonly address: Address
  /** Its last life as a member, and its place in the order of age. */
  readonly birth: number
  readonly upNumber: number
}

/** A removal record of gossip. */
export interface EndedLife {
  readonly id: string
  readonly birth: number
  readonly removedWallMs: number
  /** Empty: an operator has said that the node will not return. */
  readonly address: Address | ''
  readonly hasLeft: boolean
}

export interface Roll {
  readonly meshId: number
  readonly isWritten: boolean
  /** The life of this node in which it was a member last. */
  readonly birth: number
  readonly replicationFactor: number
  /** The node has lost its files to damage, and has not fetched its slots again yet. */
  readonly isDamaged: boolean
  /** With this node itself. */
  readonly holders: readonly Holder[]
  readonly ended: readonly EndedLife[]
  readonly settings: readonly { readonly name: string; readonly value: string; readonly version: number }[]
}

export const HOLDERS_MAX = 4096
/** The latest ones. */
export const ENDED_MAX = 256

const isText: FieldCheck = (value) => typeof value === 'string' && value.length <= 512

const has =
  (checks: Record<string, FieldCheck>): FieldCheck =>
  (value) =>
    typeof value === 'object' &&
    value !== null &&
    Object.entries(checks).every(([name, check]) => check((value as Record<string, unknown>)[name]))

const isHolder = has({ id: isId, name: isText, address: isAddress, birth: isCount, upNumber: isU32 })

const isEnded = has({
  id: isId,
  birth: isCount,
  removedWallMs: Number.isFinite,
  address: (value) => value === '' || isAddress(value),
  hasLeft: isFlag,
})

const isRoll = has({
  meshId: isCount,
  isWritten: isFlag,
  birth: isCount,
  replicationFactor: isU32,
  isDamaged: isFlag,
  holders: isListOf(isHolder, HOLDERS_MAX),
  ended: isListOf(isEnded, ENDED_MAX),
  settings: isListOf(has({ name: isText, value: isText, version: isCount }), 32),
})

/** Undefined: the text is no roll. */
export function readRoll(text: string): Roll | undefined {
  try {
    const value: unknown = JSON.parse(text)
    return isRoll(value) ? (value as Roll) : undefined
  } catch {
    return undefined
  }
}
