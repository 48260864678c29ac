/**
 * Defines how the page measures, paginates and edits each value type. `on` runs a command on the key, as in `on('HDEL',
 * field)`. A page has `rows` of raw cells and `next`, the cursor of the following page.
 */
import { pairsOf } from './bytes.js'

export const TEXT_PAGE_BYTES = 4096
const CHANGED = 'the key was modified concurrently: close this dialog and reload the key'

/** Compare-and-set for a list element, which no command provides. */
const LIST_CAS_SCRIPT = `if redis.call('LINDEX', KEYS[1], ARGV[1]) ~= ARGV[2] then return false end
redis.call('LSET', KEYS[1], ARGV[1], ARGV[3])
return ARGV[4] and redis.call('LREM', KEYS[1], 1, ARGV[3]) or 1`

async function ifUnchanged(change) {
  if (!(await change)) throw new Error(`Nothing was done, because ${CHANGED}`)
}

const scanned = (command, rowsOf) => async (on, cursor, size) => {
  const [next, flat] = await on(command, cursor ?? 0, 'COUNT', size)
  return { rows: rowsOf(flat).sort(), next: next === '0' ? undefined : next }
}

const ranged = (read) => async (on, cursor, size, count) => {
  const start = cursor ?? 0
  return {
    rows: await read(on, start, start + size - 1),
    next: start + size < count ? start + size : undefined,
  }
}

/** Types with `text` are shown as a single string. The others have `columns`, of which the second is editable. */
export const TYPES = {
  string: {
    unit: ['byte'],
    count: (on) => on('STRLEN'),
    text: (on, start, end) => on('GETRANGE', start, end - 1),
    write: (on, value, old) => ifUnchanged(on('SET', value, 'IFEQ', old, 'KEEPTTL')),
  },
  'ReJSON-RL': {
    name: 'JSON',
    unit: ['byte'],
    count: async (on) => (await on('JSON.GET')).length,
    text: async (on, start, end) => (await on('JSON.GET')).slice(start, end),
    write: (on, value) => on('JSON.SET', '$', value),
  },
  list: {
    unit: ['element'],
    count: (on) => on('LLEN'),
    columns: ['Index', 'Element'],
    read: ranged(async (on, start, end) =>
      (await on('LRANGE', start, end)).map((one, at) => [`${start + at}`, one]),
    ),
    add: { fields: ['Element'], run: (on, element) => on('RPUSH', element) },
    edit: (on, row, element) => ifUnchanged(on(['EVAL', LIST_CAS_SCRIPT, 1], ...row, element)),
    remove: (on, row) => ifUnchanged(on(['EVAL', LIST_CAS_SCRIPT, 1], ...row, `removed ${Math.random()}`, 1)),
  },
  set: {
    unit: ['member'],
    count: (on) => on('SCARD'),
    columns: ['Member'],
    read: scanned('SSCAN', (members) => members.map((member) => [member])),
    add: { fields: ['Member'], run: (on, member) => on('SADD', member) },
    remove: (on, [member]) => on('SREM', member),
  },
  hash: {
    unit: ['field'],
    count: (on) => on('HLEN'),
    columns: ['Field', 'Value'],
    read: scanned('HSCAN', pairsOf),
    add: { fields: ['Field', 'Value'], run: (on, field, value) => on('HSET', field, value) },
    edit: (on, [field], value) => ifUnchanged(on('HSETEX', 'FXX', 'KEEPTTL', 'FIELDS', 1, field, value)),
    remove: (on, [field]) => on('HDEL', field),
  },
  zset: {
    name: 'sorted set',
    unit: ['member'],
    count: (on) => on('ZCARD'),
    columns: ['Member', 'Score'],
    read: ranged(async (on, start, end) => pairsOf(await on('ZRANGE', start, end, 'WITHSCORES'))),
    add: { fields: ['Member', 'Score'], run: (on, member, score) => on('ZADD', score, member) },
    edit: (on, [member], score) => on('ZADD', 'XX', score, member),
    remove: (on, [member]) => on('ZREM', member),
  },
  stream: {
    unit: ['entry', 'entries'],
    count: (on) => on('XLEN'),
    columns: ['Id', 'Fields'],
    // Newest entries first, since those are usually the ones of interest.
    read: async (on, cursor, size) => {
      const entries = await on('XREVRANGE', cursor ?? '+', '-', 'COUNT', size + 1)
      const textOf = (flat) =>
        pairsOf(flat)
          .map((pair) => pair.join(': '))
          .join(', ')
      return {
        rows: entries.slice(0, size).map(([id, flat]) => [id, textOf(flat)]),
        next: entries[size]?.[0],
      }
    },
    add: { fields: ['Field', 'Value'], run: (on, field, value) => on('XADD', '*', field, value) },
    remove: (on, [id]) => on('XDEL', id),
  },
}
