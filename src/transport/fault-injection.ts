/**
 * Fault injection for any stream transport, switchable at run time.
 *
 * A TCP stream cannot lose bytes, so these faults mimic what a bad network does to TCP: bytes are delayed, or buffered
 * during a partition and delivered afterwards; a lost packet stalls the stream until it is retransmitted; or the
 * connection breaks. With no faults active, the overhead is one comparison per write.
 */
import { Buffer } from 'node:buffer'
import type {
  AcceptWire,
  Address,
  MeshPorts,
  TimerPort,
  Wire,
  WireCloseReason,
  WireEvents,
  Wires,
} from './wires.ts'

export interface Fault {
  /** Fraction of outgoing packets lost, from 0 to 1. A loss drops a datagram or stalls a stream. */
  readonly dropShare: number
  /** Fraction of writes that break the connection. */
  readonly breakShare: number
  readonly delayMsMin: number
  readonly delayMsMax: number
  /** Nothing reaches the peer (out), or nothing arrives from the peer (in). */
  readonly isCutOut: boolean
  readonly isCutIn: boolean
}

export type FaultPorts = TimerPort & Pick<MeshPorts, 'monotonicMs' | 'random'>

const noFault: Fault = {
  dropShare: 0,
  breakShare: 0,
  delayMsMin: 0,
  delayMsMax: 0,
  isCutOut: false,
  isCutIn: false,
}

/** Wildcard for all peers without a specific fault setting. */
export const anyAddress: Address = '*'

/** Apply backpressure once a stream has buffered this many bytes. */
const heldBytesMax = 1024 * 1024
/**
 * TCP retransmission delay after consecutive losses: first a tail loss probe (RFC 8985), then a doubling timeout (RFC
 * 6298).
 */
const RETRANSMIT_MS = [20, 200, 400, 800, 1600]

/** A node's fault settings, keyed by peer listen address. */
export class Faults {
  readonly counters = { stalls: 0, connectionsBroken: 0, writesHeld: 0 }
  readonly ports: FaultPorts
  isOn: boolean
  readonly wires: Set<FaultyWire>
  #forAll: Fault
  readonly #byAddress: Map<Address, Fault>

  constructor(ports: FaultPorts) {
    this.ports = ports
    this.isOn = false
    this.wires = new Set()
    this.#forAll = noFault
    this.#byAddress = new Map()
  }

  of(address: Address): Fault {
    return this.#byAddress.get(address) ?? this.#forAll
  }

