/**
 * Implements the mesh-wide reads DBSIZE, KEYS, RANDOMKEY and SCAN. Each shard replies by itself
 * (internal-commands/shard-requests.ts), so a count during a failover is late rather than wrong.
 */
import type { Args } from '../../../../resp/index.ts'
import type { CommandSpec } from '../../../redis/commands/command-spec.ts'
import { readCursor } from '../../../redis/commands/element-scan.ts'
import { CURSORS_PER_SLOT, slotOfCursor } from '../../../redis/commands/keys/scan-keys.ts'
import { ReplyPlaceholder } from '../../../redis/session/reply-placeholder.ts'
import type { Session } from '../../../redis/session/session.ts'
import { randomIndex } from '../../../store/collections/random-choice.ts'
import { SLOT_COUNT } from '../../../store/index/hash-slot.ts'
import { NO_PRIMARY, PENDING, SERVING, type ShardRole } from '../../replication/roles/slot-roles.ts'
import { clientFlagsOf } from '../forwarding/forward-codec.ts'
import { NO_TRIES, type Tries } from '../forwarding/forward-frame.ts'
import { checkReplySize, concatOf, errorAmong, integerOf, isNil, sumOf } from '../forwarding/merge-replies.ts'
import { awaitPrimaryOrRefuse } from '../forwarding/parking.ts'
import { DOWN, errorReply, NOT_PRIMARY, NOT_SERVED, TOO_MANY_WAITING } from '../forwarding/refusals.ts'
import { refuseOrSignal } from '../forwarding/signals.ts'
import type { SubRequestDeps, SubRequestReceiver } from '../forwarding/sub-request-sender.ts'
import { requestInShard } from '../internal-commands/shard-requests.ts'
import { ScanWalk } from './scan.ts'

const DBSIZE_REQUEST = Buffer.from('*1\r\n$6\r\ndbsize\r\n', 'latin1')
const RANDOMKEY_REQUEST = Buffer.from('*1\r\n$9\r\nrandomkey\r\n', 'latin1')
const NIL_2 = Buffer.from('$-1\r\n', 'latin1')
const NIL_3 = Buffer.from('_\r\n', 'latin1')

export class AllNodes {
  readonly #deps: SubRequestDeps

  constructor(deps: SubRequestDeps) {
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
    const { roles, selfId } = this.#deps
    const isOnlyPrimary = roles.hasAllPrimaries && roles.primaryIds.every((id) => id === selfId)
    if (gather === 'cursor' && (isOnlyPrimary || session.isForwarded))
      return this.#routeScan(session, args, cursor)
    if (isOnlyPrimary && roles.shards.length === 1) return this.#routeAllSlots(session, args)
    // A coordinator sends these commands only inside of a request for a shard.
    if (session.isForwarded) return refuseOrSignal(session, NOT_PRIMARY)
    if (gather === 'cursor') this.#scan(session, args, cursor)
    else if (!roles.hasAllPrimaries)
      awaitPrimaryOrRefuse(this.#deps, session, args, this.#slotWithoutPrimary(), NOT_SERVED)
    else if (gather === 'any') this.#pickRandomKey(session)
    else this.#sendRequest(session, spec, args)
    return false
  }

  #slotWithoutPrimary(): number {
    return Math.max(0, this.#deps.roles.roles.indexOf(NO_PRIMARY))
  }

  #routeAllSlots(session: Session, args: Args): boolean {
    const { roles, settings } = this.#deps
    const slot = roles.pendingSlot
    if (slot >= 0) return this.#park(session, args, slot)
    return (
      !roles.hasQuorumLoss ||
      settings.allowsStaleReads ||
      awaitPrimaryOrRefuse(this.#deps, session, args, 0, DOWN)
    )
  }

  #routeScan(session: Session, args: Args, cursor: number): boolean {
    const { roles, settings } = this.#deps
    const slot = slotOfCursor(cursor)
    const role = roles.roles[slot]!
    if (role === PENDING) return this.#park(session, args, slot)
    if (role !== SERVING) return refuseOrSignal(session, NOT_PRIMARY)
    const isQuorumLost = roles.hasQuorumLoss && roles.isQuorumLost(slot)
    return (
      !isQuorumLost ||
      settings.allowsStaleReads ||
      awaitPrimaryOrRefuse(this.#deps, session, args, slot, DOWN)
    )
  }

  #park(session: Session, args: Args, slot: number): false {
    return this.#deps.parking.park(session, args, slot) ? false : refuseOrSignal(session, TOO_MANY_WAITING)
  }

