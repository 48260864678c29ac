/**
 * Starts anti-entropy (src/raft/primary/anti-entropy.ts) every `repair-interval` and on request, and reports its progress.
 * Only primaries compare copies, so a run covers the shards that this node leads.
 */

import { nodeOf } from '../../raft/member.ts'
import type { Progress } from '../../raft/primary/progress.ts'
import type { RepairState } from '../../redis/session/mesh-interface.ts'
import type { NodeState } from '../../redis/session/node-state.ts'
import { DurationHistogram } from '../../redis/stats/duration-histogram.ts'
import type { MeshClock } from '../../runtime/scheduling/clock.ts'
import type { Span } from '../../runtime/tracing/spans.ts'
import type { ShardHost } from './shard-host.ts'

export interface RepairScheduleDeps {
  readonly clock: MeshClock
  readonly node: NodeState
  wake(): void
}

type Outcome = 'clean' | 'dirty' | 'failed'

export class RepairSchedule {
  readonly counters = { clean: 0, dirty: 0, failed: 0, keysRepaired: 0, bytes: 0, lastMs: 0 }
  readonly #durations = new DurationHistogram()
  readonly #deps: RepairScheduleDeps
  readonly #host: ShardHost
  /** The comparison in progress, with Raft's counters at its start. */
  #run:
    | { readonly startedMs: number; readonly before: ShardHost['counters']; readonly span: Span | null }
    | undefined
  #last: { readonly endedMs: number; readonly outcome: Outcome } | undefined
  #idleSinceMs: number
  #isRequested = false

  constructor(deps: RepairScheduleDeps, host: ShardHost) {
    this.#deps = deps
    this.#host = host
    this.#idleSinceMs = deps.clock.monotonicMs()
  }

  /** Whether a comparison is running or queued, and so needs ticks. */
  get isActive(): boolean {
    return this.#run !== undefined || this.#isRequested
  }

  get summary(): { readonly pending: number; readonly failed: number; readonly keysRepaired: number } {
    const { failed, keysRepaired } = this.counters
    return { pending: Number(this.isActive), failed, keysRepaired }
  }

  /** Requests a run, and returns its number of comparisons. One checksum covers a whole shard, so comparing fewer would save nothing. */
  enqueue(): number {
    const { length } = this.#followers()
    this.#isRequested ||= length > 0
    this.#deps.wake()
    return length
  }

  onTick(nowMs: number): void {
    const checks = this.#host.shards.led.map(({ primary }) => primary!.antiEntropy)
    // A difference is followed by a sync, which belongs to the same run.
    const isRepairing =
      this.#host.counters.checksDiffering !== this.#run?.before.checksDiffering &&
      this.#followers().some(({ advancingSync }) => advancingSync !== null)
    if (this.#run !== undefined && !checks.some(({ isCheckingAll }) => isCheckingAll) && !isRepairing)
      this.#finish(nowMs)
    if (this.#followers().length === 0) {
      this.#isRequested = false
      this.#idleSinceMs = nowMs
    } else if (this.#run === undefined && (this.#isRequested || nowMs >= this.#dueMs())) {
      this.#isRequested = false
      this.#run = {
        startedMs: nowMs,
        before: { ...this.#host.counters },
        span: this.#deps.node.spans?.start('AntiEntropy', 'internal', null) ?? null,
      }
      for (const antiEntropy of checks) antiEntropy.checkAll()
    }
  }

  state(): RepairState {
    const nowMs = this.#deps.clock.monotonicMs()
    const { bytes, clean, dirty, failed, keysRepaired, lastMs } = this.counters
    const isRunning = this.#run !== undefined
    const stats = {
      running: Number(isRunning),
      queued: Number(this.#isRequested),
      cycles: clean + dirty + failed,
      clean,
      dirty,
      failed,
      'keys-pushed': keysRepaired,
      bytes,
      'last-ms': lastMs,
    }
    return {
      stats: Object.entries(stats),
      cycleTimes: this.#durations.steps(),
      owners: [...new Set(this.#followers().map(({ member }) => member))].map((member) => ({
        nodeId: nodeOf(member),
        state: this.#host.links.get(member) === undefined ? 'away' : isRunning ? 'running' : 'waiting',
        outcome: this.#last?.outcome ?? 'none',
        intervalMs: this.#intervalMs(),
        dueInMs: isRunning || this.#intervalMs() === 0 ? 0 : Math.max(0, Math.round(this.#dueMs() - nowMs)),
        comparedMsAgo: this.#last === undefined ? -1 : Math.round(nowMs - this.#last.endedMs),
      })),
    }
  }

  #followers(): Progress[] {
    return this.#host.shards.followers
  }

  /** 0 if automatic repair is off. */
  #intervalMs(): number {
    const { config } = this.#deps.node
    return config.is('repair') ? config.number('repair-interval') * 1000 : 0
  }

  #dueMs(): number {
    return this.#idleSinceMs + (this.#intervalMs() || Number.POSITIVE_INFINITY)
  }

  #finish(nowMs: number): void {
    const { before, span, startedMs } = this.#run!
    const { bytesSent, checksDiffering, checksEqual, keysSent } = this.#host.counters
    const { counters } = this
    let outcome: Outcome = checksEqual > before.checksEqual ? 'clean' : 'failed'
    if (checksDiffering > before.checksDiffering) {
      outcome = 'dirty'
      counters.keysRepaired += keysSent - before.keysSent
      counters.bytes += bytesSent - before.bytesSent
    }
    counters[outcome]++
    span?.end(outcome === 'failed' ? 'incomplete' : undefined, { 'mesh.outcome': outcome })
    counters.lastMs = Math.round(nowMs - startedMs)
    this.#durations.add(counters.lastMs)
    this.#last = { endedMs: nowMs, outcome }
    this.#idleSinceMs = nowMs
    this.#run = undefined
  }
}
