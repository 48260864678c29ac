/**
 * Records which nodes broadcast pub/sub messages, so that others can still find that out after such a node has failed.
 *
 * The witnesses are the voters of the lowest slot whose majority can be reached. A broadcaster registers with a majority of them,
 * and a node with subscribers asks a majority, so it learns of every broadcaster. Both get the same reply.
 */

import { hasMajority, majorityOf } from '../../../raft/majority.ts'
import { setBounded } from '../../../runtime/scheduling/bounded-map.ts'
import type { Clock } from '../../../runtime/scheduling/clock.ts'
import { WITNESS_MEMORY_MS } from '../../../runtime/scheduling/timings.ts'
import { EMPTY_BODY, type PeerIdentity } from '../../../transport/link-ports.ts'
import type { Pool } from '../../../transport/pool.ts'
import type { Verbs } from '../../../transport/verb-handlers.ts'
import { BROADCASTERS_MAX, type BroadcasterRecord } from '../../../transport/verbs/routing.ts'
import { type ReplyFields, verbs } from '../../../transport/verbs.ts'
import type { SlotRoles } from '../../replication/roles/slot-roles.ts'
import type { ProcessId } from './inbound-streams.ts'

export interface WitnessReport {
  readonly witnessId: string
  /** The epoch of the witness's own stream to this node, on which it has sent all frames of terms below `term`. */
  readonly epoch: number
  readonly term: number
  readonly uptimeMs: number
  readonly broadcasters: readonly BroadcasterRecord[]
}

export interface BroadcasterWitnessesDeps {
  readonly clock: Clock
  readonly handlers: Verbs
  readonly pool: Pick<Pool, 'isUp' | 'request'>
  readonly roles: SlotRoles
  readonly self: ProcessId
  /** The state of this node's stream to the peer, or to itself. */
  streamTo(peer: PeerIdentity | undefined): readonly [epoch: number, sentTerm: number]
  wake(): void
}

interface KnownBroadcaster extends ProcessId {
  readonly renewedMs: number
  /** When its port was found closed, or another process had taken its place. */
  deadMs: number | undefined
}

/** How long a query waits for more than a majority. That matters if one of the witnesses has restarted. */
const STRAGGLER_WAIT_MS = 100

export class BroadcasterWitnesses {
  readonly #deps: BroadcasterWitnessesDeps
  /** By process. */
  readonly #broadcasters = new Map<string, KnownBroadcaster>()
  readonly #startedMs: number

  constructor(deps: BroadcasterWitnessesDeps) {
    this.#deps = deps
    this.#startedMs = deps.clock.monotonicMs()
    deps.handlers.bind('broadcasters', (from, { correlation }) =>
      from.reply(correlation, this.#statusFor(from.peer)),
    )
    deps.handlers.bind('register-broadcaster', (from, { correlation }) => {
      this.#register(from.peer)
      from.reply(correlation, this.#statusFor(from.peer))
    })
  }

  /** A slot of the shard whose voters are the witnesses, or undefined if no majority can be reached. */
  get slot(): number | undefined {
    const { roles } = this.#deps
    let lowest: number | undefined
    // Nodes list the shards in different orders.
    for (const { slots } of roles.shards) {
      const isLower = lowest === undefined || slots.first < lowest
      if (isLower && hasMajority(roles.ownersOf(slots.first), this.#isReachable)) lowest = slots.first
    }
    return lowest
  }

  onLinkUp({ generation, id }: ProcessId): void {
    const nowMs = this.#deps.clock.monotonicMs()
    for (const broadcaster of this.#broadcasters.values())
      if (broadcaster.id === id)
        broadcaster.deadMs = broadcaster.generation === generation ? undefined : (broadcaster.deadMs ?? nowMs)
  }

  onRefused(peerId: string): void {
    if (this.#deps.pool.isUp(peerId)) return
    for (const broadcaster of this.#broadcasters.values())
      if (broadcaster.id === peerId) broadcaster.deadMs ??= this.#deps.clock.monotonicMs()
  }

  /** `done` is called once, possibly synchronously: with the reports of a majority, or with undefined. */
  askMajority(isRenewal: boolean, done: (reports: readonly WitnessReport[] | undefined) => void): void {
    const { clock, roles } = this.#deps
    const { slot } = this
    if (slot === undefined) return done(undefined)
    const voterIds = roles.ownersOf(slot)
    const witnessIds = voterIds.filter(this.#isReachable)
    const neededCount = majorityOf(voterIds.length)
    const reports: WitnessReport[] = []
    let pendingCount = witnessIds.length
    let isDone = false
    const finish = (): void => {
      if (isDone) return
      isDone = true
      done(reports.length >= neededCount ? [...reports] : undefined)
    }
    for (const id of witnessIds) {
      this.ask(id, isRenewal, (report) => {
        if (report !== undefined) reports.push(report)
        if (--pendingCount === 0) finish()
        else if (report === undefined || reports.length !== neededCount) return
        else if (isRenewal) finish()
        else clock.after(STRAGGLER_WAIT_MS, finish)
      })
    }
  }

  ask(witnessId: string, isRenewal: boolean, done: (report: WitnessReport | undefined) => void): void {
    const { pool, self, wake } = this.#deps
    const onStatus = ([epoch, term, uptimeMs, broadcasters]: ReplyFields<'broadcasters'>): void =>
      done({ witnessId, epoch, term, uptimeMs, broadcasters })
    if (witnessId === self.id) {
      if (isRenewal) this.#register(self)
      return onStatus(this.#statusFor(undefined))
    }
    pool.request(
      witnessId,
      isRenewal ? verbs.registerBroadcaster : verbs.broadcasters,
      [],
      EMPTY_BODY,
      Number.POSITIVE_INFINITY,
      (outcome) => (outcome.kind === 'reply' ? onStatus(outcome.fields) : done(undefined)),
    )
    wake()
  }

  readonly #isReachable = (id: string): boolean => id === this.#deps.self.id || this.#deps.pool.isUp(id)

  #register({ generation, id }: ProcessId): void {
    const broadcaster = { id, generation, renewedMs: this.#deps.clock.monotonicMs(), deadMs: undefined }
    setBounded(this.#broadcasters, `${id} ${generation}`, broadcaster, BROADCASTERS_MAX)
  }

  #statusFor(peer: PeerIdentity | undefined): ReplyFields<'broadcasters'> {
    const nowMs = this.#deps.clock.monotonicMs()
    const ageOf = (timeMs: number): number => Math.floor(nowMs - timeMs)
    const records: BroadcasterRecord[] = []
    for (const [key, { deadMs, generation, id, renewedMs }] of this.#broadcasters) {
      if (ageOf(renewedMs) > WITNESS_MEMORY_MS) this.#broadcasters.delete(key)
      else records.push([id, generation, ageOf(renewedMs), deadMs !== undefined, ageOf(deadMs ?? nowMs)])
    }
    return [...this.#deps.streamTo(peer), ageOf(this.#startedMs), records]
  }
}
