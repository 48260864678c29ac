/*
 * Runs the single-node conformance scripts against a mesh, through a node that owns no keys. They run twice: with two
 * other nodes that are each the primary for half of the keys, and with one primary for all keys, so that transactions
 * and multi-key blocking commands are not refused. Every request that a mesh refuses or handles differently is listed
 * here.
 */

import assert from 'node:assert/strict'
import test from 'node:test'
import { type Subject, startBrokeredSubject, startShardedSubject } from '../../support/mesh-subject.ts'
import { hasRealRedis, startRealCluster } from '../../support/real-redis.ts'
import { conformance } from './runner.ts'
import { type Case, mergeCases } from './script.ts'
import { cases as acl } from './scripts/acl.ts'
import { cases as arity } from './scripts/arity.ts'
import { cases as binary } from './scripts/binary.ts'
import { cases as bits } from './scripts/bits.ts'
import { cases as blocking } from './scripts/blocking.ts'
import { cases as cluster } from './scripts/cluster.ts'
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
import { cases as pubSub } from './scripts/pub-sub.ts'
import { cases as scripting } from './scripts/scripting.ts'
import { cases as server } from './scripts/server.ts'
import { cases as sets } from './scripts/sets.ts'
import { cases as sortedSetRanges } from './scripts/sorted-set-ranges.ts'
import { cases as sortedSets } from './scripts/sorted-sets.ts'
import { cases as streams } from './scripts/streams.ts'
import { cases as strings } from './scripts/strings.ts'
import { cases as transactions } from './scripts/transactions.ts'
import { cases as wrongTypes } from './scripts/wrong-types.ts'

/** Requests that need atomic access to keys in multiple slots are refused with -CROSSSLOT, as in Redis Cluster. */
const REFUSED = [
  'BITOP',
  'BLMOVE',
  'BLMPOP',
  'BLPOP',
  'BRPOP',
  'BRPOPLPUSH',
  'BZMPOP',
  'COPY',
  'GEORADIUS',
  'GEORADIUSBYMEMBER',
  'GEOSEARCHSTORE',
  'LMOVE',
  'LMPOP',
  'MSETNX',
  'PFMERGE',
  'RENAME',
  'RENAMENX',
  'RPOPLPUSH',
  'SDIFFSTORE',
  'SINTERSTORE',
  'SMOVE',
  'SORT',
  'SUNIONSTORE',
  'ZDIFFSTORE',
  'ZINTERSTORE',
  'ZMPOP',
  'ZRANGESTORE',
  'ZUNIONSTORE',
  // A queued request has already been replied to, so MULTI only accepts keys from one slot.
  'MULTI',
]

/** Cases that differ in a mesh, each with its reason. */
const DIFFERENT: readonly (readonly [pattern: RegExp, why: string])[] = [
  [/^on one node,/, 'the case is about one process'],
  [
    /WAIT (answers at once without|without) replicas/,
    'WAIT counts the owners that have confirmed the writes',
  ],
  [/introspection|DEBUG (has the parts|DIGEST)/, 'DEBUG tells of the node it is asked of'],
  [
    /INFO (counts|keyspace)|SLOWLOG shortens|LATENCY answers/,
    'INFO tells of the keys of one node, and the nodes that run the requests have their own settings for slow ones',
  ],
  [
    /WATCH ignores changes of consumer/,
    'WATCH compares versions, and each change of a group makes a new one',
  ],
  [
    /inside a transaction when memory is full/,
    'the coordinator does not know whether the primary that runs EXEC has memory left',
  ],
]

/**
 * Without replicas there are no tombstones, so a watched key that was created and deleted appears never to have
 * existed.
 */
const WITHOUT_COPIES = /WATCH notices what a woken client took/

/**
 * Cases that depend on the node's own share of the cluster. test/system/redis-clients/cluster-clients.test.ts checks their reply
 * structure.
 */
const NODE_SPECIFIC_CASES =
  /INFO, NODES, SLOTS|the mode is|KEYSINSLOT|still lies|FAILOVER and RESET|in a transaction/

/** SWAPDB is refused in sharded mode, as in Redis Cluster. */
function isSupported({ run }: Case): boolean {
  return !JSON.stringify(run).includes('SWAPDB')
}

function casesOf(families: Readonly<Record<string, readonly Case[]>>): Case[] {
  return Object.entries(families).flatMap(([family, cases]) => {
    const alike = cases.filter(({ name }) => !DIFFERENT.some(([pattern]) => pattern.test(name)))
    return alike.filter(isSupported).map((one): Case => ({ ...one, name: `${family}: ${one.name}` }))
  })
}

const refused = new Set<string>()
let divided: Promise<Subject> | undefined
const startDivided = (flags: readonly string[]): Promise<Subject> => {
  divided ??= startShardedSubject(flags)
  return divided
}

conformance(
  'through a mesh that divides the keys',
  [
    mergeCases('arity', arity),
    mergeCases('commands', commands),
    ...casesOf({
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
      'keyspace events': keyspaceEvents,
      lists,
      'pub/sub': pubSub,
      scripting,
      server,
      sets,
      'sorted set ranges': sortedSetRanges,
      'sorted sets': sortedSets,
      streams,
      strings,
      'wrong types': wrongTypes,
    }),
  ],
  {
    startOurs: startDivided,
    expectedDifference: { error: /^CROSSSLOT /, onMatch: (command) => refused.add(command) },
  },
)
conformance(
  'through a mesh: cluster',
  cluster.filter(({ name }) => !NODE_SPECIFIC_CASES.test(name)),
  { startOracle: startRealCluster, startOurs: startDivided },
)
conformance(
  'through a mesh that passes all keys on',
  casesOf({ transactions, blocking, acl }).filter(({ name }) => !WITHOUT_COPIES.test(name)),
  { startOurs: startBrokeredSubject },
)

test('the requests refused because of keys on several nodes are exactly those listed here', () => {
  if (hasRealRedis()) assert.deepEqual([...refused].sort(), REFUSED.toSorted())
})
