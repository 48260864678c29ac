/**
 * Item JSON [Rule]: converts requests and outcomes of the item port to JSON and queries, and back. Server and client share this
 * file, so their formats cannot differ. Unknown fields are refused: a misspelt expiry must not be lost.
 *
 *   POST   /internal/set   {key, value, expiration_ms | expires_at, consistency, database, replicate, version, term}
 *   GET    /internal/get   ?key&consistency&database&local
 *   DELETE /internal/del   ?key&consistency&database&replicate&version&term
 *
 * `replicate: false` with `version` and `term` marks a copy that already has its version.
 */
import { Buffer } from 'node:buffer'
import type { Level } from '../session/consistency-level.ts'
import {
  badRequest,
  type Found,
  type GetRequest,
  type Problem,
  problem,
  type Removed,
  type RemoveRequest,
  type SetRequest,
  type Stamp,
  type Stored,
} from './item-port.ts'
import { decodeBytes, encodeBytes, isEncoding, percentEncoded } from './json-bytes.ts'

export type Json = Readonly<Record<string, unknown>>

const LEVELS: readonly unknown[] = ['one', 'quorum', 'all']
const U32_MAX = 4294967295
const DATABASE_MAX = 15
const COMMON = ['key', 'key_encoding', 'database', 'consistency']
const STAMP = ['replicate', 'version', 'term']
const SET_FIELDS: readonly string[] = [
  ...COMMON,
  ...STAMP,
  ...['value', 'value_encoding', 'expiration_ms', 'expires_at'],
]
const GET_FIELDS: readonly string[] = [...COMMON, 'local']
const REMOVE_FIELDS: readonly string[] = [...COMMON, ...STAMP]
const BAD_ANSWER = problem(502, 'BAD_ANSWER', 'the node sent an unexpected reply')

export function readSet(json: unknown): SetRequest | Problem {
  if (!isJson(json)) return badRequest('the body must be a JSON object')
  const stranger = strangerIn(Object.keys(json), SET_FIELDS)
  if (stranger !== undefined) return stranger
  const common = readCommon(json)
  const value = readBytes(json, 'value')
  const stamp = readStamp(json)
  const ttlMs = readCount(json, 'expiration_ms')
  const expiresAtMs = readCount(json, 'expires_at')
  for (const read of [common, value, stamp, ttlMs, expiresAtMs]) if (isProblem(read)) return read
  if (ttlMs !== 0 && expiresAtMs !== 0)
    return badRequest('expiration_ms and expires_at cannot be used together')
  if (stamp !== undefined && ttlMs !== 0) return badRequest('a copy needs expires_at, not expiration_ms')
  return { ...common, value, stamp, ttlMs, expiresAtMs } as SetRequest
}

export function readGet(query: ReadonlyMap<string, string>): GetRequest | Problem {
  const json = jsonOf(query)
  const stranger = strangerIn([...query.keys()], GET_FIELDS)
  if (stranger !== undefined) return stranger
  const common = readCommon(json, query)
  const isOwnCopyEnough = readClaim(json, 'local', false)
  for (const read of [common, isOwnCopyEnough]) if (isProblem(read)) return read
  return { ...common, isOwnCopyEnough } as GetRequest
}

export function readRemove(query: ReadonlyMap<string, string>): RemoveRequest | Problem {
  const json = jsonOf(query)
  const stranger = strangerIn([...query.keys()], REMOVE_FIELDS)
  if (stranger !== undefined) return stranger
  const common = readCommon(json, query)
  const stamp = readStamp(json)
  for (const read of [common, stamp]) if (isProblem(read)) return read
  return { ...common, stamp } as RemoveRequest
}

export function setJson(request: SetRequest): Json {
  const { database, expiresAtMs, level, stamp, ttlMs } = request
  return {
    ...bytesJson('key', request.key),
    ...bytesJson('value', request.value),
    ...(ttlMs === 0 ? {} : { expiration_ms: ttlMs }),
    ...(expiresAtMs === 0 ? {} : { expires_at: expiresAtMs }),
    ...(level === undefined ? {} : { consistency: level }),
    ...(stamp === undefined ? {} : { replicate: false, version: stamp.version, term: stamp.term }),
    database,
  }
}

export function getQuery({ database, isOwnCopyEnough, key, level }: GetRequest): string {
  return `key=${percentEncoded(key)}&database=${database}${levelQuery(level)}&local=${isOwnCopyEnough}`
}

export function removeQuery({ database, key, level, stamp }: RemoveRequest): string {
  const stamped = stamp === undefined ? '' : `&replicate=false&version=${stamp.version}&term=${stamp.term}`
  return `key=${percentEncoded(key)}&database=${database}${levelQuery(level)}${stamped}`
}

export function outcomeJson(outcome: Stored | Found | Removed | Problem, request: { key: Buffer }): Json {
  switch (outcome.kind) {
    case 'problem':
      return { error: outcome.error, code: outcome.code }
    case 'stored':
      return { ...outcome.current }
    case 'removed':
      return { removed: outcome.count, ...outcome.current }
    case 'found': {
      if (outcome.item === undefined) return { found: false }
      const { expiresAtMs, term, value, version } = outcome.item
      const expiry = expiresAtMs === 0 ? {} : { expires_at: expiresAtMs }
      const bytes = { ...bytesJson('key', request.key), ...bytesJson('value', value) }
      return { found: true, item: { ...bytes, ...expiry, version, term } }
    }
  }
}

