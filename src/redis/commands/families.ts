/**
 * The registry of all command definitions, grouped by family. A new family must be added here.
 */

import { aclCommands } from './acl/acl.ts'
import { bitfieldCommands } from './bitmaps/bitfield.ts'
import { bitCommands } from './bitmaps/bits.ts'
import { clusterCommands } from './cluster/cluster.ts'
import { sentinelCommands } from './cluster/sentinel.ts'
import type { Command } from './command.ts'
import { clientCommands } from './connection/client.ts'
import { connectionCommands } from './connection/connection.ts'
import { monitorCommands } from './connection/monitor.ts'
import { geoCommands } from './geo/geo.ts'
import { hashCommands } from './hashes/hashes.ts'
import { hyperLogLogCommands } from './hyperloglogs/hyperloglogs.ts'
import { jsonCommands } from './json/json.ts'
import { keyCommands } from './keys/keys.ts'
import { listCommands } from './lists/lists.ts'
import { meshCommands } from './mesh/mesh.ts'
import { pubSubCommands } from './pubsub/pub-sub.ts'
import { evalCommands } from './scripting/eval.ts'
import { functionCommands } from './scripting/function.ts'
import { scriptCommands } from './scripting/script.ts'
import { serverCommands } from './server/server.ts'
import { setCommands } from './sets/sets.ts'
import { sortedSetCommands } from './sorted-sets/sorted-sets.ts'
import { streamCommands } from './streams/streams.ts'
import { stringCommands } from './strings/strings.ts'
import { transactionCommands } from './transactions/transactions.ts'

export const families: readonly (readonly Command[])[] = [
  stringCommands,
  bitCommands,
  bitfieldCommands,
  keyCommands,
  hashCommands,
  listCommands,
  setCommands,
  sortedSetCommands,
  streamCommands,
  hyperLogLogCommands,
  geoCommands,
  jsonCommands,
  pubSubCommands,
  transactionCommands,
  evalCommands,
  scriptCommands,
  functionCommands,
  connectionCommands,
  clientCommands,
  monitorCommands,
  clusterCommands,
  meshCommands,
  sentinelCommands,
  serverCommands,
  aclCommands,
]
