/**
 * The gossip stream transport: sends and receives frames over TCP connections dialed on demand.
 *
 * The sender dials, then sends a hello followed by length-prefixed frames. Replies use a separate connection in the
 * other direction. One peer's frames never block another's, and an unknown peer can consume few resources before its
 * hello. If keys are installed, each frame is an encrypted packet, which the messenger handles.
 */

import type { Buffer } from 'node:buffer'
import net from 'node:net'
import { monotonicMs } from '../clock.ts'
import { isAddress } from '../messages.ts'
import type { Address, Streams } from '../ports.ts'
import { FrameReader, framed } from './frame-reader.ts'
import { joinAddress, replyAddress, splitAddress } from './socket-address.ts'
import { decodeHello, encodeHello, HELLO_BYTES_MAX } from './tcp-hello.ts'
import { newTcpCounters, TCP_LIMITS, type TcpCounters, type TcpLimits } from './tcp-limits.ts'

/** How long `close` waits for pending writes. */
const CLOSE_GRACE_MS = 500

export interface TcpOptions {
  /** The IP address to bind. */
  readonly host: string
  /** 0 takes any free port. */
  readonly port: number
  readonly label: string
  /** The address on which others reach us; read for each hello, since the port may be known only after opening. */
  listeningAddress(): Address
  onStream(from: Address, bytes: Uint8Array): void
  /** Reports that frames sent to this address may have been lost. Never called synchronously from a send. */
  onFailed(to: Address): void
  isKnownAddress(address: Address): boolean
  /** Errors of the listener, and errors thrown by the owner's handlers. */
  onError?(what: string, error: unknown): void
  readonly limits?: Partial<TcpLimits>
}

/** Rejects with an error that includes the address if it cannot be bound. Safe to retry. */
export async function openTcp(options: TcpOptions): Promise<TcpAdapter> {
  const limits = { ...TCP_LIMITS, ...options.limits }
  const server = net.createServer({ noDelay: true })
  server.maxConnections = limits.inboundCountMax
  await new Promise<void>((resolve, reject) => {
    server.once('error', (error: NodeJS.ErrnoException) => {
      const address = joinAddress(options.host, options.port)
      const reason = error.code ?? String(error)
      reject(new Error(`cannot listen on TCP ${address} for gossip: ${reason}`, { cause: error }))
    })
    server.listen({ host: options.host, port: options.port, exclusive: true }, resolve)
  })
  server.removeAllListeners('error')
  return new TcpAdapter(server, limits, options)
}

export class TcpAdapter implements Streams {
  readonly port: number
  readonly counters: TcpCounters
  readonly #server: net.Server
  readonly #limits: TcpLimits
  readonly #options: TcpOptions
  readonly #inbounds: Set<TcpInbound>
  readonly #inboundsPerHost: Map<string, number>
  readonly #outbounds: Map<Address, TcpOutbound>
  /** Addresses whose frames were refused in this event loop iteration; reported in the next one. */
  readonly #refused: Set<Address>
  readonly #sweeper: NodeJS.Timeout
  readonly #inboundEvents: InboundEvents
  readonly #outboundEvents: OutboundEvents
  #partialFrameBytes: number
  #closing: Promise<void> | undefined

  constructor(server: net.Server, limits: TcpLimits, options: TcpOptions) {
    this.port = (server.address() as net.AddressInfo).port
    this.counters = newTcpCounters()
    this.#server = server
    this.#limits = limits
    this.#options = options
    this.#inbounds = new Set()
    this.#inboundsPerHost = new Map()
    this.#outbounds = new Map()
    this.#refused = new Set()
    this.#partialFrameBytes = 0
    this.#closing = undefined
    this.#inboundEvents = {
      onHello: (hello, remoteHost) => this.#onHello(hello, remoteHost),
      onFrame: (from, frame) => this.#onFrame(from, frame),
      onPartialBytesChanged: (deltaBytes) =>
        (this.#partialFrameBytes += deltaBytes) <= limits.partialFramesBytesMax,
      onClosed: (inbound) => this.#onClosed(inbound),
    }
    this.#outboundEvents = {
      hello: () => framed(encodeHello(options.label, options.listeningAddress())),
      onFailed: (to) => this.#runHandler('a failed delivery', () => options.onFailed(to)),
    }
    server.on('connection', (socket) => this.#accept(socket))
    server.on('drop', () => {
      this.counters.refusedFull++
    })
    server.on('error', (error) => options.onError?.('the gossip TCP listener', error))
    this.#sweeper = setInterval(() => this.#sweep(), limits.sweepMs)
    this.#sweeper.unref()
  }

  get inboundCount(): number {
    return this.#inbounds.size
  }

  get outboundCount(): number {
    return this.#outbounds.size
  }

