/**
 * Node routes [Table]: the HTTP routes that show the replication state of this node alone: counters, hints, tombstones, its
 * Merkle tree and its keys.
 */
import { Buffer } from 'node:buffer'
import { NODE_NAME } from '../../mesh/management/reports.ts'
import { between, count, listOf, number, object, type Schema, text } from '../../mesh/management/schema.ts'
import { LEAF_LEVEL, MerkleTree, nodeCount } from '../../replication/anti-entropy/merkle-tree.ts'
import { SLOT_COUNT } from '../../store/index/hash-slot.ts'
import type { Json } from '../item-json.ts'
import { unknownNode } from './admin-routes.ts'
import { KEY_PAGE, KEY_QUERY, keyPageOf } from './key-page.ts'
import { type DescribedRoute, operation } from './operation.ts'

const metrics = operation('GET', '/dist/metrics', 'read', {
  summary: 'The figures of MESH INFO',
  output: { type: 'object', additionalProperties: { anyOf: [number(), text()] } } as Schema<Json>,
  run: ({ node }, _input, done) => done(Object.fromEntries(node.state.mesh.figures())),
})

const hints = operation('GET', '/dist/hints', 'read', {
  summary: 'How many writes this node remembers for each absent owner',
  output: object({
    nodes: listOf(
      object({ ...NODE_NAME, count: count(), bytes: count(), oldestMs: count('Age of the oldest hint.') }),
    ),
  }),
  run: ({ mesh, node }, _input, done) => {
    const rows = node.state.mesh.hints()
    done({ nodes: rows.map(({ nodeId: id, ...row }) => ({ id, name: mesh!.eventLog.names.of(id), ...row })) })
  },
})

const tombstones = operation('GET', '/dist/tombstones', 'read', {
  summary: 'How many removed keys this node remembers',
  output: object({
    count: count(),
    bytes: count(),
    minAgeSeconds: count('tombstones-min-age'),
    added: count('Since the start, like the next three.'),
    superseded: count('The key was written again.'),
    collected: count('Purged after all owners had seen them.'),
    dropped: count('Purged early, for lack of room.'),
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
  summary: 'One level of the Merkle tree of this node',
  input: object(
    {},
    {
      peer: text('Name or id: only the slots that both nodes own. Default: all slots.'),
      level: between(0, LEAF_LEVEL - 1, '1, 32 or 1024 hashes. Default: 1.'),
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
    else tree.share(mesh!.roles, other.id)
    const hashesAt = (depth: number): string[] => {
      tree.measure(node.space, depth)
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

/** The read token may not list the names of keys, here as with SCAN. */
const keys = operation('GET', '/internal/keys', 'write', {
  summary: 'A page of the keys that this node stores, replicas included',
  input: KEY_QUERY,
  output: KEY_PAGE,
  needsData: true,
  run: ({ node: { space, state } }, query, done) => done(keyPageOf(space, query, state.ports.wallMs())),
})

export const NODE_ROUTES: readonly DescribedRoute[] = [metrics, hints, tombstones, merkle, keys]
