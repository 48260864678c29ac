/**
 * UDP probes [Machine]: datagrams that show `hypercache doctor` between which nodes UDP works. Gossip cannot show that, because
 * it falls back on TCP and on other nodes. A probe gets no reply and changes only the diagnosis, so a replay does no harm.
 *
 *   "probe from " | id of the sender
 */
import { Buffer } from 'node:buffer'
import type { GossipPorts } from '../../../gossip/index.ts'
import type { MeshParts } from '../parts.ts'

const PREFIX = 'probe from '
const PROBE_BYTES = PREFIX.length + 40

export class UdpProbes {
  readonly #mesh: MeshParts
  readonly #ports: Pick<GossipPorts, 'sendDatagram'>
  /** Holds only peers, so strangers cannot fill it. */
  readonly #heardMs = new Map<string, number>()

  constructor(mesh: MeshParts, ports: Pick<GossipPorts, 'sendDatagram'>) {
    this.#mesh = mesh
    this.#ports = ports
  }

  sendTo(ids: ReadonlySet<string>): void {
    const probe = Buffer.from(PREFIX + this.#mesh.settings.id)
    for (const { id, record } of this.#mesh.peerStatuses.all())
      if (ids.has(id)) this.#ports.sendDatagram(record.address, probe)
  }

  /** False: the datagram is no probe. */
  onDatagram(bytes: Uint8Array): boolean {
    const text = bytes.length === PROBE_BYTES ? String.fromCharCode(...bytes) : ''
    if (!text.startsWith(PREFIX)) return false
    const id = text.slice(PREFIX.length)
    if (this.#mesh.peerStatuses.get(id) !== undefined) this.#heardMs.set(id, this.#mesh.clock.monotonicMs())
    return true
  }

  heardSince(sinceMs: number): string[] {
    for (const id of this.#heardMs.keys())
      if (this.#mesh.peerStatuses.get(id) === undefined) this.#heardMs.delete(id)
    return [...this.#heardMs].flatMap(([id, heardMs]) => (heardMs >= sinceMs ? id : []))
  }
}
