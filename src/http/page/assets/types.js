/**
 * Defines how the page measures, paginates and edits each value type. `runOnKey` runs a command on the displayed key,
 * as in `runOnKey('HDEL', field)`. A page has `rows` of raw cells and `next`, the cursor of the following page.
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

const scanReader = (command, rowsOf) => async (runOnKey, cursor, size) => {
  const [next, flat] = await runOnKey(command, cursor ?? 0, 'COUNT', size)
  return { rows: rowsOf(flat).sort(), next: next === '0' ? undefined : next }
}

const rangeReader = (read) => async (runOnKey, cursor, size, count) => {
  const start = cursor ?? 0
  return {
    rows: await read(runOnKey, start, start + size - 1),
    next: start + size < count ? start + size : undefined,
  }
}

/** Types with `text` are shown as a single string. The others have `columns`, of which the second is editable. */
export const TYPES = {
  string: {
    unit: ['byte'],
    count: (runOnKey) => runOnKey('STRLEN'),
    text: (runOnKey, start, end) => runOnKey('GETRANGE', start, end - 1),
    write: (runOnKey, value, old) => ifUnchanged(runOnKey('SET', value, 'IFEQ', old, 'KEEPTTL')),
  },
  'ReJSON-RL': {
    name: 'JSON',
    unit: ['byte'],
    count: async (runOnKey) => (await runOnKey('JSON.GET')).length,
    text: async (runOnKey, start, end) => (await runOnKey('JSON.GET')).slice(start, end),
    write: (runOnKey, value) => runOnKey('JSON.SET', '$', value),
  },
  list: {
    unit: ['element'],
    count: (runOnKey) => runOnKey('LLEN'),
    columns: ['Index', 'Element'],
    read: rangeReader(async (runOnKey, start, end) =>
      (await runOnKey('LRANGE', start, end)).map((one, at) => [`${start + at}`, one]),
    ),
    add: { fields: ['Element'], run: (runOnKey, element) => runOnKey('RPUSH', element) },
    edit: (runOnKey, row, element) => ifUnchanged(runOnKey(['EVAL', LIST_CAS_SCRIPT, 1], ...row, element)),
    remove: (runOnKey, row) =>
      ifUnchanged(runOnKey(['EVAL', LIST_CAS_SCRIPT, 1], ...row, `removed ${Math.random()}`, 1)),
  },
  set: {
    unit: ['member'],
    count: (runOnKey) => runOnKey('SCARD'),
    columns: ['Member'],
    read: scanReader('SSCAN', (members) => members.map((member) => [member])),
    add: { fields: ['Member'], run: (runOnKey, member) => runOnKey('SADD', member) },
    remove: (runOnKey, [member]) => runOnKey('SREM', member),
  },
  hash: {
    unit: ['field'],
    count: (runOnKey) => runOnKey('HLEN'),
    columns: ['Field', 'Value'],
    read: scanReader('HSCAN', pairsOf),
    add: { fields: ['Field', 'Value'], run: (runOnKey, field, value) => runOnKey('HSET', field, value) },
    edit: (runOnKey, [field], value) =>
      ifUnchanged(runOnKey('HSETEX', 'FXX', 'KEEPTTL', 'FIELDS', 1, field, value)),
    remove: (runOnKey, [field]) => runOnKey('HDEL', field),
  },
  zset: {
    name: 'sorted set',
    unit: ['member'],
    count: (runOnKey) => runOnKey('ZCARD'),
    columns: ['Member', 'Score'],
    read: rangeReader(async (runOnKey, start, end) =>
      pairsOf(await runOnKey('ZRANGE', start, end, 'WITHSCORES')),
    ),
    add: { fields: ['Member', 'Score'], run: (runOnKey, member, score) => runOnKey('ZADD', score, member) },
    edit: (runOnKey, [member], score) => runOnKey('ZADD', 'XX', score, member),
    remove: (runOnKey, [member]) => runOnKey('ZREM', member),
  },
  stream: {
    unit: ['entry', 'entries'],
    count: (runOnKey) => runOnKey('XLEN'),
    columns: ['Id', 'Fields'],
    // Newest entries first, since those are usually the ones of interest.
    read: async (runOnKey, cursor, size) => {
      const entries = await runOnKey('XREVRANGE', cursor ?? '+', '-', 'COUNT', size + 1)
      const textOf = (flat) =>
        pairsOf(flat)
          .map((pair) => pair.join(': '))
          .join(', ')
      return {
        rows: entries.slice(0, size).map(([id, flat]) => [id, textOf(flat)]),
        next: entries[size]?.[0],
      }
    },
    add: { fields: ['Field', 'Value'], run: (runOnKey, field, value) => runOnKey('XADD', '*', field, value) },
    remove: (runOnKey, [id]) => runOnKey('XDEL', id),
  },
}
