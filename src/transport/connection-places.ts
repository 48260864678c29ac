/**
 * Limits the number of unauthenticated connections on a port, in total and per remote address. At the limit, the oldest
 * idle connection is closed to admit the new one, so silent connections cannot lock out clients or nodes. The caller
 * defines which connections are idle.
 */
export interface ConnectionPlacesLimits {
  readonly countMax: number
  readonly perHostMax: number
  /** Additional connections allowed beyond `countMax` for known addresses. */
  readonly knownCountMax: number
}

export class ConnectionPlaces<Guest> {
  /** Idle connections evicted, and new connections refused because none was idle. */
  readonly counters = { displaced: 0, refused: 0 }
  readonly limits: ConnectionPlacesLimits
  readonly #isIdle: (guest: Guest) => boolean
  readonly #close: (guest: Guest) => void
  /** Remote address of each connection. The oldest comes first. */
  readonly #hosts = new Map<Guest, string>()
  readonly #counts = new Map<string, number>()

  /** `close` is called after the connection has been removed from the limiter. */
  constructor(
    limits: ConnectionPlacesLimits,
    isIdle: (guest: Guest) => boolean,
    close: (guest: Guest) => void,
  ) {
    this.limits = limits
    this.#isIdle = isIdle
    this.#close = close
  }

  get count(): number {
    return this.#hosts.size
  }

  /** Evicts an idle connection if necessary. Returns false if a new connection from `host` must be rejected. */
  makeRoomFor(host: string, isKnown: () => boolean): boolean {
    const { countMax, knownCountMax, perHostMax } = this.limits
    const ofHost = this.#counts.get(host) ?? 0
    const isFull = this.count >= countMax && (this.count >= countMax + knownCountMax || !isKnown())
    if (ofHost < perHostMax && !isFull) return true
    const idle = this.#longestIdle(ofHost < perHostMax ? this.#mostCrowded() : host)
    if (idle === undefined) {
      this.counters.refused++
      return false
    }
    this.counters.displaced++
    this.leave(idle)
    this.#close(idle)
    return true
  }

  take(guest: Guest, host: string): void {
    this.#hosts.set(guest, host)
    this.#counts.set(host, (this.#counts.get(host) ?? 0) + 1)
  }

  /** Call when the connection closes or authenticates. */
  leave(guest: Guest): void {
    const host = this.#hosts.get(guest)
    if (host === undefined) return
    this.#hosts.delete(guest)
    const rest = this.#counts.get(host)! - 1
    if (rest === 0) this.#counts.delete(host)
    else this.#counts.set(host, rest)
  }

  #longestIdle(host: string): Guest | undefined {
    for (const [guest, from] of this.#hosts) if (from === host && this.#isIdle(guest)) return guest
    return undefined
  }

  /** The address with the most idle connections. */
  #mostCrowded(): string {
    const idle = new Map<string, number>()
    let most = ''
    for (const [guest, host] of this.#hosts) {
      if (!this.#isIdle(guest)) continue
      idle.set(host, (idle.get(host) ?? 0) + 1)
      if (idle.get(host)! > (idle.get(most) ?? 0)) most = host
    }
    return most
  }
}
