/**
 * Reports the memory a keyspace has obtained from the OS, which exceeds the size of its data. Includes tombstones,
 * which do not count toward maxmemory.
 */
import type { Keyspace } from '../keyspace.ts'
import { releaseAll } from '../reusable.ts'
import type { Arena } from './arena.ts'
import type { Pages } from './pages.ts'

export interface HeldMemory {
  /** Requested bytes: cells, regions of the index, long strings, objects. */
  readonly allocatedBytes: number
  /** Allocated bytes plus the unused remainder of their pages. */
  readonly activeBytes: number
  /** Active bytes plus free pages that are still committed. */
  readonly residentBytes: number
}

export function heldMemory(space: Keyspace): HeldMemory {
  const allocatedBytes = space.usedBytes() + (space.tombstones?.usedBytes() ?? 0)
  let activeBytes = allocatedBytes
  for (const { pages, usedBytes } of arenasOf(space))
    activeBytes += pages.allocatedCount * pages.pageBytes - usedBytes
  let residentBytes = activeBytes
  for (const { pageBytes, allocatedCount, touchedCount } of pagesOf(space))
    residentBytes += (touchedCount - allocatedCount) * pageBytes
  return { allocatedBytes, activeBytes, residentBytes }
}

/** All memory outside the V8 heap that the store has reserved, touched or not. */
export function reservedBytes(space: Keyspace): number {
  const { entries, tombstones } = space
  const shared = entries.outOfLine.pages
  let bytes =
    entries.outsideBytes - shared.allocatedCount * shared.pageBytes + (tombstones?.entries.outsideBytes ?? 0)
  for (const pages of pagesOf(space)) bytes += pages.reservedBytes
  return bytes
}

/** Releases segments that have stayed empty since the last call. Call only between commands. */
export function dropIdleSegments(space: Keyspace): void {
  releaseAll()
  for (const pages of pagesOf(space)) pages.dropIdle()
}

/** Releases all empty segments now. Call only between commands. */
export function dropEmptySegments(space: Keyspace): void {
  // The first call finds idle segments, the second one releases them.
  for (let pass = 0; pass < 2; pass++) dropIdleSegments(space)
}

function arenasOf({ arena, index, tombstones }: Keyspace): readonly Arena[] {
  return tombstones === null ? [arena, index.arena] : [arena, index.arena, tombstones.arena]
}

function pagesOf(space: Keyspace): readonly Pages[] {
  return [...arenasOf(space).map(({ pages }) => pages), space.entries.outOfLine.pages]
}
