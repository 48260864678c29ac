/**
 * One connection to a peer: a handshake, followed by frames in both directions.
 *
 * Frames are sent in order and at most once. Every request completes exactly once, with a reply, a failure, a timeout
 * or the link closing. Malformed input can at worst close the link. Frames may be queued while the link is still
 * connecting (state `opening`) or in its handshake (`greeting`).
 */
import { Buffer } from 'node:buffer'
import type { InputKind } from '../runtime/scheduling/pause.ts'
import type { Circuit } from './circuit-breaker.ts'
import { FailureDetector, PING_AFTER_MS } from './failure-detector.ts'
import { FrameReader, frameBytesMax, frameOf, slowestBytesPerMs, TLS_HANDSHAKE } from './frame.ts'
import { dispatchFrame, type ReceivingLink } from './frame-dispatch.ts'
import { Exchange } from './frame-exchange.ts'
import { Handshake, HandshakeDeadline, type HandshakeMessage, peerMeshOf } from './handshake.ts'
import { LinkClose } from './link-close.ts'
import type { LinkContext } from './link-context.ts'
import { LinkFencing } from './link-fencing.ts'
import { LinkLog } from './link-log.ts'
import { LinkPings } from './link-pings.ts'
import {
  type CallbackOf,
  type CloseReason,
  EMPTY_BODY,
  type LinkOwner,
  NO_DEADLINE,
  noPeer,
  type Outcome,
  type PeerIdentity,
  type Refusal,
} from './link-ports.ts'
import { nonceBytes } from './link-verbs.ts'
import { NO_ROUTE, type Route } from './relay/route.ts'
import type { RoundTrip } from './round-trip.ts'
import type { FieldsOf } from './verb-spec.ts'
import { type ReplyFields, type VerbFields, type VerbSpec, verbs } from './verbs.ts'
import type { Wire, WireCloseReason, WireEvents } from './wires.ts'

export type LinkState = 'opening' | 'greeting' | 'up' | 'closed'

export class Link implements ReceivingLink, WireEvents {
  readonly context: LinkContext
  /** `to` if this node dialed, `from` if the peer did. */
  readonly direction: 'to' | 'from'
  /** Unique among all links of this node. */
  readonly serial: number
  readonly createdMs: number
  /** The remote address, for log lines. */
  readonly remote: string
  owner: LinkOwner<Link>
  peer: PeerIdentity
  state: LinkState
  /** The nodes that relay this link, nearest first (relay/relays.ts). Empty for a direct link. */
  via = NO_ROUTE
  /** The link has failed, but counts as up until a long script has ended. */
  hasDeferredClose = false
  /** Why the peer has refused the handshake. */
  peerRefusal: string | undefined
  readonly gracefulClose: LinkClose
  readonly deadline: HandshakeDeadline
  readonly fencing = new LinkFencing()
  readonly pings = new LinkPings()
  /** Set once the link is up, unless either side is an edge node. */
  detector: FailureDetector | undefined = undefined
  /** While true, nothing is sent, so that frames on an older link to the same peer arrive first. */
  #isCorked: boolean
  readonly #exchange: Exchange
  readonly #reader: FrameReader
  readonly #handshake: Handshake
  readonly #log: LinkLog
  #wire: Wire | undefined
  /** Receives the events of the connection after `handOver`. */
  #successor: WireEvents | undefined
  readonly #timeout: LinkTimeout
  #tickedAtMs: number
  #isFirstChunk = true
  /** Further bytes follow the frame that is being handled. */
  #hasMoreInput = false
  #isStandby = false
  #isConnected = false
  #keyRemovedMs: number | undefined

