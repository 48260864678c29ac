/**
 * Mesh requests [Machine]: connects the parts that forward requests: sends requests to the primary of their keys, and runs
 * requests that other nodes forward to this one.
 */
import { SlabPool } from '../../resp/index.ts'
import type { Node } from '../node/node.ts'
import { EarlyReplies } from '../routing/forwarding/early-replies.ts'
import {
  EARLY_BYTES,
  earlyOf,
  frameNumberOf,
  idOfClient,
  lastTakenOf,
  rawsAt,
  writeBehindLost,
} from '../routing/forwarding/forward-codec.ts'
import {
  Forwarded,
  type ForwardedHost,
  type ReplyCourse,
  type RespondForwarded,
} from '../routing/forwarding/forwarded-requests.ts'
import { FrameOrder } from '../routing/forwarding/frame-order.ts'
import { ReplyBacklog } from '../routing/forwarding/reply-backlog.ts'
import type { ForwardOutcome } from '../routing/forwarding/reply-fetcher.ts'
import { Forwards } from '../routing/forwarding.ts'
import type { Router } from '../routing/router.ts'
import type { ScatterGather } from '../routing/scatter-gather.ts'
import { withScript } from '../routing/scripts.ts'
import type { Clock } from '../scheduling/clock.ts'
import type { SessionLink, SessionTracer } from '../session/session.ts'
import { ByteWriter } from '../store/byte-writer.ts'
import type { Answered, Correspondent } from '../transport/link-ports.ts'
import type { Pool } from '../transport/pool.ts'
import type { Verbs } from '../transport/verb-handlers.ts'
import { verbs } from '../transport/verbs.ts'
import type { ForwardSpans } from './tracing/forward-spans.ts'

export interface RequestsPorts {
  readonly selfId: string
  readonly clock: Clock
  soon(run: () => void): void
  wake(): void
  pool(): Pool
  fingerprint(): number
  primaryId(slot: number): string | undefined
  router(): Router
  scatterGather(): ScatterGather
  /** True if this node has applied all effects of the peer up to this batch. */
  hasApplied(peerId: string, batch: number): boolean
}

const DEADLINE_MS = 4000
const NOTHING = Buffer.alloc(0)
/**
 * Each forwarded frame holds a buffer until its writes are confirmed. While an owner is away there are many such frames, and
 * large buffers would leave the process larger for good.
 */
const [SLABS_MAX, SLAB_BYTES] = [512, 16_384]

export class MeshRequests {
  readonly forwards: Forwards
  readonly backlog: ReplyBacklog
  readonly host: ForwardedHost
  tracer: ForwardSpans | null = null
  readonly #node: Node
  readonly #ports: RequestsPorts
  readonly #early: EarlyReplies
  readonly #order: FrameOrder
  readonly #behindLost = new ByteWriter()
  /** Early replies, to be sent once the effects of their writes are on their way. */
  readonly #toTell: (() => void)[] = []

  constructor(node: Node, ports: RequestsPorts) {
    this.#node = node
    this.#ports = ports
    this.#early = new EarlyReplies(ports.clock.wallMs())
    this.#order = new FrameOrder((peerId) => ports.pool().isUp(peerId))
    this.forwards = new Forwards({
      ask: (peerId, previous, body, length, answered) => {
        if (peerId === ports.selfId) this.#askSelf(body, length, answered)
        else this.#ask(peerId, previous, body, length, answered)
      },
      askReplies: (peerId, client, bytes, answered) => this.#askReplies(peerId, client, bytes, answered),
      linkOf: (client) => this.#linkOf(client),
      primaryId: (slot) => ports.primaryId(slot),
      clock: ports.clock,
      wake: () => ports.wake(),
      withScript: (request) => withScript(node.state.scripting.cache, request),
      onRoom: () => ports.router().onRoom(),
    })
    const { executor, space } = node
    this.host = {
      slabs: new SlabPool(SLABS_MAX, SLAB_BYTES),
      onRequest: (session, args) => {
        // Forwarded frames wait for a long script, and get here only once it counts as busy.
        const { long } = node.state.scripting
        if (long === null) ports.scatterGather().onRequest(session, args)
        else session.writer.error(long.busyError)
      },
      onTurnStart: () => {
        executor.beginTurn(ports.clock.wallMs())
        ports.router().onTurnStart()
      },
      onTurnEnd: () => {
        executor.endTurn()
        space.ahead.forget()
      },
    }
    this.backlog = new ReplyBacklog({
      clock: ports.clock,
      queuedBytesTo: (peerId) => ports.pool().linkHealth(peerId)?.queuedBytes,
      run: (peerId, body, course, done) => this.#serve(peerId, body, done, course),
      give: (buffer) => this.host.slabs.give(buffer),
    })
  }

  bind(table: Verbs): void {
    table.bind('forward', (from, { body, correlation, fields }) => {
      const { birth, id } = from.peer
      const isSound = rawsAt(body) >= 0
      if (!isSound || this.#order.takes(id, birth, fields[1] as number, frameNumberOf(body))) {
        return this.#onForward(from, correlation, body)
      }
      this.#behindLost.clear()
      writeBehindLost(this.#order.lastOf(id, birth), this.#behindLost)
      from.answer(correlation, [], this.#behindLost.bytes, 0, this.#behindLost.length)
      this.#ports.wake()
    })
    table.bind('verdict', (from, { correlation, fields }) => {
      this.#early.ask(fields[0] as number, (body, length) => {
        if (body === undefined) from.fail(correlation, 'the outcome is no longer known', true)
        else from.answer(correlation, [], body, 0, length)
        this.#ports.wake()
      })
    })
    table.bind('fetch', (from, arrival) => {
      const { correlation, fields } = arrival
      const [client, bytes] = fields as [number, number]
      this.backlog.serve(from.peer.id, client, bytes, (body, length) => {
        from.answer(correlation, [], body, 0, length)
        this.#ports.wake()
      })
    })
  }

