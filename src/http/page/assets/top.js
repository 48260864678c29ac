/**
 * The top view: hot keys, largest keys, memory by prefix, and streams with their consumer groups.
 */
import { request, runAll } from './api.js'
import { readable } from './bytes.js'
import { byId, setText, showTable } from './dom.js'
import { bytes, counted, NONE, number, percent } from './format.js'
import { GROUP_COLUMNS, groupsOf } from './key.js'
import { openKey, openPattern } from './keys.js'
import { TYPES } from './types.js'

const ROWS = 10

const globOf = (raw) => `${raw.replace(/[*?[\\]/g, '\\$&')}*`
const withId = (row) => ({ id: `${row.database} ${row.keyBytes} ${row.key}`, ...row })

/** The report truncates long key names, so those link to a prefix search. */
function linkTo({ database, key, keyBytes }) {
  const text = (readable(key, 60) || '(empty name)') + (database === 0 ? '' : ` (database ${database})`)
  const run = () => {
    byId('database').value = database
    if (key.length === keyBytes) openKey(database, key)
    else openPattern(globOf(key))
  }
  return [{ text, run }]
}

const HOT = {
  Key: linkTo,
  Command: ({ command }) => command.toUpperCase().replace('|', ' '),
  'Calls per second ': ({ callsPerSecond }) => number(Math.ceil(callsPerSecond)),
  'Slow time ': ({ slowMsPerSecond: ms }) => (ms < 1 ? NONE : `${number(Math.round(ms))} ms per second`),
}
const LARGEST = {
  Key: linkTo,
  Type: ({ type }) => TYPES[type]?.name ?? type,
  'Memory ': (key) => bytes(key.bytes),
}

export async function refresh() {
  const { hot, keyCount, keysVisited, largest, prefixes, unresponsive, streams } =
    await request('cluster/top')
  const allBytes = prefixes.reduce((sum, prefix) => sum + prefix.bytes, 0)
  const visited = `${Math.floor((100 * keysVisited) / keyCount)} % of ${counted(keyCount, 'key')}`
  const isWalking = keysVisited < keyCount
  const source = isWalking ? `${visited} so far` : `all ${counted(keyCount, 'key')}`
  const notes = [
    ...(keysVisited > 0 ? [`The sizes come from ${source}.`] : []),
    ...unresponsive.map((name) => `${name} has not responded.`),
  ]
  const emptyText =
    isWalking || unresponsive.length > 0 ? 'No key has been measured yet.' : 'There are no keys.'
  setText(byId('top-note'), notes.join(' '))
  showTable(byId('hot'), hot.slice(0, ROWS).map(withId), HOT, 'No hot or slow keys.')
  showTable(byId('largest'), largest.slice(0, ROWS).map(withId), LARGEST, emptyText)
  const columns = {
    Prefix: ({ prefix }) =>
      prefix ? [{ text: `${readable(prefix)}*`, run: () => openPattern(globOf(prefix)) }] : 'All other keys',
    'Keys ': ({ keys }) => number(keys),
    'Memory ': (prefix) => bytes(prefix.bytes),
    'Share ': (prefix) => percent(prefix.bytes, allBytes),
  }
  const rows = prefixes.slice(0, ROWS).map((row) => ({ id: row.prefix, ...row }))
  showTable(byId('prefixes'), rows, columns, emptyText)
  await showStreams(streams.filter(({ key, keyBytes }) => key.length === keyBytes))
}

async function showStreams(streams) {
  const rows = []
  for (const database of new Set(streams.map((stream) => stream.database))) {
    const databaseStreams = streams.filter((stream) => stream.database === database)
    const replies = await runAll(
      database,
      databaseStreams.flatMap(({ key }) => [
        ['XLEN', key],
        ['XINFO', 'GROUPS', key],
      ]),
    )
    for (const [at, stream] of databaseStreams.entries()) {
      const [length, reply] = replies.slice(2 * at)
      // The stream is gone, or the user may not read it.
      if (length instanceof Error || reply instanceof Error) continue
      for (const group of reply.length > 0 ? groupsOf(reply) : [undefined])
        rows.push({ ...stream, id: `${withId(stream).id} ${group?.name}`, length, group })
    }
  }
  const groupColumns = Object.entries(GROUP_COLUMNS).map(([title, cellOf]) => [
    title,
    ({ group }) => (group ? cellOf(group) : NONE),
  ])
  const columns = {
    Stream: linkTo,
    'Entries ': ({ length }) => number(length),
    ...Object.fromEntries(groupColumns),
  }
  showTable(byId('streams'), rows, columns, 'No stream was found.')
}
