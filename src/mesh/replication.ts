/**
 * Mesh replication [Machine]: connects the parts that keep the copies of a slot equal: claims and slot recovery of new
 * primaries, hinted handoff, quorum reads, read repair, rebalancing, anti-entropy, and the replies to other owners.
 */
import type { Config, DirectiveName } from '../config/index.ts'
import type { Node } from '../node/node.ts'
import type { Plan } from '../placement/plan.ts'
import type { ExchangeParts } from '../replication/owner-queries/key-pull.ts'
import { OwnerReplies, READ_AUTHORITATIVE, READ_ENTRIES } from '../replication/owner-queries/owner-replies.ts'
import { Claims } from '../replication/ownership/claims.ts'
import { EvictedMembers } from '../replication/ownership/evicted-members.ts'
import { PastOwners } from '../replication/ownership/past-owners.ts'
import { SERVING, type SlotRoles } from '../replication/ownership/slot-roles.ts'
import { type PeerPort, writeKeyName } from '../replication/peer-port.ts'
import { bindVotes } from '../replication/reads/primary-votes.ts'
import { ReadIndex } from '../replication/reads/read-index.ts'
import { ReadRepair } from '../replication/reads/read-repair.ts'
import { ImportingSlots } from '../replication/rebalance/importing-slots.ts'
import { MigratingSlots } from '../replication/rebalance/migrating-slots.ts'
import { PushQueue } from '../replication/rebalance/push-queue.ts'
import { Rebalance } from '../replication/rebalance/rebalance-progress.ts'
import { SlotStreamSource } from '../replication/rebalance/slot-stream-source.ts'
import {
  LeadershipTransfer,
  type TransferOfLeadershipPorts,
} from '../replication/recovery/leadership-transfer.ts'
import { SlotRecovery } from '../replication/recovery/slot-recovery.ts'
import { StalePrimaryNotices } from '../replication/recovery/stale-primary-notice.ts'
import type { Batches } from '../replication/writes/batches.ts'
import { Hints } from '../replication/writes/hinted-handoff.ts'
import type { Refusal } from '../replication/writes/received-batches.ts'
import type { Replica } from '../replication/writes/replica.ts'
import { Transfers } from '../replication/writes/transfers.ts'
import { UnconfirmedWrites } from '../replication/writes/unconfirmed-writes.ts'
import { tombstoneAgeMs } from '../replication/writes/zombie-rule.ts'
import type { PatientClock } from '../scheduling/clock.ts'
import { ByteWriter } from '../store/byte-writer.ts'
import type { Pool } from '../transport/pool.ts'
import type { Verbs } from '../transport/verb-handlers.ts'
import { verbs } from '../transport/verbs.ts'
import { MeshAntiEntropy } from './anti-entropy.ts'

export interface ReplicationParts {
  readonly selfId: string
  readonly node: Node
  readonly roles: SlotRoles
  readonly batches: Batches
  readonly replica: Replica
  readonly pool: Pool
}

export interface ReplicationPorts {
  readonly clock: PatientClock
  random32(): number
  /** Value of the directive `repair`. */
  isRepairing(): boolean
  /** `repair-interval` in milliseconds; 0: repair is off. */
  repairIntervalMs(): number
  /** True if some peer is out of reach or has not caught up. */
  isAnyAway(): boolean
  wake(): void
  fingerprint(): number
  mayAnswer(peerId: string): boolean
  /** The peer reported that it has caught up. */
  onReady(peerId: string): void
  /** Slots with parked requests. */
  waitingSlots(): Iterable<number>
  /** True while this node serves clients. */
  isServing(): boolean
  onRecovered(slots: readonly number[]): void
  /** This node has complete copies of all its slots. False: it is not a member yet and cannot announce that. */
  onAllComplete(): boolean
}

const ASK_DEADLINE_MS = 1500

const FOLLOWED = [
  ...(['rebalance', 'rebalance-rate', 'rebalance-concurrency', 'rebalance-yield'] as const),
  ...(['read-repair', 'hinted-handoff', 'hints-max-age'] as const),
  ...(['hints-max-count', 'hints-max-bytes'] as const),
  ...(['hints-max-count-per-node', 'hints-max-bytes-per-node'] as const),
] satisfies readonly DirectiveName[]

