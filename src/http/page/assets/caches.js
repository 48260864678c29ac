/**
 * Renders the edge nodes of an Overview, and its members that have a reply cache (src/node/management/cache-reports.ts).
 */
import { byId, fill, setText, showList } from './dom.js'
import { bytes, counted, NONE, number, percent, rounded } from './format.js'

const ROWS_SHOWN = 100
const TONES = { fresh: 'good', expired: 'bad', bypassed: 'warn', 'no report': 'warn' }

export function showCaches({ cacheMisses, edgeNodes, nodes }) {
  const members = nodes
    .filter(({ stats, virtualNodes }) => virtualNodes > 0 && stats?.replyCache)
    .map(({ stats, id, name }) => ({ ...stats, id, name, kind: 'data node', isResponding: true }))
  const rows = [...members, ...edgeNodes.map((node) => ({ ...node, kind: 'edge node' }))]
  byId('caches-card').hidden = rows.length === 0
  showList(byId('caches'), 'cache', rows.slice(0, ROWS_SHOWN), showCache)
  const omittedCount = rows.length - ROWS_SHOWN
  setText(byId('caches-omitted'), omittedCount > 0 ? `And ${counted(omittedCount, 'more node')}.` : '')
  showMisses(cacheMisses)
}

function showMisses(counts) {
  byId('misses-card').hidden = counts.length === 0
  const rows = counts.map(({ explanation, keys, reads, reason }) => {
    return { id: `${reason} ${keys}`, keys, reason, explanation, reads: number(reads) }
  })
  showList(byId('misses'), 'miss', rows)
}

function showCache(row, { isResponding, kind, name, replyCache, roundTripMs }) {
  const state = isResponding ? (replyCache?.state ?? 'off') : 'no report'
  const proofAgeMs = isResponding ? replyCache?.proofAgeMs : null
  fill(row, {
    ...textsOf(replyCache),
    name,
    kind,
    state,
    roundTrip: roundTripMs === null ? NONE : rounded(roundTripMs),
    proofAge: typeof proofAgeMs === 'number' ? rounded(proofAgeMs) : NONE,
  })
  row.dataset.tone = TONES[state] ?? ''
}

function textsOf(cache) {
  if (cache === null) return { hitRatio: NONE, memory: NONE }
  const reads = cache.hits + cache.misses
  return {
    hitRatio: reads === 0 ? NONE : percent(cache.hits, reads),
    reads: `of ${counted(reads, 'read')}`,
    memory: bytes(cache.usedBytes),
    limit: `${percent(cache.usedBytes, cache.maxBytes)} of ${bytes(cache.maxBytes)}`,
    bound: `limit ${number(cache.maxStalenessMs)} ms`,
  }
}
