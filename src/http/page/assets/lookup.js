/** Lookup [Adapter]: shows the type, the expiry, the beginning of the value and the owners of one key in database 0. */
import { request } from './api.js'
import { byId, make } from './dom.js'
import { counted, duration, readable, sentence, time } from './format.js'

const STRING_BYTES = 1024
const ELEMENTS = 20
const ELEMENT_BYTES = 200
/** No command reads a part of an element. So a collection is not read if its elements are larger than this on average. */
const AVERAGE_BYTES_MAX = 32_768

const pairs = (flat) => flat.flatMap((name, i) => (i % 2 === 0 ? `${name}: ${flat[i + 1]}` : []))

/** For each type: the command that counts, what it counts, the command that reads the beginning, and its reply as lines. */
const TYPES = {
  string: { count: 'STRLEN', unit: ['byte'], read: ['GETRANGE', 0, STRING_BYTES], lines: (text) => [text] },
  list: { count: 'LLEN', unit: ['element'], read: ['LRANGE', 0, ELEMENTS - 1], lines: (all) => all },
  set: { count: 'SCARD', unit: ['member'], read: ['SRANDMEMBER', ELEMENTS], lines: (all) => all.sort() },
  hash: {
    count: 'HLEN',
    unit: ['field'],
    read: ['HRANDFIELD', ELEMENTS, 'WITHVALUES'],
    lines: (flat) => pairs(flat).sort(),
  },
  zset: { count: 'ZCARD', unit: ['member'], read: ['ZRANGE', 0, ELEMENTS - 1, 'WITHSCORES'], lines: pairs },
  stream: {
    count: 'XLEN',
    unit: ['entry', 'entries'],
    read: ['XRANGE', '-', '+', 'COUNT', ELEMENTS],
    lines: (entries) => entries.map(([id, fields]) => `${id} ${pairs(fields).join(', ')}`),
  },
}

const command = async (body, headers) => (await request('./', { body, headers })).result
const errorOf = ({ message }) => [make('p', { className: 'error' }, sentence(message))]

function decoded(reply, bytesMax) {
  if (Array.isArray(reply)) return reply.map((part) => decoded(part, bytesMax))
  const raw = atob(reply)
  const isCut = raw.length > bytesMax
  return readable(raw.slice(0, bytesMax), isCut) + (isCut ? '…' : '')
}

async function previewOf(key, type, count) {
  const isString = type === 'string'
  if (!isString && (await command(['MEMORY', 'USAGE', key])) > AVERAGE_BYTES_MAX * Math.max(count, ELEMENTS))
    return [make('p', {}, 'The elements are too large for a preview.')]
  const [name, ...rest] = TYPES[type].read
  const reply = await command([name, key, ...rest], { 'upstash-encoding': 'base64' })
  const lines = TYPES[type].lines(decoded(reply, isString ? STRING_BYTES : ELEMENT_BYTES))
  if (!isString && count > lines.length) lines.push(`… and ${counted(count - lines.length, 'other')}`)
  return [make('pre', { id: 'value', tabIndex: 0 }, lines.join('\n'))]
}

async function describeValue(key) {
  const [type, ttl] = await Promise.all([command(['TYPE', key]), command(['TTL', key])])
  if (type === 'none' || ttl === -2) return [make('p', {}, 'This key does not exist.')]
  const count = await command([TYPES[type].count, key])
  const facts = [
    type,
    counted(count, ...TYPES[type].unit),
    ttl < 0 ? 'never expires' : `expires in ${duration(ttl)}`,
  ]
  return [make('p', {}, facts.join(' · ')), ...(await previewOf(key, type, count).catch(errorOf))]
}

function copyText(copy) {
  if (copy === null) return 'no answer'
  if (copy.state === 'absent') return 'no copy'
  return `${copy.state === 'deleted' ? 'deleted' : 'written'} ${time(copy.writtenAtMs)}`
}

async function describeOwners(key) {
  const { slot, summary, owners } = await request(`dist/owners?key=${encodeURIComponent(key)}`)
  const rows = owners.map(({ name, role, copy }) =>
    make(
      'li',
      {},
      make('b', {}, name),
      make('span', {}, role),
      make('span', { className: 'muted' }, copyText(copy)),
    ),
  )
  return [make('p', {}, `Slot ${slot}: ${sentence(summary)}`), make('ol', { id: 'owners' }, ...rows)]
}

/** Each part appears when it arrives: the owners matter most when the value cannot be read. */
export function lookUp(key) {
  const parts = [describeValue, describeOwners].map((describe) => {
    // A later lookup removes the placeholder, so a late answer changes nothing.
    const placeholder = make('p', { className: 'muted waiting' }, 'Asking…')
    describe(key)
      .catch(errorOf)
      .then((elements) => placeholder.replaceWith(...elements))
    return placeholder
  })
  byId('found').replaceChildren(make('h3', {}, key), ...parts)
}
