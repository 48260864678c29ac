/**
 * Defines the member record and how two records of the same member are ordered.
 *
 * `id` identifies a node permanently. `generation` increases on every restart or rejoin. `incarnation` counts the
 * reports of its failure that it has refuted within that generation. Only the member itself increases these two, so the
 * higher pair is always newer. Liveness (whether others can reach it) and status (its lifecycle stage in the agreed
 * state) are tracked separately.
 */
import type { Address } from './ports.ts'

/** One node's view of another: SWIM 3.2, plus memberlist's `left`. */
export type Liveness = 'alive' | 'suspect' | 'dead' | 'left'

/** The information a member advertises about itself. Immutable: an update replaces the record. */
export interface MemberRecord {
  /** Stable across restarts, 1 to ID_BYTES_MAX bytes of printable ASCII. */
  readonly id: string
  /** Generation number: the wall-clock start time in milliseconds, raised above every known earlier generation. */
  readonly generation: number
  /** Incremented only by the member itself, to refute a report that it is suspect or dead. */
  readonly incarnation: number
  readonly address: Address
  /** Sorted and distinct. A `dc-<name>` role sets the data center. */
  readonly roles: readonly string[]
  /** Opaque application data, gossiped to all members. */
  readonly meta: Uint8Array
}

export const ID_BYTES_MAX = 64
export const ADDRESS_BYTES_MAX = 280
export const ROLES_COUNT_MAX = 16
export const ROLE_BYTES_MAX = 64
/** memberlist's limit. A record must fit in one datagram. */
export const META_BYTES_MAX = 512

/** Identifies one generation of a member. */
export interface GenerationId {
  readonly id: string
  readonly generation: number
}

/** Negative if `a` is the older of two records with the same id. */
export function compareRecordVersions(
  a: { readonly generation: number; readonly incarnation: number },
  b: { readonly generation: number; readonly incarnation: number },
): number {
  return a.generation - b.generation || a.incarnation - b.incarnation
}

/** Orders addresses by host, then by port number: `h:900` comes before `h:1000`. */
export function compareAddresses(a: Address, b: Address): number {
  const splitA = a.lastIndexOf(':')
  const splitB = b.lastIndexOf(':')
  const hostA = a.slice(0, splitA)
  const hostB = b.slice(0, splitB)
  if (hostA !== hostB) return hostA < hostB ? -1 : 1
  return Number(a.slice(splitA + 1)) - Number(b.slice(splitB + 1))
}
