/*
 * The baseline for an aged mesh: Valkey with two asynchronous replicas, and the same data and traffic. It has no
 * Sentinels, so only faults of replicas are comparable.
 */
import { programOf } from '../../support/real-redis.ts'
import { startRedis } from '../bench/sides.ts'
import { AgedCache, type Deployment } from './aged-cache.ts'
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