export class MeshReplication {
  readonly claims = new Claims()
  readonly stalePrimaries: StalePrimaryNotices
  readonly givenUp: EvictedMembers
  readonly transfers: Transfers
  readonly repairs: PushQueue
  readonly past = new PastOwners()
  readonly importing: ImportingSlots
  readonly contents: SlotStreamSource
  readonly migrating: MigratingSlots
  readonly rebalance: Rebalance
  readonly recovery: SlotRecovery
  readonly hints: Hints
  readonly readIndex: ReadIndex
  readonly readRepair: ReadRepair
  readonly transfer: LeadershipTransfer
  readonly unconfirmed: UnconfirmedWrites
  readonly answers: OwnerReplies
  readonly repair: MeshAntiEntropy
  readonly exchange: ExchangeParts
  readonly exchangeCounters = { pages: 0, keysPulled: 0, keysPushed: 0, bytesPulled: 0 }
  readonly #parts: ReplicationParts
  readonly #ports: ReplicationPorts
  readonly #names = new ByteWriter()

  constructor(parts: ReplicationParts, ports: ReplicationPorts) {
    this.#parts = parts
    this.#ports = ports
    const { batches, node, pool, replica, roles, selfId } = parts
    const { effects, space } = node
    const { claims } = this
    replica.claims = claims
    claims.onInformed = (slot, term) => replica.onInformed(slot, term)
    const ask = pool.ask.bind(pool)
    const { after, monotonicMs, wallMs } = ports.clock
    const fingerprint = (): number => ports.fingerprint()
    const isServing = (): boolean => ports.isServing()
    this.givenUp = new EvictedMembers(() => tombstoneAgeMs(space))
    this.stalePrimaries = new StalePrimaryNotices({ roles, claims, peers: { ask }, fingerprint })
    this.transfers = new Transfers(space, replica, { ask, wallMs })
    const { transfers } = this
    const deadlineMs = (): number => ASK_DEADLINE_MS
    const exchange = { space, replica, peers: { ask }, wallMs, deadlineMs, counters: this.exchangeCounters }
    this.exchange = exchange
    this.repairs = new PushQueue(exchange, transfers)
    this.contents = new SlotStreamSource(space, { wallMs, isServing })
    this.importing = new ImportingSlots(exchange, {
      monotonicMs,
      after,
      waitingSlots: () => ports.waitingSlots(),
    })
    const mayAnswer = (peerId: string): boolean => ports.mayAnswer(peerId)
    const monotonicUs = (): number => monotonicMs() * 1000
    const migratingPorts = { monotonicMs, monotonicUs, fingerprint, mayAnswer, after, isServing }
    this.migrating = new MigratingSlots({ roles, transfers, exchange }, migratingPorts)
    this.rebalance = this.#makeRebalance(selfId, monotonicMs)
    const { importing, past, repairs } = this
    this.recovery = new SlotRecovery(
      { selfId, roles, claims, repairs, past, importing, exchange },
      {
        monotonicMs,
        fingerprint,
        mayAnswer,
        takeOver: (slot, servers) => this.transfer.takeOver(slot, servers),
        waitingSlots: () => ports.waitingSlots(),
        onRecovered: (slots) => ports.onRecovered(slots),
        onAllComplete: () => ports.onAllComplete(),
      },
    )
    const repair = (peerId: string, done: (isDone: boolean) => void): void => {
      if (ports.isRepairing()) this.repair.antiEntropy.repairPeer(peerId, done)
      else done(false)
    }
    this.hints = new Hints(transfers, { monotonicMs, repair })
    this.readRepair = new ReadRepair({ space, peers: { ask }, transfers })
    this.readIndex = this.#makeReadIndex(ask, monotonicMs)
    this.transfer = this.#makeTransfer({ ask, fingerprint, after, mayAnswer })
    this.unconfirmed = new UnconfirmedWrites({ space, effects, roles, batches })
    this.answers = this.#makeAnswers()
    this.repair = this.#makeRepair(exchange)
  }

