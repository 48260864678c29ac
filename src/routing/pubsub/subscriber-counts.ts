/**
 * Sends each node's subscriber count per channel or pattern, and its monitor count, to every linked node. PUBLISH and
 * PUBSUB can then report mesh-wide counts without a query, and keyspace events and MONITOR lines are relayed only while
 * there are listeners.
 *
 *   frame   { u32 length | key | u32 count }*       a key is a one-letter kind followed by the name
 *
 * A frame carries the current counts of the keys that changed. A peer's counts are discarded when its link closes.
 * After a new link or a lost frame, all counts are resent. Edge nodes have no links to each other, so each picks one
 * data node that adds the other edge nodes' counts to its own.
 */
import type { PeerPort } from '../../replication/peer-port.ts'
import type { Clock } from '../../scheduling/clock.ts'
import type { NodeState } from '../../session/node-state.ts'
import type { Kind, Session } from '../../session/session.ts'
import { ByteReader, ByteWriter } from '../../store/byte-writer.ts'
import type { Verbs } from '../../transport/verb-handlers.ts'
import { verbs } from '../../transport/verbs.ts'
import { NOTHING } from '../forwarding/merge-replies.ts'
import { BriefWaits } from './brief-waits.ts'
import { FRAME_BYTES } from './pubsub-relay.ts'

export interface SubscriberCountsParts {
  readonly node: NodeState
  readonly peers: PeerPort
  readonly handlers: Verbs
  /** These timers must also fire during a long-running script. */
  readonly after: Clock['after']
  /** On an edge node, returns the data node that relays its messages to other edge nodes. */
  relayId(): string | undefined
  wake(): void
}

class LinkedNode {
  readonly id: string
  readonly isEdge: boolean
  /** The counts that the peer has reported, by key. */
  readonly counts = new Map<string, number>()
  /** Some reported counts were dropped because of the memory limit. */
  isPartial = false
  /** The peer is an edge node that gets the other edge nodes' counts from this node. */
  wantsEdges = false
  /** Keys whose current counts have not been sent to the peer yet. */
  readonly changed = new Set<string>()
  /** The next frame replaces all earlier ones. */
  startsOver = true
  /** The next frame requests a full resync from the peer. */
  isUnknown = true
  /** Whether the last frame designated the peer as this edge node's relay. */
  isRelay = false
  /** A frame was lost: nothing is sent before the next tick. */
  hasFailed = false
  openFrames = 0
  /** Called once the peer has received all changes so far, or sending has failed. */
  waiting: ((peerId: string) => void)[] = []

  constructor(id: string, isEdge: boolean) {
    this.id = id
    this.isEdge = isEdge
  }
}

const KINDS: Readonly<Record<string, Kind>> = { c: 'channel', p: 'pattern', s: 'shard' }
const MONITORS = 'm'
/** Memory overhead per count, excluding its name. */
const COUNT_BYTES = 128
const OPEN_FRAMES_MAX = 16
/** How long SUBSCRIBE waits for an unresponsive node. */
const WAIT_MS = 500
/** A shorter deadline would let these frames open the circuit breaker for the requests of clients. */
const DEADLINE_MS = 5000

export class SubscriberCounts {
  readonly limits = { bytesMax: 256 * 2 ** 20 }
  /** Memory used by all peers' counts, and the number of counts dropped because of the limit. */
  bytes = 0
  refusedCount = 0
  readonly #parts: SubscriberCountsParts
  readonly #waits: BriefWaits
  readonly #linked = new Map<string, LinkedNode>()
  /** The sums of the counts of the linked edge nodes. */
  readonly #atEdges = new Map<string, number>()
  readonly #frame = new ByteWriter()
  /** Replies held back in this event loop iteration. */
  #held: (readonly [Session, place: number])[] = []
  #isDue = false

  constructor(parts: SubscriberCountsParts) {
    this.#parts = parts
    this.#waits = new BriefWaits(parts.after)
    const { channels, monitors } = parts.node
    channels.onChange = (kind, name) => this.#onChange(kind[0] + name)
    monitors.onChange = () => this.#onChange(MONITORS)
    parts.handlers.bind('subscribers', (from, { body, correlation, fields }) => {
      const peer = this.#linked.get(from.peer.id)
      const isTaken = peer !== undefined && this.#take(peer, fields as boolean[], body)
      if (isTaken) from.answer(correlation, [])
      else from.fail(correlation, 'the counts are malformed, or their link has closed')
    })
  }

  onLinkUp(peerId: string, isEdge: boolean): void {
    this.onLinkDown(peerId)
    const peer = new LinkedNode(peerId, isEdge)
    this.#linked.set(peerId, peer)
    this.#startOver(peer)
  }

  onLinkDown(peerId: string): void {
    const peer = this.#linked.get(peerId)
    if (peer === undefined) return
    this.#linked.delete(peerId)
    this.#forgetCounts(peer)
    this.#release(peer, peer.waiting.splice(0))
  }

  /**
   * Holds the reply until the data nodes have the new counts, so that later commands on any of them see the
   * subscription.
   */
  awaitCounts(session: Session, start: number): void {
    this.#held.push([session, session.connection.reserveReply(start)])
    this.#wake()
  }

  onTick(): void {
    const relayId = this.#parts.relayId()
    for (const peer of this.#linked.values()) {
      if (peer.hasFailed) this.#startOver(peer)
      else if (peer.isRelay !== (peer.id === relayId)) this.#wake()
      peer.hasFailed = false
    }
  }

