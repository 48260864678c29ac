/**
 * Messages [Data + rule]: how a kind of message is declared.
 *
 * A message in memory is the very array that is encoded: its kind, then positional fields, named by labelled tuples. Each
 * area declares its kinds as rows of field checks. These checks are the only validation of foreign bytes: a message that
 * passes has the right number of fields, each of the right type and within its limit.
 */
import { ADDRESS_BYTES_MAX, ID_BYTES_MAX, META_BYTES_MAX, ROLE_BYTES_MAX, ROLES_COUNT_MAX } from './member.ts'

/** `[kind, ...fields]`; each area narrows this type with labelled tuples. */
export type Message = readonly [kind: number, ...fields: unknown[]]

export type FieldCheck = (value: unknown) => boolean

export interface MessageRow {
  /** Unique over all areas: swim 1-19, agreement 20-39, tell and keyring 40-59. */
  readonly kind: number
  readonly name: string
  readonly fields: readonly FieldCheck[]
}

export const isU32: FieldCheck = (value) =>
  typeof value === 'number' && Number.isInteger(value) && value >= 0 && value <= 0xffffffff

/** A point in time, a birth or a counter: an integer that a float64 holds exactly. */
export const isCount: FieldCheck = (value) => Number.isSafeInteger(value) && (value as number) >= 0

export const isFlag: FieldCheck = (value) => typeof value === 'boolean'

/** Printable ASCII without spaces. */
const NAME = /^[!-~]+$/

export const isName =
  (bytesMax: number): FieldCheck =>
  (value) =>
    typeof value === 'string' && value.length <= bytesMax && NAME.test(value)

export const isId: FieldCheck = isName(ID_BYTES_MAX)

const ADDRESS = /^(?:\[[0-9a-fA-F:.%]+\]|[A-Za-z0-9._-]+):([0-9]{1,5})$/

export const isAddress: FieldCheck = (value) => {
  if (typeof value !== 'string' || value.length > ADDRESS_BYTES_MAX) return false
  const port = Number(ADDRESS.exec(value)?.[1] ?? 0)
  return port >= 1 && port <= 65535
}

export const isBytes =
  (bytesMax: number): FieldCheck =>
  (value) =>
    value instanceof Uint8Array && value.length <= bytesMax

export const isListOf =
  (check: FieldCheck, countMax: number): FieldCheck =>
  (value) =>
    Array.isArray(value) && value.length <= countMax && value.every(check)

export const isTupleOf =
  (...checks: FieldCheck[]): FieldCheck =>
  (value) =>
    Array.isArray(value) && areFields(checks, value)

export const isOneOf =
  (...allowed: unknown[]): FieldCheck =>
  (value) =>
    allowed.includes(value)

/** Does each value from `first` on pass the check of its position, with none missing or left over? */
export function areFields(checks: readonly FieldCheck[], values: readonly unknown[], first = 0): boolean {
  if (values.length !== first + checks.length) return false
  for (let at = 0; at < checks.length; at++) if (!checks[at]!(values[first + at])) return false
  return true
}

export const isRoles: FieldCheck = isListOf(isName(ROLE_BYTES_MAX), ROLES_COUNT_MAX)

export const isMeta: FieldCheck = isBytes(META_BYTES_MAX)

/** Sends messages: encodes, seals and packs them, and chooses between datagram and stream. */
export interface Messenger {
  /** One datagram if the message fits, else a stream. May be lost. */
  send(to: string, message: Message): void
  /** Always a stream: delivered complete and in order, or not at all. */
  sendReliably(to: string, message: Message): void
}

/** The address of a peer, and if it is reached (or was heard) by stream. */
export interface Way {
  readonly address: string
  readonly isStream: boolean
}

/** `id` is the sender named in the packet; `address` is where the packet really came from. */
export interface Sender extends Way {
  readonly id: string
}

/** Replies by the transport of the request: where only streams get through, a datagram would be lost. */
export function answer(messenger: Messenger, way: Way, message: Message): void {
  if (way.isStream) messenger.sendReliably(way.address, message)
  else messenger.send(way.address, message)
}
