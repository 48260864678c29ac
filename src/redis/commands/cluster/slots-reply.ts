/**
 * The reply of CLUSTER SLOTS. Every cluster client requests it when it connects and after a failover, and with 24 nodes it has
 * almost 400 KB, so the encoded reply is cached. It differs between clients by their protocol and the addresses that they are given.
 */
import { Buffer } from 'node:buffer'
import type { ReplyWriter } from '../../../../resp/index.ts'
import { availabilityZoneOf } from '../../../config/roles.ts'
import { setBounded } from '../../../runtime/scheduling/bounded-map.ts'
import { hostOf, portOf } from '../../session/announced-address.ts'
import type { MeshInterface, NodeInfo, SlotRange } from '../../session/mesh-interface.ts'
import type { Session } from '../../session/session.ts'

/** All that the reply says about a node. */
interface Endpoint {
  readonly host: string
  readonly port: number
  readonly id: string
  /** The keys and values of the additional information. Clients iterate over it, so it is empty rather than nil. */
  readonly metadata: readonly (readonly [name: string, value: string])[]
  /** As in Redis, a failed replica, or one that is still loading, is not listed for clients. */
  readonly isReadable: boolean
}

/** Enough for both protocols, with and without TLS, on two local addresses. */
export const CACHED_REPLIES_MAX = 8

/** The mesh returns the same array of ranges until they change. The inner key has the other inputs of the reply. */
const cachedReplies = new WeakMap<readonly SlotRange[], Map<string, Buffer>>()

export function writeSlots(reply: ReplyWriter, mesh: MeshInterface, session: Session): void {
  const ranges = mesh.ranges()
  const endpoints = mesh.nodes().map((node) => endpointOf(node, session))
  if (ranges.length <= 1) return writeRanges(reply, ranges, endpoints)
  const replies = cachedReplies.get(ranges) ?? new Map<string, Buffer>()
  const key = JSON.stringify([reply.protocol, endpoints])
  const cached = replies.get(key)
  if (cached !== undefined) return reply.raw(cached, 0, cached.length)
  const start = reply.mark()
  writeRanges(reply, ranges, endpoints)
  setBounded(replies, key, Buffer.from(reply.bytes.subarray(start, reply.length)), CACHED_REPLIES_MAX)
  cachedReplies.set(ranges, replies)
}

function endpointOf(node: NodeInfo, session: Session): Endpoint {
  const host = hostOf(node, session)
  const zone = availabilityZoneOf(node.roles)
  const metadata: [string, string][] = []
  if (node.hostname !== '' && node.hostname !== host) metadata.push(['hostname', node.hostname])
  if (zone !== '') metadata.push(['availability-zone', zone])
  const isReadable = node.health !== 'failed' && node.health !== 'loading'
  return { host, port: portOf(node, session), id: node.id, metadata, isReadable }
}

function writeRanges(reply: ReplyWriter, ranges: readonly SlotRange[], endpoints: readonly Endpoint[]): void {
  const owned = ranges.filter(({ owners }) => owners.length > 0)
  reply.array(owned.length)
  for (const { first, last, owners } of owned) {
    const listed = owners
      .map((owner) => endpoints[owner]!)
      .filter(({ isReadable }, rank) => rank === 0 || isReadable)
    reply.array(2 + listed.length)
    reply.integer(first)
    reply.integer(last)
    for (const endpoint of listed) writeEndpoint(reply, endpoint)
  }
}

function writeEndpoint(reply: ReplyWriter, { host, id, metadata, port }: Endpoint): void {
  reply.array(4)
  reply.bulkText(host)
  reply.integer(port)
  reply.bulkText(id)
  reply.map(metadata.length)
  for (const [name, value] of metadata) {
    reply.bulkText(name)
    reply.bulkText(value)
  }
}
