/**
 * Carries the messages of Raft over the node's links, and finds out which member is at the other end of each.
 *
 * PROBLEM. A link names a node, but Raft talks to members. A node becomes a new member whenever it forgets its votes and
 * its log, which can happen while its links stay up.
 *
 * RULES.
 *   1. A link counts as up once the two ends have exchanged their storage IDs in `shard-identify`.
 *   2. Every frame names both storage IDs. A frame for or from another member is dropped, and the exchange is repeated.
 *   3. A member is gone once its successor replies to a request that was sent after the member was known. That is another
 *      member of its node or, if it has no disk, any other process at its address.
 *   4. A member that is told that it is gone draws a new storage ID.
 *
 * EXAMPLE. B and C restart together, and connect to each other first. B' then receives a descriptor from A that names C. It
 * cannot tell whether C or C' is the later one, so it asks again. C' replies, so C is gone.
 */

import type { Configuration, ConfigurationStamp, ShardId } from '../../../raft/descriptor.ts'
import { type Member, memberOf, type NodeId } from '../../../raft/member.ts'
import { type Body, carriesEntries, type Message } from '../../../raft/messages.ts'
import type { NodeState } from '../../../redis/session/node-state.ts'
import { ByteReader, ByteWriter } from '../../../store/byte-writer.ts'
import type { Keyspace } from '../../../store/keyspace.ts'
import type { Link } from '../../../transport/link.ts'
import {
  EMPTY_BODY,
  type FrameOf,
  type IncomingFrame,
  NO_FIELDS,
  type PeerChannel,
} from '../../../transport/link-ports.ts'
import type { Pool } from '../../../transport/pool.ts'
import type { Verbs } from '../../../transport/verb-handlers.ts'
import { verbs } from '../../../transport/verbs.ts'
import { COPIED_BYTES_MAX, NO_BYTES, PayloadSpan, Slabs } from '../store/payload-span.ts'
import { DescriptorDeltas } from '../wire/descriptor-deltas.ts'
import { ENVELOPE_BYTES, type Envelope, ReceivedEnvelope, writeEnvelope } from '../wire/envelope.ts'
import { Fragments } from '../wire/fragments.ts'
import { encodeMessage, isAppendOrAck, MessageDecoder } from '../wire/message-codec.ts'
import { OpenFrame } from '../wire/open-frame.ts'
import type { MemberDirectory } from './member-directory.ts'
import { drawStorageId, type MemberIdentities } from './member-identities.ts'

export interface LinkedMember {
  readonly nodeId: NodeId
  readonly member: Member
  readonly storageId: number
  /** The secret by which the member hashes its keys, as of its last message. */
  readonly secret: { key0: number; key1: number }
  /** The configuration in its last message about each shard. */
  readonly stamps: Map<ShardId, ConfigurationStamp>
  readonly openFrame: OpenFrame
  readonly fragments: Fragments
  readonly deltas: DescriptorDeltas
}

/** None of these is called in the middle of a request. */
export interface LinkListeners {
  onLinkUp(member: Member): void
  onLinkDown(peer: LinkedMember): void
  /** The message and the envelope are valid only during the call. */
  onMessage(peer: LinkedMember, message: Message, envelope: Envelope): void
  onSelfGone(isForgotten: boolean): void
}

export interface MemberLinksDeps {
  readonly handlers: Verbs
  readonly node: NodeState
  readonly selfId: string
  readonly space: Keyspace
  readonly pool: Pool
  readonly directory: MemberDirectory
  readonly identities: MemberIdentities
  wake(): void
  configurationOf(id: ShardId): Configuration | undefined
}

/** The reader may keep referring to the transport's own buffer, but not to that of one large frame. */
const KEPT_INPUT_BYTES_MAX = 256 * 1024
const IDENTIFY_TIMEOUT_MS = 2000
/** Most of so many stamps are those of retired shards. Without one, a message merely repeats its configuration. */
const STAMPS_MAX = 1024

export class MemberLinks {
  readonly counters = { malformed: 0 }
  readonly limits = { fragmentBytes: 16 * 2 ** 20 }
  storageId: number
  /** Runs before a message that may advance the receiver's log (catalogs/ordered-changes.ts). */
  beforeEntries: (link: Link) => void = () => {}
  readonly #deps: MemberLinksDeps
  readonly #listeners: LinkListeners
  /** The data nodes with a link, and the request to each that is in flight. */
  readonly #connected = new Map<NodeId, { isAsked: boolean }>()
  readonly #byNode = new Map<NodeId, LinkedMember>()
  readonly #byMember = new Map<Member, LinkedMember>()
  /** A link can close in the middle of a request, when Raft must not run. */
  readonly #closed = new Set<NodeId>()
  readonly #out = new ByteWriter()
  readonly #slabs = new Slabs()
  readonly #input = new ByteReader(NO_BYTES, 0, 0)
  readonly #envelope = new ReceivedEnvelope()
  readonly #decoder: MessageDecoder

