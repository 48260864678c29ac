/**
 * Tracks members that reply by stream but not by datagram.
 *
 * A firewall dropping UDP is not a member failure. After several consecutive probes acked only by stream, the member is
 * marked as blocked. It is then probed by stream first and occasionally by datagram, and the first datagram ack clears
 * the mark. Only members with a missed datagram are stored.
 */

interface Path {
  misses: number
  isBlocked: boolean
  probes: number
}

export class UdpPaths {
  readonly #paths = new Map<string, Path>()

  isBlocked(id: string): boolean {
    return this.#paths.size !== 0 && this.#paths.get(id)?.isBlocked === true
  }

  /** True if no probe datagram to this member was missed since its last reply by datagram. */
  isOpen(id: string): boolean {
    return !this.#paths.has(id)
  }

  /** True if any member is unreachable by datagram. */
  get isAnyBlocked(): boolean {
    for (const { isBlocked } of this.#paths.values()) if (isBlocked) return true
    return false
  }

  /** Records a probe acked only by stream. Returns true if the member has just become blocked. */
  onStreamAck(id: string, missesMax: number): boolean {
    const path = this.#paths.getOrInsert(id, { misses: 0, isBlocked: false, probes: 0 })
    path.misses++
    if (path.isBlocked || path.misses < missesMax) return false
    path.isBlocked = true
    return true
  }

  /** Records a datagram ack. Returns true if the member was blocked. */
  onDatagramAck(id: string): boolean {
    if (this.#paths.size === 0) return false
    const wasBlocked = this.isBlocked(id)
    this.#paths.delete(id)
    return wasBlocked
  }

  /** Called once per probe of a blocked member. Returns true if this probe should also try a datagram. */
  countProbeAndCheckRetry(id: string, every: number): boolean {
    const path = this.#paths.get(id)
    return path !== undefined && ++path.probes % every === 0
  }

  forget(id: string): void {
    this.#paths.delete(id)
  }
}
