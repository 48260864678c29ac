/*
 * The baseline for an aged mesh: Valkey with two asynchronous replicas, and the same data and traffic. It has no
 * Sentinels, so only faults of replicas are comparable.
 */
import { eventually } from '../../support/eventually.ts'
import { programOf } from '../../support/real-redis.ts'
import { startRedis } from '../bench/sides.ts'
import { AgedCache, type Deployment } from './aged-cache.ts'
import { printFault, REJOIN_MS } from './faults.ts'
import { call } from './fill.ts'
import type { Profile } from './profile.ts'

export async function startAgedValkey(profile: Partial<Profile> = {}): Promise<AgedCache<Deployment>> {
  const { kill, servers } = await startRedis(['--maxmemory-policy', 'allkeys-lru'], programOf('valkey-9'))
  const nodes = servers.map((server, i) => ({
    name: i === 0 ? 'primary' : `replica-${i}`,
    server,
    kill: () => server.kill(),
  }))
  const deployment = {
    get running() {
      return nodes.filter(({ server }) => !server.hasExited)
    },
    kill,
  }
  return AgedCache.start(deployment, async () => servers.slice(0, 1), profile)
}

/** The counterpart of the fault `restart`: an empty replica gets a full copy. Prints one line. */
export async function measureFullSync(aged: AgedCache<Deployment>): Promise<void> {
  const [primary, replica] = aged.deployment.running.map(({ server }) => server)
  await call(replica!, 'REPLICAOF', 'NO', 'ONE')
  await call(replica!, 'FLUSHALL', 'SYNC')
  const isOnline = async (): Promise<boolean> =>
    (await call(replica!, 'INFO', 'replication')).includes('master_link_status:up')
  const startMs = performance.now()
  const report = await aged.measure(async () => {
    await call(replica!, 'REPLICAOF', primary!.host, String(primary!.port))
    await eventually('the replica is online', isOnline, REJOIN_MS)
  })
  printFault('restart', report, startMs)
}
