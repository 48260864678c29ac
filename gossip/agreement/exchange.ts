/**
 * Implements the protocol that synchronizes the membership state between two nodes. A status carries digests of the
 * state and of its seen set (the members known to have this version). An envelope carries a full state or a delta.
 *
 *   status  --->   same digests: no reply (the common case)
 *           --->   neither node has a state: echo the status, so that both know
 *           --->   same version, different seen sets: seen <-> seen
 *           --->   version found in the local history: envelope with the changes since
 *           --->   unknown version: reply with our status, which the peer may recognize;
 *                  if not: clock, then envelope, merge request or both
 *
 * One node's version is usually in the other's history, so an eight-byte digest identifies the delta. Vector clocks are
 * sent only if both nodes made changes. Any message may be lost, because the next status detects the same difference
 * again.
 *
 * Replies use the transport of the request, so a node reachable only by stream gets its replies by stream. The full
 * state is requested by stream, because a stream verifies the sender's address and a datagram does not.
 *
 * Pekko (the Apache fork of Akka) and atomr are the actor frameworks whose cluster rules this library follows.
 */
import { type Message, type Messenger, type Route, type Sender, sendVia } from '../messages.ts'
import type { AgreementCounters } from './counters.ts'
import { EMPTY_STATE, hasGenerationEnded, type Touched } from './merge.ts'
import type { MeshState, Removal, StateMember, VectorClock } from './mesh-state.ts'
import {
  AGREEMENT_MESSAGE_SPECS,
  type AgreementMessage,
  CLOCK,
  ENVELOPE,
  type EnvelopeMessage,
  MERGE,
  SEEN,
  type SeenMessage,
  STATUS,
  type StatusMessage,
  type WireClock,
} from './messages.ts'
import { type Records, rowOf } from './reachability.ts'
import type { MembersPool } from './roster.ts'
import { SeenSet } from './seen-set.ts'
import { decodeClock, decodeEnvelope, type Envelope, encodeClock, encodeEnvelope } from './state-codec.ts'
import { EMPTY_DIGEST, stateDigest } from './state-digest.ts'
import { type ClockRelation, EMPTY_CLOCK, parseGenerationKey, relation } from './vector-clock.ts'

const SPEC_BY_KIND = new Map(AGREEMENT_MESSAGE_SPECS.map((spec) => [spec.kind, spec]))

export interface ExchangeHooks {
  /** Called after a peer's seen set for the current version has been merged. */
  onNewlySeen?(): void
  /** Neither this peer nor this node has a state. */
  onPeerEmpty?(peerId: string): void
}

export class Exchange {
  readonly #counters: AgreementCounters
  readonly #selfId: string
  readonly #history: History
  readonly #messenger: Messenger
  readonly #adopt: (envelope: Envelope) => void
  readonly #hooks: ExchangeHooks
  /** Cached envelopes for the current version, by base digest. */
  readonly #envelopes: Map<number, EnvelopeMessage>
  #envelopesDigest: number

  constructor(
    selfId: string,
    history: History,
    messenger: Messenger,
    counters: AgreementCounters,
    adopt: (envelope: Envelope) => void,
    hooks: ExchangeHooks = {},
  ) {
    this.#counters = counters
    this.#selfId = selfId
    this.#history = history
    this.#messenger = messenger
    this.#adopt = adopt
    this.#hooks = hooks
    this.#envelopes = new Map()
    this.#envelopesDigest = EMPTY_DIGEST
  }

  sendStatus(to: string): void {
    const message = this.#status(false)
    if (message[1] === EMPTY_DIGEST) this.#messenger.sendReliably(to, message)
    else this.#messenger.send(to, message)
  }

