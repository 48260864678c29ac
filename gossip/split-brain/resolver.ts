/**
 * The split-brain resolver: determines when a partition must be resolved and drives the decision to completion.
 *
 * Every node observes the partition, but which nodes decide depends on the rule set:
 * - Pekko: the leader of the reachable side (`shouldAct`, set by the caller). This matters most with a lease, because
 *   two members of one side would compete for it. If a partition stays unstable for too long, every node downs all
 *   members, unless `protectsMajority` is set.
 * - atomr: each node decides for itself, repeatedly while the partition lasts.
 *
 * A decision waiting for the lease applies only to the members it was computed for. Under Pekko's rules, a decision
 * that depends on lagging members (which seem reachable but have not seen the current version) waits until they reply
 * or are reported unreachable. The resolver only returns ids. The caller downs them.
 *
 * Pekko (the Apache fork of Akka) and atomr are the actor frameworks whose cluster rules this library follows.
 */
import { assertionFailed } from '../assertion.ts'
import { Absences } from './connected-majority.ts'
import { decide, decideDownAll } from './decide.ts'
import type { Decision } from './decision.ts'
import { dependsOnLaggingMembers } from './lagging-members.ts'
import type { LeasePort, LeaseResult } from './lease.ts'
import { decideConservatively } from './lost-observers.ts'
import type { SplitBrainSettings } from './settings.ts'
import { type Deadlines, StabilityTracker, stableAfterFor } from './stability.ts'
import type { PartitionView, ViewedMember } from './view.ts'

/** Maximum time a decision waits for lagging members. The instability limit may end the wait sooner. */
const LAGGING_WAIT_MS_MAX = 30_000

export interface ResolverPorts {
  /** Required by lease-majority. */
  readonly lease?: LeasePort
  /** Called once per partition if this side decides to go down. */
  onQuorumLost?(): void
  /** Called once when all members are reachable again after `onQuorumLost`. */
  onQuorumRegained?(): void
}

export interface ResolverCounters extends LeaseCounters {
  /** Decisions returned, each with at least one member to down. */
  decisions: number
  /** Decisions made because a partition stayed unstable for too long. */
  unstableDecisions: number
  /** Members in the returned decisions. */
  membersDowned: number
  /** How often a deadline was restarted. */
  deadlineRestarts: number
  /** Decisions dropped while waiting for the lease, because the partition changed or this node may no longer act. */
  leaseWaitsDropped: number
  /** Ticks on which a due decision waited for a member that had not replied yet. */
  waitsForLagging: number
  quorumLosses: number
}

/** A decision that needs the lease. */
interface LeaseWait {
  readonly decision: Decision
  readonly dueAtMs: number
  isRequested: boolean
  /** The generation of each member when the decision was made. */
  readonly generations: ReadonlyMap<string, number>
}

export class SplitBrainResolver {
  readonly counters: ResolverCounters

  private settings: SplitBrainSettings
  private readonly ports: ResolverPorts
  private readonly stability: StabilityTracker
  private readonly absences = new Absences()
  private readonly lease: LeaseHolder | undefined
  private leaseWait: LeaseWait | undefined
  private hasLostQuorum: boolean

  constructor(settings: SplitBrainSettings, ports: ResolverPorts = {}) {
    this.counters = {
      decisions: 0,
      unstableDecisions: 0,
      membersDowned: 0,
      deadlineRestarts: 0,
      leaseWaitsDropped: 0,
      waitsForLagging: 0,
      quorumLosses: 0,
      leaseRequests: 0,
      leasesDenied: 0,
      leaseTimeouts: 0,
      leasesLate: 0,
      leasesLost: 0,
      leasesReleased: 0,
    }
    this.settings = settings
    this.ports = ports
    this.stability = new StabilityTracker()
    this.lease = ports.lease && new LeaseHolder(ports.lease, this.counters)
    this.leaseWait = undefined
    this.hasLostQuorum = false
    this.checkLease(settings)
  }

  /** Applies immediately. Deadlines keep their start times, and a held lease is kept as planned. */
  configure(settings: SplitBrainSettings): void {
    this.checkLease(settings)
    this.settings = settings
    this.stability.onSettings()
    this.dropLeaseWait()
  }

