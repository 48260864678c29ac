/**
 * Decides when a client is too slow to keep: it does not read its replies, complete its request or authenticate in time.
 */
import type { ConnectionLimits, OutputLimits } from './limits.ts'

/**
 * Enforces Redis' client-output-buffer-limit, which is exceeded immediately at the hard limit, or after more than
 * `softSeconds` at the soft limit.
 */
export class OutputLimiter {
  #softSinceMs: number

  constructor() {
    this.#softSinceMs = -1
  }

  isOver(limits: OutputLimits, queuedBytes: number, nowMs: number): boolean {
    if (limits.hardBytes > 0 && queuedBytes >= limits.hardBytes) return true
    if (limits.softBytes === 0 || queuedBytes < limits.softBytes) {
      this.#softSinceMs = -1
      return false
    }
    if (this.#softSinceMs < 0) this.#softSinceMs = nowMs
    return nowMs - this.#softSinceMs > limits.softSeconds * 1000
  }
}

/**
 * Detects partial requests that make no progress (Slowloris). The timeout restarts after every `partialRequestBytes`,
 * so a huge value on a slow link is accepted but one byte every ten seconds is not.
 */
export class SlowRequestDetector {
  #sinceMs: number
  #sinceBytes: number

  constructor() {
    this.#sinceMs = -1
    this.#sinceBytes = 0
  }

  /** Call after each chunk of input. `isNew` means that the pending request began in this chunk. */
  recordProgress(
    limits: ConnectionLimits,
    pendingBytes: number,
    isNew: boolean,
    bytesIn: number,
    nowMs: number,
  ): void {
    if (pendingBytes === 0) {
      this.#sinceMs = -1
      return
    }
    const grown = bytesIn - this.#sinceBytes
    if (!isNew && this.#sinceMs >= 0 && grown < limits.partialRequestBytes) return
    this.#sinceMs = nowMs
    this.#sinceBytes = bytesIn
  }

  reset(): void {
    this.#sinceMs = -1
  }

  isTooSlow(limits: ConnectionLimits, nowMs: number): boolean {
    return this.#sinceMs >= 0 && nowMs - this.#sinceMs > limits.partialRequestMs
  }
}

/** The connection state that `timeoutReason` needs. */
interface TimeoutState {
  readonly handler: { readonly isAuthenticated: boolean }
  readonly isBlocked: boolean
  readonly isIdleExempt: boolean
  readonly lastAuthenticatedMs: number
  readonly lastActiveMs: number
  readonly outputProgressMs: number
  readonly requests: number
  readonly unsentBytes: number
}

/**
 * Returns the close reason if the client has timed out.
 *
 * An unauthenticated client has one deadline for its first request and another for authenticating. After that only
 * `timeout` applies. A client with a large output backlog must keep reading it.
 */
export function timeoutReason(
  connection: TimeoutState,
  limits: ConnectionLimits,
  nowMs: number,
): 'slow-request' | 'idle' | 'output-buffer-limit' | undefined {
  const { handler, isBlocked, isIdleExempt, lastAuthenticatedMs, lastActiveMs, requests } = connection
  const isStuck = nowMs - connection.outputProgressMs > limits.stuckOutputMs
  if (isStuck && connection.unsentBytes > limits.outputPauseBytes) return 'output-buffer-limit'
  const authTimeoutMs = requests === 0 ? limits.unauthenticatedMs : limits.authenticationMs
  if (!handler.isAuthenticated && nowMs - lastAuthenticatedMs > authTimeoutMs) return 'slow-request'
  if (limits.idleTimeoutMs === 0 || isIdleExempt || isBlocked) return undefined
  return nowMs - lastActiveMs > limits.idleTimeoutMs ? 'idle' : undefined
}
