/*
 * Counts the messages that the nodes of a simulated mesh send to each other, by kind.
 */
import { Exchange } from '../../../src/transport/frame-exchange.ts'
import { verbs } from '../../../src/transport/verbs.ts'
import type { DataMesh } from './data-mesh.ts'

export interface Traffic {
  count: number
  bytes: number
}

/** The kind of all UDP messages: gossip, heartbeats and probes. */
export const DATAGRAM = 'datagram'

/** Runs `run`, and returns what the nodes sent meanwhile. Frames are named by their verb, and announcements by their topic. */
export function measureTraffic(mesh: DataMesh, run: () => void): Map<string, Traffic> {
  const traffic = new Map<string, Traffic>()
  const add = (kind: string, count: number, bytes: number): void => {
    const sum = traffic.get(kind) ?? { count: 0, bytes: 0 }
    traffic.set(kind, { count: sum.count + count, bytes: sum.bytes + bytes })
  }
  const addDatagrams = (sign: number): void => {
    for (const address of mesh.addresses) {
      const { datagramBytesSent, datagramsSent } = mesh.world.hostAt(address)!.counters
      add(DATAGRAM, sign * datagramsSent, sign * datagramBytesSent)
    }
  }
  const { put, tryAmend } = Exchange.prototype
  // A mock would record a stack trace for each call.
  Exchange.prototype.put = function (...args) {
    const [verb, , fields] = args
    const { counters } = this.context
    const { bytesOut } = counters
    const serial = put.apply(this, args)
    add(verb === verbs.announcement ? String(fields[0]) : verb.name, 1, counters.bytesOut - bytesOut)
    return serial
  }
  Exchange.prototype.tryAmend = function (...args) {
    const [, , , tailStart, end] = args
    const isAmended = tryAmend.apply(this, args)
    if (isAmended) add(verbs.shard.name, 0, end - tailStart)
    return isAmended
  }
  addDatagrams(-1)
  try {
    run()
  } finally {
    Object.assign(Exchange.prototype, { put, tryAmend })
  }
  addDatagrams(1)
  return traffic
}
