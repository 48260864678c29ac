/**
 * Recovers the tails of former primaries on a new primary. Its scope is one slot, or all slots in single-primary mode.
 * The served term is the latest one in which a primary served that scope. The steps are the two phases of Paxos, with
 * the tail as the value:
 *
 * - Collect: an owner's reply to the claim counts only once its tail has arrived. The tail is buffered, not applied.
 * - Adopt: the last step of slot recovery applies the tails of the latest served term and discards older ones. The keys
 *   of all tails are rewritten under the new term, so no owner in the quorum has to roll them back.
 *
 *   request   { u16 scope | u32 served term | u8 1 = own tail is outdated | u32 count | { f64 version | name }* }*
 *   reply     two snapshots per scope: the tail, and the committed entries for the keys of an outdated tail
 */

import { ByteReader, ByteWriter } from '../../store/byte-writer.ts'
import { DATABASE_COUNT } from '../../store/entry.ts'
import { isPossibleVersion } from '../../store/hybrid-logical-clock.ts'
import { SLOT_COUNT } from '../../store/index/hash-slot.ts'
import { KeyState } from '../../store/key-state.ts'
import type { FrameOf, Outcome, PeerChannel } from '../../transport/link-ports.ts'
import { verbs } from '../../transport/verbs.ts'
import type { DigestReply } from '../owner-queries/digest-query-codec.ts'
import { keyNameOf } from '../peer-port.ts'
import type { RecoveredTails } from '../recovery/recovery-deps.ts'
import { EffectReader } from '../writes/effect-reader.ts'
import type { UncommittedWrites } from '../writes/uncommitted-writes.ts'
import type { PrimaryTails } from './primary-tails.ts'
import { Tail } from './tail.ts'
import { readSnapshots } from './tail-codec.ts'
import { DEADLINE_MS, type TailDeps } from './tail-deps.ts'
import type { TailSnapshots } from './tail-snapshots.ts'

/** A query to one owner about one scope. */
interface TailQuery {
  readonly scope: number
  /** The served term that the owner has reported. */
  readonly term: number
  /** Key names in this node's own tail when the query was sent. */
  readonly names: readonly string[]
  readonly isOutdated: boolean
}

interface CollectedTail extends TailQuery {
  readonly uncommitted: Buffer
  readonly committed: Buffer
}

export interface TailRecoveryDeps extends TailDeps {
  readonly primary: PrimaryTails
  readonly snapshots: TailSnapshots
  readonly uncommitted: UncommittedWrites
}

export class TailRecovery implements RecoveredTails {
  readonly #deps: TailRecoveryDeps
  readonly #keyState: KeyState
  readonly #collected = new WeakMap<DigestReply, Map<number, CollectedTail>>()

  constructor(deps: TailRecoveryDeps) {
    this.#deps = deps
    this.#keyState = new KeyState(deps.space)
    deps.handlers.bind('collect-tails', (from, frame) => this.#onRequest(from, frame))
  }

  collect(
    slots: Uint16Array,
    reply: DigestReply,
    isClaimed: (slot: number) => boolean,
    done: (isDone: boolean) => void,
  ): void {
    const { claims, peers, primary, tails } = this.#deps
    const { hasTail, peerId, servedTerms } = reply
    primary.update()
    const indexes: number[] = []
    for (let index = 0; index < (tails.isSinglePrimary ? 1 : slots.length); index++) {
      const scope = tails.scopeOf(slots[index]!)
      if (reply.flags[index] === 0 || !claims.isPossible(scope, servedTerms[index]!)) continue
      if (hasTail[index] === 0) tails.noteServed(scope, servedTerms[index]!)
      if (hasTail[index] === 1 || tails.byScope.has(scope)) indexes.push(index)
    }
    tails.rollBack()
    const claimed = indexes.filter((index) => isClaimed(slots[index]!))
    if (claimed.length === 0) return done(true)
    const body = new ByteWriter()
    const queries = claimed.map((index) =>
      this.#writeQuery(tails.scopeOf(slots[index]!), servedTerms[index]!, body),
    )
    const onEnd = (outcome: Outcome): void =>
      done(outcome.kind === 'reply' && this.#storeReply(reply, queries, Buffer.from(outcome.body)))
    peers.request(peerId, verbs.collectTails, [], body.bytes, DEADLINE_MS, onEnd, 0, body.length)
  }

  #onRequest(from: PeerChannel, { bytes, correlation, end, start }: FrameOf<'collect-tails'>): void {
    this.#deps.primary.update()
    const input = new ByteReader(bytes, start, end)
    const out = new ByteWriter()
    let isComplete = true
    for (let count = 0; isComplete && !input.isAtEnd; count++)
      isComplete = count < SLOT_COUNT && this.#writeReply(input, out)
    if (isComplete) from.reply(correlation, [], out.bytes, 0, out.length)
    else from.fail(correlation, 'not a list of tails, or the tails are too long')
    out.clear()
  }

  get spansAllSlots(): boolean {
    return this.#deps.tails.isSinglePrimary
  }

  mayAdopt(slot: number, replies: readonly DigestReply[]): boolean {
    const { tails } = this.#deps
    const scope = tails.scopeOf(slot)
    if (tails.byScope.get(scope)?.isOutdated !== true) return true
    return this.#collectedOf(scope, replies).every(({ isOutdated }) => isOutdated)
  }

  adopt(slot: number, replies: readonly DigestReply[]): void {
    const { primary, roles, space, tails, uncommitted } = this.#deps
    const scope = tails.scopeOf(slot)
    const term = space.terms[slot]!
    primary.update()
    let hasTails = tails.has(scope)
    for (let at = 0; at < replies.length; at++)
      hasTails ||= this.#collected.get(replies[at]!)?.has(scope) === true
    const names = hasTails ? this.#merge(scope, this.#collectedOf(scope, replies)) : undefined
    // A standalone node's terms must not supersede the tails of a mesh that it joins later.
    if (roles.peersOf(slot).length === 0) return
    tails.noteServed(scope, term)
    if (names === undefined) return
    tails.counters.adopted++
    uncommitted.onRewriting(names, term)
    primary.rewrite(scope, names)
  }

  /** Applies the tails of the latest term. Returns the names of the keys of all tails. */
  #merge(scope: number, collected: readonly CollectedTail[]): Set<string> {
    const { clock, replica, tails } = this.#deps
    const latest = Math.max(tails.servedTerms[scope]!, ...collected.map(({ term }) => term))
    const own = tails.byScope.get(scope)
    const all = new Set([...(own?.keys.keys() ?? []), ...(tails.late.byScope.get(scope)?.keys() ?? [])])
    const late = tails.servedTerms[scope] === latest ? tails.late.entriesOf(scope) : undefined
    tails.late.forget(scope)
    if (own !== undefined) tails.forget(own)
    if (own !== undefined && own.term < latest) tails.discardKeys(own)
    if (late !== undefined) replica.onTransfer(late, clock.wallMs())
    for (const { committed, names, term, uncommitted } of collected) {
      for (const name of names) all.add(name)
      const entries = new EffectReader(uncommitted, uncommitted.length)
      while (entries.read()) all.add(entries.name)
      replica.onTransfer(committed, clock.wallMs())
      if (term === latest) replica.onTransfer(uncommitted, clock.wallMs())
    }
    return all
  }

