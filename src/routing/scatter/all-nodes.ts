/**
 * Implements the mesh-wide reads DBSIZE, KEYS, RANDOMKEY and SCAN. Each shard replies by itself
 * (internal-commands/shard-requests.ts), so a count during a failover is late rather than wrong.
 */
import type { Args } from '../../../resp/index.ts'
import type { CommandSpec } from '../../commands/command-spec.ts'
import { readCursor } from '../../commands/element-scan.ts'
import { CURSORS_PER_SLOT, slotOfCursor } from '../../commands/keys/scan-keys.ts'
import { NO_MEMBER } from '../../replication/ownership/owners-table.ts'
import {
  NO_PRIMARY,
  RECOVERING,
  SERVING,
  type ShardRole,
  type SlotRoles,
} from '../../replication/ownership/slot-roles.ts'
import { ReplyPlaceholder } from '../../session/reply-placeholder.ts'
import type { Session } from '../../session/session.ts'
import { randomIndex } from '../../store/collections/random-choice.ts'
import { SLOT_COUNT } from '../../store/index/hash-slot.ts'
import { clientFlagsOf } from '../forwarding/forward-codec.ts'
import { NO_TRIES, type Tries } from '../forwarding/forward-frame.ts'
import { checkReplySize, concatOf, errorAmong, integerOf, isNil, sumOf } from '../forwarding/merge-replies.ts'
import {
  DOWN,
  errorReply,
  NOT_PRIMARY,
  NOT_SERVED,
  TOO_MANY_WAITING,
  UNREACHABLE,
} from '../forwarding/refusals.ts'
import { refuseOrSignal } from '../forwarding/signals.ts'
import type { SubRequestDeps, SubRequestReceiver } from '../forwarding/sub-request-sender.ts'
import { requestInShard } from '../internal-commands/shard-requests.ts'
import { ScanWalk } from './scan.ts'

const DBSIZE_REQUEST = Buffer.from('*1\r\n$6\r\ndbsize\r\n', 'latin1')
const RANDOMKEY_REQUEST = Buffer.from('*1\r\n$9\r\nrandomkey\r\n', 'latin1')
const NIL_2 = Buffer.from('$-1\r\n', 'latin1')
const NIL_3 = Buffer.from('_\r\n', 'latin1')

export interface AllNodesDeps extends SubRequestDeps {
  readonly primaries: Primaries
}

export class AllNodes {
  readonly #deps: AllNodesDeps

  constructor(deps: AllNodesDeps) {
    this.#deps = deps
  }

  /**
   * Returns true if the command should run locally, over the slots that this node serves. `gather` selects the
   * strategy: 'cursor' for SCAN, 'any' for RANDOMKEY, 'concat' for KEYS and 'sum' for DBSIZE.
   */
  route(session: Session, spec: CommandSpec, args: Args): boolean {
    const { gather } = spec
    const cursor = gather === 'cursor' ? readCursor(args.bytes, args.starts[1]!, args.ends[1]!) : -1
    // An invalid cursor: the command itself replies with the error.
    if (gather === 'cursor' && !(cursor < SLOT_COUNT * CURSORS_PER_SLOT)) return true
    const isByShard = gather !== 'cursor' && this.#deps.roles.shards.length > 1
    if (isByShard && session.isProxied) return refuseOrSignal(session, NOT_PRIMARY)
    if (session.isProxied || (this.#isOnlyPrimary() && !isByShard)) {
      return gather === 'cursor' ? this.#routeScan(session, args, cursor) : this.#routeAllSlots(session, args)
    }
    if (gather === 'cursor') this.#scan(session, args, cursor)
    else if (gather === 'any') this.#pickRandomKey(session)
    else this.#sendRequest(session, spec, args)
    return false
  }

  #isOnlyPrimary(): boolean {
    const nodes = this.#deps.primaries.all()
    return nodes.length === 1 && nodes[0]!.id === this.#deps.selfId && this.#deps.primaries.isComplete
  }

