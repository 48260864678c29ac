/**
 * Defines the messages used to exchange the membership state.
 *
 * A status message carries two digests and is sent periodically. All other messages follow from it, and only if the
 * digests differ. Only list lengths are validated here. List contents are validated during decoding.
 */
import {
  type FieldCheck,
  isCount,
  isFlag,
  isListOf,
  isName,
  isTupleOf,
  type MessageSpec,
} from '../messages.ts'
import { DIGEST_LIMIT } from './state-digest.ts'
import { CLOCK_COUNT_MAX } from './vector-clock.ts'

export const STATUS = 20
export const CLOCK = 21
export const MERGE = 22
export const ENVELOPE = 23
export const SEEN = 24

/** Applies separately to the members, removal records and observers in an envelope (a full state or a delta). */
export const ENVELOPE_COUNT_MAX = 16_384

export const SETTINGS_COUNT_MAX = 32

/** Flattened `id, generation, counter` triples, one per member generation. */
export type WireClock = readonly (string | number)[]
export type WireMember = readonly [
  id: string,
  generation: number,
  address: string,
  roles: readonly string[],
  rank: number,
  upNumber: number,
]
export type WireRemoval = readonly [
  id: string,
  generation: number,
  removedWallMs: number,
  address: string,
  hasLeft: boolean,
]
export type WireSetting = readonly [name: string, version: number, value: string]
/** The unreachable subjects: `id, isTerminated` for each. */
export type WireRow = readonly [observerId: string, version: number, subjects: readonly (string | boolean)[]]

/** Advertises the digests of the sender's state and seen set (the members known to have this version). */
export type StatusMessage = readonly [
  kind: typeof STATUS,
  digest: number,
  seenDigest: number,
  isReply: boolean,
]

/** Carries the sender's vector clock when neither node recognizes the other's digest. */
export type ClockMessage = readonly [kind: typeof CLOCK, digest: number, clock: WireClock]

/** Requests the changes that `clock` does not cover. */
export type MergeMessage = readonly [kind: typeof MERGE, digest: number, clock: WireClock]

/** Carries the changes that turn the state with digest `base` into the state with `digest`. */
export type EnvelopeMessage = readonly [
  kind: typeof ENVELOPE,
  base: number,
  digest: number,
  clock: WireClock,
  members: readonly WireMember[],
  removals: readonly WireRemoval[],
  rows: readonly WireRow[],
  seen: Uint8Array,
  settings: readonly WireSetting[],
]

/** Carries the seen set for a version that both nodes hold. */
export type SeenMessage = readonly [kind: typeof SEEN, digest: number, seen: Uint8Array, isReply: boolean]

export type AgreementMessage = StatusMessage | ClockMessage | MergeMessage | EnvelopeMessage | SeenMessage

const isDigest: FieldCheck = (value) =>
  Number.isSafeInteger(value) && (value as number) >= 0 && (value as number) < DIGEST_LIMIT

const anything: FieldCheck = () => true
const isClock = isListOf(anything, 3 * CLOCK_COUNT_MAX)
const isLongList = isListOf(anything, ENVELOPE_COUNT_MAX)
const isSettings = isListOf(isTupleOf(isName(64), isCount, isName(256)), SETTINGS_COUNT_MAX)
const isSeen: FieldCheck = (value) => value instanceof Uint8Array && value.length <= ENVELOPE_COUNT_MAX / 8

export const AGREEMENT_MESSAGE_SPECS: readonly MessageSpec[] = [
  { kind: STATUS, name: 'status', fields: [isDigest, isDigest, isFlag] },
  { kind: CLOCK, name: 'clock', fields: [isDigest, isClock] },
  { kind: MERGE, name: 'merge', fields: [isDigest, isClock] },
  {
    kind: ENVELOPE,
    name: 'envelope',
    fields: [isDigest, isDigest, isClock, isLongList, isLongList, isLongList, isSeen, isSettings],
  },
  { kind: SEEN, name: 'seen', fields: [isDigest, isSeen, isFlag] },
]
