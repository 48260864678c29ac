/**
 * The slow log view. SLOWLOG GET returns the slow requests of all nodes. `words` holds a request's arguments, and `us`
 * its duration in microseconds.
 */
import { run } from './api.js'
import { readable } from './bytes.js'
import { byId, showTable } from './dom.js'
import { milliseconds, time } from './format.js'

const ENTRIES = 128

const COLUMNS = {
  Time: ({ seconds }) => time(1000 * seconds),
  'Took ': ({ us }) => milliseconds(us / 1000),
  Request: ({ words }) => readable(words.join(' ')),
  Client: ({ address, name }) => readable(`${address} ${name}`),
}

let homeDatabase = 0

export function onDatabases(databases) {
  homeDatabase = databases[0]
}

export async function refresh() {
  const entries = await run(homeDatabase, 'SLOWLOG', 'GET', ENTRIES)
  const rows = entries.map(([id, seconds, us, words, address, name]) => ({
    id: `${id}`,
    seconds,
    us,
    words,
    address,
    name,
  }))
  showTable(byId('slow'), rows, COLUMNS, 'No slow requests.')
}
