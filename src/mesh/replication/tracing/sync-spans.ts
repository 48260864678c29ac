/**
 * Tracing spans for the syncs of a primary. `HintReplay` compares the keys that a member has missed, and `MerkleSync` descends
 * the Merkle tree. Raft knows nothing of tracing, so the spans follow its state.
 */
import { nodeOf } from '../../../raft/member.ts'
import type { Progress } from '../../../raft/primary/progress.ts'
import type { SyncSender } from '../../../raft/sync/sync-sender.ts'
import type { Span, Spans } from '../../../runtime/tracing/spans.ts'

const NAMES = { 'changed-keys': 'HintReplay', 'merkle-tree': 'MerkleSync' }

export class SyncSpans {
  readonly #spans: Spans
  readonly #open = new Map<Progress, { readonly sync: SyncSender; readonly span: Span | null }>()

  constructor(spans: Spans) {
    this.#spans = spans
  }

  afterStep(followers: readonly Progress[]): void {
    for (const [progress, { span, sync }] of this.#open) {
      if (progress.sync === sync && followers.includes(progress)) continue
      const attributes = { 'mesh.keys': sync.sent.keys, 'mesh.bytes': sync.sent.bytes }
      span?.end(progress.mode === 'replicate' ? undefined : 'incomplete', attributes)
      this.#open.delete(progress)
    }
    for (const progress of followers) {
      const { member, sync } = progress
      if (sync?.method && !this.#open.has(progress))
        this.#open.set(progress, {
          sync,
          span: this.#spans.startPeerSpan(nodeOf(member), NAMES[sync.method], 'client'),
        })
    }
  }
}