  /** Memory held for incomplete frames. */
  get partialFrameBytes(): number {
    return this.#partialFrameBytes
  }

  sendStream(to: Address, bytes: Uint8Array): void {
    const isSendable = bytes.length > 0 && bytes.length <= this.#limits.frameBytesMax && isAddress(to)
    const outbound = isSendable && this.#closing === undefined ? this.#outboundTo(to) : undefined
    if (outbound === undefined || !outbound.send(framed(bytes), monotonicMs())) this.#refuse(to)
  }

  /** Resolves when the port is free again; may be called repeatedly. */
  close(): Promise<void> {
    this.#closing ??= this.#close()
    return this.#closing
  }

  async #close(): Promise<void> {
    clearInterval(this.#sweeper)
    const closed = new Promise<void>((resolve) => this.#server.close(() => resolve()))
    for (const inbound of this.#inbounds) inbound.destroy()
    await Promise.all([...this.#outbounds.values()].map((outbound) => outbound.end(CLOSE_GRACE_MS)))
    await closed
  }

  #outboundTo(to: Address): TcpOutbound | undefined {
    const former = this.#outbounds.get(to)
    if (former !== undefined) return former
    if (this.#outbounds.size >= this.#limits.outboundCountMax && !this.#evictIdlePeer()) return undefined
    const outbound = new TcpOutbound(to, this.#limits, this.counters, this.#outboundEvents)
    this.#outbounds.set(to, outbound)
    return outbound
  }

  /** Evicts the least recently used peer with an empty queue. Returns false if there is none. */
  #evictIdlePeer(): boolean {
    let idlest: [Address, TcpOutbound] | undefined
    for (const entry of this.#outbounds) {
      if (entry[1].isIdle && (idlest === undefined || entry[1].usedMs < idlest[1].usedMs)) idlest = entry
    }
    if (idlest === undefined) return false
    this.#outbounds.delete(idlest[0])
    void idlest[1].end(CLOSE_GRACE_MS)
    return true
  }

  #refuse(to: Address): void {
    this.counters.framesRefused++
    if (this.#refused.size === 0) setImmediate(() => this.#reportRefused())
    if (this.#refused.size < this.#limits.outboundCountMax) this.#refused.add(to)
  }

  #reportRefused(): void {
    const refused = [...this.#refused]
    this.#refused.clear()
    if (this.#closing !== undefined) return
    for (const to of refused) this.#outboundEvents.onFailed(to)
  }

  #accept(socket: net.Socket): void {
    const host = socket.remoteAddress ?? ''
    const count = this.#inboundsPerHost.get(host) ?? 0
    if (count >= this.#limits.inboundPerHostMax || this.#closing !== undefined) {
      this.counters.refusedHost++
      socket.on('error', () => undefined)
      socket.destroy()
      return
    }
    this.counters.accepted++
    this.#inboundsPerHost.set(host, count + 1)
    const now = monotonicMs()
    this.#inbounds.add(new TcpInbound(socket, this.#limits, this.counters, this.#inboundEvents, now))
  }

  #onClosed(inbound: TcpInbound): void {
    if (!this.#inbounds.delete(inbound)) return
    const count = (this.#inboundsPerHost.get(inbound.remoteHost) ?? 1) - 1
    if (count > 0) this.#inboundsPerHost.set(inbound.remoteHost, count)
    else this.#inboundsPerHost.delete(inbound.remoteHost)
  }

  #onHello(hello: Buffer, remoteHost: string): Address | undefined {
    const claimed = decodeHello(hello, this.#options.label)
    if (claimed === undefined) return undefined
    return replyAddress(claimed, remoteHost, (address) => this.#options.isKnownAddress(address))
  }

  #onFrame(from: Address, frame: Buffer): void {
    this.#runHandler('a stream frame', () => this.#options.onStream(from, frame))
  }

  #runHandler(what: string, run: () => void): void {
    try {
      run()
    } catch (error) {
      this.counters.handlerErrors++
      if (this.#options.onError === undefined) throw error
      this.#options.onError(what, error)
    }
  }

  #sweep(): void {
    const nowMs = monotonicMs()
    for (const inbound of this.#inbounds) inbound.onSweep(nowMs)
    for (const [to, outbound] of this.#outbounds) {
      if (outbound.onSweep(nowMs)) this.#outbounds.delete(to)
    }
  }
}

interface QueuedFrame {
  readonly frame: Buffer
  readonly sentMs: number
}

interface OutboundEvents {
  /** The hello as a frame, for a new connection. */
  hello(): Buffer
  onFailed(to: Address): void
}

/**
 * Sends frames to one peer, dialing on demand and backing off after a failure.
 *
 * Frames not yet written to the kernel are kept in a bounded queue. If the connection is lost, the whole queue fails
 * and one event is reported. The first frame after the backoff redials. Frames are never resent.
 */
class TcpOutbound {
  readonly #to: Address
  readonly #limits: TcpLimits
  readonly #counters: TcpCounters
  readonly #events: OutboundEvents
  /** Frames not yet written to the kernel, oldest first. */
  #queue: QueuedFrame[]
  #queuedBytes: number
  #socket: net.Socket | undefined
  #isOpen: boolean
  #dialedMs: number
  #usedMs: number
  #failureCount: number
  #backoffUntilMs: number

  constructor(to: Address, limits: TcpLimits, counters: TcpCounters, events: OutboundEvents) {
    this.#to = to
    this.#limits = limits
    this.#counters = counters
    this.#events = events
    this.#queue = []
    this.#queuedBytes = 0
    this.#socket = undefined
    this.#isOpen = false
    this.#dialedMs = 0
    this.#usedMs = 0
    this.#failureCount = 0
    this.#backoffUntilMs = Number.NEGATIVE_INFINITY
  }

  get isIdle(): boolean {
    return this.#queue.length === 0
  }

  get usedMs(): number {
    return this.#usedMs
  }

  /** Returns false if the peer is in backoff or its queue is full. */
  send(frame: Buffer, nowMs: number): boolean {
    if (nowMs < this.#backoffUntilMs) return false
    const { queueCountMax, queueBytesMax } = this.#limits
    if (this.#queue.length >= queueCountMax || this.#queuedBytes + frame.length > queueBytesMax) return false
    this.#usedMs = nowMs
    this.#queue.push({ frame, sentMs: nowMs })
    this.#queuedBytes += frame.length
    if (this.#socket === undefined) this.#dial(nowMs)
    else if (this.#isOpen) this.#write(this.#socket, frame)
    return true
  }

  /** Checks the deadlines; true if this object can be dropped. */
  onSweep(nowMs: number): boolean {
    const oldest = this.#queue[0]
    const isDialSlow =
      this.#socket !== undefined && !this.#isOpen && nowMs - this.#dialedMs > this.#limits.dialMs
    if (isDialSlow || (oldest !== undefined && nowMs - oldest.sentMs > this.#limits.deliveryMs)) {
      this.#fail(nowMs)
      return false
    }
    if (!this.isIdle || nowMs - this.#usedMs <= this.#limits.outboundIdleMs) return false
    void this.end(this.#limits.dialMs)
    return nowMs >= this.#backoffUntilMs
  }

  /** Closes the connection once everything is written; resolves when it is closed, after `graceMs` at the latest. */
  end(graceMs: number): Promise<void> {
    const socket = this.#detach()
    if (socket === undefined) return Promise.resolve()
    return new Promise((resolve) => {
      const timer = setTimeout(() => socket.destroy(), graceMs)
      socket.once('close', () => {
        clearTimeout(timer)
        resolve()
      })
      socket.destroySoon()
    })
  }

  /** From now on events of this socket are ignored. */
  #detach(): net.Socket | undefined {
    const socket = this.#socket
    this.#socket = undefined
    this.#isOpen = false
    return socket
  }

  #dial(nowMs: number): void {
    this.#counters.dialed++
    this.#dialedMs = nowMs
    const { host, port } = splitAddress(this.#to)
    const socket = net.connect({ host, port, noDelay: true })
    this.#socket = socket
    socket.on('connect', () => this.#onConnect(socket))
    // The peer never sends data here; reading is needed to notice the end of the connection.
    socket.resume()
    socket.on('error', () => {
      if (socket === this.#socket) this.#fail(monotonicMs())
    })
    socket.on('close', () => this.#onClose(socket))
  }

  #onConnect(socket: net.Socket): void {
    if (socket !== this.#socket) return
    this.#isOpen = true
    socket.write(this.#events.hello())
    for (const { frame } of this.#queue) this.#write(socket, frame)
  }

  #write(socket: net.Socket, frame: Buffer): void {
    socket.write(frame, (error) => {
      if (error || socket !== this.#socket) return
      const taken = this.#queue.shift()
      if (taken === undefined) return
      this.#failureCount = 0
      this.#queuedBytes -= taken.frame.length
      this.#counters.framesSent++
      this.#counters.bytesSent += taken.frame.length
    })
  }

  #onClose(socket: net.Socket): void {
    if (socket !== this.#socket) return
    if (!this.isIdle) return this.#fail(monotonicMs())
    this.#detach()
  }

  /** The connection and its queue are lost. Report this even if the queue is empty: the last frame may have been cut off. */
  #fail(nowMs: number): void {
    const { backOffMinMs, backOffMaxMs } = this.#limits
    if (!this.#isOpen) this.#counters.dialsFailed++
    this.#detach()?.destroy()
    this.#counters.framesFailed += this.#queue.length
    this.#queue = []
    this.#queuedBytes = 0
    this.#backoffUntilMs = nowMs + Math.min(backOffMaxMs, backOffMinMs * 2 ** this.#failureCount++)
    this.#events.onFailed(this.#to)
  }
}

interface InboundEvents {
  /** The address on which the peer listens; undefined to reject the connection. */
  onHello(hello: Buffer, remoteHost: string): Address | undefined
  onFrame(from: Address, frame: Buffer): void
  /**
   * Reports a change in the memory held for a partial frame. Returns false if the total across connections is over the
   * limit.
   */
  onPartialBytesChanged(deltaBytes: number): boolean
  onClosed(inbound: TcpInbound): void
}

type CloseReason = 'NoHello' | 'BadHello' | 'BadFrame' | 'SlowFrame' | 'PartialFrames' | 'Idle'

/**
 * An accepted connection, which carries a hello and then frames until either side closes it. The first frame is limited
 * to the size of a hello. No state outlives the connection.
 */
class TcpInbound {
  readonly remoteHost: string
  readonly #socket: net.Socket
  readonly #limits: TcpLimits
  readonly #counters: TcpCounters
  readonly #events: InboundEvents
  readonly #reader: FrameReader
  readonly #openedMs: number
  readonly #onFrame: (frame: Buffer) => boolean
  #from: Address | undefined
  #lastReceivedMs: number
  /** When the incomplete frame began, if there is one. */
  #partialSinceMs: number | undefined
  #heldBytes: number

  constructor(
    socket: net.Socket,
    limits: TcpLimits,
    counters: TcpCounters,
    events: InboundEvents,
    nowMs: number,
  ) {
    this.remoteHost = socket.remoteAddress ?? ''
    this.#socket = socket
    this.#limits = limits
    this.#counters = counters
    this.#events = events
    this.#reader = new FrameReader(HELLO_BYTES_MAX)
    this.#openedMs = nowMs
    this.#onFrame = (frame) => this.#handleFrame(frame)
    this.#from = undefined
    this.#lastReceivedMs = nowMs
    this.#partialSinceMs = undefined
    this.#heldBytes = 0
    socket.on('data', (chunk: Buffer) => this.#onData(chunk))
    // 'close' follows every error and does the cleanup.
    socket.on('error', () => undefined)
    socket.on('close', () => this.#onClose())
  }

  onSweep(nowMs: number): void {
    const { helloMs, frameMs, inboundIdleMs } = this.#limits
    if (this.#from === undefined) {
      if (nowMs - this.#openedMs > helloMs) this.#close('NoHello')
    } else if (this.#partialSinceMs !== undefined) {
      if (nowMs - this.#partialSinceMs > frameMs) this.#close('SlowFrame')
    } else if (nowMs - this.#lastReceivedMs > inboundIdleMs) {
      this.#close('Idle')
    }
  }

  destroy(): void {
    this.#socket.destroy()
  }

  #onData(chunk: Buffer): void {
    if (this.#socket.destroyed) return
    this.#lastReceivedMs = monotonicMs()
    this.#counters.bytesReceived += chunk.length
    if (!this.#reader.onBytes(chunk, this.#onFrame))
      return this.#close(this.#from === undefined ? 'BadHello' : 'BadFrame')
    if (!this.#reader.hasPartialFrame) this.#partialSinceMs = undefined
    else this.#partialSinceMs ??= this.#lastReceivedMs
    const { heldBytes } = this.#reader
    const deltaBytes = heldBytes - this.#heldBytes
    this.#heldBytes = heldBytes
    if (deltaBytes !== 0 && !this.#events.onPartialBytesChanged(deltaBytes)) this.#close('PartialFrames')
  }

  #handleFrame(frame: Buffer): boolean {
    this.#partialSinceMs = undefined
    if (this.#from !== undefined) {
      this.#counters.framesReceived++
      this.#events.onFrame(this.#from, frame)
      return !this.#socket.destroyed
    }
    this.#from = this.#events.onHello(frame, this.remoteHost)
    if (this.#from === undefined) return false
    this.#reader.frameBytesMax = this.#limits.frameBytesMax
    return true
  }

  #close(reason: CloseReason): void {
    if (this.#socket.destroyed) return
    this.#counters[`closed${reason}`]++
    this.#release()
    this.#socket.destroy()
  }

  #onClose(): void {
    this.#release()
    this.#events.onClosed(this)
  }

  #release(): void {
    if (this.#heldBytes !== 0) this.#events.onPartialBytesChanged(-this.#heldBytes)
    this.#heldBytes = 0
  }
}