  /**
   * Call about once a second, with `shouldAct` set on the leader of the reachable side. Returns the members to down, or
   * undefined if this node has nothing to do.
   */
  onTick(view: PartitionView, nowMs: number, shouldAct: boolean): Decision | undefined {
    if (this.stability.onView(view, nowMs, this.settings)) this.counters.deadlineRestarts++
    this.lease?.onTick(nowMs, (id, generation) => this.stability.isMember(id, generation))
    const self = view.members.find((member) => member.id === view.selfId)
    if (self === undefined || self.status === 'down') {
      this.dropLeaseWait()
      return undefined
    }
    const decision =
      this.settings.compat === 'atomr'
        ? this.tickAtomr(view, self, nowMs, shouldAct)
        : this.tickPekko(view, self, nowMs, shouldAct)
    this.checkQuorumRegained(decision)
    return decision
  }

  /** True if all members are reachable or the partition has been unchanged for long enough. */
  isStable(nowMs: number): boolean {
    return !this.stability.isPartitioned || this.stability.isDue(nowMs, this.settings)
  }

  deadlines(): Deadlines {
    return this.stability.deadlines(this.settings)
  }

  private tickPekko(
    view: PartitionView,
    self: ViewedMember,
    nowMs: number,
    shouldAct: boolean,
  ): Decision | undefined {
    if (this.leaseWait !== undefined) return this.advanceLeaseWait(view, self, nowMs, shouldAct)
    const { settings, stability } = this
    if (settings.protectsMajority) this.absences.onView(view, nowMs)
    const isUnstable = settings.strategy !== 'none' && stability.isUnstableTooLong(nowMs, settings)
    const forced = isUnstable ? this.decideUnstable(view, self, nowMs, shouldAct) : undefined
    if (forced !== undefined) {
      this.counters.unstableDecisions++
      return this.finalize(view, forced, nowMs)
    }
    if (!shouldAct || !stability.isDue(nowMs, settings)) return undefined
    const decision = decideConservatively(view, settings)
    const { decidesAtMs } = stability.deadlines(settings)
    if (
      nowMs < decidesAtMs! + LAGGING_WAIT_MS_MAX &&
      dependsOnLaggingMembers(view, self, settings, decision)
    ) {
      this.counters.waitsForLagging++
      return undefined
    }
    return this.finalizeOrAwaitLease(view, self, decision, nowMs)
  }

  private decideUnstable(
    view: PartitionView,
    self: ViewedMember,
    nowMs: number,
    shouldAct: boolean,
  ): Decision | undefined {
    const { settings, stability } = this
    const reason = `the partition was still unstable after ${stability.reachabilityChanges} reachability changes`
    if (!settings.protectsMajority) return decideDownAll(view, settings, reason)
    const lasting = this.absences.lastingView(view, nowMs - stableAfterFor(stability.memberCount, settings))
    const decision = decide(lasting, settings)
    if (decision.ids.length === 0 || dependsOnLaggingMembers(lasting, self, settings, decision))
      return undefined
    // The members of a losing side do not wait for a leader, which may be one of those that come and go.
    return shouldAct || decision.ids.includes(self.id) ? decision : undefined
  }

  private tickAtomr(
    view: PartitionView,
    self: ViewedMember,
    nowMs: number,
    shouldAct: boolean,
  ): Decision | undefined {
    if (this.leaseWait !== undefined) return this.advanceLeaseWait(view, self, nowMs, shouldAct)
    if (!this.stability.isDue(nowMs, this.settings)) return undefined
    const decision = decide(view, this.settings)
    if (decision.lease !== undefined && !shouldAct) return undefined
    return this.finalizeOrAwaitLease(view, self, decision, nowMs)
  }

  private finalizeOrAwaitLease(
    view: PartitionView,
    self: ViewedMember,
    decision: Decision,
    nowMs: number,
  ): Decision | undefined {
    if (decision.lease === undefined) return this.finalize(view, decision, nowMs)
    const generations = new Map<string, number>()
    for (const member of view.members) generations.set(member.id, member.generation)
    if (this.lease!.heldEpoch(nowMs) !== undefined)
      return this.finalizeUnderLease(view, decision, generations, nowMs)
    const { delayMs } = decision.lease
    this.leaseWait = { decision, dueAtMs: nowMs + delayMs, isRequested: false, generations }
    if (delayMs === 0) this.requestLease(this.leaseWait, self, nowMs)
    return undefined
  }

  private advanceLeaseWait(
    view: PartitionView,
    self: ViewedMember,
    nowMs: number,
    shouldAct: boolean,
  ): Decision | undefined {
    const wait = this.leaseWait!
    if (!wait.isRequested) {
      if (!shouldAct || !this.stability.isDue(nowMs, this.settings)) this.dropLeaseWait()
      else if (nowMs >= wait.dueAtMs) this.requestLease(wait, self, nowMs)
      return undefined
    }
    const outcome = this.lease!.outcome(nowMs, this.settings.leaseReplyMsMax)
    if (outcome === 'waiting') return undefined
    this.leaseWait = undefined
    if (outcome === 'held') return this.finalizeUnderLease(view, wait.decision, wait.generations, nowMs)
    return this.finalize(view, withCurrentMembers(wait.decision.lease!.denied, view, wait.generations), nowMs)
  }

