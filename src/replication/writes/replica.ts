/**
 * Applies data from other owners: batches of effects from a primary, and full entries from pulls, hints and repair.
 * Every effect passes the same checks:
 *
 *   well-formed? -> sender is the slot's primary? -> version plausible? -> advance the HLC -> Replay
 *
 * On a gap (the effect's base version is missing), the replica requests the full entry from the sender once. The batch
 * is reported as waiting until the entry arrives, and is then acknowledged again. Versions are never compared with the
 * wall clock (docs/internals/clocks.md): `skewed` refuses only versions and terms that no node could have produced.
 * `admit` accepts the sender as primary and promises, as in Paxos, to refuse lower terms as `outranked`. Other refusals
 * are `ahead` (the local version is newer), `late` (the key may have been deleted since), `flushed` (older than the
 * last FLUSHDB), `full` (out of memory) and `broken` (malformed). The `tails` hooks keep uncommitted multi-key writes
 * atomic.
 */
import { assertionFailed } from '../../assertion.ts'
import type { Replay, ReplayOutcome } from '../../commands/replay.ts'
import { retain } from '../../scheduling/reused-lists.ts'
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
  cleanAckUpTo,
  ReceivedBatches,
  type Refusal,
  type RefusalReason,
} from './received-batches.ts'
import type { TailHooks } from './tail-hooks.ts'
import { isDeleted, isPossiblyDeleted } from './zombie-rule.ts'

const NO_KEY = Buffer.alloc(0)

interface ReplicaPorts {
  readonly tails: TailHooks
  /** Requests the full entry from this owner. Must result in exactly one asynchronous `onPulled` call. */
  pull(owner: string, slot: number, database: number, key: Buffer): void
  /**
   * Reports the term of an incoming full entry, which proves that some node was primary in it. Returns false if the
   * term is implausibly high.
   */
  noteTerm(slot: number, term: number): boolean
  /** The state of earlier batches has changed: send `acknowledgementFor(sender)` again. */
  acknowledge(sender: string): void
  /** The term that this owner has promised in the slot. */
  promisedTerm(slot: number): number
  /** Whether this owner has recovered its promised term for the slot, which it needs before acknowledging effects. */
  isInformed(slot: number): boolean
  /** Does this node have a complete copy of the slot? */
  isComplete(slot: number): boolean
  /** Is there no memory left for more data? */
  isFull(): boolean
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
  /** The sender no longer needs acks for batches below this one. */
  readonly floor: number
  /** The effects are `bytes` from `start` to `end`. */
  readonly bytes: Buffer
  readonly start: number
  readonly end: number
}

export interface ApplyResult {
  /** Number of effects applied, including those that already were. */
  applied: number
  /** Number of effects waiting for a full entry. */
  waiting: number
  refusals: Refusal[]
}

/** May the sender of a batch be the primary of this slot under this term? */
type AdmitSender = (slot: number, term: number) => boolean

/** Why full entries arrived: this node pulled them, one owner sent them unsolicited, or a quorum is known to hold them. */
type Origin = 'pulled' | 'sent' | 'confirmed'

export class Replica {
  readonly limits: ReplicaLimits = { exceptionsMax: 1024 }
  readonly tails: TailHooks
  readonly pulls = new MissingEntries()
  /** The last batch from the primary that changed each slot (leases/held-leases.ts). */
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
  /** Slot of the current effect. */
  #slot = 0
  readonly #scan = new EffectScan()

  constructor(space: Keyspace, replay: Replay, ports: ReplicaPorts) {
    this.#space = space
    this.#replay = replay
    this.#ports = ports
    this.tails = ports.tails
    this.#keyState = new KeyState(space)
  }

