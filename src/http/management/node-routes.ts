/**
 * HTTP routes that report this node's local state: replication counters, hints, tombstones, Merkle tree, keys and
 * commands.
 */
import { Buffer } from 'node:buffer'
import { NODE_NAME } from '../../node/management/reports.ts'
import {
  between,
  count,
  listOf,
  number,
  object,
  oneOf,
  type Schema,
  text,
  type ValueOf,
} from '../../node/management/schema.ts'
import { TYPE_NAMES } from '../../store/entry.ts'
import { SLOT_COUNT } from '../../store/index/hash-slot.ts'
import type { Keyspace } from '../../store/keyspace.ts'
import type { Json } from '../item-json.ts'
import { encodeBytes } from '../json-bytes.ts'
import { selectableDatabases } from '../request-database.ts'
import { requiredAccess } from '../rest/command-batch.ts'
import { unknownNode } from './admin-routes.ts'
import { LEVEL_MAX, MerkleTree, nodeCount } from './merkle-tree.ts'
import { type DescribedRoute, operation } from './operation.ts'

const HASH_RANGE = 2 ** 32
const VISITS_MAX = 5000
/** A walk that stops inside a slot has a fixed cost, however few entries it returns. */
const VISITS_PER_WALK_MIN = 100
const KEY_BYTES_MAX = 1024

const KEY_QUERY = object(
  {},
  {
    cursor: between(0, SLOT_COUNT * HASH_RANGE - 1, 'nextCursor of the previous page. Default: 0.'),
    limit: between(1, 1000, 'Approximate page size in keys. Default: 100.'),
    prefix: text('Only keys that begin with these bytes.'),
    slot: between(0, SLOT_COUNT - 1, 'Only keys of this slot.'),
  },
)

const LISTED_KEY = object({
  key: text(`At most its first ${KEY_BYTES_MAX} bytes.`),
  keyEncoding: oneOf(['utf8', 'base64']),
  keyBytes: count(),
  database: count(),
  slot: count(),
  type: text(),
  version: count(),
  term: count(),
  expiresAtMs: count('0: never.'),
})

const KEY_PAGE = object({
  keys: listOf(LISTED_KEY, 'May be empty although more pages follow.'),
  nextCursor: count('0: this is the last page.'),
})

/**
 * Returns one page of this node's keys with their versions. The entries visited per page and the bytes shown per key
 * are bounded. The cursor is a slot and a hash, so a key that exists throughout the scan is listed exactly once.
 */
function keyPageOf(
  space: Keyspace,
  query: ValueOf<typeof KEY_QUERY>,
  nowMs: number,
): ValueOf<typeof KEY_PAGE> {
  const { limit = 100 } = query
  const prefix = Buffer.from(query.prefix ?? '', 'latin1')
  const end = (query.slot === undefined ? SLOT_COUNT : query.slot + 1) * HASH_RANGE
  const keys: ValueOf<typeof LISTED_KEY>[] = []
  let cursor = Math.max(query.cursor ?? 0, (query.slot ?? 0) * HASH_RANGE)
  for (let visits = 0; cursor < end && keys.length < limit && visits < VISITS_MAX;) {
    const slot = Math.floor(cursor / HASH_RANGE)
    const refs: number[] = []
    const wanted = limit - keys.length
    const hash =
      space.index.countOf(slot) === 0 ? 0 : space.index.walk(slot, cursor % HASH_RANGE, wanted, refs)
    cursor = slot * HASH_RANGE + (hash || HASH_RANGE)
    visits += hash === 0 ? refs.length : Math.max(refs.length, VISITS_PER_WALK_MIN)
    for (const ref of refs) {
      const expiresAtMs = space.entries.expiryOf(ref)
      if (expiresAtMs !== 0 && expiresAtMs <= nowMs) continue
      if (firstBytes(space, ref, prefix.length).equals(prefix)) keys.push(listedKey(space, ref, slot))
    }
  }
  return { keys, nextCursor: cursor < end ? cursor : 0 }
}

function firstBytes({ entries }: Keyspace, ref: number, lengthMax: number): Buffer {
  const { buffer, byteOffset } = entries.keyBuffer(ref)
  return Buffer.from(buffer, byteOffset + entries.keyStart(ref), Math.min(entries.keyLength(ref), lengthMax))
}

function listedKey(space: Keyspace, ref: number, slot: number): ValueOf<typeof LISTED_KEY> {
  const { entries } = space
  const { encoding, text: key } = encodeBytes(firstBytes(space, ref, KEY_BYTES_MAX))
  return {
    key,
    keyEncoding: encoding,
    keyBytes: entries.keyLength(ref),
    database: space.logicalDatabase(entries.databaseOf(ref)),
    slot,
    type: TYPE_NAMES[entries.typeOf(ref)]!,
    version: entries.versionOf(ref),
    term: entries.termOf(ref),
    expiresAtMs: entries.expiryOf(ref),
  }
}

