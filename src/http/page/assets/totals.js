/**
 * Renders mesh-wide stats, each with a chart of the one-hour history that the nodes keep.
 */
import { request } from './api.js'
import { byId, fill, setText, showList } from './dom.js'
import { bytes, counted, duration, milliseconds, NONE, number } from './format.js'

const POINT_MS = 10_000
const HOUR_MS = 3_600_000
const MINUTE_MS = 60_000

let points = []
let overview

export const sum = (items, name) => items.reduce((total, item) => total + item[name], 0)

export async function refresh() {
  // Refetch the last points, which may have been missing a slow node's data.
  const sinceMs = points.at(-3)?.atMs ?? 0
  const latest = (await request(`cluster/history?sinceMs=${sinceMs}`)).points
  const fromMs = (latest.at(-1)?.atMs ?? 0) - HOUR_MS
  points = [...points.filter(({ atMs }) => atMs < sinceMs && atMs >= fromMs), ...latest]
  if (overview !== undefined) showTotals(overview)
}

/** `of` extracts the charted value from a history point; NaN leaves a gap. */
function totalsOf({ atMs, nodes, keys, opsPerSecond, replicationFactor }) {
  const all = nodes.flatMap(({ stats }) => stats ?? [])
  const owners = nodes.flatMap(({ stats, totalSlots }) => (stats && totalSlots > 0 ? stats : []))
  const copies = counted(Math.min(replicationFactor, owners.length), 'copy', 'copies')
  const limit = owners.every(({ maxBytes }) => maxBytes > 0) ? sum(owners, 'maxBytes') : 0
  const p99 = Math.max(0, ...all.map(({ latency }) => latency?.p99Ms ?? 0))
  const minute = points.filter((point) => point.atMs >= atMs - MINUTE_MS)
  const reads = sum(minute, 'hits') + sum(minute, 'misses')
  const lastMinuteTotal = (id, name) => ({
    id,
    value: number(sum(minute, name)),
    note: 'in the last minute',
    of: (point) => point[name],
  })
  return [
    {
      id: 'Hit rate',
      value: reads ? `${((100 * sum(minute, 'hits')) / reads).toFixed(1)} %` : NONE,
      note: reads ? `of ${counted(reads, 'read')} in the last minute` : 'no reads in the last minute',
      of: ({ hits, misses }) => hits / (hits + misses),
      limit: 1,
    },
    { id: 'Operations', value: number(opsPerSecond), note: 'per second', of: (point) => point.operations },
    {
      id: 'Latency',
      value: p99 ? milliseconds(p99) : NONE,
      note: p99 ? 'p99, slowest node' : 'no recent requests',
      of: (point) => point.p99Ms,
    },
    lastMinuteTotal('Errors', 'errors'),
    { id: 'Keys', value: number(keys), note: `up to ${copies} each`, of: (point) => point.keys },
    {
      id: 'Memory',
      value: bytes(sum(owners, 'usedBytes')),
      note: limit ? `of ${bytes(limit)}` : 'on all nodes',
      of: (point) => point.usedBytes,
      limit,
    },
    lastMinuteTotal('Evictions', 'evictions'),
    { id: 'Clients', value: number(sum(all, 'clients')), note: 'on all nodes', of: (point) => point.clients },
  ]
}

export function showTotals(latest) {
  overview = latest
  // Skip the last point, which is incomplete and would look like a drop. Charts fill their width even in the first
  // hour.
  const shown = points.slice(0, -1)
  const spanMs = shown.length > 1 ? shown.at(-1).atMs - shown[0].atMs : 0
  setText(
    byId('span'),
    spanMs
      ? `The charts show the last ${duration((spanMs + POINT_MS) / 1000)}.`
      : 'The charts begin in a few seconds.',
  )
  showList(byId('totals'), 'total', totalsOf(latest), (card, { id, limit = 0, note, of, value }) => {
    fill(card, { label: id, value, note })
    const known = spanMs ? shown.filter((point) => !Number.isNaN(of(point))) : []
    const max = Math.max(limit, ...known.map(of)) || 1
    const xs = known.map(({ atMs }) => (60 * (atMs - shown[0].atMs)) / spanMs)
    const line = known.map((point, at) => `${xs[at]},${21 - (21 * of(point)) / max}`).join(' ')
    card.querySelector('polyline').setAttribute('points', line)
    card.querySelector('polygon').setAttribute('points', line && `${xs[0]},22 ${line} ${xs.at(-1)},22`)
  })
}
