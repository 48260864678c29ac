/*
 * Helpers for scripted tests on a simulated mesh of full nodes. A test specifies every fault and request, so its result
 * does not depend on the seed. Set SEED to run it with different latencies.
 */

import assert from 'node:assert/strict'
import type { Body } from '../../../src/raft/messages.ts'
import { slotOf } from '../../../src/store/index/hash-slot.ts'
import type { Operation } from '../checkers/history.ts'
import { DataClient } from './data-client.ts'
import { DataMesh } from './data-mesh.ts'
import type { DataNode } from './data-node.ts'

const LIMIT_MS = 120_000
const STEP_MS = 100

/** For tests that need several primaries, or slots that move when a node joins. */
export const SHARDED = { placement: 'sharded' }

export function runUntil(mesh: DataMesh, what: string, condition: () => boolean, everyMs = STEP_MS): void {
  if (!mesh.world.runUntil(condition, LIMIT_MS, everyMs))
    assert.fail(`not within ${LIMIT_MS / 1000} s: ${what}; ${mesh.describe()}`)
  // Tests poll for replies at short intervals, which is too often to compare all values each time.
  assert.deepEqual(everyMs < STEP_MS ? mesh.reportedFaults : mesh.faults, [])
}

export function runUntilStable(mesh: DataMesh): void {
  runUntil(mesh, 'the mesh is calm', () => mesh.isStable, 250)
}

/** Creates a stable three-node mesh in which every node has a copy of every key. */
export function threeNodes(directives: Readonly<Record<string, string>> = {}): DataMesh {
  const mesh = new DataMesh({
    seed: Number(process.env.SEED ?? 1),
    size: 3,
    replicationFactor: 3,
    areDatagramsBlocked: false,
    directivesOf: () => directives,
  })
  runUntilStable(mesh)
  return mesh
}

/** Makes all nodes refuse to relay, including those started later, so that a single cut link stays cut. */
export function withoutRelays(mesh: DataMesh): DataMesh {
  const { onStart } = mesh
  const disable = (node: DataNode): void => {
    node.mesh.pool.relays.limits.splicesCountMax = 0
  }
  for (const node of mesh.up) disable(node)
  mesh.onStart = (node) => {
    disable(node)
    onStart?.(node)
  }
  return mesh
}

/** Makes the node ignore some messages about its shards, while its links stay up. Returns a function that ends this. */
export function ignoreMessages({ mesh }: DataNode, isIgnored: (body: Body) => boolean): () => void {
  const { table } = mesh.replication.host
  const { receive } = table
  table.receive = (from, message) => {
    if (message.type !== 'shard' || !isIgnored(message.body)) receive.call(table, from, message)
  }
  return () => {
    table.receive = receive
  }
}

/** Whether the node considers itself the primary of the key. */
export function isPrimary(mesh: DataMesh, number: number, key: string): boolean {
  const { roles, settings } = mesh.nodes[number]!.mesh
  return roles.primaryId(slotOf(Buffer.from(key), 0, key.length)) === settings.id
}

/** A key whose primary is this node. */
export function keyAt(mesh: DataMesh, number: number): string {
  const isReplicaOfAll = mesh.nodes[number]!.mesh.roles.isSinglePrimary && !isPrimary(mesh, number, 'k0')
  assert.ok(!isReplicaOfAll, `node ${number} is the primary of no key: this test needs placement sharded`)
  for (let i = 0; ; i++) if (isPrimary(mesh, number, `k${i}`)) return `k${i}`
}

/** Number of members that own slots, as seen by this node. */
export function ownerCountAt(mesh: DataMesh, number: number): number {
  return mesh.nodes[number]!.mesh.placement.members.length
}

/** Creates a client that sends the same QUORUM request to one node in a tight loop. */
export function repeat(mesh: DataMesh, number: number, request: string, times = Infinity): DataClient {
  const history: Operation[] = []
  const client: DataClient = new DataClient(mesh.world, mesh.wires, history, {
    name: 'client',
    addresses: [mesh.addresses[number]!],
    readLevel: 'quorum',
    thinkMsMin: 0,
    thinkMsMax: 0,
    pipeline: 1,
    next: () => {
      if (history.length + 1 >= times) client.isStopped = true
      return request.split(' ')
    },
  })
  return client
}

/** Sends one request at QUORUM to a node, and returns the reply as text: `OK`, `2`, `nil` or `-CLUSTERDOWN`. */
export function send(mesh: DataMesh, number: number, request: string): string {
  const client = repeat(mesh, number, request, 1)
  runUntil(mesh, `a reply to ${request}`, () => client.isDone, 1)
  return replyOf(client.history[0]!)
}

export function replyOf({ reply }: Operation): string {
  if (reply === undefined) return 'no reply'
  if (reply.type === 'error') return `-${String(reply.value).split(' ', 1)[0]}`
  return reply.type === 'nil' ? 'nil' : String(reply.value)
}

/** Restarts a node without any link. Returns a function that restores them. */
export function restartCutOff(mesh: DataMesh, number: number): () => void {
  mesh.crash(number, false)
  const address = mesh.nextAddress(number)
  mesh.isolate(address, true)
  mesh.start(number, address)
  return () => mesh.isolate(address, false)
}
