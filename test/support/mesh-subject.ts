/*
 * Mesh subject: a mesh that takes the place of one server in tests that compare two servers.
 *
 * A client must not notice the difference. Its node owns nothing: it forwards requests to one node that owns every
 * slot, or to two nodes that are each the primary of half of the slots and replicas for each other. Or its node is
 * a replica in a mesh with default settings.
 */
import assert from 'node:assert/strict'
import { primariesOf } from '../process/primaries.ts'
import { BROKER_FLAGS, MeshProcesses, SPREAD_FLAGS, until } from './mesh-processes.ts'
import type { Reply } from './reply.ts'
import type { RespSocket } from './resp-socket.ts'

/** The interface that comparisons need of a server. */
export interface Subject {
  readonly name: string
  readonly hasExited: boolean
  readonly output: string
  /** Keys of other nodes, one for each; none for a single server. */
  readonly farKeys?: readonly string[]
  connect(): Promise<RespSocket>
  /** One connection to each node; a single server has only `connect`. */
  connectAll?(): Promise<readonly RespSocket[]>
  kill(): Promise<void>
}

const NODES = 3
/** Owners that have just agreed may refuse each other's first writes. */
const WARM_UP = Array.from({ length: 200 }, (_, i) => `warm:${i}`)

/** Every key is at one other node. */
export function startBrokeredSubject(flags: readonly string[] = []): Promise<Subject> {
  return startSubjectWith([...SPREAD_FLAGS, '--replication-factor', '1', ...flags], NODES - 1)
}

/** Every key is at one of two other nodes, and a write needs both. */
export function startDividedSubject(flags: readonly string[] = []): Promise<Subject> {
  return startSubjectWith([...SPREAD_FLAGS, '--replication-factor', '2', ...flags], 1)
}

/** The default mesh, entered at a replica. */
export function startDefaultSubject(flags: readonly string[] = []): Promise<Subject> {
  return startSubjectWith(flags, 0, 1)
}

async function startSubjectWith(
  flags: readonly string[],
  brokerCount: number,
  primaryCount = NODES - brokerCount,
): Promise<Subject> {
  const brokers = new Array<readonly string[]>(brokerCount).fill(BROKER_FLAGS)
  const mesh = await MeshProcesses.start(NODES, flags, brokers)
  const [primary] = await primariesOf(mesh.at(0), ['far:0'])
  if (primary === mesh.at(0).name) mesh.members.reverse()
  for (const key of WARM_UP) await until(mesh.at(0), ['SET', key, 'x'], ({ type }) => type !== 'error')
  const farKeys = await findFarKeys(mesh)
  assert.equal(farKeys.length, primaryCount, 'the keys are divided among the primaries')
  await assertShared(mesh, farKeys[0]!)
  return {
    name: 'a mesh of three',
    get hasExited() {
      return mesh.running.length < NODES
    },
    get output() {
      return mesh.members.map(({ server }) => server.output).join('\n')
    },
    farKeys,
    connect: () => mesh.at(0).connect(),
    connectAll: () => Promise.all(mesh.members.map((member) => member.connect())),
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

async function findFarKeys(mesh: MeshProcesses): Promise<string[]> {
  const client = await mesh.at(0).connect()
  const keys = new Map<string, string>()
  for (let i = 0; keys.size < NODES && i < 100; i++) {
    const reply = await client.call('MESH', 'EXPLAIN', `far:${i}`)
    const flat = (reply.value as readonly Reply[]).map(({ value }) => String(value))
    const primary = flat[flat.indexOf('acting-primary') + 1]!
    if (!keys.has(primary)) keys.set(primary, `far:${i}`)
  }
  client.destroy()
  keys.delete(mesh.at(0).name)
  return [...keys.values()]
}
