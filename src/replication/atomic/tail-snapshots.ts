/**
 * Transfers a tail as full entries in a single frame. A mark gives its version range and commit point.
 *
 * Hints, repair, rebalancing and pulls select individual keys. If a selected key belongs to a tail, the whole tail
 * replaces it in the frame, and the receiver applies all of it or none. An owner can also query the primary about a
 * tail: for its entries after a lost batch, or just for its commit status when no later batch has reported it.
 */

import { ByteWriter } from '../../store/byte-writer.ts'
import { isPossibleVersion } from '../../store/hybrid-logical-clock.ts'
import { KeyState } from '../../store/key-state.ts'
import type { FrameOf, Outcome, PeerChannel } from '../../transport/link-ports.ts'
import { verbs } from '../../transport/verbs.ts'
import { keyNameOf } from '../peer-port.ts'
import { EffectReader } from '../writes/effect-reader.ts'
import { writeKeyState } from '../writes/entry-transfer.ts'
import type { PrimaryTails } from './primary-tails.ts'
import { copyIfSmall, type Tail } from './tail.ts'
import {
  beginSnapshot,
  type Mark,
  readMarks,
  readSnapshots,
  SNAPSHOT,
  type Snapshot,
  writeMark,
} from './tail-codec.ts'
import { DEADLINE_MS, type TailDeps } from './tail-deps.ts'

export class TailSnapshots {
  readonly #deps: TailDeps
  readonly #primary: PrimaryTails
  readonly #keyState: KeyState

