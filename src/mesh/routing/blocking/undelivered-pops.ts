/**
 * Retains replies to blocking pops that the coordinator has not acknowledged. A coordinator that is still running
 * fetches them over its next link (remote-waits.ts). If its process has died, the elements are put back.
 *
 * A killed process keeps its sockets open for a few milliseconds while the OS frees its memory. During that time the
 * primary can still pop for its blocked clients, and the replies are lost. Killing a Redis replica loses no queued
 * jobs, so killing a coordinator must not either.
 *
 * A coordinator acknowledges a reply before passing it to the client (remote-waits.ts). If the process died without
 * acknowledging, the client therefore never got the element, and it is pushed back onto the end it was popped from. If
 * the link closed for any other reason, the client may have the element, so it stays popped.
 *
 * A refused connection alone does not prove that the process died, because firewalls refuse connections too. Its
 * heartbeats must also stop, or a new process must appear under its ID. If the link was relayed, this node cannot dial
 * the coordinator, and gets that evidence from the relay next to it.
 */
import { ReplyToken } from '../../../../resp/index.ts'
import { EMPTY_BODY } from '../../../transport/link-ports.ts'
import { verbs } from '../../../transport/verbs.ts'
import {
  type Caller,
  parseRequest,
  type SubRequestDeps,
  sendSubRequest,
} from '../forwarding/sub-request-sender.ts'

/** A blocking request and its committed reply. */
export interface Pop {
  /** Identifies the process that sent the request. */
  readonly generation: number
  /** Unique within that process. */
  readonly waitId: number
  readonly caller: Caller
  readonly request: Buffer
  readonly reply: Buffer
}

/** A node that starts refusing connections later than this may have delivered the reply in the meantime. */
const RESTORE_WINDOW_MS = 5000
/** Longer than a coordinator needs to detect a closed link and abandon its waits. */
const REPLY_RETENTION_MS = 30_000
/** A heartbeat that arrives this soon after the refusal may have been sent before it. */
const IN_FLIGHT_MS = 300
const RELAY_POLL_MS = 50
const ARRAY = '*'.charCodeAt(0)

export interface PeerHeartbeats {
  /** When the last heartbeat of the peer arrived, on the monotonic clock. */
  lastMs(peerId: string): number
  /** The time between two heartbeats of the peer. */
  intervalMs(peerId: string): number
}

export class UndeliveredPops {
  readonly limits = { bytesMax: 64 * 2 ** 20 }
  readonly counters = { refused: 0 }
  byteCount = 0
  readonly #deps: SubRequestDeps
  /** Keyed by `idOf`. */
  readonly #retained = new Map<string, Pop>()
  /** The retained pops that may still be put back: by peer, in the order in which they were popped. */
  readonly #restorable = new Map<string, Pop[]>()
  /** Peers that have refused a connection since their link closed, and when. */
  readonly #refusing = new Map<string, number>()
  /** Peers with restorable pops that have refused a connection from their relay. */
  readonly #refusingRelay = new Set<string>()
  readonly #heartbeats: PeerHeartbeats

  constructor(deps: SubRequestDeps, heartbeats: PeerHeartbeats) {
    this.#deps = deps
    this.#heartbeats = heartbeats
    deps.handlers.bind('exit-evidence', (from, { correlation, fields: [peerId] }) => {
      const refusedMs = this.#refusing.get(peerId)
      const isSilent = refusedMs !== undefined && this.#isSilentSince(peerId, refusedMs + IN_FLIGHT_MS)
      from.reply(correlation, [refusedMs !== undefined, isSilent])
    })
  }

  /** Retains a reply that was still unacknowledged when the link to the peer closed. */
  keep(peerId: string, pop: Pop): void {
    this.#discard(peerId, pop.waitId)
    if (this.byteCount + sizeOf(pop) > this.limits.bytesMax) return void this.counters.refused++
    this.byteCount += sizeOf(pop)
    this.#retain(peerId, pop)
    if (inverseOf(pop) === undefined) return
    const known = this.#restorable.get(peerId)
    if (known !== undefined) return void known.push(pop)
    const pops = [pop]
    this.#restorable.set(peerId, pops)
    if (this.#refusing.has(peerId)) return this.#awaitSilence(peerId)
    const relayId = this.#deps.formerRelayTo(peerId)
    if (relayId !== undefined) this.#pollRelay(relayId, peerId, pops, this.#deps.clock.monotonicMs())
    this.#deps.clock.after(RESTORE_WINDOW_MS, () => {
      if (this.#restorable.get(peerId) === pops && !this.#refusing.has(peerId)) this.#take(peerId)
    })
  }

  /** Returns a retained reply for redelivery. The peer is evidently alive, so none of its elements will be put back. */
  redeliver(peerId: string, waitId: number): Buffer | undefined {
    const pop = this.#retained.get(idOf(peerId, waitId))
    if (pop !== undefined) this.#take(peerId)
    return pop?.reply
  }

