/**
 * Host names [Machine]: a cache of resolved host names, with the datagrams that wait for a lookup.
 *
 * Resolving a name per packet would be far too slow. A known name keeps its address while it is looked up again, and also
 * if that fails, so a failing resolver does not split the mesh. The lookup goes through a port, and the result arrives as
 * an event.
 */

export interface HostNameLimits {
  readonly namesCountMax: number
  /** Datagrams that wait for one name; more are dropped. */
  readonly waitingCountMax: number
  readonly foundMs: number
  readonly notFoundMs: number
}

export const HOST_NAME_LIMITS: HostNameLimits = {
  namesCountMax: 1024,
  waitingCountMax: 16,
  foundMs: 30_000,
  notFoundMs: 2000,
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

  /** The address of the host; undefined if it is not known yet: then the datagram waits, or is dropped. */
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

  /** The datagrams that waited for the name, to be sent now; empty if the name was not found. */
  onAnswer(name: string, host: string | undefined, nowMs: number): readonly WaitingDatagram[] {
    const known = this.#names.get(name)
    if (known === undefined) return []
    const { waiting } = known
    known.isResolving = false
    known.waiting = []
    known.expiresMs = nowMs + (host === undefined ? this.#limits.notFoundMs : this.#limits.foundMs)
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
