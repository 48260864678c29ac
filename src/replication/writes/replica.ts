/**
 * Replica [Machine]: applies what other owners send: effects of a primary in batches, and whole entries (pulled,
 * hinted, repaired). Every effect passes the same checks:
 *
 *   frame sound? -> sender the primary of the slot? -> version possible? -> clock observes it -> Replay
 *
 * After a gap (the effect builds on a version missing here) the replica asks the sender once for the whole entry. Until
 * the entry arrives the batch counts as waiting; then the sender gets a new acknowledgement. No version is compared with
 * the wall clock (docs/inside/clocks.md): `skewed` refuses only versions and terms that no node can have made. `admit` promises
 * the slot to the sender, if no node with a higher term is its primary.
 */
import { assertionFailed } from '../../assertion.ts'
import type { Replay, ReplayOutcome } from '../../commands/replay.ts'
import { ByteReader, ByteWriter } from '../../store/byte-writer.ts'
import { supersedes } from '../../store/conflict-rule.ts'
import { EFFECT_PUT, EFFECT_REMOVE } from '../../store/effects/effect-header.ts'
import { EffectScan } from '../../store/effects/effect-scan.ts'
import { isPossibleVersion } from '../../store/hybrid-logical-clock.ts'
import { SLOT_COUNT } from '../../store/index/hash-slot.ts'
import { KeyState } from '../../store/key-state.ts'
import type { Keyspace } from '../../store/keyspace.ts'
import { nameOf } from '../peer-port.ts'
import { writeRemoval } from './entry-transfer.ts'
import {
  type Acknowledgement,
  ReceivedBatches,
  type Refusal,
  type RefusalReason,
  wholeUpTo,
} from './received-batches.ts'
import type { TailHooks } from './tail-hooks.ts'
import { isDeleted, isPossiblyDeleted } from './zombie-rule.ts'

const NO_KEY = Buffer.alloc(0)

/** What the replica is given, and what it requests and reports. */
interface ReplicaPorts {
  tails?(): TailHooks
  /** Ask this owner for the whole entry; exactly one `onPulled` follows, after this call has returned. */
  pull(owner: string, slot: number, database: number, key: Buffer): void
  /** A whole entry of this term arrives: a node was primary under it. False: the term is impossibly high. */
  noteTerm(slot: number, term: number): boolean
  /** The state of earlier batches has changed: send `acknowledgementFor(sender)` again. */
  acknowledge(sender: string): void
  /** The term that this owner has promised in the slot. Default: 0. */
  promisedTerm?(slot: number): number
  /** Does this owner know what it has promised in the slot? Only then may it confirm effects. Default: true. */
  isInformed?(slot: number): boolean
  /** Does this node have a complete copy of the slot? Default: false. */
  isComplete?(slot: number): boolean
  /** Is there no memory left for more data? Default: false. */
  isFull?(): boolean
}

interface ReplicaLimits {
  /** Refusals, and ranges of lost batches, kept per sender. */
  exceptionsMax: number
}

export interface EffectBatch {
  readonly sender: string
  readonly number: number
  /** The batch sent to us before this one over the same link; 0: this is the first. */
  readonly previous: number
  /** The sender awaits nothing about batches below this one. */
  readonly floor: number
  /** The effects are `bytes` from `start` to `end`. */
  readonly bytes: Buffer
  readonly start: number
  readonly end: number
}

export interface ApplyResult {
  /** Effects applied now or before. */
  applied: number
  /** Effects whose whole entry was requested. */
  waiting: number
  refusals: Refusal[]
}

/** May the sender of a batch be the primary of this slot under this term? */
type AdmitSender = (slot: number, term: number) => boolean

/** How whole entries come: this node asked for them, one owner sent them unasked, or a quorum is known to hold them. */
type Origin = 'pulled' | 'sent' | 'confirmed'

