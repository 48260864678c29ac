/**
 * Tracing spans for the writes in the log. The primary's `ReplicaFanout` span lasts from a request's first effect until every
 * replica that is keeping up has acknowledged its entry. Each replica adds a `ReplicaApply` child span.
 *
 * While tracing is on, effects are routed through this object so that it can see which entry a request writes to.
 */
import { peersForMajority } from '../../placement/majority.ts'
import type { Append } from '../../shard/messages.ts'
import type { Primary } from '../../shard/primary/primary.ts'
import type { ShardHost } from '../../shard-host/shard-host.ts'
import type { ByteWriter } from '../../store/byte-writer.ts'
import type { EffectRoute } from '../../store/effects/effect-log.ts'
import type { Span, Spans } from '../../tracing/spans.ts'
import type { FrameContexts } from './frame-contexts.ts'

export class LogSpans implements EffectRoute {
  readonly #spans: Spans
  readonly #contexts: FrameContexts
  readonly #host: ShardHost
  /** By log index in ascending order, then by request span. */
  readonly #fanouts = new Map<number, Map<Span, Span>>()
  /** The primary that has appended those entries. */
  #primary: Primary | null = null
  #applying: Span[] = []

  constructor(spans: Spans, contexts: FrameContexts, host: ShardHost) {
    this.#spans = spans
    this.#contexts = contexts
    this.#host = host
  }

  writerFor(slot: number): ByteWriter {
    const request = this.#spans.current
    if (request !== null) this.#start(request)
    return this.#host.writer.writerFor(slot)
  }

  haveSameOwners(): boolean {
    return true
  }

  beforeAppend(nodeId: string, { entries, sequence }: Append): void {
    const contexts = entries.flatMap(({ index }) =>
      Array.from(this.#fanouts.get(index)?.values() ?? [], ({ context }) => context),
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
    if (this.#fanouts.size === 0) return
    const followers = [...this.#primary!.followers]
    const isDeposed = this.#host.shard?.primary !== this.#primary
    for (const [index, fanouts] of this.#fanouts) {
      if (
        !isDeposed &&
        followers.some(({ isReplicating, matchIndex }) => isReplicating && matchIndex < index)
      )
        return
      const acks = followers.filter(({ matchIndex }) => matchIndex >= index).length
      const error = acks < peersForMajority(followers.length) ? 'no_quorum' : undefined
      for (const fanout of fanouts.values()) fanout.end(error, { 'mesh.acks': acks })
      this.#fanouts.delete(index)
    }
  }

  #start(request: Span): void {
    const { shard, writer } = this.#host
    const index = writer.lastSent + 1
    const fanouts = this.#fanouts.get(index) ?? new Map<Span, Span>()
    const replicaCount = [...(shard?.primary?.followers ?? [])].length
    if (replicaCount === 0 || fanouts.has(request)) return
    const span = this.#spans.start('ReplicaFanout', 'client', request.context, {
      'mesh.replicas': replicaCount,
    })
    if (span === null) return
    this.#primary = shard!.primary
    this.#fanouts.set(index, fanouts.set(request, span))
  }
}
