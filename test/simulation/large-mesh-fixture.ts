/*
 * Test fixture: a simulated sharded mesh of any size, and cluster clients for it.
 */
import assert from 'node:assert/strict'
import { DataClient } from './data-client.ts'
import { keyAt, SHARDED } from './data-helpers.ts'
import { DataMesh } from './data-mesh.ts'

const SEEDS = ['10.0.0.1:16379', '10.0.0.2:16379', '10.0.0.3:16379']
const SETTLE_MS_MAX = 60_000

/** Starts all nodes at once. */
export function startShardedMesh(size: number): DataMesh {
  return new DataMesh({
    seed: Number(process.env.SEED ?? 1),
    size,
    replicationFactor: 3,
    areDatagramsBlocked: false,
    seedsOf: () => SEEDS,
    directivesOf: () => SHARDED,
  })
}

/** Runs until the running nodes are the members, and have all of their copies and no others. */
export function runUntilSettled(mesh: DataMesh): void {
  const isSettled = (): boolean =>
    mesh.up.every(
      ({ mesh: { replication, placement, readiness } }) =>
        placement.members.length === mesh.up.length &&
        readiness.isSteady &&
        replication.hasRecovered &&
        replication.migratingCount === 0,
    )
  // Unlike `isStable`, this does not look at every slot of every node.
  if (!mesh.world.runUntil(isSettled, SETTLE_MS_MAX, 250)) assert.fail(`not settled: ${mesh.describe()}`)
  assert.deepEqual(mesh.reportedFaults, [])
}

/** Gives each node a client that increments a key of which that node is the primary, ten times a second. */
export function startClusterClients(mesh: DataMesh): DataClient[] {
  return mesh.up.map(({ address }, number) => {
    const key = keyAt(mesh, number)
    return new DataClient(mesh.world, mesh.wires, [], {
      name: `client-${number}`,
      addresses: [address],
      readLevel: 'quorum',
      thinkMsMin: 50,
      thinkMsMax: 150,
      pipeline: 1,
      next: () => ['INCR', key],
    })
  })
}