export class Replica {
  readonly limits: ReplicaLimits = { exceptionsMax: 1024 }
  readonly pulls = new MissingEntries()
  /** By slot: the last batch of its primary that has changed it (leases/held-leases.ts). */
  readonly batchOf = new Float64Array(SLOT_COUNT)
  readonly counters = {
    applied: 0,
    gaps: 0,
    healed: 0,
    pulls: 0,
    pullsFailed: 0,
    lostBatches: 0,
    refused: { gap: 0, ahead: 0, outranked: 0, skewed: 0, broken: 0, full: 0, late: 0, flushed: 0 },
  }
  readonly #space: Keyspace
  readonly #replay: Replay
  readonly #ports: ReplicaPorts
  readonly #bySender = new Map<string, ReceivedBatches>()
  readonly #keyState: KeyState
  readonly #removal = new ByteWriter()
  readonly #ackDue = new Set<string>()
  readonly #withheld = new WithheldAcknowledgements()
  /** Slot of the effect read last. */
  #slot = 0
  readonly #scan = new EffectScan()

  constructor(space: Keyspace, replay: Replay, ports: ReplicaPorts) {
    this.#space = space
    this.#replay = replay
    this.#ports = ports
    this.#keyState = new KeyState(space)
  }

  get tails(): TailHooks | undefined {
    return this.#ports.tails?.()
  }