  #sendRequest(session: Session, spec: CommandSpec, args: Args): void {
    const placeholder = new ReplyPlaceholder(session)
    const raw = Buffer.from(args.bytes.subarray(args.requestStart, args.requestEnd))
    const request = { raw, database: session.database, clientFlags: clientFlagsOf(session) }
    const join = spec.gather === 'concat' ? concatOf : sumOf
    const fanOut = new FanOut(this.#deps, request, (_shards, replies) => {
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
    const slot = slotOfCursor(cursor)
    if (this.#deps.roles.roles[slot] === NO_PRIMARY)
      return void awaitPrimaryOrRefuse(this.#deps, session, args, slot, NOT_SERVED)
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

/** The reply of each shard, or an error. */
type FanOutCallback = (shards: readonly ShardRole[], replies: readonly Buffer[]) => void

/**
 * Sends the same read to the primary of every shard. If one does not reply or has lost its slots, the other replies no longer cover
 * all keys, so the fan-out restarts with the current primaries.
 */
class FanOut implements SubRequestReceiver {
  readonly #deps: SubRequestDeps
  readonly #request: FanOutRequest
  readonly #done: FanOutCallback
  readonly #shards: readonly ShardRole[]
  readonly #replies: Buffer[] = []
  #pendingCount: number
  #isFinished = false
  /** This node's own part has yet to run. */
  isWaiting = false

  constructor(deps: SubRequestDeps, request: FanOutRequest, done: FanOutCallback, tries = NO_TRIES) {
    this.#deps = deps
    this.#request = request
    this.#done = done
    this.#shards = deps.roles.shards
    this.#pendingCount = this.#shards.length
    if (!deps.roles.hasAllPrimaries) this.#end([errorReply(NOT_SERVED)])
    for (const [placeholder, shard] of this.#shards.entries()) {
      if (this.#isFinished) return
      const hasRun = sendToShard(deps, shard, request, this, placeholder, tries)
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
    this.#done(this.#shards, replies)
  }
}

interface RandomKeyRequest {
  readonly database: number
  readonly clientFlags: number
  readonly protocol: 2 | 3
}

/**
 * Implements RANDOMKEY across all shards. Each shard reports its key count. One is picked at random, weighted by
 * those counts, and returns a random key, so every key is equally likely. If its keys have expired in the meantime,
 * another shard is picked.
 */
class RandomKey implements SubRequestReceiver {
  readonly #deps: SubRequestDeps
  readonly #request: RandomKeyRequest
  readonly #done: (reply: Buffer) => void
  #shards: readonly ShardRole[] = []
  #counts: number[] = []

  constructor(deps: SubRequestDeps, request: RandomKeyRequest, done: (reply: Buffer) => void) {
    this.#deps = deps
    this.#request = request
    this.#done = done
    this.#countKeys(NO_TRIES)
  }

  fillReply(placeholder: number, reply: Buffer): void {
    if (!isNil(reply)) return this.#done(reply)
    this.#counts[placeholder] = 0
    this.#pickRandomKey(NO_TRIES)
  }

  /** The shards may have changed along with their primaries. */
  reroute(_placeholder: number, tries: Tries): void {
    this.#countKeys(tries)
  }

  #countKeys(tries: Tries): void {
    const { roles } = this.#deps
    const pickAmong = (shards: readonly ShardRole[], counts: number[]): void => {
      this.#shards = shards
      this.#counts = counts
      this.#pickRandomKey(tries)
    }
    const onCounts: FanOutCallback = (shards, replies) => {
      const error = errorAmong(replies, false)
      if (error === undefined) pickAmong(shards, replies.map(integerOf))
      else this.#done(error)
    }
    // A single shard is picked whatever its size.
    if (roles.hasAllPrimaries && roles.shards.length === 1) pickAmong(roles.shards, [1])
    else new FanOut(this.#deps, { ...this.#request, raw: DBSIZE_REQUEST }, onCounts, tries)
  }

  #pickRandomKey(tries: Tries): void {
    const total = this.#counts.reduce((sum, count) => sum + count, 0)
    if (total === 0) return this.#done(this.#request.protocol === 3 ? NIL_3 : NIL_2)
    let left = randomIndex(this.#deps.node.ports.random32, total)
    let placeholder = 0
    for (; left >= this.#counts[placeholder]!; placeholder++) left -= this.#counts[placeholder]!
    const request = { ...this.#request, raw: RANDOMKEY_REQUEST }
    sendToShard(this.#deps, this.#shards[placeholder]!, request, this, placeholder, tries)
  }
}

/** Sends a read to the primary of a shard, for the slots of that shard. Returns false if this node's own part has yet to run. */
function sendToShard(
  { sender }: SubRequestDeps,
  shard: ShardRole,
  { clientFlags, database, raw }: FanOutRequest,
  receiver: SubRequestReceiver,
  placeholder: number,
  tries: Tries,
): boolean {
  const request = {
    raw: requestInShard(shard, raw),
    slot: shard.slots.first,
    isWrite: false,
    database,
    clientFlags,
  }
  return sender.send(shard.primaryId!, request, receiver, placeholder, tries)
}
