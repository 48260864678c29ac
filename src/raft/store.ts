/**
 * What Raft needs from a node's keyspace. Raft sees names and versions, but never values.
 *
 * Every key has a *point*: its slot times POINTS_PER_SLOT, plus a hash of its name that is equal on all nodes. The nodes of
 * the Merkle tree are ranges of points.
 */
import type { Range, SlotSet } from './slot-set.ts'

export const POINTS_PER_SLOT = 2 ** 32

/** Bytes that only the store can decode. */
export interface Payload {
  readonly length: number
}

/** The memory for the batches of one log, which is used again once they are trimmed. */
export interface PayloadStorage {
  /** Returns a copy that is valid until it is released. The argument need not stay valid. */
  keep(payload: Payload): Payload
  release(kept: Payload): void
  /** Returns an equal payload that stays valid after `kept` is released. */
  share(kept: Payload): Payload
}

/** A physical database and a key, as one string. */
export type Key = string

/** Identifies one value of a key. Versions are compared for equality only, because a rollback restores older ones. */
export interface Version {
  readonly term: number
  readonly timestamp: number
}

export const ABSENT: Version = { term: 0, timestamp: 0 }

export function isSameVersion(a: Version, b: Version): boolean {
  return a.term === b.term && a.timestamp === b.timestamp
}

export interface KeyVersion {
  readonly key: Key
  readonly version: Version
}

/** A whole key. The image of an absent key removes it. */
export interface Image extends KeyVersion {
  readonly bytes: Payload
}

interface KeyEffect extends KeyVersion {
  readonly kind: 'key'
  /** The state that the new value is computed from: the same key for APPEND, another for RENAME, none for SET or DEL. */
  readonly base: KeyVersion | null
}

interface FlushEffect {
  readonly kind: 'flush'
  removes(key: Key): boolean
}

export type Effect = KeyEffect | FlushEffect

/** Many whole keys as one batch, which costs far less than an image of each. */
export interface Chunk {
  readonly bytes: Payload
  readonly keyCount: number
}

/**
 * One version of a large value, as batches of one effect each. The first has no base. All but the last leave a *partial* value,
 * with a version that no complete one has, on which the next is based.
 */
export interface Slices {
  /** Whether the last slice has been taken. */
  readonly isDone: boolean
  /** Of the slices that were encoded ahead. The store does that by itself if a write is waiting for the key. */
  readonly heldBytes: number
  /** Returns null if the key changed before its last slice was encoded. */
  take(): Payload | null
  encodeAhead(sliceCount: number): void
  close(): void
}

export interface Summary {
  /** A checksum of the names and versions. */
  readonly digest: number
  readonly keyCount: number
}

export interface Store {
  /** The node has no memory for more keys. */
  readonly isFull: boolean
  /** Identifies the mapping that SWAPDB changes. Raft only passes it on to the children of a split. */
  readonly databaseOrder: number
  createPayloadStorage(): PayloadStorage
  /** Applies a batch to a whole copy. Returns false if an effect did not fit it. A flush affects only `slots`. */
  applyBatch(bytes: Payload, slots: SlotSet): boolean
  /** Whether `applyBatch` would succeed whatever keys and values an undamaged copy holds. It may answer false although that is so. */
  fitsAnyCopy(bytes: Payload): boolean
  /** The effects of a batch, in order. They stay valid as long as its bytes do. */
  effectsOf(bytes: Payload): Iterable<Effect>
  /** Copies some results of `effectsOf` into a batch. */
  encodeBatch(effects: readonly Effect[]): Payload
  /** Applies one result of `effectsOf`, whose base the caller has checked. Returns false if it is malformed or does not fit. */
  applyEffect(effect: Effect, slots: SlotSet): boolean
  versionOf(key: Key): Version
  imageOf(key: Key): Image
  install(image: Image): void
  /** Slices of about `bytesMax` each. Null if the value is small enough for an image. */
  slicesOf(key: Key, bytesMax: number): Slices | null
  removePartialValues(slots: SlotSet): void
  /** Encodes the keys in these ranges. Those that do not fit into about `bytesMax` are only named. */
  chunkOf(points: readonly Range[], bytesMax: number): { chunk: Chunk; omittedKeys: Key[] }
  /** The store must have none of the chunk's keys, except in versions from the same history. */
  installChunk(chunk: Chunk): void
  remove(key: Key): void
  clear(slots: SlotSet): void
  /** Like `clear`, but stops before that delays clients. Returns true if no key is left. */
  clearGradually(slots: SlotSet): boolean
  pointOf(key: Key): number
  summarize(points: Range): Summary
  keysIn(points: Range): Iterable<Key>
}

export function pointsOf(slots: SlotSet): Range[] {
  return slots.ranges.map(({ start, end }) => ({
    start: start * POINTS_PER_SLOT,
    end: end * POINTS_PER_SLOT,
  }))
}

export function slotAt(point: number): number {
  return Math.floor(point / POINTS_PER_SLOT)
}

export function isInRange(point: number, { start, end }: Range): boolean {
  return point >= start && point < end
}

export function keyCountOf(store: Store, slots: SlotSet): number {
  return pointsOf(slots).reduce((sum, points) => sum + store.summarize(points).keyCount, 0)
}
