/**
 * Encodes a whole entry, or the removal of a key, as a PUT or REMOVE effect without a base version (effect-log.ts). Syncs,
 * snapshots and the write-ahead log use these to store the state of a key, rather than a change of it.
 */
import type { ByteWriter } from '../byte-writer.ts'
import type { Entries } from '../entries.ts'
import { writeEntry } from '../entry-codec.ts'
import type { Keyspace } from '../keyspace.ts'
import { EFFECT_PUT, EFFECT_REMOVE, EffectHeader } from './effect-header.ts'
import { writePlainPut } from './effect-log.ts'

export function writeLiveEntry(space: Keyspace, ref: number, out: ByteWriter): void {
  const entries = space.entries
  const header = headerOf(EFFECT_PUT, entries.databaseOf(ref), entries.versionOf(ref), entries.termOf(ref))
  if (writePlainPut(space.arena, ref, header, out)) return
  const start = entries.keyStart(ref)
  header.write(out)
  out.sized(entries.keyBuffer(ref), start, start + entries.keyLength(ref))
  const lengthOffset = out.beginSized()
  writeEntry(space, ref, out)
  out.endSized(lengthOffset)
}

/** Writes a removal for an entry's key, at its current version. */
export function writeRemovalOf(entries: Entries, ref: number, out: ByteWriter): void {
  const start = entries.keyStart(ref)
  const end = start + entries.keyLength(ref)
  const [version, term] = [entries.versionOf(ref), entries.termOf(ref)]
  writeRemoval(entries.databaseOf(ref), entries.keyBuffer(ref), start, end, version, term, out)
}

export function writeRemoval(
  database: number,
  key: Uint8Array,
  start: number,
  end: number,
  version: number,
  term: number,
  out: ByteWriter,
): void {
  headerOf(EFFECT_REMOVE, database, version, term).write(out)
  out.sized(key, start, end)
}

/** Its base version stays 0, because these effects replace the whole key. */
const reusedHeader = new EffectHeader()

/** The result is valid until the next call. */
function headerOf(verb: number, database: number, version: number, term: number): EffectHeader {
  reusedHeader.verb = verb
  reusedHeader.database = database
  // Both have the key, and a PUT also has the value.
  reusedHeader.argumentCount = verb === EFFECT_PUT ? 2 : 1
  reusedHeader.version = version
  reusedHeader.term = term
  return reusedHeader
}