  /** Drops the replies that the peer would have fetched over this link. */
  onLinkDown(peerId: string): void {
    this.backlog.forget(peerId)
  }

  /** Called after the effects of this round were sent: the requesting node applies them before it reads the early replies. */
  flush(): void {
    while (this.#toTell.length > 0) this.#toTell.pop()!()
  }

  #onForward(from: Correspondent, correlation: number, body: Buffer): void {
    const { id } = from.peer
    let number = 0
    const isSound = rawsAt(body) >= 0
    const traced = isSound ? this.tracer?.onFrame(id, body) : null
    const respond: RespondForwarded = (replies, length) => {
      if (number !== 0) return this.#early.complete(number, replies, length)
      traced?.onReplies(replies, length)
      if (replies === undefined) from.fail(correlation, 'malformed forward frame', true)
      else from.answer(correlation, [], replies, 0, length)
      this.#ports.wake()
    }
    if (!isSound) return respond(undefined, 0)
    const course = this.backlog.courseOf(id, frameNumberOf(body))
    const forwarded = this.#serve(id, body, respond, course, true, traced)
    if (forwarded.sharedBatch === 0) return
    this.#toTell.push(() => {
      if (forwarded.sharedBatch === 0) return
      number = this.#early.open()
      forwarded.tellEarly(number, (replies, length) => {
        traced?.onReplies(replies, length)
        from.answer(correlation, [], replies, 0, length)
      })
    })
  }

  #ask(
    peerId: string,
    previous: number,
    body: Buffer,
    length: number,
    answered: (outcome: ForwardOutcome) => void,
  ): void {
    const onAnswered = toldTo((outcome) => {
      const lastTaken =
        outcome.kind === 'answer' ? lastTakenOf(outcome.bytes, outcome.start, outcome.end) : undefined
      if (lastTaken !== undefined) return answered({ kind: 'lost', lastTaken })
      const early = outcome.kind === 'answer' ? earlyOf(outcome.bytes, outcome.start, outcome.end) : undefined
      if (outcome.kind !== 'answer' || early === undefined) return answered(outcome)
      const { bytes, end } = outcome
      const start = outcome.start + EARLY_BYTES
      if (this.#ports.hasApplied(peerId, early.batch)) answered({ kind: 'answer', bytes, start, end })
      else this.#askVerdict(peerId, early.number, Buffer.from(bytes.subarray(start, end)), answered)
    })
    const fields = [this.#ports.fingerprint(), previous]
    this.#ports.pool().ask(peerId, verbs.forward, fields, body, DEADLINE_MS, onAnswered, 0, length)
  }

  #askReplies(
    peerId: string,
    client: number,
    bytes: number,
    answered: (outcome: ForwardOutcome) => void,
  ): void {
    this.#ports.pool().ask(peerId, verbs.fetch, [client, bytes], NOTHING, DEADLINE_MS, toldTo(answered))
    this.#ports.wake()
  }

  #linkOf(client: number): SessionLink | undefined {
    const { clients } = this.#node.state
    const id = idOfClient(client, clients.latestId, (one) => clients.get(one) !== undefined)
    return id === undefined ? undefined : clients.get(id)!.link
  }

  /** Asks the primary if its early replies hold: this node has not applied the effects they depend on. */
  #askVerdict(
    peerId: string,
    number: number,
    told: Buffer,
    answered: (outcome: ForwardOutcome) => void,
  ): void {
    const onAnswered = toldTo((outcome) => {
      if (outcome.kind !== 'answer') answered({ kind: 'failed', hasRunMaybe: true, isOverloaded: false })
      else if (outcome.start < outcome.end) answered(outcome)
      else answered({ kind: 'answer', bytes: told, start: 0, end: told.length })
    })
    this.#ports.pool().ask(peerId, verbs.verdict, [number], NOTHING, DEADLINE_MS, onAnswered)
  }

  /** This node may have become the primary of a request that was queued for forwarding. */
  #askSelf(body: Buffer, length: number, answered: (outcome: ForwardOutcome) => void): void {
    const own = Buffer.from(body.subarray(0, length))
    const respond: RespondForwarded = (bytes, end) => {
      if (bytes === undefined) answered({ kind: 'failed', hasRunMaybe: true, isOverloaded: false })
      else answered({ kind: 'answer', bytes, start: 0, end })
    }
    this.#ports.soon(() => this.#serve(this.#ports.selfId, own, respond))
  }

  #serve(
    from: string,
    body: Buffer,
    respond: RespondForwarded,
    course: ReplyCourse | null = null,
    maySuspend = false,
    tracer: SessionTracer | null = null,
  ): Forwarded {
    const at = rawsAt(body)
    const forwarded = new Forwarded(this.host, from, body, at, this.#ports.clock.wallMs(), respond, course)
    forwarded.session.maySuspend = maySuspend
    forwarded.session.tracer = tracer
    forwarded.run()
    forwarded.session.maySuspend = false
    return forwarded
  }
}

function toldTo(answered: (outcome: ForwardOutcome) => void): Answered {
  return (outcome) => {
    if (outcome.kind === 'answer') {
      const { bytes, end, start } = outcome
      return answered({ kind: 'answer', bytes, start, end })
    }
    const isOverloaded = outcome.reason === 'overload'
    const hasRunMaybe = outcome.reason !== 'refused' && !isOverloaded
    answered({ kind: 'failed', hasRunMaybe, isOverloaded })
  }
}
