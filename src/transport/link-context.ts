/**
 * Link context [Machine]: what all links of a node share: limits, counters, verbs, buffers, and the work of the current turn.
 *
 * Links with output and failed asks wait here for the end of the turn. `flush` then reports the
 * failures - so that no caller is called back inside its own call - and writes the output of each
 * link at once. `wake` asks the owner for that flush, once a turn.
 */
import { Buffer } from 'node:buffer'
import { NO_IDENTITY } from '../../gossip/index.ts'
import { SlabPool } from '../../resp/index.ts'
import type { Log } from '../log/log.ts'
import { RepeatLimit } from '../log/repeat-limit.ts'
import { Pause } from '../scheduling/pause.ts'
import { EdgeInput } from './edge-input.ts'
import { frameBytesMax, HeaderCodec } from './frame.ts'
import { NO_GENERATION } from './link-fencing.ts'
import {
  Answer,
  Arrival,
  type Callback,
  defaultLinkLimits,
  type EdgePolicy,
  type FailReason,
  type LinkCounters,
  type LinkLimits,
  type MeshCheck,
  type NodeIdentity,
  newLinkCounters,
  type OutputGate,
} from './link-ports.ts'
import { Correlations, type PendingRequest } from './pending-requests.ts'
import type { Verbs } from './verb-handlers.ts'
import type { MeshPorts } from './wires.ts'

export interface LinkContextOptions {
  readonly identity: NodeIdentity
  /** Default: this node has no mesh, and admits all. */
  readonly meshes?: MeshCheck
  /** Default: every valid edge key is accepted, with frames of any legal length. */
  readonly edgePolicy?: EdgePolicy
  readonly ports: MeshPorts
  readonly verbs: Verbs
  readonly log: Log
  readonly linkLimits?: Partial<LinkLimits>
  /** Holds back frames and the ends of links while a long script runs. Default: there is never a pause. */
  readonly pause?: Pause
  /** The clock for requests that clients wait for (pausable-clock.ts). Default: the monotonic clock. */
  pausableMs?(): number
  /** Has the peer reported that it is busy? Default: never. */
  isBusy?(id: string): boolean
  /** Do heartbeats of the peer arrive? Default: no. */
  isBeating?(id: string): boolean
  /** There is something to flush at the end of this turn; not called again until the flush. */
  wake(): void
  /** A handler or a callback has thrown; its link is closed. */
  onFault(error: unknown): void
}

export interface FlushableLink {
  flush(): void
}

interface Failure {
  readonly callback: Callback
  readonly reason: FailReason
  readonly detail: string
}

interface TakenFrame {
  /** Those of the verb `taken`. */
  readonly fields: [birth: number, number: number]
  readonly id: Buffer
  /** The value of `takenCount` with this frame. */
  count: number
}

export const ANY_MESH: MeshCheck = {
  describeTo: () => ({ ...NO_IDENTITY, demand: 'none' }),
  admits: () => true,
}

