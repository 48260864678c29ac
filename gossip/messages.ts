/**
 * Message specs, field validators and the Messenger interface.
 *
 * In memory, a message is the same array that gets encoded: its kind followed by positional fields, typed as a labeled
 * tuple. Each protocol declares a validator for every field. These are the only validation of untrusted input: a
 * message that passes has the right number of fields, each of the right type and within its limit.
 */
import { ADDRESS_BYTES_MAX, ID_BYTES_MAX, META_BYTES_MAX, ROLE_BYTES_MAX, ROLES_COUNT_MAX } from './member.ts'

/** `[kind, ...fields]`. Each protocol narrows this type with labeled tuples. */
export type Message = readonly [kind: number, ...fields: unknown[]]

export interface FieldCheck<T = unknown> {
  (value: unknown): boolean
  /** Never set; it carries the type of valid values. A type predicate would wrongly imply that every `T` is valid. */
  readonly validType?: T
}

export interface MessageSpec {
  /** Unique across protocols: SWIM uses 1-19, agreement 20-39, and other messages 40-59. */
  readonly kind: number
  readonly name: string
  readonly fields: readonly FieldCheck[]
}

export const isU32: FieldCheck<number> = (value) =>
  typeof value === 'number' && Number.isInteger(value) && value >= 0 && value <= 0xffffffff

/** A non-negative safe integer, such as a timestamp, generation or counter. */
export const isCount: FieldCheck<number> = (value) => Number.isSafeInteger(value) && (value as number) >= 0

export const isFlag: FieldCheck<boolean> = (value) => typeof value === 'boolean'

/** Printable ASCII without spaces. */
const NAME = /^[!-~]+$/

export const isName =
  (bytesMax: number): FieldCheck<string> =>
  (value) =>
    typeof value === 'string' && value.length <= bytesMax && NAME.test(value)

export const isId: FieldCheck<string> = isName(ID_BYTES_MAX)

const ADDRESS = /^(?:\[[0-9a-fA-F:.%]+\]|[A-Za-z0-9._-]+):([0-9]{1,5})$/

export const isAddress: FieldCheck<string> = (value) => {
  if (typeof value !== 'string' || value.length > ADDRESS_BYTES_MAX) return false
  const port = Number(ADDRESS.exec(value)?.[1] ?? 0)
  return port >= 1 && port <= 65535
}

export const isBytes =
  (bytesMax: number): FieldCheck<Uint8Array> =>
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
  <const T>(...allowed: T[]): FieldCheck<T> =>
  (value) =>
    allowed.includes(value as T)

/** True if the values from index `first` match `checks` one to one. */
export function areFields(checks: readonly FieldCheck[], values: readonly unknown[], first = 0): boolean {
  if (values.length !== first + checks.length) return false
  for (let at = 0; at < checks.length; at++) if (!checks[at]!(values[first + at])) return false
  return true
}

export const isRoles: FieldCheck = isListOf(isName(ROLE_BYTES_MAX), ROLES_COUNT_MAX)

export const isMeta: FieldCheck = isBytes(META_BYTES_MAX)

/** Encodes, encrypts and batches messages, and sends them by datagram or stream. */
export interface Messenger {
  /** One datagram if the message fits, else a stream. May be lost. */
  send(to: string, message: Message): void
  /** Always a stream: delivered complete and in order, or not at all. */
  sendReliably(to: string, message: Message): void
}

/** A peer's address and the transport used to reach it. */
export interface Route {
  readonly address: string
  readonly isStream: boolean
}

/** `id` is the sender claimed in the packet. `address` is the packet's actual source. */
export interface Sender extends Route {
  readonly id: string
}

/** Replies over the same transport as the request, because datagrams may be blocked. */
export function sendVia(messenger: Messenger, route: Route, message: Message): void {
  if (route.isStream) messenger.sendReliably(route.address, message)
  else messenger.send(route.address, message)
}
