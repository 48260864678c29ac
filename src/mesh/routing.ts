/**
 * Mesh routing [Machine]: connects the parts that decide where requests run: the router, parked requests, blocking requests,
 * and scatter-gather requests for several nodes.
 */
import type { Args } from '../../resp/index.ts'
import { policyRules } from '../config/index.ts'
import type { Node } from '../node/node.ts'
import type { Claims } from '../replication/ownership/claims.ts'
import type { SlotRoles } from '../replication/ownership/slot-roles.ts'
import type { PeerPort } from '../replication/peer-port.ts'
import type { ReadIndex } from '../replication/reads/read-index.ts'
import type { Batches } from '../replication/writes/batches.ts'
import type { Replica } from '../replication/writes/replica.ts'
import { BlockingRequests } from '../routing/blocking/blocking-requests.ts'
import type { ForwardedHost } from '../routing/forwarding/forwarded-requests.ts'
import { expiryOf, Parking } from '../routing/forwarding/parking.ts'
import type { RouterSettings } from '../routing/forwarding/router-settings.ts'
import type { ReplicaCopies } from '../routing/forwarding/slot-rule.ts'
import type { Forwards } from '../routing/forwarding.ts'
import { type FullOwners, Router } from '../routing/router.ts'
import { ScatterGather } from '../routing/scatter-gather.ts'
import type { PatientClock } from '../scheduling/clock.ts'
import { useConfiguredLevels } from '../session/consistency.ts'
import type { Level } from '../session/consistency-level.ts'
import { ConsistencyPolicy } from '../session/consistency-policy.ts'
import type { Session } from '../session/session.ts'
import type { Verbs } from '../transport/verb-handlers.ts'
import { type LeasePorts, ReadLease } from './read-lease.ts'

export interface RoutingPorts extends LeasePorts {
  readonly clock: PatientClock
}

export interface RoutingParts {
  readonly selfId: string
  readonly roles: SlotRoles
  readonly batches: Batches
  readonly claims: Claims
  readonly readIndex: ReadIndex
  readonly copies: ReplicaCopies
  readonly replica: Replica
  readonly forwards: Forwards
  readonly host: ForwardedHost
  readonly peers: PeerPort
  readonly eviction: FullOwners
  clientAddressOf(id: string, session: Session): string | undefined
  reachablePeers(): readonly string[]
}

/** Applies these directives now and after each change. */
function followConfig({ state }: Node, settings: RouterSettings): void {
  const { clients, config } = state
  const follow = (): void => {
    settings.redirects = config.text('redirect') === 'moved'
    settings.allowsStaleReads = config.is('allow-stale-reads')
    settings.replyBytesMax = config.number('proto-max-reply-len')
  }
  const followPolicy = (): void => {
    const rules = policyRules(config.words('consistency-policy'))
    const read = config.text('read-consistency') as Level
    const write = config.text('write-consistency') as Level
    settings.policy = rules.length === 0 ? null : new ConsistencyPolicy(rules, read, write)
    // Sessions must not keep the levels that the old policy chose for their last key.
    for (const session of clients.all()) if (!session.hasOwnLevels) useConfiguredLevels(session, config)
  }
  follow()
  followPolicy()
  config.onChange('redirect', follow)
  config.onChange('allow-stale-reads', follow)
  config.onChange('proto-max-reply-len', follow)
  config.onChange('consistency-policy', followPolicy)
}

export class MeshRouting {
  readonly lease: ReadLease
  readonly parking: Parking
  readonly scatterGather: ScatterGather
  readonly waits: BlockingRequests
  readonly router: Router
  readonly #host: ForwardedHost
  readonly #roles: SlotRoles

  constructor(node: Node, parts: RoutingParts, ports: RoutingPorts) {
    const { executor, space, state } = node
    const { call } = executor
    const { roles } = parts
    const { clock } = ports
    this.#host = parts.host
    this.#roles = roles
    this.parking = new Parking(
      (session, args) => this.#resume(session, args),
      (session, slot, refusal) => {
        if (refusal !== undefined) roles.onGivenUp()
        const error = refusal ?? expiryOf(slot)
        state.statistics.countError(error.slice(0, error.indexOf(' ')))
        session.writer.error(error)
        if (session.transaction === null) return
        // The request was EXEC. Left open, its queue would run with the client's next transaction.
        session.transaction = null
        state.watches.unwatch(session)
      },
      clock.patientMs,
    )
    const { parking } = this
    const settings: RouterSettings = {
      isTogether: state.config.text('placement') === 'together',
      redirects: false,
      allowsStaleReads: false,
      replyBytesMax: 0,
      policy: null,
      clientAddressOf: (peerId, session) => parts.clientAddressOf(peerId, session),
    }
    followConfig(node, settings)
    const shared = { ...parts, space, call, parking, clock, isEdge: ports.edge !== undefined }
    this.scatterGather = new ScatterGather({ ...shared, node: state, dispatch: node.dispatch, settings })
    this.waits = new BlockingRequests({ ...shared, run: (session, args) => this.#resume(session, args) })
    this.lease = new ReadLease(parts, ports)
    const { lease, scatterGather, waits } = this
    this.router = new Router({ ...shared, lease, scatterGather, waits }, settings)
  }

  bind(table: Verbs): void {
    this.scatterGather.bind(table)
    this.waits.bind(table)
  }

  onLinkUp(peerId: string): void {
    this.scatterGather.onLinkUp(peerId)
    this.waits.onLinkUp(peerId)
  }

  onLinkDown(peerId: string): void {
    this.waits.onLinkDown(peerId)
  }

  /** Resumes requests parked for these slots: the slots have recovered, or have another primary. */
  release(slots: readonly number[]): void {
    if (this.parking.count > 0) this.parking.release(new Set(slots))
  }

  onTick(nowMs: number): void {
    this.lease.look()
    // Resume requests whose slots have a serving primary by now.
    if (this.parking.count > 0)
      this.release([...this.parking.slots].filter((slot) => this.#roles.isServed(slot)))
    this.parking.onTick()
    this.waits.onTick(nowMs)
  }

  /** A resumed request is a turn of its own: without the end of that turn, a write would never be answered. */
  #resume(session: Session, args: Args): void {
    this.#host.onTurnStart()
    this.scatterGather.onRequest(session, args)
    this.#host.onTurnEnd(session)
    this.router.onTurnEnd(session)
  }
}
