/**
 * The entries of a shard's log. Only a batch changes keys.
 */

import type { ShardId } from '../descriptor.ts'
import type { SlotSet } from '../slot-set.ts'
import type { Payload } from '../store.ts'
import type { Position } from './position.ts'

/** The effects of whole requests, which the primary has already executed. Only the store can decode them. */
interface Batch {
  readonly kind: 'batch'
  readonly bytes: Payload
}

/** A new primary's first entry. Its commit decides which entries of earlier terms take effect. */
interface Start {
  readonly kind: 'start'
}

/** Once committed, replaces the shard by its children. */
interface Split {
  readonly kind: 'split'
  readonly shardId: ShardId
  readonly children: readonly { readonly id: ShardId; readonly slots: SlotSet }[]
  readonly databaseOrder: number
}

/** Lets the primary of `targetId` in `targetTerm`, and nobody else, append a merge with this shard. */
interface Freeze {
  readonly kind: 'freeze'
  readonly shardId: ShardId
  readonly targetId: ShardId
  readonly targetTerm: number
}

/** Once committed, replaces the shard and the frozen source by one shard. */
interface Merge {
  readonly kind: 'merge'
  readonly shardId: ShardId
  readonly mergedId: ShardId
  readonly source: {
    readonly slots: SlotSet
    readonly epoch: number
    /** The term of its `freeze` entry. */
    readonly term: number
  }
}

/** Ends a freeze whose merge can no longer commit. */
interface Cancel {
  readonly kind: 'cancel'
}

export type EntryContent = Batch | Start | Split | Freeze | Merge | Cancel
export type Entry = Position & EntryContent

/** An entry after which the shard `shardId` accepts no requests and keeps its voters (../resharding.ts). */
export type Seal = Position & (Split | Freeze | Merge)

/**
 * Approximate memory of an entry without its batch: two objects, their places in the log, and at a replica the header of the
 * message that carried it. It also bounds the number of entries in a log.
 */
const OVERHEAD_BYTES = 224

export function bytesOf(entry: Entry): number {
  return OVERHEAD_BYTES + (entry.kind === 'batch' ? entry.bytes.length : 0)
}