  onMessage(sender: Sender, message: Message): void {
    if (sender.id === this.#selfId) return
    if (!isWellFormed(message)) {
      this.#counters.messagesRefused++
      return
    }
    const typed = message as unknown as AgreementMessage
    switch (typed[0]) {
      case STATUS:
        return this.#onStatus(sender, typed)
      case CLOCK:
        return this.#onClock(sender.address, typed[1], typed[2])
      case MERGE:
        return this.#onMerge(sender.address, typed[1], typed[2])
      case ENVELOPE:
        return this.#onEnvelope(typed)
      case SEEN:
        return this.#onSeen(sender, typed)
    }
  }

  #status(isReply: boolean): StatusMessage {
    const { digest, seen } = this.#history
    return [STATUS, digest, seen.digest, isReply]
  }

  #onStatus(from: Sender, [, digest, seenDigest, isReply]: StatusMessage): void {
    const history = this.#history
    if (digest === history.digest) {
      if (digest === EMPTY_DIGEST) {
        this.#hooks.onPeerEmpty?.(from.id)
        if (!isReply) sendVia(this.#messenger, from, this.#status(true))
      } else if (seenDigest !== history.seen.digest) this.#sendSeen(from, false)
      return
    }
    const delta = history.deltaSinceDigest(digest)
    if (digest === EMPTY_DIGEST) this.sendFullState(from.address)
    else if (delta !== undefined) this.#sendDelta(from, digest, delta)
    else if (!isReply) sendVia(this.#messenger, from, this.#status(true))
    else {
      this.#messenger.sendReliably(from.address, [CLOCK, history.digest, encodeClock(history.state.version)])
    }
  }

  #onClock(from: string, digest: number, wireClock: WireClock): void {
    const history = this.#history
    const remote = decodeClock(wireClock)
    if (remote === undefined) {
      this.#counters.messagesRefused++
      return
    }
    if (digest === history.digest) return
    switch (gossipDecide(history.state.version, remote)) {
      case 'send-envelope':
        return this.#sendChangesSince(from, digest, remote)
      case 'request-merge':
        if (this.#endedIn(remote).length > 0) this.#sendChangesSince(from, digest, remote)
        return this.#requestMerge(from, history.state.version)
      case 'merge-both':
        this.#sendChangesSince(from, digest, remote)
        return this.#requestMerge(from, history.state.version)
      case 'same':
        // Equal clocks but different contents: only an exchange of both complete states repairs that.
        this.sendFullState(from)
        return this.#requestMerge(from, EMPTY_CLOCK)
    }
  }

  #onMerge(from: string, digest: number, wireClock: WireClock): void {
    const remote = decodeClock(wireClock)
    if (remote === undefined) this.#counters.messagesRefused++
    else if (digest !== this.#history.digest) this.#sendChangesSince(from, digest, remote)
  }

  #onEnvelope(message: EnvelopeMessage): void {
    if (!this.#history.hasHeld(message[1])) {
      this.#counters.deltasWithoutBase++
      return
    }
    const envelope = decodeEnvelope(message)
    if (envelope === undefined) {
      this.#counters.messagesRefused++
      return
    }
    this.#adopt(envelope)
  }

