/**
 * Replica ports [Data]: what the replica (replica.ts) is given, what it asks for and reports, and its limits.
 */
import type { Refusal } from './received-batches.ts'
import type { TailHooks } from './tail-hooks.ts'

export interface ReplicaPorts {
  tails?(): TailHooks
  /** Ask this owner for the whole entry; exactly one `onPulled` follows, after this call has returned. */
  pull(owner: string, slot: number, database: number, key: Buffer): void
  /** A whole entry of this term arrives: a node was primary under it. False: the term is impossibly high. */
  noteTerm(slot: number, term: number): boolean
  /** The state of earlier batches has changed: send `acknowledgementFor(sender)` again. */
  acknowledge(sender: string): void
  /** The term that this owner has promised in the slot. Default: 0. */
  promisedTerm?(slot: number): number
  /** Does this owner know what it has promised in the slot? Only then may it confirm effects. Default: true. */
  isInformed?(slot: number): boolean
  /** Does this node have a complete copy of the slot? Default: false. */
  isComplete?(slot: number): boolean
  /** Is there no memory left for more data? Default: false. */
  isFull?(): boolean
}

export interface ReplicaLimits {
  /** How far a version may be ahead of our clock: at least twice the largest clock error, as ours may lag. */
  driftMsMax: number
  /** Refusals, and ranges of lost batches, kept per sender. */
  exceptionsMax: number
}

export interface EffectBatch {
  readonly sender: string
  readonly number: number
  /** The batch sent to us before this one over the same link; 0: this is the first. */
  readonly previous: number
  /** The sender awaits nothing about batches below this one. */
  readonly floor: number
  readonly bytes: Buffer
}

export interface ApplyResult {
  /** Effects applied now or before. */
  applied: number
  /** Effects whose whole entry was requested. */
  waiting: number
  refusals: Refusal[]
}

/** May the sender of a batch be the primary of this slot under this term? */
export type AdmitSender = (slot: number, term: number) => boolean