  constructor(deps: TailDeps, primary: PrimaryTails) {
    this.#deps = deps
    this.#primary = primary
    this.#keyState = new KeyState(deps.space)
    deps.handlers.bind('tails', (from, frame) => this.#onRequest(from, frame))
  }

  /** Replaces the frame's entries that belong to tails with snapshots of those tails. */
  attach(frame: ByteWriter, omitSuperseded: boolean): void {
    const { space, tails } = this.#deps
    this.#primary.update()
    if (tails.byScope.size === 0) return
    const out = new ByteWriter()
    const attached = new Set<Tail>()
    const { bytes } = frame
    const entries = new EffectReader(bytes, frame.length)
    let keptBytes = 0
    let isChanged = false
    while (entries.next()) {
      const slot = space.groups.slotOf(bytes, entries.keyStart, entries.keyEnd)
      const tail = tails.byScope.get(tails.scopeOf(slot))
      const isInTail = tail?.keys.has(entries.name) === true
      if (isInTail && omitSuperseded && this.#isSuperseded(tail)) isChanged = true
      else if (
        isInTail &&
        (attached.has(tail) || this.write(slot, tail, tail.keys.keys(), out, frame.length))
      ) {
        attached.add(tail)
        isChanged = true
      } else if (!isChanged) keptBytes = entries.end
      else keptBytes += bytes.copy(bytes, keptBytes, entries.start, entries.end)
    }
    if (!isChanged) return
    out.raw(bytes, 0, keptBytes)
    frame.length = 0
    frame.raw(out.bytes, 0, out.length)
    out.clear()
  }

  /**
   * Whether this node has granted a claim in a term later than the tail's. The candidate collects the tail once
   * (tail-recovery.ts) and sends it to all owners on adoption. Nodes that know of the claim refuse the tail in any
   * other frame unless they are importing (`#canAccept`). Attaching it to every per-slot pull or push would saturate
   * the link and keep recovery from ever succeeding.
   */
  #isSuperseded({ committed, last, scope, term }: Tail): boolean {
    return last > committed && term < this.#deps.claims.termOf(scope)
  }

  /**
   * Writes a snapshot. If the frame plus `otherBytes` would be too large, writes nothing, abandons the tail and returns
   * false. `late` holds tail entries that are not in the store.
   */
  write(
    slot: number,
    tail: Tail,
    names: Iterable<string>,
    out: ByteWriter,
    otherBytes = 0,
    late?: Buffer,
  ): boolean {
    const { clock, space, tails } = this.#deps
    const { committed, last, term } = tail
    const start = out.length
    const sized = beginSnapshot({ slot, term, committed, previous: 0, last }, tails, out)
    if (late !== undefined) out.raw(late, 0, late.length)
    space.nowMs = clock.wallMs()
    for (const name of names) {
      const { database, key } = keyNameOf(name)
      this.#keyState.load(database, key, 0, key.length)
      writeKeyState(space, this.#keyState, database, key, 0, key.length, out)
      if (out.length + otherBytes <= tails.limits.bytesMax) continue
      out.length = start
      tails.abandon(tail)
      return false
    }
    out.endSized(sized)
    return true
  }

  /**
   * Returns the entries to apply from a received frame. Malformed input is returned unchanged, for the replica to
   * refuse.
   */
  admit(bytes: Buffer): Buffer {
    const frame = bytes[0] === SNAPSHOT ? readSnapshots(bytes, this.#deps.tails) : undefined
    if (frame === undefined) return bytes
    const accepted = frame.snapshots.filter((snapshot) => this.#accept(snapshot))
    return Buffer.concat([...accepted.map(({ entries }) => entries), frame.rest])
  }

  /** Queries the primary about tails. `done` receives the marks of the snapshots that this node accepted. */
  request(
    primaryId: string,
    marks: Iterable<Mark>,
    wantsEntries: boolean,
    done: (accepted: readonly Mark[]) => void,
  ): void {
    const { clock, peers, replica, tails } = this.#deps
    const body = new ByteWriter()
    for (const mark of marks) writeMark(mark, tails, body)
    const onEnd = (outcome: Outcome): void => {
      const frame = outcome.kind === 'reply' ? readSnapshots(outcome.body, tails) : undefined
      const accepted = frame?.snapshots.filter((snapshot) => this.#accept(snapshot)) ?? []
      replica.onTransfer(Buffer.concat(accepted.map(({ entries }) => entries)), clock.wallMs())
      done(accepted)
    }
    peers.request(primaryId, verbs.tails, [wantsEntries], body.bytes, DEADLINE_MS, onEnd, 0, body.length)
  }

  #onRequest(from: PeerChannel, { body, correlation, fields }: FrameOf<'tails'>): void {
    const [wantsEntries] = fields
    const marks = readMarks(body, this.#deps.tails)
    if (marks === undefined) return from.fail(correlation, 'not a list of marks')
    this.#primary.update()
    const out = new ByteWriter()
    for (const mark of marks) this.#writeReply(mark, wantsEntries, out)
    from.reply(correlation, [], out.bytes, 0, out.length)
    out.clear()
  }

  #writeReply(wanted: Mark, wantsEntries: boolean, out: ByteWriter): void {
    const { space, tails } = this.#deps
    const slot = tails.scopeOf(wanted.slot)
    const term = tails.servedTerms[slot]!
    // Only the primary of a term knows what is committed.
    if (term === 0 || term !== space.terms[slot]) return
    const tail = tails.byScope.get(slot)
    const isOpen = tail !== undefined && (wanted.term !== term || wanted.last > tail.committed)
    if (isOpen && (!wantsEntries || this.write(slot, tail, tail.keys.keys(), out))) return
    const committed = Math.min(tail?.committed ?? space.hlc.last, space.hlc.last)
    out.endSized(beginSnapshot({ slot, term, committed, previous: 0, last: committed }, tails, out))
  }

  /** Records the snapshot's keys in the tail. Returns whether the caller should apply its entries. */
  #accept(snapshot: Snapshot): boolean {
    const { claims, space, tails } = this.#deps
    const { committed, last, slot, term } = snapshot
    const scope = tails.scopeOf(slot)
    if (term < tails.servedTerms[scope]! || (last > committed && !this.#canAccept(snapshot))) return false
    // These writes originated on this node.
    if (term === space.terms[scope]) return true
    if (!this.#deps.noteTerm(scope, term)) return false
    if (last > committed && term < claims.termOf(scope)) {
      tails.noteServed(scope, term)
      tails.late.add(scope, snapshot.entries)
      return false
    }
    const tail = tails.open(scope, term, 0)
    const entries = new EffectReader(snapshot.entries, snapshot.entries.length)
    const starts: number[] = []
    while (entries.read()) starts.push(entries.start)
    tails.add(tail, { bytes: copyIfSmall(snapshot.entries), starts, last })
    tails.commit(tail, committed)
    return true
  }

  /** After granting a later claim, an owner accepts a tail only during an import, and only buffers it (late-tails.ts). */
  #canAccept({ last, slot, term }: Mark): boolean {
    const { claims, roles, tails } = this.#deps
    if (!roles.owns(slot) || !isPossibleVersion(last)) return false
    return term >= claims.termOf(tails.scopeOf(slot)) || this.#deps.isImporting(slot, term)
  }
}
