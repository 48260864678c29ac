/**
 * A descriptor says which slots a shard has and who replicates them. Every node keeps the newest descriptor of every shard,
 * and routes requests by it.
 *
 * Configurations are not log entries. They travel with every message, and the newest one wins, as in MongoDB's logless
 * reconfiguration. A member can therefore learn of a change while it is syncing, or after it has been removed.
 */
import type { Position } from './log/position.ts'
import type { Member } from './member.ts'
import type { SlotSet } from './slot-set.ts'

export type ShardId = string

/** Orders the configurations of one shard. A new primary restamps the configuration with its term. */
export interface ConfigurationStamp {
  readonly term: number
  readonly version: number
}

/** Two voters of a joint configuration (quorum.ts). The next configuration keeps one of them. */
export interface Replacement {
  readonly outgoing: Member
  readonly incoming: Member
}

export interface Configuration extends ConfigurationStamp {
  readonly voters: readonly Member[]
  /** Set while one voter replaces another. Both are among `voters`. */
  readonly replacement: Replacement | null
  /** Members that receive the data, but are not counted for any majority. */
  readonly learners: readonly Member[]
  /** The member that made this configuration, and so the last known primary. */
  readonly primary: Member | null
  /**
   * A quorum of the voters has had these voters in this term, and every entry from before they were chosen. No earlier set
   * of voters can elect a primary any more, so the next change is safe.
   */
  readonly isCommitted: boolean
  /** The latest term in which a configuration was committed. */
  readonly committedTerm: number
  /** A crash has left a single voter, which acknowledges no write until there is a second. */
  readonly awaitsSecondCopy: boolean
  /** The primary may acknowledge writes before their commit, so some may be lost if it fails. */
  readonly allowsUnconfirmedWrites: boolean
}

/** How a shard came about. It tells a member whether the data that it has for these slots is a whole copy. */
export type Origin =
  | { readonly kind: 'bootstrap' }
  /** `seal` is the position of the `split` or `merge` entry in the parent's log. */
  | {
      readonly kind: 'split' | 'merge'
      readonly parentId: ShardId
      readonly seal: Position
      readonly term: number
    }
  | { readonly kind: 'forced'; readonly parentId: ShardId; readonly winner: Member; readonly term: number }

/** Only the configuration ever changes. A split, a merge or a forced election makes new shards in a higher epoch. */
export interface Descriptor {
  readonly id: ShardId
  readonly slots: SlotSet
  readonly epoch: number
  readonly origin: Origin
  /**
   * The order of the databases at the last split (`Store.databaseOrder`). Every shard depends on it, so only a shard with all
   * slots may change it, through its log. Otherwise it is fixed, and every node takes it from here.
   */
  readonly databaseOrder: number
  readonly configuration: Configuration
}

/** The record of a forced election, which outlives the shard that it has created (lineage.ts). */
export interface ForcedElection {
  /** The ID, slots and epoch of the shard that it has created. */
  readonly id: ShardId
  readonly slots: SlotSet
  readonly epoch: number
  /** The end of the winner's copy in the parent shard. */
  readonly position: Position
  /** It has gone ahead without members that were forgotten, and so may still be running. */
  readonly hasForgotten: boolean
}

export function compareStamps(a: ConfigurationStamp, b: ConfigurationStamp): number {
  return a.term - b.term || a.version - b.version
}

export function membersOf({ learners, voters }: Configuration): Member[] {
  return [...voters, ...learners]
}

/** The configuration of a new shard, before its first election. */
export function firstConfiguration(term: number, voters: readonly Member[]): Configuration {
  return {
    term,
    version: 0,
    voters,
    replacement: null,
    learners: [],
    primary: null,
    isCommitted: false,
    committedTerm: 0,
    awaitsSecondCopy: false,
    allowsUnconfirmedWrites: false,
  }
}