  #onSeen(from: Sender, [, digest, bits, isReply]: SeenMessage): void {
    const history = this.#history
    if (digest !== history.digest) return
    const remote = SeenSet.ofBits(history.state.members, bits)
    if (remote === undefined) {
      this.#counters.messagesRefused++
      return
    }
    history.seen = history.seen.union(remote)
    this.#hooks.onNewlySeen?.()
    if (!isReply && history.seen.size > remote.size) this.#sendSeen(from, true)
  }

  #sendSeen(to: Sender, isReply: boolean): void {
    sendVia(this.#messenger, to, [SEEN, this.#history.digest, this.#history.seen.bits, isReply])
  }

  #requestMerge(to: string, clock: VectorClock): void {
    this.#messenger.sendReliably(to, [MERGE, this.#history.digest, encodeClock(clock)])
  }

  #sendChangesSince(to: string, digest: number, clock: VectorClock): void {
    const delta = clock.size === 0 ? undefined : this.#history.deltaSinceClock(clock)
    if (delta === undefined || this.#endedIn(clock).some((id) => !delta.touched.members.includes(id)))
      this.sendFullState(to)
    else this.#sendDelta({ address: to, isStream: true }, digest, delta)
  }

  /**
   * Returns the ids in a peer's clock whose generation has ended without the peer knowing. Comparing clocks does not
   * always reveal this: the node that removed them may have been removed too, which prunes its clock entry.
   */
  #endedIn(clock: VectorClock): string[] {
    const { state } = this.#history
    return Array.from(clock.keys(), parseGenerationKey).flatMap((generation) =>
      hasGenerationEnded(state, generation) ? generation.id : [],
    )
  }

  #sendDelta(to: Route, base: number, delta: Delta): void {
    const { state } = this.#history
    if (delta.touched.members.length * 2 > state.members.size) return this.sendFullState(to.address)
    let envelope = this.#envelopeCache().get(base)
    if (envelope === undefined) {
      envelope = encodeEnvelope(base, this.#history.digest, partialState(state, delta), this.#history.seen)
      this.#envelopes.set(base, envelope)
    }
    sendVia(this.#messenger, to, envelope)
  }

  /** Sends the full state of this node's previous generation. */
  sendFormerState(to: string, state: MeshState): void {
    this.#messenger.sendReliably(
      to,
      encodeEnvelope(EMPTY_DIGEST, stateDigest(state), state, SeenSet.of(state.members)),
    )
  }

  /** A full state is sent by stream: it does not fit in a datagram, and no part of it may be lost. */
  sendFullState(to: string): void {
    let envelope = this.#envelopeCache().get(EMPTY_DIGEST)
    if (envelope === undefined) {
      envelope = encodeEnvelope(EMPTY_DIGEST, this.#history.digest, this.#history.state, this.#history.seen)
      this.#envelopes.set(EMPTY_DIGEST, envelope)
    }
    this.#counters.fullStatesSent++
    this.#messenger.sendReliably(to, envelope)
  }

  #envelopeCache(): Map<number, EnvelopeMessage> {
    if (this.#envelopesDigest !== this.#history.digest || this.#envelopes.size >= ENVELOPES_COUNT_MAX) {
      this.#envelopes.clear()
      this.#envelopesDigest = this.#history.digest
    }
    return this.#envelopes
  }
}

const ENVELOPES_COUNT_MAX = 64

function isWellFormed(message: Message): boolean {
  const spec = SPEC_BY_KIND.get(message[0])
  if (spec === undefined || message.length !== spec.fields.length + 1) return false
  return spec.fields.every((check, at) => check(message[at + 1]))
}

/**
 * Builds a partial state from the changed entries, all members referenced by changed reachability rows, and the newer
 * clock entries.
 */
function partialState(state: MeshState, { touched, known }: Delta): Omit<MeshState, 'seen'> {
  const ids = new Set(touched.members)
  const reachability: Records[number][] = []
  for (const observerId of [...touched.observers].sort()) {
    for (const record of rowOf(state.reachability, observerId)) {
      reachability.push(record)
      ids.add(record.observerId)
      ids.add(record.subjectId)
    }
  }
  const members = new Map<string, StateMember>()
  for (const id of ids) {
    const member = state.members.get(id)
    if (member !== undefined) members.set(id, member)
  }
  const removals = new Map<string, Removal>()
  for (const id of touched.removals) {
    const removal = state.removals.get(id)
    if (removal !== undefined) removals.set(id, removal)
  }
  const version = new Map<string, number>()
  for (const [key, counter] of state.version) if (counter > (known.get(key) ?? 0)) version.set(key, counter)
  return { members, removals, settings: state.settings, reachability, version }
}

type GossipDecision = 'same' | 'send-envelope' | 'request-merge' | 'merge-both'

const DECISIONS: Readonly<Record<ClockRelation, GossipDecision>> = {
  same: 'same',
  after: 'send-envelope',
  before: 'request-merge',
  concurrent: 'merge-both',
}

