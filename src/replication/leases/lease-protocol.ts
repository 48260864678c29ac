/**
 * Lease messages and helpers shared by replicas and primaries (granted-leases.ts).
 */
import type { Config } from '../../config/index.ts'
import type { Keyspace } from '../../store/keyspace.ts'
import type { ReplyFields, VerbFields } from '../../transport/verbs.ts'

/**
 * Fields: the number of forwarded reads that a lease saved (or would have saved) since the last request, the minimum
 * round-trip time, and a hash of the SWAPDB mapping (`databaseOrderOf`).
 */
export type LeaseRequest = VerbFields<'lease'>

/** `last`: the last batch that the primary has sent to the replica. */
export type LeaseReply = ReplyFields<'lease'>

/** Generation 0 is never granted, so it signals a refusal. */
export const REFUSED: LeaseReply = [0, 0, 0, 0]

/** Leases are opt-in in sharded mode, because with multiple primaries they can expose a pipeline's writes out of order. */
export function usesLeases(
  config: Config,
  { isSinglePrimary }: { readonly isSinglePrimary: boolean },
): boolean {
  const setting = config.text('replica-leases')
  return setting === 'yes' || (setting === 'auto' && isSinglePrimary)
}

/** Hashes the logical-to-physical database map. It is compared separately because SWAPDB does not affect digests. */
export function databaseOrderOf({ databaseMap }: Keyspace): number {
  return databaseMap.reduce((hash, physical) => (Math.imul(hash, 0x01000193) ^ physical) >>> 0, 1)
}
