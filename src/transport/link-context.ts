/**
 * State shared by all links of a node: limits, counters, verb handlers, buffers and deferred work.
 *
 * Links with output, and failed requests, are queued here until the end of the current batch of work. `flush` then
 * delivers the failures (so callbacks never run synchronously) and writes each link's output in one go. `wake` asks the
 * owner to schedule that flush. Only a link's answer to its own input does not wait for it (`Exchange.isReading`).
 */
import { Buffer } from 'node:buffer'
import { SlabPool } from '../../resp/index.ts'
import type { Log } from '../runtime/log/log.ts'
import { RepeatLimit } from '../runtime/log/repeat-limit.ts'
import { NO_INPUT_OBSERVER } from '../runtime/scheduling/group-commit.ts'
import type { Pause } from '../runtime/scheduling/pause.ts'
import { dropFirst } from '../runtime/scheduling/reused-lists.ts'
import { EdgeInput } from './edge-input.ts'
import type { DetectorPorts } from './failure-detector.ts'
import { HeaderCodec } from './frame.ts'
import { NO_GENERATION } from './link-fencing.ts'
import {
  defaultLinkLimits,
  type EdgePolicy,
  type Failed,
  type FailReason,
  IncomingFrame,
  type LinkCounters,
  type LinkLimits,
  type MeshCheck,
  type NodeIdentity,
  newLinkCounters,
  type OutputGate,
  type PeerIdentity,
  PeerReply,
} from './link-ports.ts'
import { Correlations, type PendingRequest } from './pending-requests.ts'
import type { Verbs } from './verb-handlers.ts'
import type { FieldsOf, VerbSpec } from './verb-spec.ts'
import type { MeshPorts } from './wires.ts'

export interface LinkContextOptions {
  readonly identity: NodeIdentity
  readonly meshes: MeshCheck
  readonly edgePolicy: EdgePolicy
  readonly ports: MeshPorts
  readonly verbs: Verbs
  readonly log: Log
  readonly linkLimits?: Partial<LinkLimits>
  /** Defers frames and link closures while a long script runs. */
  readonly pause: Pause
  /** The clock for requests that clients wait for (pausable-clock.ts). */
  pausableMs(): number
  /** Whether the peer has reported being busy. */
  isBusy(id: string): boolean
  /** Whether heartbeats are arriving from the peer. */
  hasHeartbeat(id: string): boolean
  /** Requests a call to `flush`. Not called again until that flush has run. */
  wake(): void
  /** A handler or a callback has thrown; its link is closed. */
  onFault(error: unknown): void
}

export interface FlushableLink {
  flush(): void
}

export interface PreambleLink {
  readonly serial: number
  readonly peer: PeerIdentity
  readonly isUp: boolean
  readonly isOutputBlocked: boolean
  /** Queues a one-way frame, exempt from all limits. */
  forceSend<Spec extends VerbSpec>(verb: Spec, fields: FieldsOf<Spec>, body: Buffer, length: number): void
}

/** Sends state that a peer must receive before any later frame, on whichever link that frame takes. */
export interface FramePreamble {
  /** Also called for the frames that it sends itself. */
  beforeFrame(link: PreambleLink): void
}

interface Failure {
  readonly callback: (outcome: Failed) => void
  readonly reason: FailReason
  readonly detail: string
}

