/**
 * Hooks, limits and counters for the messenger. Every received packet increments exactly one of `packetsOpened`,
 * `handshakesReceived` or a drop counter, so the totals add up, except for packets waiting for a handshake. The less
 * obvious drop reasons are `budget` (out of time), `label` (wrong mesh name) and `stale` (not provably recent).
 */
import type { MeshIdentity } from '../mesh-identity.ts'
import type { Message, Sender } from '../messages.ts'
import type { Address } from '../ports.ts'
import { RATE_LIMITS, type RateLimits } from './rate-limit.ts'

/** Including all headers: below every common MTU. */
export const DATAGRAM_BYTES_MAX = 1400
/** Largest accepted datagram from other senders. */
export const DATAGRAM_BYTES_ACCEPTED_MAX = 1500
export const STREAM_BYTES_MAX = 16 * 1024 * 1024

export interface MessengerHooks {
  receive(sender: Sender, message: Message, identity: MeshIdentity): void
  /** The mesh of this node. Default: none. */
  identity?(): MeshIdentity
  /** Returns messages to piggyback, up to `bytesLeft` as measured by `sizeOf`. Called once per datagram with free space. */
  takeBroadcasts(bytesLeft: number, sizeOf: (message: Message) => number): readonly Message[]
  /** True if a member is known at this address. */
  isKnownAddress(address: Address): boolean
  /**
   * The id of the member at this address, if it understands packets encrypted for one receiver. Default: no member
   * does.
   */
  receiverAt?(to: Address): string | undefined
}

export interface MessengerLimits {
  readonly rates: RateLimits
  /** Time budget per event loop iteration. Once it is spent, the iteration's remaining datagrams are dropped. */
  readonly turnBudgetMs: number
  /**
   * Minimum number of datagrams processed per iteration regardless of the budget, which a single one may exceed on a
   * busy machine. Node.js reads at most 32 per iteration.
   */
  readonly turnDatagramsMin: number
  /** Maximum number of unknown, unauthenticated addresses tracked for the amplification limit. */
  readonly unknownPeersMax: number
}

export const MESSENGER_LIMITS: MessengerLimits = {
  rates: RATE_LIMITS,
  turnBudgetMs: 2,
  turnDatagramsMin: 16,
  unknownPeersMax: 4096,
}

export type DropReason =
  | 'oversize'
  | 'magic'
  | 'rate'
  | 'budget'
  | 'label'
  | 'header'
  | 'self'
  | 'unencrypted'
  | 'undecryptable'
  | 'stale'
  | 'replayed'
  | 'decode'

export interface MessengerCounters {
  datagramsReceived: number
  datagramBytesReceived: number
  streamsReceived: number
  streamBytesReceived: number
  /** Packets whose messages were delivered. */
  packetsOpened: number
  messagesReceived: number
  /** Packets by which two processes learn each other's clocks (sealing.ts). Not included in the other counters of sent packets. */
  handshakesReceived: number
  handshakesSent: number
  readonly dropped: Record<DropReason, number>
  datagramsSent: number
  datagramBytesSent: number
  streamsSent: number
  streamBytesSent: number
  messagesSent: number
  /** The subset of `messagesSent` that was piggybacked. */
  broadcastsSent: number
  /** Messages not sent because the replies to an unknown address would exceed its requests. */
  repliesWithheld: number
  /** Messages that are too long even for a stream. */
  messagesTooLong: number
}

export function newMessengerCounters(): MessengerCounters {
  return {
    datagramsReceived: 0,
    datagramBytesReceived: 0,
    streamsReceived: 0,
    streamBytesReceived: 0,
    packetsOpened: 0,
    messagesReceived: 0,
    handshakesReceived: 0,
    handshakesSent: 0,
    dropped: {
      oversize: 0,
      magic: 0,
      rate: 0,
      budget: 0,
      label: 0,
      header: 0,
      self: 0,
      unencrypted: 0,
      undecryptable: 0,
      stale: 0,
      replayed: 0,
      decode: 0,
    },
    datagramsSent: 0,
    datagramBytesSent: 0,
    streamsSent: 0,
    streamBytesSent: 0,
    messagesSent: 0,
    broadcastsSent: 0,
    repliesWithheld: 0,
    messagesTooLong: 0,
  }
}