  /** The holder id includes the generation, so a restarted node is a different holder. */
  private requestLease(wait: LeaseWait, self: ViewedMember, nowMs: number): void {
    wait.isRequested = true
    this.lease!.request(`${self.id}/${self.generation}`, nowMs, this.settings.leaseTtlMs)
  }

  private finalizeUnderLease(
    view: PartitionView,
    planned: Decision,
    generations: ReadonlyMap<string, number>,
    nowMs: number,
  ): Decision | undefined {
    const { action, reason } = planned
    const epoch = this.lease!.heldEpoch(nowMs)
    if (epoch === undefined) assertionFailed('A decision that needs the lease must be made while it is held.')
    const { ids } = withCurrentMembers(planned, view, generations)
    const awaited = new Map(ids.map((id) => [id, generations.get(id)!]))
    this.lease!.keepFor(awaited, this.settings.releaseAfterMs)
    return this.finalize(view, { action, ids, reason, epoch }, nowMs)
  }

  private finalize(view: PartitionView, decision: Decision, nowMs: number): Decision | undefined {
    if (decision.ids.length === 0) return undefined
    this.counters.decisions++
    this.counters.membersDowned += decision.ids.length
    if (this.settings.compat === 'pekko') this.stability.onDecided(nowMs)
    if (losesQuorum(decision, view.selfId, this.settings) && !this.hasLostQuorum) {
      this.hasLostQuorum = true
      this.counters.quorumLosses++
      this.ports.onQuorumLost?.()
    }
    return decision
  }

  private checkQuorumRegained(decision: Decision | undefined): void {
    if (decision !== undefined || this.stability.isPartitioned || !this.hasLostQuorum) return
    this.hasLostQuorum = false
    this.ports.onQuorumRegained?.()
  }

  private dropLeaseWait(): void {
    if (this.leaseWait === undefined) return
    if (this.leaseWait.isRequested) this.lease!.abandonRequest()
    this.leaseWait = undefined
    this.counters.leaseWaitsDropped++
  }

  private checkLease(settings: SplitBrainSettings): void {
    const needsLease = settings.strategy === 'lease-majority' && settings.isLeaseAcquired === undefined
    if (needsLease && this.lease === undefined) throw new Error('lease-majority needs a lease')
  }
}

/** With atomr the quorum is lost only if a node downs itself. */
function losesQuorum(decision: Decision, selfId: string, settings: SplitBrainSettings): boolean {
  return settings.compat === 'atomr' ? decision.action === 'down-self' : decision.ids.at(-1) === selfId
}

/** Drops members that were removed, downed or restarted since the decision was made. */
function withCurrentMembers(
  decision: Decision,
  view: PartitionView,
  generations: ReadonlyMap<string, number>,
): Decision {
  const present = new Set<string>()
  for (const member of view.members) {
    if (member.status !== 'down' && generations.get(member.id) === member.generation) present.add(member.id)
  }
  return { ...decision, ids: decision.ids.filter((id) => present.has(id)) }
}

interface LeaseCounters {
  leaseRequests: number
  leasesDenied: number
  /** Also counted as denied. */
  leaseTimeouts: number
  /** Granted after this node had stopped waiting, and released. */
  leasesLate: number
  leasesLost: number
  leasesReleased: number
}

type LeaseOutcome = 'waiting' | 'held' | 'denied'

interface LeaseRequest {
  readonly sentMs: number
  readonly ttlMs: number
  reply: LeaseResult | undefined
}

interface HeldLease {
  readonly epoch: number
  readonly ttlMs: number
  endsMs: number
  renewAtMs: number
  /** Generation, by id, of each member downed under this lease and not yet removed. */
  awaited: Map<string, number>
  releaseAfterMs: number
  /** Set once `awaited` is empty. */
  releaseAtMs: number | undefined
}

/** Renew after this fraction of the TTL, which leaves time for two attempts before it expires. */
const RENEW_FRACTION = 1 / 3

/**
 * Acquires, renews and releases the lease for one node.
 *
 * The TTL is measured on the local clock from when the request was sent, so neither a late reply nor a long stall can
 * produce two holders. A grant that arrives after this node stopped waiting is released immediately. The lease is held
 * until some time after the downed members are removed, because the other side may still be about to request it.
 */
