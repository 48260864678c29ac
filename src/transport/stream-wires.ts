/**
 * Carries links and datagrams over an application-supplied transport (custom-transport.ts).
 *
 * The transport receives copies of all bytes and is called only from microtasks. It may therefore deliver
 * synchronously, even to a node in the same process, and its exceptions never unwind through node code. A `Wire` is one
 * connection. `guard` wraps callbacks so that an exception stops only the node, not its host process.
 */
import { Buffer } from 'node:buffer'
import type { Duplex } from 'node:stream'
import { isAddress, splitAddress } from '../../gossip/index.ts'
import type { Guard, OnError } from '../runtime/assertion.ts'
import type { Transport, TransportEndpoint } from './custom-transport.ts'
import { closeReasonOf, type Encryption, type ListenOptions } from './tcp.ts'
import { encryptionLayer } from './wire-stream.ts'
import type { Address, Wire, WireCloseReason, WireEvents, WireLayer, Wires } from './wires.ts'

/** Apply backpressure to the link above this many unwritten bytes. */
export const UNWRITTEN_BYTES_MAX = 262_144
/** A closed stream that cannot flush its remaining bytes is destroyed after this time. */
const LINGER_MS = 1000

export interface BusListener extends Pick<ListenOptions, 'accept' | 'mayEnter' | 'refusalFor'> {
  onDatagram(from: Address, bytes: Uint8Array): void
}

class StreamWire implements Wire {
  events: WireEvents | undefined
  readonly #guard: Guard
  readonly #open: Set<StreamWire>
  #stream: Duplex | undefined
  #unwrittenBytes = 0
  #isFull = false
  #isClosed = false
  #linger: NodeJS.Timeout | undefined

  constructor(guard: Guard, open: Set<StreamWire>) {
    this.#guard = guard
    this.#open = open.add(this)
  }

  /** Returns false if this connection or the stream has already closed. */
  attach(stream: Duplex): boolean {
    stream.on('error', (error) => this.destroy(closeReasonOf(error)))
    this.#stream = stream
    if (this.#isClosed || stream.destroyed) this.destroy('closed')
    else {
      const onData = (chunk: Buffer) => void (this.#isClosed || this.events?.onBytes(chunk))
      stream.on('data', this.#guard(onData))
      for (const name of ['end', 'close']) stream.on(name, () => this.destroy('closed'))
    }
    return !this.#isClosed
  }

  write(bytes: Buffer): boolean {
    if (this.#isClosed) return false
    const copy = Buffer.from(bytes)
    this.#unwrittenBytes += copy.length
    const onWritten = this.#guard(() => {
      this.#unwrittenBytes -= copy.length
      if (!this.#isFull || this.#unwrittenBytes > 0 || this.#isClosed) return
      this.#isFull = false
      this.events?.onDrain()
    })
    this.#defer((stream) => stream.write(copy, () => onWritten()))
    this.#isFull = this.#unwrittenBytes > UNWRITTEN_BYTES_MAX
    return !this.#isFull
  }

  close(): void {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#linger = setTimeout(() => this.destroy('closed'), this.#stream === undefined ? 0 : LINGER_MS)
    this.#defer((stream) => stream.end())
  }

  pause(): void {
    this.#stream?.pause()
  }

  resume(): void {
    this.#stream?.resume()
  }

  destroy(reason: WireCloseReason): void {
    this.#isClosed = true
    clearTimeout(this.#linger)
    this.#defer((stream) => stream.destroy())
    if (this.#open.delete(this)) queueMicrotask(this.#guard(() => this.events?.onClosed(reason)))
  }

  #defer(use: (stream: Duplex) => void): void {
    queueMicrotask(() => {
      try {
        if (this.#stream?.destroyed === false) use(this.#stream)
      } catch (error) {
        if (this.#open.has(this)) this.destroy(closeReasonOf(error))
      }
    })
  }
}

export class StreamWires implements Wires {
  readonly #transport: Transport
  readonly #guard: Guard
  readonly #onError: (error: unknown) => void
  readonly #encryption: WireLayer | undefined
  readonly #open = new Set<StreamWire>()
  /** Undefined before `open` and after `destroy`. */
  #endpoint: TransportEndpoint | undefined

  constructor(transport: Transport, guard: Guard, onError: OnError, encryption?: Encryption) {
    this.#encryption = encryption && encryptionLayer(encryption)
    this.#transport = transport
    this.#guard = guard
    this.#onError = (error) => onError('the custom transport', error)
  }

  /** Without a listener, as on an edge node, all incoming traffic is dropped. */
  async open(address: Address, listener: BusListener | undefined): Promise<void> {
    const listenerFor = (from: string): BusListener | undefined => {
      if (isAddress(from)) return this.#endpoint && listener
      this.#onError(new TypeError('from must be the address of the other node, as host:port'))
      return undefined
    }
    const endpoint = await this.#transport.open(address, {
      onConnection: (from, stream) => this.#onConnection(from, stream, listenerFor(from)),
      onDatagram: this.#guard((from: string, bytes: Uint8Array) =>
        listenerFor(from)?.onDatagram(from, bytes),
      ),
    })
    if (
      ![endpoint?.connect, endpoint?.sendDatagram, endpoint?.close].every(
        (method) => typeof method === 'function',
      )
    )
      throw new TypeError('transport: open must return the functions connect, sendDatagram and close')
    this.#endpoint = endpoint
  }

  dial(address: Address, events: WireEvents): Wire {
    if (this.#encryption === undefined) return this.#dial(address, events)
    return this.#encryption.dial((raw) => this.#dial(address, raw), events)
  }

  #dial(address: Address, events: WireEvents): Wire {
    const wire = new StreamWire(this.#guard, this.#open)
    wire.events = events
    Promise.resolve()
      .then(() => this.#endpoint!.connect(address))
      .then((stream) => wire.attach(stream) && this.#guard(() => events.onOpen())())
      .catch((error) => wire.destroy(closeReasonOf(error ?? {})))
    return wire
  }

  sendDatagram(to: Address, bytes: Uint8Array): void {
    // Capture the endpoint now, so a stopping node's final datagram is still sent.
    const endpoint = this.#endpoint
    Promise.resolve(Buffer.from(bytes))
      .then((copy) => endpoint?.sendDatagram(to, copy))
      .catch(this.#onError)
  }

  async destroy(): Promise<void> {
    const endpoint = this.#endpoint
    this.#endpoint = undefined
    for (const wire of this.#open) wire.destroy('closed')
    await Promise.resolve()
      .then(() => endpoint?.close())
      .catch(this.#onError)
  }

  #onConnection(from: Address, stream: Duplex, listener: BusListener | undefined): void {
    const wire = new StreamWire(this.#guard, this.#open)
    if (!wire.attach(stream) || listener === undefined) return wire.destroy('closed')
    this.#guard(() => {
      if (!listener.mayEnter(splitAddress(from).host)) {
        const refusal = listener.refusalFor(from)
        if (refusal !== undefined) wire.write(refusal)
        wire.close()
      } else if (this.#encryption === undefined) wire.events = listener.accept(wire, from)
      else wire.events = this.#encryption.accept(wire, (encrypted) => listener.accept(encrypted, from))
    })()
  }
}