  #makeTransfer(
    peers: Pick<TransferOfLeadershipPorts, 'ask' | 'fingerprint' | 'after' | 'mayAnswer'>,
  ): LeadershipTransfer {
    const { batches, roles, selfId } = this.#parts
    const { readIndex, recovery } = this
    return new LeadershipTransfer(
      { selfId, roles, batches, readIndex },
      {
        ...peers,
        wake: () => this.#ports.wake(),
        onTakenOver: (slots) => recovery.onTakenOver(slots),
        onReady: (peerId) => this.#ports.onReady(peerId),
        onYielded: (slots) => recovery.onOutclaimed(slots),
      },
    )
  }

  #makeReadIndex(ask: PeerPort['ask'], monotonicMs: () => number): ReadIndex {
    const { batches, node, roles } = this.#parts
    const { effects, space } = node
    const { claims } = this
    return new ReadIndex(
      { space, effects, roles, claims, batches },
      {
        ask,
        monotonicMs,
        patientMs: this.#ports.clock.patientMs,
        wake: () => this.#ports.wake(),
        noteTerm: (slot, term) => this.noteTerm(slot, term),
        isShared: (slot) => this.recovery.memory.isShared(slot),
        compare: (key, peerIds) => this.readRepair.compare(key, peerIds),
        resolvePossiblyDeleted: (key, done) => this.repair.zombieCheck.resolve([key], done),
      },
    )
  }

  #makeRebalance(selfId: string, monotonicMs: () => number): Rebalance {
    return new Rebalance(selfId, {
      monotonicMs,
      isComplete: (slot) => this.recovery.isComplete(slot),
      keysMoved: () => this.exchangeCounters.keysPulled,
      bytesMoved: () => this.exchangeCounters.bytesPulled,
    })
  }

  #makeRepair(exchange: ExchangeParts): MeshAntiEntropy {
    const { recovery, transfers } = this
    const ports = this.#ports
    return new MeshAntiEntropy(
      { exchange, roles: this.#parts.roles, recovery, transfers },
      {
        clock: ports.clock,
        random32: () => ports.random32(),
        fingerprint: () => ports.fingerprint(),
        intervalMs: () => ports.repairIntervalMs(),
        mayAnswer: (peerId) => ports.mayAnswer(peerId),
        isAnyBehind: () => ports.isAnyAway() || this.hints.rows().length > 0 || this.#isAnyOut(),
      },
    )
  }

  #isAnyOut(): boolean {
    return this.givenUp.isAnyOut(this.#ports.clock.monotonicMs(), (id) => this.#ports.mayAnswer(id))
  }

  /** Applies the directives now and after each change. */
  follow(config: Config): void {
    const { hints, importing, readRepair } = this
    const apply = (): void => {
      importing.throttle.bytesPerSecond = config.number('rebalance-rate')
      importing.limits.streamsMax = config.number('rebalance-concurrency')
      importing.limits.isYielding = config.is('rebalance-yield')
      importing.limits.isOn = config.is('rebalance')
      readRepair.limits.isOn = config.is('read-repair')
      hints.limits.isOn = config.is('hinted-handoff')
      hints.limits.ttlMs = config.number('hints-max-age') * 1000
      hints.limits.countMax = config.number('hints-max-count')
      hints.limits.bytesMax = config.number('hints-max-bytes')
      hints.limits.countPerPeerMax = config.number('hints-max-count-per-node')
      hints.limits.bytesPerPeerMax = config.number('hints-max-bytes-per-node')
    }
    apply()
    for (const name of FOLLOWED) config.onChange(name, apply)
  }

  #makeAnswers(): OwnerReplies {
    const { replica, roles, selfId } = this.#parts
    const { space } = this.#parts.node
    const { claims, migrating, recovery } = this
    return new OwnerReplies(
      { selfId, space, roles, claims, replica },
      {
        wallMs: this.#ports.clock.wallMs,
        fingerprint: () => this.#ports.fingerprint(),
        isComplete: (slot) => recovery.isComplete(slot),
        isHeld: (slot) => migrating.isHeld(slot),
        needsPastOwners: (slot) => this.past.areNeeded(slot),
        neededPastOwners: (slot) => migrating.neededPastOwners(slot),
        // Coarse but safe: while any effect waits for a pulled entry, all slots count as waiting.
        hasPulls: () => replica.pulls.size > 0,
        onOutclaimed: (slots) => recovery.onOutclaimed(slots),
      },
    )
  }

  /** True if no slot of this node is recovering or being copied. */
  get hasRecovered(): boolean {
    return this.recovery.pendingCount === 0
  }

  bind(table: Verbs): void {
    this.answers.bind(table)
    const { node, replica, roles } = this.#parts
    bindVotes(table, {
      space: node.space,
      vote: (slot, primaryId, term) =>
        roles.owns(slot) && this.claims.isInformed(slot) && this.admitEffects(slot, primaryId, term),
      promisedTermOf: (slot) => this.claims.termOf(slot),
      onFlush: (database, version) => replica.onFlush(database, version, this.#ports.clock.wallMs()),
    })
    this.transfer.bind(table)
    this.stalePrimaries.bind(table)
    this.repair.bind(table)
    this.transfers.bind(table)
    this.contents.bind(table)
  }

  /** Called at the end of each round of the event loop, after the batches were sent. */
  flush(): void {
    this.transfer.flush()
    this.readIndex.flush()
    this.readRepair.flush()
  }

  /** Called before the slot owners change. */
  onPlaced(plan: Plan): void {
    this.rebalance.onPlaced(plan)
  }

  /** Called after the slot owners and the slot roles have changed. */
  onOwners(): void {
    const { past, recovery } = this
    past.follow(this.#parts.roles.table)
    this.migrating.onOwners(
      (slot) => recovery.isComplete(slot),
      (slot) => past.wereNeeded(slot),
    )
    this.recovery.onOwners()
  }

  /** The mesh removed this node, so it missed writes: its copies count as incomplete until they have been compared. */
  onOut(): void {
    this.recovery.forgetAll()
    this.migrating.onOut()
  }

  /** The peer was evicted for good. */
  onGone(id: string): void {
    this.givenUp.onGone(id, this.#ports.clock.monotonicMs())
    this.hints.forget(id)
    this.past.forgetMember(id)
    this.repair.repaired.forget(id)
  }

  /** The member left in good order, or its data is given up: do not wait for its replies. False: no slot waited for them. */
  markDataLost(id: string): boolean {
    this.givenUp.markDataLost(id)
    return this.past.markDataLost(id)
  }

  /** `share`: the part of its budgets that background work may use now. */
  onTick(nowMs: number, share: number): void {
    this.importing.onTick()
    this.stalePrimaries.onTick(nowMs)
    this.recovery.onTick(nowMs)
    this.migrating.onTick(nowMs)
    this.rebalance.onTick(nowMs)
    this.hints.onTick(nowMs, share)
    this.readIndex.onTick(nowMs)
    this.unconfirmed.onTick(this.#ports.clock.patientMs())
    this.repair.onTick(nowMs)
  }

  /**
   * Promises the slot to the sender of effects under this term. If this node was the primary, it recovers the slot again.
   * False: the effects are outranked.
   */
  admitEffects(slot: number, senderId: string, term: number): boolean {
    const isOurs = this.#parts.roles.roles[slot] === SERVING
    if (!this.claims.promiseIfCurrent(slot, senderId, term)) return false
    if (isOurs) this.recovery.onOutclaimed([slot])
    return true
  }

  /** Learns the term of a received entry: a primary with a lower term is deposed. False: the term is too high to be real. */
  noteTerm(slot: number, term: number): boolean {
    if (!this.claims.isPossible(slot, term)) return false
    const isNews = this.claims.learn(slot, term)
    if (isNews && this.#parts.roles.roles[slot] === SERVING) this.recovery.onOutclaimed([slot])
    return true
  }

  /** A replica refused an effect of this node: it knows something newer, or it lacks the version that the effect builds on. */
  onRefused(peerId: string, { database, key, reason, slot }: Refusal): void {
    if (slot < 0) return
    if (reason === 'skewed') return
    // Keep a hint in any case: it sends the entry as it is by then, and the newer version wins.
    this.hints.rememberKey(peerId, database, key)
    if (reason !== 'gap') this.#parts.roles.demote(slot)
  }

  /** An effect builds on a version that this replica lacks: fetch the whole entry from the node that made the effect. */
  pull(owner: string, database: number, key: Buffer): void {
    const { pool, replica } = this.#parts
    const names = this.#names
    names.clear()
    writeKeyName({ database, key }, names)
    const fields = [READ_ENTRIES | READ_AUTHORITATIVE]
    const answered: Parameters<Pool['ask']>[5] = (outcome) => {
      const bytes = outcome.kind === 'answer' ? outcome.body : null
      replica.onPulled(database, key, bytes, this.#ports.clock.wallMs())
    }
    pool.ask(owner, verbs.read, fields, names.bytes, ASK_DEADLINE_MS, answered, 0, names.length)
  }
}
