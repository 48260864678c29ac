/**
 * Data digest [Rule]: DEBUG DIGEST and DIGEST-VALUE: a fingerprint of keys and values, computed as in Redis. Equal data
 * has equal digests in both servers, whatever the insertion order or the encoding. Order counts within lists and streams;
 * everything unordered is combined by XOR.
 */
import { createHash } from 'node:crypto'
import { formatDouble } from '../../../resp/index.ts'
import { eachElement } from '../../store/collections/elements.ts'
import {
  DATABASE_COUNT,
  TYPE_HASH,
  TYPE_LIST,
  TYPE_SET,
  TYPE_SORTED_SET,
  TYPE_STREAM,
} from '../../store/entry.ts'
import { SLOT_COUNT } from '../../store/index/hash-slot.ts'
import type { Keyspace } from '../../store/keyspace.ts'
import { ListCursor, listLength } from '../../store/lists/list.ts'
import { streamOf } from '../../store/streams/stream.ts'
import { StreamCursor } from '../../store/streams/stream-cursor.ts'
import { LOWEST_ID } from '../../store/streams/stream-id.ts'
import { eachMember, sourceOf } from '../sorted-sets/sorted-set-sources.ts'

const DIGEST_BYTES = 20
const EXPIRES = Buffer.from('!!expire!!', 'latin1')

export function digestOfAll(space: Keyspace): string {
  const total = Buffer.alloc(DIGEST_BYTES)
  for (let database = 0; database < DATABASE_COUNT; database++) {
    const physical = space.databaseMap[database]!
    if (space.keyCount[physical] === 0) continue
    mix(total, bigEndian(database))
    for (let slot = 0; slot < SLOT_COUNT; slot++) {
      space.index.each(slot, (_hash, ref) => {
        if (space.entries.databaseOf(ref) === physical) fold(total, digestOfEntry(space, ref))
      })
    }
  }
  return total.toString('hex')
}

/** The digest of the value, its type and whether it expires. All zeros if the key does not exist. */
export function digestOfValue(space: Keyspace, ref: number): string {
  const digest = Buffer.alloc(DIGEST_BYTES)
  if (ref !== 0) mixValue(digest, space, ref)
  return digest.toString('hex')
}

function digestOfEntry(space: Keyspace, ref: number): Buffer {
  const digest = Buffer.alloc(DIGEST_BYTES)
  const start = space.entries.keyStart(ref)
  mix(digest, space.entries.keyBuffer(ref).subarray(start, start + space.entries.keyLength(ref)))
  mixValue(digest, space, ref)
  return digest
}

function mixValue(digest: Buffer, space: Keyspace, ref: number): void {
  const type = space.entries.typeOf(ref)
  mix(digest, bigEndian(type))
  if (type === TYPE_LIST) mixList(digest, space, ref)
  else if (type === TYPE_SET)
    eachElement(space, ref, (bytes, start, end) => fold(digest, bytes.subarray(start, end)))
  else if (type === TYPE_SORTED_SET) mixSortedSet(digest, space, ref)
  else if (type === TYPE_STREAM) mixStream(digest, space, ref)
  else if (type === TYPE_HASH) {
    eachElement(space, ref, (bytes, fieldStart, fieldEnd, valueStart, valueEnd) => {
      foldPair(digest, bytes.subarray(fieldStart, fieldEnd), bytes.subarray(valueStart, valueEnd))
    })
  } else {
    const start = space.entries.valueStart(ref)
    mix(digest, space.entries.valueBuffer(ref).subarray(start, start + space.entries.valueLength(ref)))
  }
  if (space.entries.expiryOf(ref) !== 0) fold(digest, EXPIRES)
}

function mixList(digest: Buffer, space: Keyspace, ref: number): void {
  const cursor = new ListCursor()
  const count = listLength(space, ref)
  for (let i = 0; i < count; i++) {
    if (i === 0) cursor.seek(space, ref, 0)
    else cursor.next()
    mix(digest, cursor.buffer.subarray(cursor.start, cursor.end))
  }
}

/** As in Redis, consumer groups do not count. */
function mixStream(digest: Buffer, space: Keyspace, ref: number): void {
  const { nodes } = streamOf(space, ref)
  const cursor = new StreamCursor()
  for (let has = cursor.seekUp(nodes, LOWEST_ID); has; has = cursor.next(nodes)) {
    mix(digest, Buffer.from(cursor.id.toString().replace('-', '.'), 'latin1'))
    const count = cursor.openPairs() * 2
    for (let i = 0; i < count; i++) mix(digest, cursor.wordAt(i).word())
  }
}

function mixSortedSet(digest: Buffer, space: Keyspace, ref: number): void {
  eachMember(space, sourceOf(space, ref)!, (score, bytes, start, end) => {
    foldPair(digest, bytes.subarray(start, end), Buffer.from(formatDouble(score), 'latin1'))
  })
}

function foldPair(digest: Buffer, first: Uint8Array, second: Uint8Array): void {
  const pair = Buffer.alloc(DIGEST_BYTES)
  mix(pair, first)
  mix(pair, second)
  fold(digest, pair)
}

/** Adds bytes whose order does not matter. */
function fold(digest: Buffer, bytes: Uint8Array): void {
  const hash = createHash('sha1').update(bytes).digest()
  for (let i = 0; i < DIGEST_BYTES; i++) digest[i]! ^= hash[i]!
}

/** Adds bytes whose order matters. */
function mix(digest: Buffer, bytes: Uint8Array): void {
  fold(digest, bytes)
  createHash('sha1').update(digest).digest().copy(digest)
}

function bigEndian(number: number): Buffer {
  const bytes = Buffer.alloc(4)
  bytes.writeUInt32BE(number)
  return bytes
}