  #routeAllSlots(session: Session, args: Args): boolean {
    const { roles, settings } = this.#deps
    const slot = roles.recoveringSlot
    if (slot >= 0) return this.#park(session, args, slot)
    // The coordinator has expected this node to be elected. An empty result would pass for the whole keyspace.
    if (roles.roles[0] !== SERVING) return refuseOrSignal(session, NOT_PRIMARY)
    return !roles.hasQuorumLoss || settings.allowsStaleReads || refuseOrSignal(session, DOWN)
  }

  #routeScan(session: Session, args: Args, cursor: number): boolean {
    const { roles, settings } = this.#deps
    const slot = slotOfCursor(cursor)
    const role = roles.roles[slot]!
    if (role === RECOVERING) return this.#park(session, args, slot)
    if (role !== SERVING) return refuseOrSignal(session, NOT_PRIMARY)
    const isQuorumLost = roles.hasQuorumLoss && roles.isQuorumLost(slot)
    return !isQuorumLost || settings.allowsStaleReads || refuseOrSignal(session, DOWN)
  }

  #park(session: Session, args: Args, slot: number): false {
    return this.#deps.parking.park(session, args, slot) ? false : refuseOrSignal(session, TOO_MANY_WAITING)
  }

  #sendRequest(session: Session, spec: CommandSpec, args: Args): void {
    const placeholder = new ReplyPlaceholder(session)
    const raw = Buffer.from(args.bytes.subarray(args.requestStart, args.requestEnd))
    const request = { raw, database: session.database, clientFlags: clientFlagsOf(session) }
    const join = spec.gather === 'concat' ? concatOf : sumOf
    const fanOut = new FanOut(this.#deps, request, (_nodes, replies) => {
      const { replyBytesMax } = this.#deps.settings
      placeholder.fill(errorAmong(replies, false) ?? checkReplySize(replies, replyBytesMax) ?? join(replies))
    })
    if (fanOut.isWaiting) placeholder.hold()
  }

  #pickRandomKey(session: Session): void {
    const placeholder = new ReplyPlaceholder(session)
    const { database, protocol } = session
    const request = { database, protocol, clientFlags: clientFlagsOf(session) }
    new RandomKey(this.#deps, request, (reply) => placeholder.fill(reply))
    // Pause the client, or a later request could run between the two round trips.
    placeholder.hold()
  }

  #scan(session: Session, args: Args, cursor: number): void {
    if (this.#deps.roles.roles[slotOfCursor(cursor)] === NO_PRIMARY) {
      refuseOrSignal(session, NOT_SERVED)
      return
    }
    const placeholder = new ReplyPlaceholder(session)
    const request = { args, cursor, database: session.database, clientFlags: clientFlagsOf(session) }
    new ScanWalk(this.#deps, request, (reply) => placeholder.fill(reply))
  }
}

interface FanOutRequest {
  readonly raw: Buffer
  readonly database: number
  readonly clientFlags: number
}

/** The reply of each node, or an error. */
type FanOutCallback = (nodes: readonly Primary[], replies: readonly Buffer[]) => void

/**
 * Sends the same read to every primary. If one does not reply or has lost its slots, the other replies no longer cover
 * all keys, so the fan-out restarts with the current primaries.
 */
class FanOut implements SubRequestReceiver {
  readonly #deps: AllNodesDeps
  readonly #request: FanOutRequest
  readonly #done: FanOutCallback
  readonly #nodes: readonly Primary[]
  readonly #replies: Buffer[] = []
  #pendingCount: number
  #isFinished = false
  /** This node's own part has yet to run. */
  isWaiting = false

