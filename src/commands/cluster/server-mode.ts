/**
 * Server mode [Rule]: what clients are told that look at the server to choose between one Redis and a cluster. In cluster mode
 * they refuse MGET, transactions and databases by themselves, so they must see one Redis unless `cluster-enabled` is set. Cluster
 * clients must work all the same. docs/use/clients.md says which client reads what.
 */
import type { Call } from '../call.ts'

/** The first words are those of Redis. */
const NO_CLUSTER =
  'ERR This instance has cluster support disabled for StackExchange.Redis: start the nodes with cluster-enabled yes'

/** For `redis_mode` of INFO, and `mode` of HELLO. */
export function modeOf({ node }: Call): 'cluster' | 'standalone' {
  return node.config.is('cluster-enabled') ? 'cluster' : 'standalone'
}

/**
 * redis-cli --cluster and redis-py 4 need `cluster_enabled:1`, and send INFO without a section. redis-commander needs 0, and names
 * the section.
 */
export function clusterLines(call: Call): string[] {
  return [`cluster_enabled:${Number(modeOf(call) === 'cluster' || call.args.count === 1)}`]
}

/** StackExchange.Redis takes any server that describes its nodes for a cluster, whatever INFO says. True: the error is replied. */
export function hidesNodes(call: Call): boolean {
  const { libName, name } = call.session
  const isHidden =
    modeOf(call) === 'standalone' && (libName.startsWith('SE.Redis') || name.includes('(SE.Redis'))
  if (isHidden) call.reply.error(NO_CLUSTER)
  return isHidden
}