class LeaseHolder {
  private readonly port: LeasePort
  private readonly counters: LeaseCounters
  private pendingRequest: LeaseRequest | undefined
  private holding: HeldLease | undefined

  constructor(port: LeasePort, counters: LeaseCounters) {
    this.port = port
    this.counters = counters
    this.pendingRequest = undefined
    this.holding = undefined
  }

  /** The epoch (fencing token) of the lease while it is held. */
  heldEpoch(nowMs: number): number | undefined {
    return this.holding !== undefined && nowMs < this.holding.endsMs ? this.holding.epoch : undefined
  }

  request(holderId: string, nowMs: number, ttlMs: number): void {
    if (this.pendingRequest !== undefined) assertionFailed('Only one lease request may be pending.')
    const pendingRequest: LeaseRequest = { sentMs: nowMs, ttlMs, reply: undefined }
    this.pendingRequest = pendingRequest
    this.counters.leaseRequests++
    this.port.acquire(holderId, ttlMs, (result) => {
      if (this.pendingRequest === pendingRequest) pendingRequest.reply = result
      else this.onLateReply(result)
    })
  }

  /** Polls the pending request. Any result other than `waiting` completes it. */
  outcome(nowMs: number, timeoutMs: number): LeaseOutcome {
    const { pendingRequest } = this
    if (pendingRequest === undefined) assertionFailed('The lease must be requested before it is polled.')
    const { sentMs, ttlMs, reply: result } = pendingRequest
    if (result === undefined) {
      if (nowMs - sentMs < timeoutMs) return 'waiting'
      this.pendingRequest = undefined
      this.counters.leaseTimeouts++
      this.counters.leasesDenied++
      return 'denied'
    }
    this.pendingRequest = undefined
    if (!result.isHeld || nowMs >= sentMs + ttlMs) {
      if (result.isHeld) this.port.release(result.epoch)
      this.counters.leasesDenied++
      return 'denied'
    }
    this.holding = {
      epoch: result.epoch,
      ttlMs,
      endsMs: sentMs + ttlMs,
      renewAtMs: sentMs + ttlMs * RENEW_FRACTION,
      awaited: new Map(),
      releaseAfterMs: 0,
      releaseAtMs: undefined,
    }
    return 'held'
  }

  /** Stops waiting for the reply. A grant is released, whether it has already arrived or arrives later. */
  abandonRequest(): void {
    const reply = this.pendingRequest?.reply
    this.pendingRequest = undefined
    if (reply !== undefined) this.onLateReply(reply)
  }

  /** Holds the lease until `releaseAfterMs` after all of these generations (keyed by id) have been removed. */
  keepFor(generations: ReadonlyMap<string, number>, releaseAfterMs: number): void {
    if (this.holding === undefined) assertionFailed('Only a held lease can be kept.')
    for (const [id, generation] of generations) this.holding.awaited.set(id, generation)
    this.holding.releaseAfterMs = releaseAfterMs
    this.holding.releaseAtMs = undefined
  }

  onTick(nowMs: number, isMember: (id: string, generation: number) => boolean): void {
    const { holding } = this
    if (holding === undefined) return
    if (nowMs >= holding.endsMs) {
      this.lose(holding)
      return
    }
    for (const [id, generation] of holding.awaited) if (!isMember(id, generation)) holding.awaited.delete(id)
    if (holding.awaited.size === 0) {
      holding.releaseAtMs ??= nowMs + holding.releaseAfterMs
      if (nowMs >= holding.releaseAtMs) {
        this.release()
        return
      }
    }
    if (nowMs >= holding.renewAtMs) this.renew(holding, nowMs)
  }

  release(): void {
    if (this.holding === undefined) return
    this.counters.leasesReleased++
    this.port.release(this.holding.epoch)
    this.holding = undefined
  }

  /** Does not release the grant if a later request got, or will get, the same one. */
  private onLateReply(result: LeaseResult): void {
    if (!result.isHeld) return
    this.counters.leasesLate++
    if (this.pendingRequest === undefined && this.holding?.epoch !== result.epoch)
      this.port.release(result.epoch)
  }

  private renew(holding: HeldLease, nowMs: number): void {
    holding.renewAtMs = nowMs + holding.ttlMs * RENEW_FRACTION
    this.port.renew(holding.epoch, (result) => {
      if (this.holding !== holding || result.isUnknown) return
      if (!result.isHeld || result.epoch !== holding.epoch) this.lose(holding)
      else holding.endsMs = Math.max(holding.endsMs, nowMs + holding.ttlMs)
    })
  }

  private lose(holding: HeldLease): void {
    if (this.holding !== holding) return
    this.counters.leasesLost++
    this.holding = undefined
  }
}
