/**
 * UDP probes, which `hypercache doctor` uses to test connectivity between nodes. Gossip cannot show this, because it
 * falls back to TCP and indirect probes. A probe gets no reply and affects only the diagnosis, so replays are harmless.
 *
 *   "probe from " | sender id
 */

import { Buffer } from 'node:buffer'
import type { PeerStatuses } from '../../mesh/membership/peer-status.ts'
import type { MeshClock } from '../../runtime/scheduling/clock.ts'
import type { MeshDatagrams } from '../../transport/datagrams.ts'

export interface UdpProbesDeps {
  readonly clock: MeshClock
  readonly peerStatuses: PeerStatuses
  readonly selfId: string
  readonly datagrams: MeshDatagrams
}

const PREFIX = 'probe from '
const PROBE_BYTES = PREFIX.length + 40

export class UdpProbes {
  readonly #deps: UdpProbesDeps
  /** Tracks only known peers, so unknown senders cannot grow it. */
  readonly #lastSeenMs = new Map<string, number>()

  constructor(deps: UdpProbesDeps) {
    this.#deps = deps
  }

  sendTo(ids: ReadonlySet<string>): void {
    const probe = Buffer.from(PREFIX + this.#deps.selfId)
    for (const { id, record } of this.#deps.peerStatuses.all())
      if (ids.has(id)) this.#deps.datagrams.send(record.address, probe)
  }

  /** Returns false if the datagram is not a probe. */
  onDatagram(bytes: Uint8Array): boolean {
    const text = bytes.length === PROBE_BYTES ? String.fromCharCode(...bytes) : ''
    if (!text.startsWith(PREFIX)) return false
    const id = text.slice(PREFIX.length)
    if (this.#deps.peerStatuses.get(id) !== undefined)
      this.#lastSeenMs.set(id, this.#deps.clock.monotonicMs())
    return true
  }

  seenSince(sinceMs: number): string[] {
    for (const id of this.#lastSeenMs.keys())
      if (this.#deps.peerStatuses.get(id) === undefined) this.#lastSeenMs.delete(id)
    return [...this.#lastSeenMs].flatMap(([id, lastSeenMs]) => (lastSeenMs >= sinceMs ? id : []))
  }
}
