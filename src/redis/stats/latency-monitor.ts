/**
 * Keeps the latest latency samples above a threshold for each kind of event that can delay clients. Only the slowest
 * sample of each second is kept. When the threshold is 0, an event costs one comparison.
 */
const SAMPLES_MAX = 160
/** Event names are constants in this code, so there are few. Events beyond the limit are not kept. */
const EVENTS_MAX = 64

export interface LatencySample {
  readonly unixSeconds: number
  readonly ms: number
}

interface MutableSample {
  unixSeconds: number
  ms: number
}

export class LatencyEvent {
  readonly name: string
  /** The slowest since the event was first seen. */
  maxMs = 0
  readonly #ring: MutableSample[] = []
  #newest = -1

  constructor(name: string) {
    this.name = name
  }

  add(ms: number, unixSeconds: number): void {
    if (ms > this.maxMs) this.maxMs = ms
    const newest = this.#ring[this.#newest]
    if (newest !== undefined && newest.unixSeconds === unixSeconds) {
      if (ms > newest.ms) newest.ms = ms
      return
    }
    this.#newest = (this.#newest + 1) % SAMPLES_MAX
    this.#ring[this.#newest] = { unixSeconds, ms }
  }

  get latest(): LatencySample {
    return this.#ring[this.#newest]!
  }

  /** Oldest first. */
  samples(): LatencySample[] {
    return [...this.#ring.slice(this.#newest + 1), ...this.#ring.slice(0, this.#newest + 1)]
  }
}

export class LatencyMonitor {
  /** 0 disables monitoring. */
  thresholdMs = 0
  readonly #events = new Map<string, LatencyEvent>()

  sample(event: string, ms: number, nowMs: number): void {
    if (this.thresholdMs === 0 || ms < this.thresholdMs) return
    let known = this.#events.get(event)
    if (known === undefined) {
      if (this.#events.size >= EVENTS_MAX) return
      known = new LatencyEvent(event)
      this.#events.set(event, known)
    }
    known.add(Math.floor(ms), Math.floor(nowMs / 1000))
  }

  /** Returns a stopwatch for a component that has no clock of its own. */
  timerOf(
    event: string,
    clock: { monotonicUs(): number; wallMs(): number },
  ): { start(): void; stop(): void } {
    let startUs = 0
    return {
      start: () => void (startUs = clock.monotonicUs()),
      stop: () => this.sample(event, (clock.monotonicUs() - startUs) / 1000, clock.wallMs()),
    }
  }

  get eventCount(): number {
    return this.#events.size
  }

  events(): IterableIterator<LatencyEvent> {
    return this.#events.values()
  }

  event(name: string): LatencyEvent | undefined {
    return this.#events.get(name)
  }

  /** Returns how many events were cleared. */
  resetAll(): number {
    const count = this.#events.size
    this.#events.clear()
    return count
  }

  reset(name: string): boolean {
    return this.#events.delete(name)
  }
}
