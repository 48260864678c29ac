/* Scenarios in which the primary of a multi-process mesh moves. Tests and KPIs share them. */
import assert from 'node:assert/strict'
import { Redis } from 'ioredis'
import { LoadedQueue } from '../../perf/soak/loaded-queue.ts'
import { eventually } from '../../support/eventually.ts'
import { BROKER_FLAGS, type MeshMember, type MeshProcesses } from '../../support/mesh-processes.ts'
import { show } from '../../support/reply.ts'
import { primariesOf } from '../mesh/primaries.ts'
import { SteadyClients } from './steady-clients.ts'

export const CHAOS_FLAGS = ['--enable-debug-command', 'yes']
const DEADLINE_MS = 60_000
const JOB_INTERVAL_MS = 20
const BACKLOG_MAX = 50
const REQUESTS_BETWEEN_FAILOVERS = 200

async function expectOk(member: MeshMember, ...argv: [string, ...string[]]): Promise<void> {
  const client = await member.connect()
  const reply = await client.call(...argv)
  client.destroy()
  assert.equal(show(reply), '+OK', `${argv.join(' ')} at ${member.name}`)
}

/** The name of the primary, as this node sees it. */
async function primaryAt(member: MeshMember): Promise<string> {
  return (await primariesOf(member, ['k']))[0]!
}

export async function untilReplaced(primary: MeshMember, observer: MeshMember): Promise<void> {
  const isReplaced = async (): Promise<boolean> => (await primaryAt(observer)) !== primary.name
  await eventually(`${primary.name} is no longer the primary`, isReplaced, DEADLINE_MS)
}

/** Moves the primary of three nodes to the next one, and waits until the clients have made progress there. */
export async function rotatePrimary(mesh: MeshProcesses, clients: SteadyClients): Promise<void> {
  const name = await primaryAt(mesh.at(0))
  const index = mesh.members.findIndex((member) => member.name === name)
  const target = mesh.at((index + 1) % 3)
  await expectOk(target, 'CLUSTER', 'FAILOVER')
  await untilReplaced(mesh.at(index), mesh.at(0))
  const goal = clients.doneCount + REQUESTS_BETWEEN_FAILOVERS
  await eventually('the clients make progress', () => clients.doneCount >= goal, DEADLINE_MS)
  assert.equal(await primaryAt(target), target.name)
}

export async function startClients(members: readonly MeshMember[]): Promise<SteadyClients> {
  const clients = new SteadyClients(4)
  await clients.fill(members[0]!)
  for (const member of members) await clients.attach(member)
  return clients
}

/** Puts one node 80 ms away and restarts the two others, which makes it the oldest member. Requires CHAOS_FLAGS. */
export async function makeFarNodeOldest(
  mesh: MeshProcesses,
): Promise<{ far: MeshMember; near: MeshMember[] }> {
  const [primary, replica, far] = await mesh.primaryAndReplicas()
  await expectOk(far, 'MESH', 'CHAOS', 'DELAY', '80', '80')
  const near = [replica, primary]
  for (const member of near) {
    await member.kill()
    await mesh.restart(member)
    await mesh.formed(3, DEADLINE_MS)
  }
  return { far, near }
}

/** Runs failovers under BullMQ and counters at three data nodes and an edge node. */
export async function assertFailoversAreInvisible(mesh: MeshProcesses, count: number): Promise<void> {
  await mesh.add(BROKER_FLAGS)
  await mesh.formed(4)
  const errors: Error[] = []
  // Without reconnects, a closed connection is an error too.
  const addresses = mesh.members.map(({ host, port }) => ({ host, port, retryStrategy: () => null }))
  const clients = await startClients(mesh.members)
  const queue = new LoadedQueue('bullmq', 'bull', 'jobs', addresses, (error) => errors.push(error), {})
  const producer = setInterval(() => queue.backlog < BACKLOG_MAX && queue.add(), JOB_INTERVAL_MS)
  const auditor = new Redis(addresses[0]!)
  try {
    await eventually('jobs are running', () => queue.ledger.completed.size > 0, DEADLINE_MS)
    // Loading BullMQ has blocked this process, which must not count as a wait for the mesh.
    clients.report('before the first failover')
    for (let failover = 0; failover < count; failover++) await rotatePrimary(mesh, clients)
    clearInterval(producer)
    await clients.stop()
    clients.report(`${count} failovers, ${queue.addedCount} jobs`)
    clients.assertServed()
    await eventually('the queue is empty', () => errors.length > 0 || queue.isDrained(), DEADLINE_MS)
    assert.deepEqual(errors, [])
    const stored = await queue.stored(auditor)
    for (const [anomaly, ids] of Object.entries(queue.ledger.audit(stored)))
      assert.deepEqual(ids, [], anomaly)
    assert.deepEqual(
      stored.map(({ states }) => states.join()),
      Array(queue.addedCount).fill('completed'),
    )
    assert.deepEqual([...queue.ledger.doneCounts.values()], Array(queue.addedCount).fill(1))
    assert.equal(queue.stalledCount, 0)
  } finally {
    clearInterval(producer)
    auditor.disconnect()
    await Promise.all([clients.stop(), queue.close()])
  }
}
