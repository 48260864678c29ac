// The conformance cases in which a single-primary mesh must match a standalone redis-server 7.4.

import { mergeCases } from './script.ts'
import { cases as acl } from './scripts/acl.ts'
import { cases as arity } from './scripts/arity.ts'
import { cases as binary } from './scripts/binary.ts'
import { cases as bits } from './scripts/bits.ts'
import { cases as blocking } from './scripts/blocking.ts'
import { cases as commands } from './scripts/commands.ts'
import { cases as connection } from './scripts/connection.ts'
import { cases as dump } from './scripts/dump.ts'
import { cases as encodings } from './scripts/encodings.ts'
import { cases as functions } from './scripts/functions.ts'
import { cases as geo } from './scripts/geo.ts'
import { cases as hashes } from './scripts/hashes.ts'
import { cases as hyperloglogs } from './scripts/hyperloglogs.ts'
import { cases as keys } from './scripts/keys.ts'
import { cases as keyspaceEvents } from './scripts/keyspace-events.ts'
import { cases as lists } from './scripts/lists.ts'
import { cases as luaLanguage } from './scripts/lua-language.ts'
import { cases as luaLibraries } from './scripts/lua-libraries.ts'
import { cases as pubSub } from './scripts/pub-sub.ts'
import { cases as scripting } from './scripts/scripting.ts'
import { cases as server } from './scripts/server.ts'
import { cases as sets } from './scripts/sets.ts'
import { cases as sortedSetRanges } from './scripts/sorted-set-ranges.ts'
import { cases as sortedSets } from './scripts/sorted-sets.ts'
import { cases as streams } from './scripts/streams.ts'
import { cases as strings } from './scripts/strings.ts'
import { cases as tracking } from './scripts/tracking.ts'
import { cases as transactions } from './scripts/transactions.ts'
import { cases as wrongTypes } from './scripts/wrong-types.ts'

/**
 * These cases assume no replicas, like the reference redis-server. test/system/simulation/clients/single-primary.test.ts covers WAIT with
 * replicas.
 */
const WITHOUT_REPLICAS = /WAIT (answers at once without|without) replicas|no replica to fail over to/

const FAMILIES = {
  arity: [mergeCases('all', arity)],
  commands: [mergeCases('all', commands)],
  acl,
  binary,
  bits,
  blocking,
  connection,
  dump,
  encodings,
  functions,
  geo,
  hashes,
  hyperloglogs,
  keys,
  keyspaceEvents,
  lists,
  luaLanguage,
  luaLibraries,
  pubSub,
  scripting,
  server,
  sets,
  sortedSetRanges,
  sortedSets,
  streams,
  strings,
  tracking,
  transactions,
  wrongTypes,
}

export const SINGLE_PRIMARY_CASES = Object.entries(FAMILIES).flatMap(([family, cases]) =>
  cases
    .filter(({ name }) => !WITHOUT_REPLICAS.test(name) && !name.startsWith('on one node,'))
    .map((one) => ({ ...one, name: `${family}: ${one.name}` })),
)
