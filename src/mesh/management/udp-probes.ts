/**
 * UDP probes, which `hypercache doctor` uses to test connectivity between nodes. Gossip cannot show this, because it
 * falls back to TCP and indirect probes. A probe gets no reply and affects only the diagnosis, so replays are harmless.
 *
 *   "probe from " | sender id
 */
import { Buffer } from 'node:buffer'
import type { GossipPorts } from '../../../gossip/index.ts'
import type { MeshDeps } from '../deps.ts'

const PREFIX = 'probe from '
const PROBE_BYTES = PREFIX.length + 40

export class UdpProbes {
  readonly #mesh: MeshDeps
  readonly #ports: Pick<GossipPorts, 'sendDatagram'>
  /** Tracks only known peers, so unknown senders cannot grow it. */
  readonly #lastSeenMs = new Map<string, number>()

  constructor(mesh: MeshDeps, ports: Pick<GossipPorts, 'sendDatagram'>) {
    this.#mesh = mesh
    this.#ports = ports
  }

  sendTo(ids: ReadonlySet<string>): void {
    const probe = Buffer.from(PREFIX + this.#mesh.settings.id)
    for (const { id, record } of this.#mesh.peerStatuses.all())
      if (ids.has(id)) this.#ports.sendDatagram(record.address, probe)
  }

  /** Returns false if the datagram is not a probe. */
  onDatagram(bytes: Uint8Array): boolean {
    const text = bytes.length === PROBE_BYTES ? String.fromCharCode(...bytes) : ''
    if (!text.startsWith(PREFIX)) return false
    const id = text.slice(PREFIX.length)
    if (this.#mesh.peerStatuses.get(id) !== undefined)
      this.#lastSeenMs.set(id, this.#mesh.clock.monotonicMs())
    return true
  }

  seenSince(sinceMs: number): string[] {
    for (const id of this.#lastSeenMs.keys())
      if (this.#mesh.peerStatuses.get(id) === undefined) this.#lastSeenMs.delete(id)
    return [...this.#lastSeenMs].flatMap(([id, lastSeenMs]) => (lastSeenMs >= sinceMs ? id : []))
  }
}