  constructor(
    context: LinkContext,
    owner: LinkOwner<Link>,
    direction: 'to' | 'from',
    remote: string,
    expectedId = '',
  ) {
    const nowMs = context.ports.monotonicMs()
    this.context = context
    this.direction = direction
    this.serial = context.nextSerial()
    this.createdMs = context.ports.wallMs()
    this.remote = remote
    this.owner = owner
    this.peer = noPeer
    this.state = direction === 'to' ? 'opening' : 'greeting'
    this.gracefulClose = new LinkClose()
    this.#isCorked = false
    this.#exchange = new Exchange(context, this)
    this.#reader = new FrameReader(context.limits.handshakeFrameBytesMax)
    const side = direction === 'to' ? 'dialler' : 'acceptor'
    const { edgePolicy, meshes } = context
    const binding = () => this.#wire?.binding
    const options = {
      side,
      expectedId,
      dialedAddress: direction === 'to' ? remote : undefined,
      serial: this.serial,
      nonce: context.nonce(nonceBytes),
      meshes,
      edgePolicy,
      binding,
    } as const
    this.#handshake = new Handshake(context.identity, options, (peer) => this.owner.refusalOf(this, peer))
    this.#log = new LinkLog(context, direction, remote)
    this.#wire = undefined
    this.deadline = new HandshakeDeadline(nowMs, context.limits, direction === 'from')
    this.#timeout = new LinkTimeout(nowMs)
    this.#tickedAtMs = nowMs
  }

  /** Called once, right after the connection is dialed or accepted. */
  start(wire: Wire): void {
    this.#wire = wire
  }

  get isUp(): boolean {
    return this.state === 'up'
  }

  /** The ID the peer claims, which may not be authenticated yet. */
  get claimedId(): string | undefined {
    return this.#handshake.peer?.id
  }

  /** True if this node dialed the link with a key that is no longer its preferred key, after a key rotation. */
  get isOutdated(): boolean {
    return this.direction === 'to' && this.#handshake.key?.id !== this.context.identity.keys.first?.id
  }

  /** The link takes over from an outdated one that still works. */
  get isRenewal(): boolean {
    return this.#handshake.isRenewal
  }

  set isRenewal(isRenewal: boolean) {
    this.#handshake.isRenewal = isRenewal
  }

  get isRelayed(): boolean {
    return this.via.length > 0
  }

  /** True if this edge node reached the peer at another address than the advertised one, such as a load balancer's. */
  get isThroughSeed(): boolean {
    return this.context.identity.isEdge && !this.isRelayed && this.remote !== this.peer.address
  }

  /** True if the link will probably time out soon. */
  get isSuspect(): boolean {
    return this.detector?.isSuspect(this.lastReceivedAtMs) === true
  }

  /** A standby link connects, but withholds its hello, so that it does not affect the link in use. */
  get isStandby(): boolean {
    return this.#isStandby
  }