  /**
   * Called at the end of each event loop iteration, before forwarded requests are sent, since those may publish to
   * these subscribers.
   */
  flush(): void {
    if (!this.#isDue) return
    this.#isDue = false
    if (this.#held.length > 0) this.#beginWait()
    for (const peer of this.#linked.values()) {
      while (this.#hasNews(peer) && peer.openFrames < OPEN_FRAMES_MAX && !peer.hasFailed) this.#send(peer)
    }
  }

  #wake(): void {
    this.#isDue = true
    this.#parts.wake()
  }

  #onChange(key: string): void {
    if (this.#linked.size === 0) return
    for (const peer of this.#linked.values()) if (!peer.hasFailed) peer.changed.add(key)
    this.#wake()
  }

  /** Any edge node may be frozen, so none is waited for. */
  #beginWait(): void {
    const held = this.#held
    this.#held = []
    const peers = [...this.#linked.values()].filter(({ hasFailed, isEdge }) => !isEdge && !hasFailed)
    const ids = peers.map(({ id }) => id)
    const onKnown = this.#waits.begin(ids, WAIT_MS, () => {
      for (const [{ connection }, place] of held) connection.fillReply(place, NOTHING)
    })
    for (const peer of peers) peer.waiting.push(onKnown)
  }

  #release({ id }: LinkedNode, waiting: LinkedNode['waiting']): void {
    for (const onKnown of waiting) onKnown(id)
  }

  #startOver(peer: LinkedNode): void {
    const { channels, monitors } = this.#parts.node
    peer.startsOver = true
    peer.changed.clear()
    if (monitors.count > 0) peer.changed.add(MONITORS)
    for (const [letter, kind] of Object.entries(KINDS)) {
      for (const name of channels.namesOf(kind)) peer.changed.add(letter + name)
    }
    if (peer.wantsEdges) for (const key of this.#atEdges.keys()) peer.changed.add(key)
    this.#wake()
  }

  #hasNews(peer: LinkedNode): boolean {
    const isRelay = peer.id === this.#parts.relayId()
    return peer.startsOver || peer.changed.size > 0 || peer.waiting.length > 0 || peer.isRelay !== isRelay
  }

  #send(peer: LinkedNode): void {
    const frame = this.#frame
    for (const key of peer.changed) {
      if (frame.length >= FRAME_BYTES) break
      peer.changed.delete(key)
      frame.sizedText(key)
      frame.u32(this.#countFor(peer, key))
    }
    const waiting = peer.changed.size === 0 ? peer.waiting.splice(0) : []
    peer.isRelay = peer.id === this.#parts.relayId()
    const { isUnknown } = peer
    const fields = [peer.startsOver, isUnknown, peer.isRelay]
    peer.startsOver = peer.isUnknown = false
    peer.openFrames++
    const onOutcome = ({ kind }: { readonly kind: string }): void => {
      if (peer.openFrames-- === OPEN_FRAMES_MAX) this.#wake()
      this.#release(peer, waiting)
      if (kind === 'answer') return
      peer.hasFailed = true
      peer.isUnknown ||= isUnknown
      this.#release(peer, peer.waiting.splice(0))
    }
    this.#parts.peers.request(
      peer.id,
      verbs.subscribers,
      fields,
      frame.bytes,
      DEADLINE_MS,
      onOutcome,
      0,
      frame.length,
    )
    frame.clear()
  }

  #countFor(peer: LinkedNode, key: string): number {
    const { channels, monitors } = this.#parts.node
    const own = key === MONITORS ? monitors.count : channels.listenerCount(KINDS[key[0]!]!, key.slice(1))
    return peer.wantsEdges ? own + (this.#atEdges.get(key) ?? 0) - (peer.counts.get(key) ?? 0) : own
  }

  /** Applies a frame. Returns false if it is malformed, in which case the counts before the error are still applied. */
  #take(peer: LinkedNode, [startsOver, wantsAll, isRelay]: readonly boolean[], body: Buffer): boolean {
    const wantsEdges = peer.isEdge && isRelay === true
    const isChanged = wantsEdges !== peer.wantsEdges
    peer.wantsEdges = wantsEdges
    if (wantsAll || isChanged) this.#startOver(peer)
    if (startsOver) this.#forgetCounts(peer)
    const input = new ByteReader(body, 0, body.length)
    while (!input.isAtEnd) {
      input.sized()
      const key = body.toString('latin1', input.start, input.stop)
      const count = input.u32()
      if (input.isBroken || (key !== MONITORS && KINDS[key.charAt(0)] === undefined)) return false
      this.#set(peer, key, count)
    }
    return true
  }

  #forgetCounts(peer: LinkedNode): void {
    for (const key of peer.counts.keys()) this.#set(peer, key, 0)
    peer.isPartial = false
    this.#parts.node.channels.remote.isPartial = [...this.#linked.values()].some(({ isPartial }) => isPartial)
  }

  #set(peer: LinkedNode, key: string, count: number): void {
    const { channels, monitors } = this.#parts.node
    const before = peer.counts.get(key) ?? 0
    if (count === before) return
    const bytes = COUNT_BYTES + key.length
    if (before === 0 && key !== MONITORS && this.bytes + bytes > this.limits.bytesMax) {
      this.refusedCount++
      peer.isPartial = channels.remote.isPartial = true
      return
    }
    if (before === 0) this.bytes += bytes
    if (count === 0) this.bytes -= bytes
    setCount(peer.counts, key, count)
    if (key === MONITORS) monitors.remoteCount += count - before
    else channels.remote.add(KINDS[key[0]!]!, key.slice(1), count - before)
    if (!peer.isEdge) return
    setCount(this.#atEdges, key, (this.#atEdges.get(key) ?? 0) + count - before)
    for (const other of this.#linked.values()) if (other.wantsEdges && other !== peer) other.changed.add(key)
    this.#wake()
  }
}

function setCount(counts: Map<string, number>, key: string, count: number): void {
  if (count === 0) counts.delete(key)
  else counts.set(key, count)
}