export function problemOf(status: number, json: unknown): Problem {
  if (!isJson(json) || typeof json.error !== 'string' || typeof json.code !== 'string') return BAD_ANSWER
  return problem(status, json.code, json.error)
}

export function storedOf(json: unknown): Stored | Problem {
  return isJson(json) ? { kind: 'stored', current: stampIn(json) } : BAD_ANSWER
}

export function removedOf(json: unknown): Removed | Problem {
  if (!isJson(json) || typeof json.removed !== 'number') return BAD_ANSWER
  return { kind: 'removed', count: json.removed, current: stampIn(json) }
}

export function foundOf(json: unknown): Found | Problem {
  if (!isJson(json) || typeof json.found !== 'boolean') return BAD_ANSWER
  if (!json.found) return { kind: 'found', item: undefined }
  const { item } = json
  if (!isJson(item)) return BAD_ANSWER
  const value = readBytes(item, 'value')
  const current = stampIn(item)
  const expiresAtMs = readCount(item, 'expires_at')
  if (isProblem(value) || isProblem(expiresAtMs) || current === undefined) return BAD_ANSWER
  return { kind: 'found', item: { value, expiresAtMs, ...current } }
}

function bytesJson(name: string, bytes: Buffer): Json {
  const { text, encoding } = encodeBytes(bytes)
  return { [name]: text, [`${name}_encoding`]: encoding }
}

function levelQuery(level: Level | undefined): string {
  return level === undefined ? '' : `&consistency=${level}`
}

function stampIn({ term, version }: Json): Stamp | undefined {
  return isCount(version) && isCount(term) ? { version, term } : undefined
}

function isJson(json: unknown): json is Json {
  return typeof json === 'object' && json !== null && !Array.isArray(json)
}

export function isProblem(value: unknown): value is Problem {
  return isJson(value) && value.kind === 'problem'
}

function isCount(value: unknown): value is number {
  return Number.isSafeInteger(value) && (value as number) >= 0
}

/** A query has only text: convert what looks like a number or a boolean. */
function jsonOf(query: ReadonlyMap<string, string>): Json {
  const json: Record<string, unknown> = Object.create(null) as Record<string, unknown>
  for (const [name, text] of query) {
    const isNumber = /^(0|[1-9][0-9]{0,15})$/.test(text) && name !== 'key'
    json[name] = isNumber ? Number(text) : text
    if (name !== 'key' && (text === 'true' || text === 'false')) json[name] = text === 'true'
  }
  return json
}

function strangerIn(names: readonly string[], known: readonly string[]): Problem | undefined {
  const stranger = names.find((name) => !known.includes(name))
  return stranger === undefined ? undefined : badRequest(`unknown field '${stranger.slice(0, 64)}'`)
}

/** `query`: the characters of its key are bytes already. */
function readCommon(
  json: Json,
  query?: ReadonlyMap<string, string>,
): { key: Buffer; database: number; level: Level | undefined } | Problem {
  const isRaw = query !== undefined && json.key_encoding === undefined
  const key = isRaw && query.has('key') ? Buffer.from(query.get('key')!, 'latin1') : readBytes(json, 'key')
  if (isProblem(key)) return key
  const database = readCount(json, 'database')
  if (isProblem(database)) return database
  if (database > DATABASE_MAX) return badRequest(`database must be at most ${DATABASE_MAX}`)
  const { consistency } = json
  if (consistency === undefined) return { key, database, level: undefined }
  if (!LEVELS.includes(consistency)) return badRequest('consistency must be one, quorum or all')
  return { key, database, level: consistency as Level }
}

function readBytes(json: Json, name: string): Buffer | Problem {
  const text = json[name]
  const encoding = json[`${name}_encoding`] ?? 'utf8'
  if (text === undefined) return badRequest(`${name} is missing`)
  if (typeof text !== 'string') return badRequest(`${name} must be text`)
  if (!isEncoding(encoding)) return badRequest(`${name}_encoding must be utf8 or base64`)
  return decodeBytes(text, encoding) ?? badRequest(`${name} is not ${encoding}`)
}

function readCount(json: Json, name: string): number | Problem {
  const value = json[name] ?? 0
  return isCount(value) ? value : badRequest(`${name} must be a whole number`)
}

function readClaim(json: Json, name: string, otherwise: boolean): boolean | Problem {
  const value = json[name] ?? otherwise
  return typeof value === 'boolean' ? value : badRequest(`${name} must be true or false`)
}

function readStamp(json: Json): Stamp | undefined | Problem {
  const replicates = readClaim(json, 'replicate', true)
  if (isProblem(replicates)) return replicates
  const { term, version } = json
  const isStamped = version !== undefined || term !== undefined
  if (replicates) {
    return isStamped ? badRequest('the node chooses the version, unless replicate is false') : undefined
  }
  const isSound = isCount(version) && version > 0 && isCount(term) && term <= U32_MAX
  return isSound ? { version, term } : badRequest('a copy needs its version and term')
}