  /** Lists the default setting, followed by the per-peer overrides. */
  list(): (readonly [address: Address, fault: Fault])[] {
    return [[anyAddress, this.#forAll], ...this.#byAddress]
  }

  /** Updates the default for peers without an override. */
  setAll(changes: Partial<Fault>): void {
    this.#forAll = { ...this.#forAll, ...changes }
    this.#onChange()
  }

  set(address: Address, changes: Partial<Fault>): void {
    this.#byAddress.set(address, { ...this.of(address), ...changes })
    this.#onChange()
  }

  /** Cuts both directions between this node and these peers. */
  partition(addresses: Iterable<Address>): void {
    for (const address of addresses) this.set(address, { isCutOut: true, isCutIn: true })
  }

  /** Blocks traffic to and from all peers, as if the process were suspended. `pause(false)` resumes it. */
  pause(isPaused: boolean): void {
    this.setAll({ isCutOut: isPaused, isCutIn: isPaused })
    for (const address of this.#byAddress.keys()) this.set(address, { isCutOut: isPaused, isCutIn: isPaused })
  }

  heal(): void {
    this.#forAll = noFault
    this.#byAddress.clear()
    this.#onChange()
  }

  wrap(inner: Wires): Wires {
    return {
      dial: (address, events) => {
        const wire = new FaultyWire(this, address, events)
        wire.inner = inner.dial(address, wire)
        return wire
      },
    }
  }

  wrapAccept(accept: AcceptWire): AcceptWire {
    return (inner, remote) => {
      const wire = new FaultyWire(this, '', undefined)
      wire.inner = inner
      wire.events = accept(wire, remote)
      return wire
    }
  }

  #onChange(): void {
    this.isOn = !isFaultFree(this.#forAll) || this.#byAddress.values().some((fault) => !isFaultFree(fault))
    // Deferred, because ports must never invoke callbacks synchronously.
    this.ports.after(0, () => {
      for (const wire of [...this.wires]) wire.onFaultsChanged()
    })
  }
}

function isFaultFree(fault: Fault): boolean {
  const { dropShare, breakShare, delayMsMax, isCutOut, isCutIn } = fault
  return dropShare === 0 && breakShare === 0 && delayMsMax === 0 && !isCutOut && !isCutIn
}

interface DelayedWrite {
  readonly bytes: Buffer
  readonly dueMs: number
}

/** Proxy between a stream and its listener. */
class FaultyWire implements Wire, WireEvents {
  readonly faults: Faults
  inner!: Wire
  events: WireEvents | undefined
  #address: Address
  readonly #out: DelayedWrite[]
  #outBytes: number
  /** Events that arrived while the incoming direction was cut. */
  readonly #in: (() => void)[]
  #isInnerFull: boolean
  /** True if the writer is waiting for `onDrain`. */
  #isWaiting: boolean
  #isClosing: boolean
  #isBroken: boolean
  #isEnded: boolean
  #hasTimer: boolean
  /** How many times the first buffered write was lost, and when it will be retransmitted. */
  #losses = 0
  #retransmitAtMs = 0

  constructor(faults: Faults, address: Address, events: WireEvents | undefined) {
    this.faults = faults
    this.events = events
    this.#address = address
    this.#out = []
    this.#outBytes = 0
    this.#in = []
    this.#isInnerFull = false
    this.#isWaiting = false
    this.#isClosing = false
    this.#isBroken = false
    this.#isEnded = false
    this.#hasTimer = false
    faults.wires.add(this)
  }

  write(bytes: Buffer): boolean {
    const { faults } = this
    if (!faults.isOn && this.#out.length === 0) return this.#writeThrough(bytes)
    if (this.#isClosing) return true
    const fault = faults.of(this.#address)
    if (fault.breakShare > 0 && faults.ports.random() < fault.breakShare) {
      faults.counters.connectionsBroken++
      this.#isBroken = true
      this.#isClosing = true
      this.inner.close()
      return true
    }
    const delayMs = fault.delayMsMin + faults.ports.random() * (fault.delayMsMax - fault.delayMsMin)
    const isImmediate = delayMs <= 0 && fault.dropShare === 0 && !fault.isCutOut
    if (isImmediate && this.#out.length === 0) return this.#writeThrough(bytes)
    faults.counters.writesHeld++
    this.#out.push({ bytes: Buffer.from(bytes), dueMs: faults.ports.monotonicMs() + delayMs })
    this.#outBytes += bytes.length
    this.#pump()
    this.#isWaiting = this.#outBytes > heldBytesMax
    return !this.#isWaiting
  }

  /** Delayed writes are still sent; writes blocked by a partition are not. */
  close(): void {
    if (this.#isClosing) return
    this.#isClosing = true
    this.#in.length = 0
    if (this.#isEnded) this.faults.ports.after(0, () => this.#finish('closed'))
    else if (this.faults.of(this.#address).isCutOut) this.inner.close()
    else this.#pump()
  }

  pause(): void {
    this.inner.pause()
  }

  resume(): void {
    this.inner.resume()
  }

  get binding(): Buffer | undefined {
    return this.inner.binding
  }

  get holdsOutput(): boolean | undefined {
    return this.inner.holdsOutput
  }

  onPeerIdentified(address: Address): void {
    this.#address = address
    this.inner.onPeerIdentified?.(address)
  }

  onOpen(): void {
    this.#receive(() => this.events?.onOpen())
  }

  onBytes(chunk: Buffer, length = chunk.length, willReadAgain = false): void {
    if (this.#canDeliver()) {
      this.events?.onBytes(chunk, length, willReadAgain)
    } else if (!this.#isClosing) {
      const copy = Buffer.from(chunk.subarray(0, length))
      this.#in.push(() => this.events?.onBytes(copy))
      this.inner.pause()
    }
  }

  onDrain(): void {
    this.#isInnerFull = false
    this.#pump()
  }

  onClosed(reason: WireCloseReason, detail?: string): void {
    this.#isEnded = true
    const finish = () => this.#finish(this.#isBroken ? 'reset' : reason, detail)
    if (this.#isClosing) finish()
    else this.#receive(finish)
  }

  onFaultsChanged(): void {
    if (this.#in.length > 0 && !this.#isCutIn()) {
      for (const run of this.#in.splice(0)) run()
      if (!this.#isEnded) this.inner.resume()
    }
    this.#pump()
  }

  #isCutIn(): boolean {
    return this.faults.isOn && this.faults.of(this.#address).isCutIn
  }

  #canDeliver(): boolean {
    return this.#in.length === 0 && !this.#isCutIn()
  }

  #receive(run: () => void): void {
    if (this.#canDeliver()) run()
    else this.#in.push(run)
  }

  #finish(reason: WireCloseReason, detail?: string): void {
    this.faults.wires.delete(this)
    this.events?.onClosed(reason, detail)
  }

  #writeThrough(bytes: Buffer): boolean {
    const isAccepted = this.inner.write(bytes)
    this.#isInnerFull = !isAccepted
    this.#isWaiting = !isAccepted
    return isAccepted
  }

  /** Sends due writes in order, and calls `onDrain` for a waiting writer once the queue is empty. */
  #pump(): void {
    if (this.#isEnded || this.faults.of(this.#address).isCutOut) return
    const nowMs = this.faults.ports.monotonicMs()
    if (this.#isStalled(nowMs)) return this.#pumpAfter(this.#retransmitAtMs - nowMs)
    while (this.#out.length > 0 && !this.#isInnerFull && this.#out[0]!.dueMs <= nowMs) {
      const { bytes } = this.#out.shift()!
      this.#outBytes -= bytes.length
      this.#isInnerFull = !this.inner.write(bytes)
    }
    const next = this.#out[0]
    if (next !== undefined) {
      if (next.dueMs > nowMs) this.#pumpAfter(next.dueMs - nowMs)
    } else if (this.#isClosing) {
      this.inner.close()
    } else if (this.#isWaiting && !this.#isInnerFull) {
      this.#isWaiting = false
      this.events?.onDrain()
    }
  }

  #pumpAfter(delayMs: number): void {
    if (this.#hasTimer) return
    this.#hasTimer = true
    this.faults.ports.after(delayMs, () => {
      this.#hasTimer = false
      this.#pump()
    })
  }

  /** All due writes are modeled as one packet. If it is lost, they and all later writes stall. */
  #isStalled(nowMs: number): boolean {
    if (nowMs < this.#retransmitAtMs) return true
    if (this.#out.length === 0 || this.#isInnerFull || this.#out[0]!.dueMs > nowMs) return false
    const { dropShare } = this.faults.of(this.#address)
    if (dropShare === 0 || this.faults.ports.random() >= dropShare) {
      this.#losses = 0
      return false
    }
    this.faults.counters.stalls++
    this.#retransmitAtMs = nowMs + RETRANSMIT_MS[Math.min(this.#losses++, RETRANSMIT_MS.length - 1)]!
    return true
  }
}