  setStandby(isStandby: boolean): void {
    this.#isStandby = isStandby
    if (this.#isConnected) this.onOpen()
  }

  /** See `Handshake.lostSerial`. */
  get lostSerial(): number {
    return this.#handshake.lostSerial
  }

  set lostSerial(serial: number) {
    this.#handshake.lostSerial = serial
  }

  /** If not empty, the link only authenticates a tunnel. It never comes up: its owner calls `handOver` in `onReady`. */
  get tunnelRoute(): Route {
    return this.#handshake.tunnelRoute
  }

  set tunnelRoute(route: Route) {
    this.#handshake.tunnelRoute = route
  }

  /** Ends the link without notifying its owner, and leaves the open connection to `successor`. */
  handOver(successor: WireEvents): Wire {
    const wire = this.#wire!
    this.state = 'closed'
    this.#wire = undefined
    this.#successor = successor
    return wire
  }

  /** True while the socket accepts no more output. */
  get isOutputBlocked(): boolean {
    return this.#exchange.output.isBlocked
  }

  get holdsOutput(): boolean {
    return this.#wire?.holdsOutput === true
  }

  /** Monotonic time at which data was last received from the peer. */
  get lastReceivedAtMs(): number {
    return this.#timeout.lastReceivedAtMs
  }

  /** Whether new frames can be sent or queued. */
  get isUsable(): boolean {
    return this.#exchange.isAccepting
  }

  /** Number of outgoing requests awaiting a reply. */
  get waitingCount(): number {
    return this.#exchange.pending.count
  }

  get inboundCount(): number {
    return this.#exchange.inboundRequests.size
  }

  /** Moving average of the peer's reply time. */
  get replyLatencyMs(): number {
    return this.#exchange.replyLatencyMs
  }

  get distanceMs(): number {
    return this.#exchange.distance.ms
  }

  get roundTrip(): RoundTrip {
    return this.pings.roundTrip
  }

  get circuit(): Circuit {
    return this.#exchange.breaker.circuit
  }

  /** Bytes queued but not yet sent. */
  get queuedBytes(): number {
    return this.#exchange.output.queuedBytes
  }

  /** Unsent output and the incomplete frame of the input. */
  get bufferedBytes(): number {
    return this.queuedBytes + this.#reader.pendingBytes
  }

  get allocatedBytes(): number {
    return this.#exchange.output.allocatedBytes
  }

  send<Spec extends VerbSpec>(
    verb: Spec,
    fields: FieldsOf<Spec>,
    body = EMPTY_BODY,
    start = 0,
    end = body.length,
  ): boolean {
    return this.#exchange.send(verb, fields, body, start, end)
  }

  /** Returns the number by which `tryAmend` finds the frame. */
  forceSend<Spec extends VerbSpec>(verb: Spec, fields: FieldsOf<Spec>, body: Buffer, length: number): number {
    return this.#exchange.put(verb, 0, fields, body, 0, length)
  }

  /** See `Exchange.tryAmend`. */
  tryAmend(serial: number, body: Buffer, headBytes: number, tailStart: number, end: number): boolean {
    return this.#exchange.tryAmend(serial, body, headBytes, tailStart, end)
  }

  /** Sends delayed frames without waiting for a flush, unless input is still to be handled whose answers could share the write. */
  writeNow(): void {
    const { isReading, output } = this.#exchange
    if (!(isReading && this.#hasMoreInput) && this.state === 'up' && !this.#isCorked)
      output.flush(this.#wire!)
    if (output.queuedBytes > 0) this.#exchange.scheduleFlush()
  }

  /** Sends the frames whose flush was delayed. */
  scheduleFlush(): void {
    this.#exchange.scheduleFlush()
  }

  sendFencingToken(): void {
    if (this.isUp) this.#exchange.sendFencingToken()
  }

  isStalled(nowMs: number): boolean {
    const { lastReceivedAtMs, pings, roundTrip } = this
    const silentMs = nowMs - Math.max(pings.sentMs, lastReceivedAtMs)
    return pings.isInFlight && silentMs > roundTrip.timeoutMs + STALLED_MS
  }

  /** Does nothing if a ping is already in flight. */
  ping(): void {
    if (!this.isUp || this.#isCorked || this.pings.isInFlight) return
    const { limits, ports } = this.context
    const nowMs = ports.monotonicMs()
    this.#timeout.limitSilence(nowMs, limits.pingIdleMs)
    this.pings.onSent(nowMs)
    this.#exchange.forceRequest(verbs.ping, [], NO_DEADLINE, this.#onPingOutcome)
  }

  readonly #onPingOutcome = (outcome: Outcome): void => {
    if (outcome.kind === 'failed') {
      this.pings.isInFlight = false
      return
    }
    const [graceMs, hasWatchdog] = outcome.fields as ReplyFields<'ping'>
    const nowMs = this.context.ports.monotonicMs()
    this.pings.onReply(nowMs, graceMs)
    this.detector?.onPingReply(nowMs, hasWatchdog, this.context.isIdle)
  }

  onPing(): ReplyFields<'ping'> {
    if (this.detector === undefined) return [0, false]
    const { limits, ports } = this.context
    const nowMs = ports.monotonicMs()
    if (nowMs - this.pings.receivedMs < limits.idleNodePingMs) this.context.onWatched()
    this.pings.receivedMs = nowMs
    // A relay may end the link at any time, so no grace can be promised. Probes and notices would take the broken path.
    if (this.isRelayed) return [0, false]
    return this.detector.onPing(nowMs)
  }

  /** `deadlineMs` is relative to now. Infinity waits until the link closes. */
  request<Spec extends VerbSpec>(
    verb: Spec,
    fields: FieldsOf<Spec>,
    body: Buffer,
    deadlineMs: number,
    callback: CallbackOf<Spec>,
    start = 0,
    end = body.length,
  ): void {
    this.#exchange.request(verb, fields, body, deadlineMs, callback, start, end)
  }

  reply(
    correlation: number,
    fields: readonly unknown[],
    body = EMPTY_BODY,
    start = 0,
    end = body.length,
  ): void {
    if (this.state === 'up') this.#exchange.reply(correlation, fields, body, start, end)
  }

  fail(correlation: number, detail: string, mayHaveExecuted = false): void {
    if (this.state === 'up') this.#exchange.fail(correlation, detail, mayHaveExecuted)
  }

  /** Starts a graceful close: sends a goodbye, accepts no new requests, and closes once none is outstanding. */
  retire(): void {
    if (this.state !== 'up' || this.gracefulClose.isGoodbyeSent) return
    this.gracefulClose.isGoodbyeSent = true
    this.#exchange.isAccepting = false
    this.#exchange.forceRequest(verbs.goodbye, [], this.context.limits.goodbyeTimeoutMs, (outcome) => {
      if (outcome.kind === 'failed') this.close('silent')
      if (this.state === 'closed') return
      this.gracefulClose.hasReply = true
      this.owner.onGoodbyeReply(this)
      this.#closeIfDone()
    })
  }

  get isCorked(): boolean {
    return this.#isCorked
  }

  cork(): void {
    this.#isCorked = true
  }

  uncork(): void {
    if (!this.#isCorked) return
    this.#isCorked = false
    this.#timeout.lastReceivedAtMs = this.context.ports.monotonicMs()
    if (this.state !== 'closed') this.#exchange.scheduleFlush()
  }

  /** Takes over the queue of a link that has never been up. */
  adopt(other: Link): void {
    if (other.state === 'up') throw new Error('only a link that was never up can hand over its frames')
    this.#exchange.adopt(other.#exchange)
  }

  /** Closes immediately. Writes as much queued output as the socket accepts and fails all pending requests. */
  close(reason: CloseReason): void {
    if (this.state === 'closed') return
    const wire = this.#wire
    if (this.#isCloseDeferred()) {
      wire?.pause()
      return this.#deferClose(() => this.close(reason))
    }
    if (wire !== undefined) {
      if (this.state === 'up' && !this.#isCorked) this.#exchange.output.flush(wire)
      wire.close()
    }
    this.#end(reason)
  }

  /** Resets the silence timer on out-of-band evidence that the peer is alive. */
  onPeerActivity(nowMs: number): void {
    this.#timeout.lastReceivedAtMs = nowMs
    this.pings.skipReply()
  }

  /** Keeps the link open while one of its relays is busy. That is no evidence that the peer itself is alive. */
  onRelayBusy(nowMs: number): void {
    this.#timeout.limitSilence(nowMs, 0)
    this.pings.skipReply()
  }

  /** Writes the queued output. Called by `LinkContext.flush`. */
  flush(): void {
    this.#exchange.onFlush()
    this.#write()
  }

  onTick(nowMs: number): void {
    const { limits, counters } = this.context
    const gapMs = nowMs - Math.max(this.#tickedAtMs, this.context.tickDueMs)
    this.#tickedAtMs = nowMs
    const hasPaused = gapMs > limits.tickGapMs
    if (hasPaused) {
      this.#timeout.onPause(gapMs)
      this.deadline.onPause(gapMs)
      this.pings.skipReply()
    }
    const { pendingBytes } = this.#reader
    // A large reply may take longer than its deadline to arrive, so requests do not time out while one is being
    // received.
    if (!this.#timeout.isReceivingLong(nowMs, pendingBytes, limits.pingIdleMs)) {
      const { isBusy } = this.context
      this.#exchange.onTick(nowMs, hasPaused || isBusy(this.peer.id) || this.via.some(isBusy))
    }
    if (this.gracefulClose.isGoodbyeSent && this.state === 'up') this.#exchange.scheduleFlush()
    this.#checkKey(nowMs)
    if (this.state === 'up' && this.peer.isEdge) this.#applyEdgePolicy()
    if (this.state === 'up') {
      if (!this.#isCorked) this.#checkLiveness(nowMs, gapMs)
    } else if (this.state !== 'closed' && this.deadline.isExpired(nowMs)) {
      counters.handshakeTimeouts++
      this.close('deadline')
    }
  }

  onOpen(): void {
    this.#isConnected = true
    if (this.state !== 'opening' || this.#isStandby) return
    this.state = 'greeting'
    this.#sendHandshake(this.#handshake.onOpen())
  }

  onBytes(chunk: Buffer, length = chunk.length, willReadAgain = false): void {
    if (this.state === 'closed') return this.#successor?.onBytes(chunk, length, willReadAgain)
    this.#timeout.lastReceivedAtMs = this.context.ports.monotonicMs()
    this.deadline.onBytes()
    this.context.counters.bytesIn += length
    if (this.state === 'greeting' && chunk[0] === TLS_HANDSHAKE && this.#isFirstChunk)
      return this.#refuse('secret', 'It started TLS, and this node does not encrypt its links.')
    if (length > 0) this.#isFirstChunk = false
    const { inputObserver } = this.context
    // The observer may flush right after the chunk, and that would send the acks that `Exchange.endRead` holds back.
    if (!willReadAgain) inputObserver.onInputStart()
    try {
      this.#exchange.isReading = true
      if (!this.#reader.onBytes(chunk, this, length)) this.#refuseLength()
      if (this.peer.isEdge && this.isUp) this.context.edgeInput.update(this, this.#reader.pendingBytes)
    } catch (error) {
      // Report the fault before closing flushes the output: if the owner stops the node, nothing more may be sent.
      this.context.onFault(error)
      this.close('fault')
    }
    const hasAnswer = this.#exchange.endRead(willReadAgain)
    // First, so that what a flush adds shares the write.
    if (!willReadAgain) inputObserver.onInputEnd()
    if (hasAnswer) this.#write()
  }

  onInputOverflow(): void {
    this.#log.inputOverflow()
    this.close('capacity')
  }

  onDrain(): void {
    if (this.state === 'closed') return this.#successor?.onDrain()
    const drainedBytes = this.#exchange.output.onDrain()
    this.#timeout.onDrained(drainedBytes, this.context.ports.monotonicMs())
    this.#write()
  }

  onClosed(end: WireCloseReason, detail = ''): void {
    if (this.state === 'closed') return this.#successor?.onClosed(end, detail)
    if (this.#isCloseDeferred()) return this.#deferClose(() => this.onClosed(end, detail))
    this.#wire = undefined
    this.#reportTls(end, detail)
    const isDrained =
      this.gracefulClose.isGoodbyeSent && this.gracefulClose.isGoodbyeReceived && this.waitingCount === 0
    if (end === 'closed' && isDrained) this.#end('retired')
    // Any hop may have ended a relayed link. As after a timeout, the peer is lost, but may still be running.
    else this.#end(this.isRelayed && this.isUp ? 'silent' : end)
  }

  #deferClose(close: () => void): void {
    this.hasDeferredClose = true
    this.context.pause.run('data', close)
  }

  #reportTls(end: WireCloseReason, detail: string): void {
    const { counters } = this.context
    if (end === 'damaged') {
      counters.badFrames++
      this.#log.damaged()
    } else if (end !== 'secret' && end !== 'certificate' && end !== 'malformed') return
    else if (this.direction === 'to' && detail === '') {
      counters.turnedAway++
      this.#log.refusedByPeer(end)
    } else {
      counters.refusals[end]++
      this.#log.refused(end, this.#handshake.theirProtocol, detail)
    }
  }

  /** Called by the frame reader. */
  onFrame(bytes: Buffer, start: number, end: number, isLast = true): boolean {
    this.#hasMoreInput = !isLast
    return dispatchFrame(this, this.#exchange, bytes, start, end) && this.#isOpen()
  }

  holdFrame(kind: InputKind, frame: Buffer): void {
    const { pause } = this.context
    // An unauthenticated sender must not fill the queue. A real peer will redial.
    if (!this.#isCloseDeferred()) return this.close('deadline')
    const copy = Buffer.from(frame)
    pause.run(kind, () => this.#isOpen() && this.onFrame(copy, 0, copy.length), copy.length)
    if (!pause.isFull) return
    this.#wire?.pause()
    pause.run('data', () => this.#wire?.resume())
  }

  /** Replication reacts to a link closing, so the close is also deferred while a long script runs. */
  #isCloseDeferred(): boolean {
    return this.context.pause.isOn && (this.isUp || this.direction === 'to')
  }

  onGoodbye(): void {
    this.gracefulClose.isGoodbyeReceived = true
  }

  onMesh(fields: VerbFields<'mesh'>): void {
    if (!this.context.meshes.admits(this.peer, peerMeshOf(fields))) this.close('mesh')
  }

  onHandshakeFrame(number: number, fields: readonly unknown[], header: Buffer): void {
    const step = this.#handshake.onFrame(number, fields, () => Buffer.from(header))
    const { peer } = this.#handshake
    // Before the reply, so that an injected partition also stops the handshakes that the other side starts.
    if (peer !== undefined) this.#wire!.onPeerIdentified?.(peer.address)
    if (step.send !== undefined) this.#sendHandshake(step.send)
    if (step.peerRefusal !== undefined) {
      this.peerRefusal = step.peerRefusal
      this.context.counters.turnedAway++
      this.#log.refusedByPeer(step.peerRefusal)
      // Redial a starting node with the same backoff as one whose port is still closed.
      this.close(step.peerRefusal === 'starting' ? 'refused' : 'turned-away')
    } else if (step.refusal !== undefined) {
      this.#refuse(step.refusal, step.detail)
    } else if (step.isDone) this.#onHandshakeDone()
  }

  #onHandshakeDone(): void {
    this.peer = this.#handshake.peer!
    if (this.tunnelRoute.length > 0) return this.owner.onReady(this)
    this.state = 'up'
    this.#reader.bytesMax = this.peer.isEdge ? this.context.edgePolicy.frameBytesMax() : frameBytesMax
    if (this.#handshake.isCompressed) this.#exchange.compression = this.context.identity.compression
    const { detection } = this.context
    if (detection !== null && !this.peer.isEdge) {
      const firstSequence = Math.floor(Math.abs(this.createdMs))
      this.detector = new FailureDetector(detection, this.peer, this.roundTrip, firstSequence)
    }
    this.context.counters.linksReady++
    this.#log.ready()
    this.#exchange.scheduleFlush()
    this.owner.onReady(this)
  }

  #refuse(refusal: Refusal, detail = ''): void {
    this.context.counters.refusals[refusal]++
    this.#log.refused(refusal, this.#handshake.theirProtocol, detail)
    // Not our protocol: close without a reply.
    if (refusal !== 'malformed') this.#sendHandshake({ verb: verbs.refusal, fields: [refusal] })
    this.close(refusal)
  }

  /** Bypasses the output queue, which is held until the peer is authenticated. */
  #sendHandshake(message: HandshakeMessage): void {
    const { verb, fields } = message
    const { counters, headers } = this.context
    const header = headers.encode(verb.number, 0, fields)
    const frame = frameOf(header)
    this.#handshake.onSent(verb, header)
    counters.framesOut++
    counters.bytesOut += frame.length
    this.#exchange.output.writeFirst(this.#wire!, frame)
  }

  #write(): void {
    if (this.state !== 'up' || this.#isCorked) return
    if (!this.#exchange.output.flush(this.#wire!)) this.context.gated.add(this)
    if (this.gracefulClose.isGoodbyeSent) this.#closeIfDone()
  }

  #checkKey(nowMs: number): void {
    const { identity, limits } = this.context
    const { key } = this.#handshake
    const isRemoved = this.state === 'up' && key !== undefined && !identity.keys.has(key.id)
    this.#keyRemovedMs = isRemoved ? (this.#keyRemovedMs ?? nowMs) : undefined
    if (!isRemoved || nowMs - this.#keyRemovedMs! < limits.removedKeyMs) return
    this.#log.keyRemoved(key.id)
    this.close('secret')
  }

  /**
   * Applies the frame size limit and ACL user check for edge nodes. Doing this only on ticks is safe, because handlers
   * apply ACL changes immediately.
   */
  #applyEdgePolicy(): void {
    const { edgePolicy } = this.context
    const { edgeUser } = this.peer
    this.#reader.bytesMax = edgePolicy.frameBytesMax()
    if (edgeUser === undefined || edgePolicy.refusalOf(edgeUser) === undefined) return
    this.#log.userRevoked(edgeUser)
    this.close('user')
  }

  #refuseLength(): void {
    if (!this.peer.isEdge) return this.onProtocolError('invalid frame length')
    this.onProtocolError(
      `invalid frame length: an edge node may send ${this.#reader.bytesMax} bytes. Give it the client-query-buffer-limit of the data nodes`,
    )
  }

  /** Pings a quiet peer, and closes the link if it stays silent while a reply is outstanding. */
  #checkLiveness(nowMs: number, lateMs: number): void {
    const { counters, isIdle, limits } = this.context
    const isWaiting = this.#exchange.pending.count > 0
    const isUnused = !isWaiting && (isIdle || this.detector?.isNeeded === false)
    if (isUnused && this.#isAliveByHeartbeat(nowMs)) {
      this.#timeout.limitSilence(nowMs, limits.pingIdleMs)
      if (!isIdle) this.#keepDetectorArmed(nowMs)
      return
    }
    const hasTimedOut = isWaiting && this.#timeout.hasTimedOut(nowMs, limits.silenceMs, this.queuedBytes)
    if (hasTimedOut || this.#pollDetector(nowMs, lateMs)) {
      counters.silentLinks++
      this.close('silent')
    } else if (this.#needsRoundTripSample(nowMs) || this.#needsProofOfLife(nowMs, isUnused)) this.ping()
  }

  /** The silence on an unused link does not count toward the failover timeout of the next request. */
  #keepDetectorArmed(nowMs: number): void {
    this.detector!.onAlive(nowMs)
    if (this.detector!.isCheckDue(nowMs - this.pings.sentMs)) this.ping()
  }

  /** A link to or from an edge node may never carry a request from which to measure its distance. */
  #needsRoundTripSample(nowMs: number): boolean {
    const { identity, isIdle } = this.context
    if (this.peer.isEdge && !this.#exchange.distance.isKnown) return true
    return identity.isEdge && this.pings.isSampleDue(nowMs, isIdle)
  }

  #needsProofOfLife(nowMs: number, isUnused: boolean): boolean {
    const { isIdle, limits } = this.context
    const quietMs = this.#timeout.quietMs(nowMs)
    const sinceLastPingMs = nowMs - this.pings.sentMs
    if (isIdle) return quietMs >= limits.idleNodePingMs
    if (isUnused) return quietMs >= limits.idleNodePingMs || this.detector!.isCheckDue(sinceLastPingMs)
    return this.detector?.isPingDue(quietMs, sinceLastPingMs) ?? quietMs >= limits.pingIdleMs
  }

  /** Returns true if the failure detector has declared the peer failed. */
  #pollDetector(nowMs: number, lateMs: number): boolean {
    const { context, detector, lastReceivedAtMs, pings } = this
    const isOverdue = pings.isInFlight && nowMs > pings.sentMs + PING_DUE_MS
    if (context.isIdle || !isOverdue || nowMs - lastReceivedAtMs < PING_AFTER_MS || !detector?.isArmed)
      return false
    context.isProbing = true
    return detector.poll(nowMs, lastReceivedAtMs, lateMs, this.queuedBytes / slowestBytesPerMs)
  }

  /** True if the peer's heartbeats are arriving and the connection has carried data recently. */
  #isAliveByHeartbeat(nowMs: number): boolean {
    const { limits } = this.context
    return (
      nowMs - this.#timeout.lastReceivedAtMs < limits.keepalivePingMs &&
      this.context.hasHeartbeat(this.peer.id)
    )
  }

  onProtocolError(why: string): void {
    this.context.counters.badFrames++
    this.#log.badFrame(why)
    this.close('bad-frame')
  }

  #closeIfDone(): void {
    const { pending, inboundRequests, output } = this.#exchange
    if (this.gracefulClose.isDone(pending.count, inboundRequests.size, output.isEmpty)) this.close('retired')
  }

  #isOpen(): boolean {
    return this.state !== 'closed'
  }

  #end(reason: CloseReason): void {
    this.state = 'closed'
    this.#wire = undefined
    this.fencing.onClosed()
    this.context.edgeInput.remove(this)
    this.context.counters.linksClosed++
    if (this.context.gated.has(this)) this.context.gate?.onGatedLinkClosed()
    this.#exchange.onClosed(reason)
    this.#log.closed(reason)
    this.owner.onClosed(this, reason)
  }
}

/** Keeps a ping that was sent earlier in the same tick from counting as overdue. */
const PING_DUE_MS = 10
/** A link is stalled once the reply to its ping is this much later than the round-trip time suggests. */
const STALLED_MS = 100

/** More than the kernel buffers between two nodes hold. */
const longFrameBytes = 16 * 1024 * 1024

/**
 * Decides when a silent peer has timed out.
 *
 * Silence is measured from the last byte received. Only a short part of the silence before a ping counts, because idle
 * peers send little and a link must not close before its peer has been pinged. After sending a large frame, silence is
 * measured from when the write drained. The timeout is extended by the time the queued output would take on a slow
 * network. While a large frame is arriving, request deadlines are not enforced.
 */
export class LinkTimeout {
  /** When data was last received from the peer. */
  lastReceivedAtMs: number
  #drainedAtMs: number
  #silenceSinceMs = Number.NEGATIVE_INFINITY

  constructor(nowMs: number) {
    this.lastReceivedAtMs = nowMs
    this.#drainedAtMs = nowMs
  }

  /** Call when a write of this many bytes has drained. */
  onDrained(bytes: number, nowMs: number): void {
    if (bytes >= longFrameBytes) this.#drainedAtMs = nowMs
  }

  /** Counts at most `countedMs` of the silence so far. Call when pinging the peer, or while its heartbeats are arriving. */
  limitSilence(nowMs: number, countedMs: number): void {
    this.#silenceSinceMs = nowMs - countedMs
  }

  /** This process was paused for this long; the pause does not count against the peer. */
  onPause(gapMs: number): void {
    this.lastReceivedAtMs += gapMs
    this.#silenceSinceMs += gapMs
  }

  quietMs(nowMs: number): number {
    return nowMs - Math.max(this.lastReceivedAtMs, this.#drainedAtMs, this.#silenceSinceMs)
  }

  hasTimedOut(nowMs: number, silenceMs: number, queuedBytes: number): boolean {
    return this.quietMs(nowMs) >= silenceMs + queuedBytes / slowestBytesPerMs
  }

  /** True if a large frame is partially received (`pendingBytes`) and data last arrived less than `pauseMs` ago. */
  isReceivingLong(nowMs: number, pendingBytes: number, pauseMs: number): boolean {
    return pendingBytes >= longFrameBytes && nowMs - this.lastReceivedAtMs < pauseMs
  }
}
