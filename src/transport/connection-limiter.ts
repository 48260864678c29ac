/**
 * Limits the number of unauthenticated connections on a port, in total and per remote address. At the limit, the oldest
 * idle connection is closed to admit the new one, so silent connections cannot lock out clients or nodes. The caller
 * defines which connections are idle.
 */
export interface ConnectionLimiterLimits {
  readonly countMax: number
  readonly perHostMax: number
  /** Additional connections allowed beyond `countMax` for known addresses. */
  readonly knownCountMax: number
}

export class ConnectionLimiter<Connection> {
  /** Idle connections evicted, and new connections refused because none was idle. */
  readonly counters = { evicted: 0, refused: 0 }
  readonly limits: ConnectionLimiterLimits
  readonly #isIdle: (connection: Connection) => boolean
  readonly #close: (connection: Connection) => void
  /** Remote address of each connection. The oldest comes first. */
  readonly #hosts = new Map<Connection, string>()
  readonly #counts = new Map<string, number>()

  /** `close` is called after the connection has been removed from the limiter. */
  constructor(
    limits: ConnectionLimiterLimits,
    isIdle: (connection: Connection) => boolean,
    close: (connection: Connection) => void,
  ) {
    this.limits = limits
    this.#isIdle = isIdle
    this.#close = close
  }

  get count(): number {
    return this.#hosts.size
  }

  /** Evicts an idle connection if necessary. Returns false if a new connection from `host` must be rejected. */
  tryAdmit(host: string, isKnown: () => boolean): boolean {
    const { countMax, knownCountMax, perHostMax } = this.limits
    const hostCount = this.#counts.get(host) ?? 0
    const isFull = this.count >= countMax && (this.count >= countMax + knownCountMax || !isKnown())
    if (hostCount < perHostMax && !isFull) return true
    const idle = this.#longestIdle(hostCount < perHostMax ? this.#hostWithMostIdle() : host)
    if (idle === undefined) {
      this.counters.refused++
      return false
    }
    this.counters.evicted++
    this.remove(idle)
    this.#close(idle)
    return true
  }

  add(connection: Connection, host: string): void {
    this.#hosts.set(connection, host)
    this.#counts.set(host, (this.#counts.get(host) ?? 0) + 1)
  }

  /** Call when the connection closes or authenticates. */
  remove(connection: Connection): void {
    const host = this.#hosts.get(connection)
    if (host === undefined) return
    this.#hosts.delete(connection)
    const remaining = this.#counts.get(host)! - 1
    if (remaining === 0) this.#counts.delete(host)
    else this.#counts.set(host, remaining)
  }

  #longestIdle(host: string): Connection | undefined {
    for (const [connection, from] of this.#hosts)
      if (from === host && this.#isIdle(connection)) return connection
    return undefined
  }

  /** The address with the most idle connections. */
  #hostWithMostIdle(): string {
    const idle = new Map<string, number>()
    let topHost = ''
    for (const [connection, host] of this.#hosts) {
      if (!this.#isIdle(connection)) continue
      idle.set(host, (idle.get(host) ?? 0) + 1)
      if (idle.get(host)! > (idle.get(topHost) ?? 0)) topHost = host
    }
    return topHost
  }
}
