/*
 * A simulated host (one address) and the successive processes that run on it.
 *
 * The host keeps the traffic counters and the wall clock, which can be offset, drift or jump. A crash ends a process
 * along with its timers and streams. A paused process (SIGSTOP) buffers incoming data, up to a limit, until it is
 * resumed (SIGCONT).
 */
import type { Address } from '../../gossip/ports.ts'
import type { SimulatedRandom } from './simulated-random.ts'

export interface SimulatedHandlers {
  /** The receiver owns the bytes. */
  onDatagram(from: Address, bytes: Uint8Array): void
  onStream(from: Address, bytes: Uint8Array): void
  /** Reports that a stream message to this address will not arrive. */
  onStreamFailed(to: Address): void
}

export interface ClockSkew {
  /** How far the wall clock is ahead. */
  readonly offsetMs?: number
  /** Wall-clock drift in parts per million. Positive values run fast. */
  readonly driftPpm?: number
}

/** An event at a host; `deliver` is only called while the process runs and is not paused. */
export interface SimulatedEvent {
  /** This event's contribution to the trace hash. */
  readonly trace: number
  fire(): void
  deliver(): void
}

export class SimulatedHost {
  readonly counters = {
    datagramsSent: 0,
    datagramBytesSent: 0,
    datagramsReceived: 0,
    datagramBytesReceived: 0,
    streamsSent: 0,
    streamBytesSent: 0,
    streamsReceived: 0,
    streamBytesReceived: 0,
    streamsFailed: 0,
    /** Datagrams that were lost because the socket buffer was full, or no process was running. */
    overflowed: 0,
    undelivered: 0,
  }
  readonly address: Address
  readonly index: number
  proc: SimulatedProcess | undefined = undefined
  processCount = 0
  private offsetMs = 0
  private driftRate = 0
  private driftSinceMs = 0

  constructor(address: Address, index: number) {
    this.address = address
    this.index = index
  }

  /** Returns the current wall-clock offset. */
  skewMs(nowMs: number): number {
    return this.offsetMs + (nowMs - this.driftSinceMs) * this.driftRate
  }

  setSkew(nowMs: number, skew: ClockSkew): void {
    this.offsetMs = skew.offsetMs ?? this.skewMs(nowMs)
    if (skew.driftPpm !== undefined) this.driftRate = skew.driftPpm / 1e6
    this.driftSinceMs = nowMs
  }
}

export class SimulatedProcess {
  readonly host: SimulatedHost
  readonly rng: SimulatedRandom
  /** Monotonic clocks of different processes are unrelated. */
  readonly monotonicZeroMs: number
  handlers: SimulatedHandlers | undefined = undefined
  isEnded = false
  isPaused = false
  /** Total time the monotonic clock was stopped, as can happen in a suspended VM. */
  suspendedMs = 0
  /** Arrival time of the last bytes in flight to each process. Used to keep streams in order. */
  readonly streamTails = new Map<SimulatedProcess, number>()
  private heldTimers: SimulatedEvent[] = []
  private heldDatagrams: SimulatedEvent[] = []
  private heldStreams: SimulatedEvent[] = []
  private heldDatagramBytes = 0
  private heldStreamBytes = 0

  constructor(host: SimulatedHost, rng: SimulatedRandom) {
    this.host = host
    this.rng = rng
    this.monotonicZeroMs = Math.floor(rng.random() * 1e6)
  }

  /** Ends the process. Returns its unread stream messages, so that their senders can be notified of the failure. */
  end(): SimulatedEvent[] {
    const streams = this.heldStreams
    this.isEnded = true
    this.handlers = undefined
    this.heldTimers = []
    this.heldDatagrams = []
    this.heldStreams = []
    this.streamTails.clear()
    return streams
  }

  holdTimer(timer: SimulatedEvent): void {
    this.heldTimers.push(timer)
  }

  /** Returns false, dropping the datagram, if the socket buffer is full. */
  holdDatagram(datagram: SimulatedEvent, bytes: number, bytesMax: number): boolean {
    if (this.heldDatagramBytes + bytes > bytesMax) return false
    this.heldDatagramBytes += bytes
    this.heldDatagrams.push(datagram)
    return true
  }

  /** False when the connection's buffers are full. */
  holdStream(stream: SimulatedEvent, bytes: number, bytesMax: number): boolean {
    if (this.heldStreamBytes + bytes > bytesMax) return false
    this.heldStreamBytes += bytes
    this.heldStreams.push(stream)
    return true
  }

  /** Returns the buffered events in event-loop order: timers first, then I/O. */
  resume(): SimulatedEvent[] {
    const held = [...this.heldTimers, ...this.heldDatagrams, ...this.heldStreams]
    this.heldTimers = []
    this.heldDatagrams = []
    this.heldStreams = []
    this.heldDatagramBytes = 0
    this.heldStreamBytes = 0
    this.isPaused = false
    return held
  }
}
