/**
 * Mesh readiness [Machine]: decides if this node serves clients, for its log, CLUSTER INFO, metrics, /readyz and `hypercache
 * mesh`. A node is ready if it would answer a write to any key.
 *
 * A starting node parks requests for keys only until it knows the slot owners. From then on other nodes can answer them while
 * this node still catches up.
 */
import { NOBODY, type SlotRoles } from '../replication/ownership/slot-roles.ts'
import { NO_OWNERS } from '../routing/forwarding/parking.ts'
import type { MeshParts } from './parts.ts'

export interface ReadinessParts extends MeshParts {
  readonly edge: { readonly isLinking: boolean; readonly silentSeeds: readonly string[] } | undefined
}

/** A node that finds no mesh warns after this time; earlier the other nodes may still be starting. */
const LONELY_MS = 5000
export const NOT_LET_IN = 'waiting for the mesh to let this node in'
export const SEEDS_SILENT = 'no mesh found yet: the seeds do not answer'

export class MeshReadiness {
  readonly #parts: ReadinessParts
  readonly #startedMs: number
  #hasWarned = false
  #knowsOwners = false
  #hasBeenReady = false
  #onReady: (() => void) | undefined

  constructor(parts: ReadinessParts) {
    this.#parts = parts
    this.#startedMs = parts.clock.monotonicMs()
    parts.routing.router.isClosed = true
  }

  get isReady(): boolean {
    const { members, node } = this.#parts
    // In the stage `silent`, a script has run for so long that the peers take this node for dead.
    return this.#hasBeenReady && node.state.pause.stage !== 'silent' && members.isReady && this.#canWrite()
  }

  get silentSeeds(): readonly string[] {
    return (this.#parts.edge ?? this.#parts.members.membership).silentSeeds
  }

  /** Calls `run` once, as soon as this node is ready for the first time. */
  whenReady(run: () => void): void {
    if (this.#hasBeenReady) run()
    else this.#onReady = run
  }

  /** Called when peer statuses, owners or slot states may have changed. */
  look(): void {
    const { edge, members, roles, routing } = this.#parts
    const wasClosed = routing.router.isClosed
    this.#knowsOwners ||= edge === undefined ? areAllServed(roles) : members.isReady
    routing.router.isClosed = !this.#knowsOwners || edge?.isLinking === true
    if (wasClosed && !routing.router.isClosed) routing.release([NO_OWNERS])
    if (this.#hasBeenReady) return
    if (!members.isUp) this.#warnIfAlone()
    if (routing.router.isClosed) return
    // While slots still recover here, their clients would have to wait.
    if (!members.isReady || !this.#parts.replication.hasRecovered || !this.#canWrite()) return
    this.#hasBeenReady = true
    this.#onReady?.()
  }

  /** Logs once, if the start takes long, which nodes this node waits for. */
  #warnIfAlone(): void {
    const { clock, node } = this.#parts
    const { log } = node.state
    if (this.#hasWarned || clock.monotonicMs() - this.#startedMs < LONELY_MS) return
    this.#hasWarned = true
    const { silentSeeds } = this
    if (silentSeeds.length === 0) log.warning(NOT_LET_IN)
    else log.warning(SEEDS_SILENT, { seeds: silentSeeds.join(', ') })
  }

  /** True if each slot has a primary and enough owners in reach to confirm a write. */
  #canWrite(): boolean {
    const { members, roles } = this.#parts
    const { peerStatuses } = members
    const hasQuorum = (owners: readonly string[]): boolean =>
      owners.filter((id) => peerStatuses.mayHold(id)).length * 2 > owners.length
    return areAllServed(roles) && !roles.hasLapses && roles.lists.all.every(hasQuorum)
  }
}

function areAllServed({ roles, table }: SlotRoles): boolean {
  return table.copies > 0 && !roles.includes(NOBODY)
}
