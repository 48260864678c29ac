/**
 * A DNS cache that queues datagrams while a lookup is in progress.
 *
 * Resolving per packet would be far too slow. A cached address stays in use during a refresh and after a failed one, so
 * a resolver outage does not partition the mesh. The lookup function is injected and reports its result asynchronously.
 */

export interface HostNameLimits {
  readonly namesCountMax: number
  /** Maximum number of datagrams queued per name. Further ones are dropped. */
  readonly waitingCountMax: number
  readonly positiveTtlMs: number
  readonly negativeTtlMs: number
}

export const HOST_NAME_LIMITS: HostNameLimits = {
  namesCountMax: 1024,
  waitingCountMax: 16,
  positiveTtlMs: 30_000,
  negativeTtlMs: 2000,
}

interface KnownName {
  host: string | undefined
  isResolving: boolean
  expiresMs: number
  waiting: WaitingDatagram[]
}

export interface WaitingDatagram {
  readonly port: number
  readonly bytes: Uint8Array
}

export class HostNames {
  readonly #limits: HostNameLimits
  readonly #lookUp: (name: string) => void
  /** Oldest first: the name added first is dropped first. */
  readonly #names: Map<string, KnownName>
  readonly counters: { lookups: number; notFound: number; datagramsLost: number }

  constructor(lookUp: (name: string) => void, limits: HostNameLimits = HOST_NAME_LIMITS) {
    this.#limits = limits
    this.#lookUp = lookUp
    this.#names = new Map()
    this.counters = { lookups: 0, notFound: 0, datagramsLost: 0 }
  }

  get namesCount(): number {
    return this.#names.size
  }

  /** Returns the cached address. If there is none, queues or drops the datagram and returns undefined. */
  hostFor(name: string, datagram: WaitingDatagram, nowMs: number): string | undefined {
    const known = this.#names.get(name) ?? this.#add(name)
    if (!known.isResolving && nowMs >= known.expiresMs) {
      known.isResolving = true
      this.counters.lookups++
      this.#lookUp(name)
    }
    if (known.host !== undefined) return known.host
    if (known.isResolving && known.waiting.length < this.#limits.waitingCountMax) {
      known.waiting.push({ port: datagram.port, bytes: new Uint8Array(datagram.bytes) })
    } else {
      this.counters.datagramsLost++
    }
    return undefined
  }

  /** Records a lookup result. Returns the queued datagrams to send, or none if the name was not found. */
  onResolved(name: string, host: string | undefined, nowMs: number): readonly WaitingDatagram[] {
    const known = this.#names.get(name)
    if (known === undefined) return []
    const { waiting } = known
    known.isResolving = false
    known.waiting = []
    known.expiresMs = nowMs + (host === undefined ? this.#limits.negativeTtlMs : this.#limits.positiveTtlMs)
    if (host !== undefined) {
      known.host = host
      return waiting
    }
    this.counters.notFound++
    this.counters.datagramsLost += waiting.length
    return []
  }

  #add(name: string): KnownName {
    if (this.#names.size >= this.#limits.namesCountMax) {
      for (const [oldest, { waiting }] of this.#names) {
        this.counters.datagramsLost += waiting.length
        this.#names.delete(oldest)
        break
      }
    }
    const known: KnownName = {
      host: undefined,
      isResolving: false,
      expiresMs: Number.NEGATIVE_INFINITY,
      waiting: [],
    }
    this.#names.set(name, known)
    return known
  }
}
