/*
 * Tells the progress checks of the fuzzer when a sync last advanced.
 *
 * A sync advances only if it gets further than every earlier attempt for the same copy, so one that keeps starting over does not
 * count. Each copy has its own record. Otherwise, a long sync of one member would hide the progress of all shorter ones.
 */
import type { ShardId } from '../../../src/raft/descriptor.ts'
import type { NodeId } from '../../../src/raft/member.ts'

export class SyncProgress {
  advancedMs = 0
  /** By receiver and shard, the most frames that any one sync has had answered. */
  readonly #records = new Map<string, number>()

  reset(nowMs: number): void {
    this.#records.clear()
    this.advancedMs = nowMs
  }

  onFrame(receiver: NodeId, shardId: ShardId, answeredFrames: number, nowMs: number): void {
    const copy = `${receiver} ${shardId}`
    if (answeredFrames <= (this.#records.get(copy) ?? 0)) return
    this.#records.set(copy, answeredFrames)
    this.advancedMs = nowMs
  }
}