export class LinkContext {
  readonly identity: NodeIdentity
  readonly meshes: MeshCheck
  readonly edgePolicy: EdgePolicy
  readonly edgeInput: EdgeInput
  readonly ports: MeshPorts
  readonly limits: LinkLimits
  readonly verbs: Verbs
  readonly log: Log
  readonly repeats = new RepeatLimit()
  readonly counters: LinkCounters
  readonly slabs: SlabPool
  readonly headers: HeaderCodec
  readonly correlations: Correlations
  /** Reused for every frame. */
  readonly arrival: IncomingFrame
  readonly reply: PeerReply
  /**
   * While true, small writes do not schedule a flush. They are sent with the link's next urgent frame, or by its
   * `scheduleFlush` or `writeNow`.
   */
  isFlushDelayed: boolean
  inputObserver = NO_INPUT_OBSERVER
  /** Numbers the frames that the links queue. */
  frameSerial = 0
  /** When the next tick is due. */
  tickDueMs = Number.NEGATIVE_INFINITY
  /** The node is idle, so ticks are rare. */
  isIdle = false
  /** Null on an edge node, whose links have no failure detectors. */
  detection: DetectorPorts | null = null
  /** True if a failure detector sent a probe during the last tick, and so needs the next one soon. */
  isProbing = false
  /** The highest `RoundTrip.timeoutMs` among the links to data nodes, as of the last tick that had such a link. */
  slowestRoundTripMs = 0
  /** Called before work that may block the event loop, so that an idle node can alert its watchdog thread. */
  onWork: () => void = () => {}
  /** Called on signs that a peer is not idle, and so expects timely notices if this node's event loop blocks. */
  onWatched: () => void = () => {}
  /** The generation in this node's fencing tokens (routing/forwarding/fencing.ts). */
  fencingGeneration = NO_GENERATION
  /** When this number has changed, each link sends a new token before its next frame. */
  fencingTokenSerial = 0
  /** Sends the invalidations of reply caches. Null while no peer caches this node's replies. */
  preamble: FramePreamble | null = null
  /** Holds frames back until the WAL is synced. Null if persistence is disabled. */
  gate: OutputGate | null = null
  /** Links with frames waiting for a WAL sync. */
  readonly gated = new Set<FlushableLink & { close(reason: 'dropped'): void }>()
  readonly pause: Pause
  readonly pausableMs: LinkContextOptions['pausableMs']
  readonly isBusy: LinkContextOptions['isBusy']
  readonly hasHeartbeat: LinkContextOptions['hasHeartbeat']
  readonly #options: LinkContextOptions
  #linksCount: number
  readonly #dirty: FlushableLink[]
  #failures: Failure[]
  #isAwake: boolean

  constructor(options: LinkContextOptions) {
    this.identity = options.identity
    this.meshes = options.meshes
    this.edgePolicy = options.edgePolicy
    this.edgeInput = new EdgeInput(this.edgePolicy)
    this.ports = options.ports
    this.limits = { ...defaultLinkLimits(), ...options.linkLimits }
    this.pause = options.pause
    this.pausableMs = options.pausableMs
    this.isBusy = options.isBusy
    this.hasHeartbeat = options.hasHeartbeat
    this.verbs = options.verbs
    this.log = options.log
    this.counters = newLinkCounters()
    this.slabs = new SlabPool()
    this.headers = new HeaderCodec()
    this.correlations = new Correlations()
    this.arrival = new IncomingFrame()
    this.reply = new PeerReply()
    this.isFlushDelayed = false
    this.#options = options
    this.#linksCount = 0
    this.#dirty = []
    this.#failures = []
    this.#isAwake = false
  }

  closeGatedLinks(): void {
    for (const link of this.gated) link.close('dropped')
    this.gated.clear()
  }

  onGateOpen(): void {
    if (this.gated.size === 0) return
    for (const link of this.gated) this.onOutput(link)
    this.gated.clear()
  }

  nextSerial(): number {
    return ++this.#linksCount
  }

  nonce(count: number): Uint8Array {
    return Buffer.from(this.ports.randomBytes(count))
  }

  /** The caller must register a link at most once per flush. */
  onOutput(link: FlushableLink): void {
    this.#dirty.push(link)
    this.#wake()
  }

  failRequest(request: PendingRequest, reason: FailReason, detail: string): void {
    this.fail(request.callback, reason, detail)
  }

  fail(callback: (outcome: Failed) => void, reason: FailReason, detail: string): void {
    this.counters.requestsFailed[reason]++
    this.#failures.push({ callback, reason, detail })
    this.#wake()
  }

  onFault(error: unknown): void {
    this.counters.faults++
    this.#options.onFault(error)
  }

  /** Suppresses `wake` when a flush is already scheduled. */
  expectFlush(): void {
    this.#isAwake = true
  }

  /** Delivers request failures, then writes the queued output of all links. */
  flush(): void {
    this.#isAwake = true
    const failures = this.#failures
    const { isOn: isPaused } = this.pause
    if (failures.length > 0 && !isPaused) {
      this.#failures = []
      for (const { callback, reason, detail } of failures) this.#deliver(callback, reason, detail)
    }
    // Output queued during a link's flush is sent by the next flush.
    const dirtyCount = this.#dirty.length
    for (let at = 0; at < dirtyCount; at++) this.#dirty[at]!.flush()
    dropFirst(this.#dirty, dirtyCount)
    this.#isAwake = false
    if ((this.#failures.length > 0 && !isPaused) || this.#dirty.length > 0) this.#wake()
  }

  #deliver(callback: (outcome: Failed) => void, reason: FailReason, detail: string): void {
    try {
      callback({ kind: 'failed', reason, detail })
    } catch (error) {
      this.onFault(error)
    }
  }

  #wake(): void {
    if (this.#isAwake) return
    this.#isAwake = true
    this.#options.wake()
  }
}
