/**
 * A configuration is a placement reduced to what quorums depend on: the processes that own slots, and the distinct sets
 * of owners. It omits ranks and slot numbers. Nodes persist and exchange configurations (owner-history.ts).
 */
import { isCount, isId, isListOf, isU32 } from '../../gossip/index.ts'
import { hasMajority, majorityOf } from '../placement/majority.ts'
import { OwnerLists, type OwnersTable } from '../replication/ownership/owners-table.ts'
import { fingerprintOf } from '../store/xxhash.ts'
import { hasFields } from './json-validation.ts'
import { HOLDERS_MAX } from './roster.ts'

export interface Owner {
  readonly id: string
  readonly generation: number
}

export interface Configuration {
  /** Equal on nodes that agree on the owners of every slot and on their generations. */
  readonly hash: number
  readonly owners: readonly Owner[]
  readonly copies: number
  /** Indexes into `owners`. Null if there are too many sets: any `copies` owners are then assumed to share a slot. */
  readonly ownerSets: readonly (readonly number[])[] | null
}

/** Enough for every combination of 3 out of 19 nodes. */
export const OWNER_SETS_MAX = 1024

export function configurationOf(
  table: OwnersTable & { readonly fingerprint: number },
  generationOf: (id: string) => number,
): Configuration {
  const { copies, fingerprint, members } = table
  const owners = members.map((id) => ({ id, generation: generationOf(id) }))
  const sets = new Map<string, number[]>()
  for (const ids of new OwnerLists(table).all) {
    const indexes = ids.map((id) => members.indexOf(id)).sort((a, b) => a - b)
    sets.set(indexes.join(), indexes)
    if (sets.size > OWNER_SETS_MAX) break
  }
  return {
    hash: fingerprintOf(Buffer.from(JSON.stringify([fingerprint, owners]))),
    owners,
    copies,
    ownerSets: sets.size > OWNER_SETS_MAX ? null : [...sets.values()],
  }
}

/**
 * Whether the nodes that count are a majority of each slot's owners. They must also be a majority of all owners, which
 * is the quorum for users, scripts and settings.
 */
export function hasMajorities(configuration: Configuration, counts: (id: string) => boolean): boolean {
  const { copies, ownerSets, owners } = configuration
  const isCounted = owners.map(({ id }) => counts(id))
  const missingCount = isCounted.filter((each) => !each).length
  if (owners.length - missingCount < majorityOf(owners.length)) return false
  if (ownerSets === null) return copies - missingCount >= majorityOf(copies)
  return ownerSets.every((set) => hasMajority(set, (index) => isCounted[index] === true))
}

const areOwnerSets = isListOf(isListOf(isU32, HOLDERS_MAX), OWNER_SETS_MAX)

export const isConfiguration = hasFields({
  hash: isCount,
  owners: isListOf(hasFields({ id: isId, generation: isCount }), HOLDERS_MAX),
  copies: isU32,
  ownerSets: (value) => value === null || areOwnerSets(value),
})
