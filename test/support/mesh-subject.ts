/*
 * Lets a mesh stand in for a single server in differential tests. Clients must not notice the difference.
 *
 * The client connects to one of:
 * - an edge node that forwards to a single node that owns every slot;
 * - an edge node that forwards to two nodes, each the primary of half the slots and a replica of the rest;
 * - a replica in a mesh with the default placement;
 * - an edge node with a reply cache, in front of such a mesh.
 */
import assert from 'node:assert/strict'
import { primariesOf } from '../system/mesh/primaries.ts'
import {
  BROKER_FLAGS,
  CACHING_EDGE_FLAGS,
  type MeshMember,
  MeshProcesses,
  SHARDED_FLAGS,
  until,
} from './mesh-processes.ts'
import type { Reply } from './reply.ts'
import type { RespSocket } from './resp-socket.ts'

/** What differential tests need from the server under test. */
export interface Subject {
  readonly name: string
  readonly hasExited: boolean
  readonly output: string
  /** One key for each primary other than the entry node. Unset for a single server. */
  readonly remoteKeys?: readonly string[]
  connect(): Promise<RespSocket>
  /** One connection to each node; a single server has only `connect`. */
  connectAll?(): Promise<readonly RespSocket[]>
  kill(): Promise<void>
}

const NODES = 3
/** Right after agreeing on placement, owners may still refuse each other's first writes. */
const WARM_UP = Array.from({ length: 200 }, (_, i) => `warm:${i}`)

/** Starts a mesh in which a single remote node owns every key. */
export function startBrokeredSubject(flags: readonly string[] = []): Promise<Subject> {
  return startSubjectWith([...SHARDED_FLAGS, '--replication-factor', '1', ...flags], NODES - 1)
}

/** Starts a mesh in which two remote primaries split the keys, and every write needs both nodes. */
export function startShardedSubject(flags: readonly string[] = []): Promise<Subject> {
  return startSubjectWith([...SHARDED_FLAGS, '--replication-factor', '2', ...flags], 1)
}

/** Starts a mesh with the default placement, with clients connecting to a replica. */
export function startDefaultSubject(flags: readonly string[] = []): Promise<Subject> {
  return startSubjectWith(flags, 0, 1)
}

/** Starts a mesh with the default placement, with clients connecting to an edge node that has a reply cache. */
export async function startCachingSubject(flags: readonly string[]): Promise<Subject> {
  const mesh = await MeshProcesses.start(NODES + 1, flags, [CACHING_EDGE_FLAGS])
  return subjectOf(mesh, 1, async (member) => {
    // Reads on a control connection are barriers, so they must bypass the cache.
    const control = await member.connect()
    await control.call('MESH', 'CONSISTENCY', 'READ', 'quorum')
    return control
  })
}

async function startSubjectWith(
  flags: readonly string[],
  brokerCount: number,
  primaryCount = NODES - brokerCount,
): Promise<Subject> {
  const brokers = new Array<readonly string[]>(brokerCount).fill(BROKER_FLAGS)
  const mesh = await MeshProcesses.start(NODES, flags, brokers)
  return subjectOf(mesh, primaryCount)
}

async function subjectOf(
  mesh: MeshProcesses,
  primaryCount: number,
  connectControl = (member: MeshMember) => member.connect(),
): Promise<Subject> {
  const [primary] = await primariesOf(mesh.at(0), ['far:0'])
  if (primary === mesh.at(0).name) mesh.members.reverse()
  for (const key of WARM_UP) await until(mesh.at(0), ['SET', key, 'x'], ({ type }) => type !== 'error')
  const remoteKeys = await findRemoteKeys(mesh)
  assert.equal(remoteKeys.length, primaryCount, 'the keys are divided among the primaries')
  await assertShared(mesh, remoteKeys[0]!)
  return {
    name: 'a mesh of three',
    get hasExited() {
      return mesh.running.length < mesh.members.length
    },
    get output() {
      return mesh.members.map(({ server }) => server.output).join('\n')
    },
    remoteKeys,
    connect: () => mesh.at(0).connect(),
    connectAll: () => Promise.all(mesh.members.map(connectControl)),
    kill: () => mesh.kill(),
  }
}

/** A node that served requests itself would pass every comparison, so this checks that it forwards them. */
async function assertShared(mesh: MeshProcesses, key: string): Promise<void> {
  const [entry, other] = await Promise.all([mesh.at(0).connect(), mesh.at(NODES - 1).connect()])
  await until(mesh.at(0), ['SET', key, 'shared'], ({ type }) => type !== 'error')
  assert.equal((await other.call('GET', key)).value, 'shared', 'what one node is told the others know')
  entry.destroy()
  other.destroy()
}

async function findRemoteKeys(mesh: MeshProcesses): Promise<string[]> {
  const client = await mesh.at(0).connect()
  const keys = new Map<string, string>()
  for (let i = 0; keys.size < NODES && i < 100; i++) {
    const reply = await client.call('MESH', 'EXPLAIN', `far:${i}`)
    const flat = (reply.value as readonly Reply[]).map(({ value }) => String(value))
    const primary = flat[flat.indexOf('primary') + 1]!
    if (!keys.has(primary)) keys.set(primary, `far:${i}`)
  }
  client.destroy()
  keys.delete(mesh.at(0).name)
  return [...keys.values()]
}