/**
 * Decides how to reconcile with a peer's version: push if ours is newer, pull if it is older, and do both if they are
 * concurrent. This is atomr's gossip_decide, except that `merge-both` really goes both ways.
 */
export function gossipDecide(local: VectorClock, remote: VectorClock): GossipDecision {
  return DECISIONS[relation(local, remote)]
}

/** A peer further behind than this gets the complete state. */
export const STEPS_COUNT_MAX = 64

interface Step {
  /** Digest and clock of the state before this step. */
  readonly digest: number
  readonly version: VectorClock
  readonly touched: Touched
}

/** The entries a peer is missing, and the clock of the version it is known to have. */
interface Delta {
  readonly touched: Touched
  readonly known: VectorClock
}

/**
 * The current state, plus a log of the entries changed by recent transitions.
 *
 * The state grows monotonically, so a peer holding one of our earlier versions is missing exactly the entries changed
 * since. Only new nodes need the full state.
 */
export class History {
  state: MeshState
  /** Digest of the current state. */
  digest: number
  readonly #pool: MembersPool | undefined
  /** Oldest first. */
  #steps: Step[]

  constructor(pool: MembersPool | undefined) {
    this.state = EMPTY_STATE
    this.digest = EMPTY_DIGEST
    this.#pool = pool
    this.#steps = []
  }

  get seen(): SeenSet {
    return this.state.seen as SeenSet
  }

  set seen(seen: SeenSet) {
    if (seen !== this.state.seen) this.state = { ...this.state, seen }
  }

  /** Sets the next state; the seen set is kept only if the version is the same. True if the version changed. */
  advance(next: MeshState, touched: Touched): boolean {
    const digest = stateDigest(next)
    if (digest === this.digest) {
      if (next.removals !== this.state.removals) {
        this.state = { ...this.state, removals: next.removals }
      }
      return false
    }
    // A peer with an empty state gets the complete state, so the step from the empty state is not kept.
    if (this.digest !== EMPTY_DIGEST) {
      this.#steps.push({ digest: this.digest, version: this.state.version, touched })
    }
    if (this.#steps.length > STEPS_COUNT_MAX) this.#steps.shift()
    const members = this.#pool === undefined ? next.members : this.#pool.intern(next.members)
    this.state = { ...next, members, seen: SeenSet.of(members) }
    this.digest = digest
    return true
  }

  /** Every node has held the empty state. */
  hasHeld(digest: number): boolean {
    return digest === EMPTY_DIGEST || digest === this.digest || this.#stepOf(digest) >= 0
  }

  /** Returns the changes since the version with this digest, or undefined if it is not in the history. */
  deltaSinceDigest(digest: number): Delta | undefined {
    const at = this.#stepOf(digest)
    return at < 0 ? undefined : { touched: this.#touchedFrom(at), known: this.#steps[at]!.version }
  }

  /** Returns the changes since the latest version in the history that `clock` covers. */
  deltaSinceClock(clock: VectorClock): Delta | undefined {
    for (let at = this.#steps.length - 1; at >= 0; at--) {
      const related = relation(this.#steps[at]!.version, clock)
      if (related !== 'same' && related !== 'before') continue
      return { touched: this.#touchedFrom(at), known: clock }
    }
    return undefined
  }

  #stepOf(digest: number): number {
    for (let at = this.#steps.length - 1; at >= 0; at--) if (this.#steps[at]!.digest === digest) return at
    return -1
  }

  #touchedFrom(at: number): Touched {
    if (at === this.#steps.length - 1) return this.#steps[at]!.touched
    const members = new Set<string>()
    const removals = new Set<string>()
    const observers = new Set<string>()
    for (let step = at; step < this.#steps.length; step++) {
      const { touched } = this.#steps[step]!
      for (const id of touched.members) members.add(id)
      for (const id of touched.removals) removals.add(id)
      for (const id of touched.observers) observers.add(id)
    }
    return { members: [...members], removals: [...removals], observers: [...observers] }
  }
}