  constructor(deps: AllNodesDeps, request: FanOutRequest, done: FanOutCallback, tries = NO_TRIES) {
    this.#deps = deps
    this.#request = request
    this.#done = done
    this.#nodes = deps.primaries.parts()
    this.#pendingCount = this.#nodes.length
    if (!deps.primaries.isComplete) this.#end([errorReply(NOT_SERVED)])
    for (const [placeholder, { id, shard, slot }] of this.#nodes.entries()) {
      if (this.#isFinished) return
      const raw = shard ? requestInShard(shard, request.raw) : request.raw
      const hasRun = deps.sender.send(id, { ...request, raw, slot, isWrite: false }, this, placeholder, tries)
      this.isWaiting ||= !hasRun
    }
  }

  fillReply(placeholder: number, reply: Buffer): void {
    if (this.#isFinished) return
    this.#replies[placeholder] = reply
    this.#pendingCount--
    if (this.#pendingCount === 0) this.#end(this.#replies)
  }

  reroute(_placeholder: number, tries: Tries): void {
    if (this.#isFinished) return
    this.#isFinished = true
    new FanOut(this.#deps, this.#request, this.#done, tries)
  }

  #end(replies: readonly Buffer[]): void {
    this.#isFinished = true
    this.#done(this.#nodes, replies)
  }
}

interface RandomKeyRequest {
  readonly database: number
  readonly clientFlags: number
  readonly protocol: 2 | 3
}

/**
 * Implements RANDOMKEY across all nodes. Each node reports its key count. One node is picked at random, weighted by
 * those counts, and returns a random key, so every key is equally likely. If its keys have expired in the meantime,
 * another node is picked.
 */
class RandomKey implements SubRequestReceiver {
  readonly #deps: AllNodesDeps
  readonly #request: RandomKeyRequest
  readonly #done: (reply: Buffer) => void
  #nodes: readonly Primary[] = []
  #counts: number[] = []

  constructor(deps: AllNodesDeps, request: RandomKeyRequest, done: (reply: Buffer) => void) {
    this.#deps = deps
    this.#request = request
    this.#done = done
    const { database, clientFlags } = request
    new FanOut(deps, { raw: DBSIZE_REQUEST, database, clientFlags }, (nodes, replies) =>
      this.#onCounts(nodes, replies),
    )
  }

  fillReply(placeholder: number, reply: Buffer): void {
    if (!isNil(reply)) return this.#done(reply)
    this.#counts[placeholder] = 0
    this.#pickRandomKey(NO_TRIES)
  }

  reroute(placeholder: number, tries: Tries): void {
    this.#counts[placeholder] = 0
    this.#pickRandomKey(tries)
  }

  #onCounts(nodes: readonly Primary[], replies: readonly Buffer[]): void {
    const error = errorAmong(replies, false)
    if (error !== undefined) return this.#done(error)
    this.#nodes = nodes
    this.#counts = replies.map(integerOf)
    this.#pickRandomKey(NO_TRIES)
  }

  #pickRandomKey(tries: Tries): void {
    const total = this.#counts.reduce((sum, count) => sum + count, 0)
    if (total === 0) return this.#done(this.#noKeyReply(tries))
    let left = randomIndex(this.#deps.node.ports.random32, total)
    let placeholder = 0
    for (; left >= this.#counts[placeholder]!; placeholder++) left -= this.#counts[placeholder]!
    const { id, shard, slot } = this.#nodes[placeholder]!
    const raw = shard ? requestInShard(shard, RANDOMKEY_REQUEST) : RANDOMKEY_REQUEST
    const { database, clientFlags } = this.#request
    this.#deps.sender.send(id, { raw, slot, isWrite: false, database, clientFlags }, this, placeholder, tries)
  }

  /** The reply when there are no keys or their nodes are unreachable. */
  #noKeyReply(tries: Tries): Buffer {
    if (tries.count > 0) return UNREACHABLE
    return this.#request.protocol === 3 ? NIL_3 : NIL_2
  }
}

interface Primary {
  readonly id: string
  readonly slot: number
  /** Set if the request is for only this one of its shards. */
  readonly shard?: ShardRole
}

/**
 * Lists the nodes that are the primary of at least one slot, each with one of its slots. The list is cached until the
 * roles change.
 */
export class Primaries {
  readonly #roles: SlotRoles
  #nodes: readonly Primary[] = []
  #isComplete = false
  #rolesVersion = -1

  constructor(roles: SlotRoles) {
    this.#roles = roles
  }

  all(): readonly Primary[] {
    this.#refresh()
    return this.#nodes
  }

  /** Like `all`, but with one element for each shard if there are several. */
  parts(): readonly Primary[] {
    const { shards } = this.#roles
    if (shards.length <= 1) return this.all()
    return shards.flatMap((shard) =>
      shard.primaryId === undefined ? [] : { id: shard.primaryId, slot: shard.slots.first, shard },
    )
  }

  /** Does every slot have a primary? */
  get isComplete(): boolean {
    this.#refresh()
    return this.#isComplete
  }

  #refresh(): void {
    const roles = this.#roles
    if (this.#rolesVersion === roles.counters.updates) return
    this.#rolesVersion = roles.counters.updates
    const slots = new Map<number, number>()
    for (let slot = 0; slot < SLOT_COUNT; slot++) {
      const primary = roles.primaries[slot]!
      if (primary !== NO_MEMBER && !slots.has(primary)) slots.set(primary, slot)
    }
    this.#nodes = [...slots.values()].map((slot) => ({ id: roles.primaryId(slot)!, slot }))
    this.#isComplete = !roles.roles.includes(NO_PRIMARY)
  }
}
