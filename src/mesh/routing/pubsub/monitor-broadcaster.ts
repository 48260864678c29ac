/**
 * Sends the MONITOR lines of this node's clients to the nodes that have monitors. Lines that a link cannot take are dropped.
 * Edge nodes have no links to each other, so the data node that passes on their counts also passes on their lines.
 *
 *   frame   { u32 length | line }*
 */
import type { Monitors } from '../../../redis/session/monitors.ts'
import { ByteReader, ByteWriter } from '../../../store/byte-writer.ts'
import type { Link } from '../../../transport/link.ts'
import type { Pool } from '../../../transport/pool.ts'
import type { Verbs } from '../../../transport/verb-handlers.ts'
import { verbs } from '../../../transport/verbs.ts'
import { FRAME_BYTES } from '../../replication/writes/pubsub-codec.ts'
import type { SubscriberCounts } from './subscriber-counts.ts'

export interface MonitorBroadcasterDeps {
  readonly counts: Pick<SubscriberCounts, 'dataNodeIds' | 'edgeIds' | 'hasMonitors' | 'isGatewayFor'>
  readonly handlers: Verbs
  readonly monitors: Monitors
  readonly pool: Pick<Pool, 'isTrusted' | 'upLink'>
  mayMonitor(peerId: string): boolean
  /** How much output may be queued for an edge node, which may be frozen. */
  edgeBytesMax(): number
  wake(): void
}

export class MonitorBroadcaster {
  readonly #deps: MonitorBroadcasterDeps
  readonly #lines = new ByteWriter()
  #count = 0

  constructor(deps: MonitorBroadcasterDeps) {
    this.#deps = deps
    deps.handlers.bind('monitor-lines', ({ peer }, { body, fields: [count] }) => {
      // A node with an edge key could forge lines. Its requests are shown by the nodes that run them.
      if (!deps.pool.isTrusted(peer.id)) return
      this.#show(count, body)
      if (!deps.counts.isGatewayFor(peer.id)) return
      this.#sendToEdges(count, body, peer.id)
      deps.wake()
    })
  }

  add(line: string): void {
    if (this.#lines.length + line.length > FRAME_BYTES) this.flush()
    if (this.#count++ === 0) this.#deps.wake()
    this.#lines.sizedText(line)
  }

  /** Called before forwarded requests are sent, so that monitors see a script before its commands. */
  flush(): void {
    if (this.#count === 0) return
    const lines = this.#lines.bytes.subarray(0, this.#lines.length)
    this.#sendToDataNodes(this.#count, lines)
    this.#sendToEdges(this.#count, lines)
    this.#count = 0
    this.#lines.clear()
  }

  #show(count: number, lines: Buffer): void {
    const input = new ByteReader(lines, 0, lines.length)
    for (let left = count; left > 0; left--) {
      input.sized()
      if (input.isBroken) return
      this.#deps.monitors.showRemote(lines.toString('latin1', input.start, input.stop))
    }
  }

  #sendToDataNodes(count: number, lines: Buffer): void {
    for (const link of this.#monitoringLinks(this.#deps.counts.dataNodeIds))
      link.send(verbs.monitorLines, [count], lines)
  }

  #sendToEdges(count: number, lines: Buffer, exceptId?: string): void {
    const { counts, edgeBytesMax } = this.#deps
    for (const link of this.#monitoringLinks(counts.edgeIds))
      if (link.peer.id !== exceptId && link.queuedBytes < edgeBytesMax())
        link.send(verbs.monitorLines, [count], lines)
  }

  #monitoringLinks(peerIds: ReadonlySet<string>): Link[] {
    const { counts, mayMonitor, pool } = this.#deps
    return [...peerIds]
      .filter((id) => counts.hasMonitors(id) && mayMonitor(id))
      .flatMap((id) => pool.upLink(id) ?? [])
  }
}