  #collectedOf(scope: number, replies: readonly DigestReply[]): CollectedTail[] {
    return replies.flatMap((reply) => this.#collected.get(reply)?.get(scope) ?? [])
  }

  #writeQuery(scope: number, term: number, out: ByteWriter): TailQuery {
    const own = this.#tailOf(scope)
    own.isOutdated ||= own.term < term
    out.u16(scope)
    out.u32(own.term)
    out.u8(own.isOutdated ? 1 : 0)
    out.u32(own.keys.size)
    for (const [name, version] of own.keys) {
      out.f64(version)
      out.sizedText(name)
    }
    return { scope, term, names: [...own.keys.keys()], isOutdated: own.isOutdated }
  }

  /** Returns an empty tail if the scope has none. */
  #tailOf(scope: number): Tail {
    const { tails } = this.#deps
    return tails.byScope.get(scope) ?? new Tail(scope, tails.servedTerms[scope]!, 0)
  }

  #writeReply(input: ByteReader, out: ByteWriter): boolean {
    const { snapshots } = this.#deps
    const [scope, term, isOutdated] = [input.u16(), input.u32(), input.u8() === 1]
    const peerVersions = new Map<string, number>()
    for (let left = input.u32(); left > 0 && !input.isBroken; left--) {
      const version = input.f64()
      input.sized()
      const isName = input.stop > input.start && input.bytes[input.start]! < DATABASE_COUNT
      if (!isName || left > this.#deps.tails.limits.keysMax) return false
      peerVersions.set(input.bytes.toString('latin1', input.start, input.stop), version)
    }
    if (input.isBroken || scope >= SLOT_COUNT) return false
    const tail = this.#tailOf(scope)
    // Usually both nodes have the same tail, and no values are sent.
    const newerKeys = [...tail.keys.keys()].filter(
      (name) => term !== tail.term || this.#versionOf(name) > (peerVersions.get(name) ?? 0),
    )
    const committed = isOutdated ? [...peerVersions.keys()].filter((name) => !tail.keys.has(name)) : []
    const late = this.#deps.tails.late.entriesOf(scope)
    return (
      snapshots.write(scope, tail, newerKeys, out, 0, late) && snapshots.write(scope, tail, committed, out)
    )
  }

  /**
   * The stored version may be newer than the one in the tail, because a replica learns with a delay that a tail has
   * closed.
   */
  #versionOf(name: string): number {
    const { database, key } = keyNameOf(name)
    this.#keyState.load(database, key, 0, key.length)
    return this.#keyState.version
  }

  /** Returns false if the reply is malformed, or the owner has learned of a later primary since reporting its digests. */
  #storeReply(reply: DigestReply, queries: readonly TailQuery[], bytes: Buffer): boolean {
    const snapshots = readSnapshots(bytes, this.#deps.tails)?.snapshots
    if (snapshots?.length !== 2 * queries.length) return false
    const collected = new Map<number, CollectedTail>()
    for (const [at, query] of queries.entries()) {
      const { entries, last, term } = snapshots[2 * at]!
      if (term !== query.term || !isPossibleVersion(last)) return false
      collected.set(query.scope, {
        ...query,
        uncommitted: entries,
        committed: snapshots[2 * at + 1]!.entries,
      })
    }
    this.#collected.set(reply, collected)
    return true
  }
}