  /**
   * Uses the bytes during the call only. Send `acknowledgementFor(batch.sender)` afterwards. `admittedTerm`: this owner knows that
   * it has promised all slots to the sender under this term, so effects of that term need no look at their slot.
   */
  onEffects(batch: EffectBatch, admit: AdmitSender, nowMs: number, admittedTerm = 0): ApplyResult {
    if (this.#space.forcedVersion !== 0) assertionFailed('A batch is not applied inside another change.')
    const received = this.#receivedFrom(batch)
    received.forgetBefore(batch.floor)
    if (!received.onBatch(batch.number, batch.previous)) this.counters.lostBatches++
    const result: ApplyResult = { applied: 0, waiting: 0, refusals: [] }
    const input = new ByteReader(batch.bytes, batch.start, batch.end)
    const scan = this.#scan
    const { ahead } = this.#space
    scan.until = ahead.wantsScan() ? 0 : batch.end
    for (let index = 0; !input.isAtEnd; index++) {
      if (input.position >= scan.until) {
        scan.scan(input)
        ahead.expect(scan)
      }
      const reason = this.#takeEffect(input, admit, admittedTerm, nowMs)
      if (reason === null) {
        result.applied++
        this.batchOf[this.#slot] = batch.number
        if (admittedTerm === 0 && this.#ports.isInformed?.(this.#slot) === false)
          this.#withheld.add(this.#slot, batch.sender, received, batch.number, this.#replay.term)
      } else if (reason === 'gap' && this.#letWait(batch, received, index)) result.waiting++
      else {
        const refusal = this.#refusal(batch, index, reason)
        result.refusals.push(refusal)
        received.refuse(refusal)
        if (reason === 'broken') break
      }
    }
    ahead.forget()
    this.#replay.release()
    this.#sendDueAcks(batch.sender)
    return result
  }

  /** The batch has arrived, but nothing of it is applied. */
  onLost(batch: EffectBatch): void {
    const received = this.#receivedFrom(batch)
    received.onBatch(batch.number, batch.previous)
    received.lose(batch.number - 1, batch.number)
  }

  /** The slots for which acknowledgements wait until this owner knows what it has promised there. */
  get withheldSlots(): Iterable<number> {
    return this.#withheld.slots
  }

  /** This owner now knows what it has promised in the slot: it confirms effects under no lower term. */
  onInformed(slot: number, promisedTerm: number): void {
    this.#withheld.onPromiseKnown(slot, promisedTerm, this.#ackDue)
    this.#sendDueAcks('')
  }

  /** Has this replica applied all that the sender sent up to this batch, and may it confirm that? */
  hasApplied(sender: string, batch: number): boolean {
    return this.#bySender.get(sender)?.isWholeUpTo(batch) ?? false
  }

  /** The last batch that has come from the sender, whatever has become of it. */
  receivedUpTo(sender: string): number {
    return this.#bySender.get(sender)?.upTo ?? 0
  }

  acknowledgementFor(sender: string): Acknowledgement {
    const received = this.#bySender.get(sender)
    return received?.acknowledgement() ?? wholeUpTo(0)
  }

  /**
   * Whole entries and removals of any number of keys, from any node. Those older than this node's are skipped, and so are
   * deleted keys; of those sent unasked, possibly deleted keys are refused (zombie-rule.ts).
   */
  onTransfer(bytes: Buffer, nowMs: number, origin: Origin = 'pulled'): ApplyResult {
    const result = this.#takeTransfer(bytes, nowMs, origin)
    this.#sendDueAcks('')
    return result
  }

  /**
   * The reply to `pull`: bytes of entry-transfer; empty, if the owner knows nothing of the key (it is deleted there);
   * null, if there was no reply. An owner that is not ready must not reply.
   */
  onPulled(database: number, key: Buffer, bytes: Buffer | null, nowMs: number): void {
    const pull = this.pulls.find(database, key, 0, key.length)
    let isComplete = bytes !== null
    if (bytes !== null && bytes.length !== 0) {
      isComplete = this.#takeTransfer(bytes, nowMs, 'pulled').refusals.every(
        ({ reason }) => reason === 'ahead',
      )
    } else if (bytes !== null && pull !== undefined) this.#takeAbsence(pull, nowMs)
    if (!isComplete) this.counters.pullsFailed++
    if (pull !== undefined) this.#afterPull(pull, !isComplete, nowMs)
    this.#sendDueAcks('')
  }

  /**
   * Another node has flushed a physical database (-1: all) up to this version. Newer entries stay. False: the version
   * is impossible.
   */
  onFlush(database: number, version: number, nowMs: number): boolean {
    const space = this.#space
    if (!isPossibleVersion(version)) return false
    space.nowMs = nowMs
    space.flush(database, version)
    return true
  }

  /** A member was removed, or a link to it ended for good. */
  forget(sender: string): void {
    this.#bySender.delete(sender)
  }

  #receivedFrom(batch: EffectBatch): ReceivedBatches {
    let received = this.#bySender.get(batch.sender)
    if (received !== undefined && batch.previous !== 0) return received
    received = new ReceivedBatches(this.limits.exceptionsMax)
    this.#bySender.set(batch.sender, received)
    return received
  }

  /** Applies the effect at the reader's position; returns the reason of a refusal, or null. */
  #takeEffect(
    input: ByteReader,
    admit: AdmitSender,
    admittedTerm: number,
    nowMs: number,
  ): RefusalReason | null {
    const replay = this.#replay
    if (!replay.read(input)) {
      replay.keyEnd = -1
      return 'broken'
    }
    const { term } = replay
    const slot = this.#space.ahead.slotOf(input.bytes, replay.keyStart, replay.keyEnd)
    this.#slot = slot
    if (term !== admittedTerm || term === 0) {
      // Read first: a primary that `admit` deposes may claim a higher term within the call.
      const promised = this.#ports.promisedTerm?.(slot) ?? 0
      if (!admit(slot, term)) return 'outranked'
      if (term < promised) assertionFailed('No effect below a promise is applied.', { slot, term, promised })
    }
    // Refuses only effects that need memory: removals and earlier expiries free some. Whole entries do not pass here.
    if (this.#ports.isFull?.() === true && replay.isGrowth) return 'full'
    const reason = this.#applyRead(input.bytes, nowMs)
    if (reason !== 'ahead') return reason
    if (replay.version <= (this.#space.tombstones?.flushVersion[replay.database] ?? 0)) return 'flushed'
    return this.#isContained(input.bytes) ? null : reason
  }

  /** Only one primary writes under a term: a newer entry of that term, brought by a repair, includes this effect. */
  #isContained(bytes: Buffer): boolean {
    const { database, keyEnd, keyStart, term } = this.#replay
    this.#keyState.look(database, bytes, keyStart, keyEnd)
    return this.#keyState.term === term
  }

  #applyRead(bytes: Buffer, nowMs: number): RefusalReason | null {
    const replay = this.#replay
    if (!isPossibleVersion(replay.version)) return 'skewed'
    this.#space.hlc.observe(replay.version)
    const outcome: ReplayOutcome = replay.applyRead(nowMs)
    if (outcome === 'broken') return 'broken'
    if (outcome === 'base-mismatch') return replay.refusal
    this.counters.applied++
    if (this.pulls.size !== 0) this.#heal(bytes)
    return null
  }

  /** The effect read last has brought its key to its version: ends the waits for this version and older ones. */
  #heal(bytes: Buffer): void {
    const { database, keyStart, keyEnd, version, term } = this.#replay
    const pull = this.pulls.find(database, bytes, keyStart, keyEnd)
    if (pull !== undefined) this.counters.healed += this.pulls.heal(pull, version, term, this.#ackDue)
  }

  /** Lets the effect read last wait for the whole entry; false: too many effects wait. */
  #letWait(batch: EffectBatch, received: ReceivedBatches, index: number): boolean {
    const { database, keyStart, keyEnd, version, term } = this.#replay
    const { sender, bytes } = batch
    let pull = this.pulls.find(database, bytes, keyStart, keyEnd) ?? null
    const isNew = pull === null
    if (pull === null) {
      const slot = this.#space.groups.slotOf(bytes, keyStart, keyEnd)
      pull = this.pulls.open(sender, slot, database, bytes, keyStart, keyEnd)
    }
    if (pull === null) return false
    const waits = this.pulls.wait(pull, { sender, received, batch: batch.number, index, version, term })
    if (waits) this.counters.gaps++
    if (waits && isNew) this.#request(sender, pull)
    if (!waits && isNew) this.pulls.close(pull)
    return waits
  }

  #request(owner: string, pull: Pull): void {
    this.counters.pulls++
    this.#ports.pull(owner, pull.slot, pull.database, pull.key)
  }

