/**
 * The state that a data node announces to its peers: one record with a few topics, such as what the node serves and whether it is
 * out of memory.
 *
 * PROBLEM. A notice of a change can be lost with its link, or be overtaken by a later one while two links to a peer overlap. A
 * peer that has missed the end of "out of memory" would then refuse writes for good.
 *
 * RULES.
 *   1. A topic describes a state, never an event, so only its latest value matters.
 *   2. Every new link gets the whole record. Afterward only the topics that have changed are sent. A send that fails is repeated
 *      at the next tick, with the value at that time.
 *   3. Each value has a version, and the receiver ignores an older one.
 *   4. The receiver forgets a peer's record when it has no link to that peer any more. Having the record therefore also shows
 *      that requests can reach the peer.
 *
 * EXAMPLE. C runs out of memory, and announces that. Its link to A closes just before it has room again. A drops C's record, and
 * gets the current one on the next link.
 */
import { areFields, isBytes, isCount, isFlag, isU32 } from '../../gossip/index.ts'
import { assertionFailed } from '../runtime/assertion.ts'
import type { Link } from './link.ts'
import type { PeerChannel } from './link-ports.ts'
import type { Verbs } from './verb-handlers.ts'
import { type Fields, tuple, type ValuesOf } from './verb-spec.ts'
import { type VerbFields, verbs } from './verbs.ts'

const TOPICS = {
  /** What the node serves, for the health checks of its peers. `primarySlots` is a bitmap. */
  service: tuple<[availableCount: number, isReady: boolean, primarySlots: Uint8Array]>(
    isU32,
    isFlag,
    isBytes(2048),
  ),
  /** Whether the node has run out of space, in which case its primaries must evict keys or refuse writes. */
  space: tuple<[isOutOfMemory: boolean, isDiskFull: boolean]>(isFlag, isFlag),
  /** The node's `maxmemory`, within which its primaries keep their data. 0: no limit. */
  memory: tuple<[maxmemory: number]>(isCount),
  /** The replication offset that INFO and ROLE report, and whether the receiver lacks some of the node's writes. */
  offset: tuple<[offset: number, isBehind: boolean]>(isCount, isFlag),
  /** The node's clocks, from which peers detect skew. `leadMs` is how far the receiver's clock is ahead. */
  clock: tuple<[wallMs: number, meshTimeMs: number, leadMs: number]>(isCount, isCount, isCount),
}

export type TopicName = keyof typeof TOPICS
export type TopicFields<Name extends TopicName> = ValuesOf<(typeof TOPICS)[Name]>

export interface TopicOwner<Values extends Fields> {
  /** The current value for this peer, or undefined if there is none yet. */
  describe(peerId: string): Values | undefined
  /** Called with a peer's new value, and with undefined when its record is dropped. */
  onChange(peerId: string, values: Values | undefined): void
}

export interface Topic<Name extends TopicName> {
  /** Sends the current value to each peer that has another one. */
  announce(): void
  announceTo(peerId: string): void
  /** The value that the peer was last sent on its current link. */
  sentTo(peerId: string): TopicFields<Name> | undefined
}

export interface AnnouncementsDeps {
  readonly handlers: Verbs
  /** The link on which to announce to this peer. An edge node has none, because it only receives announcements. */
  linkTo(peerId: string): Link | undefined
  wake(): void
}

interface PeerRecord {
  /** The link on which the values in `sent` were sent. */
  link: Link | undefined
  readonly sent: Map<TopicName, Fields>
  /** The topics whose last send has failed. */
  readonly unsent: Set<TopicName>
  readonly received: Map<TopicName, { readonly generation: number; readonly version: number }>
}

export class Announcements {
  readonly #deps: AnnouncementsDeps
  readonly #owners = new Map<TopicName, TopicOwner<Fields>>()
  /** One for each linked peer. */
  readonly #peers = new Map<string, PeerRecord>()
  #version = 0

  constructor(deps: AnnouncementsDeps) {
    this.#deps = deps
    deps.handlers.bind('announcement', (from, { fields }) => this.#onAnnouncement(from, fields))
  }

  /** Must be called before there is any link. */
  register<Name extends TopicName>(name: Name, owner: TopicOwner<TopicFields<Name>>): Topic<Name> {
    if (this.#owners.has(name) || this.#peers.size > 0)
      assertionFailed('A topic is registered once, before the first link.', { name })
    this.#owners.set(name, owner)
    return {
      announce: () => {
        for (const peerId of this.#peers.keys()) this.#send(peerId, name)
      },
      announceTo: (peerId) => this.#send(peerId, name),
      sentTo: (peerId) => this.#peers.get(peerId)?.sent.get(name) as TopicFields<Name> | undefined,
    }
  }

  /** Also called when a link is replaced, because the peer may have seen the old one close. */
  onLinkUp(peerId: string): void {
    const received = this.#peers.get(peerId)?.received ?? new Map()
    this.#peers.set(peerId, {
      link: this.#deps.linkTo(peerId),
      sent: new Map(),
      unsent: new Set(),
      received,
    })
    for (const name of this.#owners.keys()) this.#send(peerId, name)
  }

  onLinkDown(peerId: string): void {
    const names = [...(this.#peers.get(peerId)?.received.keys() ?? [])]
    this.#peers.delete(peerId)
    for (const name of names) this.#owners.get(name)!.onChange(peerId, undefined)
  }

  onTick(): void {
    for (const [peerId, { link, unsent }] of this.#peers) {
      if (link !== this.#deps.linkTo(peerId)) this.onLinkUp(peerId)
      else for (const name of [...unsent]) this.#send(peerId, name)
    }
  }

  #send(peerId: string, name: TopicName): void {
    const peer = this.#peers.get(peerId)
    if (peer?.link === undefined) return
    const values = this.#owners.get(name)!.describe(peerId)
    peer.unsent.delete(name)
    if (values === undefined || areEqual(values, peer.sent.get(name))) return
    if (peer.link.send(verbs.announcement, [name, ++this.#version, values])) {
      peer.sent.set(name, values)
      this.#deps.wake()
    } else peer.unsent.add(name)
  }

  #onAnnouncement({ peer }: PeerChannel, [text, version, values]: VerbFields<'announcement'>): void {
    const name = text as TopicName
    const received = this.#peers.get(peer.id)?.received
    const owner = this.#owners.get(name)
    // A closing link can still deliver frames after `onLinkDown`, and nothing would remove their values.
    if (received === undefined || owner === undefined || !areFields(TOPICS[name], values)) return
    const last = received.get(name)
    if (last?.generation === peer.generation && last.version >= version) return
    received.set(name, { generation: peer.generation, version })
    owner.onChange(peer.id, values)
  }
}

function areEqual(values: Fields, others: Fields | undefined): boolean {
  const isEqual = (value: unknown, other: unknown): boolean =>
    value instanceof Uint8Array && other instanceof Uint8Array
      ? Buffer.compare(value, other) === 0
      : value === other
  return others !== undefined && values.every((value, at) => isEqual(value, others[at]))
}
