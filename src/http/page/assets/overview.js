/** Renders the totals, nodes and events of an Overview (src/node/management/reports.ts). */
import { showCaches } from './caches.js'
import { byId, fill, setText, showList } from './dom.js'
import { confirmDrain } from './drain.js'
import { showFailover } from './failover.js'
import { bytes, counted, duration, hostnameOf, NONE, number, percent, rounded, time } from './format.js'
import { showTotals, sum } from './totals.js'

const SLOTS = 16_384
const EVENTS_SHOWN = 12
const NEARLY_FULL = 0.8
const COLORS = ['#3563d4', '#0b7a80', '#7d4fcc', '#a83f88', '#52657f', '#1a6fa3']
/** All other states are warnings. */
const TONES = {
  ok: 'good',
  serving: 'good',
  left: '',
  down: 'bad',
  unreachable: 'bad',
  lost: 'bad',
  'no quorum': 'bad',
  'not ready': 'bad',
}
const NOT_DRAINABLE = ['draining', 'left', 'unreachable', 'lost']

let colors = new Map()

export function showOverview(overview) {
  byId('summary').dataset.tone = TONES[overview.state] ?? 'warn'
  setText(byId('summary'), [overview.summary, ...overview.problems.map(({ advice }) => advice)].join(' '))
  showTotals(overview)
  assignColors(overview.nodes)
  showShares(overview.nodes)
  showFailover(overview)
  showCaches(overview)
  const hadFocus = byId('nodes').contains(document.activeElement)
  showList(byId('nodes'), 'node', overview.nodes, showNode)
  if (hadFocus && document.activeElement === document.body) byId('nodes-title').focus({ preventScroll: true })
  const events = overview.events.slice(0, EVENTS_SHOWN)
  showList(
    byId('events'),
    'event',
    events.map(({ atMs, text }, index) => ({ id: `${index}`, time: time(atMs), text })),
  )
}

/** A node keeps its color as others join and leave. */
function assignColors(nodes) {
  colors = new Map(nodes.map(({ id }) => [id, colors.get(id)]))
  for (const [index, { id }] of nodes.entries()) {
    if (colors.get(id)) continue
    const used = new Set(colors.values())
    colors.set(id, COLORS.find((color) => !used.has(color)) ?? COLORS[index % COLORS.length])
  }
}

function showShares(nodes) {
  const unserved = { id: '', name: 'not served', primarySlots: SLOTS - sum(nodes, 'primarySlots') }
  const shares = [...nodes, unserved].filter(({ primarySlots }) => primarySlots > 0)
  showList(byId('shares'), 'share', shares, (bar, share) => {
    fill(bar, share)
    bar.style.flexGrow = share.primarySlots
    bar.style.setProperty('--color', colors.get(share.id) ?? '#b92323')
  })
}

function activityOf({ disk, slotsImporting, slotsMigrating, hints, uptimeSeconds }) {
  if (disk?.loadedPercent < 100) return `${disk.loadedPercent} % of its disk loaded`
  if (slotsImporting > 0) return `${counted(slotsImporting, 'slot')} to fetch`
  if (slotsMigrating > 0) return `${counted(slotsMigrating, 'slot')} to hand over`
  return hints > 0 ? `${counted(hints, 'write')} to deliver` : `up for ${duration(uptimeSeconds)}`
}

function textsOf(stats) {
  if (stats === null) return { work: 'no report', memory: NONE, operations: NONE, p99: NONE }
  const { disk, usedBytes, protectedBytes, maxBytes, latency } = stats
  return {
    work: activityOf(stats),
    keysServed: counted(stats.keysServed, 'key'),
    keys: counted(stats.keys, 'key'),
    memory: bytes(usedBytes),
    limit: maxBytes > 0 ? `${percent(usedBytes, maxBytes)} of ${bytes(maxBytes)}` : 'no limit',
    protected: protectedBytes > 0 ? `${percent(protectedBytes, maxBytes || usedBytes)} protected` : '',
    disk: disk ? `${bytes(disk.usedBytes)} on disk` : '',
    operations: number(stats.opsPerSecond),
    clients: counted(stats.clients, 'client'),
    median: latency ? `median ${rounded(latency.p50Ms)}` : '',
    p99: latency ? rounded(latency.p99Ms) : NONE,
  }
}

function showNode(row, node) {
  const { name, state, stats, host } = node
  fill(row, {
    ...textsOf(stats),
    name,
    state,
    role: node.role ?? NONE,
    address: `${hostnameOf(host)}:${node.port || node.tlsPort}`,
    primarySlots: number(node.primarySlots),
    totalSlots: number(node.totalSlots),
  })
  row.dataset.tone = TONES[state] ?? 'warn'
  row.style.setProperty('--color', colors.get(node.id))
  const isNearlyFull = stats?.maxBytes > 0 && stats.usedBytes >= NEARLY_FULL * stats.maxBytes
  row.querySelector('[data-text=limit]').dataset.tone = isNearlyFull ? 'warn' : ''
  const button = row.querySelector('button')
  const isDisabled = NOT_DRAINABLE.includes(state)
  button.setAttribute('aria-label', `Drain ${name}`)
  // A button with `disabled` would lose the focus.
  button.setAttribute('aria-disabled', isDisabled)
  button.onclick = isDisabled ? null : () => confirmDrain(node)
}
