/**
 * The state other than keys that every node persists. raft-disk.ts adds the sections specific to mesh members.
 */
import { decodeEntries, encodeEntries } from '../mesh/services/catalogs/catalog-sync.ts'
import { decodeUpdate, encodeUpdate } from '../mesh/services/catalogs/ordered-catalog-sync.ts'
import { Catalog, type CatalogEntry } from '../redis/scripting/catalog.ts'
import { OrderedCatalog } from '../redis/scripting/ordered-catalog.ts'
import { ByteWriter } from '../store/byte-writer.ts'
import { DATABASE_COUNT } from '../store/entry.ts'
import type { Keyspace } from '../store/keyspace.ts'
import type { Section } from './operations.ts'

/** The logical-to-physical database map, one byte per database, followed by the last version as f64. */
export function databasesSection({ databaseMap, hlc }: Keyspace): Section {
  const written = Buffer.from(databaseMap)
  return {
    name: 'databases',
    get hasChanged() {
      for (let at = 0; at < DATABASE_COUNT; at++) if (written[at] !== databaseMap[at]) return true
      return false
    },
    write(out) {
      written.set(databaseMap)
      out.raw(written, 0, DATABASE_COUNT)
      out.f64(hlc.last)
    },
    read(input) {
      for (let at = 0; at < DATABASE_COUNT; at++) databaseMap[at] = input.u8() % DATABASE_COUNT
      hlc.observe(input.f64())
    },
    onLoaded: () => written.set(databaseMap),
  }
}

/**
 * The keys that have expired since the last record. Without it, a restart after the clock was set back would bring them back.
 * An expiry applies only to the version that it names, so its position in the log does not matter, and it needs no sync of its own.
 * Expiries beyond `bytesMax` are not logged: those keys still expire by their TTL after a restart.
 *
 *   { u8 database | f64 version | u32 term | u32 length | key }*
 */
export function expiriesSection(space: Keyspace, bytesMax: () => number): Section {
  const { entries } = space
  const pending = new ByteWriter()
  const onExpired = (ref: number): void => {
    const start = entries.keyStart(ref)
    const length = entries.keyLength(ref)
    if (pending.length + length >= bytesMax()) return
    pending.u8(entries.databaseOf(ref))
    pending.f64(entries.versionOf(ref))
    pending.u32(entries.termOf(ref))
    pending.sized(entries.keyBuffer(ref), start, start + length)
  }
  return {
    name: 'expiries',
    get hasChanged() {
      return pending.length > 0
    },
    write(out, isFull) {
      if (isFull) return
      out.raw(pending.bytes, 0, pending.length)
      pending.clear()
    },
    read(input) {
      while (!input.isAtEnd) {
        const [database, version, term] = [input.u8() % DATABASE_COUNT, input.f64(), input.u32()]
        input.sized()
        if (input.isBroken) return
        const ref = space.peek(database, input.bytes, input.start, input.stop)
        if (ref !== 0 && entries.versionOf(ref) === version && entries.termOf(ref) === term)
          space.removeUnstamped(ref, 'expired')
      }
    },
    onLoaded() {
      space.onExpired = onExpired
    },
  }
}

/** Persists the users or the function libraries as a series of updates (ordered-catalog-sync.ts). */
export function orderedCatalogSection(
  name: Section['name'],
  catalog: OrderedCatalog,
  onLoaded = () => {},
): Section {
  const stored = Object.assign(new OrderedCatalog(), { tombstonesMax: catalog.tombstonesMax })
  let written = catalog.position
  return {
    name,
    get hasChanged() {
      return written !== catalog.position
    },
    write(out, isFull) {
      const update = encodeUpdate(catalog.updateFrom(isFull ? undefined : written))
      out.sized(update, 0, update.length)
      if (!isFull) written = catalog.position
    },
    read(input) {
      input.sized()
      const update = decodeUpdate(input.bytes.subarray(input.start, input.stop))
      // A whole catalog may have a lower position, if the node has joined another mesh.
      if (update?.sinceIndex === 0) stored.replace(update.position, update.entries)
      else if (update !== undefined) stored.apply(update)
      else input.isBroken = true
    },
    onLoaded() {
      catalog.apply(stored.updateFrom(undefined))
      stored.clear()
      written = catalog.position
      onLoaded()
    },
  }
}

/** For catalogs whose entries are encoded differently on disk. */
export interface CatalogCodec {
  encode(entry: CatalogEntry): CatalogEntry
  /** Called for every stored entry, including superseded ones. */
  onRead(entry: CatalogEntry): void
  /** Returns undefined if the entry cannot be restored. */
  decode(entry: CatalogEntry): CatalogEntry | undefined
}

const IDENTITY_CODEC: CatalogCodec = { encode: (entry) => entry, onRead() {}, decode: (entry) => entry }

/**
 * Persists a catalog. The stored entries are merged with those from the node's configuration, as if a peer had sent
 * them.
 *
 *   u8 1 = discard earlier entries | f64 version of the last flush | entries (catalog-sync.ts)
 */
export function catalogSection(
  name: Section['name'],
  catalog: Catalog,
  onMerged: () => void,
  codec = IDENTITY_CODEC,
): Section {
  const emptyCatalog = (): Catalog => new Catalog({ onChanged() {} })
  let stored = emptyCatalog()
  let { changeCount, clearCount } = catalog
  return {
    name,
    get hasChanged() {
      return changeCount !== catalog.changeCount
    },
    write(out, isFull) {
      const isAll = isFull || clearCount !== catalog.clearCount
      const entries = encodeEntries(
        catalog.changedSince(isAll ? 0 : changeCount).map((entry) => codec.encode(entry)),
      )
      out.u8(isAll ? 1 : 0)
      out.f64(catalog.flushVersion)
      out.sized(entries, 0, entries.length)
      ;({ changeCount, clearCount } = catalog)
    },
    read(input) {
      if (input.u8() === 1) stored = emptyCatalog()
      stored.mergeFlush(input.f64())
      input.sized()
      const entries = decodeEntries(input.bytes.subarray(input.start, input.stop))
      input.isBroken ||= entries === undefined
      for (const entry of entries ?? []) {
        codec.onRead(entry)
        stored.merge(entry)
      }
    },
    onLoaded() {
      const hasConfiguredEntries = catalog.changedSince(0).length > 0
      const { bytesMax } = catalog
      // Restarting with a lower limit must not lose acknowledged entries.
      catalog.bytesMax = Number.POSITIVE_INFINITY
      catalog.mergeFlush(stored.flushVersion)
      for (const entry of stored.changedSince(0).flatMap((encoded) => codec.decode(encoded) ?? []))
        catalog.merge(entry)
      catalog.bytesMax = bytesMax
      changeCount = hasConfiguredEntries ? 0 : catalog.changeCount
      clearCount = catalog.clearCount
      if (stored.changeCount > 0) onMerged()
      stored = emptyCatalog()
    },
  }
}
