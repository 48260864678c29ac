/**
 * Merges the nodes' top-key reports and one-hour histories into mesh-wide reports.
 */
import { COUNTERS, type HistoryPoint } from '../../redis/stats/history.ts'
import { costOf, identityOf } from '../../redis/stats/hot-keys.ts'
import { SLOT_COUNT } from '../../store/index/hash-slot.ts'
import { LISTED_MAX } from './key-sizes.ts'
import { outputOf, type Replies } from './management.ts'
import type { Member, Top } from './reports.ts'

/** Merges items with the same id, summing the named fields and taking the rest from the first item. */
function sumById<Item extends Record<Name, number>, Name extends string>(
  items: readonly Item[],
  idOf: (item: Item) => string | number,
  names: readonly Name[],
): Item[] {
  const byId = new Map<string | number, Item>()
  for (const item of items) {
    const existing = byId.get(idOf(item))
    const sums = existing && Object.fromEntries(names.map((name) => [name, existing[name] + item[name]]))
    byId.set(idOf(item), { ...(existing ?? item), ...sums })
  }
  return [...byId.values()]
}

function highest<Item>(items: readonly Item[], weightOf: (item: Item) => number): Item[] {
  return items.toSorted((a, b) => weightOf(b) - weightOf(a)).slice(0, LISTED_MAX)
}

export function topOf(members: readonly Member[], replies: Replies<'top'>): Top {
  const reports = members.flatMap(({ id }) => outputOf(replies.get(id)) ?? [])
  const sizes = reports.map((report) => report.sizes)
  // Replicas serve reads too, so several nodes may report one key.
  const hot = sumById(
    reports.flatMap((report) => report.hot).sort((a, b) => b.slowMsPerSecond - a.slowMsPerSecond),
    identityOf,
    ['callsPerSecond', 'slowMsPerSecond'],
  )
  const prefixes = sumById(
    sizes.flatMap((size) => size.prefixes),
    ({ prefix }) => prefix,
    ['keys', 'bytes'],
  )
  const bytesOf = ({ bytes }: { bytes: number }): number => bytes
  const largestOf = (list: 'largest' | 'streams') =>
    highest(
      sizes.flatMap((size) => size[list]),
      bytesOf,
    )
  return {
    hot: highest(hot, costOf),
    largest: largestOf('largest'),
    streams: largestOf('streams'),
    prefixes: highest(prefixes, bytesOf),
    keyCount: sizes.reduce((sum, { keyCount }) => sum + keyCount, 0),
    keysVisited: sizes.reduce((sum, { keysVisited }) => sum + keysVisited, 0),
    unresponsive: members.flatMap(({ id, name }) => (outputOf(replies.get(id)) === undefined ? name : [])),
  }
}

/** A restarted node has no old points, so the key count is extrapolated from the slots of the nodes that do. */
export function historyOf(members: readonly Member[], replies: Replies<'history'>): HistoryPoint[] {
  const all = members.flatMap(({ id, totalSlots }) =>
    (outputOf(replies.get(id))?.points ?? []).map((point) => ({ ...point, totalSlots })),
  )
  const slowestFirst = all.sort((a, b) => b.p99Ms - a.p99Ms)
  return sumById(slowestFirst, ({ atMs }) => atMs, [
    ...COUNTERS,
    'keys',
    'clients',
    'usedBytes',
    'totalSlots',
  ])
    .map(({ keys, totalSlots, ...point }) => {
      return { ...point, keys: Math.round((keys * SLOT_COUNT) / (totalSlots || SLOT_COUNT)) }
    })
    .sort((a, b) => a.atMs - b.atMs)
}
