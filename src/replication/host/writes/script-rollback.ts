/**
 * Rolls back the writes of a script or transaction that must be aborted.
 *
 * Its effects are still in the open batch, so no other node has seen them. The primary cuts them off, drops the keys that they
 * changed, and gets those keys back from a replica (replication/raft/primary/restoration.ts).
 */

import type { Rollback } from '../../../session/scripting.ts'
import type { ByteWriter } from '../../../store/byte-writer.ts'
import { payloadBytesMax } from '../../../transport/frame.ts'
import type { Pool } from '../../../transport/pool.ts'
import type { MeshContext } from '../../ownership/context.ts'
import { nodeOf } from '../../raft/member.ts'
import type { Key } from '../../raft/store.ts'
import { effectsIn, flushedDatabaseOf } from '../store/encoded-effect.ts'
import type { LogWriter } from './log-writer.ts'

export interface ShardRollbackDeps extends Pick<MeshContext, 'node'> {
  readonly writer: LogWriter
  readonly pool: Pick<Pool, 'upLink'>
  /** Keeps the following requests from running. */
  onDamaged(): void
}

/** A script that repeatedly updates one small key can produce more effect bytes than a small node has data. */
const EFFECT_BYTES_MIN = 64 * 2 ** 20
/** More names would take too much of the JavaScript heap. A Merkle descent finds the keys then. */
const KEYS_MAX = 100_000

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

  /** The core is paused during a long script, so only the pool knows whether a link has failed meanwhile. */
  get isPossible(): boolean {
    const followers = [...(this.#deps.writer.requestBatch?.shard.primary?.followers ?? [])]
    return followers.some(
      ({ isReplicating, member }) =>
        isReplicating && this.#deps.pool.upLink(nodeOf(member))?.hasDeferredClose === false,
    )
  }

  run(after: number): void {
    const { node, onDamaged, writer } = this.#deps
    const batch = writer.requestBatch
    if (batch === undefined) return
    const { state } = batch.shard
    const out = batch.effects
    const keptBytes = bytesUpTo(after, out)
    if (keptBytes === out.length) return
    // The write-ahead log must get the earlier requests before the removals, as the keyspace did.
    writer.proposePrefix(batch, keptBytes)
    let keys: Set<Key> | null = new Set()
    const flushedDatabases = new Set<number>()
    for (const effect of effectsIn(out.bytes, keptBytes, out.length)) {
      if (effect.kind === 'flush' || keys?.size === KEYS_MAX) keys = null
      if (effect.kind === 'flush') flushedDatabases.add(flushedDatabaseOf(effect.bytes))
      else {
        keys?.add(effect.key)
        state.host.store.remove(effect.key)
      }
    }
    out.clear()
    state.markDamaged(keys)
    // The sync that follows repairs what is missing in memory, so the same must be missing on disk.
    for (const database of flushedDatabases) node.space.journal?.onFlushed(database, node.space.hlc.last)
    onDamaged()
  }
}

/** The length of the leading effects whose versions are not after this one. */
function bytesUpTo(version: number, { bytes, length }: ByteWriter): number {
  for (const effect of effectsIn(bytes, 0, length)) if (effect.timestamp > version) return effect.bytes.start
  return length
}
