/**
 * Parses item API requests from JSON bodies and query strings, and serializes their results. Unknown fields are
 * refused, so that a misspelled expiry is not silently ignored.
 *
 *   POST   /internal/set   {key, value, expiration_ms | expires_at, consistency, database}
 *   GET    /internal/get   ?key&consistency&database&local
 *   DELETE /internal/del   ?key&consistency&database
 */
import { Buffer } from 'node:buffer'
import { LEVELS, type Level } from '../redis/session/consistency-level.ts'
import { decodeBytes, encodeBytes, isEncoding } from './json-bytes.ts'
import { badRequest, isProblem, type Problem } from './problem.ts'

export type Json = Readonly<Record<string, unknown>>

export interface ItemRequest {
  readonly key: Buffer
  /** Defaults to the user's home database. */
  readonly database: number | undefined
  /** Defaults to the node's configured level. */
  readonly level: Level | undefined
}

export interface SetRequest extends ItemRequest {
  readonly value: Buffer
  /** Relative to when the request runs; 0 means no TTL. */
  readonly ttlMs: number
  /** Unix time in ms; 0 means no absolute expiry. */
  readonly expiresAtMs: number
}

export interface GetRequest extends ItemRequest {
  /** Allows a local read if this node is an owner. */
  readonly isOwnCopyEnough: boolean
}

export interface Item {
  readonly version: number
  readonly term: number
  readonly value: Buffer
  /** 0 means no expiry. */
  readonly expiresAtMs: number
}

const DATABASE_MAX = 15
const COMMON = ['key', 'key_encoding', 'database', 'consistency']
const SET_FIELDS: readonly string[] = [
  ...COMMON,
  ...['value', 'value_encoding', 'expiration_ms', 'expires_at'],
]
const GET_FIELDS: readonly string[] = [...COMMON, 'local']

export function readSet(json: unknown): SetRequest | Problem {
  if (!isJson(json)) return badRequest('the body must be a JSON object')
  const unknownField = rejectUnknownFields(Object.keys(json), SET_FIELDS)
  if (unknownField !== undefined) return unknownField
  const common = readCommon(json)
  const value = readBytes(json, 'value')
  const ttlMs = readCount(json, 'expiration_ms')
  const expiresAtMs = readCount(json, 'expires_at')
  for (const read of [common, value, ttlMs, expiresAtMs]) if (isProblem(read)) return read
  if (ttlMs !== 0 && expiresAtMs !== 0)
    return badRequest('expiration_ms and expires_at cannot be used together')
  return { ...common, value, ttlMs, expiresAtMs } as SetRequest
}

export function readGet(query: ReadonlyMap<string, string>): GetRequest | Problem {
  const json = jsonOf(query)
  const unknownField = rejectUnknownFields([...query.keys()], GET_FIELDS)
  if (unknownField !== undefined) return unknownField
  const common = readCommon(json, query)
  const isOwnCopyEnough = readBoolean(json, 'local', false)
  for (const read of [common, isOwnCopyEnough]) if (isProblem(read)) return read
  return { ...common, isOwnCopyEnough } as GetRequest
}

export function readRemove(query: ReadonlyMap<string, string>): ItemRequest | Problem {
  const json = jsonOf(query)
  const unknownField = rejectUnknownFields([...query.keys()], COMMON)
  if (unknownField !== undefined) return unknownField
  return readCommon(json, query)
}

/** `hasBytes` means the output format has a binary type, so bytes need no encoding. */
export function itemJson(key: Buffer, { expiresAtMs, term, value, version }: Item, hasBytes = false): Json {
  const expiry = expiresAtMs === 0 ? {} : { expires_at: expiresAtMs }
  const bytes = hasBytes ? { key, value } : { ...bytesJson('key', key), ...bytesJson('value', value) }
  return { found: true, item: { ...bytes, ...expiry, version, term } }
}

export function bytesJson(name: string, bytes: Buffer): Json {
  const { text, encoding } = encodeBytes(bytes)
  return { [name]: text, [`${name}_encoding`]: encoding }
}

export function isJson(json: unknown): json is Json {
  return typeof json === 'object' && json !== null && !Array.isArray(json)
}

export function isCount(value: unknown): value is number {
  return Number.isSafeInteger(value) && (value as number) >= 0
}

/** Query values are all strings, so convert those that look like numbers or booleans. */
function jsonOf(query: ReadonlyMap<string, string>): Json {
  const json: Record<string, unknown> = Object.create(null) as Record<string, unknown>
  for (const [name, text] of query) {
    const isNumber = /^(0|[1-9][0-9]{0,15})$/.test(text) && name !== 'key'
    json[name] = isNumber ? Number(text) : text
    if (name !== 'key' && (text === 'true' || text === 'false')) json[name] = text === 'true'
  }
  return json
}

function rejectUnknownFields(names: readonly string[], known: readonly string[]): Problem | undefined {
  const unknownField = names.find((name) => !known.includes(name))
  return unknownField === undefined ? undefined : badRequest(`unknown field '${unknownField.slice(0, 64)}'`)
}

/** If `query` is given, its key is already decoded to one character per byte. */
function readCommon(json: Json, query?: ReadonlyMap<string, string>): ItemRequest | Problem {
  const isRaw = query !== undefined && json.key_encoding === undefined
  const key = isRaw && query.has('key') ? Buffer.from(query.get('key')!, 'latin1') : readBytes(json, 'key')
  if (isProblem(key)) return key
  const database = json.database === undefined ? undefined : readCount(json, 'database')
  if (isProblem(database)) return database
  if (database !== undefined && database > DATABASE_MAX)
    return badRequest(`database must be at most ${DATABASE_MAX}`)
  const { consistency } = json
  if (consistency === undefined) return { key, database, level: undefined }
  if (!LEVELS.some((level) => level === consistency))
    return badRequest('consistency must be one, quorum or all')
  return { key, database, level: consistency as Level }
}

export function readBytes(json: Json, name: string): Buffer | Problem {
  const text = json[name]
  const encoding = json[`${name}_encoding`] ?? 'utf8'
  if (text === undefined) return badRequest(`${name} is missing`)
  if (typeof text !== 'string') return badRequest(`${name} must be a string`)
  if (!isEncoding(encoding)) return badRequest(`${name}_encoding must be utf8 or base64`)
  return decodeBytes(text, encoding) ?? badRequest(`${name} is not ${encoding}`)
}

export function readCount(json: Json, name: string): number | Problem {
  const value = json[name] ?? 0
  return isCount(value) ? value : badRequest(`${name} must be an integer`)
}

function readBoolean(json: Json, name: string, defaultValue: boolean): boolean | Problem {
  const value = json[name] ?? defaultValue
  return typeof value === 'boolean' ? value : badRequest(`${name} must be true or false`)
}