  #refusal(batch: EffectBatch, index: number, reason: RefusalReason): Refusal {
    const { database, keyStart, keyEnd } = this.#replay
    this.counters.refused[reason]++
    if (keyEnd < 0) return { batch: batch.number, index, slot: -1, database: 0, key: NO_KEY, reason }
    const key = Buffer.from(batch.bytes.subarray(keyStart, keyEnd))
    return {
      batch: batch.number,
      index,
      slot: this.#space.groups.slotOf(key, 0, key.length),
      database,
      key,
      reason,
    }
  }

  #takeTransfer(frame: Buffer, nowMs: number, origin: Origin): ApplyResult {
    const bytes = this.tails?.admit(frame) ?? frame
    const replay = this.#replay
    const result: ApplyResult = { applied: 0, waiting: 0, refusals: [] }
    const input = new ByteReader(bytes, 0, bytes.length)
    const batch = { sender: '', number: 0, previous: 0, floor: 0, bytes, start: 0, end: bytes.length }
    const scan = this.#scan
    const { ahead } = this.#space
    scan.until = 0
    for (let index = 0; !input.isAtEnd; index++) {
      if (input.position >= scan.until) {
        scan.scan(input)
        ahead.expect(scan)
      }
      const isComplete = replay.read(input) && (replay.verb === EFFECT_PUT || replay.verb === EFFECT_REMOVE)
      if (!isComplete) replay.keyEnd = -1
      const reason = isComplete ? this.#takeWhole(bytes, nowMs, origin) : 'broken'
      if (reason === null) result.applied++
      else result.refusals.push(this.#refusal(batch, index, reason))
      if (reason === 'broken') break
    }
    ahead.forget()
    this.#replay.release()
    this.tails?.onApplied()
    return result
  }

  #takeWhole(bytes: Buffer, nowMs: number, origin: Origin): RefusalReason | null {
    const { keyEnd, keyStart, term } = this.#replay
    const { ahead } = this.#space
    ahead.place(bytes, keyStart, keyEnd)
    const { slot } = ahead
    const refusal = this.#refuseZombie(slot, bytes, nowMs, origin)
    if (refusal !== null) return refusal
    if (!this.#ports.noteTerm(slot, term)) return 'skewed'
    this.tails?.onEntry(slot, term)
    this.#space.onUnreplicated?.(slot)
    return this.#applyRead(bytes, nowMs)
  }

  #refuseZombie(slot: number, bytes: Buffer, nowMs: number, origin: Origin): RefusalReason | null {
    const { database, keyEnd, keyStart, term, verb, version } = this.#replay
    const space = this.#space
    if (verb !== EFFECT_PUT || origin === 'confirmed' || space.tombstones === null) return null
    const mayBeLate = origin === 'sent' && version <= space.tombstones.purgedUpTo
    if (!mayBeLate && !space.tombstones.purgeMarks.covers(slot, version, term)) return null
    const keyState = this.#keyState
    space.nowMs = nowMs
    keyState.look(database, bytes, keyStart, keyEnd)
    if (mayBeLate && isPossiblyDeleted(space, keyState, version) && this.#ports.isComplete?.(slot))
      return 'late'
    return isDeleted(space, keyState, slot, version, term) ? 'ahead' : null
  }

  /** The sender of the waiting effects no longer has the key: applies a removal with the latest of their versions. */
  #takeAbsence(pull: Pull, nowMs: number): void {
    let version = 0
    let term = 0
    for (const wait of pull.waits) {
      if (wait.sender !== pull.source || !supersedes(wait.version, wait.term, version, term)) continue
      version = wait.version
      term = wait.term
    }
    if (version === 0) return
    this.#removal.clear()
    writeRemoval(pull.database, pull.key, 0, pull.key.length, version, term, this.#removal)
    this.#takeTransfer(this.#removal.bytes.subarray(0, this.#removal.length), nowMs, 'pulled')
  }

  /** After a reply, or none: asks again for an entry that effects still wait for, or refuses these effects. */
  #afterPull(pull: Pull, hasFailed: boolean, nowMs: number): void {
    const keyState = this.#keyState
    this.#space.nowMs = nowMs
    keyState.look(pull.database, pull.key, 0, pull.key.length)
    const { version, term } = keyState
    if (version !== 0) this.counters.healed += this.pulls.heal(pull, version, term, this.#ackDue)
    const next = this.pulls.nextSource(pull, hasFailed)
    if (next !== undefined) this.#request(next, pull)
    else {
      this.counters.refused.gap += pull.waits.length
      this.pulls.giveUp(pull, this.#ackDue, keyState.flushed)
    }
  }

  /** Acknowledges to all senders whose effects no longer wait, except the one that gets an acknowledgement anyway. */
  #sendDueAcks(except: string): void {
    if (this.#ackDue.size === 0) return
    for (const sender of this.#ackDue) if (sender !== except) this.#ports.acknowledge(sender)
    this.#ackDue.clear()
  }
}

/** One waiting effect. */
interface Wait {
  readonly sender: string
  readonly received: ReceivedBatches
  readonly batch: number
  readonly index: number
  readonly version: number
  readonly term: number
}

interface Pull {
  readonly slot: number
  readonly database: number
  readonly key: Buffer
  readonly waits: Wait[]
  /** The peer asked last. */
  source: string
  attempts: number
}

interface PullLimits {
  pullsMax: number
  waitsMax: number
  attemptsMax: number
}

/**
 * Keys whose whole entry was requested, because an effect builds on a version this replica lacks, and the effects that wait for
 * it. Each key has one request at a time, however many effects wait. If the reply is too old or does not come, the sender of the
 * latest waiting effect is asked next.
 */
class MissingEntries {
  readonly limits: PullLimits = { pullsMax: 16384, waitsMax: 262144, attemptsMax: 3 }
  /** Keys not requested, and effects refused instead of waiting, because there were too many. */
  readonly counters = { refused: 0 }
  /** Waiting effects of all keys. */
  waitCount = 0
  readonly #byName = new Map<string, Pull>()

  get size(): number {
    return this.#byName.size
  }

  find(database: number, key: Buffer, start: number, end: number): Pull | undefined {
    return this.#byName.get(nameOf(database, key, start, end))
  }

  /** Opens a pull for a key that has none; null: there are too many. The caller asks `sender`. */
  open(sender: string, slot: number, database: number, key: Buffer, start: number, end: number): Pull | null {
    if (this.#byName.size >= this.limits.pullsMax) {
      this.counters.refused++
      return null
    }
    const own = Buffer.from(key.subarray(start, end))
    const pull: Pull = { slot, database, key: own, waits: [], source: sender, attempts: 1 }
    const name = nameOf(database, key, start, end)
    if (this.#byName.has(name)) assertionFailed('A key has one pull at a time.', { slot })
    this.#byName.set(name, pull)
    return pull
  }

  close(pull: Pull): void {
    this.waitCount -= pull.waits.length
    pull.waits.length = 0
    if (!this.#byName.delete(nameOf(pull.database, pull.key, 0, pull.key.length)))
      assertionFailed('A pull is closed only once.', { slot: pull.slot })
    if (this.size === 0 && this.waitCount !== 0) assertionFailed('Each waiting effect has a pull.')
  }

  /** False: too many effects wait already. */
  wait(pull: Pull, wait: Wait): boolean {
    if (this.waitCount >= this.limits.waitsMax) {
      this.counters.refused++
      return false
    }
    this.waitCount++
    pull.waits.push(wait)
    wait.received.wait(wait.batch)
    return true
  }

  /** The key now has this version: ends the waits for it and for older ones, and adds their senders to `ackDue`. */
  heal(pull: Pull, version: number, term: number, ackDue: Set<string>): number {
    let kept = 0
    const waits = pull.waits
    for (const wait of waits) {
      if (supersedes(wait.version, wait.term, version, term)) waits[kept++] = wait
      else {
        wait.received.endWait(wait.batch)
        ackDue.add(wait.sender)
      }
    }
    const healed = waits.length - kept
    waits.length = kept
    this.waitCount -= healed
    return healed
  }

  /** The peer to ask (again) for what still waits; undefined: another try is not worth it. */
  nextSource(pull: Pull, hasFailed: boolean): string | undefined {
    const latest = pull.waits.at(-1)?.sender
    if (latest === undefined || pull.attempts >= this.limits.attemptsMax) return undefined
    if (hasFailed && latest === pull.source) return undefined
    pull.source = latest
    pull.attempts++
    return latest
  }

  /** Refuses all effects that still wait. `flushed`: the database has been flushed up to this version meanwhile. */
  giveUp(pull: Pull, ackDue: Set<string>, flushed: number): void {
    for (const wait of pull.waits) {
      wait.received.endWait(wait.batch)
      wait.received.refuse(refusalOf(pull, wait, flushed))
      ackDue.add(wait.sender)
    }
    this.close(pull)
  }
}

function refusalOf(pull: Pull, wait: Wait, flushed: number): Refusal {
  const { slot, database, key } = pull
  const reason = wait.version <= flushed ? 'flushed' : 'gap'
  return { batch: wait.batch, index: wait.index, slot, database, key, reason }
}

interface Owed {
  readonly sender: string
  readonly received: ReceivedBatches
  /** The first batch withheld, and the lowest term of its primary. */
  readonly batch: number
  term: number
}

/**
 * Acknowledgements that a restarted owner holds back. The owner does not know what it promised before the restart, and must not
 * confirm a primary that was deposed meanwhile. So it applies effects, but acknowledges nothing from the first of them on until
 * it has learned what is promised in all of their slots (claims.ts). One record per slot and primary is enough.
 */
class WithheldAcknowledgements {
  readonly #bySlot = new Map<number, Owed[]>()
  readonly #waiting = new Map<ReceivedBatches, string>()

  get slots(): Iterable<number> {
    return this.#bySlot.keys()
  }

  add(slot: number, sender: string, received: ReceivedBatches, batch: number, term: number): void {
    const owed = this.#bySlot.get(slot) ?? []
    const known = owed.find((one) => one.received === received)
    if (known !== undefined) {
      known.term = Math.min(known.term, term)
      return
    }
    this.#bySlot.set(slot, [...owed, { sender, received, batch, term }])
    this.#waiting.set(received, sender)
    received.withhold(batch)
  }

  /** What is promised in the slot is known. Adds the senders that now get an acknowledgement to `ackDue`. */
  onPromiseKnown(slot: number, promisedTerm: number, ackDue: Set<string>): void {
    const owed = this.#bySlot.get(slot)
    if (owed === undefined) return
    this.#bySlot.delete(slot)
    // A deposed primary counts all its batches since then as lost, and finds out which writes have lasted.
    for (const { batch, received, term } of owed)
      if (term < promisedTerm) received.lose(batch - 1, received.upTo)
    if (this.#bySlot.size > 0) return
    for (const [received, sender] of this.#waiting) {
      received.release()
      ackDue.add(sender)
    }
    this.#waiting.clear()
  }
}
