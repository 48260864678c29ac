/**
 * Key page [Rule]: lists the keys of this node with their versions, a page at a time. A page visits a limited number of entries
 * and shows a limited part of each key. The cursor is a slot and a hash, so a key that exists all the time is listed once.
 */
import { Buffer } from 'node:buffer'
import { between, count, listOf, object, oneOf, text, type ValueOf } from '../../mesh/management/schema.ts'
import { TYPE_NAMES } from '../../store/entry.ts'
import { SLOT_COUNT } from '../../store/index/hash-slot.ts'
import type { Keyspace } from '../../store/keyspace.ts'
import { encodeBytes } from '../json-bytes.ts'

const HASHES = 2 ** 32
const VISITS_MAX = 5000
/** A walk that stops inside a slot has a cost of its own, however few entries it returns. */
const VISITS_PER_WALK_MIN = 100
const KEY_BYTES_MAX = 1024

export const KEY_QUERY = object(
  {},
  {
    cursor: between(0, SLOT_COUNT * HASHES - 1, 'nextCursor of the page before. Default: 0.'),
    limit: between(1, 1000, 'About how many keys a page may have. Default: 100.'),
    prefix: text('Only keys that begin with these bytes.'),
    slot: between(0, SLOT_COUNT - 1, 'Only keys of this slot.'),
  },
)

const LISTED_KEY = object({
  key: text(`At most its first ${KEY_BYTES_MAX} bytes.`),
  keyEncoding: oneOf(['utf8', 'base64']),
  keyBytes: count(),
  database: count(),
  slot: count(),
  type: text(),
  version: count(),
  term: count(),
  expiresAtMs: count('0: never.'),
})

export const KEY_PAGE = object({
  keys: listOf(LISTED_KEY, 'May be empty although more pages follow.'),
  nextCursor: count('0: this is the last page.'),
})

export function keyPageOf(
  space: Keyspace,
  query: ValueOf<typeof KEY_QUERY>,
  nowMs: number,
): ValueOf<typeof KEY_PAGE> {
  const { limit = 100 } = query
  const prefix = Buffer.from(query.prefix ?? '', 'latin1')
  const end = (query.slot === undefined ? SLOT_COUNT : query.slot + 1) * HASHES
  const keys: ValueOf<typeof LISTED_KEY>[] = []
  let cursor = Math.max(query.cursor ?? 0, (query.slot ?? 0) * HASHES)
  for (let visits = 0; cursor < end && keys.length < limit && visits < VISITS_MAX; ) {
    const slot = Math.floor(cursor / HASHES)
    const refs: number[] = []
    const wanted = limit - keys.length
    const hash = space.index.countOf(slot) === 0 ? 0 : space.index.walk(slot, cursor % HASHES, wanted, refs)
    cursor = slot * HASHES + (hash || HASHES)
    visits += hash === 0 ? refs.length : Math.max(refs.length, VISITS_PER_WALK_MIN)
    for (const ref of refs) {
      const expiresAtMs = space.entries.expiryOf(ref)
      if (expiresAtMs !== 0 && expiresAtMs <= nowMs) continue
      if (firstBytes(space, ref, prefix.length).equals(prefix)) keys.push(listedKey(space, ref, slot))
    }
  }
  return { keys, nextCursor: cursor < end ? cursor : 0 }
}

function firstBytes({ entries }: Keyspace, ref: number, lengthMax: number): Buffer {
  const { buffer, byteOffset } = entries.keyBuffer(ref)
  return Buffer.from(buffer, byteOffset + entries.keyStart(ref), Math.min(entries.keyLength(ref), lengthMax))
}

function listedKey(space: Keyspace, ref: number, slot: number): ValueOf<typeof LISTED_KEY> {
  const { entries } = space
  const { encoding, text: key } = encodeBytes(firstBytes(space, ref, KEY_BYTES_MAX))
  return {
    key,
    keyEncoding: encoding,
    keyBytes: entries.keyLength(ref),
    database: space.logicalDatabase(entries.databaseOf(ref)),
    slot,
    type: TYPE_NAMES[entries.typeOf(ref)]!,
    version: entries.versionOf(ref),
    term: entries.termOf(ref),
    expiresAtMs: entries.expiryOf(ref),
  }
}
