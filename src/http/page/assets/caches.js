/**
 * Renders the edge nodes of an Overview, and its members that have a reply cache (src/mesh/management/cache-reports.ts).
 */
import { byId, fill, setText, showList } from './dom.js'
import { bytes, counted, NONE, number, percent, rounded } from './format.js'

const ROWS_SHOWN = 100
const MISSES_SHOWN = 8
const TONES = { fresh: 'good', expired: 'bad', bypassed: 'warn', 'no report': 'warn' }

export function showCaches({ edgeNodes, nodes }) {
  const members = nodes
    .filter(({ stats, virtualNodes }) => virtualNodes > 0 && stats?.replyCache)
    .map(({ stats, id, name }) => ({ ...stats, id, name, kind: 'data node', isResponding: true }))
  const rows = [...members, ...edgeNodes.map((node) => ({ ...node, kind: 'edge node' }))]
  byId('caches-card').hidden = rows.length === 0
  showList(byId('caches'), 'cache', rows.slice(0, ROWS_SHOWN), showCache)
  const omittedCount = rows.length - ROWS_SHOWN
  setText(byId('caches-omitted'), omittedCount > 0 ? `And ${counted(omittedCount, 'more node')}.` : '')
  showMisses(rows.flatMap(({ replyCache }) => replyCache?.missReasons ?? []))
}

/** The same texts as in src/stats/miss-reasons.ts. */
const EXPLANATIONS = {
  cold: 'the reply was not cached yet',
  invalidated: 'the key or field had changed',
  expired: 'the key or field had expired',
  evicted: 'the cache is full (raise reply-cache-size)',
  unconfirmed: 'the primary had not confirmed the cache in time (raise max-staleness)',
  queued: 'other requests of the connection were still open (use a connection pool)',
  uncacheable: 'the command or its reply cannot be cached, as with scripts',
  bypassed: 'the connection reads above level ONE or watches keys',
}

function showMisses(counts) {
  const sums = new Map()
  for (const { prefix, reads, reason } of counts) {
    const id = `${reason} ${prefix}`
    sums.set(id, { id, prefix, reason, reads: reads + (sums.get(id)?.reads ?? 0) })
  }
  const largest = [...sums.values()].sort((a, b) => b.reads - a.reads).slice(0, MISSES_SHOWN)
  byId('misses-card').hidden = largest.length === 0
  showList(byId('misses'), 'miss', largest, (row, { prefix, reads, reason }) => {
    const keys = prefix === '' ? 'without a prefix' : prefix === '*' ? 'other keys' : `${prefix}*`
    fill(row, { keys, reason, explanation: EXPLANATIONS[reason], reads: number(reads) })
  })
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
