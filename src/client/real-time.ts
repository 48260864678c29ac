/**
 * Re-exports the real timers and clock. Application tests often replace the globals with fakes, which would stop the
 * client's retries and timeouts.
 */
import { performance } from 'node:perf_hooks'
import { clearInterval, clearTimeout, setImmediate, setInterval, setTimeout } from 'node:timers'
import type { Instant } from '../runtime/scheduling/instant.ts'

export { clearInterval, clearTimeout, performance, setImmediate, setInterval, setTimeout }

export function currentInstant(): Instant {
  return { monotonicMs: performance.now(), wallMs: Date.now() }
}