  onRefused(peerId: string): void {
    if (this.#refusing.has(peerId)) return
    this.#refusing.set(peerId, this.#deps.clock.monotonicMs())
    this.#deps.clock.after(RESTORE_WINDOW_MS, () => this.#refusing.delete(peerId))
    this.#awaitSilence(peerId)
  }

  onLinkUp(peerId: string, generation: number): void {
    const hasRefused = this.#refusing.delete(peerId) || this.#refusingRelay.has(peerId)
    if (hasRefused && this.#restorable.get(peerId)?.every((pop) => pop.generation !== generation))
      this.#putBack(peerId)
    else this.#take(peerId)
  }

  /** Puts the elements back if the peer misses two heartbeats from now on. */
  #awaitSilence(peerId: string): void {
    const pops = this.#restorable.get(peerId)
    if (pops === undefined) return
    const { clock } = this.#deps
    const silentFromMs = clock.monotonicMs() + IN_FLIGHT_MS
    clock.after(IN_FLIGHT_MS + 2 * this.#heartbeats.intervalMs(peerId), () => {
      if (this.#restorable.get(peerId) !== pops) return
      if (this.#heartbeats.lastMs(peerId) < silentFromMs) this.#putBack(peerId)
      else this.#take(peerId)
    })
  }

  /** Repeats until the elements are put back or the restore window ends. */
  #pollRelay(relayId: string, peerId: string, pops: readonly Pop[], closedMs: number): void {
    const { clock, peers, wake } = this.#deps
    clock.after(RELAY_POLL_MS, () => {
      peers.request(relayId, verbs.exitEvidence, [peerId], EMPTY_BODY, RESTORE_WINDOW_MS, (outcome) => {
        // A relay that has failed may have lost the acknowledgment.
        if (outcome.kind !== 'reply' || this.#restorable.get(peerId) !== pops) return
        const [isRefusing, isSilent] = outcome.fields
        if (isRefusing) this.#refusingRelay.add(peerId)
        if (isSilent && this.#isSilentSince(peerId, closedMs + IN_FLIGHT_MS)) this.#putBack(peerId)
        else this.#pollRelay(relayId, peerId, pops, closedMs)
      })
      wake()
    })
  }

  /** Whether at least two heartbeats were due since that time, and none has arrived. */
  #isSilentSince(peerId: string, sinceMs: number): boolean {
    const areDue = this.#deps.clock.monotonicMs() >= sinceMs + 2 * this.#heartbeats.intervalMs(peerId)
    return areDue && this.#heartbeats.lastMs(peerId) < sinceMs
  }

  #putBack(peerId: string): void {
    const { groups, roles, selfId } = this.#deps
    for (const pop of this.#take(peerId).reverse()) {
      const args = inverseOf(pop)!
      // Before it died, the coordinator may have found the reply in the log of the next primary.
      if (roles.primaryId(groups.slotOf(args[1], 0, args[1].length)) !== selfId) continue
      this.#discard(peerId, pop.waitId)
      sendSubRequest(this.#deps, pop.caller, true, args[1], args, () => {})
    }
  }

  #take(peerId: string): Pop[] {
    const pops = this.#restorable.get(peerId) ?? []
    this.#restorable.delete(peerId)
    this.#refusingRelay.delete(peerId)
    return pops
  }

  #retain(peerId: string, pop: Pop): void {
    const { waitId } = pop
    this.#retained.set(idOf(peerId, waitId), pop)
    this.#deps.clock.after(REPLY_RETENTION_MS, () => this.#discard(peerId, waitId))
  }

  #discard(peerId: string, waitId: number): void {
    const id = idOf(peerId, waitId)
    const pop = this.#retained.get(id)
    if (pop === undefined) return
    this.#retained.delete(id)
    this.byteCount -= sizeOf(pop)
  }
}

function idOf(peerId: string, waitId: number): string {
  return `${waitId} ${peerId}`
}

function sizeOf({ reply, request }: Pop): number {
  return request.length + reply.length
}

/**
 * Returns the request that undoes the pop, or undefined if nothing was popped or the element is still stored, as with
 * BLMOVE.
 */
function inverseOf({ reply, request }: Pop): [string, Buffer, ...(string | Buffer)[]] | undefined {
  const args = parseRequest(request)
  const name = args.text(0).toLowerCase()
  const isList = name === 'blpop' || name === 'brpop' || name === 'blmpop'
  if (reply[0] !== ARRAY || !(isList || name.startsWith('bz'))) return undefined
  const [key, ...values] = valuesOf(reply)
  if (key === undefined) return undefined
  if (isList) {
    const isLeft = name === 'blmpop' ? args.is(3 + Number(args.text(2)), 'LEFT') : name === 'blpop'
    return [isLeft ? 'LPUSH' : 'RPUSH', key, ...values.reverse()]
  }
  // Reversing puts each score before its member. NX preserves a score that was set after the pop.
  return ['ZADD', key, 'NX', ...values.reverse()]
}

/** Flattens a reply into its strings and doubles. */
function valuesOf(reply: Buffer): Buffer[] {
  const values: Buffer[] = []
  const token = new ReplyToken()
  try {
    for (let at = 0; at < reply.length; at = token.next) {
      const { type, start, end } = token.read(reply, at)
      if (type !== 'aggregate' && type !== 'nil') values.push(reply.subarray(start, end))
    }
  } catch {
    // The reply came from a peer.
    return []
  }
  return values
}