const ANY_EDGE: EdgePolicy = {
  refusalOf: () => undefined,
  frameBytesMax: () => frameBytesMax,
  inputBytesMax: () => Number.POSITIVE_INFINITY,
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
  readonly arrival: Arrival
  readonly reply: Answer
  /**
   * While true, small output does not wake the owner. It leaves with the next urgent frame of its
   * link, or when the link is passed to `onOutput`.
   */
  isFlushDelayed: boolean
  /** When the next tick is due. */
  tickDueMs = Number.NEGATIVE_INFINITY
  /** The node is idle, so ticks are rare. */
  isIdle = false
  /** Of this node. No peer may read a frame of this epoch before it knows the epoch (placement-switch.ts). */
  epoch = { number: 0, term: 0 }
  /** By coordinator. No peer may read a frame before it knows which frames were taken until then (in-doubt-frames.ts). */
  readonly taken = new Map<string, TakenFrame>()
  takenCount = 0
  /** The generation in this node's fencing tokens (routing/forwarding/fencing.ts). */
  fencingGeneration = NO_GENERATION
  /** When this number has changed, each link sends a new token before its next frame. */
  fencingTokenSerial = 0
  /** Null without a disk. */
  gate: OutputGate | null = null
  /** The links with frames that wait at the gate. */
  readonly gated = new Set<FlushableLink>()
  readonly pause: Pause
  readonly #options: LinkContextOptions
  #linksCount: number
  readonly #dirty: FlushableLink[]
  #failures: Failure[]
  #isAwake: boolean

  constructor(options: LinkContextOptions) {
    this.identity = options.identity
    this.meshes = options.meshes ?? ANY_MESH
    this.edgePolicy = options.edgePolicy ?? ANY_EDGE
    this.edgeInput = new EdgeInput(this.edgePolicy)
    this.ports = options.ports
    this.limits = { ...defaultLinkLimits(), ...options.linkLimits }
    this.pause = options.pause ?? new Pause()
    this.verbs = options.verbs
    this.log = options.log
    this.counters = newLinkCounters()
    this.slabs = new SlabPool()
    this.headers = new HeaderCodec()
    this.correlations = new Correlations()
    this.arrival = new Arrival()
    this.reply = new Answer()
    this.isFlushDelayed = false
    this.#options = options
    this.#linksCount = 0
    this.#dirty = []
    this.#failures = []
    this.#isAwake = false
  }

  pausableMs(): number {
    return this.#options.pausableMs?.() ?? this.ports.monotonicMs()
  }

  isBusy(id: string): boolean {
    return this.#options.isBusy?.(id) ?? false
  }

  isBeating(id: string): boolean {
    return this.#options.isBeating?.(id) ?? false
  }

  onGateOpen(): void {
    if (this.gated.size === 0) return
    for (const link of this.gated) this.onOutput(link)
    this.gated.clear()
  }

  /** Call it before the requests of the frame run. With a disk a write may outlive the process there, so nothing is told. */
  noteTaken(id: string, birth: number, number: number): void {
    if (this.gate !== null) return
    let last = this.taken.get(id)
    if (last === undefined)
      this.taken.set(id, (last = { fields: [birth, number], id: Buffer.from(id, 'latin1'), count: 0 }))
    last.fields[0] = birth
    last.fields[1] = number
    last.count = ++this.takenCount
  }

  nextSerial(): number {
    return ++this.#linksCount
  }

  nonce(count: number): Uint8Array {
    return Buffer.from(this.ports.randomBytes(count))
  }

  /** The caller makes sure that a link is registered only once a turn. */
  onOutput(link: FlushableLink): void {
    this.#dirty.push(link)
    this.#wake()
  }

  failRequest(request: PendingRequest, reason: FailReason, detail: string): void {
    this.fail(request.callback, reason, detail)
  }

  fail(callback: Callback, reason: FailReason, detail: string): void {
    this.counters.requestsFailed[reason]++
    this.#failures.push({ callback, reason, detail })
    this.#wake()
  }

  onFault(error: unknown): void {
    this.counters.faults++
    this.#options.onFault(error)
  }

  /** A flush follows at the end of this turn anyway, so `wake` is not needed. */
  expectFlush(): void {
    this.#isAwake = true
  }

  /** The end of a turn: reports failed asks, then writes the queued output of the links. */
  flush(): void {
    this.#isAwake = true
    const failures = this.#failures
    const { isOn: isPaused } = this.pause
    if (failures.length > 0 && !isPaused) {
      this.#failures = []
      for (const { callback, reason, detail } of failures) this.#deliver(callback, reason, detail)
    }
    // A link may get more output within its flush: that leaves in the next one.
    for (let left = this.#dirty.length; left > 0; left--) this.#dirty.shift()?.flush()
    this.#isAwake = false
    if ((this.#failures.length > 0 && !isPaused) || this.#dirty.length > 0) this.#wake()
  }

  #deliver(callback: Callback, reason: FailReason, detail: string): void {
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
