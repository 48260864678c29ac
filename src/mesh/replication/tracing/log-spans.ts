/**
 * Tracing spans for the writes in the log. The primary's `ReplicaFanout` span lasts from a request's first effect until every
 * replica that is keeping up has acknowledged its entry. Each replica adds a `ReplicaApply` child span.
 *
 * While tracing is on, effects are routed through this object so that it can see which entry a request writes to.
 */

import { peersForMajority } from '../../../raft/majority.ts'
import type { Append } from '../../../raft/messages.ts'
import type { Primary } from '../../../raft/primary/primary.ts'
import type { Shard } from '../../../raft/shard.ts'
import type { Span, Spans } from '../../../runtime/tracing/spans.ts'
import type { ByteWriter } from '../../../store/byte-writer.ts'
import type { EffectRoute } from '../../../store/effects/effect-log.ts'
import type { FrameContexts } from '../../../transport/frame-contexts.ts'
import type { ShardHost } from '../shard-host.ts'

/** The traced entries of one primary, by log index in ascending order, and then by request span. */
interface TracedEntries {
  readonly shard: Shard
  readonly byIndex: Map<number, Map<Span, Span>>
}

export class LogSpans implements EffectRoute {
  readonly #spans: Spans
  readonly #contexts: FrameContexts
  readonly #host: ShardHost
  readonly #fanouts = new Map<Primary, TracedEntries>()
  #applying: Span[] = []

  constructor(spans: Spans, contexts: FrameContexts, host: ShardHost) {
    this.#spans = spans
    this.#contexts = contexts
    this.#host = host
  }

  writerFor(slot: number): ByteWriter {
    const request = this.#spans.current
    if (request !== null) this.#start(request, slot)
    return this.#host.writer.writerFor(slot)
  }

  haveSameOwners(slot: number, other: number): boolean {
    return this.#host.writer.haveSameOwners(slot, other)
  }

  beforeAppend(nodeId: string, { primary }: Shard, { entries, sequence }: Append): void {
    const byIndex = this.#fanouts.get(primary!)?.byIndex
    const contexts = entries.flatMap(({ index }) =>
      Array.from(byIndex?.get(index)?.values() ?? [], ({ context }) => context),
    )
    if (contexts.length > 0) this.#contexts.send(nodeId, sequence >>> 0, new Map(contexts.entries()))
  }

  beforeApply(nodeId: string, { sequence }: Append): void {
    const parents = [...(this.#contexts.take(nodeId, sequence >>> 0)?.values() ?? [])]
    this.#applying = parents.flatMap(
      (parent) => this.#spans.startPeerSpan(nodeId, 'ReplicaApply', 'server', parent) ?? [],
    )
  }

  afterStep(): void {
    for (const span of this.#applying.splice(0)) span.end()
    for (const [primary, traced] of this.#fanouts) {
      this.#endReplicated(primary, traced)
      if (traced.byIndex.size === 0) this.#fanouts.delete(primary)
    }
  }

  #endReplicated(primary: Primary, { byIndex, shard }: TracedEntries): void {
    const followers = [...primary.followers]
    const isDeposed = shard.primary !== primary
    for (const [index, fanouts] of byIndex) {
      if (
        !isDeposed &&
        followers.some(({ isReplicating, matchIndex }) => isReplicating && matchIndex < index)
      )
        return
      const acks = followers.filter(({ matchIndex }) => matchIndex >= index).length
      const error = acks < peersForMajority(followers.length) ? 'no_quorum' : undefined
      for (const fanout of fanouts.values()) fanout.end(error, { 'mesh.acks': acks })
      byIndex.delete(index)
    }
  }

  #start(request: Span, slot: number): void {
    const shard = this.#host.shards.at(slot)
    if (!shard?.primary) return
    const index = shard.state.log.lastIndex + 1
    const traced = this.#fanouts.get(shard.primary) ?? { shard, byIndex: new Map() }
    const fanouts = traced.byIndex.get(index) ?? new Map<Span, Span>()
    const replicaCount = [...shard.primary.followers].length
    if (replicaCount === 0 || fanouts.has(request)) return
    const span = this.#spans.start('ReplicaFanout', 'client', request.context, {
      'mesh.replicas': replicaCount,
    })
    if (span === null) return
    traced.byIndex.set(index, fanouts.set(request, span))
    this.#fanouts.set(shard.primary, traced)
  }
}
