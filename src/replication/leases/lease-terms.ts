/**
 * Lease terms [Data + rule]: what a replica and its primary say to each other about a lease (granted-leases.ts).
 */
import type { Config } from '../../config/index.ts'
import type { Keyspace } from '../../store/keyspace.ts'

/** The reads since the last request that a lease has saved, or would have; the shortest round trip so far; `databaseOrderOf`. */
export type LeaseRequest = readonly [reads: number, roundTripMs: number, databaseOrder: number]

/** `last`: the last batch that the primary has sent to the replica. */
export type LeaseReply = readonly [generation: number, last: number, stable: number, wallMs: number]

/** No grant has the generation 0. */
export const REFUSED: LeaseReply = [0, 0, 0, 0]

/** With several primaries a lease can show the writes of one pipeline in another order, so there it must be asked for. */
export function usesLeases(config: Config, { isTogether }: { readonly isTogether: boolean }): boolean {
  const setting = config.text('replica-leases')
  return setting === 'yes' || (setting === 'auto' && isTogether)
}

/** SWAPDB changes no digest. */
export function databaseOrderOf({ databaseMap }: Keyspace): number {
  return databaseMap.reduce((hash, physical) => (Math.imul(hash, 0x01000193) ^ physical) >>> 0, 1)
}
