/*
 * Checks that a node loads exactly the keys and the position that it had when it wrote its last record.
 *
 * Without this, a sync or anti-entropy would usually repair a wrong replay before any client could see it.
 */

import type { ShardHost } from '../../../src/mesh/replication/shard-host.ts'
import { ALL_SLOTS } from '../../../src/mesh/replication/shard-map.ts'
import { pointsOf } from '../../../src/raft/store.ts'
import type { DataNode } from '../harness/data-node.ts'

export class ReplayOracle {
  /** By directory and LSN. A truncated or restored log uses its numbers again, so there may be several states. */
  readonly #states = new Map<string, Set<string>>()

  /** Call before the node loads its disk. */
  watch({ faults, mesh, name }: DataNode): void {
    if (mesh.disk === undefined) return
    const { host } = mesh.replication
    const { log, manifest } = mesh.disk.disk
    // Two simulations with the same seed draw the same salts.
    const recordName = (lsn: number): string =>
      `${manifest.current!.roll?.meshId} ${manifest.current!.salt} ${lsn}`
    const { beforeClose } = log
    let lastLsn = 0
    log.beforeClose = () => {
      beforeClose()
      const record = recordName(++lastLsn)
      this.#states.getOrInsert(record, new Set()).add(stateOf(host))
    }
    const restore = host.restore.bind(host)
    host.restore = (stored) => {
      restore(stored)
      lastLsn = log.synced
      const states = this.#states.get(recordName(lastLsn))
      if (stored.shards.length > 0 && states?.has(stateOf(host)) === false)
        faults.push(`${name} has loaded ${stateOf(host)} instead of ${[...states].join(' or ')}`)
    }
  }
}

function stateOf({ store, table }: ShardHost): string {
  const shards = Array.from(table.shards, ({ state: { isWhole, log, term } }) => ({
    isWhole,
    term,
    last: log.last,
  }))
  return JSON.stringify({ ...store.summarize(pointsOf(ALL_SLOTS)[0]!), shards })
}