  /**
   * Applies a batch without retaining its buffer. The caller then sends `acknowledgementFor(batch.sender)`. If
   * `admittedTerm` is nonzero, all slots are promised to the sender under that term, so its effects skip the per-slot
   * check.
   */
  onEffects(batch: EffectBatch, admit: AdmitSender, nowMs: number, admittedTerm = 0): ApplyResult {
    if (this.#space.forcedVersion !== 0) assertionFailed('A batch is not applied inside another change.')
    const received = this.#receivedFrom(batch)
    received.forgetBefore(batch.floor)
    if (!received.onBatch(batch.number, batch.previous)) this.counters.lostBatches++
    const result: ApplyResult = { applied: 0, waiting: 0, refusals: [] }
    const input = new ByteReader(batch.bytes, batch.start, batch.end)
    const scan = this.#scan
    const { lookAhead } = this.#space
    scan.until = lookAhead.shouldScan() ? 0 : batch.end
    for (let index = 0; !input.isAtEnd; index++) {
      if (input.position >= scan.until) {
        scan.scan(input)
        lookAhead.expect(scan)
      }
      const reason = this.#applyEffect(input, admit, admittedTerm, nowMs)
      if (reason === null) {
        result.applied++
        this.batchOf[this.#slot] = batch.number
        if (admittedTerm === 0 && !this.#ports.isInformed(this.#slot))
          this.#withheld.add(this.#slot, batch.sender, received, batch.number, this.#replay.term)
      } else if (reason === 'gap' && this.#waitForEntry(batch, received, index)) result.waiting++
      else {
        const refusal = this.#refusal(batch, index, reason)
        result.refusals.push(refusal)
        received.refuse(refusal)
        if (reason === 'broken') break
      }
    }
    lookAhead.forget()
    this.#replay.release()
    this.#sendDueAcks(batch.sender)
    return result
  }

  /** Records a batch that arrived but was dropped without being applied. */
  onLost(batch: EffectBatch): void {
    const received = this.#receivedFrom(batch)
    received.onBatch(batch.number, batch.previous)
    received.markLost(batch.number - 1, batch.number)
  }

  /** Slots whose acks are withheld until this owner has recovered its promised term. */
  get withheldSlots(): Iterable<number> {
    return this.#withheld.slots
  }

  /** Called once the slot's promised term is recovered. Effects with a lower term are not acknowledged. */
  onInformed(slot: number, promisedTerm: number): void {
    this.#withheld.onPromiseKnown(slot, promisedTerm, this.#ackDue)
    this.#sendDueAcks('')
  }

  /** Whether this replica has applied, and may acknowledge, everything from the sender up to this batch. */
  hasApplied(sender: string, batch: number): boolean {
    return this.#bySender.get(sender)?.isCleanUpTo(batch) ?? false
  }

  /** The last batch received from the sender, whether or not it was applied. */
  receivedUpTo(sender: string): number {
    return this.#bySender.get(sender)?.upTo ?? 0
  }

  acknowledgementFor(sender: string): Acknowledgement {
    const received = this.#bySender.get(sender)
    return received?.acknowledgement() ?? cleanAckUpTo(0)
  }

  /**
   * Applies full entries and removals from any node. Outdated versions and deleted keys are skipped. In unsolicited
   * transfers, possibly deleted keys are refused too (zombie-rule.ts).
   */
  onTransfer(bytes: Buffer, nowMs: number, origin: Origin = 'pulled'): ApplyResult {
    const result = this.#applyTransfer(bytes, nowMs, origin)
    this.#sendDueAcks('')
    return result
  }

  /**
   * Handles the reply to `pull`. `bytes` is in entry-transfer format, empty if the key is deleted at the owner, or null
   * if there was no reply. An owner that is not ready must not reply.
   */
  onPulled(database: number, key: Buffer, bytes: Buffer | null, nowMs: number): void {
    const pull = this.pulls.find(database, key, 0, key.length)
    let isComplete = bytes !== null
    if (bytes !== null && bytes.length !== 0) {
      isComplete = this.#applyTransfer(bytes, nowMs, 'pulled').refusals.every(
        ({ reason }) => reason === 'ahead',
      )
    } else if (bytes !== null && pull !== undefined) this.#applyAbsence(pull, nowMs)
    if (!isComplete) this.counters.pullsFailed++
    if (pull !== undefined) this.#afterPull(pull, !isComplete, nowMs)
    this.#sendDueAcks('')
  }

  /**
   * Applies another node's flush of a physical database (-1 for all) up to this version, keeping newer entries. Returns
   * false if the version is implausible.
   */
  onFlush(database: number, version: number, nowMs: number): boolean {
    const space = this.#space
    if (!isPossibleVersion(version)) return false
    space.nowMs = nowMs
    space.flush(database, version)
    return true
  }

  /** Called when a member is removed or its link is permanently closed. */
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
  #applyEffect(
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
    const slot = this.#space.lookAhead.slotOf(input.bytes, replay.keyStart, replay.keyEnd)
    this.#slot = slot
    if (term !== admittedTerm || term === 0) {
      // Read first: a primary that `admit` deposes may claim a higher term within the call.
      const promised = this.#ports.promisedTerm(slot)
      if (!admit(slot, term)) return 'outranked'
      if (term < promised) assertionFailed('No effect below a promise is applied.', { slot, term, promised })
    }
    // Refuse only effects that need memory, since removals and shorter TTLs free it. Full entries bypass this check.
    if (this.#ports.isFull() && replay.isGrowth) return 'full'
    const reason = this.#applyCurrent(input.bytes, nowMs)
    if (reason !== 'ahead') return reason
    if (replay.version <= (this.#space.tombstones?.flushVersion[replay.database] ?? 0)) return 'flushed'
    return this.#isContained(input.bytes) ? null : reason
  }

  /**
   * Each term has a single writer, so a newer entry from the same term (delivered by a repair) already includes this
   * effect.
   */
  #isContained(bytes: Buffer): boolean {
    const { database, keyEnd, keyStart, term } = this.#replay
    this.#keyState.load(database, bytes, keyStart, keyEnd)
    return this.#keyState.term === term
  }

  #applyCurrent(bytes: Buffer, nowMs: number): RefusalReason | null {
    const replay = this.#replay
    if (!isPossibleVersion(replay.version)) return 'skewed'
    this.#space.hlc.observe(replay.version)
    const outcome: ReplayOutcome = replay.applyRead(nowMs)
    if (outcome === 'broken') return 'broken'
    if (outcome === 'base-mismatch') return replay.refusal
    this.counters.applied++
    if (this.pulls.size !== 0) this.#resolveWaits(bytes)
    return null
  }

  /** The current effect advanced its key's version, which resolves the waits for that version and older ones. */
  #resolveWaits(bytes: Buffer): void {
    const { database, keyStart, keyEnd, version, term } = this.#replay
    const pull = this.pulls.find(database, bytes, keyStart, keyEnd)
    if (pull !== undefined) this.counters.healed += this.pulls.resolveWaits(pull, version, term, this.#ackDue)
  }

  /** Makes the current effect wait for the full entry. Returns false if too many effects are waiting. */
  #waitForEntry(batch: EffectBatch, received: ReceivedBatches, index: number): boolean {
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

  #applyTransfer(frame: Buffer, nowMs: number, origin: Origin): ApplyResult {
    const bytes = this.tails.admit(frame)
    const replay = this.#replay
    const result: ApplyResult = { applied: 0, waiting: 0, refusals: [] }
    const input = new ByteReader(bytes, 0, bytes.length)
    const batch = { sender: '', number: 0, previous: 0, floor: 0, bytes, start: 0, end: bytes.length }
    const scan = this.#scan
    const { lookAhead } = this.#space
    scan.until = 0
    for (let index = 0; !input.isAtEnd; index++) {
      if (input.position >= scan.until) {
        scan.scan(input)
        lookAhead.expect(scan)
      }
      const isComplete = replay.read(input) && (replay.verb === EFFECT_PUT || replay.verb === EFFECT_REMOVE)
      if (!isComplete) replay.keyEnd = -1
      const reason = isComplete ? this.#applyFullEntry(bytes, nowMs, origin) : 'broken'
      if (reason === null) result.applied++
      else result.refusals.push(this.#refusal(batch, index, reason))
      if (reason === 'broken') break
    }
    lookAhead.forget()
    this.#replay.release()
    this.tails.onApplied()
    return result
  }

  #applyFullEntry(bytes: Buffer, nowMs: number, origin: Origin): RefusalReason | null {
    const { keyEnd, keyStart, term } = this.#replay
    const { lookAhead } = this.#space
    lookAhead.hashKey(bytes, keyStart, keyEnd)
    const { slot } = lookAhead
    const refusal = this.#refuseZombie(slot, bytes, nowMs, origin)
    if (refusal !== null) return refusal
    if (!this.#ports.noteTerm(slot, term)) return 'skewed'
    this.tails.onEntry(slot, term)
    this.#space.onUnreplicated?.(slot)
    return this.#applyCurrent(bytes, nowMs)
  }

  #refuseZombie(slot: number, bytes: Buffer, nowMs: number, origin: Origin): RefusalReason | null {
    const { database, keyEnd, keyStart, term, verb, version } = this.#replay
    const space = this.#space
    if (verb !== EFFECT_PUT || origin === 'confirmed' || space.tombstones === null) return null
    const mayBeLate = origin === 'sent' && version <= space.tombstones.purgedUpTo
    if (!mayBeLate && !space.tombstones.purgeMarks.covers(slot, version, term)) return null
    const keyState = this.#keyState
    space.nowMs = nowMs
    keyState.load(database, bytes, keyStart, keyEnd)
    if (mayBeLate && isPossiblyDeleted(space, keyState, version) && this.#ports.isComplete(slot))
      return 'late'
    return isDeleted(space, keyState, slot, version, term) ? 'ahead' : null
  }

  /** The sender of the waiting effects no longer has the key: applies a removal with the latest of their versions. */
  #applyAbsence(pull: Pull, nowMs: number): void {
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
    this.#applyTransfer(this.#removal.bytes.subarray(0, this.#removal.length), nowMs, 'pulled')
  }

  /** After a pull succeeds or fails, either retries it for the effects still waiting or refuses them. */
  #afterPull(pull: Pull, hasFailed: boolean, nowMs: number): void {
    const keyState = this.#keyState
    this.#space.nowMs = nowMs
    keyState.load(pull.database, pull.key, 0, pull.key.length)
    const { version, term } = keyState
    if (version !== 0) this.counters.healed += this.pulls.resolveWaits(pull, version, term, this.#ackDue)
    const next = this.pulls.nextSource(pull, hasFailed)
    if (next !== undefined) this.#request(next, pull)
    else {
      this.counters.refused.gap += pull.waits.length
      this.pulls.giveUp(pull, this.#ackDue, keyState.flushed)
    }
  }

  /** Acks all senders whose effects have stopped waiting, apart from `except`, which gets an ack anyway. */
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
  /** The peer most recently queried. */
  source: string
  attempts: number
}

interface PullLimits {
  pullsMax: number
  waitsMax: number
  attemptsMax: number
}

/**
 * Tracks pulls of full entries caused by missing base versions, and the effects waiting on them. Each key has at most
 * one request in flight. If the reply is too old or never arrives, the sender of the latest waiting effect is tried
 * next.
 */
class MissingEntries {
  readonly limits: PullLimits = { pullsMax: 16384, waitsMax: 262144, attemptsMax: 3 }
  /** Pulls and waits rejected because of the limits. */
  readonly counters = { refused: 0 }
  /** Total number of waiting effects. */
  waitCount = 0
  readonly #byName = new Map<string, Pull>()

  get size(): number {
    return this.#byName.size
  }

  find(database: number, key: Buffer, start: number, end: number): Pull | undefined {
    return this.#byName.get(nameOf(database, key, start, end))
  }

  /** Opens a pull for a key that has none, or returns null at the limit. The caller sends the request to `sender`. */
  open(sender: string, slot: number, database: number, key: Buffer, start: number, end: number): Pull | null {
    if (this.#byName.size >= this.limits.pullsMax) {
      this.counters.refused++
      return null
    }
    const keyCopy = Buffer.from(key.subarray(start, end))
    const pull: Pull = { slot, database, key: keyCopy, waits: [], source: sender, attempts: 1 }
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

  /** Returns false if too many effects are already waiting. */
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
  resolveWaits(pull: Pull, version: number, term: number, ackDue: Set<string>): number {
    const { waits } = pull
    const countBefore = waits.length
    retain(waits, (wait) => {
      if (supersedes(wait.version, wait.term, version, term)) return true
      wait.received.endWait(wait.batch)
      ackDue.add(wait.sender)
      return false
    })
    const healed = countBefore - waits.length
    this.waitCount -= healed
    return healed
  }

  /** Returns the peer for the next attempt, or undefined if there should be none. */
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

interface WithheldAck {
  readonly sender: string
  readonly received: ReceivedBatches
  /** The first batch withheld, and the lowest term of its primary. */
  readonly batch: number
  term: number
}

/**
 * Acks withheld by a restarted owner. It has lost its earlier promises and must not acknowledge a primary that has
 * since been deposed. It therefore applies effects, but withholds acks from the first one onward until it has recovered
 * the promised terms of all affected slots (claims.ts). One record per slot and primary is enough.
 */
class WithheldAcknowledgements {
  readonly #bySlot = new Map<number, WithheldAck[]>()
  readonly #waiting = new Map<ReceivedBatches, string>()

  get slots(): Iterable<number> {
    return this.#bySlot.keys()
  }

  add(slot: number, sender: string, received: ReceivedBatches, batch: number, term: number): void {
    const withheld = this.#bySlot.get(slot) ?? []
    const known = withheld.find((ack) => ack.received === received)
    if (known !== undefined) {
      known.term = Math.min(known.term, term)
      return
    }
    this.#bySlot.set(slot, [...withheld, { sender, received, batch, term }])
    this.#waiting.set(received, sender)
    received.withhold(batch)
  }

  /** Called once the slot's promised term is recovered. Adds the senders that can now be acknowledged to `ackDue`. */
  onPromiseKnown(slot: number, promisedTerm: number, ackDue: Set<string>): void {
    const withheld = this.#bySlot.get(slot)
    if (withheld === undefined) return
    this.#bySlot.delete(slot)
    // Report a deposed primary's withheld batches as lost. It then determines which writes survived.
    for (const { batch, received, term } of withheld)
      if (term < promisedTerm) received.markLost(batch - 1, received.upTo)
    if (this.#bySlot.size > 0) return
    for (const [received, sender] of this.#waiting) {
      received.release()
      ackDue.add(sender)
    }
    this.#waiting.clear()
  }
}
