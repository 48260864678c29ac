/**
 * Rolls back the writes of a script or transaction that must be aborted.
 *
 * Its effects are still in the open batch, so no other node has seen them. The primary cuts them off, but has no copy of the old
 * values. Its own copy is therefore no longer whole: it hands over to a replica, and is synced like any other member.
 *
 * It also removes the keys that the script has changed. If all other copies are lost and a forced election picks this one, it then
 * lacks those keys, which is reported, but has no partial writes.
 */

import { nodeOf } from '../../../raft/member.ts'
import type { NodeState } from '../../../redis/session/node-state.ts'
import type { Rollback } from '../../../redis/session/scripting.ts'
import type { ByteWriter } from '../../../store/byte-writer.ts'
import { payloadBytesMax } from '../../../transport/frame.ts'
import type { Pool } from '../../../transport/pool.ts'
import { effectsIn, flushedDatabaseOf } from '../store/encoded-effect.ts'
import type { LogWriter } from './log-writer.ts'

export interface ShardRollbackDeps {
  readonly node: NodeState
  readonly writer: LogWriter
  readonly pool: Pick<Pool, 'upLink'>
  /** Keeps the following requests from running. */
  onRolledBack(): void
}

/** A script that repeatedly updates one small key can produce more effect bytes than a small node has data. */
const EFFECT_BYTES_MIN = 64 * 2 ** 20

export class ShardRollback implements Rollback {
  readonly #deps: ShardRollbackDeps

  constructor(deps: ShardRollbackDeps) {
    this.#deps = deps
  }

  get hasTooManyEffects(): boolean {
    const { node, writer } = this.#deps
    const bytesMax = Math.max(node.config.number('maxmemory') / 2 || payloadBytesMax, EFFECT_BYTES_MIN)
    return writer.openBytes > Math.min(bytesMax, payloadBytesMax)
  }

  /** Whether another voter can take over. Raft is paused during a long script, so only the pool knows of failed links. */
  get isPossible(): boolean {
    const { pool, writer } = this.#deps
    const { primary, state } = writer.requestBatch?.shard ?? {}
    return [...(primary?.followers ?? [])].some(
      ({ isReplicating, member }) =>
        isReplicating &&
        state!.configuration.voters.includes(member) &&
        pool.upLink(nodeOf(member))?.hasDeferredClose === false,
    )
  }

  run(after: number): void {
    const { node, onRolledBack, writer } = this.#deps
    const batch = writer.requestBatch
    if (batch === undefined) return
    const { state } = batch.shard
    const out = batch.effects
    const keptBytes = bytesUpTo(after, out)
    if (keptBytes === out.length) return
    // The write-ahead log must get the earlier requests before the removals, as the keyspace did.
    writer.proposePrefix(batch, keptBytes)
    const flushedDatabases = new Set<number>()
    for (const effect of effectsIn(out.bytes, keptBytes, out.length)) {
      if (effect.kind === 'flush') flushedDatabases.add(flushedDatabaseOf(effect.bytes))
      else state.host.store.remove(effect.key)
    }
    out.clear()
    state.markDamaged()
    // The sync that follows repairs what is missing in memory, so the same must be missing on disk.
    for (const database of flushedDatabases) node.space.journal?.onFlushed(database, node.space.hlc.last)
    onRolledBack()
  }
}

/** The length of the leading effects whose versions are not after this one. */
function bytesUpTo(version: number, { bytes, length }: ByteWriter): number {
  for (const effect of effectsIn(bytes, 0, length)) if (effect.timestamp > version) return effect.bytes.start
  return length
}
