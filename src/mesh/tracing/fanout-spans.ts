/**
 * Tracing spans for replicated writes. The primary's `ReplicaFanout` span lasts from a request's first effect until
 * every replica has acknowledged, refused or missed the batch. Each replica adds a `ReplicaApply` child span.
 *
 * While tracing is on, effects are routed through this object so that it can see which batches a request writes to.
 */
import type { Batch } from '../../replication/writes/batch.ts'
import type { Batches } from '../../replication/writes/batches.ts'
import type { ByteWriter } from '../../store/byte-writer.ts'
import type { EffectRoute } from '../../store/effects/effect-log.ts'
import type { Span, Spans } from '../../tracing/spans.ts'
import type { FrameContexts } from './frame-contexts.ts'

export class FanoutSpans implements EffectRoute {
  readonly #spans: Spans
  readonly #contexts: FrameContexts
  readonly #batches: Batches
  /** Keyed by batch number, then by request span. */
  readonly #fanouts = new Map<number, Map<Span, Span>>()

  constructor(spans: Spans, contexts: FrameContexts, batches: Batches) {
    this.#spans = spans
    this.#contexts = contexts
    this.#batches = batches
  }

  writerFor(slot: number): ByteWriter {
    const writer = this.#batches.writerFor(slot)
    const request = this.#spans.current
    if (request !== null) this.#start(request, this.#batches.openFor(slot))
    return writer
  }

  haveSameOwners(slot: number, other: number): boolean {
    return this.#batches.haveSameOwners(slot, other)
  }

  beforeSend(peerId: string, batch: number): void {
    const fanouts = this.#fanouts.get(batch)
    if (fanouts === undefined) return
    const contexts = Array.from(fanouts.values(), ({ context }) => context)
    this.#contexts.send(peerId, batch, new Map(contexts.entries()))
  }

  /** Starts the replica-side spans. The caller must end them. */
  beforeApply(peerId: string, batch: number): readonly Span[] | undefined {
    const contexts = this.#contexts.take(peerId, batch)
    if (contexts === undefined) return undefined
    return [...contexts.values()].flatMap(
      (parent) => this.#spans.startPeerSpan(peerId, 'ReplicaApply', 'server', parent) ?? [],
    )
  }

  #start(request: Span, batch: Batch): void {
    const { acksForQuorum, peerIds } = batch.group
    const fanouts = this.#fanouts.get(batch.number) ?? new Map<Span, Span>()
    if (peerIds.length === 0 || fanouts.has(request)) return
    const span = this.#spans.start('ReplicaFanout', 'client', request.context, {
      'mesh.replicas': peerIds.length,
    })
    if (span === null) return
    this.#fanouts.set(batch.number, fanouts.set(request, span))
    batch.onAllReplies ??= (acks) => {
      this.#fanouts.delete(batch.number)
      for (const fanout of fanouts.values())
        fanout.end(acks < acksForQuorum ? 'no_quorum' : undefined, { 'mesh.acks': acks })
    }
  }
}
