/*
 * Links between toy nodes. Like a TCP connection, a link delivers in order until it breaks, and its two ends learn of its
 * opening and closing at different times.
 */
import type { Member, NodeId } from '../../../src/raft/member.ts'
import type { Message } from '../../../src/raft/messages.ts'
import type { ToyNode } from './toy-node.ts'

interface Link {
  isBroken: boolean
}

export interface Delivery {
  readonly dueMs: number
  readonly from: Member
  readonly link: Link
  readonly content: Message | 'up' | 'down'
}

/** One direction between two nodes, across all of their links and processes. */
export class Channel {
  queue: Delivery[] = []
  /** Delivers nothing from the first item that this accepts, without breaking the link. */
  isHeld: ((content: Delivery['content']) => boolean) | null = null
  /** Loses the messages that this accepts, which saves a scenario from breaking and restoring the link around them. */
  isLost: ((message: Message) => boolean) | null = null
  /** The link that the receiver believes to be open. */
  openLink: Link | null = null

  takeDue(nowMs: number): Delivery | undefined {
    const next = this.queue[0]
    if (next === undefined || next.dueMs > nowMs || this.isHeld?.(next.content)) return undefined
    if (next.content === 'up') this.openLink = next.link
    else if (next.content === 'down') this.openLink = null
    return this.queue.shift()
  }
}

export class ToyNetwork {
  readonly #channels = new Map<string, Channel>()
  readonly #links = new Map<string, { link: Link; ends: readonly [ToyNode, ToyNode] }>()
  readonly #dueMs: (from: NodeId, to: NodeId) => number

  constructor(dueMs: (from: NodeId, to: NodeId) => number) {
    this.#dueMs = dueMs
  }

  channel(from: NodeId, to: NodeId): Channel {
    let channel = this.#channels.get(from + to)
    if (channel === undefined) this.#channels.set(from + to, (channel = new Channel()))
    return channel
  }

  get channels(): Iterable<Channel> {
    return this.#channels.values()
  }

  connect(a: ToyNode, b: ToyNode): void {
    if (this.#links.has(pairOf(a.id, b.id))) return
    const link = { isBroken: false }
    this.#links.set(pairOf(a.id, b.id), { link, ends: [a, b] })
    this.#enqueue(a, b.id, link, 'up')
    this.#enqueue(b, a.id, link, 'up')
  }

  /** Of the messages in flight in each direction, `keptCount` says how many still arrive. */
  disconnect(a: NodeId, b: NodeId, keptCount: (count: number) => number): void {
    const open = this.#links.get(pairOf(a, b))
    if (open === undefined) return
    const { ends, link } = open
    this.#links.delete(pairOf(a, b))
    link.isBroken = true
    for (const [from, to] of [ends, ends.toReversed()] as [ToyNode, ToyNode][]) {
      const channel = this.channel(from.id, to.id)
      const inFlight = channel.queue.filter((item) => item.link === link && item.content !== 'up')
      const lost = new Set(inFlight.slice(keptCount(inFlight.length)))
      channel.queue = channel.queue.filter((item) => !lost.has(item))
      this.#enqueue(from, to.id, link, 'down')
    }
  }

  /** Forgets what was on its way to a process that has ended. Its links must have been disconnected. */
  discardInput(from: NodeId, to: NodeId): void {
    this.#channels.delete(from + to)
  }

  send(from: ToyNode, to: NodeId, message: Message): void {
    const link = this.channel(to, from.id).openLink
    if (link !== null && !link.isBroken && !this.channel(from.id, to).isLost?.(message))
      this.#enqueue(from, to, link, message)
  }

  #enqueue(from: ToyNode, to: NodeId, link: Link, content: Delivery['content']): void {
    this.channel(from.id, to).queue.push({ dueMs: this.#dueMs(from.id, to), from: from.self, link, content })
  }
}

export function pairOf(a: NodeId, b: NodeId): string {
  return a < b ? a + b : b + a
}
