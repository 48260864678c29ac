/**
 * Primary announcer [Machine]: publishes `+switch-master` when the primary of all keys has changed, as Redis Sentinel does. Each
 * node tells its own subscribers. A mesh that has spread has no such primary, and publishes nothing.
 */
import { SERVING } from '../replication/ownership/slot-roles.ts'
import type { MeshNode } from '../session/mesh-interface.ts'
import type { MeshParts } from './parts.ts'

const CHANNEL = '+switch-master'
/** Only patterns that begin so get the message: on one Redis, PSUBSCRIBE * gets nothing but what clients publish. */
const PREFIX = '+'

export class PrimaryAnnouncer {
  readonly #parts: MeshParts
  /** The address is kept, because the mesh may have removed the node by the time that it is needed. */
  #primary: MeshNode | undefined
  #believed: { readonly id: string | undefined; readonly sinceMs: number } = { id: undefined, sinceMs: 0 }

  constructor(parts: MeshParts) {
    this.#parts = parts
  }

  onTick(nowMs: number): void {
    const { isReady, node, peerStatuses, roles, settings } = this.#parts
    const id = roles.isTogether ? roles.primaryId(0) : undefined
    if (id !== this.#believed.id) this.#believed = { id, sinceMs: nowMs }
    if (id === undefined || id === this.#primary?.id || !isReady) return
    // A node that is cut off takes each owner in turn for the primary, and must not call clients there.
    const isThere =
      id === settings.id ? roles.roles[0] === SERVING : peerStatuses.heardMs(id) > this.#believed.sinceMs
    if (!isThere) return
    const { channels, config, mesh } = node.state
    const primary = mesh.nodes().find((one) => one.id === id)
    if (primary === undefined) return
    const former = this.#primary
    this.#primary = primary
    if (former === undefined) return
    for (const name of config.words('sentinel-master-names')) {
      for (const kind of ['port', 'tlsPort'] as const) {
        if (primary[kind] === 0) continue
        const text = `${name} ${former.host} ${former[kind]} ${primary.host} ${primary[kind]}`
        channels.publishByKind(kind === 'tlsPort', CHANNEL, Buffer.from(text, 'latin1'), PREFIX)
      }
    }
  }
}
