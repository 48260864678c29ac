/**
 * Lease messages and helpers shared by replicas and primaries (granted-leases.ts).
 */
import type { Config } from '../../../config/index.ts'
import type { Keyspace } from '../../../store/keyspace.ts'
import type { ReplyFields, VerbFields } from '../../../transport/verbs.ts'

/**
 * Fields: the number of forwarded reads that a lease saved (or would have saved) since the last request, the minimum
 * round-trip time, and a hash of the SWAPDB mapping (`databaseOrderOf`).
 */
export type LeaseRequest = VerbFields<'lease'>

/** `lastIndex`: the last entry that the primary has sent to the replica. */
export type LeaseReply = ReplyFields<'lease'>

/** Generation 0 is never granted, so it signals a refusal. */
export const REFUSED: LeaseReply = [0, 0, 0, 0]

/** A lease refers to the indexes of a single log, so there are none in sharded mode. */
export function usesLeases(
  config: Config,
  { isSinglePrimary }: { readonly isSinglePrimary: boolean },
): boolean {
  return isSinglePrimary && config.text('replica-leases') !== 'no'
}

/** Hashes the logical-to-physical database map. */
export function databaseOrderOf({ databaseMap }: Keyspace): number {
  return databaseMap.reduce((hash, physical) => (Math.imul(hash, 0x01000193) ^ physical) >>> 0, 1)
}