const metrics = operation('GET', '/dist/metrics', 'read', {
  summary: 'The MESH INFO stats',
  output: { type: 'object', additionalProperties: { anyOf: [number(), text()] } } as Schema<Json>,
  run: ({ node }, _input, done) => done(Object.fromEntries(node.state.mesh.stats())),
})

const hints = operation('GET', '/dist/hints', 'read', {
  summary: 'The number of hints on this node for each unreachable owner',
  output: object({
    nodes: listOf(
      object({ ...NODE_NAME, count: count(), bytes: count(), oldestMs: count('Age of the oldest hint.') }),
    ),
  }),
  run: ({ mesh, node }, _input, done) => {
    const rows = node.state.mesh.hints()
    done({
      nodes: rows.map(({ nodeId: id, ...entry }) => ({ id, name: mesh!.eventLog.names.of(id), ...entry })),
    })
  },
})

const tombstones = operation('GET', '/dist/tombstones', 'read', {
  summary: 'The number of tombstones on this node',
  output: object({
    count: count(),
    bytes: count(),
    minAgeSeconds: count('tombstones-min-age'),
    added: count('Since startup, as are the next three fields.'),
    superseded: count('The key was written again.'),
    collected: count('Purged because of their age.'),
    dropped: count('Purged early because the limit was reached.'),
  }),
  run: ({ mesh, node }, _input, done) =>
    done({
      count: mesh?.tombstones.count ?? 0,
      bytes: mesh?.tombstones.usedBytes() ?? 0,
      minAgeSeconds: node.state.config.number('tombstones-min-age'),
      ...(mesh?.tombstones.counters ?? { added: 0, superseded: 0, collected: 0, dropped: 0 }),
    }),
})

const merkle = operation('GET', '/internal/merkle', 'read', {
  spansDatabases: true,
  summary: 'One level of the Merkle tree of this node',
  input: object(
    {},
    {
      peer: text('Name or id: only the slots that both nodes own. Default: all slots.'),
      level: between(0, LEVEL_MAX, '1, 32 or 1024 hashes. Default: 1.'),
    },
  ),
  output: object({
    slots: count('How many the tree covers.'),
    root: text(),
    slotsPerHash: count(),
    hashes: listOf(text()),
  }),
  run: ({ mesh, node }, { level = 1, peer }, done) => {
    const other = node.state.mesh.nodes().find(({ id, name }) => peer === id || peer === name)
    if (peer !== undefined && other === undefined) return done(unknownNode(peer))
    const tree = new MerkleTree()
    if (other === undefined || other.isSelf) tree.sharedCount = tree.isShared.fill(1).length
    else tree.findSharedSlots(mesh!.roles, other.id)
    const hashesAt = (depth: number): string[] => {
      tree.computeLevel(node.space, depth)
      return Array.from({ length: nodeCount(depth) }, (_, i) =>
        Buffer.from(tree.sums.buffer, 8 * i, 8).toString('hex'),
      )
    }
    done({
      slots: tree.sharedCount,
      root: hashesAt(0)[0]!,
      slotsPerHash: SLOT_COUNT / nodeCount(level),
      hashes: hashesAt(level),
    })
  },
})

/** Requires write access because, as with SCAN, the read token may not list key names. */
const keys = operation('GET', '/internal/keys', 'write', {
  keysCommand: 'scan',
  spansDatabases: true,
  summary: 'A page of the keys that this node stores, replicas included',
  input: KEY_QUERY,
  output: KEY_PAGE,
  needsData: true,
  run: ({ node: { space, state } }, query, done) => done(keyPageOf(space, query, state.ports.wallMs())),
})

const commands = operation('GET', '/internal/commands', 'read', {
  summary: 'The commands that REST can run, with their syntax, for the console of the web page',
  output: object({ commands: listOf(object({ name: text(), syntax: text(), summary: text() })) }),
  run: ({ node }, _input, done) =>
    done({
      commands: node.table.byNumber
        .filter(
          (entry) =>
            (entry.run ?? entry.serve) !== undefined &&
            !['stream', 'unavailable'].includes(requiredAccess(entry)),
        )
        .map(({ fullName, summary, syntax }) => ({
          name: fullName.toUpperCase().replace('|', ' '),
          syntax,
          summary,
        })),
    }),
})

const databases = operation('GET', '/internal/databases', 'read', {
  isForAnyUser: true,
  summary: 'The databases that the requester may use',
  output: object({ databases: listOf(count(), 'In ascending order. The first is the default.') }),
  run: ({ node }, _input, done, { requester }) =>
    done({ databases: selectableDatabases(node.state, requester!.user) }),
})

export const NODE_ROUTES: readonly DescribedRoute[] = [
  metrics,
  hints,
  tombstones,
  merkle,
  keys,
  commands,
  databases,
]
