/*
 * The write-ahead log of a toy node. Each record is a full image of the node, so a restart simply picks one.
 */
import type { ShardId } from '../../../src/raft/descriptor.ts'
import type { Disk } from '../../../src/raft/host.ts'
import type { Lineage } from '../../../src/raft/lineage.ts'
import type { Member } from '../../../src/raft/member.ts'
import {
  isStored,
  type LogTail,
  type StoredShard,
  storedShardOf,
  tailOf,
} from '../../../src/raft/stored-shard.ts'
import type { ToyNode } from './toy-node.ts'
import type { ToyStore } from './toy-store.ts'

export interface DiskImage {
  readonly self: Member
  readonly store: ToyStore
  readonly shards: readonly (StoredShard & { readonly tail: LogTail })[]
  readonly lineage: Lineage
  readonly gone: readonly Member[]
  readonly forgotten: readonly Member[]
}

export function imageOf({ forgotten, gone, self, store, table }: ToyNode): DiskImage {
  const shards = Array.from(table.shards, ({ state }) => ({
    ...storedShardOf(state),
    tail: tailOf(state.log),
  }))
  return {
    self,
    store: store.clone(),
    shards,
    lineage: table.lineage,
    gone: [...gone],
    forgotten: [...forgotten],
  }
}

export class ToyDisk implements Disk {
  durableLsn = 0
  isHung = false
  /** The last durable record, if any. */
  durable: DiskImage | undefined
  /** The records that are being synced. A power loss keeps any number of the first ones. */
  readonly unsynced: { readonly image: DiskImage; readonly dueMs: number }[] = []
  readonly #node: ToyNode
  #written = new Map<ShardId, StoredShard>()
  #writtenChangeCount = -1
  #writtenLineage: Lineage | undefined
  #hasEntries = false

  constructor(node: ToyNode, durable: DiskImage | undefined) {
    this.#node = node
    this.durable = durable
  }

  get lsn(): number {
    return this.durableLsn + this.unsynced.length + Number(this.#isDirty)
  }

  writeEntry(): void {
    this.#hasEntries = true
  }

  /** Ends the open record, and completes the syncs that are due. Returns whether any did. */
  sync(nowMs: number, delayMs: number): boolean {
    if (this.isHung) return false
    if (this.#isDirty) this.unsynced.push({ image: this.#takeImage(), dueMs: nowMs + delayMs })
    const { durableLsn } = this
    while (this.unsynced.length > 0 && this.unsynced[0]!.dueMs <= nowMs) {
      this.durable = this.unsynced.shift()!.image
      this.durableLsn++
    }
    return this.durableLsn > durableLsn
  }

  get #isDirty(): boolean {
    const { store, table } = this.#node
    if (this.#hasEntries || store.changeCount !== this.#writtenChangeCount) return true
    if (table.lineage !== this.#writtenLineage) return true
    return [...table.shards].some(({ state }) => !isStored(state, this.#written.get(state.descriptor.id)))
  }

  #takeImage(): DiskImage {
    const image = imageOf(this.#node)
    this.#written = new Map(image.shards.map((shard) => [shard.descriptor.id, shard]))
    this.#writtenChangeCount = this.#node.store.changeCount
    this.#writtenLineage = image.lineage
    this.#hasEntries = false
    return image
  }
}
