/**
 * Defines the SWIM messages (kinds 1 to 9): tuple types, field validators and constructors.
 *
 * The sender is identified by the packet rather than the message, so a node can make claims for another only through
 * gossip. A `dead` message whose accuser is its subject means that the member left.
 */
import type { MemberRecord } from '../member.ts'
import {
  type FieldCheck,
  isAddress,
  isCount,
  isFlag,
  isId,
  isListOf,
  isMeta,
  isOneOf,
  isRoles,
  isTupleOf,
  isU32,
  type Message,
  type MessageSpec,
  type Messenger,
} from '../messages.ts'
import { BUCKET_COUNT } from './digest.ts'
import { GENERATION_MAX } from './precedence.ts'

export const PING = 1
export const ACK = 2
export const RELAY = 3
export const NACK = 4
export const ALIVE = 5
export const SUSPECT = 6
export const DEAD = 7
export const SYNC = 8
export const PUSH_PULL = 9

/** `targetGeneration` is the generation known to the sender. A restarted target replies with its new one. */
export type Ping = readonly [kind: typeof PING, sequence: number, targetId: string, targetGeneration: number]
export type Ack = readonly [kind: typeof ACK, sequence: number]
/** SWIM's ping-req: asks the receiver to ping the target and forward the ack with this sequence number. */
export type Relay = readonly [kind: typeof RELAY, sequence: number, targetId: string]
/** Sent by a relay that got no reply from the target either. */
export type Nack = readonly [kind: typeof NACK, sequence: number]
export type Alive = readonly [kind: typeof ALIVE, ...RecordFields]
export type Suspect = readonly [kind: typeof SUSPECT, ...AccusationFields]
export type Dead = readonly [kind: typeof DEAD, ...AccusationFields]
/**
 * Carries the digest's bucket sums. A joining node knows no members yet, so it need not rebroadcast the records it
 * receives.
 */
export type Sync = readonly [kind: typeof SYNC, isJoin: boolean, sums: readonly number[]]
/** Carries all records of the listed buckets or, with `isReply`, the records that the other node is missing. */
export type PushPull = readonly [
  kind: typeof PUSH_PULL,
  isReply: boolean,
  isJoin: boolean,
  buckets: readonly number[],
  entries: readonly Entry[],
]

export type RecordFields = readonly [
  id: string,
  generation: number,
  incarnation: number,
  address: string,
  roles: readonly string[],
  meta: Uint8Array,
]
export type AccusationFields = readonly [
  id: string,
  generation: number,
  incarnation: number,
  accuserId: string,
]
export type Entry = readonly [...RecordFields, livenessRank: number]

export type SwimMessage = Ping | Ack | Relay | Nack | Alive | Suspect | Dead | Sync | PushPull

/** A messenger that can also pack several messages into one datagram, without adding broadcasts. */
export interface PackingMessenger extends Messenger {
  sendPacked(to: string, messages: readonly Message[]): void
}

/** A correct node never sends more records in one push/pull. */
const ENTRIES_MAX = 65_536

const isGeneration: FieldCheck = (value) => isCount(value) && (value as number) <= GENERATION_MAX

const isSortedRoles: FieldCheck = (value) =>
  isRoles(value) && (value as string[]).every((role, at, all) => at === 0 || all[at - 1]! < role)

const RECORD_CHECKS: readonly FieldCheck[] = [isId, isGeneration, isU32, isAddress, isSortedRoles, isMeta]
const ACCUSATION_CHECKS: readonly FieldCheck[] = [isId, isGeneration, isU32, isId]

const isBucket: FieldCheck = (value) => isU32(value) && (value as number) < BUCKET_COUNT

const isSums: FieldCheck = (value) =>
  Array.isArray(value) && value.length === BUCKET_COUNT && value.every(isU32)

const isEntry: FieldCheck = isTupleOf(...RECORD_CHECKS, isOneOf(0, 1, 2, 3))

export const SWIM_MESSAGE_SPECS: readonly MessageSpec[] = [
  { kind: PING, name: 'ping', fields: [isU32, isId, isGeneration] },
  { kind: ACK, name: 'ack', fields: [isU32] },
  { kind: RELAY, name: 'relay', fields: [isU32, isId] },
  { kind: NACK, name: 'nack', fields: [isU32] },
  { kind: ALIVE, name: 'alive', fields: RECORD_CHECKS },
  { kind: SUSPECT, name: 'suspect', fields: ACCUSATION_CHECKS },
  { kind: DEAD, name: 'dead', fields: ACCUSATION_CHECKS },
  { kind: SYNC, name: 'sync', fields: [isFlag, isSums] },
  {
    kind: PUSH_PULL,
    name: 'push-pull',
    fields: [isFlag, isFlag, isListOf(isBucket, BUCKET_COUNT), isListOf(isEntry, ENTRIES_MAX)],
  },
]

export function aliveOf(record: MemberRecord): Alive {
  const { id, generation, incarnation, address, roles, meta } = record
  return [ALIVE, id, generation, incarnation, address, roles, meta]
}

export function suspectOf(record: MemberRecord, accuserId: string): Suspect {
  return [SUSPECT, record.id, record.generation, record.incarnation, accuserId]
}

export function deadOf(record: MemberRecord, accuserId: string): Dead {
  return [DEAD, record.id, record.generation, record.incarnation, accuserId]
}

/** An upper bound on the MessagePack size of a value. Typed arrays may be overestimated by a few bytes. */
export function bytesOf(value: unknown): number {
  if (typeof value === 'string') return value.length + (value.length < 32 ? 1 : value.length < 256 ? 2 : 3)
  if (typeof value === 'number') {
    if (value < 128) return 1
    return value < 256 ? 2 : value < 65_536 ? 3 : value < 4_294_967_296 ? 5 : 9
  }
  if (value instanceof Uint8Array) return value.length + 6
  if (!Array.isArray(value)) return 1
  let total = value.length < 16 ? 1 : 3
  for (const field of value) total += bytesOf(field)
  return total
}
