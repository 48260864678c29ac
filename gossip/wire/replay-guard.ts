/**
 * Detects replays of authentic packets. Each carries a stamp: the sender's session (a random number per process), clock
 * and packet counter. sealing.ts describes the protocol.
 *
 * For each sender session it stores the offset of the sender's monotonic clock and an IPsec anti-replay window (RFC
 * 4303 3.4.3): the highest counter plus one bit for each of the last 1,024. Datagrams and streams have separate
 * windows, since thousands of datagrams may overtake a frame that is waiting for its connection. Only a handshake adds
 * a session, so an attacker without the key cannot exhaust memory.
 */
import { GenerationalCache } from './generational-cache.ts'
import type { Stamp } from './sealed-packet.ts'

export const WINDOW_COUNT = 1024
/** Older packets are refused, so a session is safe to evict once all packets in its windows are this old. */
export const STALE_MS = 30_000
/** Much longer than STALE_MS, to save handshakes between members that rarely talk to each other. */
export const SESSION_TTL_MS = 3_600_000

/** `unproven` means that the session is unknown or the packet seems too old, so a handshake is needed. */
export type Freshness = 'fresh' | 'unproven' | 'replayed'

interface Session {
  /** The sender's clock minus that of this node. */
  offsetMs: number
  readonly datagrams: ReplayWindow
  readonly streams: ReplayWindow
}

export class ReplayGuard {
  readonly #sessions: GenerationalCache<Session>

  constructor(sessionsCountMax: number) {
    this.#sessions = new GenerationalCache(SESSION_TTL_MS, sessionsCountMax)
  }

  get sessionsCount(): number {
    return this.#sessions.count
  }

  get sessionsForgottenEarlyCount(): number {
    return this.#sessions.forgottenEarlyCount
  }

  /** Records the sender's clock offset from a stamp that a handshake has proven current. */
  onProven(senderId: string, stamp: Stamp, nowMs: number): void {
    const name = sessionKey(senderId, stamp)
    const offsetMs = stamp.seconds * 1000 - nowMs
    const known = this.#sessions.get(name, nowMs)
    if (known !== undefined) known.offsetMs = offsetMs
    else
      this.#sessions.set(
        name,
        { offsetMs, datagrams: new ReplayWindow(), streams: new ReplayWindow() },
        nowMs,
      )
  }

  checkFreshness(senderId: string, stamp: Stamp, isStream: boolean, nowMs: number): Freshness {
    const session = this.#sessions.get(sessionKey(senderId, stamp), nowMs)
    if (session === undefined) return 'unproven'
    // No packet comes from the future, so a later stamp shows that the sender's clock runs faster.
    session.offsetMs = Math.max(session.offsetMs, stamp.seconds * 1000 - nowMs)
    if (nowMs + session.offsetMs - stamp.seconds * 1000 > STALE_MS) return 'unproven'
    return (isStream ? session.streams : session.datagrams).accept(stamp.counter) ? 'fresh' : 'replayed'
  }
}

function sessionKey(senderId: string, { session }: Stamp): string {
  return `${session} ${senderId}`
}

export class ReplayWindow {
  #highest: number
  readonly #bits: Uint32Array

  constructor() {
    this.#highest = -1
    this.#bits = new Uint32Array(WINDOW_COUNT / 32)
  }

  /** False if the counter was accepted before or is below the window. */
  accept(counter: number): boolean {
    if (counter > this.#highest) {
      this.#advance(counter)
    } else if (this.#highest - counter >= WINDOW_COUNT) {
      return false
    }
    const bit = counter % WINDOW_COUNT
    const word = bit >>> 5
    const mask = 1 << (bit & 31)
    if ((this.#bits[word]! & mask) !== 0) return false
    this.#bits[word]! |= mask
    return true
  }

  #advance(counter: number): void {
    if (counter - this.#highest >= WINDOW_COUNT) {
      this.#bits.fill(0)
    } else {
      for (let passed = this.#highest + 1; passed <= counter; passed++) {
        const bit = passed % WINDOW_COUNT
        this.#bits[bit >>> 5]! &= ~(1 << (bit & 31))
      }
    }
    this.#highest = counter
  }
}