  constructor(deps: MemberLinksDeps, listeners: LinkListeners) {
    this.#deps = deps
    this.#listeners = listeners
    this.#decoder = new MessageDecoder(deps.configurationOf)
    this.storageId = this.#drawStorageId()
    deps.handlers.bind('shard-identify', (from, frame) => this.#onIdentify(from, frame))
    deps.handlers.bind('shard', this.#onFrame)
    deps.handlers.bind('shard-check', this.#onFrame)
    deps.handlers.bind('shard-fragment', (from, frame) => this.#onFragment(from, frame))
  }

  get self(): Member {
    return memberOf(this.#deps.selfId, this.storageId.toString(16))
  }

  /** The member at the other end of the link to this node. */
  readonly memberAt = (nodeId: NodeId): Member | undefined => this.#byNode.get(nodeId)?.member

  get members(): Iterable<Member> {
    return this.#byMember.keys()
  }

  readonly has = (member: Member): boolean => this.#byMember.has(member)

  get(member: Member): LinkedMember | undefined {
    return this.#byMember.get(member)
  }

  onLinkUp(nodeId: NodeId): void {
    this.#connected.set(nodeId, { isAsked: false })
    this.#closed.add(nodeId)
    this.#deps.wake()
  }

  onLinkDown(nodeId: NodeId): void {
    if (!this.#connected.delete(nodeId)) return
    this.#closed.add(nodeId)
    this.#deps.wake()
  }

  /** Reports the links that have opened or closed since the last call. */
  reportChanges(): void {
    if (this.#closed.size === 0) return
    for (const nodeId of this.#closed) {
      this.#closed.delete(nodeId)
      this.#drop(nodeId)
      this.#identify(nodeId)
    }
  }

  /** Makes this node a new member. Its former shard table must not be used any more, so the listeners are not told. */
  renew(): void {
    this.storageId = this.#drawStorageId()
    this.#byNode.clear()
    this.#byMember.clear()
    this.reset()
  }

  /** Starts over on every link, so that the peers send their descriptors again. */
  reset(): void {
    for (const nodeId of this.#connected.keys()) this.onLinkUp(nodeId)
  }

  onTick(): void {
    const { directory } = this.#deps
    for (const nodeId of this.#connected.keys()) {
      const member = this.#byNode.get(nodeId)?.member
      if (member === undefined || directory.isGone(member) || directory.rivalsOf(member).length > 0)
        this.#identify(nodeId)
    }
  }

  /**
   * Returns the link on which the message was queued, if any. Raft bounds what is in flight, and a frame that was shed would cost it a
   * retry, so the link's limit does not apply.
   */
  send(peer: LinkedMember, message: Message, envelope: Envelope): Link | undefined {
    const { pool, space } = this.#deps
    const link = pool.upLink(peer.nodeId)
    if (link === undefined || !link.isUsable) return undefined
    const isOfShard = message.type === 'shard'
    if (isOfShard && carriesEntries(message.body)) this.beforeEntries(link)
    const out = this.#out
    writeEnvelope(out, this, peer, space.secret, envelope)
    encodeMessage(message, isOfShard ? peer.stamps.get(message.header.shardId) : undefined, peer.deltas, out)
    if (out.length > this.limits.fragmentBytes) this.#sendFragments(link, peer)
    else if (isOfShard && this.#mayMerge(message.body))
      peer.openFrame.queue(link, message, envelope.isAwaited, out)
    else link.forceSend(isCheck(message) ? verbs.shardCheck : verbs.shard, NO_FIELDS, out.bytes, out.length)
    out.clear()
    return link
  }

  /** Trace contexts name their append by its sequence number, so that must reach the member. */
  #mayMerge(body: Body): boolean {
    const { bytes, length } = this.#out
    if (!isAppendOrAck(bytes, ENVELOPE_BYTES, length)) return false
    return body.type === 'ack' ? body.isAccepted : this.#deps.node.spans === null
  }

  #sendFragments(link: Link, peer: LinkedMember): void {
    const { bytes, length } = this.#out
    const { fragmentBytes } = this.limits
    const serial = peer.fragments.nextSerial()
    for (let start = 0; start < length; start += fragmentBytes) {
      const fields = [serial, length - start, start === 0] as const
      link.forceSend(
        verbs.shardFragment,
        fields,
        bytes.subarray(start),
        Math.min(fragmentBytes, length - start),
      )
    }
  }

  #drawStorageId(): number {
    const { node, pool } = this.#deps
    return drawStorageId(pool.ports.random(), node.disk !== null)
  }

  #identify(nodeId: NodeId): void {
    const { directory, identities, pool, wake } = this.#deps
    const connection = this.#connected.get(nodeId)
    if (connection === undefined || connection.isAsked) return
    const known = this.#byNode.get(nodeId)
    const candidates = directory.rivalsOf(memberOf(nodeId, ''))
    const isGone = known !== undefined && directory.isGone(known.member)
    const isForgotten = isGone && directory.isForgotten(known.member)
    connection.isAsked = true
    pool.request(
      nodeId,
      verbs.shardIdentify,
      [this.storageId, known?.storageId ?? 0, isGone, isForgotten, identities.starts],
      EMPTY_BODY,
      IDENTIFY_TIMEOUT_MS,
      (outcome) => {
        connection.isAsked = false
        if (outcome.kind !== 'reply' || this.#connected.get(nodeId) !== connection) return
        const { member } = this.#learn(nodeId, ...outcome.fields)
        if (!directory.isGone(member))
          for (const other of candidates) if (other !== member) directory.markGone(other)
      },
    )
    wake()
  }

  #onIdentify(from: PeerChannel, { correlation, fields }: FrameOf<'shard-identify'>): void {
    const [storageId, addressee, isAddresseeGone, isAddresseeForgotten, starts] = fields
    const { generation, id } = from.peer
    const { identities, pool } = this.#deps
    this.reportChanges()
    // The late request of an earlier process lacks the latest start, and would pass for an old disk.
    const isCurrent = generation === pool.upLink(id)?.peer.generation
    if (!this.#connected.has(id) || !isCurrent) return from.fail(correlation, 'not a linked data node')
    if (isAddresseeGone && addressee === this.storageId) this.#listeners.onSelfGone(isAddresseeForgotten)
    this.reportChanges()
    from.reply(correlation, [this.storageId, identities.starts])
    // The peer has started over, so it has dropped messages and forgotten any claim.
    if (addressee !== this.storageId) this.#drop(id)
    this.#learn(id, storageId, starts)
  }

  #learn(nodeId: NodeId, storageId: number, starts: readonly number[]): LinkedMember {
    this.reportChanges()
    const known = this.#byNode.get(nodeId)
    if (known?.storageId === storageId) return known
    this.#drop(nodeId)
    const member = memberOf(nodeId, storageId.toString(16))
    this.#deps.identities.onStarts(member, starts)
    const peer = {
      nodeId,
      member,
      storageId,
      secret: { key0: 0, key1: 0 },
      stamps: new Map<ShardId, ConfigurationStamp>(),
      openFrame: new OpenFrame(),
      fragments: new Fragments(),
      deltas: new DescriptorDeltas(),
    }
    this.#byNode.set(nodeId, peer)
    this.#byMember.set(member, peer)
    this.#listeners.onLinkUp(member)
    return peer
  }

  #drop(nodeId: NodeId): void {
    const peer = this.#byNode.get(nodeId)
    if (peer === undefined) return
    this.#byNode.delete(nodeId)
    this.#byMember.delete(peer.member)
    this.#listeners.onLinkDown(peer)
  }

  /** The transport reuses its buffer. A log keeps the batches that are too long to copy, and the data of a sync outlives its frame. */
  readonly #onFrame = ({ peer: { id } }: PeerChannel, { bytes, end, start }: IncomingFrame): void => {
    if (end - start <= COPIED_BYTES_MAX && isAppendOrAck(bytes, start + ENVELOPE_BYTES, end))
      return this.#receive(id, bytes, start, end)
    const copy = this.#slabs.copy(bytes, start, end)
    this.#receive(id, copy.bytes, copy.start, copy.end)
  }

  #onFragment({ peer: { id } }: PeerChannel, { bytes, end, fields, start }: FrameOf<'shard-fragment'>): void {
    this.reportChanges()
    const peer = this.#byNode.get(id)
    if (peer === undefined) return this.#identify(id)
    const whole = peer.fragments.add(...fields, new PayloadSpan(bytes, start, end - start))
    if (whole !== undefined) this.#receive(id, whole.bytes, whole.start, whole.end)
  }

  #receive(nodeId: NodeId, bytes: Buffer, start: number, end: number): void {
    this.reportChanges()
    const input = this.#input
    const envelope = this.#envelope
    const peer = this.#byNode.get(nodeId)
    input.reset(bytes, start, end)
    envelope.read(input)
    if (input.isBroken) this.counters.malformed++
    else if (peer?.storageId !== envelope.sender || envelope.addressee !== this.storageId)
      this.#identify(nodeId)
    else this.#deliver(peer, input)
    if (bytes.length > KEPT_INPUT_BYTES_MAX) input.reset(NO_BYTES, 0, 0)
  }

  #deliver(peer: LinkedMember, input: ByteReader): void {
    const envelope = this.#envelope
    try {
      const message = this.#decoder.decode(input, peer.deltas)
      if (input.isBroken) this.counters.malformed++
      if (peer.deltas.isOutOfStep) return this.onLinkUp(peer.nodeId)
      if (message === undefined) return
      if (message.type === 'shard') {
        if (peer.stamps.size >= STAMPS_MAX) peer.stamps.clear()
        peer.stamps.set(message.header.shardId, message.header.configuration)
      }
      peer.secret.key0 = envelope.key0
      peer.secret.key1 = envelope.key1
      this.#listeners.onMessage(peer, message, envelope)
    } finally {
      this.#decoder.release()
    }
  }
}

function isCheck(message: Message): boolean {
  return message.type === 'shard' && (message.body.type === 'check' || message.body.type === 'check-reply')
}
